using System.Reflection;
using Microsoft.Azure.Functions.Worker.Extensions.Abstractions;
using Microsoft.Azure.WebJobs.Hosting;

namespace Longhaul;

public class WorkerPackage
{
    /// <summary>
    /// When an isolated app is built, the SDK of Functions reads an attribute of each package, and adds the package that it names to the
    /// app's extensions for the host.
    /// </summary>
    [Fact]
    public void It_names_the_extension_of_the_host_in_the_same_version()
    {
        var attribute = Assembly.Load("Longhaul.DurableFunctions.Worker").GetCustomAttribute<ExtensionInformationAttribute>();
        var extension = Assembly.Load(attribute!.ExtensionPackage);
        var version = extension.GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion;
        Assert.Equal(version.Split('+')[0], attribute.ExtensionVersion);
        // No function has a binding of this package, so that it has to be added without one.
        Assert.True(attribute.EnableImplicitRegistration);
        Assert.NotNull(extension.GetCustomAttribute<WebJobsStartupAttribute>());
    }

    /// <summary>The build of an app fails if its packages name an older extension for Durable Functions than ours needs.</summary>
    [Fact]
    public void It_brings_a_package_that_names_the_needed_extension_for_Durable_Functions()
    {
        var named = Assembly.Load("Microsoft.Azure.Functions.Worker.Extensions.DurableTask")
            .GetCustomAttribute<ExtensionInformationAttribute>()!;
        var needed = typeof(DurableTaskExtension).Assembly;
        var version = needed.GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion;
        Assert.Equal((needed.GetName().Name, version.Split('+')[0]), (named.ExtensionPackage, named.ExtensionVersion));
    }
}
