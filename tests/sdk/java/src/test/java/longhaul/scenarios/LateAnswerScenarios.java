package longhaul.scenarios;

import static com.microsoft.durabletask.OrchestrationRuntimeStatus.TERMINATED;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;

import org.junit.jupiter.api.Test;

import longhaul.support.SharedHub;
import longhaul.support.Waiting;

/** Answers that arrive after their leases have ended. This SDK echoes no tokens, and runs its items one after the other. */
class LateAnswerScenarios extends SharedHub {
    @Test
    void a_late_answer_does_not_count_for_the_turn_of_a_later_instance() {
        var begun = new CountDownLatch(1);
        var mayAnswer = new CountDownLatch(1);
        var charged = new CopyOnWriteArrayList<String>();
        hub.worker(w -> w
                .activity("charge", ctx -> charged.add(ctx.getInput(String.class)))
                .orchestration("order", ctx -> {
                    begun.countDown();
                    Waiting.await(mayAnswer);
                    var customer = ctx.getInput(String.class);
                    ctx.callActivity("charge", customer).await();
                    ctx.complete("shipped to " + customer);
                }));
        var id = hub.start("order", "Ann");
        Waiting.await(begun);
        hub.client().terminate(id, null);
        hub.ended(id, TERMINATED);
        // The first turn of Bob's order is leased to the same worker, and waits there behind that of Ann's.
        hub.client().scheduleNewOrchestrationInstance("order", "Bob", id);
        mayAnswer.countDown();
        assertEquals("shipped to Bob", hub.completed(id, String.class));
        assertEquals(List.of("Bob"), charged);
    }
}
