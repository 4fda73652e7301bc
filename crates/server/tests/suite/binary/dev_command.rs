//! Tests of `longhaul dev --ephemeral -- COMMAND`, and of the data that killed servers leave.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::binary::dev::{Dev, longhaul, path_text};

const BINARY: &str = env!("CARGO_BIN_EXE_longhaul");

/// The temporary directory of the servers of one test.
struct Scratch(TempDir);

/// A run whose command has printed its first line.
struct Running {
    child: Child,
    stdout: BufReader<ChildStdout>,
}

impl Scratch {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a directory"))
    }

    fn prepare(&self, mut command: Command) -> Command {
        command.env("TMPDIR", self.0.path()).env("BINARY", BINARY);
        command.env("PATH", "/usr/bin:/bin").stdin(Stdio::piped());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    fn dev(&self, args: &[&str]) -> Command {
        self.prepare(longhaul(&[&["dev", "--ephemeral"], args].concat()))
    }

    fn script(&self, script: &str) -> Command {
        self.dev(&["--", "sh", "-c", script])
    }

    fn count(&self) -> usize {
        fs::read_dir(self.0.path()).expect("listed").count()
    }

    /// Returns the only server, which has written its process id into its lock file.
    fn server(&self) -> Pid {
        let dir = fs::read_dir(self.0.path()).expect("listed").next();
        let lock = dir.expect("a server").expect("read").path().join("LOCK");
        let id = fs::read_to_string(lock).expect("read");
        Pid::from_raw(id.trim().parse().expect("a number")).expect("not 0")
    }
}

impl Running {
    fn start(command: &mut Command) -> Self {
        let mut child = command.spawn().expect("runs");
        let stdout = BufReader::new(child.stdout.take().expect("piped"));
        let mut running = Self { child, stdout };
        assert_eq!(running.line(), "ready");
        running
    }

    fn line(&mut self) -> String {
        let mut line = String::new();
        self.stdout.read_line(&mut line).expect("text");
        line.trim_end().to_owned()
    }

    fn send(&mut self, text: &str) {
        let stdin = self.child.stdin.as_mut().expect("piped");
        stdin.write_all(text.as_bytes()).expect("sent");
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("it runs");
    }

    /// Returns the exit code and standard error. Keeps standard input open until the process has ended.
    fn end(mut self) -> (Option<i32>, String) {
        let stdin = self.child.stdin.take();
        let code = self.child.wait().expect("it ends").code();
        drop(stdin);
        let (mut stderr, mut text) = (self.child.stderr.take().expect("piped"), String::new());
        stderr.read_to_string(&mut text).expect("text");
        (code, text)
    }
}

/// Returns the exit code, standard output and standard error.
fn outcome(command: &mut Command) -> (Option<i32>, String, String) {
    let output = command.output().expect("runs");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    let code = output.status.code();
    (code, text(output.stdout), text(output.stderr))
}

#[test]
fn the_command_reaches_the_server_and_owns_the_streams_and_the_exit_code() {
    let scratch = Scratch::new();
    // Terminating writes an audit log line, which has no log level.
    let script = r#"echo ready; read id; "$BINARY" instance start Order --id "$id" >/dev/null 2>&1
        "$BINARY" instance terminate "$id" 2>/dev/null; echo problem >&2; exit 3"#;
    let mut running = Running::start(&mut scratch.script(script));
    assert_eq!(scratch.count(), 1);
    running.send("order-1\n");
    assert_eq!(running.line(), "order-1: terminated");
    assert_eq!(running.end(), (Some(3), "problem\n".to_owned()));
    assert_eq!(scratch.count(), 0);
}

#[test]
fn variables_point_to_the_new_server_instead_of_a_real_one() {
    let scratch = Scratch::new();
    let mut command = scratch.dev(&["--hub", "orders", "--env", "OWN={hub}!", "--", "env"]);
    for name in [
        "ENDPOINT",
        "LONGHAUL_CONTEXT",
        "LONGHAUL_HUB",
        "LONGHAUL_KEY",
    ] {
        command.env(name, "production");
    }
    let (code, variables, errors) = outcome(&mut command);
    assert_eq!((code, &*errors), (Some(0), ""));
    assert!(!variables.contains("=production"), "{variables}");
    let url = variables
        .lines()
        .find_map(|it| it.strip_prefix("ENDPOINT="));
    let url = url.expect("set");
    assert!(url.starts_with("http://localhost:"), "{url}");
    let connection = format!("Endpoint={url};TaskHub=orders;Authentication=None");
    for expected in [
        &format!("DURABLE_TASK_SCHEDULER_CONNECTION_STRING={connection}"),
        &format!("LONGHAUL_ENDPOINT={connection}"),
        "TASKHUB=orders",
        "OWN=orders!",
    ] {
        assert!(variables.lines().any(|it| it == expected), "{variables}");
    }
}

#[test]
fn a_log_level_shows_the_log() {
    let scratch = Scratch::new();
    let (code, output, log) = outcome(&mut scratch.dev(&["--log-level", "info", "--", "true"]));
    assert_eq!((code, &*output), (Some(0), ""), "{log}");
    assert!(log.contains("stopped"), "{log}");
}

#[test]
fn a_command_that_cannot_run_has_the_exit_code_of_a_shell() {
    let scratch = Scratch::new();
    for (program, expected) in [("no-such-program", 127), (path_text(scratch.0.path()), 126)] {
        let (code, _, error) = outcome(&mut scratch.dev(&["--", program]));
        assert_eq!(code, Some(expected), "{error}");
        assert!(
            error.contains(&format!("cannot run {program:?}")),
            "{error}"
        );
        assert_eq!(scratch.count(), 0);
    }
}

#[test]
fn signals_reach_the_command_while_the_server_still_runs() {
    let scratch = Scratch::new();
    let script =
        r#"trap '"$BINARY" hub list -o name' USR1; echo ready; while :; do sleep 0.05; done"#;
    let mut running = Running::start(&mut scratch.script(script));
    running.signal(Signal::USR1);
    assert_eq!(running.line(), "default");
    running.signal(Signal::TERM);
    assert_eq!(running.end().0, Some(128 + 15));
    assert_eq!(scratch.count(), 0);
}

#[test]
fn ignored_signals_stay_ignored_in_the_command() {
    let scratch = Scratch::new();
    let mut nohup = Command::new("nohup");
    nohup.env_clear().args([BINARY, "dev", "--ephemeral", "--"]);
    nohup.args(["sh", "-c", "kill -HUP $$; echo alive"]);
    assert_eq!(outcome(&mut scratch.prepare(nohup)).1, "alive\n");
}

/// The command counts interrupts, and ends at SIGUSR1. Signals are forwarded in the order of their numbers, so a forwarded
/// SIGINT would arrive before that.
#[test]
fn ctrl_c_in_a_terminal_interrupts_the_command_once_and_spares_the_server() {
    const TERMINAL: &str = r#"
import os, pty, signal, sys
COMMAND = """
import os, signal, subprocess
signal.signal(signal.SIGINT, lambda *_: None)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT, signal.SIGUSR1])
print('read', input())
while signal.sigwait([signal.SIGINT, signal.SIGUSR1]) == signal.SIGINT:
    print('interrupted')
subprocess.run([os.environ['BINARY'], 'hub', 'list', '-o', 'name'], check=True)
"""
binary = os.environ["BINARY"]
pid, terminal = pty.fork()
if pid == 0:
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    os.execv(binary, [binary, "dev", "--ephemeral", "--", sys.executable, "-c", COMMAND])
seen = b""
def expect(text):
    global seen
    while text not in seen:
        seen += os.read(terminal, 1000)
os.write(terminal, b"line\n"); expect(b"read line")
# Paused, so that the command has taken the terminal's signal before another one could merge with it.
os.kill(pid, signal.SIGSTOP); os.waitpid(pid, os.WUNTRACED)
os.write(terminal, b"\x03"); expect(b"interrupted")
os.kill(pid, signal.SIGCONT)
os.kill(pid, signal.SIGUSR1); expect(b"default")
print(seen.count(b"interrupted"), os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
"#;
    let scratch = Scratch::new();
    let mut python = Command::new("python3");
    python.env_clear().args(["-c", TERMINAL]);
    let mut python = scratch.prepare(python);
    python.env("PATH", std::env::var_os("PATH").expect("set"));
    let (_, output, errors) = outcome(&mut python);
    assert_eq!(output, "1 0\n", "{errors}");
}

#[test]
fn a_server_that_cannot_start_is_reported_and_the_command_does_not_run() {
    let scratch = Scratch::new();
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = taken.local_addr().expect("bound").port().to_string();
    let args = ["--host", "127.0.0.1", "--port", &port, "--", "echo", "ran"];
    let (code, output, error) = outcome(&mut scratch.dev(&args));
    assert_eq!((code, &*output), (Some(125), ""), "{error}");
    for part in ["the server failed to start", &port, "--port"] {
        assert!(error.contains(part), "{error}");
    }
}

#[test]
fn a_crash_of_the_server_is_reported_and_ends_the_command() {
    let scratch = Scratch::new();
    let running = Running::start(&mut scratch.script("echo ready; read never"));
    kill_process(scratch.server(), Signal::KILL).expect("it runs");
    let (code, error) = running.end();
    assert_eq!(code, Some(125), "{error}");
    let expected = "the server ended while the command was running (signal: 9";
    assert!(error.contains(expected), "{error}");
    assert_eq!(scratch.count(), 0);
}

#[test]
fn the_server_cleans_up_if_its_parent_is_killed() {
    let scratch = Scratch::new();
    let running = Running::start(&mut scratch.script("echo ready; read never"));
    running.signal(Signal::KILL);
    assert_eq!(running.end().0, None);
    let deadline = Instant::now() + Duration::from_secs(120);
    while scratch.count() > 0 {
        assert!(Instant::now() < deadline, "the data is still there");
        // tidy: the server is not our child, so its end can only be polled
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn the_next_server_deletes_the_data_of_a_killed_one_but_not_of_a_running_one() {
    let scratch = Scratch::new();
    let start = || Dev::ready(&mut scratch.dev(&["--port", "0", "--dashboard-port", "0"]));
    let (_running, killed) = (start(), start());
    killed.stop(Signal::KILL);
    assert_eq!(scratch.count(), 2);
    start().stop(Signal::TERM);
    assert_eq!(scratch.count(), 1);
}
