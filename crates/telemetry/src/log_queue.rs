//! Queues between the code that logs and the pipes and files that take the lines, so that a slow reader blocks no call.

use std::io::Write;

use parking_lot::Mutex;
use tracing_appender::non_blocking::{ErrorCounter, NonBlocking, NonBlockingBuilder, WorkerGuard};

/// Lines that may wait in one queue. Further ones are dropped and counted.
const LINES_MAX: usize = 16_384;

/// The logs, each with queues of its own, so that a flood in one drops no lines of the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Log {
    /// The log of the node.
    Node,
    /// The audit log.
    Audit,
}

struct Queue {
    log: Log,
    dropped: ErrorCounter,
    /// Writes the waiting lines when it is dropped.
    writer: Option<WorkerGuard>,
}

static QUEUES: Mutex<Vec<Queue>> = Mutex::new(Vec::new());

/// Returns a writer that never blocks. A thread passes its lines on to `target`.
pub fn open(log: Log, target: impl Write + Send + 'static) -> NonBlocking {
    let builder = NonBlockingBuilder::default()
        .lossy(true)
        .buffered_lines_limit(LINES_MAX);
    let (lines, writer) = builder.thread_name("log-writer").finish(target);
    QUEUES.lock().push(Queue {
        log,
        dropped: lines.error_counter(),
        writer: Some(writer),
    });
    lines
}

/// Returns how many lines of a log were dropped since the process has started.
pub(crate) fn dropped(log: Log) -> usize {
    let queues = QUEUES.lock();
    let of_log = queues.iter().filter(|queue| queue.log == log);
    of_log.map(|queue| queue.dropped.dropped_lines()).sum()
}

/// Writes the waiting lines before the process ends, for at most a second for each queue. Later lines are dropped.
pub fn flush() {
    let writers: Vec<_> = QUEUES
        .lock()
        .iter_mut()
        .rev()
        .filter_map(|queue| queue.writer.take())
        .collect();
    drop(writers);
}
