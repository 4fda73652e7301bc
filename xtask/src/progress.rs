//! Keeps long steps from looking stuck, in a terminal and in a log.

use std::{
    io::{self, IsTerminal},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::{Duration, Instant},
};

/// The time between two progress messages.
pub(crate) const INTERVAL: Duration = Duration::from_secs(30);

/// Runs `work`, and regularly prints that it is still `doing` that.
pub(crate) fn during<T>(doing: &str, work: impl FnOnce() -> T) -> T {
    let started = Instant::now();
    // Overwrites Cargo's progress bar, which Cargo then draws again.
    let clear = match io::stderr().is_terminal() {
        true => "\r\x1b[K",
        false => "",
    };
    let report = || eprintln!("{clear}still {doing} ({})", clock(started.elapsed()));
    repeat_during(INTERVAL, report, work)
}

/// Formats an elapsed time, such as `2m05s`.
pub(crate) fn clock(elapsed: Duration) -> String {
    format!("{}m{:02}s", elapsed.as_secs() / 60, elapsed.as_secs() % 60)
}

fn repeat_during<T>(interval: Duration, report: impl Fn() + Send, work: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        let (_running, finished) = mpsc::sync_channel::<()>(0);
        scope.spawn(move || {
            while finished.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                report();
            }
        });
        work()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_repeat_until_the_work_ends() {
        let (sender, reports) = mpsc::sync_channel(1);
        let report = move || _ = sender.try_send(());
        let work = || reports.iter().take(3).count();
        assert_eq!(repeat_during(Duration::from_millis(1), report, work), 3);
    }

    #[test]
    fn short_work_is_neither_reported_nor_delayed() {
        let hour = Duration::from_secs(3600);
        assert_eq!(repeat_during(hour, || panic!("reported"), || 7), 7);
    }
}
