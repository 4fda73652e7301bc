using DurableTask.Core;
using P = Longhaul.Protocol;

namespace Longhaul.DurableTask.History;

/// <summary>Converts the states of orchestrations.</summary>
static class States
{
    public static OrchestrationState FromWire(this P.OrchestrationState wire) => new()
    {
        OrchestrationInstance = new OrchestrationInstance { InstanceId = wire.InstanceId, ExecutionId = wire.ExecutionId },
        Name = wire.Name,
        Version = wire.Version,
        OrchestrationStatus = (OrchestrationStatus)wire.OrchestrationStatus,
        ScheduledStartTime = wire.ScheduledStartTimestamp?.ToDateTime(),
        CreatedTime = wire.CreatedTimestamp?.ToDateTime() ?? default,
        LastUpdatedTime = wire.LastUpdatedTimestamp?.ToDateTime() ?? default,
        CompletedTime = wire.CompletedTimestamp?.ToDateTime() ?? default,
        Input = wire.Input,
        // The framework has the same text as output of a failed orchestration.
        Output = wire.FailureDetails.FromWire()?.ToString() ?? wire.Output,
        Status = wire.CustomStatus,
        FailureDetails = wire.FailureDetails.FromWire(),
        ParentInstance = wire.ParentInstanceId is not { } parent
            ? null
            : new ParentInstance { OrchestrationInstance = new OrchestrationInstance { InstanceId = parent } },
        Tags = new Dictionary<string, string>(wire.Tags),
        Generation = 0,
    };
}
