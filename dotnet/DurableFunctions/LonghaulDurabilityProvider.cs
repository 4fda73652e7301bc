using DurableTask.Core;
using DurableTask.Core.History;
using DurableTask.Core.Query;
using Longhaul.DurableTask;
using Microsoft.Azure.WebJobs.Extensions.DurableTask;
using Microsoft.Azure.WebJobs.Host.Scale;
using Newtonsoft.Json;
using Newtonsoft.Json.Linq;
using Entities = global::DurableTask.Core.Entities;

namespace Longhaul.DurableFunctions;

/// <summary>Adds what Durable Functions need beyond the Durable Task Framework.</summary>
sealed class LonghaulDurabilityProvider(LonghaulOrchestrationService service, string connection)
    : DurabilityProvider("longhaul", service, service, connection)
{
    /// <summary>Closes the connection.</summary>
    public void Disconnect() => service.Dispose();

    /// <summary>Sets which functions the app has, so that it takes only their work.</summary>
    public void RunOnly(TaskNames functions) => service.RunsOnly = functions;

    public override void SetUseSeparateQueueForEntityWorkItems(bool newValue) => service.UseSeparateQueueForEntityWorkItems = newValue;

    public override bool SupportsPollFreeWait => true;

    public override bool GuaranteesOrderedDelivery => true;

    public override bool SupportsImplicitEntityDeletion => true;

    public override bool CheckStatusBeforeRaiseEvent => true;

    /// <summary>
    /// An app that takes only its own work can call the activities of others. Any other app would get them itself, so it fails
    /// at once for an unknown name.
    /// </summary>
    public override bool AllowsExternalActivityScheduling => service.RunsOnly != null;

    /// <summary>
    /// Timers can be as long as an app wants. The extension and the libraries for Python and Node.js divide a longer timer than this into
    /// steps, also when they replay it, so a lower value would fail running instances that have such a timer.
    /// </summary>
    public override TimeSpan MaximumDelayTime { get; set; } = TimeSpan.MaxValue;

    /// <summary>
    /// Zero tells the library for Python that timers have no steps. With any other value, it adds <see cref="MaximumDelayTime"/> to the
    /// current time for each timer, which overflows.
    /// </summary>
    public override TimeSpan LongRunningTimerIntervalLength { get; set; } = TimeSpan.Zero;

    public override async Task<IList<OrchestrationState>> GetAllOrchestrationStates(CancellationToken cancellationToken)
    {
        var all = new List<OrchestrationState>();
        var query = new OrchestrationQuery();
        do
        {
            var page = await service.GetOrchestrationWithQueryAsync(query, cancellationToken).ConfigureAwait(false);
            all.AddRange(page.OrchestrationState);
            query.ContinuationToken = page.ContinuationToken;
        }
        while (query.ContinuationToken != null);
        return all;
    }

    public override async Task<IList<OrchestrationState>> GetOrchestrationStateWithInputsAsync(string instanceId, bool showInput = true)
    {
        var states = await service.GetOrchestrationStateAsync(instanceId, allExecutions: false).ConfigureAwait(false);
        return states.Select(state => Shown(state, showInput)).ToList();
    }

    static OrchestrationState Shown(OrchestrationState state, bool showInput) =>
        state.ClearFieldsImmutably(clearInput: !showInput, clearOutput: false);

    public override async Task<OrchestrationStatusQueryResult> GetOrchestrationStateWithPagination(
        OrchestrationStatusQueryCondition condition, CancellationToken cancellationToken)
    {
        var query = new OrchestrationQuery
        {
            RuntimeStatus = condition.RuntimeStatus?.Select(status => (OrchestrationStatus)status).ToList(),
            CreatedTimeFrom = condition.CreatedTimeFrom == default ? null : condition.CreatedTimeFrom,
            CreatedTimeTo = condition.CreatedTimeTo == default ? null : condition.CreatedTimeTo,
            PageSize = condition.PageSize,
            ContinuationToken = condition.ContinuationToken,
            InstanceIdPrefix = condition.InstanceIdPrefix,
            // The output is always shown, and the server sends both or none.
            FetchInputsAndOutputs = true,
        };
        var page = await service.GetOrchestrationWithQueryAsync(query, cancellationToken).ConfigureAwait(false);
        return new OrchestrationStatusQueryResult
        {
            DurableOrchestrationState = page.OrchestrationState.Select(state => Status(Shown(state, condition.ShowInput))).ToList(),
            ContinuationToken = page.ContinuationToken,
        };
    }

    static DurableOrchestrationStatus Status(OrchestrationState state) => new()
    {
        Name = state.Name,
        InstanceId = state.OrchestrationInstance.InstanceId,
        CreatedTime = state.CreatedTime,
        LastUpdatedTime = state.LastUpdatedTime,
        RuntimeStatus = (OrchestrationRuntimeStatus)state.OrchestrationStatus,
        Input = Json(state.Input),
        Output = Json(state.Output),
        CustomStatus = Json(state.Status),
    };

    /// <summary>
    /// Converts a payload as the extension does for a single instance. Failures, reasons and payloads of other languages can be
    /// text that is no JSON.
    /// </summary>
    static JToken Json(string? text)
    {
        if (text == null)
        {
            return JValue.CreateNull();
        }
        try
        {
            // By default, a text that looks like a time would be converted to the time zone of this machine.
            using var reader = new JsonTextReader(new StringReader(text)) { DateParseHandling = DateParseHandling.None };
            var json = JToken.Load(reader);
            return reader.Read() ? text : json;
        }
        catch (JsonException)
        {
            return text;
        }
    }

    public override async Task<IAsyncEnumerable<HistoryEvent>> StreamOrchestrationHistoryAsync(
        string instanceId, CancellationToken cancellationToken) =>
        Stream(await service.GetHistoryAsync(instanceId, cancellation: cancellationToken).ConfigureAwait(false));

    static async IAsyncEnumerable<HistoryEvent> Stream(IEnumerable<HistoryEvent> events)
    {
        foreach (var each in events)
        {
            yield return each;
        }
        await Task.CompletedTask.ConfigureAwait(false);
    }

    public override async Task<PurgeHistoryResult> PurgeInstanceHistoryByInstanceId(string instanceId) =>
        new((await service.PurgeInstanceStateAsync(instanceId).ConfigureAwait(false)).DeletedInstanceCount);

    public override async Task<int> PurgeHistoryByFilters(
        DateTime createdTimeFrom, DateTime? createdTimeTo, IEnumerable<OrchestrationStatus> runtimeStatus)
    {
        var filter = new PurgeInstanceFilter(createdTimeFrom, createdTimeTo, runtimeStatus);
        return (await service.PurgeInstanceStateAsync(filter).ConfigureAwait(false)).DeletedInstanceCount;
    }

    public override async Task<string?> RetrieveSerializedEntityState(EntityId entityId, JsonSerializerSettings serializierSettings)
    {
        var entity = new Entities.EntityId(entityId.EntityName, entityId.EntityKey);
        var found = await service.EntityBackendQueries.GetEntityAsync(entity, includeState: true).ConfigureAwait(false);
        return found?.SerializedState;
    }

    public override Task RewindAsync(string instanceId, string reason) => service.RewindTaskOrchestrationAsync(instanceId, reason);

    public override bool TryGetScaleMonitor(
        string functionId, string functionName, string hubName, string connectionName, out IScaleMonitor scaleMonitor)
    {
        scaleMonitor = new BacklogScaler(service, functionId, hubName);
        return true;
    }

    public override bool TryGetTargetScaler(
        string functionId, string functionName, string hubName, string connectionName, out ITargetScaler targetScaler)
    {
        targetScaler = new BacklogScaler(service, functionId, hubName);
        return true;
    }
}
