package longhaul.scenarios;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;

import org.junit.jupiter.api.Test;

import com.microsoft.durabletask.RetryPolicy;
import com.microsoft.durabletask.TaskFailedException;
import com.microsoft.durabletask.TaskOptions;

import longhaul.support.SharedHub;
import longhaul.support.Waiting;

/** Limits and timeouts that an operator sets on the server. */
class TaskQueueScenarios extends SharedHub {
    private static final int LIMIT = 2;
    private static final int WORKERS = 4;

    @Test
    void workers_together_reach_the_concurrency_and_never_exceed_it() {
        var connected = ConcurrentHashMap.<Integer>newKeySet();
        var running = new AtomicInteger();
        var most = new AtomicInteger();
        var full = new CountDownLatch(LIMIT);
        // A worker runs one activity at a time, so only more workers than the limit could exceed it.
        IntStream.range(0, WORKERS).forEach(number -> hub.worker(w -> w
                .orchestration("look", ctx -> connected.add(number))
                .orchestration("order", ctx -> ctx.allOf(IntStream.range(0, 20)
                        .mapToObj(n -> ctx.callActivity("charge", Integer.class))
                        .toList()).await())
                .activity("charge", ctx -> {
                    most.accumulateAndGet(running.incrementAndGet(), Math::max);
                    full.countDown();
                    Waiting.uninterrupted(() -> {
                        // Gives up, because the other permitted activity may be waiting at this same worker.
                        full.await(200, TimeUnit.MILLISECONDS);
                        // Leaves time for an activity beyond the limit to begin.
                        Thread.sleep(50);
                        return null;
                    });
                    return running.decrementAndGet();
                })));
        Waiting.eventually("all workers connected", () -> {
            hub.ended(hub.start("look"));
            return connected.size() == WORKERS;
        });
        longhaul("queue", "set", "payments", "--activities", "charge", "--concurrency", Integer.toString(LIMIT));

        Waiting.eventually("the limit in use", () -> {
            hub.completed(hub.start("order"), Object.class);
            return full.getCount() == 0;
        });
        assertEquals(LIMIT, most.get());
    }

    @Test
    void an_activity_that_hangs_times_out_and_is_caught_or_retried() {
        var attempts = new AtomicInteger();
        var releases = List.of(new CountDownLatch(1), new CountDownLatch(1));
        hub.worker(w -> w
                .orchestration("look", ctx -> {})
                .orchestration("careful", ctx -> {
                    try {
                        ctx.complete(ctx.callActivity("ship", 0, String.class).await());
                    } catch (TaskFailedException failed) {
                        ctx.complete(failed.getErrorDetails().getErrorType());
                    }
                })
                .orchestration("persistent", ctx -> ctx.complete(ctx.callActivity(
                        "ship", 1, new TaskOptions(new RetryPolicy(2, Duration.ofMillis(10))), String.class).await()))
                .activity("ship", ctx -> {
                    var attempt = attempts.incrementAndGet();
                    Waiting.await(releases.get(ctx.getInput(Integer.class)));
                    return "attempt " + attempt;
                }));
        // The first call of a program creates the task hub.
        hub.ended(hub.start("look"));
        longhaul("queue", "set", "shipping", "--activities", "ship", "--timeout", "2s");

        assertEquals("Longhaul.ActivityTimeout", outputAfterTimeout("careful", attempts, releases.get(0)));
        assertEquals("attempt 2", outputAfterTimeout("persistent", attempts, releases.get(1)));
    }

    @Test
    void no_activity_times_out_because_it_waits_for_the_only_thread() {
        var runs = new AtomicInteger();
        hub.worker(w -> w
                .orchestration("look", ctx -> {})
                .orchestration("order", ctx -> ctx.allOf(IntStream.range(0, 20)
                        .mapToObj(n -> ctx.callActivity("pack", Integer.class))
                        .toList()).await())
                .activity("pack", ctx -> Waiting.uninterrupted(() -> {
                    // Together they take longer than the timeout.
                    Thread.sleep(250);
                    return runs.incrementAndGet();
                })));
        hub.ended(hub.start("look"));
        longhaul("queue", "set", "packing", "--activities", "pack", "--timeout", "3s");

        hub.completed(hub.start("order"), Object.class);
        assertEquals(20, runs.get());
    }

    /**
     * Runs an orchestration, and releases its activity once that has timed out: until then the worker runs no turn. The
     * late result has no completion token, and must be ignored nevertheless.
     */
    private String outputAfterTimeout(String orchestration, AtomicInteger attempts, CountDownLatch release) {
        attempts.set(0);
        var id = hub.start(orchestration);
        Waiting.eventually("the first attempt", () -> attempts.get() == 1);
        Waiting.eventually("the turn after the timeout", () -> longhaul("instance", "why", id),
                why -> why.contains("The next turn"));
        release.countDown();
        return hub.completed(id, String.class);
    }

    private String longhaul(String... arguments) {
        var command = new ArrayList<>(List.of(arguments));
        command.addAll(List.of("--hub", hub.name()));
        return server.run(command.toArray(String[]::new));
    }
}
