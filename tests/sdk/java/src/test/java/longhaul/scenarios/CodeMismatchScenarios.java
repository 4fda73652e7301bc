package longhaul.scenarios;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.stream.Stream;

import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import com.microsoft.durabletask.OrchestrationRuntimeStatus;
import com.microsoft.durabletask.TaskFailedException;
import com.microsoft.durabletask.TaskOrchestrationContext;

import longhaul.support.SharedHub;
import longhaul.support.Waiting;
import longhaul.support.Worker;

/**
 * A task hub holds the work that a bad deployment cannot run, and the work continues after the rollback. This SDK does
 * not report changed steps, so those have no scenario.
 */
class CodeMismatchScenarios extends SharedHub {
    private static final List<String> STEPS = List.of("reserve", "charge", "ship");
    private static final String RESULT = "reserve charge address ship receipt";

    /** Differences between a bad build and the good one. */
    private enum Change { EXCEPTION_IN_REPLAY, EARLY_RETURN, NO_ORCHESTRATOR, NO_ACTIVITY }

    /** Orders that wait for their first event. The last one is the child of {@code parent}. */
    private record Orders(String parent, List<String> ids) {}

    /** The activities that have run in this scenario, as "instance name". */
    private final Queue<String> runs = new ConcurrentLinkedQueue<>();

    @BeforeEach
    void holdMismatches() {
        runs.clear();
        // The first call of a program creates the task hub.
        hub.state("missing");
        server.run("hub", "set", hub.name(), "--on-code-mismatch", "hold");
    }

    @Test
    void a_rollback_repairs_an_exception_in_replay() {
        rollBack(Change.EXCEPTION_IN_REPLAY, "the reservation has no warehouse");
    }

    @Test
    void a_rollback_repairs_an_early_return() {
        rollBack(Change.EARLY_RETURN, "Non-deterministic orchestrator detected");
    }

    @Test
    void a_rollback_repairs_a_missing_orchestrator() {
        rollBack(Change.NO_ORCHESTRATOR, "TaskOrchestrationFactory.create()");
    }

    @Test
    void a_rollback_repairs_a_missing_activity() {
        rollBack(Change.NO_ACTIVITY, "No activity task named 'ship' is registered");
    }

    @Test
    void a_new_instance_stays_pending_until_its_orchestrator_is_deployed() {
        var bad = deploy(Change.NO_ORCHESTRATOR);
        var id = hub.start("order");
        areHeld(List.of(id));
        send("address", List.of(id));
        send("receipt", List.of(id));
        assertEquals(OrchestrationRuntimeStatus.PENDING, hub.state(id).getRuntimeStatus());
        bad.close();
        deploy();
        assertEquals(RESULT, hub.completed(id, String.class));
    }

    @Test
    void a_good_build_finishes_everything_beside_a_bad_one() {
        var orders = openOrders(12);
        var first = orders.ids().subList(0, 1);
        deploy(Change.NO_ORCHESTRATOR, Change.NO_ACTIVITY);
        send("address", first);
        areHeld(first);
        deploy();
        send("address", orders.ids().subList(1, orders.ids().size()));
        send("receipt", orders.ids());
        finish(orders);
    }

    @Test
    void ordinary_failures_and_errors_that_resemble_a_mismatch_are_not_held() {
        var errors = List.of(
                new IllegalArgumentException("out of stock"),
                new IllegalArgumentException("No activity task named 'reject' is registered."),
                new IllegalStateException("No activity task named 'other' is registered."),
                new IllegalStateException("Non-deterministic orchestrator detected: the stock count has changed"),
                new NullPointerException("Cannot invoke \"Order.total()\" because \"order\" is null"));
        hub.worker(w -> w
                .orchestration("fails first", ctx -> {
                    throw errors.get(ctx.getInput(int.class));
                })
                .orchestration("fails later", ctx -> {
                    ctx.callActivity("nothing").await();
                    throw errors.get(ctx.getInput(int.class));
                })
                .orchestration("rethrows", ctx -> ctx.callActivity("reject", ctx.getInput(int.class)).await())
                .orchestration("fails without a message", ctx -> {
                    throw new NullPointerException();
                })
                .activity("nothing", ctx -> null)
                .activity("reject", ctx -> {
                    throw errors.get(ctx.getInput(int.class));
                }));
        for (var name : List.of("fails first", "fails later", "rethrows")) {
            for (int number = 0; number < errors.size(); number++) {
                var failure = hub.ended(hub.start(name, number), OrchestrationRuntimeStatus.FAILED).getFailureDetails();
                assertTrue(failure.getErrorMessage().endsWith(errors.get(number).getMessage()), failure.getErrorMessage());
            }
        }
        hub.ended(hub.start("fails without a message"), OrchestrationRuntimeStatus.FAILED);
    }

    private void rollBack(Change change, String error) {
        var orders = openOrders(2);
        var bad = deploy(change);
        send("address", orders.ids());
        areHeld(orders.ids());
        send("receipt", orders.ids());
        for (var id : orders.ids()) {
            var why = server.run("instance", "why", id, "--hub", hub.name()).replaceAll("\\s+", " ");
            assertTrue(why.toLowerCase(Locale.ROOT).contains("held") && why.contains(error), why);
            assertEquals(OrchestrationRuntimeStatus.RUNNING, hub.state(id).getRuntimeStatus());
        }
        bad.close();
        deploy();
        finish(orders);
    }

    private static void order(TaskOrchestrationContext ctx, Set<Change> changes) {
        var results = new ArrayList<String>();
        results.add(ctx.callActivity("reserve", ctx.getInstanceId(), String.class).await());
        if (changes.contains(Change.EXCEPTION_IN_REPLAY)) {
            throw new IllegalArgumentException("the reservation has no warehouse");
        }
        if (changes.contains(Change.EARLY_RETURN)) {
            return;
        }
        results.add(ctx.callActivity("charge", ctx.getInstanceId(), String.class).await());
        ctx.setCustomStatus("waiting");
        results.add(ctx.waitForExternalEvent("address", String.class).await());
        results.add(ctx.callActivity("ship", ctx.getInstanceId(), String.class).await());
        results.add(ctx.waitForExternalEvent("receipt", String.class).await());
        ctx.complete(String.join(" ", results));
    }

    private static void checkout(TaskOrchestrationContext ctx) {
        try {
            ctx.complete(ctx.callSubOrchestrator("order", null, ctx.getInstanceId() + ".order", String.class).await());
        } catch (TaskFailedException failed) {
            ctx.complete(ctx.callActivity("refund", ctx.getInstanceId(), String.class).await());
        }
    }

    /** Starts a worker with these changes to the good build. */
    private Worker deploy(Change... changed) {
        var changes = Set.of(changed);
        return hub.worker(w -> {
            w.orchestration("checkout", CodeMismatchScenarios::checkout);
            if (!changes.contains(Change.NO_ORCHESTRATOR)) {
                w.orchestration("order", ctx -> order(ctx, changes));
            }
            Stream.concat(STEPS.stream(), Stream.of("refund"))
                    .filter(name -> !name.equals("ship") || !changes.contains(Change.NO_ACTIVITY))
                    .forEach(name -> w.activity(name, ctx -> {
                        runs.add(ctx.getInput(String.class) + " " + name);
                        return name;
                    }));
            return w;
        });
    }

    /** Runs orders on the good build until they wait for their first event, and stops that build. */
    private Orders openOrders(int count) {
        var good = deploy();
        var parent = hub.start("checkout");
        var ids = Stream.concat(Stream.generate(() -> hub.start("order")).limit(count - 1), Stream.of(parent + ".order")).toList();
        for (var id : ids) {
            hub.started(id);
            hub.reports(id, "waiting");
        }
        good.close();
        return new Orders(parent, ids);
    }

    private void send(String event, List<String> ids) {
        ids.forEach(id -> hub.client().raiseEvent(id, event, event));
    }

    /** Waits until all of these instances are listed as held. */
    private void areHeld(List<String> ids) {
        Waiting.eventually(ids + " held",
                () -> server.run("instance", "list", "-q", "attention:held", "-o", "name", "--hub", hub.name()).lines().toList(),
                listed -> listed.containsAll(ids));
    }

    /** Requires the result of the good build, and that each step has run once and nothing else has. */
    private void finish(Orders orders) {
        orders.ids().forEach(id -> assertEquals(RESULT, hub.completed(id, String.class)));
        assertEquals(RESULT, hub.completed(orders.parent(), String.class));
        var expected = orders.ids().stream().flatMap(id -> STEPS.stream().map(step -> id + " " + step));
        assertEquals(expected.sorted().toList(), runs.stream().sorted().toList());
    }
}
