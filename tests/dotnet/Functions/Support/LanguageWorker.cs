using System.Collections.Concurrent;
using System.Diagnostics;
using Newtonsoft.Json;
using Newtonsoft.Json.Linq;

namespace Longhaul.Support;

/// <summary>
/// A process that runs the app of one language in <c>Languages</c>, in place of the language worker of the Functions host. For each call it
/// reads a line <c>{"function": NAME, "trigger": TEXT}</c>, and writes a line <c>{"result": VALUE}</c> or <c>{"error": MESSAGE}</c>.
/// It ends when its input does, which is when the scenarios end.
/// </summary>
public sealed class LanguageWorker
{
    static readonly ConcurrentDictionary<string, Lazy<LanguageWorker>> Workers = new();

    /// <summary>Leaves texts that look like times as they are, as the host does.</summary>
    static readonly JsonSerializerSettings Verbatim = new() { DateParseHandling = DateParseHandling.None };

    readonly Process process;

    LanguageWorker(string language)
    {
        var library = Library(language)!;
        var directory = Path.Combine(AppContext.BaseDirectory, "Languages", language);
        ProcessStartInfo start = language switch
        {
            "python" => new(library, [Path.Combine(directory, "app.py")]),
            "node" => new("node", [Path.Combine(directory, "app.cjs")]) { Environment = { ["NODE_PATH"] = library } },
            "java" => new("java", ["--class-path", library, Path.Combine(directory, "App.java")]),
            _ => throw new ArgumentException($"there is no app in {language}", nameof(language)),
        };
        start.RedirectStandardInput = start.RedirectStandardOutput = true;
        process = Process.Start(start)!;
    }

    /// <summary>Returns what <c>Languages/library.sh</c> has printed for a language, or null if its library is not installed.</summary>
    public static string? Library(string language) => Environment.GetEnvironmentVariable($"LONGHAUL_LIBRARY_{language.ToUpperInvariant()}");

    /// <summary>Returns the worker of a language, which all apps share.</summary>
    public static LanguageWorker Of(string language) => Workers.GetOrAdd(language, _ => new(() => new(language))).Value;

    /// <summary>Calls a function, and returns its result as the host does: a JSON object or a string.</summary>
    /// <remarks>Blocks, because the extension calls orchestrators on a thread that cannot await I/O.</remarks>
    public object Call(string function, string trigger)
    {
        string line;
        lock (process)
        {
            process.StandardInput.WriteLine(JsonConvert.SerializeObject(new { function, trigger }));
            line = process.StandardOutput.ReadLine() ?? throw new IOException($"{process.StartInfo.FileName} has ended");
        }
        var answer = JsonConvert.DeserializeObject<JObject>(line, Verbatim)!;
        return answer["result"] switch
        {
            JObject state => state,
            { } text => text.ToString(),
            // The host gets exceptions of the worker process in this form.
            null => throw new InvalidOperationException($"Result: Failure\nException: {answer["error"]}\nStack: "),
        };
    }
}
