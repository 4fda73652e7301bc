using DurableTask.Core;
using DurableTask.Core.Entities;
using DurableTask.Core.Query;
using Google.Protobuf.WellKnownTypes;
using Longhaul.DurableTask.History;
using P = Longhaul.Protocol;

namespace Longhaul.DurableTask;

// Lists and deletes instances, and measures their work.
public sealed partial class LonghaulOrchestrationService : IOrchestrationServiceQueryClient, IOrchestrationServicePurgeClient
{
    static readonly OrchestrationStatus[] Ended =
        [OrchestrationStatus.Completed, OrchestrationStatus.Failed, OrchestrationStatus.Canceled, OrchestrationStatus.Terminated];

    /// <inheritdoc/>
    public EntityBackendQueries EntityBackendQueries => new EntityQueries(scheduler.Client);

    /// <summary>Returns a page of orchestrations, or of entities if the prefix of the ids begins with <c>@</c>.</summary>
    public async Task<OrchestrationQueryResult> GetOrchestrationWithQueryAsync(
        OrchestrationQuery query, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(query);
        // As with Azure Storage, such a prefix takes precedence over ExcludeEntities.
        if (query.InstanceIdPrefix is ['@', ..])
        {
            return await EntityBackendQueries.QueryInstancesAsync(query, cancellationToken).ConfigureAwait(false);
        }
        var request = new P.QueryInstancesRequest
        {
            Query = new P.InstanceQuery
            {
                CreatedTimeFrom = query.CreatedTimeFrom?.ToWire(),
                CreatedTimeTo = query.CreatedTimeTo?.ToWire(),
                MaxInstanceCount = query.PageSize,
                ContinuationToken = query.ContinuationToken,
                InstanceIdPrefix = query.InstanceIdPrefix,
                FetchInputsAndOutputs = query.FetchInputsAndOutputs,
                RuntimeStatus = { (query.RuntimeStatus ?? []).Select(status => (P.OrchestrationStatus)status) },
            },
        };
        var response = await scheduler.Client.QueryInstancesAsync(request, cancellationToken: cancellationToken);
        var states = response.OrchestrationState.Select(State).ToList();
        if (query.FetchInputsAndOutputs)
        {
            await suspensionReasons.AddToAsync(states, cancellationToken).ConfigureAwait(false);
        }
        return new OrchestrationQueryResult(states, response.ContinuationToken);
    }

    /// <inheritdoc/>
    public Task<PurgeResult> PurgeInstanceStateAsync(string instanceId) =>
        PurgeAsync(new P.PurgeInstancesRequest { InstanceId = instanceId });

    /// <inheritdoc/>
    public Task<PurgeResult> PurgeInstanceStateAsync(PurgeInstanceFilter purgeInstanceFilter)
    {
        ArgumentNullException.ThrowIfNull(purgeInstanceFilter);
        return PurgeAsync(new P.PurgeInstancesRequest
        {
            PurgeInstanceFilter = new P.PurgeInstanceFilter
            {
                CreatedTimeFrom = purgeInstanceFilter.CreatedTimeFrom.ToWire(),
                CreatedTimeTo = purgeInstanceFilter.CreatedTimeTo?.ToWire(),
                Timeout = purgeInstanceFilter.Timeout is { } timeout ? Duration.FromTimeSpan(timeout) : null,
                RuntimeStatus = { (purgeInstanceFilter.RuntimeStatus ?? []).Select(status => (P.OrchestrationStatus)status) },
            },
        });
    }

    /// <summary>Deletes the ended orchestrations whose time is earlier.</summary>
    public async Task PurgeOrchestrationHistoryAsync(
        DateTime thresholdDateTimeUtc, OrchestrationStateTimeRangeFilterType timeRangeFilterType)
    {
        // The server filters by the time of creation, which is the earliest of the three.
        var query = new OrchestrationQuery { CreatedTimeTo = thresholdDateTimeUtc, RuntimeStatus = Ended, FetchInputsAndOutputs = false };
        do
        {
            var page = await GetOrchestrationWithQueryAsync(query, CancellationToken.None).ConfigureAwait(false);
            var earlier = page.OrchestrationState.Where(state => thresholdDateTimeUtc > timeRangeFilterType switch
            {
                OrchestrationStateTimeRangeFilterType.OrchestrationCompletedTimeFilter => state.CompletedTime,
                OrchestrationStateTimeRangeFilterType.OrchestrationLastUpdatedTimeFilter => state.LastUpdatedTime,
                _ => state.CreatedTime,
            });
            var batch = new P.InstanceBatch { InstanceIds = { earlier.Select(state => state.OrchestrationInstance.InstanceId) } };
            if (batch.InstanceIds.Count > 0)
            {
                await PurgeAsync(new P.PurgeInstancesRequest { InstanceBatch = batch }).ConfigureAwait(false);
            }
            query.ContinuationToken = page.ContinuationToken;
        }
        while (query.ContinuationToken != null);
    }

    async Task<PurgeResult> PurgeAsync(P.PurgeInstancesRequest request)
    {
        var response = await scheduler.Client.PurgeInstancesAsync(request);
        bool isUnset = options.AzureStorageCompatibility && request.PurgeInstanceFilter?.Timeout == null;
        return new PurgeResult(response.DeletedInstanceCount, isUnset ? null : response.IsComplete);
    }

    /// <summary>
    /// Returns how many workers with these options the task hub needs to run at once what waits or runs in it now. Autoscalers can use
    /// it.
    /// </summary>
    public async Task<int> GetRecommendedWorkerCountAsync(CancellationToken cancellation = default)
    {
        var response = await scheduler.Client.GetMetricsAsync(new P.GetMetricsRequest(), cancellationToken: cancellation);
        var load = response.Metrics;
        return new[]
        {
            Workers(load.OrchestratorWorkItems, options.MaxConcurrentOrchestrations),
            Workers(load.ActivityWorkItems, options.MaxConcurrentActivities),
            Workers(load.EntityWorkItems, options.MaxConcurrentEntities),
        }.Max();
    }

    static int Workers(P.WorkItemMetrics? load, int atATime) =>
        load == null ? 0 : (int)Math.Ceiling(((double)load.Pending + load.Active) / Math.Max(1, atATime));
}
