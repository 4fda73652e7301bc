using System.Collections.Concurrent;
using DurableTask.Core;
using DurableTask.Core.History;
using Grpc.Core;
using Newtonsoft.Json;
using Newtonsoft.Json.Linq;
using P = Longhaul.Protocol;

namespace Longhaul.DurableTask.WorkItems;

/// <summary>
/// A batch of operations of an entity. To the framework, an entity is an orchestration that continues as new after each batch, with the
/// state of a scheduler as input. The server has the queue and the lock of that scheduler, so its state is created here for one
/// batch. Of the result, only the state of the entity itself and the number of remaining operations are used.
/// </summary>
/// <remarks>
/// The JSON is that of <c>DurableTask.Core.Entities.EventFormat</c> and <c>StateFormat</c>. Durable Functions in the host's process use
/// the same, except for <c>exists</c>.
/// </remarks>
sealed class EntityWorkItem : TurnWorkItem
{
    /// <summary>Name of the message with which a scheduler wakes itself for remaining operations. The server needs none.</summary>
    const string ContinueMessage = "continue";

    readonly string executionId;

    /// <summary>
    /// The entities that run one operation at a time until no others wait, because the outcome of a batch did not fit into a message.
    /// Unlike that of an orchestration, it cannot be sent in parts.
    /// </summary>
    readonly ConcurrentDictionary<string, bool> unbatched;

    public EntityWorkItem(
        Scheduler scheduler,
        P.WorkItem item,
        ConcurrentDictionary<string, bool> unbatched,
        TimeSpan? sessionIdle,
        CancellationToken stopping)
        : base(scheduler, item.RequestCase, item.CompletionToken)
    {
        var request = item.EntityRequestV2;
        InstanceId = request.InstanceId;
        executionId = request.ExecutionId;
        OrchestrationRuntimeState = new OrchestrationRuntimeState([
            new ExecutionStartedEvent(-1, SchedulerState(request.EntityState))
            {
                Name = request.InstanceId,
                Version = "",
                OrchestrationInstance = new OrchestrationInstance { InstanceId = request.InstanceId, ExecutionId = request.ExecutionId },
            },
        ]);
        this.unbatched = unbatched;
        if (request.OperationRequests.Count <= 1)
        {
            unbatched.TryRemove(InstanceId, out _);
        }
        bool isBatch = !unbatched.ContainsKey(InstanceId);
        NewMessages = Operations(request.InstanceId, isBatch ? request.OperationRequests : request.OperationRequests.Take(1));
        Session = isBatch && sessionIdle is { } idle
            ? new ExtendedSession(idle, events => Operations(request.InstanceId, events), stopping)
            : null;
    }

    /// <summary>Returns the state of a scheduler that has only the state of its entity.</summary>
    public static string SchedulerState(string? entityState)
    {
        var state = new JObject { ["exists"] = entityState != null };
        if (entityState != null)
        {
            state["state"] = entityState;
        }
        return state.ToString(Formatting.None);
    }

    static List<TaskMessage> Operations(string instanceId, IEnumerable<P.HistoryEvent> events) =>
        events.Select(e => new TaskMessage
        {
            OrchestrationInstance = new OrchestrationInstance { InstanceId = instanceId },
            Event = new EventRaisedEvent(-1, Operation(e).ToString(Formatting.None))
            {
                Name = "op",
                Timestamp = e.Timestamp?.ToDateTime() ?? DateTime.UtcNow,
            },
        }).ToList();

    static JObject Operation(P.HistoryEvent e) => e.EntityOperationCalled is { } called
        ? new JObject
        {
            ["op"] = called.Operation,
            ["input"] = called.Input,
            ["id"] = called.RequestId,
            ["parent"] = called.ParentInstanceId,
            ["parentExecution"] = called.ParentExecutionId,
        }
        : new JObject
        {
            ["op"] = e.EntityOperationSignaled.Operation,
            ["signal"] = true,
            ["input"] = e.EntityOperationSignaled.Input,
            ["id"] = e.EntityOperationSignaled.RequestId,
        };

    protected override async Task<bool> SendAsync(OrchestrationRuntimeState next, TurnMessages messages)
    {
        try
        {
            return await SendBatchAsync(next, messages).ConfigureAwait(false);
        }
        catch (RpcException error) when (Scheduler.IsTooLarge(error))
        {
            // The framework returns the work item, and the server offers it again.
            unbatched[InstanceId] = true;
            throw;
        }
    }

    async Task<bool> SendBatchAsync(OrchestrationRuntimeState next, TurnMessages messages)
    {
        // Without an input, the entity is deleted.
        var scheduler = next.Input is { } input ? JObject.Parse(input) : null;
        int remaining = (scheduler?["queue"] as JArray)?.Count ?? 0;
        var batch = new P.CompleteEntityWorkItemRequest
        {
            CompletionToken = Token,
            CompletionCount = Outcomes,
            InstanceId = InstanceId,
            ExecutionId = executionId,
            NumberOperationsExecuted = NewMessages.Count - remaining,
            EntityState = (string?)scheduler?["state"],
            Messages = { messages.ToInstances.Where(message => !IsContinue(message)) },
        };
        // Remaining operations return to the server, and come with a new work item.
        if (IsExtendedSession && Session is ExtendedSession session && scheduler != null && remaining == 0)
        {
            await Scheduler.CompleteAsync(() => session.ContinueAsync(
                Scheduler.Client.CompleteEntityWorkItemWithExtendedSession(batch))).ConfigureAwait(false);
            return true;
        }
        await Scheduler.CompleteAsync(async () => await Scheduler.Client.CompleteEntityWorkItemAsync(batch)).ConfigureAwait(false);
        return false;
    }

    bool IsContinue(P.OrchestratorMessage message) =>
        message.Instance.InstanceId == InstanceId &&
        message.Event.EventRaised?.Name.StartsWith(ContinueMessage, StringComparison.Ordinal) == true;

    protected override async Task SendReleaseAsync() => await Scheduler.Client.ReleaseEntityWorkItemAsync(
        new P.ReleaseEntityWorkItemRequest { CompletionToken = Token });
}
