using Newtonsoft.Json;

namespace Longhaul.InProcess;

public class Queries(Server server, Apps apps) : InProcessScenarios(server, apps)
{
    [Fact]
    public async Task Lists_have_pages_and_filters()
    {
        var app = await App();
        var prefix = $"{Guid.NewGuid()}";
        foreach (var number in Enumerable.Range(0, 5))
        {
            await app.Client.StartNewAsync<object>("Approval", $"{prefix}-{number}", TimeSpan.Zero);
            await app.Output<string>($"{prefix}-{number}");
        }
        var waiting = await app.Client.StartNewAsync<object>("Approval", $"{prefix}-waiting", TimeSpan.FromDays(1));
        await app.Reports(waiting, "waiting");

        var condition = new OrchestrationStatusQueryCondition { InstanceIdPrefix = prefix, PageSize = 4, ShowInput = true };
        var first = await app.Client.ListInstancesAsync(condition, default);
        condition.ContinuationToken = first.ContinuationToken;
        var second = await app.Client.ListInstancesAsync(condition, default);
        Assert.Equal([4, 2], [first.DurableOrchestrationState.Count(), second.DurableOrchestrationState.Count()]);
        var one = first.DurableOrchestrationState.First();
        Assert.Equal(["Approval", "00:00:00", "too late", "waiting"], [one.Name, $"{one.Input}", $"{one.Output}", $"{one.CustomStatus}"]);

        var running = await app.Client.ListInstancesAsync(
            new() { InstanceIdPrefix = prefix, RuntimeStatus = [OrchestrationRuntimeStatus.Running] }, default);
        Assert.Equal([waiting], running.DurableOrchestrationState.Select(status => status.InstanceId));
        Assert.Empty((await app.Client.ListInstancesAsync(
            new() { InstanceIdPrefix = prefix, CreatedTimeTo = DateTime.UtcNow.AddDays(-1) }, default)).DurableOrchestrationState);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_list_shows_the_same_payloads_as_the_status_of_one_instance(bool showInput)
    {
        const string Time = "2030-01-02T03:04:05.000+05:45";
        var app = await App();
        var id = await app.Client.StartNewAsync("Echo", $"{Guid.NewGuid()}", Time);
        await app.Ended(id, OrchestrationRuntimeStatus.Completed);

        var list = await app.Client.ListInstancesAsync(new() { InstanceIdPrefix = id, ShowInput = showInput }, default);

        var one = await app.Client.GetStatusAsync(id, showInput: showInput);
        string[] expected = [showInput ? $"\"{Time}\"" : "null", $"\"{Time}\"", "null"];
        Assert.All([one, list.DurableOrchestrationState.Single()], status => Assert.Equal(
            expected, new[] { status.Input, status.Output, status.CustomStatus }.Select(it => it.ToString(Formatting.None))));
    }

    [Fact]
    public async Task A_prefix_with_an_at_sign_lists_entities()
    {
        var app = await App();
        var key = $"{Guid.NewGuid()}";
        var prefix = $"@account@{key}";
        async Task<List<DurableOrchestrationStatus>> Find(OrchestrationStatusQueryCondition condition)
        {
            (condition.InstanceIdPrefix, condition.PageSize) = (prefix, 2);
            var found = new List<DurableOrchestrationStatus>();
            do
            {
                var page = await app.Client.ListInstancesAsync(condition, default);
                Assert.InRange(page.DurableOrchestrationState.Count(), 0, 2);
                found.AddRange(page.DurableOrchestrationState);
                condition.ContinuationToken = page.ContinuationToken;
            }
            while (condition.ContinuationToken != null);
            return found;
        }
        foreach (var account in new[] { $"{key}-a", $"{key}-b", $"{key}-c", $"other-{key}" }.Select(it => new EntityId("Account", it)))
        {
            await app.Client.SignalEntityAsync(account, "Add", 5);
            await Waiting.Until($"{account} exists", async () =>
                (await app.Client.ReadEntityStateAsync<Account>(account)).EntityExists);
        }

        var all = await Find(new() { RuntimeStatus = [OrchestrationRuntimeStatus.Running] });

        Assert.Equal([$"{prefix}-a", $"{prefix}-b", $"{prefix}-c"], all.Select(status => status.InstanceId));
        Assert.Equal(OrchestrationRuntimeStatus.Running, all[0].RuntimeStatus);
        Assert.Equal("""{"entityExists":true}""", all[0].CustomStatus.ToString(Formatting.None));
        Assert.Equal(5, JsonConvert.DeserializeObject<Account>($"{all[0].Input["state"]}")!.Balance);
        Assert.Equal(["", "", ""], (await Find(new() { ShowInput = false })).Select(status => $"{status.Input}"));
        Assert.Empty(await Find(new() { RuntimeStatus = [OrchestrationRuntimeStatus.Completed] }));
        Assert.Empty(await Find(new() { CreatedTimeTo = DateTime.UtcNow.AddDays(-1) }));
        Assert.Empty(await Find(new() { CreatedTimeFrom = DateTime.UtcNow.AddDays(1) }));
    }

    [Fact]
    public async Task The_history_shows_each_step()
    {
        var app = await App();
        var id = await app.Client.StartNewAsync("Cities");
        await app.Output<string[]>(id);
        var status = await app.Client.GetStatusAsync(id, showHistory: true, showHistoryOutput: true);
        Assert.Equal(
            ["ExecutionStarted", "TaskCompleted", "TaskCompleted", "TaskCompleted", "ExecutionCompleted"],
            status.History.Select(e => $"{e["EventType"]}"));
        Assert.Equal(0, (int?)status.History[0]["Generation"]);
        Assert.Equal("Hello", status.History[1]["FunctionName"]);
        Assert.Equal("Hello Tokyo!", status.History[1]["Result"]);
    }

    [Fact]
    public async Task Ended_orchestrations_can_be_purged()
    {
        var app = await App();
        // A task hub without an app, so that only this scenario has orchestrations in it.
        var client = app.ClientOf($"{Guid.NewGuid():N}");
        foreach (var id in new[] { "a", "b", "c", "d" })
        {
            await client.StartNewAsync("Cities", id);
        }
        foreach (var id in new[] { "a", "b", "c" })
        {
            await client.TerminateAsync(id, "not needed");
        }
        Assert.Equal(1, (await client.PurgeInstanceHistoryAsync("a")).InstancesDeleted);
        Assert.Equal(0, (await client.PurgeInstanceHistoryAsync("a")).InstancesDeleted);
        Assert.Null(await client.GetStatusAsync("a"));
        Assert.Equal(0, (await client.PurgeInstanceHistoryAsync(DateTime.UtcNow.AddHours(1), null, null)).InstancesDeleted);
        Assert.Equal(2, (await client.PurgeInstanceHistoryAsync(
            DateTime.UtcNow.AddHours(-1), null, [global::DurableTask.Core.OrchestrationStatus.Terminated])).InstancesDeleted);
        Assert.Equal(OrchestrationRuntimeStatus.Pending, (await client.GetStatusAsync("d")).RuntimeStatus);
    }
}
