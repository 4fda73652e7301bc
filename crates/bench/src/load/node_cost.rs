//! Computes a node's CPU time and bytes written per orchestration, in total and by kind of thread.

use std::{collections::BTreeMap, time::Duration};

use serde::Serialize;

use super::process_reading::ProcessReading;
use crate::output::{Rows, kilobytes, or_dash, ratio};

/// The kinds of thread that write the node's log and database. Writes of other threads include network traffic.
const STORAGE_KINDS: [&str; 3] = ["wal", "flush", "compaction"];
const OTHER: &str = "other";

/// The resources that one server process used during the measured window.
#[derive(Debug, Serialize)]
pub(super) struct NodeCost {
    pid: u32,
    /// Whether the process exited during the window, which leaves the other measurements incomplete.
    exited: bool,
    cpu_us_per_orchestration: Option<f64>,
    /// The sum over [`STORAGE_KINDS`].
    written_bytes_per_orchestration: Option<f64>,
    /// The kernel's count for the whole process, in whole pages.
    disk_bytes_per_orchestration: Option<f64>,
    threads: BTreeMap<&'static str, KindCost>,
}

/// The resources that all threads of one kind used.
#[derive(Debug, Serialize)]
struct KindCost {
    /// The number of threads at the end of the window.
    count: usize,
    cpu_us_per_orchestration: Option<f64>,
    written_bytes_per_orchestration: Option<f64>,
}

#[derive(Default)]
struct Sums {
    count: usize,
    cpu: Duration,
    written_bytes: Option<u64>,
}

impl NodeCost {
    /// Divides the difference between two readings by the number of `completed` orchestrations.
    pub(super) fn between(before: &ProcessReading, after: &ProcessReading, completed: u64) -> Self {
        let us_each = |cpu: Duration| ratio(cpu.as_secs_f64() * 1e6, completed as f64);
        let bytes_each = |bytes: u64| ratio(bytes as f64, completed as f64);
        let cpu = after
            .cpu
            .zip(before.cpu)
            .and_then(|(a, b)| a.checked_sub(b));
        let disk_bytes = after
            .disk_bytes
            .zip(before.disk_bytes)
            .and_then(|(a, b)| a.checked_sub(b));

        let mut kinds = sum_by_kind(before, after);
        if let Some(total) = cpu {
            // The time of threads that have exited appears only in the total.
            let attributed: Duration = kinds.values().map(|sums| sums.cpu).sum();
            kinds.entry(OTHER).or_default().cpu += total.saturating_sub(attributed);
        }
        let written = kinds.values().filter_map(|sums| sums.written_bytes);
        let threads = kinds.iter().map(|(kind, sums)| {
            let cost = KindCost {
                count: sums.count,
                cpu_us_per_orchestration: us_each(sums.cpu),
                written_bytes_per_orchestration: sums.written_bytes.and_then(bytes_each),
            };
            (*kind, cost)
        });
        Self {
            pid: after.pid,
            // A process that its parent has not reaped yet still has one thread.
            exited: before.threads.len() > 1 && after.threads.len() <= 1,
            cpu_us_per_orchestration: cpu.and_then(us_each),
            written_bytes_per_orchestration: written
                .reduce(u64::saturating_add)
                .and_then(bytes_each),
            disk_bytes_per_orchestration: disk_bytes.and_then(bytes_each),
            threads: threads.collect(),
        }
    }

    /// Returns the table rows. `noun` names the unit of work, such as "orchestration".
    pub(super) fn rows(&self, noun: &str) -> Rows {
        if self.exited {
            let warning = format!(
                "PID {} exited during the run, so the totals are incomplete",
                self.pid
            );
            return vec![("node", warning)];
        }
        let total = format!(
            "PID {}, per {noun}: {} CPU, {} written, {} disk I/O",
            self.pid,
            or_dash(self.cpu_us_per_orchestration, "µs"),
            kilobytes(self.written_bytes_per_orchestration),
            kilobytes(self.disk_bytes_per_orchestration),
        );
        let mut rows = vec![("node", total)];
        for (kind, cost) in &self.threads {
            let cpu = or_dash(cost.cpu_us_per_orchestration, "µs");
            let written = match cost.written_bytes_per_orchestration {
                None => String::new(),
                bytes => format!(", {} written", kilobytes(bytes)),
            };
            rows.push((
                "",
                format!("{kind} threads ({}): {cpu} CPU{written}", cost.count),
            ));
        }
        rows
    }
}

fn sum_by_kind(before: &ProcessReading, after: &ProcessReading) -> BTreeMap<&'static str, Sums> {
    let mut kinds: BTreeMap<&'static str, Sums> = BTreeMap::new();
    for (id, thread) in &after.threads {
        let earlier = before.threads.get(id);
        let earlier_cpu = earlier.map_or(Duration::ZERO, |it| it.cpu);
        let earlier_bytes = earlier.and_then(|it| it.written_bytes).unwrap_or(0);
        let kind = kind_of(&thread.name);
        let sums = kinds.entry(kind).or_default();
        sums.count += 1;
        sums.cpu += thread.cpu.saturating_sub(earlier_cpu);
        if let Some(bytes) = thread.written_bytes
            && STORAGE_KINDS.contains(&kind)
        {
            *sums.written_bytes.get_or_insert(0) += bytes.saturating_sub(earlier_bytes);
        }
    }
    kinds
}

fn kind_of(thread_name: &str) -> &'static str {
    match thread_name {
        name if name.starts_with("tokio") => "runtime",
        name if name.starts_with("wal-") => "wal",
        // RocksDB flushes in its high-priority pool, and compacts in the others.
        name if name.starts_with("rocksdb:high") => "flush",
        name if name.starts_with("rocksdb:") => "compaction",
        _ => OTHER,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::process_reading::ThreadReading;

    /// Each thread is its ID, its name, and a number that is both its CPU time in ms and its kB written.
    fn reading(total: u64, threads: &[(u32, &str, u64)]) -> ProcessReading {
        let threads = threads.iter().map(|&(id, name, used)| {
            let thread = ThreadReading {
                name: name.to_owned(),
                cpu: Duration::from_millis(used),
                written_bytes: Some(used * 1_000),
            };
            (id, thread)
        });
        ProcessReading {
            pid: 9,
            cpu: Some(Duration::from_millis(total)),
            disk_bytes: Some(total * 1_000),
            threads: threads.collect(),
        }
    }

    #[test]
    fn costs_are_split_by_kind_while_threads_start_and_exit() {
        let before = reading(
            30,
            &[
                (1, "tokio-rt-worker", 10),
                (2, "tokio-rt-worker", 10),
                (3, "wal-writer", 10),
            ],
        );
        let after = reading(
            130,
            &[
                (1, "tokio-rt-worker", 50),
                (3, "wal-writer", 30),
                (4, "rocksdb:high", 5),
                (5, "rocksdb:low", 20),
                (6, "rocksdb:bottom", 10),
            ],
        );
        let rows = NodeCost::between(&before, &after, 10).rows("call");
        let texts: Vec<String> = rows.into_iter().map(|(_, text)| text).collect();
        assert_eq!(
            texts,
            [
                "PID 9, per call: 10000.0 µs CPU, 5.5 kB written, 10.0 kB disk I/O",
                "compaction threads (2): 3000.0 µs CPU, 3.0 kB written",
                "flush threads (1): 500.0 µs CPU, 0.5 kB written",
                "other threads (0): 500.0 µs CPU",
                "runtime threads (1): 4000.0 µs CPU",
                "wal threads (1): 2000.0 µs CPU, 2.0 kB written",
            ]
        );
    }

    #[test]
    fn a_process_that_has_exited_has_unknown_costs() {
        let cost = NodeCost::between(&reading(30, &[]), &ProcessReading::default(), 10);
        assert_eq!(cost.cpu_us_per_orchestration, None);
        assert_eq!(cost.written_bytes_per_orchestration, None);
        assert!(cost.threads.is_empty());

        let running = reading(30, &[(1, "longhaul", 0), (2, "wal-writer", 30)]);
        let rows =
            NodeCost::between(&running, &reading(40, &[(1, "longhaul", 0)]), 10).rows("call");
        assert!(
            matches!(&rows[..], [(_, text)] if text.contains("exited")),
            "{rows:?}"
        );
    }
}
