//! Installs a published release as its users do. The Debian package starts a service, so this needs a disposable machine.

use anyhow::Result;

use super::{
    names::{self, NUGET_PACKAGES, VERSION},
    publish::gh_release,
    scratch, write,
};
use crate::{
    checks::{self, Installed},
    dist::{self, CHECKSUMS},
    elf::Arch,
    steps::{Runner, Step},
};

/// nuget.org scans and indexes a package before it serves it, which may take half an hour.
const NUGET_ATTEMPTS: u32 = 45;

/// Runs the README's program with the server of the archive, of the Debian package and of the image.
pub(super) fn server(runner: &Runner, arch: Arch) -> Result<()> {
    let dir = scratch(runner.root())?;
    let files = dist::Names::of(arch);
    let unpacked = dir.join(&files.stem).join("bin/longhaul");
    let mut steps = vec![
        gh_release("download").args(["--dir"]).path(&dir),
        Step::new("sha256sum", &["--check", "--strict", "--quiet", CHECKSUMS]).in_dir(&dir),
        Step::new("tar", &["--extract", "--file", &files.tarball]).in_dir(&dir),
    ];
    steps.extend(checks::of_server(Installed::Program(
        &unpacked.to_string_lossy(),
    )));
    steps.extend([
        Step::new("sudo", &["apt-get", "install", "--yes"]).path(&dir.join(&files.deb)),
        Step::new("longhaul", &["cluster", "wait"]),
    ]);
    steps.extend(checks::of_server(Installed::Program("longhaul")));
    steps.extend(checks::of_server(Installed::Image(&names::image())));
    runner.run(&steps)
}

/// Renders the chart, and builds new projects with the crates and the NuGet packages.
pub(super) fn libraries(runner: &Runner) -> Result<()> {
    let dir = scratch(runner.root())?;
    write(&dir.join("Cargo.toml"), rust_project())?;
    write(&dir.join("lib.rs"), "pub use longhaul::Program;\n")?;
    write(&dir.join("user.csproj"), dotnet_project())?;
    let chart = format!("{}/longhaul", names::charts());
    runner.run(&[
        Step::new("helm", &["template", "longhaul", &chart])
            .args(["--version", VERSION])
            .expecting(&format!("image: {}\n", names::image())),
        Step::new("cargo", &["check"]).in_dir(&dir),
        Step::new("dotnet", &["restore", "--no-http-cache"])
            .in_dir(&dir)
            .attempts(NUGET_ATTEMPTS),
        Step::new("dotnet", &["build", "--no-restore"]).in_dir(&dir),
    ])
}

fn rust_project() -> String {
    format!(
        r#"[workspace]

[package]
name = "user"
edition = "2024"

[lib]
path = "lib.rs"

[dependencies]
longhaul = "={VERSION}"
"#
    )
}

fn dotnet_project() -> String {
    let references = NUGET_PACKAGES
        .map(|name| format!(r#"<PackageReference Include="{name}" Version="[{VERSION}]" />"#))
        .concat();
    format!(
        r#"<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup><TargetFramework>net10.0</TargetFramework></PropertyGroup>
  <ItemGroup>{references}</ItemGroup>
</Project>
"#
    )
}
