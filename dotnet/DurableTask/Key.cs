using Microsoft.Extensions.Logging;

namespace Longhaul.DurableTask;

/// <summary>A key of the server, which accepts it instead of an access token. It is a text, or in a file that can change.</summary>
sealed class Key
{
    const string Expected = "It has to be the one line that `longhaul key create` prints";

    /// <summary>How long the content of the file is used before it is read again.</summary>
    const long FreshMilliseconds = 1000;

    readonly string? file;
    readonly ILogger logger;
    volatile string current;
    volatile bool isUnusable;
    long readAt = Environment.TickCount64;

    Key(string key, string? file, ILogger logger) => (current, this.file, this.logger) = (key, file, logger);

    /// <summary>Returns the key that one of the two settings gives, or null if both are empty.</summary>
    /// <exception cref="ArgumentException">Both are set, or there is no usable key.</exception>
    public static Key? From(string? text, string? file, ILogger logger) => (text, file) switch
    {
        ({ Length: > 0 }, { Length: > 0 }) => throw new ArgumentException("Both Key and KeyFile are set for Longhaul. Remove one."),
        ({ Length: > 0 }, _) => new(
            Clean(text) ?? throw new ArgumentException($"The Key of Longhaul is not a key. {Expected}."), null, logger),
        (_, { Length: > 0 }) => new(Read(Path.GetFullPath(file)), Path.GetFullPath(file), logger),
        _ => null,
    };

    /// <summary>Returns the key. If its file has become unusable, as it can be while it is replaced, returns the last one.</summary>
    public string Get()
    {
        long now = Environment.TickCount64, last = Interlocked.Read(ref readAt);
        // One call reads the file. The others do not wait for it, because it may be on a slow file share.
        if (file != null && now - last >= FreshMilliseconds && Interlocked.CompareExchange(ref readAt, now, last) == last)
        {
            try
            {
                current = Read(file);
                isUnusable = false;
            }
            catch (ArgumentException error)
            {
                if (!isUnusable)
                {
                    logger.KeyFileUnusable(error.Message);
                }
                isUnusable = true;
            }
        }
        return current;
    }

    static string Read(string file) => Clean(SavedFiles.Text("KeyFile", file, SavedFiles.Read("KeyFile", file)))
        ?? throw SavedFiles.Invalid("KeyFile", file, $"does not contain a key. {Expected}");

    /// <summary>Returns the text without what surrounds it, or null if that is not one word of printable ASCII.</summary>
    static string? Clean(string text) =>
        text.TrimStart('\uFEFF').Trim() is { Length: > 0 } key && key.All(it => it is > ' ' and <= '~') ? key : null;
}
