using DurableTask.Core.Query;

namespace Longhaul.Scenarios;

/// <summary>Answers with and without the option <c>AzureStorageCompatibility</c>.</summary>
public sealed class AzureStorageHabits(Server server)
{
    static LonghaulOrchestrationService Service(Hub hub, bool compatible) =>
        new(new LonghaulOptions { ConnectionString = hub.Connection, AzureStorageCompatibility = compatible });

    [Theory, InlineData(false), InlineData(true)]
    public async Task The_states_of_a_missing_instance_are_none_or_one_null(bool compatible)
    {
        await using var hub = new Hub(server);
        using var service = Service(hub, compatible);

        Assert.Equal(compatible ? [null!] : [], await service.GetOrchestrationStateAsync("missing", allExecutions: false));
        Assert.Null(await new TaskHubClient(service).GetOrchestrationStateAsync("missing"));
    }

    [Theory, InlineData(false, null), InlineData(true, "null")]
    public async Task A_custom_status_that_was_set_to_null_is_null_or_that_text(bool compatible, string? expected)
    {
        await using var hub = new Hub(server);
        using var service = Service(hub, compatible);
        async Task<string?> Status(string id) => (await service.GetOrchestrationStateAsync(id, null)).Status;
        var id = await hub.Start("order");
        Assert.Null(await Status(id));
        await hub.Worker(tasks => tasks.Orchestration<string, string>("order", async (_, instance, _) =>
        {
            instance.Status = "waits";
            var answer = await instance.Event<string>("approval");
            instance.Status = null;
            return answer;
        }));
        await hub.Reports(id, "waits");
        Assert.Equal("\"waits\"", await Status(id));

        await hub.Raise(id, "approval", "approved");

        Assert.Equal(expected, (await service.WaitForOrchestrationAsync(id, null!, Waiting.Patience, default)).Status);
        Assert.Equal(expected, await Status(id));
        Assert.Equal(expected, (await service.GetOrchestrationWithQueryAsync(new OrchestrationQuery(), default))
            .OrchestrationState.Single().Status);
    }

    [Theory, InlineData(false, true), InlineData(true, null)]
    public async Task A_purge_without_a_time_limit_is_complete_or_does_not_say(bool compatible, bool? expected)
    {
        await using var hub = new Hub(server);
        using var service = Service(hub, compatible);
        var filter = new PurgeInstanceFilter(DateTime.UtcNow.AddHours(-1), null, null);

        Assert.Equal(expected, (await service.PurgeInstanceStateAsync("missing")).IsComplete);
        Assert.Equal(expected, (await service.PurgeInstanceStateAsync(filter)).IsComplete);
        filter.Timeout = Waiting.Patience;
        Assert.True((await service.PurgeInstanceStateAsync(filter)).IsComplete);
    }
}
