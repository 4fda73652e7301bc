//! The parts of a release, and their addresses. These follow from `version` and `repository` of the workspace.

use crate::{dist, elf::Arch};

pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");
pub(super) const TAG: &str = concat!("v", env!("CARGO_PKG_VERSION"));
pub(super) const REPOSITORY: &str = env!("CARGO_PKG_REPOSITORY");

/// The registry of the image and the chart.
pub(super) const REGISTRY: &str = "ghcr.io";

pub(super) const ARCHITECTURES: [Arch; 2] = [Arch::Amd64, Arch::Arm64];

/// The published crates, each after those that it depends on.
pub(crate) const CRATES: [&str; 3] = ["longhaul-contract", "longhaul-client", "longhaul"];

pub(super) const NUGET_PACKAGES: [&str; 3] = [
    "Longhaul.DurableTask",
    "Longhaul.DurableFunctions",
    "Longhaul.DurableFunctions.Worker",
];

/// Returns the name of the image without a tag, such as `ghcr.io/owner/name`.
pub(super) fn image_repository() -> String {
    let path = REPOSITORY.trim_start_matches("https://github.com/");
    format!("{REGISTRY}/{}", path.to_lowercase())
}

/// Returns the name of this version's image.
pub(super) fn image() -> String {
    format!("{}:{VERSION}", image_repository())
}

/// Returns the address below which Helm stores the chart, such as `oci://ghcr.io/owner/charts`.
pub(super) fn charts() -> String {
    let image = image_repository();
    let (owner, _) = image.rsplit_once('/').expect("it has a registry");
    format!("oci://{owner}/charts")
}

pub(super) fn chart_file() -> String {
    format!("longhaul-{VERSION}.tgz")
}

pub(super) fn nuget_file(package: &str) -> String {
    format!("{package}.{VERSION}.nupkg")
}

/// Returns the path of an image in the directory of a release. Only the registry gets it.
pub(super) fn image_file(arch: Arch) -> String {
    format!("images/{}.tar", arch.name())
}

/// Returns the files of the release's page, without the checksums.
pub(super) fn assets() -> Vec<String> {
    let servers = ARCHITECTURES.into_iter().flat_map(|arch| {
        let names = dist::Names::of(arch);
        [names.tarball, names.deb, names.sbom]
    });
    let libraries = NUGET_PACKAGES.map(nuget_file);
    servers.chain(libraries).chain([chart_file()]).collect()
}
