import static java.nio.file.StandardOpenOption.APPEND;

import com.google.protobuf.Empty;
import com.microsoft.durabletask.*;
import io.grpc.*;
import io.grpc.protobuf.ProtoUtils;
import io.grpc.stub.ClientCalls;
import io.grpc.stub.MetadataUtils;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayDeque;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;

/** The worker in Java. team.py describes its orchestrations, variables and files. */
public class Worker {
    record Activity(String getName, TaskActivity create) implements TaskActivityFactory {}

    record Orchestration(String getName, TaskOrchestration create) implements TaskOrchestrationFactory {}

    record Plan(String id, List<String> steps) {
        static Plan of(TaskOrchestrationContext ctx) {
            var words = List.of(ctx.getInput(String.class).split(" "));
            return new Plan(words.get(0), words.subList(1, words.size()));
        }
    }

    static final Path FILES = Path.of(System.getenv("FILES"));
    static final Duration HOUR = Duration.ofHours(1);
    static final AtomicInteger RUNNING = new AtomicInteger();

    static void drain(Channel channel, AtomicInteger running) {
        var empty = ProtoUtils.marshaller(Empty.getDefaultInstance());
        var drain = MethodDescriptor.newBuilder(empty, empty).setType(MethodDescriptor.MethodType.UNARY)
            .setFullMethodName("durabletask.protos.backend.v1.BackendService/BeginWorkerDrain").build();
        for (int idle = 0; idle < 2; LockSupport.parkNanos(1_000_000_000)) {
            try {
                ClientCalls.blockingUnaryCall(channel, drain, CallOptions.DEFAULT, Empty.getDefaultInstance());
            } catch (StatusRuntimeException ignored) {}
            idle = running.get() > 0 ? 0 : idle + 1;
        }
    }

    static <T> T unlessCanceled(TaskOrchestrationContext ctx, Task<?> canceled, Task<T> wait) {
        if (ctx.anyOf(wait, canceled).await() == canceled) throw new CancellationException();
        return wait.await();
    }

    static void heartbeat(DurableTaskClient client, String instance, String progress) {
        try {
            client.raiseEvent(instance, "longhaul.heartbeat", progress);
        } catch (StatusRuntimeException error) {
            if (error.getStatus().getCode() == Status.Code.FAILED_PRECONDITION) throw error;
        }
    }

    static void note(String line) {
        try {
            Files.writeString(FILES.resolve("journal"), line + "\n", APPEND);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    static Object work(DurableTaskClient client, String key) {
        RUNNING.incrementAndGet();
        note("start " + key);
        try {
            var end = Instant.now().plusSeconds(Long.parseLong(System.getenv("GATE_SECONDS")));
            for (; ; LockSupport.parkNanos(100_000_000)) {
                if (key.endsWith("import")) heartbeat(client, key.split("\\.")[0], "row 7");
                if (!Files.exists(FILES.resolve(key + ".gate")) || Instant.now().isAfter(end)) break;
            }
            if (Files.exists(FILES.resolve(key + ".fault"))) throw new IllegalStateException("unavailable");
            return null;
        } finally {
            note("end " + key);
            RUNNING.decrementAndGet();
        }
    }

    static Task<Void> call(TaskOrchestrationContext ctx, String id, String name) {
        return ctx.callActivity("work", id + "." + name);
    }

    static void perform(TaskOrchestrationContext ctx, String id, String step, Task<?> canceled) {
        String kind = step.split(":")[0], name = step.split(":")[1];
        var retry = new TaskOptions(new RetryPolicy(3, HOUR));
        switch (kind) {
            case "act" -> call(ctx, id, name).await();
            case "retry" -> ctx.callActivity("work", id + "." + name, retry).await();
            case "fan" -> ctx.allOf(List.of(call(ctx, id, name + "-1"), call(ctx, id, name + "-2"))).await();
            case "race" -> ctx.anyOf(call(ctx, id, name), ctx.createTimer(HOUR)).await().await();
            case "child" -> ctx.callSubOrchestrator("saga", id + " act:train act:taxi", null, retry, Void.class).await();
            case "timer", "event" -> {
                Task<?> wait = kind.equals("timer") ? ctx.createTimer(HOUR) : ctx.waitForExternalEvent(name, Integer.class);
                if (canceled == null) wait.await();
                else unlessCanceled(ctx, canceled, wait);
            }
        }
    }

    static void saga(TaskOrchestrationContext ctx, boolean listens) {
        Task<?> canceled = listens ? ctx.waitForExternalEvent("longhaul.cancel", Object.class) : null;
        var plan = Plan.of(ctx);
        var attempted = new ArrayDeque<String>();
        try {
            for (var step : plan.steps()) {
                attempted.push(step.split(":")[1]);
                perform(ctx, plan.id(), step, canceled);
            }
        } catch (TaskFailedException | CompositeTaskFailedException | CancellationException error) {
            for (var name : attempted) call(ctx, plan.id(), "undo-" + name).await();
            throw error;
        }
        ctx.complete(null);
    }

    /** The SDK ends each turn with an exception, so a `finally` block would run too early. */
    static void tidy(TaskOrchestrationContext ctx) {
        var plan = Plan.of(ctx);
        TaskFailedException failure = null;
        try {
            for (var step : plan.steps()) perform(ctx, plan.id(), step, null);
        } catch (TaskFailedException error) {
            failure = error;
        }
        call(ctx, plan.id(), "release").await();
        if (failure != null) throw failure;
    }

    static void careless(TaskOrchestrationContext ctx) {
        var plan = Plan.of(ctx);
        for (var step : plan.steps()) {
            try {
                perform(ctx, plan.id(), step, null);
            } catch (TaskFailedException ignored) {}
        }
    }

    static Channel connect() {
        var headers = new Metadata();
        headers.put(Metadata.Key.of("taskhub", Metadata.ASCII_STRING_MARSHALLER), System.getenv("TASKHUB"));
        if (System.getenv("WORKER_ID") != null) {
            headers.put(Metadata.Key.of("workerid", Metadata.ASCII_STRING_MARSHALLER), System.getenv("WORKER_ID"));
        }
        return ManagedChannelBuilder.forTarget(URI.create(System.getenv("ENDPOINT")).getAuthority())
            .usePlaintext().intercept(MetadataUtils.newAttachHeadersInterceptor(headers)).build();
    }

    static void cancel(DurableTaskClient client, String instance) throws Exception {
        client.raiseEvent(instance, "longhaul.cancel", "customer withdrew");
        client.waitForInstanceCompletion(instance, Duration.ofMinutes(1), false);
        var state = client.getInstanceMetadata(instance, true);
        System.out.println("got " + state.getRuntimeStatus() + " " + state.getSerializedOutput());
        for (var listed : client.queryInstances(new OrchestrationStatusQuery()).getOrchestrationState()) {
            System.out.println("listed " + listed.getInstanceId() + " " + listed.getRuntimeStatus());
        }
    }

    public static void main(String[] args) throws Exception {
        var client = new DurableTaskGrpcClientBuilder().grpcChannel(connect()).build();
        if (args.length > 0) {
            cancel(client, args[0]);
            return;
        }
        var channel = connect();
        if (System.getenv("SKIPS_DRAIN") == null) {
            Runtime.getRuntime().addShutdownHook(new Thread(() -> drain(channel, RUNNING)));
        }
        new DurableTaskGrpcWorkerBuilder().grpcChannel(channel)
            .addOrchestration(new Orchestration("saga", ctx -> saga(ctx, System.getenv("LISTENS") != null)))
            .addOrchestration(new Orchestration("listener", ctx -> saga(ctx, true)))
            .addOrchestration(new Orchestration("tidy", Worker::tidy))
            .addOrchestration(new Orchestration("careless", Worker::careless))
            .addActivity(new Activity("work", ctx -> work(client, ctx.getInput(String.class))))
            .build().startAndBlock();
    }
}
