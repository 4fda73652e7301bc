using System.Reflection;
using Longhaul.DurableFunctions;
using Longhaul.DurableTask;

namespace Longhaul;

/// <summary>The packages have to load with what the Functions host has: .NET 8, and the lowest versions that they declare.</summary>
public class HostAssemblies
{
    static readonly Assembly[] Ours = [typeof(LonghaulOptions).Assembly, typeof(LonghaulStartup).Assembly];

    [Fact]
    public void The_scenarios_run_on_the_runtime_of_the_host() => Assert.Equal(8, Environment.Version.Major);

    /// <summary>A newer library in the scenarios would hide an assembly that needs more than its package declares.</summary>
    [Theory]
    [InlineData("Azure.Core", "1.50.0")]
    [InlineData("Azure.Identity", "1.17.1")]
    [InlineData("Microsoft.Azure.WebJobs.Extensions.DurableTask", "3.19.0")]
    public void The_scenarios_have_the_libraries_that_the_extension_brings(string name, string version) => Assert.Equal(
        version, Assembly.Load(name).GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion.Split('+')[0]);

    /// <summary>
    /// The host brings version 8 of these libraries, and the build of an app removes its own copies. The scenarios have newer ones,
    /// because the SDK for isolated apps runs in their process. A version that the extension itself refers to is no further need.
    /// </summary>
    [Fact]
    public void The_packages_need_no_newer_libraries_of_dotnet_than_the_host_and_the_extension()
    {
        var ofExtension = typeof(DurableTaskExtension).Assembly.GetReferencedAssemblies().Select(name => name.FullName).ToList();
        var references = Ours.SelectMany(assembly => assembly.GetReferencedAssemblies())
            .Where(name => name.Name!.Split('.') is ["System", ..] or ["Microsoft", "Extensions", ..]);
        Assert.All(references, name => Assert.True(name.Version!.Major <= 8 || ofExtension.Contains(name.FullName), $"{name}"));
    }
}
