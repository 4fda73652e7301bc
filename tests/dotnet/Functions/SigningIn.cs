namespace Longhaul;

/// <summary>Apps that sign in with their own settings. The variables of Azure's identities stay free for other services.</summary>
public class SigningIn(SecuredServer server) : IClassFixture<SecuredServer>
{
    const string Connection = "LONGHAUL_CONNECTION_STRING";

    Task<App> Start(params (string Name, string? Value)[] settings) =>
        App.Start(server.Server, "dotnet", "Longhaul.InProcess", extendedSessions: false, settings);

    [Fact]
    public async Task The_connection_string_has_the_key_and_the_authority()
    {
        await using var app = await Start((Connection, $"Endpoint={server.Endpoint};Key={server.Key};CaFile={server.CaFile}"));
        Assert.Equal(3, (await app.Run<string[]>("Cities")).Length);
    }

    [Theory]
    [InlineData("key")]
    [InlineData("keyFile")]
    public async Task They_can_be_app_settings_of_their_own(string property)
    {
        // The host has the variable NAME__key as the setting NAME:key.
        await using var app = await Start(
            (Connection, $"Endpoint={server.Endpoint};Authentication=None"),
            ($"{Connection}:{property}", property == "key" ? server.Key : server.Save($"\uFEFF{server.Key}\r\n")),
            ($"{Connection}:caFile", server.CaFile));
        Assert.Equal(3, (await app.Run<string[]>("Cities")).Length);
    }

    [Fact]
    public async Task A_missing_file_is_reported_at_the_start()
    {
        var error = await Assert.ThrowsAnyAsync<Exception>(() => Start(($"{Connection}:keyFile", "/missing/shop.key")));
        Assert.Contains("The KeyFile of Longhaul, /missing/shop.key, cannot be read", $"{error}");
    }
}
