//! Compilers for binaries that run on older Linux distributions, and on other processors than this machine's.
//!
//! A binary needs the glibc that it was linked with, or a newer one. So releases are linked with an old one, which
//! conda-forge has together with current compilers.

use std::{
    env,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};

use crate::{cache, elf::Arch, setup};

/// The oldest glibc on which releases run. It is that of Debian 10, Ubuntu 20.04 and RHEL 8.
const GLIBC: &str = "2.28";

/// Installers of conda packages, the smallest first.
const INSTALLERS: [&str; 3] = ["micromamba", "mamba", "conda"];

/// Linux on Arm has pages of 4, 16 or 64 KiB. jemalloc needs the size when it is compiled, and runs on machines with
/// smaller pages. This is the logarithm of 64 KiB.
const ARM_PAGE: &str = "16";

/// A C++ compiler, a linker and a C library for one architecture.
pub(crate) struct Toolchain {
    arch: Arch,
    dir: PathBuf,
}

impl Toolchain {
    /// Returns the toolchain from the cache, or installs it. Returns `None` if no installer is there.
    pub(crate) fn install(arch: Arch) -> Result<Option<Self>> {
        let machine = arch.machine();
        let dir = cache::dir()?.join(format!("toolchain-{machine}-glibc-{GLIBC}"));
        let toolchain = Self { arch, dir };
        if toolchain.program("g++").exists() {
            return Ok(Some(toolchain));
        }
        // Compilers for other architectures are named after the kernel's architecture, too.
        let platform = if machine == "x86_64" { "64" } else { machine };
        let packages = [
            format!("gxx_linux-{platform}"),
            format!("sysroot_linux-{platform}={GLIBC}"),
        ];
        Ok(install_from_conda(&toolchain.dir, &packages)?.then_some(toolchain))
    }

    /// Lets a `cargo build --target` use the toolchain.
    pub(crate) fn apply(&self, cargo: &mut Command) {
        let target = target(self.arch);
        let name = target.replace('-', "_");
        for (variable, program) in [("CC", "gcc"), ("CXX", "g++"), ("AR", "ar")] {
            cargo.env(format!("{variable}_{name}"), self.program(program));
        }
        let linker = format!("CARGO_TARGET_{}_LINKER", name.to_uppercase());
        cargo.env(linker, self.program("gcc"));
        if self.arch != Arch::HOST {
            let headers = format!("--sysroot={}", self.sysroot().display());
            cargo.env(format!("BINDGEN_EXTRA_CLANG_ARGS_{name}"), headers);
        }
        if self.arch == Arch::Arm64 {
            cargo.env("JEMALLOC_SYS_WITH_LG_PAGE", ARM_PAGE);
        }
    }

    /// Returns the path of a compiler or another tool.
    pub(crate) fn program(&self, name: &str) -> PathBuf {
        self.dir.join(format!("bin/{}-{name}", self.triplet()))
    }

    fn sysroot(&self) -> PathBuf {
        self.dir.join(self.triplet()).join("sysroot")
    }

    /// Returns the directory with the compiler's own shared libraries. The system root does not have them.
    fn compiler_libraries(&self) -> Result<PathBuf> {
        let mut find = Command::new(self.program("gcc"));
        let found = find.arg("-print-file-name=libgcc_s.so.1").output();
        let found = String::from_utf8(found.context("cannot run gcc")?.stdout)?;
        let library = Path::new(found.trim());
        Ok(library.parent().unwrap_or(library).to_owned())
    }

    fn triplet(&self) -> String {
        format!("{}-conda-linux-gnu", self.arch.machine())
    }
}

/// Returns a command that runs a program for an architecture. Programs for another one than this machine's run in qemu, which
/// finds their libraries in the toolchain.
pub(crate) fn command(program: &Path, arch: Arch) -> Result<Command> {
    if arch == Arch::HOST {
        return Ok(Command::new(program));
    }
    let machine = arch.machine();
    let emulators = [format!("qemu-{machine}-static"), format!("qemu-{machine}")];
    let installed = emulators
        .iter()
        .find(|emulator| setup::succeeds(&[emulator, "--version"]));
    let emulator = installed
        .with_context(|| format!("install qemu-user-static, which runs programs for {machine}"))?;
    let toolchain = Toolchain::install(arch)?;
    let toolchain =
        toolchain.context("install micromamba, which fetches the program's libraries")?;
    let mut command = Command::new(emulator);
    command.arg("-L").arg(toolchain.sysroot());
    command.arg("-E").arg(format!(
        "LD_LIBRARY_PATH={}",
        toolchain.compiler_libraries()?.display()
    ));
    command.arg(program);
    Ok(command)
}

/// Returns the name of the Rust target for an architecture.
pub(crate) fn target(arch: Arch) -> String {
    format!("{}-unknown-linux-gnu", arch.machine())
}

/// Installs Rust's standard library for an architecture, unless it is there.
pub(crate) fn add_rust_target(arch: Arch) -> Result<()> {
    if rust_libraries(arch)?.exists() {
        return Ok(());
    }
    run(Command::new("rustup").args(["target", "add", &target(arch)]))
}

/// Returns the directory with Rust's standard library and tools for an architecture.
pub(crate) fn rust_libraries(arch: Arch) -> Result<PathBuf> {
    let sysroot = ask_rustc(&["--print", "sysroot"])?;
    Ok(Path::new(sysroot.trim())
        .join("lib/rustlib")
        .join(target(arch)))
}

/// Returns what rustc prints for these arguments.
pub(crate) fn ask_rustc(args: &[&str]) -> Result<String> {
    let mut rustc = Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    let output = rustc.args(args).output().context("cannot run rustc")?;
    Ok(String::from_utf8(output.stdout)?)
}

/// Installs packages of conda-forge in `dir`. Returns false if no installer is there.
pub(crate) fn install_from_conda(dir: &Path, packages: &[String]) -> Result<bool> {
    let installer = INSTALLERS
        .iter()
        .find(|program| setup::succeeds(&[program, "--version"]));
    let Some(installer) = installer else {
        return Ok(false);
    };
    eprintln!(
        "installing {}, once for this machine",
        packages.join(" and ")
    );
    let mut install = Command::new(installer);
    install
        .args(["create", "--yes", "--quiet", "--override-channels"])
        .args(["--channel", "conda-forge", "--prefix"]);
    run(install.arg(dir).args(packages)).map(|()| true)
}

/// Runs a command, which must succeed.
pub(crate) fn run(command: &mut Command) -> Result<()> {
    let status = command
        .status()
        .with_context(|| format!("cannot run {command:?}"))?;
    ensure!(status.success(), "{command:?} failed");
    Ok(())
}
