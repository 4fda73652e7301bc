//! Describes what the image ships in addition to the server: glibc, GCC's runtime libraries and the CA certificates.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::provenance;
use crate::{
    components,
    elf::{Arch, Library},
    licenses::{self, RULE},
};

/// An upstream project whose shared libraries the image may contain.
struct Project {
    name: &'static str,
    /// File name prefixes.
    libraries: &'static [&'static str],
    license: &'static str,
    /// These are checked in, because packages often only refer to them.
    texts: &'static [&'static str],
    upstream: &'static str,
    feedstock: &'static str,
}

const GLIBC: Project = Project {
    name: "glibc",
    libraries: &[
        "ld-linux",
        "libc.so",
        "libdl.so",
        "libm.so",
        "libmvec.so",
        "libnss_dns.so",
        "libnss_files.so",
        "libpthread.so",
        "libresolv.so",
        "librt.so",
        "libutil.so",
    ],
    license: "LGPL-2.1-or-later",
    texts: &[include_str!("../../licenses/LGPL-2.1.txt")],
    upstream: "https://ftp.gnu.org/gnu/glibc/",
    feedstock: "linux-sysroot-feedstock",
};

const LIBGCC: Project = Project {
    name: "libgcc",
    libraries: &["libgcc_s.so"],
    license: "GPL-3.0-or-later WITH GCC-exception-3.1",
    texts: &[
        include_str!("../../licenses/GPL-3.0.txt"),
        include_str!("../../licenses/GCC-exception-3.1.txt"),
    ],
    upstream: "https://ftp.gnu.org/gnu/gcc/",
    feedstock: "ctng-compilers-feedstock",
};

/// Only needed if the compiler has no static libstdc++.
const LIBSTDCXX: Project = Project {
    name: "libstdc++",
    libraries: &["libstdc++.so"],
    ..LIBGCC
};

/// The crate that provides Mozilla's CA certificates.
const CERTIFICATES: &str = "webpki-root-certs";

/// A third-party package in the image.
#[derive(Debug)]
pub(super) struct ThirdParty {
    name: &'static str,
    /// The CycloneDX component type.
    kind: &'static str,
    version: String,
    license: String,
    purl: String,
    /// URLs of the source code.
    sources: Vec<String>,
    /// License texts and copyright notices.
    texts: Vec<String>,
}

/// Returns the packages that provide these libraries and the CA certificates.
pub(super) fn list(
    root: &Path,
    arch: Arch,
    libraries: &BTreeMap<String, Library>,
) -> Result<Vec<ThirdParty>> {
    let mut packages = vec![ThirdParty::certificates(root, arch)?];
    for (name, library) in libraries {
        let package = ThirdParty::library(name, &library.path)?;
        if packages.iter().all(|it| it.id() != package.id()) {
            packages.push(package);
        }
    }
    Ok(packages)
}

impl ThirdParty {
    fn library(name: &str, path: &Path) -> Result<Self> {
        let project = [GLIBC, LIBGCC, LIBSTDCXX]
            .into_iter()
            .find(|project| project.libraries.iter().any(|it| name.starts_with(it)))
            .with_context(|| {
                format!(
                    "the binary needs {name}, whose license is unknown; add it to {}",
                    file!()
                )
            })?;
        let mut this = Self {
            name: project.name,
            kind: "library",
            version: "unknown".to_owned(),
            license: project.license.to_owned(),
            purl: format!("pkg:generic/{}", project.name.replace('+', "%2B")),
            sources: vec![project.upstream.to_owned()],
            texts: project.texts.iter().map(ToString::to_string).collect(),
        };
        let Some(package) = provenance::owner(path, project.feedstock)? else {
            eprintln!(
                "warning: cannot record the version and source package of {}; to distribute the image, build it on Debian or Ubuntu",
                path.display()
            );
            return Ok(this);
        };
        (this.version, this.purl) = (package.version, package.purl);
        this.sources.insert(0, package.source);
        for notice in package.notices {
            let text = fs::read(&notice).with_context(|| {
                format!("cannot read {}; reinstall its package", notice.display())
            })?;
            this.texts.push(String::from_utf8_lossy(&text).into_owned());
        }
        Ok(this)
    }

    fn certificates(root: &Path, arch: Arch) -> Result<Self> {
        let package = components::named(root, arch, CERTIFICATES)?;
        let texts = licenses::files(&package.sources)?;
        ensure!(!texts.is_empty(), "{CERTIFICATES} has no license file");
        Ok(Self {
            name: CERTIFICATES,
            kind: "data",
            sources: vec![
                format!(
                    "https://crates.io/crates/{CERTIFICATES}/{}",
                    package.version
                ),
                "https://www.ccadb.org/".to_owned(),
            ],
            version: package.version,
            license: package.license,
            purl: package.purl,
            texts,
        })
    }

    fn id(&self) -> String {
        format!("{}:{}", self.name, self.purl)
    }

    /// Returns the package's section of the image's copyright file.
    pub(super) fn notice(&self) -> String {
        format!(
            "{RULE}The container image also includes {} {}\nLicense: {}\nPackage: {}\nSource: {}\n\n{}\n",
            self.name,
            self.version,
            self.license,
            self.purl,
            self.sources.join("\nSource: "),
            self.texts.join("\n\n").trim_end()
        )
    }

    /// Returns the package as a CycloneDX component.
    pub(super) fn sbom_entry(&self) -> Value {
        let reference = |url| json!({ "type": "distribution", "url": url, "comment": "Source" });
        json!({
            "type": self.kind,
            "bom-ref": self.id(),
            "name": self.name,
            "version": self.version,
            "purl": self.purl,
            "licenses": [{ "expression": self.license }],
            "externalReferences": Vec::from_iter(self.sources.iter().map(reference)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn library_without_a_package_still_gets_its_license_and_upstream_source() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let notice = ThirdParty::library("libgcc_s.so.1", file.path())
            .unwrap()
            .notice();
        for part in [
            "libgcc unknown",
            "GNU GENERAL PUBLIC LICENSE",
            "GCC RUNTIME LIBRARY EXCEPTION",
            LIBGCC.upstream,
        ] {
            assert!(notice.contains(part), "{part}");
        }
    }

    #[test]
    fn library_with_an_unknown_license_is_rejected() {
        let error = ThirdParty::library("libcrypto.so.3", Path::new("")).unwrap_err();
        assert!(
            error
                .to_string()
                .contains("libcrypto.so.3, whose license is unknown")
        );
    }
}
