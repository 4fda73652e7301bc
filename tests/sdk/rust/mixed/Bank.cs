// The .NET half of a bank whose other half is bank.rs. Arguments: the server, and the language that hosts the entity.

using Microsoft.DurableTask;
using Microsoft.DurableTask.Entities;
using Microsoft.DurableTask.Worker;
using Microsoft.DurableTask.Worker.Grpc.Internal;
using Microsoft.Extensions.Hosting;

var builder = Host.CreateApplicationBuilder();
builder.Services.AddDurableTaskWorker(worker =>
{
    worker.Configure(options => options.EnableEntitySupport = true);
    worker.AddTasks(tasks =>
    {
        tasks.AddOrchestratorFunc<int>("DotnetDeposit", Deposit);
        tasks.AddActivityFunc<int[], int>("DotnetSum", (_, numbers) => numbers.Sum());
        if (args[1] == "dotnet")
        {
            tasks.AddEntity<Account>();
        }
    });
    worker.UseWorkItemFilters();
    worker.UseGrpc(options =>
    {
        options.Address = args[0];
        // As the package for Azure's scheduler does.
        options.ConfigureForAzureManaged();
    });
});
await builder.Build().RunAsync();

// Adds 1 in several steps, which is only right under the lock. Returns the balance before.
static async Task<int> Deposit(TaskOrchestrationContext ctx)
{
    var account = new EntityInstanceId(nameof(Account), "shared");
    await using var locked = await ctx.Entities.LockEntitiesAsync(account);
    var before = await ctx.Entities.CallEntityAsync<int>(account, "Get");
    try
    {
        await ctx.Entities.CallEntityAsync(account, "Set", -1);
    }
    catch (EntityOperationFailedException refused) when (refused.FailureDetails.ErrorType == nameof(Overdrawn))
    {
        await ctx.Entities.CallEntityAsync(account, "Set", await ctx.CallActivityAsync<int>("rust_increment", before));
    }
    return before;
}

record struct Money(int Balance);

class Overdrawn() : Exception("the balance would be negative");

class Account : TaskEntity<Money>
{
    public int Get() => State.Balance;

    public void Set(int balance) => State = balance < 0 ? throw new Overdrawn() : new Money(balance);
}
