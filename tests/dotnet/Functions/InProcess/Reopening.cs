using System.Collections.Concurrent;

namespace Longhaul.InProcess;

public class Reopening(Server server)
{
    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    public async Task An_activity_that_ran_at_the_termination_gets_its_input_again(bool storesInputs, bool extendedSessions)
    {
        await using var app = await App.Start(
            server, "dotnet", "Longhaul.InProcess", extendedSessions,
            ("AzureWebJobs:extensions:durableTask:storeInputsInOrchestrationHistory", $"{storesInputs}"));
        var id = $"{Guid.NewGuid():N}";
        var order = ReopeningFunctions.Orders[id] = new();
        try
        {
            await app.Client.StartNewAsync("Delivery", id);
            await Waiting.Until("the shipment runs", () => Task.FromResult(order.Runs.Contains("ship to Oslo")));
            await app.Client.TerminateAsync(id, "by mistake");
            await app.Ended(id, OrchestrationRuntimeStatus.Terminated);
            await Server.Run("instance", "rewind", id, "--reopen", "--hub", app.Hub, "--endpoint", $"{server.Address}");
            Assert.Equal("packed books, shipped to Oslo", await app.Output<string>(id));
            Assert.Equal(["pack books", "ship to Oslo", "ship to Oslo"], order.Runs);
        }
        finally
        {
            order.End.SetResult();
        }
    }
}

public static class ReopeningFunctions
{
    internal static readonly ConcurrentDictionary<string, Order> Orders = new();

    [FunctionName("Delivery")]
    public static async Task<string> Delivery([OrchestrationTrigger] IDurableOrchestrationContext context) =>
        $"{await context.CallActivityAsync<string>("Pack", "books")}, {await context.CallActivityAsync<string>("Ship", "Oslo")}";

    [FunctionName("Pack")]
    public static string Pack([ActivityTrigger] string goods, string instanceId)
    {
        Orders[instanceId].Runs.Enqueue($"pack {goods}");
        return $"packed {goods}";
    }

    /// <summary>Its first run lasts until the end of the scenario.</summary>
    [FunctionName("Ship")]
    public static async Task<string> Ship([ActivityTrigger] string city, string instanceId)
    {
        var order = Orders[instanceId];
        var isFirst = order.Runs.Count == 1;
        order.Runs.Enqueue($"ship to {city}");
        if (isFirst)
        {
            await order.End.Task;
        }
        return $"shipped to {city}";
    }

    internal sealed class Order
    {
        public ConcurrentQueue<string> Runs { get; } = new();

        public TaskCompletionSource End { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
