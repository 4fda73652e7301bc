package longhaul.scenarios;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.function.Function;

import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestInstance;

import com.microsoft.durabletask.RetryPolicy;
import com.microsoft.durabletask.TaskCanceledException;
import com.microsoft.durabletask.TaskOptions;
import com.microsoft.durabletask.TaskOrchestration;
import com.microsoft.durabletask.TaskOrchestrationContext;

import longhaul.support.Hub;
import longhaul.support.Server;

/** Orchestrations with realistic durations, on a server that skips time. */
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
class TimeSkippingScenarios {
    private static final Duration HOUR = Duration.ofHours(1);

    private Server server;
    private Hub hub;

    @BeforeAll
    void start() {
        server = Server.skippingTime();
        hub = new Hub(server, "skipping");
        var attempts = new AtomicInteger();
        hub.worker(w -> w
                // By default, this SDK ends a long timer after three days.
                .maximumTimerInterval(Duration.ofDays(3650))
                .orchestration("sleeper", timed(ctx -> {
                    ctx.createTimer(Duration.ofDays(30)).await();
                    return "awake";
                }))
                .orchestration("approval", timed(ctx -> {
                    try {
                        return ctx.waitForExternalEvent("approve", Duration.ofHours(48), String.class).await();
                    } catch (TaskCanceledException timeout) {
                        return "escalated";
                    }
                }))
                .orchestration("retrier", timed(ctx -> {
                    var options = new TaskOptions(new RetryPolicy(4, HOUR).setBackoffCoefficient(2));
                    return ctx.callActivity("flaky", null, options, String.class).await();
                }))
                .orchestration("poller", timed(ctx -> {
                    var checks = 0;
                    for (var end = ctx.getCurrentInstant().plus(Duration.ofDays(1)); ctx.getCurrentInstant().isBefore(end); checks++) {
                        ctx.callActivity("check").await();
                        ctx.createTimer(HOUR).await();
                    }
                    return checks + " checks";
                }))
                .orchestration("parent", timed(ctx -> {
                    ctx.callSubOrchestrator("sleeper", null, String.class).await();
                    return "child done";
                }))
                .activity("check", ctx -> false)
                .activity("flaky", ctx -> {
                    if (attempts.incrementAndGet() < 4) {
                        throw new IllegalStateException("not yet");
                    }
                    return "sent";
                }));
    }

    @AfterAll
    void stop() {
        hub.close();
        server.close();
    }

    @Test
    void a_timer_of_30_days() {
        check("sleeper", id -> { }, "awake after 720 h");
    }

    @Test
    void a_timeout_of_48_hours() {
        check("approval", id -> { }, "escalated after 48 h");
    }

    @Test
    void three_retries() {
        // This SDK applies the coefficient to the first delay, too: 2, 4 and 8 hours.
        check("retrier", id -> { }, "sent after 14 h");
    }

    @Test
    void a_day_of_polling() {
        check("poller", id -> { }, "24 checks after 24 h");
    }

    @Test
    void a_sleeping_child() {
        check("parent", id -> { }, "child done after 720 h");
    }

    @Test
    void an_event_beats_its_timeout() {
        check("approval", id -> {
            hub.started(id);
            hub.client().raiseEvent(id, "approve", "approved");
        }, "approved after 0 h");
    }

    private void check(String orchestration, Consumer<String> beforeWaiting, String expected) {
        var began = System.nanoTime();
        var id = hub.start(orchestration);
        beforeWaiting.accept(id);
        assertEquals(expected, hub.completed(id, String.class));
        System.out.printf("%s: %d ms%n", expected, Duration.ofNanos(System.nanoTime() - began).toMillis());
    }

    /** Appends to the result the whole hours that {@code body} took by the orchestration's clock. */
    private static TaskOrchestration timed(Function<TaskOrchestrationContext, String> body) {
        return ctx -> {
            var began = ctx.getCurrentInstant();
            var result = body.apply(ctx);
            ctx.complete(result + " after " + Duration.between(began, ctx.getCurrentInstant()).toHours() + " h");
        };
    }
}
