using DurableTask.Core;
using DurableTask.Core.History;
using Kind = Longhaul.Protocol.HistoryEvent.EventTypeOneofCase;
using P = Longhaul.Protocol;

namespace Longhaul.DurableTask.History;

/// <summary>Converts history events of the protocol to those of the framework.</summary>
static class EventsFromWire
{
    /// <summary>Returns the event for a client that reads a history.</summary>
    public static HistoryEvent FromWire(this P.HistoryEvent wire) => Convert(wire, forTurn: false);

    /// <summary>Returns the event for an orchestrator.</summary>
    public static HistoryEvent ForTurn(this P.HistoryEvent wire) => Convert(wire, forTurn: true);

    static HistoryEvent Convert(P.HistoryEvent wire, bool forTurn)
    {
        int id = wire.EventId;
        HistoryEvent e = wire.EventTypeCase switch
        {
            Kind.ExecutionStarted => Started(id, wire.ExecutionStarted),
            Kind.ExecutionCompleted => new ExecutionCompletedEvent(
                id,
                wire.ExecutionCompleted.Result,
                (OrchestrationStatus)wire.ExecutionCompleted.OrchestrationStatus,
                wire.ExecutionCompleted.FailureDetails.FromWire()),
            Kind.ExecutionTerminated => new ExecutionTerminatedEvent(id, wire.ExecutionTerminated.Input),
            Kind.ExecutionSuspended => new ExecutionSuspendedEvent(id, wire.ExecutionSuspended.Input),
            Kind.ExecutionResumed => new ExecutionResumedEvent(id, wire.ExecutionResumed.Input),
            Kind.ExecutionRewound => new ExecutionRewoundEvent(id, wire.ExecutionRewound.Reason)
            {
                ParentExecutionId = wire.ExecutionRewound.ParentExecutionId,
                InstanceId = wire.ExecutionRewound.InstanceId,
                ParentTraceContext = wire.ExecutionRewound.ParentTraceContext.FromWire(),
            },
            Kind.TaskScheduled => new TaskScheduledEvent(
                id, wire.TaskScheduled.Name, wire.TaskScheduled.Version, wire.TaskScheduled.Input)
            {
                ParentTraceContext = wire.TaskScheduled.ParentTraceContext.FromWire(),
                Tags = wire.TaskScheduled.Tags.FromWire(),
            },
            Kind.TaskCompleted => new TaskCompletedEvent(id, wire.TaskCompleted.TaskScheduledId, wire.TaskCompleted.Result),
            Kind.TaskFailed => new TaskFailedEvent(
                id,
                wire.TaskFailed.TaskScheduledId,
                wire.TaskFailed.FailureDetails?.ErrorMessage,
                Failures.ExceptionOf(wire.TaskFailed.FailureDetails, forTurn),
                wire.TaskFailed.FailureDetails.FromWire()),
            Kind.SubOrchestrationInstanceCreated => ChildCreated(id, wire.SubOrchestrationInstanceCreated),
            Kind.SubOrchestrationInstanceCompleted => new SubOrchestrationInstanceCompletedEvent(
                id, wire.SubOrchestrationInstanceCompleted.TaskScheduledId, wire.SubOrchestrationInstanceCompleted.Result),
            Kind.SubOrchestrationInstanceFailed => new SubOrchestrationInstanceFailedEvent(
                id,
                wire.SubOrchestrationInstanceFailed.TaskScheduledId,
                wire.SubOrchestrationInstanceFailed.FailureDetails?.ErrorMessage,
                Failures.ExceptionOf(wire.SubOrchestrationInstanceFailed.FailureDetails, forTurn),
                wire.SubOrchestrationInstanceFailed.FailureDetails.FromWire()),
            Kind.TimerCreated => new TimerCreatedEvent(id) { FireAt = wire.TimerCreated.FireAt.ToDateTime() },
            Kind.TimerFired => new TimerFiredEvent(id)
            {
                TimerId = wire.TimerFired.TimerId,
                FireAt = wire.TimerFired.FireAt.ToDateTime(),
            },
            Kind.OrchestratorStarted => new OrchestratorStartedEvent(id),
            Kind.OrchestratorCompleted => new OrchestratorCompletedEvent(id),
            Kind.EventSent => new EventSentEvent(id)
            {
                InstanceId = wire.EventSent.InstanceId,
                Name = wire.EventSent.Name,
                Input = wire.EventSent.Input,
            },
            Kind.EventRaised => new EventRaisedEvent(id, wire.EventRaised.Input) { Name = wire.EventRaised.Name },
            Kind.GenericEvent => new GenericEvent(id, wire.GenericEvent.Data),
            _ => throw new NotSupportedException(
                $"The Durable Task Framework has no history event for {wire.EventTypeCase}. Only workers with one of the Durable Task " +
                "SDKs can continue this instance."),
        };
        if (wire.Timestamp is { } at)
        {
            e.Timestamp = at.ToDateTime();
        }
        return e;
    }

    static ExecutionStartedEvent Started(int id, P.ExecutionStartedEvent wire) => new(id, wire.Input)
    {
        Name = wire.Name,
        Version = wire.Version ?? "",
        OrchestrationInstance = wire.OrchestrationInstance.FromWire(),
        ParentInstance = wire.ParentInstance is not { } parent ? null : new ParentInstance
        {
            TaskScheduleId = parent.TaskScheduledId,
            Name = parent.Name,
            Version = parent.Version,
            OrchestrationInstance = parent.OrchestrationInstance.FromWire(),
        },
        ScheduledStartTime = wire.ScheduledStartTimestamp?.ToDateTime(),
        ParentTraceContext = wire.ParentTraceContext.FromWire(),
        Tags = wire.Tags.FromWire(),
        // Azure Storage counts how often clients have used an id, and has no number for children. The server keeps no count.
        Generation = wire.ParentInstance == null ? 0 : null,
    };

    static SubOrchestrationInstanceCreatedEvent ChildCreated(int id, P.SubOrchestrationInstanceCreatedEvent wire) => new(id)
    {
        InstanceId = wire.InstanceId,
        Name = wire.Name,
        Version = wire.Version,
        Input = wire.Input,
        ClientSpanId = Conversions.SpanFromWire(wire.ParentTraceContext),
        Tags = wire.Tags.FromWire(),
    };
}
