using DurableTask.Core;
using DurableTask.Core.Exceptions;
using DurableTask.Core.History;
using Google.Protobuf.WellKnownTypes;
using Grpc.Core;
using Longhaul.DurableTask.History;
using Newtonsoft.Json;
using P = Longhaul.Protocol;

namespace Longhaul.DurableTask;

// Starts orchestrations, sends messages to them, and waits for them.
public sealed partial class LonghaulOrchestrationService : IOrchestrationServiceClient
{
    /// <summary>How long one call waits. Proxies and the server can then end those of clients that are gone.</summary>
    static readonly TimeSpan LongestWait = TimeSpan.FromMinutes(5);

    /// <summary>The longest time of a <see cref="CancellationTokenSource"/>.</summary>
    static readonly TimeSpan LongestTimeout = TimeSpan.FromDays(24);

    /// <inheritdoc/>
    public Task CreateTaskOrchestrationAsync(TaskMessage creationMessage) =>
        CreateTaskOrchestrationAsync(creationMessage, null);

    /// <inheritdoc/>
    public async Task CreateTaskOrchestrationAsync(TaskMessage creationMessage, OrchestrationStatus[]? dedupeStatuses)
    {
        ArgumentNullException.ThrowIfNull(creationMessage);
        var started = (ExecutionStartedEvent)creationMessage.Event;
        var request = new P.CreateInstanceRequest
        {
            InstanceId = started.OrchestrationInstance.InstanceId,
            ExecutionId = started.OrchestrationInstance.ExecutionId,
            Name = started.Name,
            Version = started.Version,
            Input = started.Input,
            ScheduledStartTimestamp = started.ScheduledStartTime?.ToWire(),
            ParentTraceContext = started.ParentTraceContext.ToWire(),
            RequestTime = Timestamp.FromDateTime(DateTime.UtcNow),
        };
        request.Tags.AddMissing(started.Tags);
        if (dedupeStatuses != null)
        {
            // The framework lists the statuses that prevent a creation, and the protocol those that allow it.
            var replaceable = System.Enum.GetValues<OrchestrationStatus>()
                .Where(status => status != OrchestrationStatus.ContinuedAsNew && !dedupeStatuses.Contains(status));
            request.OrchestrationIdReusePolicy = new P.OrchestrationIdReusePolicy
            {
                ReplaceableStatus = { replaceable.Select(status => (P.OrchestrationStatus)status) },
            };
        }
        try
        {
            await scheduler.Client.CreateInstanceAsync(request);
        }
        catch (RpcException error) when (error.StatusCode == StatusCode.AlreadyExists)
        {
            throw new OrchestrationAlreadyExistsException(error.Status.Detail);
        }
    }

    /// <summary>Sends a message. One to a missing instance is dropped, unless it is an external event, which throws.</summary>
    public async Task SendTaskOrchestrationMessageAsync(TaskMessage message)
    {
        ArgumentNullException.ThrowIfNull(message);
        try
        {
            await scheduler.Client.AddEventAsync(new P.AddEventRequest
            {
                Instance = message.OrchestrationInstance.ToWire(),
                Event = message.Event.ToWire(),
            });
        }
        catch (RpcException error) when (error.StatusCode == StatusCode.NotFound && message.Event is not EventRaisedEvent)
        {
            scheduler.Logger.MessageDropped(message.OrchestrationInstance.InstanceId, error.Status.Detail);
        }
    }

    /// <inheritdoc/>
    public Task SendTaskOrchestrationMessageBatchAsync(params TaskMessage[] messages) =>
        Task.WhenAll(messages.Select(SendTaskOrchestrationMessageAsync));

    /// <inheritdoc/>
    public Task ForceTerminateTaskOrchestrationAsync(string instanceId, string reason) =>
        SendAsync(instanceId, new ExecutionTerminatedEvent(-1, reason));

    /// <summary>Lets a failed orchestration repeat its failed activities and sub-orchestrations.</summary>
    public Task RewindTaskOrchestrationAsync(string instanceId, string reason) =>
        SendAsync(instanceId, new ExecutionRewoundEvent(-1, reason));

    Task SendAsync(string instanceId, HistoryEvent e) => SendTaskOrchestrationMessageAsync(new TaskMessage
    {
        OrchestrationInstance = new OrchestrationInstance { InstanceId = instanceId },
        Event = e,
    });

    /// <summary>Waits until the orchestration has ended. Returns null after the timeout.</summary>
    public async Task<OrchestrationState> WaitForOrchestrationAsync(
        string instanceId, string executionId, TimeSpan timeout, CancellationToken cancellationToken)
    {
        using var waiting = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        waiting.CancelAfter(timeout < LongestTimeout ? timeout : LongestTimeout);
        var request = new P.WaitForInstanceRequest { InstanceId = instanceId, GetInputsAndOutputs = true };
        while (true)
        {
            try
            {
                var response = await scheduler.Client.WaitForInstanceAsync(
                    request, deadline: DateTime.UtcNow + LongestWait, cancellationToken: waiting.Token);
                return response.Exists ? State(response.OrchestrationState) : null!;
            }
            catch (RpcException) when (waiting.IsCancellationRequested)
            {
                cancellationToken.ThrowIfCancellationRequested();
                return null!;
            }
            catch (RpcException error) when (error.StatusCode is StatusCode.DeadlineExceeded or StatusCode.Unavailable)
            {
                // A server that restarts refuses connections for a moment.
                await Task.Delay(TimeSpan.FromMilliseconds(200), CancellationToken.None).ConfigureAwait(false);
            }
        }
    }

    /// <inheritdoc/>
    public async Task<IList<OrchestrationState>> GetOrchestrationStateAsync(string instanceId, bool allExecutions) =>
        await GetStateAsync(instanceId).ConfigureAwait(false) is { } state ? [state]
        : options.AzureStorageCompatibility ? [null!]
        : [];

    /// <inheritdoc/>
    public async Task<OrchestrationState> GetOrchestrationStateAsync(string instanceId, string? executionId) =>
        await GetStateAsync(instanceId).ConfigureAwait(false) is { } state &&
        (executionId == null || executionId == state.OrchestrationInstance.ExecutionId)
            ? state
            : null!;

    async Task<OrchestrationState?> GetStateAsync(string instanceId)
    {
        var response = await scheduler.Client.GetInstanceAsync(
            new P.GetInstanceRequest { InstanceId = instanceId, GetInputsAndOutputs = true });
        if (!response.Exists)
        {
            return null;
        }
        var state = State(response.OrchestrationState);
        await suspensionReasons.AddToAsync([state], CancellationToken.None).ConfigureAwait(false);
        return state;
    }

    OrchestrationState State(P.OrchestrationState wire)
    {
        var state = wire.FromWire();
        if (options.AzureStorageCompatibility && state.OrchestrationStatus != OrchestrationStatus.Pending)
        {
            state.Status ??= "null";
        }
        return state;
    }

    /// <summary>Returns the events of an execution as JSON, or an empty list if there is none.</summary>
    public async Task<string> GetOrchestrationHistoryAsync(string instanceId, string? executionId) =>
        JsonConvert.SerializeObject(await GetHistoryAsync(instanceId, executionId).ConfigureAwait(false));

    /// <summary>Returns the events of an execution, or an empty list if there is none.</summary>
    public async Task<IReadOnlyList<HistoryEvent>> GetHistoryAsync(
        string instanceId, string? executionId = null, CancellationToken cancellation = default)
    {
        try
        {
            var history = await scheduler.HistoryAsync(instanceId, executionId, forWorkItem: false, cancellation).ConfigureAwait(false);
            return history.Select(EventsFromWire.FromWire).ToList();
        }
        catch (RpcException error) when (error.StatusCode == StatusCode.NotFound)
        {
            return [];
        }
    }
}
