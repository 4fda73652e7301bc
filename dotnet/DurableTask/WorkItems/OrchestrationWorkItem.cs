using DurableTask.Core;
using DurableTask.Core.History;
using Google.Protobuf.WellKnownTypes;
using Longhaul.DurableTask.History;
using P = Longhaul.Protocol;

namespace Longhaul.DurableTask.WorkItems;

/// <summary>A turn of an orchestration.</summary>
sealed class OrchestrationWorkItem : TurnWorkItem
{
    readonly string executionId;

    OrchestrationWorkItem(Scheduler scheduler, string token, P.OrchestratorRequest request, IEnumerable<P.HistoryEvent> past)
        : base(scheduler, P.WorkItem.RequestOneofCase.OrchestratorRequest, token)
    {
        InstanceId = request.InstanceId;
        executionId = request.ExecutionId;
        OrchestrationRuntimeState = new OrchestrationRuntimeState(past.Select(Played).ToList());
        NewMessages = Messages(InstanceId, request.NewEvents);
        RestoreSpan(request.OrchestrationTraceContext);
    }

    /// <summary>Returns the work item with its history, which is fetched first if it is long.</summary>
    public static async Task<OrchestrationWorkItem> LoadAsync(
        Scheduler scheduler, P.WorkItem item, TimeSpan? sessionIdle, CancellationToken stopping)
    {
        var request = item.OrchestratorRequest;
        IEnumerable<P.HistoryEvent> past = request.RequiresHistoryStreaming
            ? await scheduler.HistoryAsync(request.InstanceId, request.ExecutionId, forWorkItem: true, stopping).ConfigureAwait(false)
            : request.PastEvents;
        var loaded = new OrchestrationWorkItem(scheduler, item.CompletionToken, request, past);
        loaded.Session = sessionIdle is { } idle
            ? new ExtendedSession(idle, events => Messages(request.InstanceId, events), stopping)
            : null;
        return loaded;
    }

    /// <summary>
    /// Returns an event of an earlier turn. Libraries of Durable Functions in other languages tell from its mark that they are replaying.
    /// </summary>
    static HistoryEvent Played(P.HistoryEvent wire)
    {
        var past = wire.ForTurn();
        past.IsPlayed = true;
        return past;
    }

    /// <summary>
    /// The server leaves out messages for earlier executions. So only the one that starts an execution has to identify it.
    /// </summary>
    static List<TaskMessage> Messages(string instanceId, IEnumerable<P.HistoryEvent> events) =>
        events.Select(EventsFromWire.ForTurn).Select(e => new TaskMessage
        {
            Event = e,
            OrchestrationInstance = new OrchestrationInstance
            {
                InstanceId = instanceId,
                ExecutionId = (e as ExecutionStartedEvent)?.OrchestrationInstance?.ExecutionId,
            },
        }).ToList();

    /// <summary>The framework keeps the span of an orchestration in its first event, and the protocol beside the history.</summary>
    void RestoreSpan(P.OrchestrationTraceContext? span)
    {
        var started = OrchestrationRuntimeState.ExecutionStartedEvent
            ?? NewMessages.Select(message => message.Event).OfType<ExecutionStartedEvent>().FirstOrDefault();
        if (span?.SpanID is { } id && started?.ParentTraceContext is { } trace && trace.TraceParent.Split('-') is [_, var traceId, ..])
        {
            trace.SpanId = id;
            trace.Id = $"00-{traceId}-{id}-01";
            trace.ActivityStartTime = span.SpanStartTime?.ToDateTimeOffset();
        }
    }

    protected override async Task<bool> SendAsync(OrchestrationRuntimeState next, TurnMessages messages)
    {
        var parts = TurnParts.Split(Turn(next, messages));
        foreach (var part in parts.SkipLast(1))
        {
            await SendAsync(part).ConfigureAwait(false);
        }
        if (IsExtendedSession && Session is ExtendedSession session && next.ExecutionCompletedEvent == null)
        {
            await Scheduler.CompleteAsync(() => session.ContinueAsync(
                Scheduler.Client.CompleteOrchestrationWorkItemWithExtendedSession(parts[^1]))).ConfigureAwait(false);
            return true;
        }
        await SendAsync(parts[^1]).ConfigureAwait(false);
        return false;
    }

    Task<P.CompleteOrchestrationWorkItemResponse> SendAsync(P.CompleteOrchestrationWorkItemRequest part) =>
        Scheduler.CompleteAsync(async () => await Scheduler.Client.CompleteOrchestrationWorkItemAsync(part));

    P.CompleteOrchestrationWorkItemRequest Turn(OrchestrationRuntimeState next, TurnMessages messages)
    {
        var started = next.ExecutionStartedEvent;
        return new P.CompleteOrchestrationWorkItemRequest
        {
            CompletionToken = Token,
            CompletionCount = Outcomes,
            Instance = new P.OrchestrationInstance
            {
                InstanceId = InstanceId,
                ExecutionId = started?.OrchestrationInstance.ExecutionId ?? executionId,
            },
            RuntimeStatus = started == null ? P.OrchestrationStatus.Running : (P.OrchestrationStatus)next.OrchestrationStatus,
            CustomStatus = next.Status,
            OrchestrationTraceContext = started?.ParentTraceContext?.SpanId is not { } span ? null : new P.OrchestrationTraceContext
            {
                SpanID = span,
                SpanStartTime = started.ParentTraceContext.ActivityStartTime is { } at ? Timestamp.FromDateTimeOffset(at) : null,
            },
            NewHistory = { next.NewEvents.Select(EventsToWire.ToWire) },
            NewTasks = { messages.Activities.Select(message => Activity(message.Event, started?.Tags)) },
            NewTimers = { messages.Timers.Select(message => message.Event.ToWire()) },
            NewMessages = { messages.ToInstances },
        };
    }

    /// <summary>Activities get the tags of their orchestration, too. Their own ones take precedence.</summary>
    static P.HistoryEvent Activity(HistoryEvent scheduled, IDictionary<string, string>? tags)
    {
        var wire = scheduled.ToWire();
        wire.TaskScheduled.Tags.AddMissing(tags);
        return wire;
    }

    protected override async Task SendReleaseAsync() => await Scheduler.Client.ReleaseOrchestrationWorkItemAsync(
        new P.ReleaseOrchestrationWorkItemRequest { CompletionToken = Token });
}
