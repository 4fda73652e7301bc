//! `cargo xtask image`: writes a container image with the server, without a container engine.
//!
//! The image has one layer: the binary, the libraries it is linked with, and the few files that they read. There is no
//! shell. The same binary and libraries always give the same image, with the same digest.

mod authorities;
mod layout;
mod provenance;
mod root;
mod third_party;

use std::{
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, bail};

pub(crate) use self::layout::join;
use crate::{
    elf::Arch,
    file_tree::Compression,
    release_binary::{self, Build},
};

const MEGABYTE: f64 = 1e6;

/// Arguments of the command.
pub(crate) struct Options<'a> {
    binary: Option<&'a Path>,
    arch: Option<Arch>,
    build: Build,
    name: String,
    compression: Compression,
    output: PathBuf,
}

impl<'a> Options<'a> {
    /// Parses `[--binary PATH] [--arch ARCH] [--name NAME:TAG] [--fast] OUT.tar`.
    pub(crate) fn parse(mut args: &[&'a str]) -> Result<Self> {
        let (mut binary, mut arch, mut name) = (None, None, None);
        let (mut build, mut compression) = (Build::WithProfile, Compression::Small);
        loop {
            args = match *args {
                ["--binary", path, ref rest @ ..] => {
                    binary = Some(Path::new(path));
                    rest
                }
                ["--arch", given, ref rest @ ..] => {
                    arch = Some(Arch::parse(given)?);
                    rest
                }
                ["--name", given, ref rest @ ..] => {
                    name = Some(layout::checked_name(given)?);
                    rest
                }
                ["--fast", ref rest @ ..] => {
                    (build, compression) = (Build::Fast, Compression::Fast);
                    rest
                }
                [output] if !output.starts_with('-') => {
                    return Ok(Self {
                        binary,
                        arch,
                        build,
                        name: name
                            .unwrap_or_else(|| format!("longhaul:{}", env!("CARGO_PKG_VERSION"))),
                        compression,
                        output: output.into(),
                    });
                }
                _ => bail!(
                    "usage: cargo xtask image [--binary PATH] [--arch amd64|arm64] [--name NAME:TAG] [--fast] OUT.tar"
                ),
            };
        }
    }
}

/// Writes the image, and prints its name, size and digest.
pub(crate) fn run(root: &Path, options: &Options) -> Result<()> {
    let binary = release_binary::obtain(root, options.binary, options.arch, options.build)?;
    let files = root::files(root, &binary)?;
    let image = layout::pack(&files, binary.arch, &options.name, options.compression)?;
    let output = &options.output;
    if let Some(dir) = output.parent() {
        fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    }
    fs::write(output, &image.archive)
        .with_context(|| format!("cannot write {}", output.display()))?;
    println!(
        "{}: {} for {}, {:.1} MB, {}",
        output.display(),
        options.name,
        binary.arch.name(),
        image.archive.len() as f64 / MEGABYTE,
        image.digest
    );
    Ok(())
}

/// Returns the archive of an image without files, for tests.
#[cfg(test)]
pub(crate) fn example(arch: Arch) -> Vec<u8> {
    let files = crate::file_tree::FileTree::default();
    let image = layout::pack(&files, arch, "longhaul:1", Compression::Fast);
    image.expect("packed").archive
}
