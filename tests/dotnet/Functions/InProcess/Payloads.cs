#pragma warning disable DF0305 // The analyzer expects a class for each entity.
namespace Longhaul.InProcess;

public class Payloads(Server server, Apps apps) : InProcessScenarios(server, apps)
{
    /// <summary>Leaves room for the JSON around a text.</summary>
    const int Large = (16 << 20) - 1024;

    [Fact]
    public async Task A_task_hub_with_a_raised_limit_takes_16_MiB_and_its_neighbour_does_not()
    {
        await using var app = await Support.App.Start(Server, "dotnet", "Longhaul.InProcess", extendedSessions: false);
        var text = PayloadFunctions.Text(Large);
        await IsRefused(app.Client.StartNewAsync<string>("Echo", text));

        await Server.Run("hub", "set", app.Hub, "--payload-limit", "16MiB", "--endpoint", $"{Server.Address}");

        // The input of an orchestration, the input and output of an activity, and the output of the orchestration.
        Assert.True(text == await app.Run<string>("Echo", text));
        // An event, the input of an operation, the state of an entity, and the result of an operation.
        var id = await app.Client.StartNewAsync("Archive");
        await app.Client.RaiseEventAsync(id, "text", text);
        Assert.True(await app.Output<bool>(id));
        Assert.True(text == (await app.Client.ReadEntityStateAsync<string>(new EntityId("Document", id))).EntityState);

        var neighbour = await App();
        await IsRefused(neighbour.Client.StartNewAsync<string>("Echo", text));
        await IsRefused(neighbour.Client.RaiseEventAsync(await neighbour.Client.StartNewAsync("Archive"), "text", text));
        foreach (var place in new[] { "output", "input of an activity", "output of an activity", "output of a child", "state" })
        {
            var failing = await neighbour.Client.StartNewAsync<object>("Produce", (place, Large));
            var reason = $"{(await neighbour.Ended(failing, OrchestrationRuntimeStatus.Failed)).Output}";
            Assert.True(reason.Contains("limit"), $"{place}: {reason}");
        }
    }

    static async Task IsRefused(Task call) => Assert.Contains("limit", (await Assert.ThrowsAnyAsync<Exception>(() => call)).Message);
}

public static class PayloadFunctions
{
    /// <summary>Returns a text that cannot be compressed much, and that JSON does not escape.</summary>
    public static string Text(int length)
    {
        var bytes = new byte[length / 4 * 3];
        new Random(length).NextBytes(bytes);
        return Convert.ToBase64String(bytes);
    }

    [FunctionName("Copy")]
    public static string Copy([ActivityTrigger] string text) => text;

    [FunctionName("Write")]
    public static string Write([ActivityTrigger] int length) => Text(length);

    [FunctionName("Echo")]
    public static Task<string> Echo([OrchestrationTrigger] IDurableOrchestrationContext context) =>
        context.CallActivityAsync<string>("Copy", context.GetInput<string>());

    /// <summary>Stores the text of an event in an entity, and returns whether it reads the same from there.</summary>
    [FunctionName("Archive")]
    public static async Task<bool> Archive([OrchestrationTrigger] IDurableOrchestrationContext context)
    {
        var document = new EntityId("Document", context.InstanceId);
        var text = await context.WaitForExternalEvent<string>("text");
        await context.CallEntityAsync(document, "Set", text);
        return text == await context.CallEntityAsync<string>(document, "Get");
    }

    /// <summary>Creates a payload of some length in one place.</summary>
    [FunctionName("Produce")]
    public static async Task<string> Produce([OrchestrationTrigger] IDurableOrchestrationContext context)
    {
        var (place, length) = context.GetInput<(string, int)>();
        await (place switch
        {
            "input of an activity" => context.CallActivityAsync("Copy", Text(length)),
            "output of an activity" => context.CallActivityAsync("Write", length),
            "output of a child" => context.CallSubOrchestratorAsync("Produce", ("output", length)),
            "state" => context.CallEntityAsync(new EntityId("Document", context.InstanceId), "Fill", length),
            _ => Task.CompletedTask,
        });
        return place == "output" ? Text(length) : "stored";
    }

    [FunctionName("Document")]
    public static void Document([EntityTrigger] IDurableEntityContext context)
    {
        switch (context.OperationName)
        {
            case "Set":
                context.SetState(context.GetInput<string>());
                break;
            case "Fill":
                context.SetState(Text(context.GetInput<int>()));
                break;
            default:
                context.Return(context.GetState<string>());
                break;
        }
    }
}
