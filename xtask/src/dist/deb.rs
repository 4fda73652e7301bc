//! The package for Debian and Ubuntu, with the service.
//!
//! It is written here rather than by `dpkg-deb`, so that it can be built on any distribution and is the same each time.

use std::{collections::BTreeSet, fmt::Write};

use anyhow::{Result, bail};

use super::{Contents, EXECUTABLE, READABLE, VERSION};
use crate::{
    elf::{self, Requirements},
    file_tree::{self, FileTree},
};

/// `postinst` copies this file to `/etc`. As a conffile, dpkg would replace it with other defaults, and scripts could not edit it.
const CONFIGURATION: &str = "usr/share/longhaul/longhaul.toml";
const DOCUMENTATION: &str = "usr/share/doc/longhaul";

/// Names of the libraries in the package `libc6`.
const OF_GLIBC: [&str; 8] = [
    "libc",
    "libm",
    "libdl",
    "libpthread",
    "librt",
    "libresolv",
    "ld-linux-x86-64",
    "ld-linux-aarch64",
];

/// Scripts that install the service.
const SCRIPTS: [&str; 3] = ["postinst", "prerm", "postrm"];

/// Returns the version as Debian writes it: what follows a tilde precedes the release.
pub(super) fn version() -> String {
    VERSION.replace('-', "~")
}

/// Returns the package.
pub(super) fn pack(contents: &Contents) -> Result<Vec<u8>> {
    let files = files(contents)?;
    let mut control = FileTree::default();
    control.file("control", READABLE, fields(contents, files.size())?);
    for script in SCRIPTS {
        let source = contents.source(&format!("deploy/package/debian/{script}"))?;
        control.file(script, EXECUTABLE, source);
    }
    let members = [
        ("debian-binary", b"2.0\n".to_vec()),
        (
            "control.tar.gz",
            file_tree::gzip(&control.to_tar("")?, contents.compression)?,
        ),
        (
            "data.tar.gz",
            file_tree::gzip(&files.to_tar("")?, contents.compression)?,
        ),
    ];
    Ok(ar(&members))
}

fn files(contents: &Contents) -> Result<FileTree> {
    let mut files = FileTree::default();
    files.file(
        "usr/bin/longhaul",
        EXECUTABLE,
        contents.binary.content.as_slice(),
    );
    let pages = &contents.pages;
    for (page, text) in &pages.manual {
        let path = format!("usr/share/man/man1/{page}.gz");
        files.file(
            &path,
            READABLE,
            file_tree::gzip(text, contents.compression)?,
        );
    }
    for (path, text) in [
        (
            "usr/share/bash-completion/completions/longhaul",
            &pages.bash,
        ),
        ("usr/share/zsh/vendor-completions/_longhaul", &pages.zsh),
        (
            "usr/share/fish/vendor_completions.d/longhaul.fish",
            &pages.fish,
        ),
    ] {
        files.file(path, READABLE, text.as_slice());
    }
    for (path, source) in [
        (
            "usr/lib/systemd/system/longhaul.service",
            "deploy/package/longhaul.service",
        ),
        (CONFIGURATION, "deploy/package/longhaul.toml"),
        (
            &format!("{DOCUMENTATION}/default.toml"),
            "config/default.toml",
        ),
    ] {
        files.file(path, READABLE, contents.source(source)?);
    }
    files.directory("etc/longhaul", EXECUTABLE, 0);
    let copyright = contents.licenses.as_str();
    files.file(&format!("{DOCUMENTATION}/copyright"), READABLE, copyright);
    Ok(files)
}

/// Returns the file `control`, which describes the package.
fn fields(contents: &Contents, size: u64) -> Result<String> {
    let depends = depends(&elf::requirements(&contents.binary.content)?)?;
    let mut fields = String::new();
    for (name, value) in [
        ("Package", "longhaul"),
        ("Version", &version()),
        ("Architecture", contents.binary.arch.name()),
        ("Maintainer", "Longhaul developers"),
        ("Installed-Size", &size.div_ceil(1024).to_string()),
        ("Depends", &depends),
        ("Recommends", "ca-certificates"),
        ("Section", "net"),
        ("Priority", "optional"),
        (
            "Description",
            "self-hosted server for the Durable Task SDKs\n Runs durable orchestrations of programs that were written for \
             Azure's Durable\n Task Scheduler or its emulator, on one machine or as a cluster.",
        ),
    ] {
        writeln!(fields, "{name}: {value}")?;
    }
    Ok(fields)
}

/// Returns the packages that have the libraries of the binary, and the tools of the package's scripts.
fn depends(requirements: &Requirements) -> Result<String> {
    let mut packages = BTreeSet::from(["passwd".to_owned()]);
    for library in &requirements.libraries {
        let name = library.split(".so").next().unwrap_or_default();
        packages.insert(match (name, &requirements.glibc) {
            ("libgcc_s", _) => "libgcc-s1".to_owned(),
            ("libstdc++", _) => "libstdc++6".to_owned(),
            (name, Some(version)) if OF_GLIBC.contains(&name) => format!("libc6 (>= {version})"),
            _ => bail!(
                "the binary needs {library}, which is in no package of Debian; link it statically"
            ),
        });
    }
    Ok(packages.into_iter().collect::<Vec<_>>().join(", "))
}

/// Writes an archive in the format of `ar`.
fn ar(members: &[(&str, Vec<u8>)]) -> Vec<u8> {
    let mut archive = b"!<arch>\n".to_vec();
    for (name, content) in members {
        // Name, time, user, group, mode and size, each padded with spaces.
        let header = format!(
            "{name:<16}{:<12}{:<6}{:<6}{:<8}{:<10}`\n",
            0,
            0,
            0,
            "100644",
            content.len()
        );
        archive.extend_from_slice(header.as_bytes());
        archive.extend_from_slice(content);
        // Members begin at even positions.
        if content.len() % 2 == 1 {
            archive.push(b'\n');
        }
    }
    archive
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::elf::GlibcVersion;

    #[test]
    fn libraries_are_in_packages_of_debian() {
        let depends = |libraries: &[&str]| {
            depends(&Requirements {
                libraries: libraries.iter().map(ToString::to_string).collect(),
                glibc: GlibcVersion::of_symbol("GLIBC_2.28"),
            })
        };
        let usual = [
            "libgcc_s.so.1",
            "libm.so.6",
            "libc.so.6",
            "ld-linux-x86-64.so.2",
        ];
        assert_eq!(
            depends(&usual).expect("known"),
            "libc6 (>= 2.28), libgcc-s1, passwd"
        );
        let error = depends(&["librocksdb.so"]).expect_err("in no package");
        assert!(error.to_string().contains("librocksdb.so"));
    }

    #[test]
    fn members_of_the_archive_begin_at_even_positions() {
        let archive = ar(&[("one", b"123".to_vec()), ("two", b"4".to_vec())]);
        let header = |name: &str, size: u8| {
            format!("{name:<16}0           0     0     100644  {size:<10}`\n")
        };
        let expected = format!("!<arch>\n{}123\n{}4\n", header("one", 3), header("two", 1));
        assert_eq!(String::from_utf8_lossy(&archive), expected);
    }
}
