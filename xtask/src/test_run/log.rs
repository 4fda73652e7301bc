//! The output of one phase. It goes to a file, because phases run side by side.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Stdio},
    time::Duration,
};

use anyhow::{Context, Result, ensure};

use super::{child, counts::Counts};

/// A file to which a phase and its programs write.
pub(super) struct Log {
    path: PathBuf,
    file: File,
    /// How long each program may run.
    time_limit: Duration,
    /// The CPU time of the programs that have ended.
    cpu: Duration,
}

impl Log {
    /// Creates an empty log.
    pub(super) fn create(path: PathBuf, time_limit: Duration) -> Result<Self> {
        let parts = path.with_extension("");
        if parts.is_dir() {
            fs::remove_dir_all(parts)?;
        }
        let file =
            File::create(&path).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(Self {
            path,
            file,
            time_limit,
            cpu: Duration::ZERO,
        })
    }

    /// Creates a log beside this one, for a program that runs beside others of the phase.
    pub(super) fn part(&self, name: &str) -> Result<Self> {
        let dir = self.path.with_extension("");
        fs::create_dir_all(&dir)?;
        Self::create(dir.join(format!("{name}.log")), self.time_limit)
    }

    /// Returns everything that was written.
    pub(super) fn read(&self) -> Result<String> {
        Ok(String::from_utf8_lossy(&fs::read(&self.path)?).into_owned())
    }

    /// Returns the CPU time of its programs.
    pub(super) fn cpu_time(&self) -> Duration {
        self.cpu
    }

    /// Appends the output of other programs, and adds their CPU time.
    pub(super) fn append(&mut self, other: &Self) -> Result<()> {
        self.cpu += other.cpu;
        Ok(self.write_all(other.read()?.as_bytes())?)
    }

    /// Runs a command that is one check, whose exit status decides.
    pub(super) fn check(&mut self, mut command: Command) -> Result<Counts> {
        command.stdout(self.file.try_clone()?);
        self.check_errors_of(command)
    }

    /// Like [`Self::check`], for a command whose standard output goes elsewhere.
    pub(super) fn check_errors_of(&mut self, command: Command) -> Result<Counts> {
        Ok(Counts::of_check(self.run(command)?.success()))
    }

    /// Runs a suite that prints a line like `3 passed, 0 failed` at its end.
    pub(super) fn suite(&mut self, command: Command) -> Result<Counts> {
        self.counted(command, |output| {
            output.lines().rev().find_map(Counts::from_suite_line)
        })
    }

    /// Runs test programs of Rust, and adds up their results.
    pub(super) fn rust_tests(&mut self, command: Command) -> Result<Counts> {
        self.counted(command, |output| {
            output
                .lines()
                .filter_map(Counts::from_cargo_line)
                .reduce(|sum, more| sum + more)
        })
    }

    /// Records that a check cannot run on this machine.
    pub(super) fn skip(&mut self, reason: &str) -> Result<Counts> {
        writeln!(self, "SKIPPED: {reason}")?;
        Ok(Counts::ONE_SKIPPED)
    }

    fn counted(
        &mut self,
        mut command: Command,
        parse: fn(&str) -> Option<Counts>,
    ) -> Result<Counts> {
        let before = self.read()?.len();
        command.stdout(self.file.try_clone()?);
        let status = self.run(command)?;
        let counts = parse(self.read()?.get(before..).unwrap_or_default());
        ensure!(counts.is_some(), "ended ({status}) without counts");
        let mut counts = counts.unwrap_or_default();
        if !status.success() {
            counts.failed = counts.failed.max(1);
        }
        Ok(counts)
    }

    fn run(&mut self, mut command: Command) -> Result<ExitStatus> {
        command.stdin(Stdio::null()).stderr(self.file.try_clone()?);
        let process = command.spawn();
        let mut process =
            process.with_context(|| format!("cannot run {}", command.get_program().display()))?;
        let minutes = self.time_limit.as_secs() / 60;
        let ended = child::wait(&mut process, self.time_limit)?;
        self.cpu += ended.cpu;
        ended
            .status
            .with_context(|| format!("was killed after {minutes} minutes"))
    }
}

/// Returns what a running phase has written so far, including its [parts](Log::part).
pub(super) fn read_with_parts(path: &Path) -> String {
    let parts = fs::read_dir(path.with_extension("")).into_iter().flatten();
    let files = parts.flatten().map(|part| part.path()).chain([path.into()]);
    let contents = Vec::from_iter(files.filter_map(|file| fs::read(file).ok()));
    String::from_utf8_lossy(&contents.concat()).into_owned()
}

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the numbers of passed and failed checks; `None` for an error.
    fn counted(run: fn(&mut Log, Command) -> Result<Counts>, script: &str) -> Option<(u64, u64)> {
        let dir = tempfile::tempdir().expect("temporary directory");
        let mut log = Log::create(dir.path().join("log"), Duration::MAX).expect("created");
        let mut shell = Command::new("sh");
        shell.args(["-c", script]);
        let counts = run(&mut log, shell).ok()?;
        Some((counts.passed, counts.failed))
    }

    #[test]
    fn results_of_all_test_programs_add_up() {
        let script = "echo 'test result: ok. 2 passed; 0 failed; 0 ignored'; echo noise; \
                      echo 'test result: FAILED. 1 passed; 3 failed; 0 ignored'; exit 101";
        assert_eq!(counted(Log::rust_tests, script), Some((3, 3)));
        assert_eq!(counted(Log::rust_tests, "exit 101"), None);
        assert_eq!(counted(Log::rust_tests, "true"), None);
    }

    #[test]
    fn suite_is_counted_by_its_last_counts_and_its_exit_status() {
        for (script, expected) in [
            (
                "echo 9 passed, 9 failed; echo 4 passed, 0 failed",
                Some((4, 0)),
            ),
            (
                "echo 4 passed, 0 failed; echo cleaning up >&2",
                Some((4, 0)),
            ),
            ("echo 4 passed, 0 failed; exit 1", Some((4, 1))),
            ("echo 4 passed, 0 failed; kill -9 $$", Some((4, 1))),
            ("echo no tests were found", None),
        ] {
            assert_eq!(counted(Log::suite, script), expected, "{script}");
        }
    }
}
