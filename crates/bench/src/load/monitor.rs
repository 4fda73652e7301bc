//! Samples a running load, and shows its progress on standard error.

use std::{
    io::IsTerminal,
    iter::Sum,
    pin::pin,
    time::{Duration, Instant},
};

use longhaul_cli::session::Session;
use longhaul_process::Process;
use tokio::time::{MissedTickBehavior, interval_at};

use super::{
    args::RunArgs,
    process_reading::disk_bytes,
    scenario::Run,
    timeline::{Interval, Sample},
};

/// The time between samples, long enough not to affect the measurement.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// The seconds between progress lines when standard error is not a terminal.
const LOG_INTERVAL_S: u64 = 10;

/// Runs `work`, which drives `run`, and returns its result with the samples.
pub(super) async fn watch<T>(
    args: &RunArgs,
    run: &Run,
    nodes: &[Process],
    work: impl Future<Output = T>,
) -> (T, Vec<Sample>) {
    let begun = Instant::now();
    let read = || Sample {
        at: begun.elapsed(),
        completed: run.completed(),
        cpu: total(nodes, Process::cpu),
        disk_bytes: total(nodes, disk_bytes),
        rss_bytes: total(nodes, Process::rss_bytes),
    };
    let is_terminal = std::io::stderr().is_terminal();
    let mut session = Session::of_process();
    let mut ticks = interval_at((begun + SAMPLE_INTERVAL).into(), SAMPLE_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let mut shown = read();
    let mut samples = vec![shown];
    let mut work = pin!(work);
    loop {
        let outcome = tokio::select! {
            outcome = &mut work => Some(outcome),
            _ = ticks.tick() => None,
        };
        let sample = read();
        samples.push(sample);
        if let Some(outcome) = outcome {
            return (outcome, samples);
        }
        if args.length().is_some_and(|length| sample.at >= length) {
            // Sampling while the last orchestrations finish would look like a drop in throughput.
            return (work.await, samples);
        }
        if is_terminal || sample.at.as_secs() >= shown.at.as_secs() + LOG_INTERVAL_S {
            let (done, all, text) = progress(args, &shown, &sample);
            session.tell_share(done, all, text);
            shown = sample;
        }
    }
}

/// Returns the sum of a counter over all nodes, or `None` if there is no node or one cannot be read.
fn total<T: Sum>(nodes: &[Process], read: impl Fn(Process) -> Option<T>) -> Option<T> {
    if nodes.is_empty() {
        return None;
    }
    nodes.iter().copied().map(read).sum()
}

/// Returns how much of the run is done, its full extent, and a text with the throughput since `previous`.
fn progress(args: &RunArgs, previous: &Sample, now: &Sample) -> (u64, u64, String) {
    let (seconds, completed) = (now.at.as_secs(), now.completed);
    let rate = Interval::between(previous, now).orchestrations_per_s;
    let mut text = format!("{seconds} s: {completed} completed, {rate:.0}/s");
    if let Some(count) = args.orchestrations {
        return (completed, count.get() as u64, text);
    }
    if now.at < args.warmup {
        text.push_str(" (warm-up)");
    }
    (seconds, (args.warmup + args.duration).as_secs(), text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::args::tests::parse;

    #[test]
    fn progress_follows_the_clock_or_the_count() {
        let now = Sample {
            at: Duration::from_secs(2),
            completed: 50,
            ..Sample::default()
        };
        for (line, done, all, suffix) in [
            ("run hello5", 2, 33, " (warm-up)"),
            ("run hello5 --warmup 1s", 2, 31, ""),
            ("run hello5 --orchestrations 80", 50, 80, ""),
        ] {
            assert_eq!(
                progress(&parse(line).unwrap(), &Sample::default(), &now),
                (done, all, format!("2 s: 50 completed, 25/s{suffix}"))
            );
        }
    }
}
