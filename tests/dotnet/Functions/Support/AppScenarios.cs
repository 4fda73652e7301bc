using Grpc.Net.Client;
using Microsoft.DurableTask.Client;
using Microsoft.DurableTask.Client.Grpc;
using Microsoft.Extensions.Logging.Abstractions;
using Newtonsoft.Json.Linq;

namespace Longhaul.Support;

/// <summary>Scenarios of functions that run in the process of the host.</summary>
public abstract class InProcessScenarios(Server server, Apps apps)
{
    protected Server Server => server;

    /// <summary>Returns the app, which all scenarios share.</summary>
    protected Task<App> App(bool extendedSessions = false) =>
        apps.Get(server, "dotnet", "Longhaul.InProcess", extendedSessions);
}

/// <summary>Scenarios of functions that run in another process, which exchanges text with the host.</summary>
public abstract class IsolatedScenarios(Server server, Apps apps)
{
    /// <summary>Returns the client that a function of the app gets. It calls the host, and the host calls Longhaul.</summary>
    protected async Task<DurableTaskClient> Client(bool extendedSessions = false)
    {
        var app = await apps.Get(server, "dotnet-isolated", "Longhaul.Isolated", extendedSessions);
        var binding = new TaskCompletionSource<string>();
        await app.Call("Connect", new() { ["result"] = binding });
        var host = JObject.Parse(await binding.Task).Value<string>("rpcBaseUrl")!;
        return new GrpcDurableTaskClient(
            "host",
            new GrpcDurableTaskClientOptions { Channel = GrpcChannel.ForAddress(host), EnableEntitySupport = true },
            NullLogger.Instance);
    }

    /// <summary>Waits until an orchestration has completed, and returns its output.</summary>
    protected static async Task<T> Output<T>(DurableTaskClient client, string id)
    {
        using var limit = new CancellationTokenSource(Waiting.Patience);
        var state = await client.WaitForInstanceCompletionAsync(id, getInputsAndOutputs: true, limit.Token);
        Assert.True(state.RuntimeStatus == Microsoft.DurableTask.Client.OrchestrationRuntimeStatus.Completed, $"{state}");
        return state.ReadOutputAs<T>()!;
    }
}

/// <summary>Scenarios of functions in Python, Node.js or Java, which run on the library of their language.</summary>
public abstract class LanguageScenarios(Server server, Apps apps)
{
    protected Server Server => server;

    /// <summary>Returns the app in a language, which all scenarios share.</summary>
    protected Task<App> App(string language)
    {
        NeedsLibrary(language);
        return apps.Get(server, language, "Longhaul.Languages", extendedSessions: false);
    }

    protected static void NeedsLibrary(string language) =>
        Assert.SkipWhen(LanguageWorker.Library(language) == null, $"the library for {language} is missing; run.sh installs it");
}
