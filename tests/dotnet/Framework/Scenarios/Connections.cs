using Azure.Core;
using Microsoft.Extensions.Configuration;

namespace Longhaul.Scenarios;

public sealed class Connections
{
    [Theory]
    [InlineData("", "names no server")]
    [InlineData("TaskHub=orders", "names no server")]
    [InlineData("localhost:8080", "has to consist of parts")]
    [InlineData("Endpoint=ftp://localhost", "has to begin with http:// or https://")]
    [InlineData("Endpoint=http://", "has to begin with http:// or https://")]
    [InlineData("Endpoint=http://localhost:8080;Authentication=Password", "use None, ManagedIdentity")]
    public void A_wrong_connection_string_is_explained(string connection, string reason)
    {
        var error = Assert.Throws<ArgumentException>(() =>
            new LonghaulOrchestrationService(LonghaulOptions.FromConnectionString(connection)));

        Assert.Contains(reason, error.Message);
    }

    [Fact]
    public void An_error_does_not_repeat_a_wrong_connection_string()
    {
        var error = Assert.Throws<ArgumentException>(() =>
            new LonghaulOrchestrationService(LonghaulOptions.FromConnectionString("Endpoint=http://localhost:8080;secret")));

        Assert.DoesNotContain("secret", $"{error}");
    }

    [Theory]
    [InlineData("Endpoint=http://localhost:8080", null, "http://localhost:8080/, task hub default")]
    [InlineData("endpoint=http://localhost:8080;taskhub=orders", null, "http://localhost:8080/, task hub orders")]
    [InlineData("Endpoint=localhost:8080;TaskHub=orders", "letters", "https://localhost:8080/, task hub letters")]
    public void Options_name_the_server_and_the_task_hub(string connection, string? hub, string expected)
    {
        using var service = new LonghaulOrchestrationService(new LonghaulOptions { ConnectionString = connection, TaskHub = hub });

        Assert.Equal($"Longhaul at {expected}", $"{service}");
    }

    [Fact]
    public void Options_can_come_from_the_configuration_of_a_program()
    {
        var configuration = new ConfigurationBuilder().AddInMemoryCollection(new Dictionary<string, string?>
        {
            ["Longhaul:ConnectionString"] = "Endpoint=http://localhost:8080",
            ["Longhaul:MaxConcurrentActivities"] = "7",
            ["Longhaul:ExtendedSessionIdleTimeout"] = "00:01:00",
        }).Build();

        var options = configuration.GetSection("Longhaul").Get<LonghaulOptions>()!;

        Assert.Equal(("Endpoint=http://localhost:8080", 7, TimeSpan.FromMinutes(1)),
            (options.ConnectionString, options.MaxConcurrentActivities, options.ExtendedSessionIdleTimeout));
    }

    [Fact]
    public async Task A_program_uses_TLS()
    {
        await using var server = await Server.Start("--tls");

        var (output, errors) = await Programs.Finish("greet", $"Endpoint=https://localhost:{server.Address.Port}", Trust(server));

        Assert.True(output == "Hello Ada!", $"{output}\n{errors}");
    }

    /// <summary>Returns the variables with which a program trusts the certificate that the server has created.</summary>
    static Dictionary<string, string> Trust(Server server) => new() { ["SSL_CERT_FILE"] = Path.Combine(server.Data, "tls", "ca.pem") };

    [Fact]
    public async Task A_program_signs_in_with_a_key()
    {
        await using var secured = new SecuredServer();
        await secured.InitializeAsync();

        var (output, errors) = await Greet(secured.Server, secured.Key);

        Assert.True(output == "Hello Ada!", $"{output}\n{errors}");
    }

    [Fact]
    public async Task A_program_learns_that_its_key_is_wrong()
    {
        await using var secured = new SecuredServer();
        await secured.InitializeAsync();

        var (output, errors) = await Greet(secured.Server, secured.Key[..^8] + "AAAAAAAA");

        Assert.Equal("", output);
        Assert.Contains("unknown API key", errors);
    }

    static Task<(string Output, string Errors)> Greet(Server server, string key)
    {
        // Without these variables, Azure's library would look for the metadata service of a cloud.
        Assert.SkipUnless(
            Environment.GetEnvironmentVariable("LONGHAUL_ONLY_LOOPBACK") == "1", "this machine does not allow network namespaces");
        var address = $"https://localhost:{server.Address.Port}";
        return Programs.Finish("greet", $"Endpoint={address};TaskHub=default;Authentication=ManagedIdentity", new(Trust(server))
        {
            ["IDENTITY_ENDPOINT"] = $"{address}/identity/token",
            ["IDENTITY_HEADER"] = key,
        });
    }

    [Fact]
    public async Task A_program_supplies_access_tokens_itself()
    {
        await using var secured = new SecuredServer();
        await secured.InitializeAsync();
        var credential = new Key(secured.Key);
        using var service = new LonghaulOrchestrationService(new LonghaulOptions
        {
            ConnectionString = $"Endpoint={secured.Server.Address}",
            Credential = credential,
        });

        await Task.WhenAll(Enumerable.Range(0, 10).Select(_ => service.CreateIfNotExistsAsync()));

        Assert.Equal(1, credential.Uses);
    }

    /// <summary>A key of the server, which it accepts instead of an access token.</summary>
    sealed class Key(string key) : TokenCredential
    {
        int uses;

        public int Uses => uses;

        public override ValueTask<AccessToken> GetTokenAsync(TokenRequestContext context, CancellationToken cancellation)
        {
            Interlocked.Increment(ref uses);
            return ValueTask.FromResult(new AccessToken(key, DateTimeOffset.UtcNow.AddHours(1)));
        }

        public override AccessToken GetToken(TokenRequestContext context, CancellationToken cancellation) =>
            throw new NotSupportedException();
    }
}
