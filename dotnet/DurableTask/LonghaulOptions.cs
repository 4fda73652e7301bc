using Azure.Core;

namespace Longhaul.DurableTask;

/// <summary>
/// Where the scheduler is, and how much work this process takes from it at a time. A section of the program's configuration can
/// be bound to this class.
/// </summary>
public sealed class LonghaulOptions
{
    /// <summary>
    /// For example <c>Endpoint=https://longhaul.example:8080;TaskHub=default;Authentication=ManagedIdentity</c>. It has the same
    /// form as for the Durable Task SDKs, and can also have the parts <c>Key</c>, <c>KeyFile</c> and <c>CaFile</c>.
    /// </summary>
    public string ConnectionString { get; set; } = "";

    /// <summary>The task hub. It takes precedence over the one in the connection string. Without both, it is "default".</summary>
    public string? TaskHub { get; set; }

    /// <summary>Supplies access tokens. It takes precedence over keys, and over <c>Authentication</c>.</summary>
    public TokenCredential? Credential { get; set; }

    /// <summary>A key of the server. It takes precedence over a key and over <c>Authentication</c> in the connection string.</summary>
    public string? Key { get; set; }

    /// <summary>A file with a key, instead of <see cref="Key"/>. A new key in the file is used after a second at the latest.</summary>
    public string? KeyFile { get; set; }

    /// <summary>
    /// A file with the authorities of the server's certificate, in PEM or DER. Connections to the server trust these instead of
    /// those of the machine. It takes precedence over the one in the connection string.
    /// </summary>
    public string? CaFile { get; set; }

    /// <summary>How many turns of orchestrations this process runs at a time.</summary>
    public int MaxConcurrentOrchestrations { get; set; } = 100;

    /// <summary>How many activities this process runs at a time.</summary>
    public int MaxConcurrentActivities { get; set; } = 100;

    /// <summary>How many entities this process runs at a time.</summary>
    public int MaxConcurrentEntities { get; set; } = 100;

    /// <summary>
    /// How long an orchestration stays in memory without new events, so that it is not replayed when they come. Null, the default,
    /// removes it after each turn.
    /// </summary>
    public TimeSpan? ExtendedSessionIdleTimeout { get; set; }

    /// <summary>
    /// Whether the service has three habits of Azure Storage that programs may rely on: the states of a missing instance are a list
    /// with one null, an orchestration without a custom status has the text <c>null</c> once it has begun, and the result of a purge
    /// without a time limit has no <c>IsComplete</c>.
    /// </summary>
    public bool AzureStorageCompatibility { get; set; }

    /// <summary>Returns options with this connection string.</summary>
    public static LonghaulOptions FromConnectionString(string connectionString) => new() { ConnectionString = connectionString };
}
