//! `cargo xtask dist`: writes the packages of a release.
//!
//! ```text
//! longhaul-VERSION-linux-ARCH.tar.gz   for any distribution
//! longhaul_VERSION_ARCH.deb            for Debian and Ubuntu
//! longhaul-VERSION-linux-ARCH.cdx.json list of the components in the binary (SBOM), in the format of CycloneDX
//! Longhaul.*.nupkg                     NuGet packages for .NET programs, without --no-nuget
//! SHA256SUMS                           checksums of all packages in the directory
//! ```
//!
//! The same binary and sources always give the same packages.

mod deb;
mod nuget;
mod pages;
pub(crate) mod sbom;
mod tarball;

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};
use data_encoding::HEXLOWER;
use sha2::{Digest, Sha256};

use self::pages::Pages;
use crate::{
    components,
    elf::Arch,
    file_tree::Compression,
    licenses,
    release_binary::{self, Build, ReleaseBinary},
};

const VERSION: &str = env!("CARGO_PKG_VERSION");
pub(crate) const CHECKSUMS: &str = "SHA256SUMS";

/// The suffixes of release files. `cargo build --profile dist` also writes to `target/dist`, and its files get no checksums.
const SUFFIXES: [&str; 5] = [".tar.gz", ".deb", ".cdx.json", ".nupkg", ".tgz"];

/// Modes of the files in packages.
const EXECUTABLE: u32 = 0o755;
const READABLE: u32 = 0o644;

/// Arguments of the command.
pub(crate) struct Options<'a> {
    binary: Option<&'a Path>,
    arch: Option<Arch>,
    build: Build,
    output: Option<PathBuf>,
    nuget: bool,
    compression: Compression,
}

impl<'a> Options<'a> {
    /// Parses `[--binary PATH] [--arch ARCH] [--out DIR] [--no-nuget] [--fast]`.
    pub(crate) fn parse(mut args: &[&'a str]) -> Result<Self> {
        let mut options = Self {
            binary: None,
            arch: None,
            build: Build::WithProfile,
            output: None,
            nuget: true,
            compression: Compression::Small,
        };
        while !args.is_empty() {
            args = match *args {
                ["--binary", path, ref rest @ ..] => {
                    options.binary = Some(Path::new(path));
                    rest
                }
                ["--arch", arch, ref rest @ ..] => {
                    options.arch = Some(Arch::parse(arch)?);
                    rest
                }
                ["--out", dir, ref rest @ ..] => {
                    options.output = Some(dir.into());
                    rest
                }
                ["--no-nuget", ref rest @ ..] => {
                    options.nuget = false;
                    rest
                }
                ["--fast", ref rest @ ..] => {
                    (options.build, options.compression) = (Build::Fast, Compression::Fast);
                    rest
                }
                _ => bail!(
                    "usage: cargo xtask dist [--binary PATH] [--arch amd64|arm64] [--out DIR] [--no-nuget] [--fast]"
                ),
            };
        }
        Ok(options)
    }
}

/// The names of the files for one architecture.
pub(crate) struct Names {
    /// The directory in the tarball.
    pub(crate) stem: String,
    pub(crate) tarball: String,
    pub(crate) deb: String,
    pub(crate) sbom: String,
}

impl Names {
    pub(crate) fn of(arch: Arch) -> Self {
        let stem = format!("longhaul-{VERSION}-linux-{}", arch.name());
        Self {
            tarball: format!("{stem}.tar.gz"),
            deb: format!("longhaul_{}_{}.deb", deb::version(), arch.name()),
            sbom: format!("{stem}.cdx.json"),
            stem,
        }
    }
}

/// Everything that the packages contain.
struct Contents<'a> {
    root: &'a Path,
    binary: ReleaseBinary,
    pages: Pages,
    /// Licences of Longhaul and of the components in the binary.
    licenses: String,
    compression: Compression,
}

impl Contents<'_> {
    /// Reads a file of this repository.
    fn source(&self, path: &str) -> Result<Vec<u8>> {
        fs::read(self.root.join(path)).with_context(|| format!("cannot read {path}"))
    }
}

/// Writes the packages, and prints their names and sizes.
pub(crate) fn run(root: &Path, options: &Options) -> Result<()> {
    let binary = release_binary::obtain(root, options.binary, options.arch, options.build)?;
    let arch = binary.arch;
    let components = components::list(root, arch)?;
    let contents = Contents {
        root,
        pages: Pages::print(&binary)?,
        binary,
        licenses: licenses::text(root, &components)?,
        compression: options.compression,
    };
    let names = Names::of(arch);
    let files = [
        (names.tarball, tarball::pack(&contents, &names.stem)?),
        (names.deb, deb::pack(&contents)?),
        (names.sbom, sbom::write(&components, [])?),
    ];

    let output = options.output.clone();
    let output = output.unwrap_or_else(|| root.join("target/dist"));
    fs::create_dir_all(&output).with_context(|| format!("cannot create {}", output.display()))?;
    for (name, content) in files {
        let path = output.join(name);
        fs::write(&path, &content).with_context(|| format!("cannot write {}", path.display()))?;
        println!("{}: {:.1} MB", path.display(), content.len() as f64 / 1e6);
    }
    if options.nuget {
        nuget::pack(root, &output)?;
    }
    write_checksums(&output)
}

/// Writes the checksums of all release files in the directory, which may have packages for several architectures.
pub(crate) fn write_checksums(dir: &Path) -> Result<()> {
    let mut lines = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if path.is_file() && SUFFIXES.iter().any(|it| name.ends_with(it)) {
            let content = fs::read(&path).with_context(|| path.display().to_string())?;
            lines.push((name.to_string(), Sha256::digest(content)));
        }
    }
    lines.sort();
    let text: String = lines
        .iter()
        .map(|(name, digest)| format!("{}  {name}\n", HEXLOWER.encode(digest)))
        .collect();
    fs::write(dir.join(CHECKSUMS), text).context("cannot write the checksums")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_leave_out_cargos_files() {
        let dir = tempfile::tempdir().unwrap();
        for name in [
            ".cargo-lock",
            "longhaul",
            "longhaul.d",
            "longhaul_1_amd64.deb",
            CHECKSUMS,
        ] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        write_checksums(dir.path()).unwrap();
        let expected = format!(
            "{}  longhaul_1_amd64.deb\n",
            HEXLOWER.encode(&Sha256::digest(""))
        );
        assert_eq!(
            fs::read_to_string(dir.path().join(CHECKSUMS)).unwrap(),
            expected
        );
    }
}
