using DurableTask.Core.History;

namespace Longhaul.Scenarios;

public sealed class Lifecycle(Server server)
{
    static void Waiting_for_approval(Tasks tasks) => tasks.Orchestration<string, string>("order", async (_, instance, item) =>
    {
        instance.Status = "waits for approval";
        return $"{item} {await instance.Event<string>("approval")}";
    });

    [Theory, InlineData(false), InlineData(true)]
    public async Task A_suspended_orchestration_processes_events_after_it_is_resumed(bool extendedSessions)
    {
        await using var hub = new Hub(server, extendedSessions);
        await hub.Worker(Waiting_for_approval);
        var id = await hub.Start("order", "book");
        var instance = new OrchestrationInstance { InstanceId = id };
        await hub.Reports(id, "waits for approval");

        await hub.Client.SuspendInstanceAsync(instance, "holidays");
        await hub.Reaches(id, OrchestrationStatus.Suspended);
        await hub.Raise(id, "approval", "approved");
        // The worker is done with all other work.
        Assert.Equal("pen approved", await Approved(hub, "pen"));
        Assert.Equal(OrchestrationStatus.Suspended, (await hub.State(id)).OrchestrationStatus);

        await hub.Client.ResumeInstanceAsync(instance, "back at work");
        Assert.Equal("book approved", await hub.Output<string>(id));
    }

    [Fact]
    public async Task The_reason_of_a_suspension_is_the_output_once_a_worker_has_processed_it()
    {
        await using var hub = new Hub(server);
        var worker = await hub.Worker(Waiting_for_approval);
        var id = await hub.Start("order", "book");
        var instance = new OrchestrationInstance { InstanceId = id };
        Task Shows(string reason) => Waiting.Until($"{id} shows {reason}", async () => (await hub.State(id)).Output == reason);
        await hub.Reports(id, "waits for approval");
        await hub.Client.SuspendInstanceAsync(instance, "holidays");
        await Shows("holidays");
        await hub.Client.ResumeInstanceAsync(instance, "back at work");
        await Waiting.Until("it is resumed", async () => (await hub.Service.GetHistoryAsync(id)).Any(e => e is ExecutionResumedEvent));
        await worker.StopAsync(isForced: true);

        await hub.Client.SuspendInstanceAsync(instance, "stocktaking");

        var state = await hub.State(id);
        Assert.Equal((OrchestrationStatus.Suspended, null), (state.OrchestrationStatus, state.Output));
        await hub.Worker(Waiting_for_approval);
        await Shows("stocktaking");
    }

    static async Task<string> Approved(Hub hub, string item)
    {
        var id = await hub.Start("order", item);
        await hub.Raise(id, "approval", "approved");
        return await hub.Output<string>(id);
    }

    [Theory, InlineData(false), InlineData(true)]
    public async Task A_terminated_orchestration_has_the_reason_as_output(bool extendedSessions)
    {
        await using var hub = new Hub(server, extendedSessions);
        await hub.Worker(Waiting_for_approval);
        var id = await hub.Start("order", "book");
        await hub.Reports(id, "waits for approval");

        await hub.Client.TerminateInstanceAsync(new OrchestrationInstance { InstanceId = id }, "cancelled by the customer");

        Assert.Equal("cancelled by the customer", (await hub.Ended(id, OrchestrationStatus.Terminated)).Output);
    }

    [Fact]
    public async Task A_client_reads_state_and_history()
    {
        await using var hub = new Hub(server);
        await hub.Worker(Waiting_for_approval);
        var before = DateTime.UtcNow.AddMinutes(-1);
        var instance = await hub.Client.CreateOrchestrationInstanceAsync("order", "", "book");
        await hub.Reports(instance.InstanceId, "waits for approval");
        await hub.Client.RaiseEventAsync(instance, "approval", "approved");

        var state = await hub.Client.WaitForOrchestrationAsync(instance, Waiting.Patience);

        Assert.Equal((OrchestrationStatus.Completed, "order", "\"book\"", "\"book approved\"", "\"waits for approval\""),
            (state.OrchestrationStatus, state.Name, state.Input, state.Output, state.Status));
        Assert.Equal(instance.ExecutionId, state.OrchestrationInstance.ExecutionId);
        Assert.True(before < state.CreatedTime && state.CreatedTime <= state.LastUpdatedTime);
        Assert.True(state.CreatedTime <= state.CompletedTime && state.CompletedTime < DateTime.UtcNow.AddMinutes(1));

        var history = await hub.Service.GetHistoryAsync(instance.InstanceId);
        Assert.Equal(
            [
                EventType.OrchestratorStarted, EventType.ExecutionStarted, EventType.OrchestratorCompleted,
                EventType.OrchestratorStarted, EventType.EventRaised, EventType.ExecutionCompleted, EventType.OrchestratorCompleted,
            ],
            history.Select(e => e.EventType));
        Assert.Contains("\"approval\"", await hub.Client.GetOrchestrationHistoryAsync(instance));
        Assert.Empty(await hub.Service.GetHistoryAsync("missing"));
    }

    [Fact]
    public async Task Waiting_for_an_orchestration_ends_after_the_timeout()
    {
        await using var hub = new Hub(server);
        var instance = await hub.Client.CreateOrchestrationInstanceAsync("order", "", "book");

        Assert.Null(await hub.Client.WaitForOrchestrationAsync(instance, TimeSpan.FromMilliseconds(100)));

        using var cancelled = new CancellationTokenSource();
        var waiting = hub.Client.WaitForOrchestrationAsync(instance, Waiting.Patience, cancelled.Token);
        await cancelled.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => waiting);
    }
}
