using Google.Protobuf;
using P = Longhaul.Protocol;

namespace Longhaul.DurableTask.WorkItems;

#pragma warning disable CS0612 // Nothing newer replaces the fields for turns in parts.

/// <summary>Splits large turns. The server joins the parts, and stores them together.</summary>
static class TurnParts
{
    /// <summary>A part can be larger by one event and the custom status, and messages can have 64 MiB by default.</summary>
    const int Bytes = 4 << 20;

    /// <summary>Returns the turn itself, or its parts in order.</summary>
    public static IReadOnlyList<P.CompleteOrchestrationWorkItemRequest> Split(P.CompleteOrchestrationWorkItemRequest turn)
    {
        if (turn.CalculateSize() <= Bytes)
        {
            return [turn];
        }
        var parts = new List<P.CompleteOrchestrationWorkItemRequest> { Part(turn, 0) };
        int size = 0;
        void Add<T>(IEnumerable<T> messages, Func<P.CompleteOrchestrationWorkItemRequest, IList<T>> list)
            where T : IMessage
        {
            foreach (var message in messages)
            {
                if (size > Bytes)
                {
                    parts.Add(Part(turn, parts.Count));
                    size = 0;
                }
                size += message.CalculateSize();
                list(parts[^1]).Add(message);
            }
        }
        Add(turn.NewHistory, part => part.NewHistory);
        Add(turn.NewTasks, part => part.NewTasks);
        Add(turn.NewTimers, part => part.NewTimers);
        Add(turn.NewMessages, part => part.NewMessages);
        parts[^1].IsPartial = false;
        return parts;
    }

    static P.CompleteOrchestrationWorkItemRequest Part(P.CompleteOrchestrationWorkItemRequest turn, int index) => new()
    {
        CompletionToken = turn.CompletionToken,
        CompletionCount = turn.CompletionCount,
        Instance = turn.Instance,
        RuntimeStatus = turn.RuntimeStatus,
        CustomStatus = turn.CustomStatus,
        OrchestrationTraceContext = turn.OrchestrationTraceContext,
        IsPartial = true,
        ChunkIndex = index,
    };
}
