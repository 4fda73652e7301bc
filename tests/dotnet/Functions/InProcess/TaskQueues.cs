using System.Collections.Concurrent;

namespace Longhaul.InProcess;

/// <summary>Limits and timeouts that an operator sets on the server. Each task queue takes only an activity of this file.</summary>
public class TaskQueues(Server server, Apps apps) : InProcessScenarios(server, apps)
{
    async Task SetQueue(App app, params string[] arguments)
    {
        // The first call of a program creates the task hub.
        await app.Client.GetStatusAsync("missing");
        await Server.Run(["queue", "set", .. arguments, "--hub", app.Hub, "--endpoint", $"{Server.Address}"]);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Activities_reach_the_concurrency_and_never_exceed_it(bool extendedSessions)
    {
        var app = await App(extendedSessions);
        await SetQueue(app, "payments", "--activities", "ChargeCard", "--concurrency", $"{TaskQueueFunctions.Limit}");
        var counts = await Task.WhenAll(app.Run<int[]>("ChargeCards", app.Hub), app.Run<int[]>("ChargeCards", app.Hub));
        Assert.Equal(TaskQueueFunctions.Limit, counts.SelectMany(ofInstance => ofInstance).Max());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_activity_that_hangs_times_out_and_is_caught_or_retried(bool extendedSessions)
    {
        var app = await App(extendedSessions);
        await SetQueue(app, "shipping", "--activities", "HangsOnce", "--timeout", "2s");
        var caught = await app.Client.StartNewAsync("CatchesTimeout");
        var retried = await app.Client.StartNewAsync("RetriesTimeout");
        try
        {
            // In the process of the host, an orchestration gets only the message of the failure. The history has the type.
            Assert.Equal(
                "activity HangsOnce has not returned within 2s, the timeout of task queue shipping", await app.Output<string>(caught));
            Assert.Contains("\"Longhaul.ActivityTimeout\"", await Server.Run(
                "instance", "history", caught, "--output", "json", "--hub", app.Hub, "--endpoint", $"{Server.Address}"));
            Assert.Equal("second attempt", await app.Output<string>(retried));
        }
        finally
        {
            TaskQueueFunctions.Release(caught);
            TaskQueueFunctions.Release(retried);
        }
    }
}

public static class TaskQueueFunctions
{
    public const int Limit = 3;

    /// <summary>The running calls of ChargeCard, by task hub.</summary>
    static readonly ConcurrentDictionary<string, int> Running = new();

    /// <summary>Completes when the calls of ChargeCard first reach the limit, by task hub.</summary>
    static readonly ConcurrentDictionary<string, TaskCompletionSource> Full = new();

    /// <summary>Ends the first attempt of HangsOnce, by instance.</summary>
    static readonly ConcurrentDictionary<string, TaskCompletionSource> Hanging = new();

    public static void Release(string id) => Hanging.GetValueOrDefault(id)?.TrySetResult();

    /// <summary>Returns how many calls ran when it began.</summary>
    [FunctionName("ChargeCard")]
    public static async Task<int> ChargeCard([ActivityTrigger] string hub)
    {
        var atOnce = Running.AddOrUpdate(hub, 1, (_, running) => running + 1);
        var full = Full.GetOrAdd(hub, _ => new(TaskCreationOptions.RunContinuationsAsynchronously));
        if (atOnce == Limit)
        {
            full.TrySetResult();
        }
        await full.Task.WaitAsync(Waiting.Patience);
        // Leaves time for an activity beyond the limit to begin.
        await Task.Delay(50);
        Running.AddOrUpdate(hub, 0, (_, running) => running - 1);
        return atOnce;
    }

    [FunctionName("ChargeCards")]
    public static Task<int[]> ChargeCards([OrchestrationTrigger] IDurableOrchestrationContext context) =>
        Task.WhenAll(Enumerable.Range(0, 12).Select(_ => context.CallActivityAsync<int>("ChargeCard", context.GetInput<string>())));

    [FunctionName("HangsOnce")]
    public static async Task<string> HangsOnce([ActivityTrigger] string id)
    {
        var release = new TaskCompletionSource();
        if (!Hanging.TryAdd(id, release))
        {
            return "second attempt";
        }
        await release.Task;
        return "first attempt";
    }

    [FunctionName("CatchesTimeout")]
    public static async Task<string?> CatchesTimeout([OrchestrationTrigger] IDurableOrchestrationContext context)
    {
        try
        {
            return await context.CallActivityAsync<string>("HangsOnce", context.InstanceId);
        }
        catch (FunctionFailedException failure)
        {
            return failure.InnerException?.Message;
        }
    }

    [FunctionName("RetriesTimeout")]
    public static Task<string> RetriesTimeout([OrchestrationTrigger] IDurableOrchestrationContext context) =>
        context.CallActivityWithRetryAsync<string>("HangsOnce", new(TimeSpan.FromMilliseconds(10), 2), context.InstanceId);
}
