namespace Longhaul.Letters;

/// <summary>The functions of a second app in a task hub.</summary>
public static class LetterFunctions
{
    [FunctionName("Address")]
    public static string Address([ActivityTrigger] string name) => $"Dear {name}";
}
