namespace Longhaul.InProcess;

public class Cancellations(Server server, Apps apps) : InProcessScenarios(server, apps)
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_canceled_saga_compensates_after_its_running_step(bool extendedSessions)
    {
        var app = await App(extendedSessions);
        var id = await app.Client.StartNewAsync("Trip");
        await Bookings.Of(id).WhileHotelRuns(() => app.Client.RaiseEventAsync(id, "longhaul.cancel", "customer withdrew"));
        var ended = await app.Ended(id, OrchestrationRuntimeStatus.Terminated);
        Assert.Equal("customer withdrew", $"{ended.Output}");
        Assert.Equal(Bookings.Compensated, Bookings.Of(id).Journal);
    }
}

public static class CancellationFunctions
{
    [FunctionName("Book")]
    public static Task Book([ActivityTrigger] string input) => Bookings.Run(input);

    [FunctionName("Trip")]
    public static async Task Trip([OrchestrationTrigger] IDurableOrchestrationContext context)
    {
        var attempted = new Stack<string>();
        try
        {
            foreach (var part in Bookings.Parts)
            {
                attempted.Push(part);
                await context.CallActivityWithRetryAsync("Book", new(TimeSpan.FromHours(1), 3), $"{context.InstanceId}|{part}");
            }
        }
        catch (FunctionFailedException)
        {
            foreach (var part in attempted)
            {
                await context.CallActivityAsync("Book", $"{context.InstanceId}|undo-{part}");
            }
            throw;
        }
    }
}
