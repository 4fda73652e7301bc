// The worker in .NET. team.py describes its orchestrations, variables and files.

using Google.Protobuf;
using Google.Protobuf.WellKnownTypes;
using Grpc.Core;
using Grpc.Net.Client;
using Microsoft.DurableTask;
using Microsoft.DurableTask.Client;
using Microsoft.DurableTask.Entities;
using Microsoft.DurableTask.Worker;
using Microsoft.DurableTask.Worker.Grpc;
using Microsoft.DurableTask.Worker.Grpc.Internal;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using static System.Environment;

var builder = Host.CreateEmptyApplicationBuilder(new());
DurableTaskClient client = null;
builder.Services.AddLogging().AddDurableTaskClient(it => it.UseGrpc(Connect()));
builder.Services.AddDurableTaskWorker(worker =>
{
    worker.AddTasks(tasks => tasks
        .AddOrchestratorFunc<string>("saga", (ctx, plan) => Saga(ctx, plan, GetEnvironmentVariable("LISTENS") != null))
        .AddOrchestratorFunc<string>("listener", (ctx, plan) => Saga(ctx, plan, listens: true))
        .AddOrchestratorFunc<string>("tidy", Tidy)
        .AddOrchestratorFunc<string>("careless", Careless)
        .AddActivityFunc<string>("work", (ctx, key) => Desk.Run(key, () => HeartbeatAsync(client, ctx, "row 7")))
        .AddEntity<Desk>("desk"));
    worker.UseGrpc(options =>
    {
        options.Channel = Connect();
        options.ConfigureForAzureManaged();
    });
    worker.Configure(options => options.EnableEntitySupport = true);
});
var host = builder.Build();
client = host.Services.GetRequiredService<DurableTaskClient>();
if (args is [var instance])
{
    await client.RaiseEventAsync(instance, "longhaul.cancel", "customer withdrew");
    await client.WaitForInstanceCompletionAsync(instance);
    var state = await client.GetInstanceAsync(instance, getInputsAndOutputs: true);
    Console.WriteLine($"got {state.RuntimeStatus} {state.SerializedOutput}");
    await foreach (var listed in client.GetAllInstancesAsync())
        Console.WriteLine($"listed {listed.InstanceId} {listed.RuntimeStatus}");
}
else if (GetEnvironmentVariable("SKIPS_DRAIN") != null)
    await host.RunAsync();
else
    await RunAndDrainAsync(host, () => Desk.Running > 0);

static GrpcChannel Connect()
{
    var headers = CallCredentials.FromInterceptor((_, metadata) =>
    {
        metadata.Add("taskhub", GetEnvironmentVariable("TASKHUB"));
        if (GetEnvironmentVariable("WORKER_ID") is { } id)
            metadata.Add("workerid", id);
        return Task.CompletedTask;
    });
    return GrpcChannel.ForAddress(GetEnvironmentVariable("ENDPOINT"), new()
    {
        Credentials = ChannelCredentials.Create(ChannelCredentials.Insecure, headers),
        UnsafeUseInsecureChannelCallCredentials = true,
    });
}

static async Task RunAndDrainAsync(IHost host, Func<bool> isBusy)
{
    await host.StartAsync();
    host.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping.WaitHandle.WaitOne();

    var options = host.Services.GetRequiredService<IOptionsMonitor<GrpcDurableTaskWorkerOptions>>();
    var invoker = options.CurrentValue.Channel!.CreateCallInvoker();
    var empty = Marshallers.Create(it => it.ToByteArray(), Empty.Parser.ParseFrom);
    var drain = new Method<Empty, Empty>(
        MethodType.Unary, "durabletask.protos.backend.v1.BackendService", "BeginWorkerDrain", empty, empty);
    for (var idle = 0; idle < 2; await Task.Delay(1000))
    {
        try { await invoker.AsyncUnaryCall(drain, null, default, new Empty()); }
        catch (RpcException) { }
        idle = isBusy() ? 0 : idle + 1;
    }
    await host.StopAsync();
}

static async Task HeartbeatAsync(DurableTaskClient client, TaskActivityContext ctx, string progress)
{
    try { await client.RaiseEventAsync(ctx.InstanceId, "longhaul.heartbeat", progress); }
    catch (RpcException error) when (error.StatusCode != StatusCode.FailedPrecondition) { }
}

static CancellationToken Cancellation(TaskOrchestrationContext ctx)
{
    var source = new CancellationTokenSource();
    async Task Listen() { await ctx.WaitForExternalEvent<object>("longhaul.cancel"); source.Cancel(); }
    _ = Listen();
    return source.Token;
}

static Task Call(TaskOrchestrationContext ctx, string id, string name, TaskOptions options = null) =>
    ctx.CallActivityAsync("work", $"{id}.{name}", options);

static async Task Perform(TaskOrchestrationContext ctx, string id, string step, CancellationToken canceled = default)
{
    var (name, hour, desk) = (step.Split(':')[1], TimeSpan.FromHours(1), new EntityInstanceId("desk", id));
    var retry = TaskOptions.FromRetryPolicy(new RetryPolicy(3, hour, 1, hour));
    switch (step.Split(':')[0])
    {
        case "act": await Call(ctx, id, name); break;
        case "retry": await Call(ctx, id, name, retry); break;
        case "keep": await Call(ctx, id, name, new(null, new Dictionary<string, string> { ["longhaul.cancel"] = "never" })); break;
        case "fan": await Task.WhenAll(Call(ctx, id, $"{name}-1"), Call(ctx, id, $"{name}-2")); break;
        case "child": await ctx.CallSubOrchestratorAsync("saga", $"{id} act:train act:taxi", retry); break;
        case "entity": await ctx.Entities.CallEntityAsync(desk, "work", $"{id}.{name}"); break;
        case "timer": await ctx.CreateTimer(hour, canceled); break;
        case "event": await ctx.WaitForExternalEvent<int>(name, canceled); break;
        case "race":
            // An exception leaves the timer open, and the SDK ends no orchestration that has one.
            var limit = new CancellationTokenSource();
            await await Task.WhenAny(Call(ctx, id, name), ctx.CreateTimer(hour, limit.Token));
            limit.Cancel();
            break;
        case "lock":
            await using (await ctx.Entities.LockEntitiesAsync(desk))
                await Call(ctx, id, name);
            break;
    }
}

static async Task Saga(TaskOrchestrationContext ctx, string plan, bool listens)
{
    var canceled = listens ? Cancellation(ctx) : default;
    var (words, attempted) = (plan.Split(' '), new Stack<string>());
    try
    {
        foreach (var step in words[1..])
        {
            attempted.Push(step.Split(':')[1]);
            await Perform(ctx, words[0], step, canceled);
        }
    }
    catch (Exception)
    {
        foreach (var name in attempted)
            await Call(ctx, words[0], $"undo-{name}");
        throw;
    }
}

static async Task Tidy(TaskOrchestrationContext ctx, string plan)
{
    var words = plan.Split(' ');
    try
    {
        foreach (var step in words[1..])
            await Perform(ctx, words[0], step);
    }
    finally
    {
        await Call(ctx, words[0], "release");
    }
}

static async Task Careless(TaskOrchestrationContext ctx, string plan)
{
    var words = plan.Split(' ');
    foreach (var step in words[1..])
    {
        try { await Perform(ctx, words[0], step); }
        catch (TaskFailedException) { }
    }
}

class Desk : TaskEntity<int>
{
    public static int Running;
    static readonly string Files = GetEnvironmentVariable("FILES");

    public Task Work(string key) => Run(key, null);

    public static async Task Run(string key, Func<Task> heartbeat)
    {
        Interlocked.Increment(ref Running);
        Note($"start {key}");
        try
        {
            for (var end = DateTime.UtcNow.AddSeconds(int.Parse(GetEnvironmentVariable("GATE_SECONDS"))); ; await Task.Delay(100))
            {
                if (key.EndsWith("import"))
                    await heartbeat();
                if (!File.Exists($"{Files}/{key}.gate") || DateTime.UtcNow > end)
                    break;
            }
            if (File.Exists($"{Files}/{key}.fault"))
                throw new IOException("unavailable");
        }
        finally
        {
            Note($"end {key}");
            Interlocked.Decrement(ref Running);
        }
    }

    // .NET appends at the end that it saw when it opened the file, so writers have to exclude each other.
    static void Note(string line)
    {
        while (true)
        {
            try
            {
                using var journal = new StreamWriter(File.Open($"{Files}/journal", FileMode.Append, FileAccess.Write, FileShare.None));
                journal.WriteLine(line);
                return;
            }
            catch (IOException error) when (error is not DirectoryNotFoundException)
            {
                Thread.Yield();
            }
        }
    }
}
