using Microsoft.DurableTask.Client;
using OrchestrationRuntimeStatus = Microsoft.DurableTask.Client.OrchestrationRuntimeStatus;

namespace Longhaul.Isolated;

public class Orchestrations(Server server, Apps apps) : IsolatedScenarios(server, apps)
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_extended_session_avoids_replays(bool extendedSessions)
    {
        await using var client = await Client(extendedSessions);
        var id = await client.ScheduleNewOrchestrationInstanceAsync("Steps", "Tokyo");
        Assert.Equal(["Hello Tokyo!", "Hello 1!", "Hello 2!", "Hello 3!"], await Output<string[]>(client, id));
        Assert.Equal(extendedSessions, Functions.Runs[id] == 1);
    }

    [Fact]
    public async Task A_failed_activity_has_the_type_and_message_of_the_worker()
    {
        await using var client = await Client();
        var id = await client.ScheduleNewOrchestrationInstanceAsync("Buy", "books");
        Assert.Equal("Shop.SoldOutException: no books left", await Output<string>(client, id));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_canceled_saga_compensates_after_its_running_step(bool extendedSessions)
    {
        await using var client = await Client(extendedSessions);
        var id = await client.ScheduleNewOrchestrationInstanceAsync("Trip");
        await Bookings.Of(id).WhileHotelRuns(() => client.RaiseEventAsync(id, "longhaul.cancel", "customer withdrew"));
        using var limit = new CancellationTokenSource(Waiting.Patience);
        var ended = await client.WaitForInstanceCompletionAsync(id, getInputsAndOutputs: true, limit.Token);
        Assert.Equal((OrchestrationRuntimeStatus.Terminated, "customer withdrew"), (ended.RuntimeStatus, ended.ReadOutputAs<string>()));
        Assert.Equal(Bookings.Compensated, Bookings.Of(id).Journal);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_client_controls_orchestrations(bool extendedSessions)
    {
        await using var client = await Client(extendedSessions);
        Task Is(string id, OrchestrationRuntimeStatus status) => Waiting.Until($"{id} is {status}", async () =>
            (await client.GetInstanceAsync(id, getInputsAndOutputs: true)) is { } state &&
            state.RuntimeStatus == status && state.ReadCustomStatusAs<string>() == "waiting");

        var id = await client.ScheduleNewOrchestrationInstanceAsync("Approval");
        await Is(id, OrchestrationRuntimeStatus.Running);
        await client.SuspendInstanceAsync(id);
        await Is(id, OrchestrationRuntimeStatus.Suspended);
        await client.RaiseEventAsync(id, "approved", "boss");
        await client.ResumeInstanceAsync(id);
        Assert.Equal("approved by boss", await Output<string>(client, id));

        var copy = await client.RestartAsync(id, restartWithNewInstanceId: true);
        await Is(copy, OrchestrationRuntimeStatus.Running);
        await client.TerminateInstanceAsync(copy, "not needed");
        var terminated = await client.WaitForInstanceCompletionAsync(copy, getInputsAndOutputs: true);
        Assert.Equal("not needed", terminated.ReadOutputAs<string>());

        Assert.Contains(
            await client.GetOrchestrationHistoryAsync(id),
            e => e is global::DurableTask.Core.History.EventRaisedEvent { Name: "approved" });
        var found = new List<string>();
        await foreach (var state in client.GetAllInstancesAsync(new OrchestrationQuery { InstanceIdPrefix = id }))
        {
            found.Add(state.InstanceId);
        }
        Assert.Equal([id], found);
        Assert.Equal(1, (await client.PurgeInstanceAsync(id)).PurgedInstanceCount);
        Assert.Null(await client.GetInstanceAsync(id));
    }
}
