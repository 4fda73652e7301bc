#pragma warning disable CS0618 // The Functions host supplies the address of webhooks through a type that is marked as obsolete.
using System.Reflection;
using Longhaul.DurableFunctions;
using Microsoft.Azure.WebJobs.Extensions.DurableTask.ContextImplementations;
using Microsoft.Azure.WebJobs.Extensions.DurableTask.Options;
using Microsoft.Azure.WebJobs.Host.Config;
using Microsoft.Azure.WebJobs.Hosting;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Longhaul.Support;

/// <summary>
/// An app on Durable Functions, in a host without a storage account. Its settings are those of <c>host.json</c>, and its functions are
/// the classes of one namespace.
/// </summary>
public sealed class App : IAsyncDisposable
{
    readonly IHost host;

    App(IHost host, string hub)
    {
        this.host = host;
        Hub = hub;
        Client = ClientOf(hub);
    }

    /// <summary>The app's task hub.</summary>
    public string Hub { get; }

    /// <summary>A client of the app's task hub.</summary>
    public IDurableClient Client { get; }

    /// <summary>The storage provider that the extension chose.</summary>
    public DurabilityProvider Provider => ProviderOf(Hub);

    public IConfiguration Settings => host.Services.GetRequiredService<IConfiguration>();

    /// <param name="server">The server.</param>
    /// <param name="runtime">The worker runtime, as in the setting FUNCTIONS_WORKER_RUNTIME.</param>
    /// <param name="functions">The namespace of the functions.</param>
    /// <param name="extendedSessions">Whether orchestrations stay in memory between their turns.</param>
    /// <param name="others">Further settings, which take precedence.</param>
    public static async Task<App> Start(
        Server server, string runtime, string functions, bool extendedSessions, params (string Name, string? Value)[] others)
    {
        var hub = $"{Guid.NewGuid():N}";
        var settings = new Dictionary<string, string?>
        {
            // With a name of a container, the extension writes its log for Azure to the console.
            ["CONTAINER_NAME"] = "",
            ["FUNCTIONS_WORKER_RUNTIME"] = runtime,
            ["LONGHAUL_CONNECTION_STRING"] = $"Endpoint={server.Address};Authentication=None",
            ["AzureWebJobs:extensions:durableTask:hubName"] = hub,
            ["AzureWebJobs:extensions:durableTask:extendedSessionsEnabled"] = $"{extendedSessions}",
        };
        if (runtime is "python" or "node")
        {
            // The scenarios do not use the clients of these languages, and apps that start together would take the same port for them.
            settings["AzureWebJobs:extensions:durableTask:localRpcEndpointEnabled"] = "false";
        }
        foreach (var (name, value) in others)
        {
            settings[name] = value;
        }
        var host = new HostBuilder()
            .ConfigureWebJobs(
                (_, jobs) =>
                {
                    jobs.UseExternalStartup(new Extensions());
                    jobs.Services.AddSingleton<IWebHookProvider, WebHooks>();
                    jobs.Services.AddSingleton<ITypeLocator>(new FunctionsOf(functions));
                },
                _ => { },
                (_, configuration) => configuration.ConfigurationBuilder.AddConfiguration(HostJson()).AddInMemoryCollection(settings))
            .Build();
        await host.StartAsync();
        return new App(host, hub);
    }

    /// <summary>Returns a client of another task hub, in which no app runs.</summary>
    public IDurableClient ClientOf(string hub) =>
        host.Services.GetRequiredService<IDurableClientFactory>().CreateClient(new DurableClientOptions { TaskHub = hub });

    public DurabilityProvider ProviderOf(string hub) => host.Services.GetServices<IDurabilityProviderFactory>()
        .Single(factory => factory.Name == "longhaul")
        .GetDurabilityProvider(new DurableClientAttribute { TaskHub = hub });

    /// <summary>Runs a function that has no trigger.</summary>
    public Task Call(string function, Dictionary<string, object>? arguments = null) =>
        host.Services.GetRequiredService<IJobHost>().CallAsync(function, arguments ?? []);

    /// <summary>Starts an orchestration and returns its output.</summary>
    public async Task<T> Run<T>(string orchestrator, object? input = null) =>
        await Output<T>(await Client.StartNewAsync(orchestrator, instanceId: null, input));

    /// <summary>Waits until an orchestration has completed, and returns its output.</summary>
    public async Task<T> Output<T>(string id) => (await Ended(id, OrchestrationRuntimeStatus.Completed)).Output.ToObject<T>()!;

    /// <summary>Waits for the end of an orchestration, which has to be this one.</summary>
    public async Task<DurableOrchestrationStatus> Ended(string id, OrchestrationRuntimeStatus expected)
    {
        DurableOrchestrationStatus? status = null;
        await Waiting.Until($"{id} has ended", async () =>
        {
            status = await Client.GetStatusAsync(id);
            return status?.RuntimeStatus is not (null or OrchestrationRuntimeStatus.Pending or OrchestrationRuntimeStatus.Running
                or OrchestrationRuntimeStatus.Suspended);
        });
        Assert.True(status!.RuntimeStatus == expected, $"{status.RuntimeStatus} instead of {expected}: {status.Output}");
        return status;
    }

    /// <summary>Waits until an orchestration has set this custom status.</summary>
    public Task Reports(string id, string status) => Waiting.Until($"{id} reports {status}", async () =>
        (await Client.GetStatusAsync(id))?.CustomStatus.ToString() == status);

    public async ValueTask DisposeAsync()
    {
        await host.StopAsync();
        host.Dispose();
    }

    /// <summary>Returns the settings in host.json, under the name that this host has for them.</summary>
    static IConfiguration HostJson()
    {
        var file = new ConfigurationBuilder().AddJsonFile(Path.Combine(AppContext.BaseDirectory, "host.json")).Build();
        return new ConfigurationBuilder()
            .AddInMemoryCollection(file.AsEnumerable().Select(it => KeyValuePair.Create($"AzureWebJobs:{it.Key}", it.Value)))
            .Build();
    }

    /// <summary>
    /// Finds extensions as the Functions host does: by an attribute of their assemblies. The build of an app lists these in
    /// extensions.json.
    /// </summary>
    sealed class Extensions : IWebJobsStartupTypeLocator
    {
        public Type[] GetStartupTypes() => new[] { typeof(DurableTaskExtension), typeof(LonghaulDurabilityProviderFactory) }
            .SelectMany(type => type.Assembly.GetCustomAttributes(typeof(WebJobsStartupAttribute), inherit: false))
            .Select(attribute => ((WebJobsStartupAttribute)attribute).WebJobsStartupType)
            .ToArray();
    }

    sealed class FunctionsOf(string name) : ITypeLocator
    {
        public IReadOnlyList<Type> GetTypes() => typeof(App).Assembly.GetExportedTypes()
            .Where(type => type.Namespace == name && type.GetMethods().Any(HasName))
            .ToList();

        static bool HasName(MethodInfo method) => method.IsDefined(typeof(FunctionNameAttribute));
    }

    /// <summary>This host has no HTTP API.</summary>
    sealed class WebHooks : IWebHookProvider
    {
        public Uri GetUrl(IExtensionConfigProvider extension) => new("http://localhost/unavailable?code=none");
    }
}
