using System.Collections.Concurrent;

namespace Longhaul.Scenarios;

/// <summary>Limits and timeouts that an operator sets on the server.</summary>
public class TaskQueues(Server server) : HubScenarios(server)
{
    private const int Limit = 3;
    private const int Calls = 12;

    private async Task SetQueue(params string[] settings)
    {
        // The first call of a program creates the task hub.
        await Client.GetInstanceAsync("missing");
        await Server.Run(["queue", "set", "payments", .. settings, "--hub", Hub.Name, "--endpoint", $"{Server.Address}"]);
    }

    [Theory]
    [InlineData("name")]
    [InlineData("tag of the activity")]
    [InlineData("tag of the start")]
    public async Task Workers_together_reach_the_concurrency_and_never_exceed_it(string selectedBy)
    {
        var tags = new Dictionary<string, string> { ["DTS_TaskQueue"] = "payments" };
        var call = new TaskOptions(tags: selectedBy == "tag of the activity" ? tags : null);
        var start = selectedBy == "tag of the start" ? new StartOrchestrationOptions { Tags = tags } : null;
        var running = 0;
        var full = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        void App(DurableTaskRegistry tasks) => tasks
            .AddOrchestratorFunc<int[]>("order", context => Task.WhenAll(
                Enumerable.Range(0, Calls).Select(_ => context.CallActivityAsync<int>("charge", call))))
            // Returns how many ran when it began.
            .AddActivityFunc<int>("charge", async _ =>
            {
                var atOnce = Interlocked.Increment(ref running);
                if (atOnce == Limit)
                {
                    full.TrySetResult();
                }
                await full.Task.WaitAsync(Waiting.Patience);
                // Leaves time for an activity beyond the limit to begin.
                await Task.Delay(50);
                Interlocked.Decrement(ref running);
                return atOnce;
            });
        await Hub.Worker(App);
        await Hub.Worker(App);
        await SetQueue("--concurrency", $"{Limit}", "--activities", selectedBy == "name" ? "charge" : "none");

        var counts = await Task.WhenAll(Enumerable.Range(0, 2).Select(_ => Hub.Run<int[]>("order", null, start)));
        Assert.Equal(Limit, counts.SelectMany(ofOrder => ofOrder!).Max());
    }

    [Fact]
    public async Task An_activity_that_hangs_times_out_and_is_caught_or_retried()
    {
        var attempts = new ConcurrentDictionary<string, int>();
        var release = new TaskCompletionSource();
        await Hub.Worker(tasks => tasks
            .AddOrchestratorFunc<string>("careful", async context =>
            {
                try
                {
                    return await context.CallActivityAsync<string>("charge");
                }
                catch (TaskFailedException failure)
                {
                    return failure.FailureDetails.ErrorType;
                }
            })
            .AddOrchestratorFunc<string>("persistent", context => context.CallActivityAsync<string>(
                "charge", new TaskOptions(new RetryPolicy(2, TimeSpan.FromMilliseconds(10)))))
            .AddActivityFunc<string>("charge", async context =>
            {
                var attempt = attempts.AddOrUpdate(context.InstanceId, 1, (_, before) => before + 1);
                if (attempt == 1)
                {
                    await release.Task;
                }
                return $"attempt {attempt}";
            }));
        await SetQueue("--activities", "charge", "--timeout", "2s");

        try
        {
            var outputs = await Task.WhenAll(Hub.Run<string>("careful"), Hub.Run<string>("persistent"));
            Assert.Equal("Longhaul.ActivityTimeout", outputs[0]);
            Assert.Equal("attempt 2", outputs[1]);
        }
        finally
        {
            release.SetResult();
        }
    }
}
