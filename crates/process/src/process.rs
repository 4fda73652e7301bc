//! Finds a process by its port, and reads its name, CPU time, memory and threads.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use crate::{stat, tcp_table};

/// A process, identified by its id. Readings are `None` if it has ended or there is no `/proc`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Process {
    /// The process id.
    pub pid: u32,
}

impl Process {
    /// Returns this process.
    pub fn own() -> Self {
        Self {
            pid: std::process::id(),
        }
    }

    /// Returns the process that listens on `port`; `None` if there is none or this user may not inspect it.
    pub fn listening_on(port: u16) -> Option<Self> {
        let inodes = tcp_table::listening_on(tcp_table::sockets(), port);
        if inodes.is_empty() {
            return None;
        }
        Self::all().find(|process| process.socket_inodes().iter().any(|it| inodes.contains(it)))
    }

    /// Returns all processes of this machine.
    pub fn all() -> impl Iterator<Item = Self> {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        pids.map(|pid| Self { pid })
    }

    /// Returns the members of a process group, and their descendants that have left it.
    pub fn family_of_group(group: u32) -> Vec<Self> {
        let mut others = Vec::from_iter(Self::all().filter_map(|it| Some((it, it.stat()?))));
        let mut family: Vec<Self> = Vec::new();
        while let Some(index) = others.iter().position(|(_, stat)| {
            stat.group == u64::from(group)
                || family.iter().any(|it| u64::from(it.pid) == stat.parent)
        }) {
            family.push(others.swap_remove(index).0);
        }
        family
    }

    /// Returns the TCP ports on which these processes listen.
    pub fn listening_ports(processes: impl Iterator<Item = Self>) -> BTreeSet<u16> {
        let inodes = BTreeSet::from_iter(processes.flat_map(Self::socket_inodes));
        let sockets = tcp_table::sockets().into_iter();
        let listeners = sockets.filter(|it| it.listens && inodes.contains(&it.inode));
        listeners.map(|it| it.local_port).collect()
    }

    /// Returns the inodes of its sockets; none if this user may not inspect it.
    pub fn socket_inodes(self) -> BTreeSet<u64> {
        let descriptors = fs::read_dir(format!("/proc/{}/fd", self.pid));
        let descriptors = descriptors.into_iter().flatten().flatten();
        descriptors
            .filter_map(|descriptor| tcp_table::inode_behind(&descriptor.path()))
            .collect()
    }

    /// Returns the name of its program.
    pub fn name(self) -> Option<String> {
        Some(self.read("comm")?.trim_end().to_owned())
    }

    /// Returns the user and system time of all threads, including those that have ended. The precision is a clock tick,
    /// usually 10 ms.
    pub fn cpu(self) -> Option<Duration> {
        Some(self.stat()?.cpu(rustix::param::clock_ticks_per_second()))
    }

    /// Returns the number of running threads.
    pub fn threads(self) -> Option<u64> {
        Some(self.stat()?.threads)
    }

    /// Returns how often the running threads have gone to sleep, and so were woken.
    pub fn wake_ups(self) -> Option<u64> {
        let threads = fs::read_dir(format!("/proc/{}/task", self.pid)).ok()?;
        let counts = threads.flatten().filter_map(|thread| {
            let status = fs::read_to_string(thread.path().join("status")).ok()?;
            let count = status
                .lines()
                .find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))?;
            count.trim().parse::<u64>().ok()
        });
        Some(counts.sum())
    }

    /// Returns whether a signal has stopped all its threads.
    pub fn is_stopped(self) -> bool {
        let Ok(threads) = fs::read_dir(format!("/proc/{}/task", self.pid)) else {
            return false;
        };
        let stats = threads.flatten().map(|thread| thread.path().join("stat"));
        let mut stats = stats.filter_map(|stat| fs::read_to_string(stat).ok());
        // The state follows the name, which is in parentheses and may contain any character.
        stats.all(|stat| {
            stat.rsplit_once(") ")
                .is_some_and(|(_, rest)| rest.starts_with('T'))
        })
    }

    /// Returns the resident memory.
    pub fn rss_bytes(self) -> Option<u64> {
        let statm = self.read("statm")?;
        let pages: u64 = statm.split_ascii_whitespace().nth(1)?.parse().ok()?;
        Some(pages * u64::try_from(rustix::param::page_size()).ok()?)
    }

    fn stat(self) -> Option<stat::Stat> {
        stat::Stat::parse(&self.read("stat")?)
    }

    fn read(self, file: &str) -> Option<String> {
        fs::read_to_string(format!("/proc/{}/{file}", self.pid)).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn this_process_uses_memory_and_threads() {
        let own = Process::own();
        assert!(own.cpu().is_some());
        assert!(own.name().is_some_and(|name| name.starts_with("longhaul")));
        assert!(own.threads() >= Some(1));
        assert!(own.rss_bytes() > Some(1 << 16));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_listener_of_this_process_is_found() {
        let listeners = ["127.0.0.1:0", "[::1]:0"].map(std::net::TcpListener::bind);
        // Not every machine has IPv6.
        assert!(listeners[0].is_ok());
        for listener in listeners.iter().flatten() {
            let port = listener.local_addr().expect("it is bound").port();
            assert_eq!(Process::listening_on(port), Some(Process::own()));
            assert!(Process::listening_ports([Process::own()].into_iter()).contains(&port));
        }
    }

    #[test]
    fn a_missing_process_has_no_readings() {
        let gone = Process { pid: u32::MAX };
        assert_eq!(
            (gone.cpu(), gone.rss_bytes(), gone.threads()),
            (None, None, None)
        );
    }
}
