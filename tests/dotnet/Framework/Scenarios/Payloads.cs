namespace Longhaul.Scenarios;

public sealed class Payloads(Server server)
{
    /// <summary>Above the default limit of the server, 1 MiB.</summary>
    const int TooLarge = 2_000_000;

    static Tasks Texts(Tasks tasks) => tasks
        .Activity<int, string>("write", size => new string('a', size))
        .Activity<string, int>("read", text => text.Length);

    [Theory, InlineData(false), InlineData(true)]
    public async Task A_history_may_have_10_MB(bool extendedSessions)
    {
        await using var hub = new Hub(server, extendedSessions);
        await hub.Worker(tasks => Texts(tasks).Orchestration<int, int>("write all", async (context, rounds) =>
        {
            int sum = 0;
            for (int round = 0; round < rounds; round++)
            {
                var texts = Enumerable.Range(0, 10).Select(_ => context.ScheduleTask<string>("write", "", 200_000));
                sum += (await Task.WhenAll(texts)).Sum(text => text.Length);
            }
            return sum;
        }));

        Assert.Equal(10_000_000, await hub.Run<int>("write all", 5));
    }

    [Theory, InlineData(false), InlineData(true)]
    public async Task A_turn_may_have_20_MB(bool extendedSessions)
    {
        await using var hub = new Hub(server, extendedSessions);
        await hub.Worker(tasks => Texts(tasks).Orchestration<int, int>("read all", async (context, count) =>
        {
            var lengths = Enumerable.Range(0, count).Select(_ => context.ScheduleTask<int>("read", "", new string('a', 500_000)));
            return (await Task.WhenAll(lengths)).Sum();
        }));

        Assert.Equal(20_000_000, await hub.Run<int>("read all", 40));
    }

    [Theory]
    [InlineData("output", false)]
    [InlineData("output", true)]
    [InlineData("input of an activity", false)]
    [InlineData("input of an activity", true)]
    [InlineData("result of an activity", false)]
    [InlineData("input of a child", false)]
    [InlineData("custom status", false)]
    [InlineData("custom status", true)]
    [InlineData("exception", false)]
    public async Task An_orchestration_fails_if_a_payload_is_too_large(string place, bool extendedSessions)
    {
        await using var hub = new Hub(server, extendedSessions);
        await hub.Worker(tasks => Texts(tasks).Orchestration<string, string>("large", async (context, instance, input) =>
        {
            var text = new string('a', TooLarge);
            switch (input)
            {
                case "output":
                    return text;
                case "input of an activity":
                    return $"{await context.ScheduleTask<int>("read", "", text)}";
                case "result of an activity":
                    return await context.ScheduleTask<string>("write", "", TooLarge);
                case "input of a child":
                    return await context.CreateSubOrchestrationInstance<string>("large", "", text);
                case "custom status":
                    instance.Status = text;
                    return await instance.Event<string>("never sent");
                default:
                    throw new InvalidOperationException(text);
            }
        }));

        Assert.Contains("limit", await hub.Failure(await hub.Start("large", place)));
    }

    /// <summary>Starts a server that receives no message over 5 MiB.</summary>
    static async Task<Server> ServerForSmallMessages()
    {
        var configuration = Path.GetTempFileName();
        try
        {
            await File.WriteAllTextAsync(configuration, "[limits]\nmessage = \"5MiB\"\n");
            return await Server.Start("--config", configuration);
        }
        finally
        {
            File.Delete(configuration);
        }
    }

    [Fact]
    public async Task An_activity_fails_if_its_result_is_too_large_to_be_sent()
    {
        await using var small = await ServerForSmallMessages();
        await using var hub = new Hub(small);
        await hub.Worker(tasks => Texts(tasks)
            .Orchestration<int, string>("large", (context, size) => context.ScheduleTask<string>("write", "", size)));

        Assert.Contains("limit", await hub.Failure(await hub.Start("large", 6_000_000)));
    }

    [Fact]
    public async Task An_entity_answers_callers_whose_results_do_not_fit_into_one_message()
    {
        await using var small = await ServerForSmallMessages();
        await using var hub = new Hub(small);
        await hub.Worker(tasks => tasks
            .Entity<Account>("account")
            .Orchestration<int, int>("fill", async (context, instance, callers) =>
            {
                var entities = new EntityCalls(context, instance);
                var calls = Enumerable.Range(0, callers).Select(number => entities.Call(Account.Of("ada"), "fill", 900_000 + number));
                return (await Task.WhenAll(calls)).Select((answer, number) => answer.Result!.Length - number).Sum();
            }));

        Assert.Equal(8 * 900_000, await hub.Run<int>("fill", 8));
    }

    [Fact]
    public async Task A_client_learns_that_its_input_is_too_large()
    {
        await using var hub = new Hub(server);

        var refusal = await Assert.ThrowsAnyAsync<Exception>(() => hub.Start("large", new string('a', TooLarge)));

        Assert.Contains("limit", refusal.Message);
    }
}
