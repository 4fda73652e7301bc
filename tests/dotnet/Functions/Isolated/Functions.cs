#pragma warning disable DF0201, DF0202, DF0203 // The analyzer expects functions in the process of the host.
using System.Collections.Concurrent;
using System.Text.Json;
using Microsoft.DurableTask;
using Microsoft.DurableTask.Entities;
using Microsoft.DurableTask.Protobuf;
using Microsoft.DurableTask.Worker;
using Microsoft.DurableTask.Worker.Grpc;
using Microsoft.DurableTask.Worker.Shims;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;

namespace Longhaul.Isolated;

/// <summary>
/// The functions of an isolated .NET app, as the host sees them: text in, text out. The worker process passes the text to the same code
/// of the SDK. Only the connection between the two processes is missing here.
/// </summary>
public static class Functions
{
    static readonly ExtendedSessionsCache Sessions = new();

    static readonly IServiceProvider Services = new ServiceCollection()
        .AddSingleton(new DurableTaskShimFactory(new DurableTaskWorkerOptions { EnableEntitySupport = true }, NullLoggerFactory.Instance))
        .BuildServiceProvider();

    // Orchestrations that begin together would each create it, and all but one would have to be replayed.
    static Functions() => Sessions.GetOrInitializeCache(30);

    /// <summary>How often the code of an orchestration has begun.</summary>
    public static ConcurrentDictionary<string, int> Runs { get; } = new();

    /// <summary>The keys of counters for which the function fails once, before it has run any operation.</summary>
    public static ConcurrentDictionary<string, bool> Failing { get; } = new();

    static string Orchestrate<TInput, TOutput>(string request, Func<TaskOrchestrationContext, TInput?, Task<TOutput?>> code) =>
        GrpcOrchestrationRunner.LoadAndRun(request, FuncTaskOrchestrator.Create(code), Sessions, Services);

    /// <summary>The worker process gets the input of an activity as JSON.</summary>
    static string? Input(string json) => JsonSerializer.Deserialize<string>(json);

    /// <summary>Returns what the host gives to a client function in another process.</summary>
    [NoAutomaticTrigger]
    [FunctionName("Connect")]
    public static void Connect([DurableClient] string binding, TaskCompletionSource<string> result) => result.SetResult(binding);

    [FunctionName("Hello")]
    public static string Hello([ActivityTrigger] string name) => $"Hello {Input(name)}!";

    [FunctionName("SellOut")]
    public static string SellOut([ActivityTrigger] string item) =>
        // The host gets exceptions of the worker process in this form.
        throw new InvalidOperationException($"Result: Failure\nException: Shop.SoldOutException: no {Input(item)} left\nStack:    at Shop.Sell()");

    [FunctionName("Steps")]
    public static string Steps([OrchestrationTrigger] string request) => Orchestrate<string, string[]>(request, async (context, name) =>
    {
        Runs.AddOrUpdate(context.InstanceId, 1, (_, runs) => runs + 1);
        var first = await context.CallActivityAsync<string>("Hello", name);
        var others = await Task.WhenAll(new[] { 1, 2, 3 }.Select(number => context.CallActivityAsync<string>("Hello", $"{number}")));
        await context.CreateTimer(TimeSpan.FromMilliseconds(10), default);
        return [first, .. others];
    });

    [FunctionName("Approval")]
    public static string Approval([OrchestrationTrigger] string request) => Orchestrate<string, string>(request, async (context, _) =>
    {
        context.SetCustomStatus("waiting");
        return $"approved by {await context.WaitForExternalEvent<string>("approved")}";
    });

    [FunctionName("Buy")]
    public static string Buy([OrchestrationTrigger] string request) => Orchestrate<string, string>(request, async (context, item) =>
    {
        try
        {
            return await context.CallActivityAsync<string>("SellOut", item);
        }
        catch (TaskFailedException failure)
        {
            return $"{failure.FailureDetails.ErrorType}: {failure.FailureDetails.ErrorMessage}";
        }
    });

    [FunctionName("Book")]
    public static Task Book([ActivityTrigger] string input) => Bookings.Run(Input(input)!);

    [FunctionName("Trip")]
    public static string Trip([OrchestrationTrigger] string request) => Orchestrate<string, string>(request, async (context, _) =>
    {
        var retry = TaskOptions.FromRetryPolicy(new RetryPolicy(3, TimeSpan.FromHours(1)));
        var attempted = new Stack<string>();
        try
        {
            foreach (var part in Bookings.Parts)
            {
                attempted.Push(part);
#pragma warning disable DF0108 // The in-process analyzer takes the options for the input.
                await context.CallActivityAsync("Book", $"{context.InstanceId}|{part}", retry);
#pragma warning restore DF0108
            }
            return "booked";
        }
        catch (TaskFailedException)
        {
            foreach (var part in attempted)
            {
                await context.CallActivityAsync("Book", $"{context.InstanceId}|undo-{part}");
            }
            throw;
        }
    });

    /// <summary>Adds 1 to a counter as many times as its input says, in critical sections.</summary>
    [FunctionName("Count")]
    public static string Count([OrchestrationTrigger] string request) => Orchestrate<int, int>(request, async (context, times) =>
    {
        var counter = new EntityInstanceId("Counter", context.InstanceId);
        var value = 0;
        for (var time = 0; time < times; time++)
        {
            await using (await context.Entities.LockEntitiesAsync(counter))
            {
                await context.Entities.CallEntityAsync(counter, "Add", 1);
                value = await context.Entities.CallEntityAsync<int>(counter, "Get");
            }
        }
        return value;
    });

    [FunctionName("Counter")]
    public static Task<string> Counter([EntityTrigger] string request)
    {
        var batch = EntityBatchRequest.Parser.ParseFrom(Convert.FromBase64String(request));
        return Failing.TryRemove(batch.InstanceId.Split('@')[^1], out _)
            ? throw new InvalidOperationException("the worker cannot create the entity")
            : GrpcEntityRunner.LoadAndRunAsync(request, new Counter(), Sessions, Services);
    }
}

public sealed class Counter : TaskEntity<int>
{
    public void Add(int amount) => State += amount;

    public int Get() => State;

    public void Break() => throw new InvalidOperationException($"broken at {State}");
}
