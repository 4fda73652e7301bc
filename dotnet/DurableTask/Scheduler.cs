using Grpc.Core;
using Grpc.Net.Client;
using Grpc.Net.Client.Configuration;
using Longhaul.Protocol;
using Microsoft.Extensions.Logging;

namespace Longhaul.DurableTask;

/// <summary>The connection to a task hub, and the calls that are repeated until the server has received them.</summary>
sealed class Scheduler : IDisposable
{
    /// <summary>A server that restarts is back earlier. After this time, the framework handles the failure.</summary>
    static readonly TimeSpan RepeatFor = TimeSpan.FromMinutes(1);

    static readonly TimeSpan FirstDelay = TimeSpan.FromMilliseconds(100);
    static readonly TimeSpan LongestDelay = TimeSpan.FromSeconds(2);

    readonly GrpcChannel channel;

    public Scheduler(LonghaulOptions options, ILogger logger)
    {
        var connection = ConnectionString.Parse(options.ConnectionString);
        Address = connection.Endpoint;
        TaskHub = options.TaskHub ?? connection.TaskHub ?? "default";
        Logger = logger;
        var worker = $"{Environment.MachineName},{Environment.ProcessId},{Guid.NewGuid():N}";
        var key = options.Credential != null
            ? null
            : Key.From(options.Key, options.KeyFile, logger) ?? Key.From(connection.Key, connection.KeyFile, logger);
        var tokens = (options.Credential ?? connection.Credential) is { } credential ? new AccessTokens(credential) : null;
        var authorities = (string.IsNullOrEmpty(options.CaFile) ? connection.CaFile : options.CaFile) is { } file
            ? new Authorities(file, Address)
            : null;
        var headers = CallCredentials.FromInterceptor(async (context, metadata) =>
        {
            metadata.Add("taskhub", TaskHub);
            metadata.Add("workerid", worker);
            if (key != null)
            {
                metadata.Add("authorization", $"Bearer {key.Get()}");
            }
            else if (tokens != null)
            {
                var token = await tokens.GetAsync(context.CancellationToken).ConfigureAwait(false);
                metadata.Add("authorization", $"Bearer {token}");
            }
        });
        bool secure = Address.Scheme == Uri.UriSchemeHttps;
        channel = GrpcChannel.ForAddress(Address, new GrpcChannelOptions
        {
            Credentials = ChannelCredentials.Create(secure ? ChannelCredentials.SecureSsl : ChannelCredentials.Insecure, headers),
            // Inside a cluster, nodes may be reached without TLS.
            UnsafeUseInsecureChannelCallCredentials = !secure,
            MaxReceiveMessageSize = null,
            MaxSendMessageSize = null,
            ServiceConfig = new ServiceConfig { MethodConfigs = { Retries } },
            MaxReconnectBackoff = LongestDelay,
            HttpHandler = new SocketsHttpHandler
            {
                EnableMultipleHttp2Connections = true,
                KeepAlivePingDelay = TimeSpan.FromSeconds(30),
                KeepAlivePingTimeout = TimeSpan.FromSeconds(15),
                SslOptions = { RemoteCertificateValidationCallback = authorities == null ? null : authorities.Check },
            },
        });
        Client = new BackendService.BackendServiceClient(channel);
        Hubs = new TaskHubSidecarService.TaskHubSidecarServiceClient(channel);
    }

    /// <summary>As in the SDKs for Azure's scheduler.</summary>
    static MethodConfig Retries => new()
    {
        Names = { MethodName.Default },
        RetryPolicy = new RetryPolicy
        {
            MaxAttempts = 5,
            InitialBackoff = TimeSpan.FromMilliseconds(50),
            MaxBackoff = TimeSpan.FromMilliseconds(250),
            BackoffMultiplier = 2,
            RetryableStatusCodes = { StatusCode.Unavailable },
        },
    };

    public Uri Address { get; }

    public string TaskHub { get; }

    public ILogger Logger { get; }

    public BackendService.BackendServiceClient Client { get; }

    public TaskHubSidecarService.TaskHubSidecarServiceClient Hubs { get; }

    /// <summary>
    /// Sends the outcome of a work item, again and again if the server cannot be reached. That is safe, because the server knows each
    /// outcome by its token.
    /// </summary>
    /// <exception cref="LostWorkItemException">The server has offered the work item to another worker.</exception>
    public async Task<T> CompleteAsync<T>(Func<Task<T>> call)
    {
        var end = DateTime.UtcNow + RepeatFor;
        for (var delay = FirstDelay; ; delay = Min(2 * delay, LongestDelay))
        {
            try
            {
                return await call().ConfigureAwait(false);
            }
            catch (RpcException error) when (error.StatusCode == StatusCode.NotFound)
            {
                Metrics.Lost.Add(1);
                throw new LostWorkItemException(error);
            }
            catch (RpcException error) when (error.StatusCode == StatusCode.Unavailable && DateTime.UtcNow < end)
            {
                Metrics.Repeated.Add(1);
                Logger.OutcomeRepeated(error.Status.Detail);
                await Task.Delay(delay).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Returns whether the server has refused an outcome for its size. A full disk has the same status code.</summary>
    public static bool IsTooLarge(RpcException error) =>
        error.StatusCode == StatusCode.ResourceExhausted &&
        error.Status.Detail.Contains("message length too large", StringComparison.Ordinal);

    /// <summary>Returns a work item, so that it is offered again. The server accepts any token.</summary>
    public async Task AbandonAsync(WorkItem.RequestOneofCase kind, string token)
    {
        switch (kind)
        {
            case WorkItem.RequestOneofCase.OrchestratorRequest:
                await Client.AbandonOrchestrationWorkItemAsync(new() { CompletionToken = token });
                break;
            case WorkItem.RequestOneofCase.ActivityRequest:
                await Client.AbandonActivityWorkItemAsync(new() { CompletionToken = token });
                break;
            case WorkItem.RequestOneofCase.EntityRequestV2:
                await Client.AbandonEntityWorkItemAsync(new() { CompletionToken = token });
                break;
        }
    }

    /// <summary>Returns the events of the current execution, or of the named one.</summary>
    public async Task<List<HistoryEvent>> HistoryAsync(
        string instanceId, string? executionId, bool forWorkItem, CancellationToken cancellation = default)
    {
        using var call = Client.StreamInstanceHistory(
            new StreamInstanceHistoryRequest
            {
                InstanceId = instanceId,
                ExecutionId = executionId,
                ForWorkItemProcessing = forWorkItem,
            },
            cancellationToken: cancellation);
        var history = new List<HistoryEvent>();
        await foreach (var chunk in call.ResponseStream.ReadAllAsync(cancellation).ConfigureAwait(false))
        {
            history.AddRange(chunk.Events);
        }
        return history;
    }

    static TimeSpan Min(TimeSpan one, TimeSpan other) => one < other ? one : other;

    public void Dispose() => channel.Dispose();
}
