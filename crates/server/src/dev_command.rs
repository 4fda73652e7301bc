//! `longhaul dev --ephemeral -- COMMAND`: runs a command, usually a test suite, against a temporary server.
//!
//! ```text
//! this process ─┬─ server    its own process group, so that it outlives the command's cleanup after Ctrl-C
//!               └─ command   our process group and standard streams, so that it can use the terminal
//! ```
//!
//! The server is a separate process because a node aborts or restarts itself after a storage fault. This process can then
//! still report the failure, end the command and delete the data.

mod server_process;
mod signals;

use std::io::{self, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitCode, ExitStatus};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::Context;
use longhaul_auth::Role;
use longhaul_config::{Anonymous, Config, Loaded, Origin};
use longhaul_replay::environment;
use longhaul_types::HubName;
use rustix::process::{Pid, Signal, kill_process};

use self::server_process::ServerProcess;
pub(crate) use self::server_process::{announce, stop_with_parent};
use self::signals::Signals;
use crate::args::DevArgs;

/// The exit codes that `env`, `timeout` and `docker run` also use.
const SERVER_FAILED: u8 = 125;
const CANNOT_EXECUTE: u8 = 126;
const NOT_FOUND: u8 = 127;
const SIGNAL_BASE: i32 = 128;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long a process may take to end after SIGTERM, before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the configuration of the server. It listens on free ports, unless the user has chosen others.
pub(crate) fn load(args: &DevArgs) -> anyhow::Result<Loaded> {
    let mut defaults = Config::dev();
    defaults.listen.grpc.port = 0;
    defaults.listen.dashboard.set_port(0, &defaults.listen.grpc);
    args.node.load(defaults)
}

/// Starts the server, runs the command and stops the server. Returns the command's exit code.
pub(crate) fn run(args: &DevArgs) -> ExitCode {
    ExitCode::from(supervise(args).unwrap_or_else(|error| {
        report(&error);
        SERVER_FAILED
    }))
}

fn supervise(args: &DevArgs) -> anyhow::Result<u8> {
    let loaded = load(args)?;
    // RUST_LOG does not count, because it is probably meant for the command.
    let shows_log = matches!(loaded.origin("telemetry.log_level"), Origin::Flag(_));
    if !shows_log {
        loaded.print_warnings();
    }
    let mut signals = Signals::listen().context("cannot listen for signals")?;
    let mut server = ServerProcess::spawn(shows_log)?;
    let address = loop {
        if let Some(received) = signals.received().next() {
            return Ok(code_of_signal(received.signal.as_raw()));
        }
        if let Some(address) = server.address()? {
            break address;
        }
        sleep(POLL_INTERVAL);
    };
    let mut child = match command(args, &loaded.config, &address).spawn() {
        Ok(child) => child,
        Err(error) => {
            let (code, advice) = match error.kind() {
                io::ErrorKind::NotFound => (NOT_FOUND, "check its name and your PATH"),
                _ => (CANNOT_EXECUTE, "check that it is an executable program"),
            };
            let program = &args.command[0];
            report(&anyhow::anyhow!(
                "cannot run {program:?}: {error}; {advice}"
            ));
            return Ok(code);
        }
    };
    loop {
        let ended = child.try_wait().context("cannot wait for the command")?;
        // Checked second, so that a command that ended because of the server is not blamed.
        if let Err(failure) = server.check_running() {
            report(&failure);
            stop(&mut child);
            return Ok(SERVER_FAILED);
        }
        if let Some(status) = ended {
            return Ok(code_of(status));
        }
        for received in signals.received().filter(|it| !it.is_from_keyboard) {
            // Fails only if the command now runs as another user.
            let _ = kill_process(Pid::from_child(&child), received.signal);
        }
        sleep(POLL_INTERVAL);
    }
}

fn command(args: &DevArgs, config: &Config, address: &str) -> Command {
    let mut command = Command::new(&args.command[0]);
    command.args(&args.command[1..]);
    // If the server requires authentication, the keys in the environment are meant for it.
    if config.auth.anonymous == Anonymous::As(Role::Admin) {
        environment::remove_credentials(&mut command);
    }
    // It would override the task hub in LONGHAUL_ENDPOINT.
    command.env_remove("LONGHAUL_HUB");
    let first_hub = config.hubs.create.first();
    let hub = first_hub.map_or("default", HubName::as_str);
    environment::set_server(&mut command, address, hub, &args.env);
    command
}

/// Sends SIGTERM to a process that still runs, and waits for its end. Kills it after [`STOP_TIMEOUT`].
fn stop(child: &mut Child) {
    let is_running = |child: &mut Child| matches!(child.try_wait(), Ok(None));
    if is_running(child) {
        let _ = kill_process(Pid::from_child(child), Signal::TERM);
    }
    let began = Instant::now();
    while is_running(child) && began.elapsed() < STOP_TIMEOUT {
        sleep(POLL_INTERVAL);
    }
    // Neither has an effect if the process has ended.
    let _ = child.kill();
    let _ = child.wait();
}

/// Returns the exit code that a shell would report.
fn code_of(status: ExitStatus) -> u8 {
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    code.unwrap_or_else(|| code_of_signal(status.signal().unwrap_or_default()))
}

fn code_of_signal(signal: i32) -> u8 {
    u8::try_from(SIGNAL_BASE + signal).unwrap_or(u8::MAX)
}

fn report(error: &anyhow::Error) {
    // Errors are ignored, because standard error may be closed.
    let _ = writeln!(
        io::stderr(),
        "longhaul: {}",
        longhaul_node::error_text(error)
    );
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{self, Cli};

    #[test]
    fn ports_are_free_unless_they_are_given() {
        for (flags, expected) in [
            ("", (0, 0)),
            ("--host 127.0.0.1", (0, 0)),
            ("--port 8080", (8080, 0)),
            ("--dashboard-port 8082", (0, 8082)),
        ] {
            let line = format!("longhaul dev --ephemeral {flags} -- pytest --port 1");
            let args::Command::Dev(args) = Cli::parse_from(line.split_whitespace()).command else {
                panic!("another command");
            };
            let listen = load(&args).expect("valid").config.listen;
            let dashboard = listen.dashboard.as_ref().expect("it is on");
            assert_eq!((listen.grpc.port, dashboard.port), expected, "{flags}");
        }
    }
}
