using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using Microsoft.Extensions.Hosting;

namespace Longhaul.Scenarios;

/// <summary>A task hub holds the work that a bad deployment cannot run, and the work continues after the rollback.</summary>
public class CodeMismatches(Server server) : HubScenarios(server)
{
    private const string Parent = "checkout";
    private const string Result = "reserve charge address ship 1 receipt";
    private static readonly string[] Steps = ["reserve", "charge", "ship"];

    /// <summary>The activities that have run, as "instance name".</summary>
    private readonly ConcurrentQueue<string> runs = new();

    /// <summary>Differences between a bad build and the good one.</summary>
    public enum Change
    {
        SwappedSteps,
        InsertedTimer,
        RemovedStep,
        EarlyReturn,
        ExceptionInReplay,
        NoOrchestrator,
        NoActivity,
        NoEntity,
    }

    [Theory]
    [InlineData(Change.SwappedSteps, "sequence number 0 named 'reserve'")]
    [InlineData(Change.InsertedTimer, "sequence number 0 named 'reserve'")]
    [InlineData(Change.RemovedStep, "sequence ID 1 and name 'charge'")]
    [InlineData(Change.EarlyReturn, "sequence ID 1 and name 'charge'")]
    [InlineData(Change.ExceptionInReplay, "sequence ID 1 and name 'charge'")]
    [InlineData(Change.NoOrchestrator, "No orchestrator task named 'order' was found")]
    [InlineData(Change.NoActivity, "No activity task named 'ship' was found")]
    [InlineData(Change.NoEntity, "No entity task named 'counter' was found")]
    public async Task A_rollback_repairs_a_bad_deployment(Change change, string error)
    {
        await OnMismatch("hold");
        var orders = await OpenOrders(2);
        var before = await HistoryLengths(orders);
        var bad = await Deploy(change);
        await Send("address", orders);
        await AreHeld(orders);
        await Send("receipt", orders);

        foreach (var id in orders)
        {
            // If only a step is held, the event starts a turn, which comes first in the explanation while it runs.
            await Waiting.Until($"{id} is explained as held because of {error}", async () =>
            {
                var why = Regex.Replace(await Command("instance", "why", id, "--hub", Hub.Name), @"\s+", " ");
                return why.Contains("held", StringComparison.OrdinalIgnoreCase) && why.Contains(error, StringComparison.Ordinal);
            });
            Assert.Equal(OrchestrationRuntimeStatus.Running, (await Hub.State(id)).RuntimeStatus);
        }
        // If only a step is missing, the orchestrator itself keeps running.
        if (change is not (Change.NoActivity or Change.NoEntity))
        {
            Assert.Equal(before, await HistoryLengths(orders));
        }

        await bad.StopAsync();
        await Deploy();
        await Finish(orders);
    }

    [Fact]
    public async Task A_good_build_finishes_everything_beside_a_bad_one()
    {
        await OnMismatch("hold");
        var orders = await OpenOrders(12);
        await Deploy(Change.SwappedSteps, Change.NoActivity, Change.NoEntity);
        await Send("address", orders[..1]);
        await AreHeld(orders[..1]);
        await Deploy();
        await Send("address", orders[1..]);
        await Send("receipt", orders);
        await Finish(orders);
    }

    [Fact]
    public async Task Missing_names_are_also_held_if_they_have_a_version()
    {
        await OnMismatch("hold");
        Task Call(TaskOrchestrationContext context) => context.CallActivityAsync("ship", new TaskOptions { Version = "2.0" });
        var bad = await Hub.Worker(tasks => tasks.AddOrchestratorFunc("caller", Call));
        string[] ids = [await Hub.Start("caller"), await Hub.Start("order", null, new() { Version = "2.0" })];
        await AreHeld(ids);
        await bad.StopAsync();
        await Hub.Worker(tasks => tasks
            .AddOrchestratorFunc("caller", Call)
            .AddOrchestratorFunc("order", Call)
            .AddActivityFunc("ship", _ => { }));
        await Task.WhenAll(ids.Select(Hub.Output<object>));
    }

    [Theory]
    [InlineData("out of stock")]
    [InlineData("Non-Deterministic workflow detected: A previous execution of this orchestration scheduled an activity task")]
    [InlineData("No orchestrator task named 'fails' was found.")]
    [InlineData("No activity task named 'reject' was found.")]
    public async Task Ordinary_failures_are_not_held_even_if_they_resemble_a_mismatch(string message)
    {
        await OnMismatch("hold");
        await Hub.Worker(tasks => tasks
            .AddOrchestratorFunc("fails", async context =>
            {
                await context.CallActivityAsync("nothing");
                throw new InvalidOperationException(message);
            })
            .AddOrchestratorFunc("rethrows", context => context.CallActivityAsync("reject"))
            .AddActivityFunc("nothing", _ => { })
            .AddActivityFunc<string>("reject", string (_) => throw new InvalidOperationException(message)));
        Assert.Equal(message, (await Hub.Failure(await Hub.Start("fails"))).ErrorMessage);
        Assert.EndsWith(message, (await Hub.Failure(await Hub.Start("rethrows"))).ErrorMessage);
    }

    [Fact]
    public async Task An_unknown_operation_of_an_entity_is_not_held()
    {
        await OnMismatch("hold");
        await Hub.Worker(tasks => tasks
            .AddEntity<Counter>("counter")
            .AddOrchestratorFunc("misspells", context => context.Entities.CallEntityAsync(new("counter", "A"), "ad")));
        Assert.Contains("Operation 'ad'", (await Hub.Failure(await Hub.Start("misspells"))).ErrorMessage);
    }

    [Fact]
    public async Task A_worker_that_is_set_to_fail_other_versions_fails_them()
    {
        await OnMismatch("hold");
        var orders = await OpenOrders(2);
        await Hub.Worker(tasks => Register(tasks, []), worker => worker.UseVersioning(new()
        {
            Version = "2.0",
            MatchStrategy = DurableTaskWorkerOptions.VersionMatchStrategy.Strict,
            FailureStrategy = DurableTaskWorkerOptions.VersionFailureStrategy.Fail,
        }));
        await Send("address", orders[..1]);
        Assert.Equal("VersionMismatch", (await Hub.Failure(orders[0])).ErrorType);
    }

    /// <summary>The SDK sends the mismatched call together with its failure.</summary>
    [Fact]
    public async Task Without_holding_swapped_steps_fail_and_run_no_finished_activity_again()
    {
        await OnMismatch("fail");
        var orders = await OpenOrders(2);
        var before = runs.ToArray();
        await Deploy(Change.SwappedSteps);
        await Send("address", orders);
        foreach (var id in orders)
        {
            Assert.Contains("NonDeterministic", (await Hub.Failure(id)).ErrorType);
            var history = await Client.GetOrchestrationHistoryAsync(id);
            Assert.Equal(["reserve", "charge"], history.OfType<DurableTask.Core.History.TaskScheduledEvent>().Select(it => it.Name));
        }
        Assert.Equal("refund", await Hub.Output<string>(Parent));
        Assert.Equal([.. before, $"{Parent} refund"], runs);
    }

    private static async Task<string> Order(TaskOrchestrationContext context, Change[] changes)
    {
        if (changes.Contains(Change.InsertedTimer))
        {
            await context.CreateTimer(TimeSpan.FromMilliseconds(1), CancellationToken.None);
        }
        var (first, second) = changes.Contains(Change.SwappedSteps) ? ("charge", "reserve") : ("reserve", "charge");
        List<object> results = [await context.CallActivityAsync<string>(first)];
        if (changes.Contains(Change.ExceptionInReplay))
        {
            throw new InvalidOperationException("the reservation has no warehouse");
        }
        if (changes.Contains(Change.EarlyReturn))
        {
            return "reserved";
        }
        if (!changes.Contains(Change.RemovedStep))
        {
            results.Add(await context.CallActivityAsync<string>(second));
        }
        context.SetCustomStatus("waiting");
        results.Add(await context.WaitForExternalEvent<string>("address"));
        results.Add(await context.CallActivityAsync<string>("ship"));
        results.Add(await context.Entities.CallEntityAsync<int>(new("counter", context.InstanceId), "add", 1));
        results.Add(await context.WaitForExternalEvent<string>("receipt"));
        return string.Join(' ', results);
    }

    private static async Task<string> Checkout(TaskOrchestrationContext context)
    {
        try
        {
            return await context.CallSubOrchestratorAsync<string>("order", new SubOrchestrationOptions(instanceId: "child"));
        }
        catch (TaskFailedException)
        {
            return await context.CallActivityAsync<string>("refund");
        }
    }

    private void Register(DurableTaskRegistry tasks, Change[] changes)
    {
        tasks.AddOrchestratorFunc<string>("checkout", Checkout);
        if (!changes.Contains(Change.NoOrchestrator))
        {
            tasks.AddOrchestratorFunc<string>("order", context => Order(context, changes));
        }
        if (!changes.Contains(Change.NoEntity))
        {
            tasks.AddEntity<Counter>("counter");
        }
        foreach (var name in Steps.Append("refund").Where(name => name != "ship" || !changes.Contains(Change.NoActivity)))
        {
            tasks.AddActivityFunc<string>(name, context =>
            {
                runs.Enqueue($"{context.InstanceId} {name}");
                return name;
            });
        }
    }

    /// <summary>Starts a worker with these changes to the good build.</summary>
    private Task<IHost> Deploy(params Change[] changes) => Hub.Worker(tasks => Register(tasks, changes));

    private Task<string> Command(params string[] arguments) => Server.Run([.. arguments, "--endpoint", $"{Server.Address}"]);

    private async Task OnMismatch(string behavior)
    {
        // The first call of a program creates the task hub.
        await Client.GetInstanceAsync("missing");
        await Command("hub", "set", Hub.Name, "--on-code-mismatch", behavior);
    }

    /// <summary>
    /// Runs orders on the good build until they wait for their first event, and stops that build. The last one is a child.
    /// </summary>
    private async Task<string[]> OpenOrders(int count)
    {
        var good = await Deploy();
        await Hub.Start("checkout", null, new(Parent));
        string[] orders = [.. await Task.WhenAll(Enumerable.Range(1, count - 1).Select(_ => Hub.Start("order"))), "child"];
        await Client.WaitForInstanceStartAsync("child");
        await Task.WhenAll(orders.Select(id => Hub.Reports(id, "waiting")));
        await good.StopAsync();
        return orders;
    }

    private Task Send(string name, string[] orders) => Task.WhenAll(orders.Select(id => Client.RaiseEventAsync(id, name, name)));

    private Task<int[]> HistoryLengths(string[] orders) =>
        Task.WhenAll(orders.Select(async id => (await Client.GetOrchestrationHistoryAsync(id)).Count));

    /// <summary>Waits until exactly these instances are listed as held.</summary>
    private Task AreHeld(string[] ids) => Waiting.Until($"{string.Join(", ", ids)} are held", async () =>
        ids.ToHashSet().SetEquals((await Command("instance", "list", "-q", "attention:held", "-o", "name", "--hub", Hub.Name)).Split('\n')));

    /// <summary>Requires the result of the good build, and that each step has run once and nothing else has.</summary>
    private async Task Finish(string[] orders)
    {
        foreach (var id in orders.Append(Parent))
        {
            Assert.Equal(Result, await Hub.Output<string>(id));
        }
        Assert.Equal(orders.SelectMany(id => Steps.Select(step => $"{id} {step}")).Order(), runs.Order());
    }
}
