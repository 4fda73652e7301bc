//! Verifies all files of the node at a limited rate, so that damage is found while other replicas are intact.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use longhaul_http_types::{Phrase, phrase};
use longhaul_partition::Clock;
use longhaul_proto::admin::v1::{Finding, Severity};
use longhaul_storage::Scrub;
use longhaul_types::Timestamp;
use longhaul_wal::Verification;
use metrics::gauge;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::files::Files;
use crate::findings::{FindingKind, finding};

/// The time from a start to the first pass. Crashes and maintenance are when files are most likely to be damaged.
const FIRST_AFTER: Duration = Duration::from_secs(10);

/// The time from the beginning of one pass to that of the next.
const INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

/// The shortest pause between two passes. It applies while there is damage, so that its end is noticed, and after an error.
const PAUSE_MIN: Duration = Duration::from_secs(60);

/// A step reads this many uncompressed bytes and then pauses, which makes at most 8 MiB per second.
const STEP_BYTES: usize = 1 << 20;
const STEP_PAUSE: Duration = Duration::from_millis(125);

/// The age of the last complete pass from which on it is a finding.
const OVERDUE: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// The key under which the store has the time at which the last complete pass ended, in seconds since 1970.
const SCRUBBED_FACT: &[u8] = b"scrubbed";

const SCRUBBED: &str = "longhaul_last_scrub_timestamp_seconds";

/// The results of a node's scrubs. Clones share them.
#[derive(Clone, Default)]
pub struct Scrubs(Arc<Mutex<Results>>);

#[derive(Default)]
struct Results {
    /// When this process began to scrub.
    began: Option<Timestamp>,
    completed: Option<Timestamp>,
    /// Why the last pass is incomplete.
    error: Option<String>,
}

impl Scrubs {
    /// Returns when the last complete pass ended, in milliseconds since 1970, or 0 if there was none.
    #[must_use]
    pub fn last_ms(&self) -> u64 {
        let completed = self.0.lock().completed;
        completed.map_or(0, |it| it.since(Timestamp::EPOCH).as_millis() as u64)
    }

    /// Returns a finding if the last pass has failed, or none has been completed for a week.
    #[must_use]
    pub fn finding(&self, now: Timestamp) -> Option<Finding> {
        let results = self.0.lock();
        let (what, advice) = match &results.error {
            Some(error) => (
                phrase!(
                    "the scrub cannot verify all files: {error}",
                    error = Phrase::quote(error)
                ),
                "check the node's disk; the scrub is repeated every minute",
            ),
            None if now.since(results.completed.or(results.began)?) > OVERDUE => (
                Phrase::from("no scrub has verified all files for over a week"),
                "keep the node running until `longhaul_last_scrub_timestamp_seconds` changes, because each start begins the scrub again",
            ),
            None => return None,
        };
        let kind = FindingKind::ScrubIncomplete;
        Some(finding(Severity::Warning, kind, what, advice))
    }

    /// Scrubs soon after the start, and then daily. Returns only if the store has no files.
    pub(crate) async fn run(self, files: Files, clock: Arc<dyn Clock>) {
        let noted = files.store.node_fact(SCRUBBED_FACT).ok().flatten();
        let noted = noted.and_then(|it| it[..].try_into().ok());
        self.0.lock().began = Some(clock.now());
        self.show(noted.map(|seconds| Timestamp {
            seconds: i64::from_be_bytes(seconds),
            nanos: 0,
        }));
        let mut pause = FIRST_AFTER;
        while let Some(pass) = files.store.scrub() {
            sleep(std::mem::take(&mut pause)).await;
            let began = Instant::now();
            let outcome = self.scrub(pass, &files, &*clock).await;
            let error = outcome.err().map(|error| crate::error_text(&error));
            if let Some(error) = &error {
                tracing::warn!(
                    error,
                    "the scrub cannot verify all files; retrying in a minute"
                );
            }
            let has_failed = error.is_some();
            self.0.lock().error = error;
            sleep(PAUSE_MIN).await;
            while !has_failed && began.elapsed() < INTERVAL && files.store.damage().is_empty() {
                sleep(PAUSE_MIN).await;
            }
        }
    }

    /// Makes one pass over the log and the state, and records its end.
    async fn scrub(
        &self,
        pass: Box<dyn Scrub>,
        files: &Files,
        clock: &dyn Clock,
    ) -> anyhow::Result<()> {
        let of_log = verify_log(files).await;
        verify_state(pass, files).await.context("the state")?;
        of_log.context("the log")?;
        let (store, now) = (files.store.clone(), clock.now());
        let note = move || store.put_node_fact(SCRUBBED_FACT, &now.seconds.to_be_bytes());
        files.blocking.run(note).await??;
        self.show(Some(now));
        Ok(())
    }

    fn show(&self, completed: Option<Timestamp>) {
        self.0.lock().completed = completed;
        gauge!(SCRUBBED).set(Duration::from_millis(self.last_ms()));
    }
}

/// The log reports damage itself, and the node then [rejoins](crate::rejoin).
async fn verify_log(files: &Files) -> anyhow::Result<()> {
    let mut pass = Verification::default();
    loop {
        let wal = files.wal.clone();
        let step = move || (wal.verify(&mut pass, STEP_BYTES as u64), pass);
        let (outcome, rest) = files.blocking.run(step).await?;
        match outcome {
            Ok(true) => return Ok(()),
            Err(error) if error.damaged_file().is_none() => return Err(error.into()),
            Ok(false) | Err(_) => pass = rest,
        }
        sleep(STEP_PAUSE).await;
    }
}

async fn verify_state(mut pass: Box<dyn Scrub>, files: &Files) -> anyhow::Result<()> {
    loop {
        let step = move || pass.step(STEP_BYTES).map(|more| more.then_some(pass));
        match files.blocking.run(step).await?? {
            Some(rest) => pass = rest,
            None => return Ok(()),
        }
        sleep(STEP_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scrub_is_overdue_a_week_after_the_last_one_or_the_start() {
        let (scrubs, start) = (Scrubs::default(), Timestamp::EPOCH + INTERVAL);
        let is_reported = |after: Duration| scrubs.finding(start + after).is_some();
        scrubs.0.lock().began = Some(start);
        assert!(!is_reported(OVERDUE) && is_reported(OVERDUE + INTERVAL));
        scrubs.show(Some(start + INTERVAL));
        assert!(!is_reported(OVERDUE + INTERVAL) && is_reported(OVERDUE + INTERVAL * 2));
        scrubs.0.lock().error = Some("too many open files".to_owned());
        assert!(is_reported(INTERVAL));
    }
}
