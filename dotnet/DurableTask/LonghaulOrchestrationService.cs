using System.Collections.Concurrent;
using DurableTask.Core;
using DurableTask.Core.Entities;
using DurableTask.Core.Exceptions;
using Grpc.Core;
using Longhaul.DurableTask.WorkItems;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Kind = Longhaul.Protocol.WorkItem.RequestOneofCase;
using P = Longhaul.Protocol;

namespace Longhaul.DurableTask;

/// <summary>
/// Runs the Durable Task Framework on a Longhaul server. This part is for <see cref="TaskHubWorker"/>; the other parts are for
/// <see cref="TaskHubClient"/>.
/// </summary>
public sealed partial class LonghaulOrchestrationService : IEntityOrchestrationService, IDisposable
{
    /// <summary>The framework logs in categories that begin in the same way.</summary>
    const string LogCategory = "DurableTask.Longhaul";

    readonly LonghaulOptions options;
    readonly Scheduler scheduler;
    readonly SuspensionReasons suspensionReasons;
    readonly ConcurrentDictionary<string, bool> unbatchedEntities = new();
    WorkItemStream? items;

    /// <summary>Creates the service. It connects when it is used.</summary>
    /// <exception cref="ArgumentException">The connection string, a key or a file in the options is unusable.</exception>
    public LonghaulOrchestrationService(LonghaulOptions options, ILoggerFactory? loggerFactory = null)
    {
        ArgumentNullException.ThrowIfNull(options);
        this.options = options;
        scheduler = new Scheduler(options, (loggerFactory ?? NullLoggerFactory.Instance).CreateLogger(LogCategory));
        suspensionReasons = new SuspensionReasons(scheduler.Client);
    }

    /// <summary>Returns the address of the server and the task hub.</summary>
    public override string ToString() => $"Longhaul at {scheduler.Address}, task hub {scheduler.TaskHub}";

    /// <summary>Closes the connection.</summary>
    public void Dispose()
    {
        items?.Dispose();
        scheduler.Dispose();
    }

    // --- Task hub, start and stop ---

    /// <summary>Creates the task hub. If it exists, it is emptied.</summary>
    public Task CreateAsync() => CreateAsync(recreateInstanceStore: true);

    /// <summary>Creates the task hub.</summary>
    /// <param name="recreateInstanceStore">Whether the task hub is emptied if it exists.</param>
    public async Task CreateAsync(bool recreateInstanceStore) =>
        await scheduler.Hubs.CreateTaskHubAsync(new P.CreateTaskHubRequest { RecreateIfExists = recreateInstanceStore });

    /// <summary>Creates the task hub if it does not exist. The server does this on first use.</summary>
    public async Task CreateIfNotExistsAsync() => await scheduler.Client.PingAsync(new P.PingRequest());

    /// <summary>Deletes the task hub with all instances.</summary>
    public Task DeleteAsync() => DeleteAsync(deleteInstanceStore: true);

    /// <summary>Deletes the task hub with all instances.</summary>
    public async Task DeleteAsync(bool deleteInstanceStore) =>
        await scheduler.Hubs.DeleteTaskHubAsync(new P.DeleteTaskHubRequest());

    /// <summary>Begins to receive work items.</summary>
    public Task StartAsync()
    {
        items = new WorkItemStream(scheduler, options, UseSeparateQueueForEntityWorkItems, RunsOnly);
        items.Start();
        return Task.CompletedTask;
    }

    /// <summary>Returns the work items that have not begun, and disconnects the worker.</summary>
    public Task StopAsync() => StopAsync(isForced: false);

    /// <summary>Returns the work items that have not begun, and disconnects the worker.</summary>
    public async Task StopAsync(bool isForced)
    {
        if (Interlocked.Exchange(ref items, null) is { } stopped)
        {
            await stopped.StopAsync().ConfigureAwait(false);
            stopped.Dispose();
        }
    }

    // --- Settings of the dispatchers ---

    /// <summary>
    /// Whether the framework runs entities with a dispatcher of their own. Durable Functions in the process of the host run them as
    /// orchestrations instead. It has to be set before the start.
    /// </summary>
    public bool UseSeparateQueueForEntityWorkItems { get; set; } = true;

    /// <summary>
    /// Whether entities stay in memory between their batches, as <see cref="LonghaulOptions.ExtendedSessionIdleTimeout"/> says. The
    /// framework passes their state only with the first batch of a session, so their code has to keep it. It has to be set before the
    /// start.
    /// </summary>
    public bool UseExtendedSessionsForEntities { get; set; }

    /// <summary>
    /// What this process runs. Everything else in the task hub is left to other workers. Null, the default, takes all. It has to be set
    /// before the start.
    /// </summary>
    public TaskNames? RunsOnly { get; set; }

    /// <inheritdoc/>
    public int TaskOrchestrationDispatcherCount => 1;

    /// <inheritdoc/>
    public int MaxConcurrentTaskOrchestrationWorkItems => options.MaxConcurrentOrchestrations;

    /// <inheritdoc/>
    public int TaskActivityDispatcherCount => 1;

    /// <inheritdoc/>
    public int MaxConcurrentTaskActivityWorkItems => options.MaxConcurrentActivities;

    /// <inheritdoc/>
    public BehaviorOnContinueAsNew EventBehaviourForContinueAsNew => BehaviorOnContinueAsNew.Carryover;

    /// <inheritdoc/>
    public bool IsMaxMessageCountExceeded(int currentMessageCount, OrchestrationRuntimeState runtimeState) => false;

    /// <inheritdoc/>
    public int GetDelayInSecondsAfterOnProcessException(Exception exception) => exception is RpcException ? 1 : 0;

    /// <inheritdoc/>
    public int GetDelayInSecondsAfterOnFetchException(Exception exception) => 1;

    /// <inheritdoc/>
    public EntityBackendProperties EntityBackendProperties => new()
    {
        // The server delivers each message once and in order.
        EntityMessageReorderWindow = TimeSpan.Zero,
        MaxConcurrentTaskEntityWorkItems = options.MaxConcurrentEntities,
        SupportsImplicitEntityDeletion = true,
        MaximumSignalDelayTime = TimeSpan.FromDays(365 * 100),
        UseSeparateQueueForEntityWorkItems = UseSeparateQueueForEntityWorkItems,
    };

    // --- Work items of orchestrations and entities ---

    /// <inheritdoc/>
    public Task<TaskOrchestrationWorkItem> LockNextTaskOrchestrationWorkItemAsync(
        TimeSpan receiveTimeout, CancellationToken cancellationToken) =>
        NextTurnAsync(Kind.OrchestratorRequest, receiveTimeout, cancellationToken);

    /// <inheritdoc/>
    public Task<TaskOrchestrationWorkItem> LockNextOrchestrationWorkItemAsync(
        TimeSpan receiveTimeout, CancellationToken cancellationToken) =>
        NextTurnAsync(Kind.OrchestratorRequest, receiveTimeout, cancellationToken);

    /// <inheritdoc/>
    public Task<TaskOrchestrationWorkItem> LockNextEntityWorkItemAsync(
        TimeSpan receiveTimeout, CancellationToken cancellationToken) =>
        NextTurnAsync(Kind.EntityRequestV2, receiveTimeout, cancellationToken);

    async Task<TaskOrchestrationWorkItem> NextTurnAsync(Kind queue, TimeSpan timeout, CancellationToken cancellation)
    {
        if (items is not { } stream || await stream.NextAsync(queue, timeout, cancellation).ConfigureAwait(false) is not { } item)
        {
            return null!;
        }
        var idle = options.ExtendedSessionIdleTimeout;
        if (item.RequestCase == Kind.EntityRequestV2)
        {
            return new EntityWorkItem(
                scheduler, item, unbatchedEntities, UseExtendedSessionsForEntities ? idle : null, stream.Draining);
        }
        try
        {
            return await OrchestrationWorkItem.LoadAsync(scheduler, item, idle, stream.Draining).ConfigureAwait(false);
        }
        catch
        {
            await scheduler.AbandonAsync(item.RequestCase, item.CompletionToken).ConfigureAwait(false);
            throw;
        }
    }

    /// <inheritdoc/>
    public Task RenewTaskOrchestrationWorkItemLockAsync(TaskOrchestrationWorkItem workItem) => Task.CompletedTask;

    /// <inheritdoc/>
    public Task CompleteTaskOrchestrationWorkItemAsync(
        TaskOrchestrationWorkItem workItem,
        OrchestrationRuntimeState newOrchestrationRuntimeState,
        IList<TaskMessage> outboundMessages,
        IList<TaskMessage> orchestratorMessages,
        IList<TaskMessage> timerMessages,
        TaskMessage continuedAsNewMessage,
        OrchestrationState orchestrationState) =>
        ((TurnWorkItem)workItem).CompleteAsync(
            newOrchestrationRuntimeState, new TurnMessages(outboundMessages, timerMessages, orchestratorMessages));

    /// <inheritdoc/>
    public Task AbandonTaskOrchestrationWorkItemAsync(TaskOrchestrationWorkItem workItem) => ((TurnWorkItem)workItem).AbandonAsync();

    /// <inheritdoc/>
    public Task ReleaseTaskOrchestrationWorkItemAsync(TaskOrchestrationWorkItem workItem) => ((TurnWorkItem)workItem).ReleaseAsync();

    // --- Work items of activities ---

    /// <inheritdoc/>
    public async Task<TaskActivityWorkItem> LockNextTaskActivityWorkItem(TimeSpan receiveTimeout, CancellationToken cancellationToken) =>
        items is { } stream &&
        await stream.NextAsync(Kind.ActivityRequest, receiveTimeout, cancellationToken).ConfigureAwait(false) is { } item
            ? new ActivityWorkItem(scheduler, item)
            : null!;

    /// <inheritdoc/>
    public Task<TaskActivityWorkItem> RenewTaskActivityWorkItemLockAsync(TaskActivityWorkItem workItem) => Task.FromResult(workItem);

    /// <inheritdoc/>
    public Task CompleteTaskActivityWorkItemAsync(TaskActivityWorkItem workItem, TaskMessage responseMessage)
    {
        ArgumentNullException.ThrowIfNull(responseMessage);
        return ((ActivityWorkItem)workItem).CompleteAsync(responseMessage.Event);
    }

    /// <inheritdoc/>
    public Task AbandonTaskActivityWorkItemAsync(TaskActivityWorkItem workItem) => ((ActivityWorkItem)workItem).AbandonAsync();
}
