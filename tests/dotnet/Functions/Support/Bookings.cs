using System.Collections.Concurrent;

namespace Longhaul.Support;

/// <summary>The activities of one saga that books a trip. The hotel booking runs until the scenario lets it return.</summary>
public sealed class Bookings
{
    public static readonly string[] Parts = ["flight", "hotel", "car"];

    /// <summary>The journal after a cancellation during the hotel booking.</summary>
    public static readonly string[] Compensated =
        [.. "flight hotel undo-hotel undo-flight".Split(' ').SelectMany(name => new[] { $"start {name}", $"end {name}" })];

    static readonly ConcurrentDictionary<string, Bookings> All = new();

    readonly TaskCompletionSource hotel = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public ConcurrentQueue<string> Journal { get; } = new();

    public static Bookings Of(string id) => All.GetOrAdd(id, _ => new());

    /// <summary>Runs the activity whose input is "INSTANCE|NAME".</summary>
    public static async Task Run(string input)
    {
        var (bookings, name) = (Of(input.Split('|')[0]), input.Split('|')[1]);
        bookings.Journal.Enqueue($"start {name}");
        if (name == "hotel")
        {
            await bookings.hotel.Task;
        }
        bookings.Journal.Enqueue($"end {name}");
    }

    public async Task WhileHotelRuns(Func<Task> action)
    {
        try
        {
            await Waiting.Until("the hotel booking has started", () => Task.FromResult(Journal.Contains("start hotel")));
            await action();
        }
        finally
        {
            hotel.SetResult();
        }
    }
}
