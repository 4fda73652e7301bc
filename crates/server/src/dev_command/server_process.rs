//! Starts, watches and stops the server for a command. It is this binary with the same arguments, plus `--for-command`.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::Once;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use longhaul_config::ListenAddress;
use longhaul_node::data_dir::remove_abandoned;
use rustix::process::{Signal, getpid, kill_process};

/// How long the server may take to start. On a full disk, it would wait forever.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Number of log lines that are shown if the server fails.
const LOG_LINES_MAX: usize = 20;

/// A server process. Dropping it stops the server and deletes its data.
pub(super) struct ServerProcess {
    child: Child,
    began: Instant,
    /// Returns the line that [`announce`] writes, or nothing if the server ends before that.
    announcement: Option<JoinHandle<Option<String>>>,
    /// Returns the end of the log once the server has ended. `None` if the user sees the log.
    log: Option<JoinHandle<String>>,
}

/// Sends the server's address to the parent process, which reads only one line.
///
/// If the parent no longer reads, the server stops: either the parent has ended, or the server has restarted itself after a
/// storage fault and has lost the command's data.
pub(crate) fn announce(grpc: &ListenAddress) {
    if let Err(error) = writeln!(io::stdout(), "{}:{}", grpc.client_host(), grpc.port) {
        tracing::warn!(%error, "no command is waiting for this server; stopping");
        stop_own_process();
    }
}

/// Stops the server when its standard input closes, which happens even if the parent process is killed. The kernel's
/// parent-death signal is unsuitable, because it can arrive once for each thread of the parent.
pub(crate) fn stop_with_parent() {
    thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        stop_own_process();
    });
}

/// Sends SIGTERM only once, because a second signal ends a server before it has deleted its data.
fn stop_own_process() {
    static SENT: Once = Once::new();
    SENT.call_once(|| {
        let _ = kill_process(getpid(), Signal::TERM);
    });
}

impl ServerProcess {
    /// Starts the server.
    pub(super) fn spawn(shows_log: bool) -> anyhow::Result<Self> {
        let binary = std::env::current_exe().context("cannot find the path of this binary")?;
        let mut command = Command::new(binary);
        // The first two arguments are the binary and `dev`.
        let arguments = std::env::args_os().skip(2);
        command.args(["dev", "--for-command"]).args(arguments);
        command.process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        if !shows_log {
            command.stderr(Stdio::piped());
        }
        let mut child = command.spawn().context("cannot start the server")?;
        let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
        Ok(Self {
            child,
            began: Instant::now(),
            announcement: stdout.map(|pipe| thread::spawn(|| lines(pipe).next())),
            log: stderr.map(|pipe| thread::spawn(|| last_lines(pipe))),
        })
    }

    /// Returns `HOST:PORT` as soon as the server accepts calls, and only once. Does not wait.
    pub(super) fn address(&mut self) -> anyhow::Result<Option<String>> {
        if let Ok(Some(status)) = self.child.try_wait() {
            return Err(self.failure(&format!("failed to start ({status})")));
        }
        if self.began.elapsed() > START_TIMEOUT {
            return Err(self.failure(&format!("did not start within {START_TIMEOUT:?}")));
        }
        let announced = self.announcement.take_if(|it| it.is_finished());
        Ok(announced.and_then(|it| it.join().ok().flatten()))
    }

    /// Returns an error with the end of the log if the server has ended.
    pub(super) fn check_running(&mut self) -> anyhow::Result<()> {
        let Ok(Some(status)) = self.child.try_wait() else {
            return Ok(());
        };
        Err(self.failure(&format!(
            "ended while the command was running ({status}), so the command's results are not valid"
        )))
    }

    fn failure(&mut self, what: &str) -> anyhow::Error {
        super::stop(&mut self.child);
        match self.log.take().and_then(|log| log.join().ok()) {
            Some(log) if !log.is_empty() => anyhow!("the server {what}; its log ends with:{log}"),
            _ => anyhow!("the server {what}"),
        }
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        super::stop(&mut self.child);
        // A server that has crashed or was killed could not delete its data.
        remove_abandoned(&std::env::temp_dir());
    }
}

fn lines(pipe: impl Read) -> impl Iterator<Item = String> {
    let lines = BufReader::new(pipe).split(b'\n').map_while(Result::ok);
    lines.map(|line| String::from_utf8_lossy(&line).into_owned())
}

/// Reads a log to its end, and returns the last lines, each after a line break and indented.
fn last_lines(pipe: impl Read) -> String {
    let mut kept = VecDeque::new();
    for line in lines(pipe) {
        if kept.len() == LOG_LINES_MAX {
            kept.pop_front();
        }
        kept.push_back(format!("\n  {line}"));
    }
    String::from_iter(kept)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_end_of_a_log_is_kept() {
        let log = [&b"early\n".repeat(100)[..], b"\xff\nlast"].concat();
        let expected = "\n  early".repeat(LOG_LINES_MAX - 2) + "\n  \u{fffd}\n  last";
        assert_eq!(last_lines(&log[..]), expected);
    }
}
