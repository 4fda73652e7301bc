package longhaul.scenarios;

import static com.microsoft.durabletask.OrchestrationRuntimeStatus.COMPLETED;
import static com.microsoft.durabletask.OrchestrationRuntimeStatus.FAILED;
import static com.microsoft.durabletask.OrchestrationRuntimeStatus.TERMINATED;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Pattern;

import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

import com.microsoft.durabletask.TaskFailedException;

import longhaul.support.SharedHub;

/** Rewinds from the command line. This SDK has no call for them. */
class RewindScenarios extends SharedHub {
    /** The activities that have succeeded. */
    private final List<String> effects = new CopyOnWriteArrayList<>();
    /** The number of the payment that fails. */
    private volatile int broken;

    @BeforeEach
    void startWorker() {
        effects.clear();
        broken = 0;
        hub.worker(w -> w
                .activity("pay", ctx -> {
                    int call = ctx.getInput(Integer.class);
                    if (call == broken) {
                        throw new IllegalStateException("the bank is closed");
                    }
                    return effects.add("pay " + call);
                })
                .activity("alert", ctx -> effects.add("alert"))
                .orchestration("payroll", ctx -> {
                    try {
                        for (int call = 1; call <= 4; call++) {
                            ctx.callActivity("pay", call).await();
                        }
                    } catch (TaskFailedException failure) {
                        ctx.callActivity("alert").await();
                        throw failure;
                    }
                })
                .orchestration("approval", ctx -> {
                    ctx.callActivity("pay", 1).await();
                    ctx.setCustomStatus("waiting");
                    ctx.waitForExternalEvent("approval").await();
                    ctx.callActivity("pay", 2).await();
                }));
    }

    @Test
    void a_completed_instance_runs_again_from_the_third_call_of_a_loop() {
        var id = hub.start("payroll");
        hub.ended(id, COMPLETED);
        server.run("instance", "rewind", id, "--reopen", "--from", "pay", "--call", "3", "--hub", hub.name());
        hub.ended(id, COMPLETED);
        assertEquals(List.of("pay 1", "pay 2", "pay 3", "pay 4", "pay 3", "pay 4"), effects);
    }

    @Test
    void a_terminated_instance_continues_where_it_stopped() {
        var id = hub.start("approval");
        hub.reports(id, "waiting");
        hub.client().terminate(id, null);
        hub.ended(id, TERMINATED);
        server.run("instance", "rewind", id, "--reopen", "--hub", hub.name());
        hub.client().raiseEvent(id, "approval");
        hub.ended(id, COMPLETED);
        assertEquals(List.of("pay 1", "pay 2"), effects);
    }

    @Test
    void the_advice_repairs_an_instance_that_has_rethrown_a_failure() {
        broken = 3;
        var id = hub.start("payroll");
        hub.ended(id, FAILED);
        broken = 0;
        var why = server.run("instance", "why", id, "--hub", hub.name()).replaceAll("\\s+", " ");
        assertFalse(why.contains("a bug in the orchestration code"), why);
        var choice = Pattern.compile("If alert did not undo any earlier step, [^`]+`longhaul ([^`]+)`").matcher(why);
        assertTrue(choice.find(), why);
        server.run(choice.group(1).split(" "));
        hub.ended(id, COMPLETED);
        assertEquals(List.of("pay 1", "pay 2", "alert", "pay 3", "pay 4"), effects);
    }
}
