namespace Longhaul.Languages;

/// <summary>The provider tells the extension that messages arrive in order, and that it deletes entities without a state.</summary>
public class Entities(Server server, Apps apps) : LanguageScenarios(server, apps)
{
    readonly EntityId counter = new("Counter", $"{Guid.NewGuid()}");

    /// <summary>Returns the input of a signal as the client of a language sends it. Python's encodes it as JSON twice.</summary>
    static object Input(string language, int amount) => language == "python" ? $"{amount}" : amount;

    /// <summary>Waits until the counter has a value or, for null, does not exist.</summary>
    Task Becomes(App app, int? value) => Waiting.Until($"the counter is {value?.ToString() ?? "deleted"}", async () =>
    {
        var entity = await app.Client.ReadEntityStateAsync<int?>(counter);
        return value == null ? !entity.EntityExists : entity.EntityState == value;
    });

    [Theory, InlineData("python"), InlineData("node")]
    public async Task A_call_sees_the_signals_before_it(string language)
    {
        var app = await App(language);
        Assert.Equal(6, await app.Run<int>("Count"));
    }

    [Theory, InlineData("python"), InlineData("node")]
    public async Task A_deleted_entity_does_not_exist(string language)
    {
        var app = await App(language);
        await app.Client.SignalEntityAsync(counter, "add", Input(language, 3));
        await Becomes(app, 3);
        await app.Client.SignalEntityAsync(counter, "delete");
        await Becomes(app, null);
    }

    /// <summary>The extension uses the limits for timers for scheduled signals, too.</summary>
    [Theory, InlineData("python"), InlineData("node")]
    public async Task A_signal_for_a_distant_time_waits(string language)
    {
        var app = await App(language);
        await app.Client.SignalEntityAsync(counter, new DateTime(9999, 12, 31, 0, 0, 0, DateTimeKind.Utc), "add", Input(language, 100));
        await app.Client.SignalEntityAsync(counter, DateTime.UtcNow.AddMilliseconds(50), "add", Input(language, 3));
        await Becomes(app, 3);
    }
}
