//! A checkout for tests, in which `testdata/stand-in.sh` takes the place of every program that would reach a network or
//! change the machine.

use std::{
    env, fs,
    os::unix::fs::symlink,
    path::{self, Path, PathBuf},
    process::Command,
    time::Duration,
};

use tempfile::TempDir;

use super::Runner;

const REPLACED: [&str; 13] = [
    "bin/cargo",
    "bin/conda",
    "bin/docker",
    "bin/dotnet",
    "bin/gh",
    "bin/helm",
    "bin/longhaul",
    "bin/rustup",
    "bin/skopeo",
    "bin/sudo",
    "checkout/dotnet/pack.sh",
    "checkout/tests/install/in-docker.sh",
    "checkout/tests/quickstart/run.sh",
];

/// The only real programs on `PATH`.
const REAL: [&str; 9] = [
    "bash",
    "cat",
    "cp",
    "env",
    "gzip",
    "id",
    "mkdir",
    "sha256sum",
    "tar",
];

/// A temporary directory with `bin`, `checkout`, and the state of the stand-ins.
pub(crate) struct StandIns {
    dir: TempDir,
    pub(crate) runner: Runner,
}

impl StandIns {
    pub(crate) fn new() -> Self {
        let dir = tempfile::tempdir().expect("temporary directory");
        let runner = Runner {
            root: dir.path().join("checkout"),
            variables: [
                ("PATH", dir.path().join("bin").into()),
                ("STAND_INS", dir.path().into()),
                ("VERSION", env!("CARGO_PKG_VERSION").into()),
            ]
            .into(),
            retry_pause: Duration::ZERO,
        };
        let this = Self { dir, runner };
        for path in REPLACED {
            symlink(Self::script(), this.new_path(path)).expect("linked");
        }
        let search = env::var_os("PATH").expect("PATH");
        for name in REAL {
            let mut candidates = env::split_paths(&search).map(|dir| dir.join(name));
            let real = candidates.find(|path| path.is_file()).expect(name);
            symlink(real, this.path("bin").join(name)).expect("linked");
        }
        this
    }

    /// Returns the path of the script.
    pub(crate) fn script() -> PathBuf {
        path::absolute("testdata/stand-in.sh").expect("working directory")
    }

    /// Sets a variable for the runner and its programs.
    pub(crate) fn set(&mut self, name: &'static str, value: &str) {
        self.runner.variables.insert(name, value.into());
    }

    /// Returns a command that has no variables but those of the runner.
    pub(crate) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.env_clear().envs(&self.runner.variables);
        command.current_dir(&self.runner.root);
        command
    }

    pub(crate) fn path(&self, path: &str) -> PathBuf {
        self.dir.path().join(path)
    }

    pub(crate) fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        fs::write(self.new_path(path), content).expect("written");
    }

    /// Returns the text of a file, which is empty if the file does not exist.
    pub(crate) fn read(&self, path: &str) -> String {
        fs::read_to_string(self.path(path)).unwrap_or_default()
    }

    /// Returns the calls since the last time, with `~` for the temporary directory.
    pub(crate) fn take_calls(&self) -> Vec<String> {
        let calls = self.read("calls");
        self.write("calls", "");
        let calls = calls.replace(&*self.dir.path().to_string_lossy(), "~");
        calls.lines().map(str::to_owned).collect()
    }

    fn new_path(&self, path: &str) -> PathBuf {
        let path = self.path(path);
        fs::create_dir_all(path.parent().expect("parent")).expect("created");
        path
    }
}
