using System.Collections.Concurrent;
using System.Globalization;
using Longhaul.DurableTask;
using Microsoft.Azure.WebJobs;
using Microsoft.Azure.WebJobs.Extensions.DurableTask;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace Longhaul.DurableFunctions;

/// <summary>
/// Makes Longhaul a storage provider of Durable Functions. An app chooses it in host.json with
/// <c>"storageProvider": { "type": "longhaul" }</c>.
/// </summary>
public sealed class LonghaulDurabilityProviderFactory(
    IOptions<DurableTaskOptions> options, INameResolver settings, ILoggerFactory loggerFactory) : IDurabilityProviderFactory, IDisposable
{
    /// <summary>The setting with the connection string, unless host.json names another one.</summary>
    const string DefaultConnection = "LONGHAUL_CONNECTION_STRING";

    /// <summary>The activity that sends the HTTP requests of orchestrations. Every app has it, and it is not registered.</summary>
    const string HttpActivity = "BuiltIn::HttpActivity";

    readonly ConcurrentDictionary<(string Connection, string Hub), Lazy<LonghaulDurabilityProvider>> providers = new();
    volatile bool separateEntities;
    volatile TaskNames? functions;

    /// <summary>The value of <c>type</c> in host.json.</summary>
    public string Name => "longhaul";

    /// <inheritdoc/>
    public DurabilityProvider GetDurabilityProvider() => Provider(null, null);

    /// <inheritdoc/>
    public DurabilityProvider GetDurabilityProvider(DurableClientAttribute attribute) =>
        Provider(attribute?.ConnectionName, attribute?.TaskHub);

    /// <summary>
    /// Sets whether entities run in another process. The extension calls this when it knows the language of the app, and then the method of
    /// the same name of the provider that it already has.
    /// </summary>
    public void SetUseSeparateQueueForEntityWorkItems(bool newValue) => separateEntities = newValue;

    /// <summary>
    /// Sets which functions the app has. If <c>workItemFilteringEnabled</c> is set, it takes only their work, and leaves the rest of the
    /// task hub to other apps and to workers with an SDK.
    /// </summary>
    public void SetRegisteredFunctions(
        IReadOnlyCollection<string> orchestratorNames, IReadOnlyCollection<string> activityNames, IReadOnlyCollection<string> entityNames)
    {
        if (!string.Equals(Setting("workItemFilteringEnabled"), "true", StringComparison.OrdinalIgnoreCase))
        {
            return;
        }
        functions = new TaskNames(orchestratorNames, [.. activityNames, HttpActivity], entityNames);
        foreach (var provider in providers.Values.Where(provider => provider.IsValueCreated))
        {
            provider.Value.RunOnly(functions);
        }
    }

    LonghaulDurabilityProvider Provider(string? connection, string? hub)
    {
        connection = NotEmpty(connection) ?? NotEmpty(Setting("connectionStringName")) ?? DefaultConnection;
        hub = NotEmpty(hub) ?? options.Value.HubName;
        return providers.GetOrAdd((connection, hub), _ => new(() => Create(connection, hub))).Value;
    }

    LonghaulDurabilityProvider Create(string connection, string hub)
    {
        var text = settings.Resolve(connection) ?? throw new InvalidOperationException(
            $"The app setting {connection} is missing. Set it to the connection string of Longhaul, for example " +
            "Endpoint=http://localhost:8080;Authentication=None.");
        var host = options.Value;
        var service = new LonghaulOrchestrationService(
            new LonghaulOptions
            {
                ConnectionString = text,
                TaskHub = hub,
                // As for other connections of Functions, the app setting NAME__key is a property of the connection NAME.
                Key = settings.Resolve($"{connection}:key"),
                KeyFile = settings.Resolve($"{connection}:keyFile"),
                CaFile = settings.Resolve($"{connection}:caFile"),
                MaxConcurrentOrchestrations = host.MaxConcurrentOrchestratorFunctions ?? DefaultConcurrency,
                MaxConcurrentActivities = host.MaxConcurrentActivityFunctions ?? DefaultConcurrency,
                MaxConcurrentEntities = host.MaxConcurrentEntityFunctions ?? DefaultConcurrency,
                ExtendedSessionIdleTimeout = host.ExtendedSessionsEnabled
                    ? TimeSpan.FromSeconds(host.ExtendedSessionIdleTimeoutInSeconds)
                    : null,
            },
            loggerFactory)
        {
            UseSeparateQueueForEntityWorkItems = separateEntities,
            RunsOnly = functions,
            // In the later batches of a session, the extension does not know the state. If the function fails there, it deletes the entity.
            UseExtendedSessionsForEntities = false,
        };
        return new LonghaulDurabilityProvider(service, connection);
    }

    /// <summary>Closes all connections. The Functions host does this when it restarts an app in the same process.</summary>
    public void Dispose()
    {
        foreach (var provider in providers.Values.Where(provider => provider.IsValueCreated))
        {
            provider.Value.Disconnect();
        }
    }

    /// <summary>The default of the other storage providers.</summary>
    static int DefaultConcurrency => 10 * Environment.ProcessorCount;

    string? Setting(string name) => options.Value.StorageProvider.TryGetValue(name, out var value)
        ? Convert.ToString(value, CultureInfo.InvariantCulture)
        : null;

    static string? NotEmpty(string? text) => string.IsNullOrEmpty(text) ? null : text;
}
