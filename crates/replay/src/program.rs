//! The user's program: its start, the end of its output, and its end.

use std::io::{self, Read};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use longhaul_process::Child;
use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::sync::oneshot;

use crate::guard::{Guard, Watch};
use crate::{Config, Error, environment};

/// Time between SIGTERM and SIGKILL, in which a wrapper such as `docker run` can pass the signal on.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
const STOP_LOOK_INTERVAL: Duration = Duration::from_millis(5);
/// Ends its process group when its input closes, which happens even if this process is killed.
const WATCHDOG: &str = "trap '' TERM HUP; read -r line; kill -s TERM 0; sleep 1; kill -s KILL 0";

const OUTPUT_BYTES_MAX: usize = 8 << 10;
const OUTPUT_LINES_MAX: usize = 40;
/// Time for which the rest of the output is awaited. A process that has left the group can keep the pipe open.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(2);

/// A running program. Dropping it kills its process group.
pub(crate) struct Program {
    group: Group,
    /// Dropped after the group, so that it also covers the shutdown.
    watch: Option<Watch>,
    output: Arc<Mutex<Vec<u8>>>,
    output_ended: oneshot::Receiver<()>,
}

struct Group {
    leader: Child,
    id: Pid,
    /// `None` on a machine without a shell.
    _watchdog: Option<Child>,
}

impl Program {
    /// Starts the program, with `address` as its server.
    pub(crate) fn start(config: &Config, address: &str, guard: &Guard) -> io::Result<Self> {
        let (mut reader, writer) = io::pipe()?;
        let mut command = Command::new(&config.program);
        command.args(&config.arguments).process_group(0);
        command.stdin(Stdio::null());
        command.stdout(writer.try_clone()?).stderr(writer);
        environment::remove_credentials(&mut command);
        environment::set_server(&mut command, address, &config.hub, &config.variables);
        let name = config.program.to_string_lossy();
        let group = Group::of(guard.confine(|| Child::spawn(&name, &mut command))?);
        let watch = guard.watch(group.leader.id())?;
        let output = Arc::new(Mutex::new(Vec::new()));
        let (kept, (ended, output_ended)) = (output.clone(), oneshot::channel());
        std::thread::Builder::new().spawn(move || {
            let mut chunk = [0; OUTPUT_BYTES_MAX];
            while let Ok(count @ 1..) = reader.read(&mut chunk) {
                let mut kept = kept.lock();
                let excess = (kept.len() + count).saturating_sub(OUTPUT_BYTES_MAX);
                kept.drain(..excess);
                kept.extend_from_slice(&chunk[..count]);
            }
            drop(ended);
        })?;
        Ok(Self {
            group,
            watch,
            output,
            output_ended,
        })
    }

    pub(crate) fn ended(&mut self) -> Option<ExitStatus> {
        self.group.leader.ended()
    }

    /// Returns an error if the program was killed for connecting to a real server.
    pub(crate) fn check_connections(&self) -> Result<(), Error> {
        let caught = self.watch.as_ref().and_then(Watch::caught);
        caught.map_or(Ok(()), |server| Err(Error::RealServer(server)))
    }

    /// Kills the program, and returns the last lines of its output.
    pub(crate) async fn kill(self) -> String {
        drop(self.group);
        drop(self.watch);
        let _ = tokio::time::timeout(OUTPUT_TIMEOUT, self.output_ended).await;
        let output = String::from_utf8_lossy(&self.output.lock()).replace('\t', "    ");
        let lines = Vec::from_iter(output.lines());
        lines[lines.len().saturating_sub(OUTPUT_LINES_MAX)..].join("\n")
    }
}

impl Group {
    fn of(leader: Child) -> Self {
        let id = leader.id().cast_signed();
        let mut watchdog = Command::new("/bin/sh");
        watchdog.args(["-c", WATCHDOG]).process_group(id);
        watchdog.stdin(Stdio::piped());
        watchdog.stdout(Stdio::null()).stderr(Stdio::null());
        Self {
            leader,
            id: Pid::from_raw(id).expect("the id of a process"),
            _watchdog: Child::spawn("the watchdog", &mut watchdog).ok(),
        }
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // The signals fail if all its processes have ended.
        let _ = kill_process_group(self.id, Signal::TERM);
        let began = Instant::now();
        while self.leader.ended().is_none() && began.elapsed() < STOP_TIMEOUT {
            std::thread::sleep(STOP_LOOK_INTERVAL);
        }
        let _ = kill_process_group(self.id, Signal::KILL);
    }
}
