using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Longhaul.DurableTask;

/// <summary>
/// The certificate authorities in a file, which the connections to one server trust instead of those of the machine. The file is read
/// for each connection, so it can be replaced.
/// </summary>
sealed class Authorities
{
    const string Option = "CaFile";
    const string ServerAuthentication = "1.3.6.1.5.5.7.3.1";

    readonly string file;
    readonly Uri server;

    /// <exception cref="ArgumentException">The file has no certificate, or the server is reached without TLS.</exception>
    public Authorities(string file, Uri server)
    {
        (this.file, this.server) = (Path.GetFullPath(file), server);
        if (server.Scheme != Uri.UriSchemeHttps)
        {
            throw SavedFiles.Invalid(Option, this.file, "has no effect without TLS. Let the Endpoint begin with https://");
        }
        Read();
    }

    /// <summary>Checks the certificate of the server, as a <see cref="RemoteCertificateValidationCallback"/>.</summary>
    /// <exception cref="AuthenticationException">The certificate is refused. The result false would give no reason.</exception>
    public bool Check(object sender, X509Certificate? certificate, X509Chain? presented, SslPolicyErrors errors)
    {
        // Errors of the chain refer to the authorities of the machine.
        if (certificate is not X509Certificate2 leaf ||
            (errors & ~SslPolicyErrors.RemoteCertificateChainErrors) != SslPolicyErrors.None)
        {
            throw new AuthenticationException(
                $"The server has no certificate for {server.Host}. Use a name from its certificate as the Endpoint.");
        }
        using var chain = new X509Chain();
        chain.ChainPolicy.TrustMode = X509ChainTrustMode.CustomRootTrust;
        chain.ChainPolicy.CustomTrustStore.AddRange(Read());
        chain.ChainPolicy.ExtraStore.AddRange(presented?.ChainPolicy.ExtraStore ?? []);
        chain.ChainPolicy.ApplicationPolicy.Add(new Oid(ServerAuthentication));
        // As for other connections of .NET.
        chain.ChainPolicy.RevocationMode = X509RevocationMode.NoCheck;
        if (!chain.Build(leaf))
        {
            var reasons = string.Join(", ", chain.ChainStatus.Select(it => it.StatusInformation.Trim()));
            throw new AuthenticationException(
                $"The certificate of {server.Host} is not valid under the authorities in {file}: {reasons}. " +
                $"Its issuer is {leaf.Issuer}.");
        }
        return true;
    }

    X509Certificate2Collection Read()
    {
        var content = SavedFiles.Read(Option, file);
        // Windows exports a certificate as DER, which begins with a long sequence.
        var pem = content is [0x30, 0x81 or 0x82, ..]
            ? PemEncoding.WriteString("CERTIFICATE", content)
            : string.Join('\n', SavedFiles.Text(Option, file, content).Split('\n').Select(line => line.Trim().TrimStart('\uFEFF')));
        var authorities = new X509Certificate2Collection();
        try
        {
            authorities.ImportFromPem(pem);
        }
        catch (CryptographicException)
        {
            throw SavedFiles.Invalid(Option, file, "contains a damaged certificate. Copy the file of the server's authority again");
        }
        return authorities.Count > 0
            ? authorities
            : throw SavedFiles.Invalid(Option, file, "contains no certificate. Give the server's authority in PEM or DER");
    }
}
