//! Lists the libraries whose code is in the server's binary.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::{
    build_env::{self, SERVER_PACKAGE},
    elf::Arch,
    toolchain,
};

/// A library with the licence under which it is used.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Component {
    pub(crate) name: String,
    pub(crate) version: String,
    /// An SPDX expression.
    pub(crate) license: String,
    /// Package URL, by which tools look for known vulnerabilities.
    pub(crate) purl: String,
    /// Directory with the sources, in which the texts of the licence are.
    pub(crate) sources: PathBuf,
}

/// A library in C or C++ that a crate compiles. Its version follows the plus sign in the version of the crate.
struct Native {
    package: &'static str,
    name: &'static str,
    license: &'static str,
    repository: &'static str,
    /// Precedes the version in the tags of the repository.
    tag: &'static str,
    /// Directory of the crate that has the library's sources.
    sources: &'static str,
}

const NATIVE: [Native; 4] = [
    Native {
        package: "librocksdb-sys",
        name: "rocksdb",
        license: "Apache-2.0",
        repository: "facebook/rocksdb",
        tag: "v",
        sources: "rocksdb",
    },
    Native {
        package: "lz4-sys",
        name: "lz4",
        license: "BSD-2-Clause",
        repository: "lz4/lz4",
        tag: "v",
        sources: "liblz4",
    },
    Native {
        package: "zstd-sys",
        name: "zstd",
        license: "BSD-3-Clause",
        repository: "facebook/zstd",
        tag: "v",
        sources: "zstd",
    },
    Native {
        package: "tikv-jemalloc-sys",
        name: "jemalloc",
        license: "BSD-2-Clause",
        repository: "jemalloc/jemalloc",
        tag: "",
        sources: "jemalloc",
    },
];

/// The workspace that names the published crate with RocksDB's sources.
const ROCKSDB_SOURCES: &str = "crates/rocksdb/sources/Cargo.toml";

/// Returns the components of the binary for `arch`, sorted by name.
pub(crate) fn list(root: &Path, arch: Arch) -> Result<Vec<Component>> {
    let target = toolchain::target(arch);
    let linked = linked(root, &target)?;
    let mut packages = packages(&root.join("Cargo.toml"), &target)?;
    packages.extend(packages_of_rocksdb(root, &target)?);
    let mut components = Vec::new();
    for package in &packages {
        let text = |key: &str| package[key].as_str().unwrap_or_default();
        let (name, version) = (text("name"), text("version"));
        let is_published = !package["source"].is_null();
        let is_linked = linked.contains(&format!("{name} v{version}")) || is_rocksdb(name);
        if !is_published || !is_linked {
            continue;
        }
        let component = of_crate(package);
        components.extend(native(name, version, &component.sources));
        components.push(component);
    }
    components.extend(of_dashboard(root)?);
    components.sort();
    components.dedup();
    Ok(components)
}

/// Returns a dependency of the workspace, whether or not the server links it.
pub(crate) fn named(root: &Path, arch: Arch, name: &str) -> Result<Component> {
    let packages = packages(&root.join("Cargo.toml"), &toolchain::target(arch))?;
    let found = Vec::from_iter(packages.iter().filter(|it| it["name"] == name));
    ensure!(
        found.len() == 1,
        "expected exactly one version of {name} in Cargo.lock"
    );
    Ok(of_crate(found[0]))
}

/// Converts a package from `cargo metadata`.
fn of_crate(package: &Value) -> Component {
    let text = |key: &str| package[key].as_str().unwrap_or_default();
    let (name, version) = (text("name"), text("version"));
    let manifest = Path::new(text("manifest_path"));
    Component {
        name: name.to_owned(),
        version: version.to_owned(),
        // Some crates separate alternatives by a slash, as cargo once did.
        license: text("license").replace('/', " OR "),
        purl: format!("pkg:cargo/{name}@{}", version.replace('+', "%2B")),
        sources: manifest.parent().unwrap_or(manifest).to_owned(),
    }
}

fn is_rocksdb(package: &str) -> bool {
    package == NATIVE[0].package
}

/// Returns names and versions of the packages that are linked into the server, such as `bytes v1.0.0`. Those that only its
/// build or its tests use are left out.
fn linked(root: &Path, target: &str) -> Result<BTreeSet<String>> {
    let mut cargo = Command::new(build_env::cargo());
    cargo.current_dir(root).args([
        "tree",
        "--locked",
        "--package",
        SERVER_PACKAGE,
        "--edges",
        "normal,no-proc-macro",
        "--target",
        target,
        "--prefix",
        "none",
    ]);
    let tree = output(&mut cargo)?;
    let names = tree.lines().map(|line| {
        let mut words = line.split(' ');
        let (name, version) = (words.next(), words.next());
        format!(
            "{} {}",
            name.unwrap_or_default(),
            version.unwrap_or_default()
        )
    });
    Ok(names.collect())
}

/// Returns all packages of a workspace and its dependencies, as `cargo metadata` describes them.
fn packages(manifest: &Path, target: &str) -> Result<Vec<Value>> {
    let mut cargo = Command::new(build_env::cargo());
    cargo
        .args(["metadata", "--locked", "--format-version", "1"])
        .args(["--filter-platform", target])
        .arg("--manifest-path")
        .arg(manifest);
    let metadata: Value = serde_json::from_str(&output(&mut cargo)?)?;
    let packages = metadata["packages"].as_array();
    Ok(packages
        .context("cargo metadata lists no packages")?
        .clone())
}

/// Returns the published crate with RocksDB's sources.
fn packages_of_rocksdb(root: &Path, target: &str) -> Result<Vec<Value>> {
    let packages = packages(&root.join(ROCKSDB_SOURCES), target)?;
    let rocksdb = packages
        .into_iter()
        .filter(|package| package["name"].as_str().is_some_and(is_rocksdb));
    Ok(rocksdb.collect())
}

fn output(command: &mut Command) -> Result<String> {
    let output = command.output().context("cannot run cargo")?;
    ensure!(
        output.status.success(),
        "cargo cannot list the dependencies: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(String::from_utf8(output.stdout)?)
}

/// Returns the library that a crate contains, if it is one of [`NATIVE`].
fn native(package: &str, version: &str, sources: &Path) -> Option<Component> {
    let native = NATIVE.iter().find(|native| native.package == package)?;
    let (_, version) = version.split_once('+')?;
    let version = version.trim_start_matches(native.name);
    let version = version.trim_start_matches(['.', '-']);
    let version = version.split('-').next().unwrap_or_default();
    Some(Component {
        name: native.name.to_owned(),
        version: version.to_owned(),
        license: native.license.to_owned(),
        purl: format!("pkg:github/{}@{}{version}", native.repository, native.tag),
        sources: sources.join(native.sources),
    })
}

/// Returns the packages of the dashboard's pages, which are in the binary, too, if they were built.
fn of_dashboard(root: &Path) -> Result<Vec<Component>> {
    let ui = root.join("ui");
    if !ui.join("dist/index.html").exists() {
        return Ok(vec![]);
    }
    ensure!(
        ui.join("node_modules").exists(),
        "the licences of the dashboard's packages are missing; run ui/build.sh"
    );
    let lock = fs::read_to_string(ui.join("package-lock.json"))?;
    let lock: Value = serde_json::from_str(&lock).context("ui/package-lock.json")?;
    let packages: BTreeMap<String, Value> = serde_json::from_value(lock["packages"].clone())?;
    let used = packages.into_iter().filter(|(path, package)| {
        // Declarations of types leave no code in the pages.
        let has_code = !path.is_empty() && !path.contains("/@types/");
        has_code && ["dev", "optional"].iter().all(|it| package[*it].is_null())
    });
    let components = used.map(|(path, package)| {
        let name = path.rsplit("node_modules/").next().unwrap_or(&path);
        let version = package["version"].as_str().unwrap_or_default();
        Component {
            name: name.to_owned(),
            version: version.to_owned(),
            license: package["license"].as_str().unwrap_or_default().to_owned(),
            purl: format!("pkg:npm/{}@{version}", name.replace('@', "%40")),
            sources: ui.join(&path),
        }
    });
    Ok(components.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_of_native_libraries_follow_the_plus() {
        for (package, version, expected) in [
            (
                "librocksdb-sys",
                "0.19.0+11.8.1",
                "pkg:github/facebook/rocksdb@v11.8.1",
            ),
            (
                "zstd-sys",
                "2.1.3+zstd.1.5.7",
                "pkg:github/facebook/zstd@v1.5.7",
            ),
            ("lz4-sys", "1.11.1+lz4-1.10.0", "pkg:github/lz4/lz4@v1.10.0"),
            (
                "tikv-jemalloc-sys",
                "0.7.1+5.3.1-0-g81034ce",
                "pkg:github/jemalloc/jemalloc@5.3.1",
            ),
        ] {
            let component = native(package, version, Path::new("")).expect("known");
            assert_eq!(component.purl, expected);
        }
        assert_eq!(native("bytes", "1.0.0", Path::new("")), None);
    }
}
