using DurableTask.Core;
using DurableTask.Core.Entities;
using DurableTask.Core.Query;
using Longhaul.DurableTask.WorkItems;
using Newtonsoft.Json;

namespace Longhaul.DurableTask;

/// <summary>
/// Answers queries for instances with entities. To the framework, an entity is an orchestration that is always running, and that was
/// created anew after its last batch of operations.
/// </summary>
static class EntityInstances
{
    public static async Task<OrchestrationQueryResult> QueryInstancesAsync(
        this EntityBackendQueries entities, OrchestrationQuery query, CancellationToken cancellation)
    {
        if (query.RuntimeStatus is { Count: > 0 } statuses && !statuses.Contains(OrchestrationStatus.Running))
        {
            return new OrchestrationQueryResult([], null);
        }
        var page = await entities.QueryEntitiesAsync(
            new EntityBackendQueries.EntityQuery
            {
                InstanceIdStartsWith = query.InstanceIdPrefix,
                LastModifiedFrom = query.CreatedTimeFrom,
                LastModifiedTo = query.CreatedTimeTo,
                // The custom status says whether there is a state, which the server does not tell in another way.
                IncludeState = true,
                IncludeTransient = true,
                PageSize = query.PageSize,
                ContinuationToken = query.ContinuationToken,
            },
            cancellation).ConfigureAwait(false);
        return new OrchestrationQueryResult(
            page.Results.Select(entity => State(entity, query.FetchInputsAndOutputs)).ToList(), page.ContinuationToken);
    }

    static OrchestrationState State(EntityBackendQueries.EntityMetadata entity, bool withInput) => new()
    {
        OrchestrationInstance = new OrchestrationInstance { InstanceId = entity.EntityId.ToString() },
        Name = entity.EntityId.ToString(),
        Version = "",
        OrchestrationStatus = OrchestrationStatus.Running,
        CreatedTime = entity.LastModifiedTime,
        LastUpdatedTime = entity.LastModifiedTime,
        Input = withInput ? EntityWorkItem.SchedulerState(entity.SerializedState) : null,
        Status = JsonConvert.SerializeObject(new EntityStatus
        {
            EntityExists = entity.SerializedState != null,
            BacklogQueueSize = entity.BacklogQueueSize,
            LockedBy = entity.LockedBy,
        }),
        Tags = new Dictionary<string, string>(),
    };
}
