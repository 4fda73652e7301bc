using Grpc.Core;

namespace Longhaul.Scenarios;

public sealed class ExternalEvents(Server server)
{
    [Theory, InlineData(false), InlineData(true)]
    public async Task Events_arrive_in_order(bool extendedSessions)
    {
        await using var hub = new Hub(server, extendedSessions);
        await hub.Worker(tasks => tasks.Orchestration<int, List<int>>("collect", async (_, instance, count) =>
        {
            var numbers = new List<int>();
            while (numbers.Count < count)
            {
                numbers.Add(await instance.Event<int>("number"));
                instance.Status = $"{numbers.Count} numbers";
            }
            return numbers;
        }));

        var id = await hub.Start("collect", 20);
        await hub.Raise(id, "number", 0);
        await hub.Reports(id, "1 numbers");
        foreach (int number in Enumerable.Range(1, 19))
        {
            await hub.Raise(id, "number", number);
        }
        Assert.Equal(Enumerable.Range(0, 20), await hub.Output<List<int>>(id));
    }

    [Theory, InlineData(false), InlineData(true)]
    public async Task Orchestrations_send_events_to_each_other(bool extendedSessions)
    {
        await using var hub = new Hub(server, extendedSessions);
        await hub.Worker(tasks => tasks
            .Orchestration<string, string>("ask", async (context, instance, other) =>
            {
                context.SendEvent(new OrchestrationInstance { InstanceId = other }, "question", context.OrchestrationInstance.InstanceId);
                return await instance.Event<string>("answer");
            })
            .Orchestration<string, string>("answer", async (context, instance, _) =>
            {
                var asker = await instance.Event<string>("question");
                context.SendEvent(new OrchestrationInstance { InstanceId = asker }, "answer", "42");
                return "answered";
            }));

        var answering = await hub.Start("answer");
        Assert.Equal("42", await hub.Run<string>("ask", answering));
        Assert.Equal("answered", await hub.Output<string>(answering));
    }

    [Fact]
    public async Task An_event_for_a_missing_orchestration_is_rejected()
    {
        await using var hub = new Hub(server);

        var error = await Assert.ThrowsAsync<RpcException>(() => hub.Raise("missing", "approval", "yes"));

        Assert.Equal(StatusCode.NotFound, error.StatusCode);
        Assert.Null(await hub.Client.GetOrchestrationStateAsync("missing"));
    }
}
