using System.Data.Common;
using Azure.Core;
using Azure.Identity;

namespace Longhaul.DurableTask;

/// <summary>The parts of a connection string, which has the form that the Durable Task SDKs define, and some parts more.</summary>
sealed record ConnectionString(
    Uri Endpoint, string? TaskHub, TokenCredential? Credential, string? Key, string? KeyFile, string? CaFile)
{
    /// <exception cref="ArgumentException">The text names no server, or an unknown way to sign in.</exception>
    public static ConnectionString Parse(string text)
    {
        var parts = new DbConnectionStringBuilder();
        try
        {
            parts.ConnectionString = text;
        }
        catch (ArgumentException)
        {
            // The message of this exception can contain a part of the text, which may be a secret.
            throw Invalid("has to consist of parts like Endpoint=http://localhost:8080, separated by semicolons");
        }
        string? Part(string name) => parts.TryGetValue(name, out var value) && value is string { Length: > 0 } found ? found : null;

        if (Part("Endpoint") is not { } endpoint)
        {
            throw Invalid("names no server; add Endpoint=http://localhost:8080 with the address of yours");
        }
        // The SDKs add the scheme in the same way.
        var address = endpoint.Contains("://", StringComparison.Ordinal) ? endpoint : $"https://{endpoint}";
        if (!Uri.TryCreate(address, UriKind.Absolute, out var uri) || uri.Scheme is not ("http" or "https"))
        {
            throw Invalid($"has an Endpoint that is no address: {endpoint}; it has to begin with http:// or https://");
        }
        return new ConnectionString(uri, Part("TaskHub"), CredentialFor(Part), Part("Key"), Part("KeyFile"), Part("CaFile"));
    }

    static TokenCredential? CredentialFor(Func<string, string?> part)
    {
        var (client, tenant) = (part("ClientID"), part("TenantId"));
        string[] otherTenants = part("AdditionallyAllowedTenants")?.Split(
            ',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries) ?? [];
        switch (part("Authentication")?.ToUpperInvariant())
        {
            case null or "NONE":
                return null;
            case "DEFAULTAZURE":
                var byDefault = new DefaultAzureCredentialOptions
                {
                    ManagedIdentityClientId = client,
                    WorkloadIdentityClientId = client,
                    TenantId = tenant,
                };
                AddAll(byDefault.AdditionallyAllowedTenants, otherTenants);
                return new DefaultAzureCredential(byDefault);
            case "MANAGEDIDENTITY":
                return new ManagedIdentityCredential(
                    client == null ? ManagedIdentityId.SystemAssigned : ManagedIdentityId.FromUserAssignedClientId(client));
            case "WORKLOADIDENTITY":
                // A property that is set to null does not fall back to its environment variable.
                var ofWorkload = new WorkloadIdentityCredentialOptions();
                ofWorkload.ClientId = client ?? ofWorkload.ClientId;
                ofWorkload.TenantId = tenant ?? ofWorkload.TenantId;
                ofWorkload.TokenFilePath = part("TokenFilePath") ?? ofWorkload.TokenFilePath;
                AddAll(ofWorkload.AdditionallyAllowedTenants, otherTenants);
                return new WorkloadIdentityCredential(ofWorkload);
            case "ENVIRONMENT":
                return new EnvironmentCredential();
            case "AZURECLI":
                return new AzureCliCredential();
            case "AZUREPOWERSHELL":
                return new AzurePowerShellCredential();
            case "VISUALSTUDIO":
                return new VisualStudioCredential();
            case "INTERACTIVEBROWSER":
                return new InteractiveBrowserCredential();
            default:
                throw Invalid($"has an unknown Authentication: {part("Authentication")}; use None, ManagedIdentity, WorkloadIdentity, " +
                    "Environment, DefaultAzure, AzureCLI, AzurePowerShell, VisualStudio or InteractiveBrowser. " +
                    "To sign in with a key, leave it out, and add Key=… or KeyFile=…");
        }
    }

    static void AddAll(IList<string> list, string[] more)
    {
        foreach (var each in more)
        {
            list.Add(each);
        }
    }

    static ArgumentException Invalid(string reason) => new(SavedFiles.WithoutKeys($"The connection string of Longhaul {reason}."));
}
