//! Reads CPU time, memory and threads of a local process from Linux's `/proc`. Other systems give no readings.

mod listener;
mod stat;

use std::{fs, time::Duration};

pub(super) use listener::listening_on;

/// A process, identified by its id. Readings are `None` if it has ended or there is no `/proc`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) pid: u32,
}

impl Process {
    /// Returns this process.
    pub(super) fn own() -> Self {
        Self {
            pid: std::process::id(),
        }
    }

    /// Returns the user and system time of all threads, including those that have ended. The precision is a clock tick,
    /// usually 10 ms.
    pub(super) fn cpu(self) -> Option<Duration> {
        Some(self.stat()?.cpu(rustix::param::clock_ticks_per_second()))
    }

    /// Returns the number of running threads.
    pub(super) fn threads(self) -> Option<u64> {
        Some(self.stat()?.threads)
    }

    /// Returns the resident memory.
    pub(super) fn rss_bytes(self) -> Option<u64> {
        let statm = fs::read_to_string(format!("/proc/{}/statm", self.pid)).ok()?;
        let pages: u64 = statm.split_ascii_whitespace().nth(1)?.parse().ok()?;
        Some(pages * u64::try_from(rustix::param::page_size()).ok()?)
    }

    fn stat(self) -> Option<stat::Stat> {
        stat::Stat::parse(&fs::read_to_string(format!("/proc/{}/stat", self.pid)).ok()?)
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
        assert!(own.threads() >= Some(1));
        assert!(own.rss_bytes() > Some(1 << 16));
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
