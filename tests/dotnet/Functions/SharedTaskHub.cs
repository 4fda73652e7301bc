using Grpc.Core;
using Grpc.Core.Interceptors;
using Grpc.Net.Client;
using Microsoft.DurableTask;
using Microsoft.DurableTask.Client;
using Microsoft.DurableTask.Client.Grpc;
using Microsoft.DurableTask.Entities;
using Microsoft.DurableTask.Worker;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using Newtonsoft.Json.Linq;
using static Microsoft.Azure.WebJobs.Extensions.DurableTask.OrchestrationRuntimeStatus;

namespace Longhaul;

/// <summary>Programs with an SDK use the task hub of an app directly, without its host.</summary>
public class SharedTaskHub(Server server, Apps apps) : InProcessScenarios(server, apps)
{
    DurableTaskClient Sdk(App app) => new GrpcDurableTaskClient(
        "sdk", new GrpcDurableTaskClientOptions { CallInvoker = Connect(app), EnableEntitySupport = true }, NullLogger.Instance);

    CallInvoker Connect(App app) => GrpcChannel.ForAddress(Server.Address).Intercept(headers =>
    {
        headers.Add("taskhub", app.Hub);
        return headers;
    });

    [Fact]
    public async Task Orchestrations_of_the_app_can_be_started()
    {
        var app = await App();
        await using var client = Sdk(app);
        var prefix = $"{Guid.NewGuid()}";
        await client.ScheduleNewOrchestrationInstanceAsync("Child", "an SDK", new StartOrchestrationOptions($"{prefix}-sdk"));
        await app.Client.StartNewAsync<object>("Child", $"{prefix}-app", "the app");

        using var limit = new CancellationTokenSource(Waiting.Patience);
        var ended = await client.WaitForInstanceCompletionAsync($"{prefix}-sdk", getInputsAndOutputs: true, limit.Token);
        Assert.Equal("3 cities, started by an SDK", ended.ReadOutputAs<string>());
        await app.Output<string>($"{prefix}-app");

        using var http = new HttpClient { BaseAddress = Server.Address };
        var list = JObject.Parse(await http.GetStringAsync($"api/v1/hubs/{app.Hub}/orchestrations?q={prefix}"));
        Assert.Equal(
            [$"{prefix}-app Child Completed", $"{prefix}-sdk Child Completed"],
            list["items"]!.Select(item => $"{item["instanceId"]} {item["name"]} {item["status"]}").Order());
    }

    [Fact]
    public async Task Events_and_signals_reach_the_app()
    {
        var app = await App();
        await using var client = Sdk(app);
        var id = await app.Client.StartNewAsync<object>("Approval", TimeSpan.FromDays(1));
        await client.RaiseEventAsync(id, "approved", "an SDK");
        Assert.Equal("approved by an SDK", await app.Output<string>(id));

        var account = new EntityInstanceId("Account", id);
        await client.Entities.SignalEntityAsync(account, "Add", 5);
        await Waiting.Until("the account has 5", async () =>
            await client.Entities.GetEntityAsync<InProcess.Account>(account) is { State.Balance: 5 });
    }

    [Fact]
    public async Task An_app_with_filters_leaves_the_work_of_others_to_them()
    {
        await using var app = await Longhaul.Support.App.Start(
            Server, "dotnet", "Longhaul.InProcess", extendedSessions: false,
            ("AzureWebJobs:extensions:durableTask:storageProvider:workItemFilteringEnabled", "true"));
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddDurableTaskWorker(worker => worker
            .AddTasks(tasks => tasks
                .AddOrchestratorFunc<string, string>("Greet", (context, name) => context.CallActivityAsync<string>("Compose", name))
                .AddActivityFunc<string, string>("Compose", (_, name) => $"Good morning, {name}"))
            .UseWorkItemFilters()
            .UseGrpc(options => options.CallInvoker = Connect(app)));
        using var sdk = builder.Build();
        await sdk.StartAsync();

        var others = Enumerable.Range(0, 20).Select(_ => app.Run<string>("Greet", "Ada"));
        Assert.All(await Task.WhenAll(others), greeting => Assert.Equal("Good morning, Ada", greeting));
        Assert.Equal(3, (await app.Run<string[]>("Cities")).Length);
        Assert.Equal("OK", await app.Run<string>("Request", new Uri(Server.Address, "healthz")));
        await sdk.StopAsync();
    }

    [Fact]
    public async Task An_app_with_filters_calls_the_activity_of_another_app()
    {
        const string Section = "AzureWebJobs:extensions:durableTask";
        var filters = ($"{Section}:storageProvider:workItemFilteringEnabled", "true");
        await using var app = await Longhaul.Support.App.Start(
            Server, "dotnet", "Longhaul.InProcess", extendedSessions: false, filters);
        await using var other = await Longhaul.Support.App.Start(
            Server, "dotnet", "Longhaul.Letters", extendedSessions: false, filters, ($"{Section}:hubName", app.Hub));

        Assert.Equal("Dear Bob", await app.Run<string>("Outsource", "Address"));
    }

    [Fact]
    public async Task An_app_without_filters_fails_for_an_activity_that_it_does_not_have()
    {
        var app = await App();
        var id = await app.Client.StartNewAsync<object>("Outsource", "Address");

        Assert.Contains("'Address' doesn't exist", $"{(await app.Ended(id, Failed)).Output}");
    }
}
