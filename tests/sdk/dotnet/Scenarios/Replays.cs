using System.Collections.Concurrent;
using DurableTask.Core.History;
using Microsoft.Extensions.Logging;

namespace Longhaul.Scenarios;

public class Replays(Server server) : HubScenarios(server)
{
    [Fact]
    public async Task Time_and_ids_are_the_same_in_every_replay()
    {
        var seen = new ConcurrentQueue<(Guid, DateTime)>();
        await Hub.Worker(tasks => tasks
            .AddOrchestratorFunc("replay", async context =>
            {
                seen.Enqueue((context.NewGuid(), context.CurrentUtcDateTime));
                await context.CallActivityAsync("nothing");
                await context.CallActivityAsync("nothing");
            })
            .AddActivityFunc("nothing", _ => { }));
        await Hub.Run<object>("replay");
        Assert.Equal(3, seen.Count);
        Assert.Single(seen.Distinct());
    }

    [Fact]
    public async Task A_line_is_logged_once()
    {
        var lines = new LogLines("scenario");
        await Hub.Worker(
            tasks => tasks
                .AddOrchestratorFunc("log", async context =>
                {
                    var log = context.CreateReplaySafeLogger("scenario");
                    log.LogInformation("before");
                    await context.CallActivityAsync("nothing");
                    log.LogInformation("after");
                })
                .AddActivityFunc("nothing", _ => { }),
            lines.Of);
        await Hub.Run<object>("log");
        Assert.Equal(["before", "after"], lines);
    }

    [Fact]
    public async Task Nondeterministic_code_fails()
    {
        var turns = 0;
        await Hub.Worker(tasks => tasks
            .AddOrchestratorFunc("waver", context =>
                context.CallActivityAsync(Interlocked.Increment(ref turns) == 1 ? "left" : "right"))
            .AddActivityFunc("left", _ => { })
            .AddActivityFunc("right", _ => { }));
        Assert.Contains("NonDeterministic", (await Hub.Failure(await Hub.Start("waver"))).ErrorType);
    }

    [Fact]
    public async Task Swapped_steps_fail_without_scheduling_an_activity_again()
    {
        var swapped = false;
        await Hub.Worker(tasks => tasks
            .AddOrchestratorFunc("swap", async context =>
            {
                await context.CallActivityAsync(swapped ? "charge" : "reserve");
                await context.CallActivityAsync(swapped ? "reserve" : "charge");
            })
            .AddActivityFunc("reserve", _ => { })
            .AddActivityFunc("charge", _ => { swapped = true; }));
        var id = await Hub.Start("swap");
        Assert.Contains("NonDeterministic", (await Hub.Failure(id)).ErrorType);
        var history = await Hub.Client.GetOrchestrationHistoryAsync(id);
        Assert.Equal(["reserve", "charge"], history.OfType<TaskScheduledEvent>().Select(it => it.Name));
    }
}
