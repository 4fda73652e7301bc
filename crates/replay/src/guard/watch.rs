//! Kills the program as soon as the kernel's socket table shows a connection from it to a server.
//!
//! Reading that table takes several milliseconds, in which a worker on the same machine can finish a work item. The watch
//! therefore polls the program's file descriptors, which is fast, and pauses a process while it looks up a new socket.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use longhaul_process::{Process, tcp_table};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use super::Targets;

const POLL_INTERVAL: Duration = Duration::from_micros(500);
/// Interval at which the program's processes are listed, and its older sockets are looked up again.
const REFRESH_INTERVAL: Duration = Duration::from_millis(50);
/// Number of times that a new socket is looked up. It is not in the table before it connects, or if it is not for TCP.
const LOOKUPS_MAX: u8 = 3;

/// A thread that watches the connections of a process group and its descendants, until it is dropped.
pub(crate) struct Watch {
    caught: Arc<OnceLock<SocketAddr>>,
    stop: SyncSender<()>,
    thread: Option<JoinHandle<()>>,
}

/// The sockets of the program.
struct Sockets {
    targets: Targets,
    group: u32,
    processes: Vec<Process>,
    refreshed_at: Option<Instant>,
    /// The number of lookups so far, by inode.
    lookups: BTreeMap<u64, u8>,
}

impl Watch {
    pub(super) fn start(targets: Targets, group: u32) -> io::Result<Self> {
        let (caught, (stop, stopped)) = (Arc::new(OnceLock::new()), sync_channel(1));
        let record = caught.clone();
        let thread = thread::Builder::new().spawn(move || {
            let mut sockets = Sockets {
                targets,
                group,
                processes: Vec::new(),
                refreshed_at: None,
                lookups: BTreeMap::new(),
            };
            while stopped.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if let Some(server) = sockets.find_connection() {
                    // Recorded first, so that the program's exit is not mistaken for a crash.
                    record.get_or_init(|| server);
                    return sockets.kill();
                }
            }
        })?;
        Ok(Self {
            caught,
            stop,
            thread: Some(thread),
        })
    }

    /// Returns the server that the program has connected to, if it was killed for that.
    pub(crate) fn caught(&self) -> Option<SocketAddr> {
        self.caught.get().copied()
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        // Fails if the thread has already ended.
        let _ = self.stop.try_send(());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl Sockets {
    /// Returns a target that the program is connected to. In that case, its processes may be left paused.
    fn find_connection(&mut self) -> Option<SocketAddr> {
        let is_due = self
            .refreshed_at
            .is_none_or(|at| at.elapsed() >= REFRESH_INTERVAL);
        if is_due {
            self.processes = Process::family_of_group(self.group);
            self.refreshed_at = Some(Instant::now());
        }
        let mut owners = BTreeMap::new();
        for &process in &self.processes {
            owners.extend(
                process
                    .socket_inodes()
                    .into_iter()
                    .map(|inode| (inode, process)),
            );
        }
        self.lookups.retain(|inode, _| owners.contains_key(inode));
        let mut paused = Vec::new();
        for (inode, owner) in &owners {
            let lookups = self.lookups.entry(*inode).or_default();
            if *lookups < LOOKUPS_MAX {
                *lookups += 1;
                signal(*owner, Signal::STOP);
                paused.push(*owner);
            }
        }
        if paused.is_empty() && !is_due {
            return None;
        }
        for socket in tcp_table::sockets() {
            if !owners.contains_key(&socket.inode) {
                continue;
            }
            self.lookups.insert(socket.inode, LOOKUPS_MAX);
            // A process that is just starting still has copies of our own connections to the server.
            if self.targets.contains(socket.remote)
                && !Process::own().socket_inodes().contains(&socket.inode)
            {
                return Some(socket.remote);
            }
        }
        for process in paused {
            signal(process, Signal::CONT);
        }
        None
    }

    /// Sends SIGKILL to the whole program, because a worker that shuts down gracefully would finish its work items.
    fn kill(&self) {
        let _ =
            Pid::from_raw(self.group.cast_signed()).map(|it| kill_process_group(it, Signal::KILL));
        for &process in &self.processes {
            signal(process, Signal::KILL);
        }
    }
}

fn signal(process: Process, signal: Signal) {
    // Fails if the process has already ended.
    let _ = Pid::from_raw(process.pid.cast_signed()).map(|it| kill_process(it, signal));
}
