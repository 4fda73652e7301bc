//! Finds the package that installed a shared library: a conda-forge package for cross builds, and a Debian or Ubuntu package for
//! native builds.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use serde_json::Value;

/// An installed package.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Package {
    pub(super) version: String,
    /// The package URL, which identifies the exact build.
    pub(super) purl: String,
    /// The URL of the packager's sources or build recipe.
    pub(super) source: String,
    /// Files with copyright notices.
    pub(super) notices: Vec<PathBuf>,
}

/// Returns the package that owns `library`, if a supported package manager installed it. `feedstock` names the repository with
/// conda-forge's recipe.
pub(super) fn owner(library: &Path, feedstock: &str) -> Result<Option<Package>> {
    let library = fs::canonicalize(library).with_context(|| library.display().to_string())?;
    Ok(conda_owner(&library, feedstock)?.or_else(|| dpkg_owner(&library)))
}

fn conda_owner(library: &Path, feedstock: &str) -> Result<Option<Package>> {
    let Some(prefix) = library
        .ancestors()
        .find(|dir| dir.join("conda-meta").is_dir())
    else {
        return Ok(None);
    };
    for entry in fs::read_dir(prefix.join("conda-meta"))? {
        let path = entry?.path();
        if path.extension().is_none_or(|it| it != "json") {
            continue;
        }
        let record: Value = serde_json::from_slice(&fs::read(&path)?)
            .with_context(|| format!("cannot parse {}", path.display()))?;
        let [name, version, build, subdir, channel] =
            ["name", "version", "build", "subdir", "channel"]
                .map(|key| record[key].as_str().unwrap_or_default());
        let files = record["files"].as_array().into_iter().flatten();
        let files: Vec<&str> = files.filter_map(Value::as_str).collect();
        if channel.contains("conda-forge") && files.iter().any(|it| prefix.join(it) == library) {
            let notices = files.iter().filter(|it| it.contains("share/licenses/"));
            return Ok(Some(Package {
                version: version.to_owned(),
                purl: format!(
                    "pkg:conda/{name}@{version}?build={build}&channel=conda-forge&subdir={subdir}"
                ),
                source: format!("https://github.com/conda-forge/{feedstock}"),
                notices: notices.map(|it| prefix.join(it)).collect(),
            }));
        }
    }
    Ok(None)
}

const DPKG_FORMAT: &str =
    "--showformat=${Package} ${Version} ${Architecture} ${source:Package} ${source:Version}";

fn dpkg_owner(library: &Path) -> Option<Package> {
    // Search by file name, because dpkg may have recorded the path under either /lib or /usr/lib.
    let matches = dpkg_query(&["--search", &format!("*/{}", library.file_name()?.display())])?;
    let fields = dpkg_query(&["--show", DPKG_FORMAT, matching_package(&matches, library)?])?;
    deb_package(&fields, &fs::read_to_string("/etc/os-release").ok()?)
}

fn dpkg_query(args: &[&str]) -> Option<String> {
    let output = Command::new("dpkg-query").args(args).output().ok()?;
    String::from_utf8(output.stdout)
        .ok()
        .filter(|_| output.status.success())
}

/// Picks the owner of `library` from the output of `dpkg-query --search`, which also lists diversions and other architectures.
fn matching_package<'a>(matches: &'a str, library: &Path) -> Option<&'a str> {
    matches.lines().find_map(|line| {
        let (package, path) = line.split_once(": ")?;
        (!package.contains(' ') && fs::canonicalize(path).ok()? == library).then_some(package)
    })
}

/// Parses a line in [`DPKG_FORMAT`].
fn deb_package(fields: &str, os_release: &str) -> Option<Package> {
    let [name, version, arch, source, source_version] = Vec::from_iter(fields.split(' '))[..]
    else {
        return None;
    };
    let setting = |key| {
        let value = os_release.lines().find_map(|line| line.strip_prefix(key));
        value.map(|it| it.trim_matches('"'))
    };
    let distro = setting("ID=")?;
    let archive = match distro {
        "debian" => "https://snapshot.debian.org/package",
        "ubuntu" => "https://launchpad.net/ubuntu/+source",
        _ => return None,
    };
    let release = setting("VERSION_ID=").unwrap_or("unstable");
    let encode = |version: &str| version.replace('+', "%2B");
    Some(Package {
        version: version.to_owned(),
        purl: format!(
            "pkg:deb/{distro}/{name}@{}?arch={arch}&distro={distro}-{release}&upstream={source}",
            encode(version)
        ),
        source: format!("{archive}/{source}/{}/", encode(source_version)),
        notices: vec![format!("/usr/share/doc/{name}/copyright").into()],
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use serde_json::json;

    use super::*;

    #[test]
    fn cross_build_reports_the_targets_conda_package_and_not_the_hosts() {
        let dir = tempfile::tempdir().unwrap();
        let prefix = dir.path().canonicalize().unwrap();
        fs::create_dir(prefix.join("conda-meta")).unwrap();
        fs::write(prefix.join("conda-meta/history"), "not JSON").unwrap();
        for (name, version) in [("host", "2.34"), ("target", "2.28")] {
            let library = format!("libc-{version}.so");
            fs::write(prefix.join(&library), "").unwrap();
            let record = json!({
                "name": name, "version": version, "build": "h1_9", "subdir": "noarch", "channel": "conda-forge",
                "files": [library, "usr/share/licenses/glibc/LICENSES"],
            });
            fs::write(
                prefix.join(format!("conda-meta/{name}.json")),
                record.to_string(),
            )
            .unwrap();
        }
        symlink("libc-2.28.so", prefix.join("libc.so.6")).unwrap();
        let expected = Package {
            version: "2.28".into(),
            purl: "pkg:conda/target@2.28?build=h1_9&channel=conda-forge&subdir=noarch".into(),
            source: "https://github.com/conda-forge/recipe".into(),
            notices: vec![prefix.join("usr/share/licenses/glibc/LICENSES")],
        };
        assert_eq!(
            owner(&prefix.join("libc.so.6"), "recipe").unwrap(),
            Some(expected)
        );
    }

    #[test]
    fn dpkg_search_follows_symlinks_and_ignores_diversions() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        for name in ["real", "other"] {
            fs::write(root.join(name), "").unwrap();
        }
        symlink("real", root.join("link")).unwrap();
        let matches = format!(
            "diversion by libc6 from: {0}/link\nlibc6-i386: {0}/other\nlibc6:amd64: {0}/link\n",
            root.display()
        );
        assert_eq!(
            matching_package(&matches, &root.join("real")),
            Some("libc6:amd64")
        );
    }

    #[test]
    fn deb_packages_link_to_the_exact_source_version() {
        let source =
            |os| deb_package("libc6 2.36-9+u1+b1 amd64 glibc 2.36-9+u1", os).map(|it| it.source);
        assert_eq!(
            source("VERSION_ID=\"12\"\nID=debian\n").unwrap(),
            "https://snapshot.debian.org/package/glibc/2.36-9%2Bu1/"
        );
        assert_eq!(
            source("ID_LIKE=debian\nID=ubuntu\n").unwrap(),
            "https://launchpad.net/ubuntu/+source/glibc/2.36-9%2Bu1/"
        );
        assert_eq!(source("ID=other\n"), None);
    }
}
