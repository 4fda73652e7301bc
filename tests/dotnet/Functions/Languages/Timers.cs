using System.Globalization;
using Newtonsoft.Json.Linq;

namespace Longhaul.Languages;

/// <summary>The extension hands the provider's limits for timers to the library of each language, which calculates with them.</summary>
public class Timers(Server server, Apps apps) : LanguageScenarios(server, apps)
{
    [Theory, InlineData("python"), InlineData("node"), InlineData("java")]
    public async Task A_timer_fires_at_its_time(string language)
    {
        var app = await App(language);
        var woken = await app.Run<JObject>("Sleep");
        Assert.False(woken.Value<bool>("early"));
        Assert.Equal([true, false], woken["replaying"]!.Values<bool>());
    }

    [Theory, InlineData("python"), InlineData("node"), InlineData("java")]
    public async Task A_time_limit_ends_the_wait_for_an_event(string language)
    {
        var app = await App(language);
        var now = DateTimeOffset.UtcNow.ToUnixTimeSeconds();
        Assert.Equal("too late", await app.Run<string>("Approval", new { deadline = now + 2 }));
        Assert.Equal("too late", await app.Run<string>("Approval", new { deadline = now }));
    }

    /// <summary>Java's SDK divides long timers into steps of three days, and does not ask the provider.</summary>
    [Theory]
    [InlineData("python", "2200-01-01Z", true)]
    [InlineData("python", "9999-12-31Z", true)]
    [InlineData("node", "2200-01-01Z", true)]
    [InlineData("node", "9999-12-31Z", true)]
    [InlineData("java", "2200-01-01Z", false)]
    public async Task An_event_beats_a_distant_timer(string language, string time, bool undivided)
    {
        var app = await App(language);
        var deadline = DateTimeOffset.Parse(time, CultureInfo.InvariantCulture);
        var id = await app.Client.StartNewAsync("Approval", new { deadline = deadline.ToUnixTimeSeconds() });
        await app.Reports(id, "waiting");
        await app.Client.RaiseEventAsync(id, "approved", "boss");
        Assert.Equal("approved by boss", await app.Output<string>(id));

        var history = JArray.Parse(await app.Provider.GetOrchestrationHistoryAsync(id, executionId: null));
        var timer = Assert.Single(history, e => e["FireAt"] != null);
        Assert.Equal(undivided, timer.Value<DateTime>("FireAt") == deadline.UtcDateTime);
    }

    /// <summary>
    /// With a maximum that a timer exceeds, the extension would replay it as a series of timers, and leave out other timers that are due.
    /// </summary>
    [Theory, InlineData("dotnet", "Longhaul.InProcess"), InlineData("node", "Longhaul.Languages")]
    public async Task An_instance_with_a_distant_timer_of_release_0_3_is_replayed(string runtime, string functions)
    {
        if (runtime != "dotnet")
        {
            NeedsLibrary(runtime);
        }
        await using var app = await Support.App.Start(Server, runtime, functions, extendedSessions: false);
        var provider = app.Provider;
        var current = (provider.MaximumDelayTime, provider.LongRunningTimerIntervalLength);
        (provider.MaximumDelayTime, provider.LongRunningTimerIntervalLength) = (TimeSpan.MaxValue, TimeSpan.MaxValue);
        var id = await app.Client.StartNewAsync("TwoTimers");
        await app.Reports(id, "waiting");

        (provider.MaximumDelayTime, provider.LongRunningTimerIntervalLength) = current;
        await app.Client.RaiseEventAsync(id, "approved", "boss");
        Assert.Equal("approved by boss", await app.Output<string>(id));
    }
}
