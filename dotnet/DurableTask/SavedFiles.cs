using System.Text.RegularExpressions;

namespace Longhaul.DurableTask;

/// <summary>Reads the files that options name, in the encodings in which editors and shells save them.</summary>
static partial class SavedFiles
{
    /// <param name="option">The name of the option, for messages.</param>
    /// <param name="path">The file.</param>
    /// <exception cref="ArgumentException">The file cannot be read.</exception>
    public static byte[] Read(string option, string path)
    {
        try
        {
            return File.ReadAllBytes(path);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw Invalid(option, path, "cannot be read: " + error switch
            {
                FileNotFoundException or DirectoryNotFoundException => "there is no such file. Give the full path of an existing one",
                _ when Directory.Exists(path) => "it is a directory. Give the path of a file",
                _ => error.Message.TrimEnd('.'),
            });
        }
    }

    /// <summary>Returns the text of a file, which is UTF-8 unless a byte order mark says otherwise.</summary>
    /// <exception cref="ArgumentException">The content is not text.</exception>
    public static string Text(string option, string path, byte[] content)
    {
        using var reader = new StreamReader(new MemoryStream(content));
        var text = reader.ReadToEnd();
        return text.Contains('\0')
            ? throw Invalid(option, path, "is binary, or UTF-16 without a byte order mark. Save it as UTF-8")
            : text;
    }

    /// <summary>Returns the error for an unusable file.</summary>
    public static ArgumentException Invalid(string option, string path, string reason) =>
        new(WithoutKeys($"The {option} of Longhaul, {path}, {reason}."));

    /// <summary>Hides keys in a message, because one that was put into the wrong setting must not reach a log.</summary>
    public static string WithoutKeys(string message) => Keys().Replace(message, "<a key>");

    [GeneratedRegex(@"lh_[\w-]{20,}")]
    private static partial Regex Keys();
}
