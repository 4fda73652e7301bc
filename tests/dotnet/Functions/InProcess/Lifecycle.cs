using DurableTask.Core.Exceptions;

namespace Longhaul.InProcess;

public class Lifecycle(Server server, Apps apps) : InProcessScenarios(server, apps)
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_suspended_orchestration_waits_until_it_is_resumed(bool extendedSessions)
    {
        var app = await App(extendedSessions);
        var id = await app.Client.StartNewAsync<object>("Approval", TimeSpan.FromDays(1));
        await app.Reports(id, "waiting");
        await app.Client.SuspendAsync(id, "holidays");
        await Waiting.Until("it is suspended", async () =>
            (await app.Client.GetStatusAsync(id)).RuntimeStatus == OrchestrationRuntimeStatus.Suspended);
        await app.Client.RaiseEventAsync(id, "approved", "boss");
        await app.Client.ResumeAsync(id, "back");
        Assert.Equal("approved by boss", await app.Output<string>(id));
    }

    [Fact]
    public async Task A_suspended_orchestration_has_the_reason_as_output()
    {
        var app = await App();
        var id = await app.Client.StartNewAsync<object>("Approval", TimeSpan.FromDays(1));
        await app.Reports(id, "waiting");
        foreach (var reason in new[] { "holidays", "stocktaking" })
        {
            await app.Client.SuspendAsync(id, reason);
            await Waiting.Until("it has the reason", async () => $"{(await app.Client.GetStatusAsync(id)).Output}" == reason);
            var list = await app.Client.ListInstancesAsync(new() { InstanceIdPrefix = id, ShowInput = false }, default);
            Assert.All([await app.Client.GetStatusAsync(id), list.DurableOrchestrationState.Single()], status =>
                Assert.Equal((OrchestrationRuntimeStatus.Suspended, reason), (status.RuntimeStatus, $"{status.Output}")));

            await app.Client.ResumeAsync(id, "back");
            Assert.Equal("", $"{(await app.Client.GetStatusAsync(id)).Output}");
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_terminated_orchestration_ends_with_the_reason(bool extendedSessions)
    {
        var app = await App(extendedSessions);
        var id = await app.Client.StartNewAsync<object>("Approval", TimeSpan.FromDays(1));
        await app.Reports(id, "waiting");
        await app.Client.TerminateAsync(id, "cancelled");
        Assert.Equal("cancelled", (await app.Ended(id, OrchestrationRuntimeStatus.Terminated)).Output);
    }

    [Fact]
    public async Task A_restart_runs_the_same_input_again()
    {
        var app = await App();
        var id = await app.Client.StartNewAsync<object>("Approval", TimeSpan.Zero);
        await app.Output<string>(id);
        var copy = await app.Client.RestartAsync(id);
        Assert.NotEqual(id, copy);
        Assert.Equal("too late", await app.Output<string>(copy));

        var first = await app.Client.GetStatusAsync(id);
        Assert.Equal(id, await app.Client.RestartAsync(id, restartWithNewInstanceId: false));
        await Waiting.Until("the new run has ended", async () =>
            await app.Client.GetStatusAsync(id) is { RuntimeStatus: OrchestrationRuntimeStatus.Completed } status &&
            status.CreatedTime > first.CreatedTime);
    }

    [Fact]
    public async Task An_id_can_be_used_again_when_its_orchestration_has_ended()
    {
        var app = await App();
        var id = await app.Client.StartNewAsync<object>("Approval", TimeSpan.FromDays(1));
        await Assert.ThrowsAsync<OrchestrationAlreadyExistsException>(() => app.Client.StartNewAsync("Cities", id));
        await app.Client.TerminateAsync(id, "not needed");
        await app.Ended(id, OrchestrationRuntimeStatus.Terminated);
        await app.Client.StartNewAsync("Cities", id);
        Assert.Equal(3, (await app.Output<string[]>(id)).Length);
    }
}
