import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.microsoft.durabletask.OrchestrationRunner;
import com.microsoft.durabletask.OrchestratorFunction;
import com.microsoft.durabletask.Task;
import com.microsoft.durabletask.TaskOrchestrationContext;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.ZoneOffset;
import java.util.List;
import java.util.Map;

/**
 * An app on the SDK for Java, which the library of Durable Functions calls in the same way. It answers the lines that
 * Support/LanguageWorker.cs describes.
 */
public class App {
    static final Map<String, OrchestratorFunction<Object>> FUNCTIONS = Map.of("Sleep", App::sleep, "Approval", App::approval);

    static Object sleep(TaskOrchestrationContext context) {
        boolean replayed = context.getIsReplaying();
        Instant end = context.getCurrentInstant().plusMillis(50);
        context.createTimer(end.atZone(ZoneOffset.UTC)).await();
        return Map.of("early", context.getCurrentInstant().isBefore(end), "replaying", List.of(replayed, context.getIsReplaying()));
    }

    static Object approval(TaskOrchestrationContext context) {
        Instant deadline = Instant.ofEpochSecond(context.getInput(JsonNode.class).get("deadline").asLong());
        Task<Void> timeout = context.createTimer(deadline.atZone(ZoneOffset.UTC));
        Task<String> approved = context.waitForExternalEvent("approved", String.class);
        context.setCustomStatus("waiting");
        return context.anyOf(timeout, approved).await() == timeout ? "too late" : "approved by " + approved.await();
    }

    public static void main(String[] arguments) throws IOException {
        ObjectMapper json = new ObjectMapper();
        BufferedReader calls = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = calls.readLine(); line != null; line = calls.readLine()) {
            JsonNode call = json.readTree(line);
            // A failure of the orchestration is part of the result.
            String result = OrchestrationRunner.loadAndRun(call.get("trigger").asText(), FUNCTIONS.get(call.get("function").asText()));
            System.out.println(json.writeValueAsString(Map.of("result", result)));
        }
    }
}
