//! Reads from a Linux binary which machine it is for, and which shared libraries it needs.

use std::{
    collections::BTreeMap,
    env, fmt, fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, bail, ensure};
use goblin::elf::{
    Elf,
    header::{EM_AARCH64, EM_X86_64},
};

use crate::toolchain::Toolchain;

/// A processor architecture for which there are packages and images.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arch {
    Amd64,
    Arm64,
}

impl Arch {
    /// The architecture of this machine.
    pub(crate) const HOST: Self = if cfg!(target_arch = "aarch64") {
        Self::Arm64
    } else {
        Self::Amd64
    };

    /// Parses the name that container images and Debian use.
    pub(crate) fn parse(name: &str) -> Result<Self> {
        match name {
            "amd64" => Ok(Self::Amd64),
            "arm64" => Ok(Self::Arm64),
            _ => bail!("unknown architecture {name}; use amd64 or arm64"),
        }
    }

    /// Returns the name that container images and Debian use.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Amd64 => "amd64",
            Self::Arm64 => "arm64",
        }
    }

    /// Returns the GNU triplet, which is in the names of directories and cross tools.
    pub(crate) fn triplet(self) -> &'static str {
        match self {
            Self::Amd64 => "x86_64-linux-gnu",
            Self::Arm64 => "aarch64-linux-gnu",
        }
    }

    /// Returns the name of the machine, as `uname` prints it.
    pub(crate) fn machine(self) -> &'static str {
        match self {
            Self::Amd64 => "x86_64",
            Self::Arm64 => "aarch64",
        }
    }

    fn of(elf: &Elf) -> Option<Self> {
        match elf.header.e_machine {
            EM_X86_64 => Some(Self::Amd64),
            EM_AARCH64 => Some(Self::Arm64),
            _ => None,
        }
    }
}

/// Returns the architecture that a binary is for.
pub(crate) fn arch(binary: &[u8]) -> Result<Arch> {
    let elf = Elf::parse(binary).context("not a Linux binary")?;
    Arch::of(&elf).context("a binary for neither amd64 nor arm64")
}

/// A version of glibc. Compared by its numbers: 2.28 is newer than 2.4.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct GlibcVersion(Vec<u32>);

impl GlibcVersion {
    /// Parses the version of a symbol, such as `GLIBC_2.28`. Symbols of other libraries have other prefixes.
    pub(crate) fn of_symbol(version: &str) -> Option<Self> {
        let numbers = version.strip_prefix("GLIBC_")?.split('.').map(str::parse);
        Some(Self(numbers.collect::<Result<_, _>>().ok()?))
    }
}

impl fmt::Display for GlibcVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbers: Vec<String> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&numbers.join("."))
    }
}

/// The libraries that a binary names itself.
pub(crate) struct Requirements {
    /// File names, such as `libc.so.6`.
    pub(crate) libraries: Vec<String>,
    /// The oldest glibc that has all symbols of the binary.
    pub(crate) glibc: Option<GlibcVersion>,
}

/// Reads the requirements of a binary.
pub(crate) fn requirements(binary: &[u8]) -> Result<Requirements> {
    let elf = Elf::parse(binary).context("not a Linux binary")?;
    let files = elf.verneed.iter().flatten();
    let versions = files.flat_map(|file| {
        file.iter()
            .map(|symbol| symbol.vna_name)
            .collect::<Vec<_>>()
    });
    let versions = versions.filter_map(|name| GlibcVersion::of_symbol(elf.dynstrtab.get_at(name)?));
    Ok(Requirements {
        glibc: versions.max(),
        libraries: elf.libraries.iter().map(ToString::to_string).collect(),
    })
}

/// Returns whether the binary's read-only data contains `text`. Unlike symbols, this survives stripping.
pub(crate) fn has_string(binary: &[u8], text: &str) -> Result<bool> {
    let elf = Elf::parse(binary).context("not a Linux binary")?;
    let mut sections = elf.section_headers.iter();
    let section = sections.find(|it| elf.shdr_strtab.get_at(it.sh_name) == Some(".rodata"));
    let data = section.and_then(|it| binary.get(it.file_range()?));
    Ok(String::from_utf8_lossy(data.unwrap_or_default()).contains(text))
}

/// A shared library on the build machine.
#[derive(Debug)]
pub(crate) struct Library {
    pub(crate) path: PathBuf,
    pub(crate) content: Vec<u8>,
}

/// Directories of the dynamic loader that exist on every distribution.
const LOADER_DIRS: [&str; 2] = ["/lib", "/lib64"];

/// The libraries that glibc loads when it looks up a host name. No binary names them.
const RESOLVERS: [&str; 2] = ["libnss_files.so.2", "libnss_dns.so.2"];

/// The version from which on glibc contains them.
const WITH_RESOLVERS: &str = "GLIBC_2.34";

/// Returns each library that a binary needs, directly or through others, by file name. The dynamic loader
/// is one of them.
///
/// The binary is not run, so that it can be one for another architecture.
pub(crate) fn libraries(binary: &[u8]) -> Result<BTreeMap<String, Library>> {
    let elf = Elf::parse(binary).context("not a Linux binary")?;
    let arch = Arch::of(&elf).context("a binary for neither amd64 nor arm64")?;
    let dirs = library_dirs(arch)?;
    let mut wanted: Vec<String> = elf.libraries.iter().map(ToString::to_string).collect();
    if let Some((dir, loader)) = elf.interpreter.and_then(|path| path.rsplit_once('/')) {
        ensure!(
            LOADER_DIRS.contains(&dir),
            "the binary starts only where {dir}/{loader} exists; build it on another distribution"
        );
        wanted.push(loader.to_owned());
    }
    let mut files = BTreeMap::new();
    while let Some(name) = wanted.pop() {
        if files.contains_key(&name) {
            continue;
        }
        let (library, needed) = find(&name, arch, &dirs)?;
        wanted.extend(needed);
        if name == "libc.so.6" && !defines_version(&library.content, WITH_RESOLVERS)? {
            wanted.extend(RESOLVERS.map(str::to_owned));
        }
        files.insert(name, library);
    }
    Ok(files)
}

/// Returns whether a library has symbols of this version.
fn defines_version(library: &[u8], version: &str) -> Result<bool> {
    let elf = Elf::parse(library).context("not a Linux library")?;
    let has_name = |definition: goblin::elf::symver::Verdef<'_>| {
        let mut names = definition.iter();
        names.any(|name| elf.dynstrtab.get_at(name.vda_name) == Some(version))
    };
    Ok(elf.verdef.iter().flatten().any(has_name))
}

/// Returns the directories in which libraries for `arch` may be, in the order of their precedence.
fn library_dirs(arch: Arch) -> Result<Vec<PathBuf>> {
    let given = env::var_os("LD_LIBRARY_PATH").unwrap_or_default();
    let mut dirs: Vec<PathBuf> = env::split_paths(&given).collect();
    let triplet = arch.triplet();
    let triplets = [format!("/lib/{triplet}"), format!("/usr/lib/{triplet}")];
    dirs.extend(triplets.map(PathBuf::from));
    if arch == Arch::HOST {
        let others = ["/lib64", "/usr/lib64", "/usr/local/lib", "/lib", "/usr/lib"];
        dirs.extend(others.map(PathBuf::from));
    } else if let Some(toolchain) = Toolchain::install(arch)? {
        dirs.extend(dirs_of_compiler(&toolchain.program("gcc")));
    }
    Ok(dirs)
}

/// Returns the directories in which a compiler has the libraries that its programs need.
fn dirs_of_compiler(compiler: &Path) -> Vec<PathBuf> {
    let libraries = ["libc.so.6", "libgcc_s.so.1", RESOLVERS[0]];
    let paths = libraries.iter().filter_map(|library| {
        let argument = format!("-print-file-name={library}");
        let output = Command::new(compiler).arg(argument).output().ok()?;
        let path = PathBuf::from(String::from_utf8(output.stdout).ok()?.trim());
        path.parent().map(Path::to_owned)
    });
    paths.collect()
}

/// Returns a library, and the names of those that it needs itself.
fn find(name: &str, arch: Arch, dirs: &[PathBuf]) -> Result<(Library, Vec<String>)> {
    for dir in dirs {
        let path = dir.join(name);
        let Ok(content) = fs::read(&path) else {
            continue;
        };
        // Directories such as /lib can have libraries for other architectures, and linker scripts.
        let Ok(elf) = Elf::parse(&content) else {
            continue;
        };
        if Arch::of(&elf) == Some(arch) {
            let needed = elf.libraries.iter().map(ToString::to_string).collect();
            return Ok((Library { path, content }, needed));
        }
    }
    let searched: Vec<_> = dirs.iter().map(|dir| dir.display().to_string()).collect();
    bail!(
        "the binary needs {name} for {}, which is in none of {}; add its directory to LD_LIBRARY_PATH",
        arch.name(),
        searched.join(", ")
    )
}

/// Reads a binary from a file.
pub(crate) fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn this_program() -> Vec<u8> {
        read(&env::current_exe().expect("this program")).expect("readable")
    }

    #[test]
    fn libraries_of_a_program_include_the_loader() {
        let program = this_program();
        assert_eq!(arch(&program).expect("known"), Arch::HOST);
        let libraries = libraries(&program).expect("found");
        assert!(libraries.contains_key("libc.so.6"));
        let loader = |name: &String| name.starts_with("ld-linux");
        assert_eq!(libraries.keys().filter(|name| loader(name)).count(), 1);
        assert_eq!(
            arch(&libraries["libc.so.6"].content).expect("known"),
            Arch::HOST
        );
    }

    #[test]
    fn requirements_have_the_newest_version_of_glibc() {
        let requirements = requirements(&this_program()).expect("readable");
        assert!(requirements.libraries.iter().any(|it| it == "libc.so.6"));
        let version = |name| GlibcVersion::of_symbol(name);
        assert!(requirements.glibc > version("GLIBC_2.4"));
        assert!(version("GLIBC_2.28") > version("GLIBC_2.4"));
        assert_eq!(version("GLIBC_2.28").expect("valid").to_string(), "2.28");
        assert_eq!(version("GLIBC_PRIVATE").or(version("GCC_3.0")), None);
    }

    #[test]
    fn other_files_are_rejected() {
        assert!(arch(b"#!/bin/sh\n").is_err());
        let missing = find("libmissing.so", Arch::HOST, &["/lib".into()]);
        let error = missing.expect_err("there is no such library").to_string();
        assert!(error.contains("libmissing.so") && error.contains("LD_LIBRARY_PATH"));
    }

    #[test]
    fn only_a_glibc_without_resolvers_of_its_own_gets_them_as_libraries() {
        let libraries = libraries(&this_program()).expect("found");
        let defines =
            |version| defines_version(&libraries["libc.so.6"].content, version).expect("a library");
        assert!(defines("GLIBC_2.17") && !defines("GLIBC_9.99"));
        for resolver in RESOLVERS {
            assert_ne!(libraries.contains_key(resolver), defines(WITH_RESOLVERS));
        }
    }
}
