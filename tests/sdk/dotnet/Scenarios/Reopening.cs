using System.Collections.Concurrent;
using System.Text.RegularExpressions;

namespace Longhaul.Scenarios;

/// <summary>Rewinds from the command line: of completed and terminated instances, and of those that rethrow a failure.</summary>
public class Reopening(Server server) : HubScenarios(server)
{
    /// <summary>The activities that have succeeded.</summary>
    private readonly ConcurrentQueue<string> effects = new();

    [Fact]
    public async Task A_completed_instance_runs_again_from_the_third_call_of_a_loop()
    {
        await Deploy();
        var id = await Hub.Start("payroll");
        await Hub.Output<object>(id);
        await Command($"instance rewind {id} --reopen --from pay --call 3 --hub {Hub.Name}");
        await Hub.Output<object>(id);
        Assert.Equal(["pay 1", "pay 2", "pay 3", "pay 4", "pay 3", "pay 4"], effects);
    }

    [Fact]
    public async Task A_terminated_instance_continues_where_it_stopped()
    {
        await Deploy();
        var id = await Hub.Start("approval");
        await Hub.Reports(id, "waiting");
        await Client.TerminateInstanceAsync(id);
        await Hub.Ended(id, OrchestrationRuntimeStatus.Terminated);
        await Command($"instance rewind {id} --reopen --hub {Hub.Name}");
        await Client.RaiseEventAsync(id, "approval", true);
        await Hub.Output<object>(id);
        Assert.Equal(["pay 1", "pay 2"], effects);
    }

    [Theory]
    [InlineData("If alert did not undo any earlier step", "pay 1, pay 2, alert, pay 3, pay 4")]
    [InlineData("If alert undid earlier steps", "pay 1, pay 2, alert, pay 1, pay 2, pay 3, pay 4")]
    public async Task The_advice_repairs_an_instance_that_has_rethrown_a_failure(string condition, string expected)
    {
        await Deploy(failsOnce: 3);
        var id = await Hub.Start("payroll");
        await Hub.Failure(id);
        var why = Regex.Replace(await Command($"instance why {id} --hub {Hub.Name}"), @"\s+", " ");
        Assert.DoesNotContain("a bug in the orchestration code", why);
        var choice = Regex.Match(why, $"{condition}, [^`]+`longhaul ([^`]+)`");
        Assert.True(choice.Success, why);
        await Command(choice.Groups[1].Value);
        await Hub.Output<object>(id);
        Assert.Equal(expected, string.Join(", ", effects));
    }

    private Task<string> Command(string line) => Server.Run([.. line.Split(' '), "--endpoint", $"{Server.Address}"]);

    /// <summary>Starts a worker on which the payment with this number fails at its first attempt.</summary>
    private Task Deploy(int failsOnce = 0) => Hub.Worker(tasks => tasks
        .AddActivityFunc<int>("pay", (_, call) =>
        {
            if (Interlocked.CompareExchange(ref failsOnce, 0, call) == call)
            {
                throw new TimeoutException("the bank is closed");
            }
            effects.Enqueue($"pay {call}");
        })
        .AddActivityFunc("alert", _ => effects.Enqueue("alert"))
        .AddOrchestratorFunc("payroll", async context =>
        {
            try
            {
                for (var call = 1; call <= 4; call++)
                {
                    await context.CallActivityAsync("pay", call);
                }
            }
            catch (TaskFailedException)
            {
                await context.CallActivityAsync("alert");
                throw;
            }
        })
        .AddOrchestratorFunc("approval", async context =>
        {
            await context.CallActivityAsync("pay", 1);
            context.SetCustomStatus("waiting");
            await context.WaitForExternalEvent<bool>("approval");
            await context.CallActivityAsync("pay", 2);
        }));
}
