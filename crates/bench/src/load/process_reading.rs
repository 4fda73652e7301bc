//! Reads the CPU time and the bytes written of a server process and its threads from Linux's `/proc`.

use std::{collections::BTreeMap, fs, path::Path, time::Duration};

use longhaul_process::Process;

/// The counters of a process since it started. Counters that cannot be read are `None`.
#[derive(Debug, Default)]
pub(super) struct ProcessReading {
    pub(super) pid: u32,
    /// Includes threads that have exited.
    pub(super) cpu: Option<Duration>,
    /// See [`disk_bytes`].
    pub(super) disk_bytes: Option<u64>,
    /// The running threads, by ID.
    pub(super) threads: BTreeMap<u32, ThreadReading>,
}

/// The counters of a thread since it started.
#[derive(Debug)]
pub(super) struct ThreadReading {
    pub(super) name: String,
    pub(super) cpu: Duration,
    /// Bytes passed to write calls, for both files and sockets.
    pub(super) written_bytes: Option<u64>,
}

impl ProcessReading {
    pub(super) fn of(process: Process) -> Self {
        let entries = fs::read_dir(format!("/proc/{}/task", process.pid));
        let threads = entries.into_iter().flatten().flatten().filter_map(|entry| {
            let id: u32 = entry.file_name().to_str()?.parse().ok()?;
            Some((id, read_thread(&entry.path())?))
        });
        Self {
            pid: process.pid,
            cpu: process.cpu(),
            disk_bytes: disk_bytes(process),
            threads: threads.collect(),
        }
    }
}

/// Returns the bytes that the process has caused to be written to disk. The kernel counts them in whole pages.
pub(super) fn disk_bytes(process: Process) -> Option<u64> {
    let io = fs::read_to_string(format!("/proc/{}/io", process.pid)).ok()?;
    counter(&io, "write_bytes:")
}

fn read_thread(dir: &Path) -> Option<ThreadReading> {
    let read = |file: &str| fs::read_to_string(dir.join(file)).ok();
    let cpu_ns: u64 = read("schedstat")?.split_once(' ')?.0.parse().ok()?;
    Some(ThreadReading {
        name: read("comm")?.trim_end().to_owned(),
        cpu: Duration::from_nanos(cpu_ns),
        written_bytes: read("io").and_then(|io| counter(&io, "wchar:")),
    })
}

/// Returns one value of an `io` file, see proc_pid_io(5).
fn counter(io: &str, label: &str) -> Option<u64> {
    let value = io.lines().find_map(|line| line.strip_prefix(label))?;
    value.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_found_by_their_whole_label() {
        let io = "wchar: 12\ncancelled_write_bytes: 1\nwrite_bytes: 4096\n";
        assert_eq!(counter(io, "wchar:"), Some(12));
        assert_eq!(counter(io, "write_bytes:"), Some(4096));
        assert_eq!(counter(io, "rchar:"), None);
    }
}
