using DurableTask.Core;
using DurableTask.Core.History;
using Grpc.Core;
using Longhaul.DurableTask.History;
using Newtonsoft.Json.Linq;
using P = Longhaul.Protocol;

namespace Longhaul.DurableTask.WorkItems;

/// <summary>An activity to run.</summary>
sealed class ActivityWorkItem : TaskActivityWorkItem
{
    readonly Scheduler scheduler;

    public ActivityWorkItem(Scheduler scheduler, P.WorkItem item)
    {
        this.scheduler = scheduler;
        var request = item.ActivityRequest;
        Id = item.CompletionToken;
        LockedUntilUtc = DateTime.MaxValue;
        TaskMessage = new TaskMessage
        {
            Event = new TaskScheduledEvent(request.TaskId, request.Name, request.Version, request.Input)
            {
                ParentTraceContext = request.ParentTraceContext.FromWire(),
                Tags = new Dictionary<string, string>(request.Tags),
            },
            OrchestrationInstance = request.OrchestrationInstance.FromWire(),
            // The properties of this class can only be set by a serializer.
            OrchestrationExecutionContext = JObject.FromObject(new { OrchestrationTags = request.Tags })
                .ToObject<OrchestrationExecutionContext>(),
        };
    }

    public async Task CompleteAsync(HistoryEvent outcome)
    {
        try
        {
            await SendAsync(outcome).ConfigureAwait(false);
        }
        catch (RpcException error) when (Scheduler.IsTooLarge(error))
        {
            // Otherwise, the activity would run again and again.
            var reason = $"The outcome of the activity exceeds limits.message of the server ({error.Status.Detail}). " +
                "Store the data elsewhere, and return a reference.";
            var failure = new FailureDetails("PayloadTooLarge", reason, null, null, isNonRetriable: true);
            await SendAsync(new TaskFailedEvent(-1, TaskMessage.Event.EventId, reason, null, failure)).ConfigureAwait(false);
        }
    }

    Task<P.CompleteActivityWorkItemResponse> SendAsync(HistoryEvent outcome)
    {
        var request = new P.CompleteActivityWorkItemRequest { CompletionToken = Id, ResponseEvent = outcome.ToWire() };
        return scheduler.CompleteAsync(async () => await scheduler.Client.CompleteActivityWorkItemAsync(request));
    }

    public Task AbandonAsync() => scheduler.AbandonAsync(P.WorkItem.RequestOneofCase.ActivityRequest, Id);
}
