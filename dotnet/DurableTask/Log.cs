using Microsoft.Extensions.Logging;

namespace Longhaul.DurableTask;

/// <summary>The messages of this package.</summary>
static partial class Log
{
    [LoggerMessage(1, LogLevel.Warning, "The stream of work items from {Address} broke, and is opened again: {Reason}")]
    public static partial void StreamBroke(this ILogger logger, Uri address, string reason);

    [LoggerMessage(2, LogLevel.Warning, "A message to {InstanceId} was dropped: {Reason}")]
    public static partial void MessageDropped(this ILogger logger, string instanceId, string reason);

    [LoggerMessage(3, LogLevel.Debug, "An outcome is sent again, because the server could not be reached: {Reason}")]
    public static partial void OutcomeRepeated(this ILogger logger, string reason);

    [LoggerMessage(4, LogLevel.Debug, "The server was not told that this worker stops: {Reason}")]
    public static partial void DrainFailed(this ILogger logger, string reason);

    [LoggerMessage(5, LogLevel.Debug, "A work item returns only when the stream ends: {Reason}")]
    public static partial void ReturnFailed(this ILogger logger, string reason);

    [LoggerMessage(6, LogLevel.Warning, "The last key is used until its file has a new one. {Reason}")]
    public static partial void KeyFileUnusable(this ILogger logger, string reason);
}
