#pragma warning disable DF0201, DF0202, DF0203, DF0302 // The analyzer expects functions in the process of the host.
using System.Collections.Concurrent;
using Microsoft.Extensions.Configuration;
using Newtonsoft.Json.Linq;

namespace Longhaul.Languages;

/// <summary>
/// The functions of an app in Python, Node.js or Java, as the host sees them. The extension builds the text of each trigger, and
/// the library of the app's language answers it.
/// </summary>
public class Functions(IConfiguration settings)
{
    /// <summary>The history with which each instance of <c>TwoTimers</c> was called last.</summary>
    public static ConcurrentDictionary<string, JToken> Histories { get; } = new();

    object Call(string function, string trigger) => LanguageWorker.Of(settings["FUNCTIONS_WORKER_RUNTIME"]!).Call(function, trigger);

    /// <summary>Waits for a short timer. Returns whether it woke early, and whether it was replaying before and after the timer.</summary>
    [FunctionName("Sleep")]
    public object Sleep([OrchestrationTrigger] string trigger) => Call("Sleep", trigger);

    /// <summary>Waits for the event <c>approved</c> until <c>deadline</c> of its input, in seconds since 1970.</summary>
    [FunctionName("Approval")]
    public object Approval([OrchestrationTrigger] string trigger) => Call("Approval", trigger);

    /// <summary>Does the same as the function of this name in <c>InProcess</c>. Only Node.js has it.</summary>
    [FunctionName("TwoTimers")]
    public object TwoTimers([OrchestrationTrigger] string trigger)
    {
        var context = JObject.Parse(trigger);
        Histories[context.Value<string>("instanceId")!] = context["history"]!;
        return Call("TwoTimers", trigger);
    }

    /// <summary>Signals a counter to add 1, 2 and 3, and then asks for its value. Java's SDK 1.5 has no entities.</summary>
    [FunctionName("Count")]
    public object Count([OrchestrationTrigger] string trigger) => Call("Count", trigger);

    /// <summary>Has the operations <c>add</c>, <c>get</c> and <c>delete</c>, and fails all others.</summary>
    [FunctionName("Counter")]
    public object Counter([EntityTrigger] string trigger) => Call("Counter", trigger);
}
