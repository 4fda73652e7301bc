//! Tells the checker what this node has uploaded, and keeps its result. So the checker needs hardly any list, and every node knows the
//! safe time.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use longhaul_backup::in_bucket::Millis;
use longhaul_cluster::meta::Meta;
use longhaul_proto::backup::v1::{CheckResult, UploadReport};
use prost::Message;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::last_check::LastCheck;
use super::{ContinuousBackup, Shared, history, report};

/// Number of the segments in a report. The checker finds earlier ones through these.
const SEGMENTS_MAX: usize = 256;

/// How long a response waits for the checker to read the reported segments.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// This node's side of the exchange.
#[derive(Default)]
pub(super) struct Exchange {
    /// The news for the next report.
    pub(super) unsent: UploadReport,
    /// The last result, and when it arrived.
    pub(super) result: CheckResult,
    pub(super) received_at: Option<Instant>,
    /// Why the last report got no response.
    pub(super) failure: Option<String>,
}

impl Exchange {
    /// Returns the checked safe time, which is zero while none is known.
    pub(super) fn safe_time(&self) -> Millis {
        Millis(self.result.safe)
    }

    pub(super) fn add_segment(&mut self, name: String) {
        let segments = &mut self.unsent.segments;
        segments.push(name);
        segments.drain(..segments.len().saturating_sub(SEGMENTS_MAX));
    }

    /// Keeps the times that outlast a change of the checker.
    pub(super) fn note_times(&mut self, read_back: u64, renew_before: u64) {
        self.result.read_back = self.result.read_back.max(read_back);
        self.result.renew_before = self.result.renew_before.max(renew_before);
    }

    /// Takes the result of the checker, which may run on this node.
    pub(super) fn take(&mut self, result: CheckResult) {
        self.note_times(result.read_back, result.renew_before);
        if result.is_known {
            let CheckResult {
                read_back,
                renew_before,
                ..
            } = self.result;
            self.result = CheckResult {
                read_back,
                renew_before,
                ..result
            };
            self.received_at = Some(Instant::now());
        }
    }
}

/// Sends a report after each upload of the log, and also while that hangs. Never returns.
pub(super) async fn run(shared: Arc<Shared>, meta: Meta, mut last: LastCheck) {
    loop {
        drop(timeout(2 * shared.settings.interval, shared.has_news.notified()).await);
        send_report(&shared, &meta).await;
        last.save(&shared).await;
    }
}

async fn send_report(shared: &Shared, meta: &Meta) {
    let sent = {
        let mut exchange = shared.exchange.lock();
        UploadReport {
            node: shared.node_name.clone(),
            destination: shared.destination,
            read_back: exchange.result.read_back,
            renew_before: exchange.result.renew_before,
            ..std::mem::take(&mut exchange.unsent)
        }
    };
    let response = meta.check_backup(sent.encode_to_vec().into()).await;
    let result = response.and_then(|it| CheckResult::decode(it).map_err(|error| error.to_string()));
    shared.exchange.lock().failure = result.as_ref().err().cloned();
    if let Ok(result) = result {
        shared
            .must_describe
            .fetch_or(result.is_known && result.lacks_catalog, Ordering::Relaxed);
        shared.exchange.lock().take(result);
    } else {
        let unsent = &mut shared.exchange.lock().unsent;
        unsent.suspects_damage |= sent.suspects_damage;
        unsent.has_new_base |= sent.has_new_base;
    }
    report::show_safe_time(shared);
}

impl ContinuousBackup {
    /// Passes the encoded report of a node to the checker on this node, and returns its encoded result.
    pub(crate) async fn check(&self, report: Bytes) -> Result<Bytes, String> {
        let (shared, (done, is_done)) = (&*self.0, oneshot::channel());
        let report = UploadReport::decode(report).map_err(|error| error.to_string())?;
        if report.destination != shared.destination {
            return Err("the leader of the meta group has another backup.url".to_owned());
        }
        shared
            .exchange
            .lock()
            .note_times(report.read_back, report.renew_before);
        if shared.reports.try_send((report, done)).is_ok() {
            drop(timeout(CHECK_TIMEOUT, is_done).await);
        }
        let is_known = shared.checking.lock().is_some();
        let result = CheckResult {
            is_known,
            ..shared.exchange.lock().result.clone()
        };
        Ok(result.encode_to_vec().into())
    }

    /// Asks the leaders of all partitions for new bases, and the checker to read the backup back. Returns the time of the request.
    ///
    /// # Errors
    /// The request cannot reach them, or the uploads have ended.
    pub fn renew_bases(&self) -> Result<Millis, String> {
        let (mut exchange, now) = (self.0.exchange.lock(), self.0.now());
        history::reject_if_diverged(&self.0).map_err(|error| error.to_string())?;
        exchange.failure.clone().map_or(Ok(()), Err)?;
        exchange.note_times(0, now.0);
        exchange.unsent.suspects_damage = true;
        self.0.has_news.notify_one();
        Ok(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_safe_time_follows_the_checker_also_backwards_once_that_has_read_the_bucket() {
        let mut exchange = Exchange::default();
        for (is_known, safe, renew_before, expected) in [
            (true, 50, 7, (50, 7)),
            (false, 0, 9, (50, 9)),
            (true, 20, 0, (20, 9)),
        ] {
            exchange.take(CheckResult {
                is_known,
                safe,
                renew_before,
                ..CheckResult::default()
            });
            assert_eq!(
                (exchange.result.safe, exchange.result.renew_before),
                expected
            );
        }
    }
}
