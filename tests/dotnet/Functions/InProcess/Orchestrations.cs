using System.Collections.Concurrent;

namespace Longhaul.InProcess;

public class Orchestrations(Server server, Apps apps) : InProcessScenarios(server, apps)
{
    [Fact]
    public async Task A_client_function_starts_a_chain_and_a_fan_out()
    {
        var app = await App();
        var id = $"{Guid.NewGuid()}";
        await app.Call("Start", new() { ["function"] = "Cities", ["id"] = id });
        Assert.Equal(["Hello Tokyo!", "Hello Seattle!", "Hello London!"], await app.Output<string[]>(id));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_extended_session_avoids_replays(bool extendedSessions)
    {
        var app = await App(extendedSessions);
        var id = await app.Client.StartNewAsync("Steps");
        Assert.Equal(15, await app.Output<int>(id));
        Assert.Equal(extendedSessions ? 1 : 6, OrchestrationFunctions.Runs[id]);
    }

    [Fact]
    public async Task A_timer_can_be_as_long_as_the_app_wants()
    {
        var app = await App();
        var id = await app.Client.StartNewAsync("SleepForYears");
        await app.Reports(id, "asleep");
        await app.Client.TerminateAsync(id, "morning");
        await app.Ended(id, OrchestrationRuntimeStatus.Terminated);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Continue_as_new_keeps_events(bool extendedSessions)
    {
        var app = await App(extendedSessions);
        var id = await app.Client.StartNewAsync<object>("Sum", 0);
        foreach (var number in Enumerable.Range(1, 20).Append(0))
        {
            await app.Client.RaiseEventAsync(id, "number", number);
        }
        Assert.Equal(210, await app.Output<int>(id));
    }

    [Fact]
    public async Task Children_have_results_and_identities()
    {
        var app = await App();
        Assert.Equal("3 cities, started by parent", await app.Run<string>("Parent"));
    }
}

public static class OrchestrationFunctions
{
    /// <summary>How often the code of an orchestration has begun.</summary>
    public static ConcurrentDictionary<string, int> Runs { get; } = new();

    /// <summary>A client function as an app has it. Scenarios call it directly, because this host has no HTTP triggers.</summary>
    [NoAutomaticTrigger]
    [FunctionName("Start")]
    public static Task Start([DurableClient] IDurableClient client, string function, string id) => client.StartNewAsync(function, id);

    [FunctionName("Hello")]
    public static string Hello([ActivityTrigger] string name) => $"Hello {name}!";

    [FunctionName("Double")]
    public static int Double([ActivityTrigger] int number) => 2 * number;

    [FunctionName("Cities")]
    public static async Task<string[]> Cities([OrchestrationTrigger] IDurableOrchestrationContext context)
    {
        var first = await context.CallActivityAsync<string>("Hello", "Tokyo");
        var others = new[] { "Seattle", "London" }.Select(name => context.CallActivityAsync<string>("Hello", name));
        return [first, .. await Task.WhenAll(others)];
    }

    /// <summary>Calls an activity that this app does not have.</summary>
    [FunctionName("Outsource")]
    public static Task<string> Outsource([OrchestrationTrigger] IDurableOrchestrationContext context) =>
        context.CallActivityAsync<string>(context.GetInput<string>(), "Bob");

    [FunctionName("Request")]
    public static async Task<string> Request([OrchestrationTrigger] IDurableOrchestrationContext context) =>
        $"{(await context.CallHttpAsync(HttpMethod.Get, context.GetInput<Uri>())).StatusCode}";

    [FunctionName("Steps")]
    public static async Task<int> Steps([OrchestrationTrigger] IDurableOrchestrationContext context)
    {
        Runs.AddOrUpdate(context.InstanceId, 1, (_, runs) => runs + 1);
        var sum = 0;
        for (var step = 1; step <= 5; step++)
        {
            sum += await context.CallActivityAsync<int>("Double", step) / 2;
        }
        return sum;
    }

    [FunctionName("SleepForYears")]
    public static async Task SleepForYears([OrchestrationTrigger] IDurableOrchestrationContext context)
    {
        context.SetCustomStatus("asleep");
        await context.CreateTimer(context.CurrentUtcDateTime.AddYears(10), CancellationToken.None);
    }

    /// <summary>Waits for a timer that is due, and then for the event <c>approved</c>. A timer for the year 9999 runs meanwhile.</summary>
    [FunctionName("TwoTimers")]
    public static async Task<string> TwoTimers([OrchestrationTrigger] IDurableOrchestrationContext context)
    {
        using var enough = new CancellationTokenSource();
        var never = context.CreateTimer(DateTime.MaxValue, enough.Token);
        await Task.WhenAny(never, context.CreateTimer(context.CurrentUtcDateTime, CancellationToken.None));
        context.SetCustomStatus("waiting");
        var approver = await context.WaitForExternalEvent<string>("approved");
        enough.Cancel();
        return $"approved by {approver}";
    }

    /// <summary>Adds numbers until a zero comes, with a new execution for each.</summary>
    [FunctionName("Sum")]
    public static async Task<int> Sum([OrchestrationTrigger] IDurableOrchestrationContext context)
    {
        var sum = context.GetInput<int>();
        var number = await context.WaitForExternalEvent<int>("number");
        if (number != 0)
        {
            context.ContinueAsNew(sum + number, preserveUnprocessedEvents: true);
        }
        return sum;
    }

    [FunctionName("Parent")]
    public static Task<string> Parent([OrchestrationTrigger] IDurableOrchestrationContext context) =>
        context.CallSubOrchestratorAsync<string>("Child", $"{context.InstanceId}:child", "parent");

    [FunctionName("Child")]
    public static async Task<string> Child([OrchestrationTrigger] IDurableOrchestrationContext context)
    {
        var cities = await context.CallSubOrchestratorAsync<string[]>("Cities", null);
        return $"{cities.Length} cities, started by {context.GetInput<string>()}";
    }
}
