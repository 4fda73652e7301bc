//! Starts a program, waits until it is ready, signals it and ends it.
//!
//! Benchmarks, chaos tests and the server's tests start their nodes with it. Each of them chooses the command and the
//! probe of readiness.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{Error, Result};
use std::path::{Path, PathBuf};
use std::process::{ChildStderr, ChildStdout, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tokio::time::sleep;

use crate::Process;

const POLL_INTERVAL: Duration = Duration::from_millis(5);
const PAUSE_TIMEOUT: Duration = Duration::from_secs(5);
const LOG_LINES_SHOWN: usize = 20;

/// A child process, which is killed when it is dropped. Errors name it, and quote the end of its log.
#[derive(Debug)]
pub struct Child {
    inner: std::process::Child,
    name: String,
    log: Option<PathBuf>,
}

impl Child {
    /// Starts a command with the standard streams that it has.
    ///
    /// # Errors
    /// If it cannot be started.
    pub fn spawn(name: &str, command: &mut Command) -> Result<Self> {
        let spawned = command.spawn();
        Ok(Self {
            inner: spawned
                .map_err(|error| Error::other(format!("cannot start {name}: {error}")))?,
            name: name.to_owned(),
            log: None,
        })
    }

    /// Starts a command without input, and appends all its output to `log`.
    ///
    /// # Errors
    /// If the log cannot be opened, or the command cannot be started.
    pub fn spawn_logged(name: &str, command: &mut Command, log: &Path) -> Result<Self> {
        let file = File::options().create(true).append(true).open(log)?;
        command.stdin(Stdio::null());
        command.stdout(file.try_clone()?).stderr(file);
        let mut child = Self::spawn(name, command)?;
        child.log = Some(log.to_owned());
        Ok(child)
    }

    /// Returns its process id.
    pub fn id(&self) -> u32 {
        self.inner.id()
    }

    /// Returns the handle for readings of its CPU time and memory.
    pub fn process(&self) -> Process {
        Process { pid: self.id() }
    }

    /// Takes its standard output, if that is piped.
    pub fn take_stdout(&mut self) -> Option<ChildStdout> {
        self.inner.stdout.take()
    }

    /// Takes its standard error, if that is piped.
    pub fn take_stderr(&mut self) -> Option<ChildStderr> {
        self.inner.stderr.take()
    }

    /// Returns its exit status, if it has ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.inner.try_wait().ok().flatten()
    }

    /// Checks that it has not ended.
    ///
    /// # Errors
    /// If it has.
    pub fn check_running(&mut self) -> Result<()> {
        match self.ended() {
            Some(status) => Err(self.failure(format_args!("ended with {status}"))),
            None => Ok(()),
        }
    }

    /// Calls `probe` every `interval` until it succeeds, and returns its result.
    ///
    /// # Errors
    /// If the process ends before that, or the probe still fails after `timeout`.
    pub async fn ready<T, E: Display, F>(
        &mut self,
        timeout: Duration,
        interval: Duration,
        mut probe: impl FnMut() -> F,
    ) -> Result<T>
    where
        F: Future<Output = std::result::Result<T, E>>,
    {
        let deadline = Instant::now() + timeout;
        loop {
            self.check_running()?;
            match probe().await {
                Ok(ready) => return Ok(ready),
                Err(why) if Instant::now() >= deadline => {
                    return Err(self.failure(format_args!("is not ready after {timeout:?}: {why}")));
                }
                Err(_) => {}
            }
            sleep(interval).await;
        }
    }

    /// Sends it a signal.
    ///
    /// # Errors
    /// If it has ended, because its id may belong to another process then.
    pub fn signal(&mut self, signal: Signal) -> Result<()> {
        self.check_running()?;
        Ok(kill_process(Pid::from_child(&self.inner), signal)?)
    }

    /// Stops it with SIGSTOP, and blocks until all its threads are stopped.
    ///
    /// # Errors
    /// If it has ended, or is not stopped within 5 s.
    pub fn pause(&mut self) -> Result<()> {
        self.signal(Signal::STOP)?;
        let deadline = Instant::now() + PAUSE_TIMEOUT;
        while !self.process().is_stopped() {
            if Instant::now() >= deadline {
                return Err(self.failure("did not stop in time"));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Resumes it with SIGCONT.
    ///
    /// # Errors
    /// If it has ended.
    pub fn resume(&mut self) -> Result<()> {
        self.signal(Signal::CONT)
    }

    /// Kills it with SIGKILL, so that it can neither flush nor close anything, and blocks until it is gone.
    ///
    /// # Errors
    /// If it has ended before.
    pub fn kill(mut self) -> Result<()> {
        self.signal(Signal::KILL)?;
        self.wait().map(drop)
    }

    /// Sends it SIGTERM, and waits until it ends.
    ///
    /// # Errors
    /// If it has ended before, or does not end within `timeout`.
    pub async fn terminate(&mut self, timeout: Duration) -> Result<ExitStatus> {
        self.signal(Signal::TERM)?;
        self.wait_within(timeout).await
    }

    /// Blocks until it ends.
    ///
    /// # Errors
    /// If the system cannot tell its exit status.
    pub fn wait(&mut self) -> Result<ExitStatus> {
        self.inner.wait()
    }

    /// Waits until it ends.
    ///
    /// # Errors
    /// If it does not end within `timeout`.
    pub async fn wait_within(&mut self, timeout: Duration) -> Result<ExitStatus> {
        let deadline = Instant::now() + timeout;
        loop {
            if let Some(status) = self.ended() {
                return Ok(status);
            }
            if Instant::now() >= deadline {
                return Err(self.failure(format_args!("is still running after {timeout:?}")));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn failure(&self, what: impl Display) -> Error {
        let name = &self.name;
        let Some(log) = &self.log else {
            return Error::other(format!("{name} {what}"));
        };
        let tail = log_tail(log);
        Error::other(format!("{name} {what}; its log ends with:\n{tail}"))
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        // Neither has an effect if the process has ended.
        let _ = self.inner.kill();
        let _ = self.inner.wait();
    }
}

/// Returns the last lines of a log; nothing if it cannot be read.
pub fn log_tail(log: &Path) -> String {
    let log = fs::read(log).unwrap_or_default();
    let log = String::from_utf8_lossy(&log);
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].join("\n")
}

#[cfg(test)]
mod tests {
    use std::future::ready;
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    const LONG: Duration = Duration::from_secs(60);

    fn sleeper() -> Child {
        Child::spawn("the sleeper", Command::new("sleep").arg("600")).expect("starts")
    }

    #[tokio::test]
    async fn the_probe_is_repeated_until_it_succeeds_or_the_time_is_over() {
        let mut child = sleeper();
        let mut results = [Err("no"), Err("no"), Ok(7)].into_iter();
        let probe = || ready(results.next().expect("not probed after its success"));
        assert_eq!(child.ready(LONG, POLL_INTERVAL, probe).await.unwrap(), 7);
        let late = child.ready(Duration::ZERO, LONG, || ready(Err::<(), _>("no")));
        let late = late.await.unwrap_err().to_string();
        assert_eq!(late, "the sleeper is not ready after 0ns: no");
    }

    #[tokio::test]
    async fn an_early_end_is_reported_with_the_end_of_the_log() {
        let directory = tempfile::tempdir().expect("a directory");
        let mut command = Command::new("sh");
        command.args(["-c", "seq 100; echo why >&2; exit 3"]);
        let log = directory.path().join("log");
        let mut child = Child::spawn_logged("n1", &mut command, &log).expect("starts");
        let ended = child.ready(LONG, POLL_INTERVAL, || ready(Err::<(), _>("no")));
        let ended = ended.await.unwrap_err().to_string();
        let start = "n1 ended with exit status: 3; its log ends with:\n82\n";
        assert!(ended.starts_with(start), "{ended}");
        assert!(ended.ends_with("100\nwhy"), "{ended}");
        assert!(child.kill().is_err());
    }

    #[tokio::test]
    async fn it_runs_until_it_is_terminated() {
        let mut child = sleeper();
        assert!(child.wait_within(Duration::ZERO).await.is_err());
        let status = child.terminate(LONG).await.expect("ends");
        assert_eq!(status.signal(), Some(Signal::TERM.as_raw()));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn it_is_paused_and_resumed_and_gone_when_dropped() {
        let mut child = sleeper();
        let process = child.process();
        assert!(!process.is_stopped());
        child.pause().expect("stops");
        assert!(process.is_stopped());
        child.resume().expect("runs");
        assert!(!process.is_stopped());
        drop(child);
        assert_eq!(process.name(), None);
    }
}
