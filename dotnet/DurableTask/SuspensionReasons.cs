using System.Collections.Concurrent;
using DurableTask.Core;
using Grpc.Core;
using P = Longhaul.Protocol;

namespace Longhaul.DurableTask;

/// <summary>
/// Gives suspended orchestrations the reason as their output, as Azure Storage does. Only the history has the reason, once a worker
/// has processed the suspension. Reasons are cached, because programs poll states, and a history can be long.
/// </summary>
sealed class SuspensionReasons(P.BackendService.BackendServiceClient client)
{
    const int MostCached = 1000;
    const int LongestCached = 1000;
    const int HistoriesAtATime = 4;

    /// <summary>Each turn changes the time in the key, so an entry never outlives its suspension.</summary>
    readonly ConcurrentDictionary<(string Instance, string Execution, DateTime Updated), string?> cache = new();

    /// <summary>Sets the output of those states that are suspended.</summary>
    public Task AddToAsync(IEnumerable<OrchestrationState> states, CancellationToken cancellation) => Parallel.ForEachAsync(
        states.Where(state => state.OrchestrationStatus == OrchestrationStatus.Suspended),
        new ParallelOptions { MaxDegreeOfParallelism = HistoriesAtATime, CancellationToken = cancellation },
        async (state, token) => state.Output ??= await ReasonAsync(state, token).ConfigureAwait(false));

    async Task<string?> ReasonAsync(OrchestrationState state, CancellationToken cancellation)
    {
        var key = (state.OrchestrationInstance.InstanceId, state.OrchestrationInstance.ExecutionId, state.LastUpdatedTime);
        if (cache.TryGetValue(key, out var reason))
        {
            return reason;
        }
        if (await SuspensionAsync(state.OrchestrationInstance, cancellation).ConfigureAwait(false) is not { } suspension)
        {
            return null;
        }
        if (cache.Count >= MostCached)
        {
            cache.Clear();
        }
        if (suspension.Input is not { Length: > LongestCached })
        {
            cache[key] = suspension.Input;
        }
        return suspension.Input;
    }

    /// <summary>Returns the suspension that is in force at the end of the history, if there is one.</summary>
    async Task<P.ExecutionSuspendedEvent?> SuspensionAsync(OrchestrationInstance instance, CancellationToken cancellation)
    {
        var request = new P.StreamInstanceHistoryRequest { InstanceId = instance.InstanceId, ExecutionId = instance.ExecutionId };
        P.ExecutionSuspendedEvent? last = null;
        try
        {
            using var call = client.StreamInstanceHistory(request, cancellationToken: cancellation);
            await foreach (var chunk in call.ResponseStream.ReadAllAsync(cancellation).ConfigureAwait(false))
            {
                foreach (var e in chunk.Events)
                {
                    last = e.ExecutionResumed != null ? null : e.ExecutionSuspended ?? last;
                }
            }
            return last;
        }
        catch (RpcException error) when (error.StatusCode is StatusCode.NotFound or StatusCode.PermissionDenied)
        {
            // The execution has been replaced or purged meanwhile, or the caller may read states, but no histories.
            return null;
        }
    }
}
