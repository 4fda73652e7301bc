using System.Diagnostics;

namespace Longhaul.Scenarios;

/// <summary>Orchestrations with realistic durations, on a server that skips time.</summary>
public class TimeSkipping(TimeSkipping.SkippingServer skipping) : HubScenarios(skipping.Server), IClassFixture<TimeSkipping.SkippingServer>
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);

    [Theory]
    [InlineData("sleeper", null, "awake after 720 h")]
    [InlineData("approval", null, "escalated after 48 h")]
    [InlineData("retrier", null, "sent after 7 h")]
    [InlineData("poller", null, "24 checks after 24 h")]
    [InlineData("parent", null, "child done after 720 h")]
    [InlineData("approval", "approve", "approved after 0 h")]
    public async Task Real_durations_are_skipped(string orchestrator, string? eventName, string expected)
    {
        var attempts = 0;
        await Hub.Worker(tasks => tasks
            .AddOrchestratorFunc("sleeper", Timed(async context =>
            {
                await context.CreateTimer(TimeSpan.FromDays(30), CancellationToken.None);
                return "awake";
            }))
            .AddOrchestratorFunc("approval", Timed(async context =>
            {
                try
                {
                    return await context.WaitForExternalEvent<string>("approve", 48 * Hour);
                }
                catch (TaskCanceledException)
                {
                    return "escalated";
                }
            }))
            .AddOrchestratorFunc("retrier", Timed(context => context.CallActivityAsync<string>(
                "flaky", new TaskOptions(new RetryPolicy(4, Hour, backoffCoefficient: 2, maxRetryInterval: 24 * Hour)))))
            .AddOrchestratorFunc("poller", Timed(async context =>
            {
                var checks = 0;
                for (var end = context.CurrentUtcDateTime.AddDays(1); context.CurrentUtcDateTime < end; checks++)
                {
                    await context.CallActivityAsync<bool>("check");
                    await context.CreateTimer(Hour, CancellationToken.None);
                }
                return $"{checks} checks";
            }))
            .AddOrchestratorFunc("parent", Timed(async context =>
            {
                await context.CallSubOrchestratorAsync<string>("sleeper");
                return "child done";
            }))
            .AddActivityFunc<bool>("check", _ => false)
            .AddActivityFunc<string>("flaky", string (_) =>
                Interlocked.Increment(ref attempts) < 4 ? throw new InvalidOperationException("not yet") : "sent"));

        var watch = Stopwatch.StartNew();
        var id = await Hub.Start(orchestrator);
        if (eventName is not null)
        {
            await Hub.Reaches(id, OrchestrationRuntimeStatus.Running);
            await Client.RaiseEventAsync(id, eventName, "approved");
        }
        Assert.Equal(expected, await Hub.Output<string>(id));
        Console.WriteLine($"{expected}: {watch.ElapsedMilliseconds} ms");
    }

    /// <summary>Appends to the result the whole hours that the body took by the orchestration's clock.</summary>
    private static Func<TaskOrchestrationContext, Task<string>> Timed(Func<TaskOrchestrationContext, Task<string>> body) =>
        async context =>
        {
            var began = context.CurrentUtcDateTime;
            var result = await body(context);
            return $"{result} after {(int)(context.CurrentUtcDateTime - began).TotalHours} h";
        };

    public sealed class SkippingServer : IAsyncLifetime
    {
        public Server Server { get; } = new() { Arguments = ["--ephemeral", "--skip-time"] };

        public ValueTask InitializeAsync() => Server.InitializeAsync();

        public async ValueTask DisposeAsync()
        {
            // A killed server could not delete its temporary data.
            await Server.Stop();
            await Server.DisposeAsync();
        }
    }
}
