// Takes the place of the packages Microsoft.DurableTask.{Client,Worker}.AzureManaged where the registry lacks them, so that
// the guides' examples and the program of the page Connect are compiled and run there, too. For the server, its calls are the same.
using System.Data.Common;
using Grpc.Core;
using Grpc.Net.Client;
using Microsoft.DurableTask.Client;
using Microsoft.DurableTask.Worker;
using Microsoft.DurableTask.Worker.Grpc.Internal;

static class StandIn
{
    public static GrpcChannel Open(string connection)
    {
        var settings = new DbConnectionStringBuilder { ConnectionString = connection };
        var header = CallCredentials.FromInterceptor((_, metadata) =>
        {
            metadata.Add("taskhub", (string)settings["TaskHub"]);
            return Task.CompletedTask;
        });
        return GrpcChannel.ForAddress((string)settings["Endpoint"], new()
        {
            Credentials = ChannelCredentials.Create(ChannelCredentials.Insecure, header),
            UnsafeUseInsecureChannelCallCredentials = true,
        });
    }
}

namespace Microsoft.DurableTask.Client.AzureManaged
{
    static class Extensions
    {
        public static void UseDurableTaskScheduler(this IDurableTaskClientBuilder client, string connection) =>
            client.UseGrpc(StandIn.Open(connection));
    }
}

namespace Microsoft.DurableTask.Worker.AzureManaged
{
    static class Extensions
    {
        public static void UseDurableTaskScheduler(this IDurableTaskWorkerBuilder worker, string connection)
        {
            worker.Configure(options => options.EnableEntitySupport = true);
            worker.UseGrpc(options =>
            {
                options.Channel = StandIn.Open(connection);
                options.ConfigureForAzureManaged();
            });
        }
    }
}
