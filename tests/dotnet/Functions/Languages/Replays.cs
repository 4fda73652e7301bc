using DurableTask.Core.History;

namespace Longhaul.Languages;

public class Replays(Server server, Apps apps) : LanguageScenarios(server, apps)
{
    /// <summary>
    /// The libraries for PowerShell, and for Python before 1.6, tell from <c>IsPlayed</c> alone whether an orchestrator is replaying.
    /// </summary>
    [Fact]
    public async Task The_events_of_earlier_turns_are_marked_as_played()
    {
        var app = await App("node");
        var id = await app.Client.StartNewAsync("TwoTimers");
        await app.Reports(id, "waiting");
        await app.Client.RaiseEventAsync(id, "approved", "boss");
        await app.Ended(id, OrchestrationRuntimeStatus.Completed);

        bool IsPlayed(EventType type) =>
            Assert.Single(Functions.Histories[id], e => e["EventType"]!.ToObject<EventType>() == type).Value<bool>("IsPlayed");
        Assert.True(IsPlayed(EventType.ExecutionStarted));
        Assert.True(IsPlayed(EventType.TimerFired));
        Assert.False(IsPlayed(EventType.EventRaised));
    }
}
