using System.Diagnostics;
using System.Net;
using System.Net.Sockets;

[assembly: AssemblyFixture(typeof(Longhaul.Support.Server))]

namespace Longhaul.Support;

/// <summary>
/// A <c>longhaul dev</c> process on loopback and its data directory. All scenarios share one; those that stop a server
/// start their own.
/// </summary>
public sealed class Server : IAsyncLifetime
{
    private readonly DirectoryInfo directory = Directory.CreateTempSubdirectory("longhaul-scenarios-");
    private readonly int port = FreePort();
    private readonly HttpClient http = new(new SocketsHttpHandler { UseProxy = false }) { Timeout = TimeSpan.FromSeconds(5) };
    private Process? process;

    public Server() => AppDomain.CurrentDomain.ProcessExit += (_, _) => Remove();

    public Uri Address => new($"http://127.0.0.1:{port}");

    /// <summary>Further arguments of <c>longhaul dev</c>.</summary>
    public string[] Arguments { get; init; } = [];

    /// <summary>The data directory.</summary>
    public string Data => Path.Combine(directory.FullName, "data");

    private string Log => Path.Combine(directory.FullName, "server.log");

    public static async Task<Server> Start(params string[] arguments)
    {
        var server = new Server { Arguments = arguments };
        await server.InitializeAsync();
        return server;
    }

    /// <summary>Starts the process, also again on the same data and port, and waits until it answers.</summary>
    public async ValueTask InitializeAsync()
    {
        string[] data = Arguments.Contains("--ephemeral") ? [] : ["--data", Data];
        process = Process.Start("sh", [
            "-c", """log="$0"; exec "$@" >>"$log" 2>&1""", Log,
            Binary(), "dev", .. data, "--host", "127.0.0.1", "--port", $"{port}", "--dashboard-port", "0",
            .. Arguments]);
        await Waiting.Until("the server answers", Answers);
    }

    /// <summary>Sends SIGKILL and waits for the end of the process.</summary>
    public void Kill()
    {
        process?.Kill();
        process?.WaitForExit();
    }

    /// <summary>Sends SIGTERM and waits for the end of the process.</summary>
    public async Task Stop()
    {
        Process.Start("kill", [$"{process!.Id}"]).Dispose();
        await process.WaitForExitAsync().WaitAsync(Waiting.Patience);
    }

    /// <summary>Runs a command of <c>longhaul</c>, and returns what it prints.</summary>
    public static async Task<string> Run(params string[] command)
    {
        using var run = Process.Start(new ProcessStartInfo(Binary(), command)
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        })!;
        var errors = run.StandardError.ReadToEndAsync();
        var output = await run.StandardOutput.ReadToEndAsync().WaitAsync(Waiting.Patience);
        await run.WaitForExitAsync().WaitAsync(Waiting.Patience);
        Assert.True(run.ExitCode == 0, $"longhaul {string.Join(' ', command)} ended with {run.ExitCode}: {await errors}");
        return output.Trim();
    }

    public ValueTask DisposeAsync()
    {
        Remove();
        return ValueTask.CompletedTask;
    }

    private void Remove()
    {
        Kill();
        for (int attempt = 0; Directory.Exists(directory.FullName); attempt++)
        {
            try
            {
                directory.Delete(recursive: true);
            }
            catch (IOException) when (attempt < 100)
            {
                // The nodes of a cluster end a moment after the process that has started them.
                Thread.Sleep(50);
            }
        }
    }

    private async Task<bool> Answers()
    {
        if (process!.HasExited)
        {
            Assert.Fail($"the server ended:\n{File.ReadAllText(Log)}");
        }
        try
        {
            using var response = await http.GetAsync(new Uri(Address, "/readyz"));
            return response.IsSuccessStatusCode;
        }
        catch (Exception error) when (error is HttpRequestException or TaskCanceledException)
        {
            return false;
        }
    }

    /// <summary>LONGHAUL_BIN, else this checkout's release or debug build.</summary>
    private static string Binary()
    {
        var repository = Path.GetFullPath(Path.Combine(AppContext.BaseDirectory, "../../../../../.."));
        var target = Environment.GetEnvironmentVariable("CARGO_TARGET_DIR") ?? Path.Combine(repository, "target");
        string[] candidates = Environment.GetEnvironmentVariable("LONGHAUL_BIN") is { } named
            ? [named]
            : [Path.Combine(target, "release/longhaul"), Path.Combine(target, "debug/longhaul")];
        return candidates.FirstOrDefault(File.Exists) ?? throw new FileNotFoundException(
            $"no server binary at {string.Join(" or ", candidates)}; build it or set LONGHAUL_BIN");
    }

    /// <summary>
    /// A free port below the range from which outgoing connections take theirs: no client can take it while the server is
    /// down.
    /// </summary>
    private static int FreePort()
    {
        while (true)
        {
            var port = Random.Shared.Next(10_240, 32_768);
            try
            {
                using var probe = new TcpListener(IPAddress.Loopback, port);
                probe.Start();
                return port;
            }
            catch (SocketException)
            {
                // In use.
            }
        }
    }
}
