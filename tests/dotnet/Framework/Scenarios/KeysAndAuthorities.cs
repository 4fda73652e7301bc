using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Grpc.Core;
using Microsoft.Extensions.Logging;

namespace Longhaul.Scenarios;

/// <summary>Programs that take a key and an authority from their own settings, without environment variables.</summary>
public sealed class KeysAndAuthorities(SecuredServer server) : IClassFixture<SecuredServer>
{
    string Trusting => $"Endpoint={server.Endpoint};CaFile={server.CaFile}";

    static LonghaulOrchestrationService Service(string connection) => new(LonghaulOptions.FromConnectionString(connection));

    static async Task Connect(string connection)
    {
        using var service = Service(connection);
        await service.CreateIfNotExistsAsync();
    }

    static async Task<bool> IsAccepted(LonghaulOrchestrationService service)
    {
        try
        {
            await service.CreateIfNotExistsAsync();
            return true;
        }
        catch (RpcException error) when (error.StatusCode == StatusCode.Unauthenticated)
        {
            return false;
        }
    }

    static void Greeting(Tasks tasks) => tasks
        .Activity<string, string>("greet", to => $"Hello {to}!")
        .Orchestration<string, string>("welcome", (context, to) => context.ScheduleTask<string>("greet", "", to));

    static string AnotherAuthority()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=another authority", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority());
        using var certificate = request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(1));
        return certificate.ExportCertificatePem() + "\n";
    }

    [Theory, InlineData(""), InlineData("Authentication=None")]
    public async Task The_connection_string_has_the_key_and_the_authority(string more)
    {
        await using var hub = new Hub($"{Trusting};TaskHub={Guid.NewGuid():N};Key={server.Key};{more}");
        await hub.Worker(Greeting);

        Assert.Equal("Hello Ada!", await hub.Run<string>("welcome", "Ada"));
    }

    [Fact]
    public async Task Options_take_precedence_over_the_connection_string()
    {
        using var service = new LonghaulOrchestrationService(new LonghaulOptions
        {
            ConnectionString = $"Endpoint={server.Endpoint};Key=old;CaFile={server.Save(AnotherAuthority())}",
            KeyFile = server.Save(server.Key),
            CaFile = server.CaFile,
        });

        Assert.True(await IsAccepted(service));
    }

    [Fact]
    public async Task A_missing_or_unknown_key_is_refused()
    {
        using var without = Service(Trusting);
        Assert.False(await IsAccepted(without));

        var unknown = await Server.Run("key", "create", "unknown", "--role", "admin", "--offline");
        var error = await Assert.ThrowsAsync<RpcException>(() => Connect($"{Trusting};Key={unknown}"));
        Assert.Contains("unknown API key", error.Message);
    }

    [Theory]
    [InlineData("utf-8", false)]
    [InlineData("utf-8", true)]
    [InlineData("utf-16", true)]
    [InlineData("utf-16BE", true)]
    public async Task Files_can_have_other_encodings_line_ends_and_indentation(string name, bool withMark)
    {
        var encoding = Encoding.GetEncoding(name);
        string Save(string text) =>
            server.Save([.. withMark ? encoding.GetPreamble() : [], .. encoding.GetBytes($"  {text}\n".Replace("\n", " \r\n\t  "))]);

        await Connect($"Endpoint={server.Endpoint};KeyFile={Save(server.Key)};CaFile={Save(File.ReadAllText(server.CaFile))}");
    }

    [Theory]
    [InlineData("utf-16")]
    [InlineData("utf-16BE")]
    public async Task UTF_16_without_a_byte_order_mark_is_rejected_with_advice(string name)
    {
        string Save(string text) => server.Save(Encoding.GetEncoding(name).GetBytes(text));

        foreach (var files in new[] { $"KeyFile={Save(server.Key)};CaFile={server.CaFile}", $"Key={server.Key};CaFile={Save(File.ReadAllText(server.CaFile))}" })
        {
            var error = await Assert.ThrowsAsync<ArgumentException>(() => Connect($"Endpoint={server.Endpoint};{files}"));
            Assert.Contains("without a byte order mark. Save it as UTF-8", error.Message);
        }
    }

    [Fact]
    public async Task The_authority_can_be_DER_or_one_of_several()
    {
        var pem = File.ReadAllText(server.CaFile);
        using var authority = X509Certificate2.CreateFromPem(pem);

        await Connect($"Endpoint={server.Endpoint};Key={server.Key};CaFile={server.Save(authority.RawData)}");
        await Connect($"Endpoint={server.Endpoint};Key={server.Key};CaFile={server.Save($"\uFEFF{AnotherAuthority()}\uFEFF{pem}")}");
    }

    [Fact]
    public async Task A_server_of_another_authority_is_refused_until_the_file_has_it()
    {
        var file = server.Save(AnotherAuthority());
        using var service = Service($"Endpoint={server.Endpoint};Key={server.Key};CaFile={file}");

        var error = await Assert.ThrowsAsync<RpcException>(service.CreateIfNotExistsAsync);
        Assert.Contains($"is not valid under the authorities in {file}", error.Status.Detail);

        File.AppendAllText(file, File.ReadAllText(server.CaFile));
        Assert.True(await IsAccepted(service));
    }

    [Fact]
    public async Task A_certificate_for_another_name_is_refused()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddDnsName("other.example");
        var request = new CertificateRequest("CN=other.example", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(names.Build());
        using var certificate = request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(90));
        var (file, keyFile) = (server.Save(certificate.ExportCertificatePem()), server.Save(key.ExportPkcs8PrivateKeyPem()));
        await using var other = await Server.Start(
            "--config", server.Save($"[listen]\ntls = {{ certificate = \"{file}\", key = \"{keyFile}\", plaintext = true }}\n"));

        var error = await Assert.ThrowsAsync<RpcException>(() => Connect($"Endpoint=localhost:{other.Address.Port};CaFile={file}"));

        Assert.Contains("has no certificate for localhost", error.Status.Detail);
    }

    [Fact]
    public async Task The_authority_of_one_connection_is_not_trusted_by_others()
    {
        await Connect($"{Trusting};Key={server.Key}");

        var error = await Assert.ThrowsAsync<RpcException>(() => Connect($"Endpoint={server.Endpoint};Key={server.Key}"));

        Assert.Contains("certificate", error.Status.Detail);
    }

    [Fact]
    public async Task A_worker_continues_with_a_new_key_in_its_file()
    {
        var file = server.Save(await server.Run("key", "create", "first", "--role", "contributor"));
        await using var hub = new Hub($"{Trusting};TaskHub=default;KeyFile={file}");
        await hub.Worker(Greeting);
        Assert.Equal("Hello Ada!", await hub.Run<string>("welcome", "Ada"));

        await server.Run("key", "revoke", "first");
        await Waiting.Until("the first key is refused", async () => !await IsAccepted(hub.Service));
        File.WriteAllText(file, await server.Run("key", "create", "second", "--role", "contributor"));

        await Waiting.Until("the second key is used", () => IsAccepted(hub.Service));
        Assert.Equal("Hello Bob!", await hub.Run<string>("welcome", "Bob"));
    }

    [Fact]
    public async Task The_last_key_is_used_while_its_file_is_empty()
    {
        var file = server.Save(server.Key);
        var log = new Log();
        using var service = new LonghaulOrchestrationService(LonghaulOptions.FromConnectionString($"{Trusting};KeyFile={file}"), log);

        File.WriteAllText(file, "");

        await Waiting.Until("the file is read again", async () =>
        {
            Assert.True(await IsAccepted(service));
            return !log.Lines.IsEmpty;
        });
        Assert.Contains($"{file}, does not contain a key", Assert.Single(log.Lines));
    }

    [Theory]
    [InlineData("Key=a key", "", "is not a key")]
    [InlineData("Key=KEY;KeyFile=FILE", "KEY", "Both Key and KeyFile")]
    [InlineData("KeyFile=FILE", "", "does not contain a key")]
    [InlineData("KeyFile=FILE", "KEY\nKEY\n", "does not contain a key")]
    [InlineData("KeyFile=FILE.missing", "", "there is no such file")]
    [InlineData("KeyFile=/", "", "it is a directory")]
    [InlineData("KeyFile=KEY", "", "there is no such file")]
    [InlineData("Authentication=KEY", "", "add Key=")]
    [InlineData("CaFile=FILE", "KEY", "contains no certificate")]
    [InlineData("CaFile=FILE", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", "contains a damaged certificate")]
    [InlineData("CaFile=FILE.missing", "", "there is no such file")]
    [InlineData("CaFile=FILE;Endpoint=http://localhost:8080", "", "has no effect without TLS")]
    public void An_unusable_setting_is_explained_without_the_key(string parts, string content, string reason)
    {
        var file = server.Save(content.Replace("KEY", server.Key));

        var error = Assert.Throws<ArgumentException>(() =>
            Service($"Endpoint={server.Endpoint};{parts.Replace("FILE", file).Replace("KEY", server.Key)}"));

        Assert.Contains(reason, error.Message);
        Assert.DoesNotContain(server.Key[^16..], $"{error}");
    }

    sealed class Log : ILoggerFactory, ILogger
    {
        public ConcurrentQueue<string> Lines { get; } = new();

        void ILogger.Log<T>(LogLevel level, EventId id, T state, Exception? error, Func<T, Exception?, string> format) =>
            Lines.Enqueue(format(state, error));

        public bool IsEnabled(LogLevel level) => true;

        public IDisposable? BeginScope<T>(T state) where T : notnull => null;

        public ILogger CreateLogger(string category) => this;

        public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

        public void Dispose() => Lines.Clear();
    }
}
