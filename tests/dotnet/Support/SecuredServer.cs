namespace Longhaul.Support;

/// <summary>A server with TLS that does nothing for callers without a key, and a directory for the files of a scenario.</summary>
public sealed class SecuredServer : IAsyncLifetime
{
    readonly DirectoryInfo directory = Directory.CreateTempSubdirectory("longhaul-settings-");

    public Server Server { get; private set; } = null!;

    /// <summary>A key with the role admin.</summary>
    public string Key { get; private set; } = "";

    public string Endpoint => $"https://localhost:{Server.Address.Port}";

    /// <summary>The file with the authority of the server's certificate.</summary>
    public string CaFile => Path.Combine(Server.Data, "tls", "ca.pem");

    public async ValueTask InitializeAsync()
    {
        Key = await Server.Run("key", "create", "admin", "--role", "admin", "--offline");
        var configuration = Save($"[auth]\nanonymous = \"none\"\nadmin_key_file = \"{Save(Key)}\"\n");
        Server = await Server.Start("--tls", "--config", configuration);
    }

    /// <summary>Runs a command of <c>longhaul</c> with <see cref="Key"/>, and returns what it prints.</summary>
    public Task<string> Run(params string[] command) =>
        Server.Run([.. command, "--endpoint", Endpoint, "--ca", CaFile, "--key-file", Save(Key)]);

    /// <summary>Writes a new file, and returns its path.</summary>
    public string Save(string text) => Save(System.Text.Encoding.UTF8.GetBytes(text));

    public string Save(byte[] content)
    {
        var file = Path.Combine(directory.FullName, $"{Guid.NewGuid()}");
        File.WriteAllBytes(file, content);
        return file;
    }

    public async ValueTask DisposeAsync()
    {
        await Server.DisposeAsync();
        directory.Delete(recursive: true);
    }
}
