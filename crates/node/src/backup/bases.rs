//! Uploads the rows of the partitions that this node leads, one at a time and at a limited rate.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::Context;
use longhaul_backup::in_bucket::{Base, BaseWriter, Millis, encoding, names};
use longhaul_bucket::BucketError;
use longhaul_config::Config;
use longhaul_engine::upload::BaseMark;
use longhaul_partition::{Partition, Partitions};
use longhaul_replication::BlockingThread;
use longhaul_storage::records::decode_partition_row;
use longhaul_storage::{RowsView, keys};
use longhaul_types::PartitionId;
use tokio::time::{Instant, sleep};

use super::progress::Progress;
use super::rows::read_chunk;
use super::{ContinuousBackup, Shared};
use crate::node::Node;

/// How often a part is sent before the base is given up. A large base thus outlasts a short failure of the bucket.
const ATTEMPTS: usize = 3;

pub(super) struct BaseUploader {
    shared: Arc<Shared>,
    partitions: Partitions,
    blocking: BlockingThread,
    /// Counts compressed bytes.
    bytes_per_second: u64,
}

impl BaseUploader {
    pub(super) fn new(shared: &Arc<Shared>, node: &Node, config: &Config) -> Self {
        Self {
            shared: shared.clone(),
            partitions: node.partitions.clone(),
            blocking: node.files.blocking,
            bytes_per_second: config.cluster.snapshot_rate.0,
        }
    }

    /// Looks at the partitions after each upload of the log. Never returns.
    pub(super) async fn run(self) {
        loop {
            self.shared.uploaded.notified().await;
            // Its error is in health.
            drop(self.check_bases().await);
            let mut led = Vec::from_iter(self.shared.progress.lock().clone());
            // The safe time waits for those without a base.
            led.sort_by_key(|(_, progress)| progress.mark.is_restorable());
            let mut was_awaited = false;
            for (id, progress) in led {
                if self.shared.metered.cannot_write() {
                    break;
                }
                let is_repair = self.needs_repair(id, &progress);
                let (now, requested) = (
                    self.shared.now(),
                    Millis(self.shared.exchange.lock().result.renew_before),
                );
                if !is_repair
                    && !progress.needs_renewal(requested, now)
                    && !progress.needs_base(now, self.shared.settings.keep)
                {
                    self.update(id, &progress, |it| it.base_failure = None);
                    continue;
                }
                match self.renew(id, &progress).await {
                    Ok(()) => was_awaited |= is_repair || !progress.mark.is_restorable(),
                    Err(error) => self.note_failure(id, &progress, crate::error_text(&error)),
                }
            }
            if was_awaited {
                // Its error is in health.
                drop(ContinuousBackup(self.shared.clone()).upload_now().await);
            }
        }
    }

    /// Records that a base has failed. Only the first failure in a row is a warning, because the next attempt follows soon.
    fn note_failure(&self, id: PartitionId, progress: &Progress, error: String) {
        let since = progress.base_failure.as_ref().map(|(since, _)| *since);
        match since {
            None => tracing::warn!(partition = %id, error, "could not upload a base; retrying"),
            Some(_) => tracing::debug!(partition = %id, error, "could not upload a base"),
        }
        let failure = (since.unwrap_or_else(Instant::now), error);
        self.update(id, progress, |it| it.base_failure = Some(failure));
    }

    /// Returns whether the checker lacks a base of the partition, although it could have seen the last one.
    fn needs_repair(&self, id: PartitionId, progress: &Progress) -> bool {
        let lacked_at = {
            let exchange = self.shared.exchange.lock();
            exchange
                .received_at
                .filter(|_| exchange.result.lacking_bases.contains(&id.0.into()))
        };
        if lacked_at.is_none() {
            self.update(id, progress, |it| it.repairs = 0);
        }
        lacked_at.is_some_and(|at| progress.needs_repair(at, self.shared.settings.interval))
    }

    /// Changes the progress of a partition, unless its leadership or a gap has come between.
    fn update(&self, id: PartitionId, before: &Progress, change: impl FnOnce(&mut Progress)) {
        let mut all = self.shared.progress.lock();
        let is_same =
            |it: &&mut Progress| (it.term, it.mark.since) == (before.term, before.mark.since);
        all.get_mut(&id).filter(is_same).map(change);
    }

    async fn renew(&self, id: PartitionId, progress: &Progress) -> anyhow::Result<()> {
        let partition = self.partitions.hosted(id).context("it has moved")?;
        let base = self.upload(&partition, progress).await?;
        tracing::debug!(partition = %id, bytes = base.bytes, "uploaded a base");
        self.shared.exchange.lock().unsent.has_new_base = true;
        self.update(id, progress, |now| {
            now.mark.log_bytes = now.mark.log_bytes.saturating_sub(progress.mark.log_bytes);
            (now.base_checked, now.base_failure) = (Some(Instant::now()), None);
            (now.base_uploaded, now.repairs) = (Instant::now(), now.repairs + 1);
            now.mark.base = Some(BaseMark {
                index: base.index,
                time_ms: base.time,
                bytes: base.bytes,
            });
        });
        Ok(())
    }

    /// Checks that the base that was seen longest ago is still in the bucket. If it is not, the bucket may have been emptied, so
    /// the next ones are checked, too.
    async fn check_bases(&self) -> Result<(), BucketError> {
        let mut led = Vec::from_iter(self.shared.progress.lock().clone());
        led.sort_by_key(|(_, progress)| progress.base_checked);
        for (id, progress) in led {
            let Some(base) = progress.mark.base else {
                continue;
            };
            let name = names::manifest(&names::base(&Base {
                partition: id.0.into(),
                index: base.index,
                time: base.time_ms,
                ..Base::default()
            }));
            if self.shared.bucket.get(&name).await?.is_some() {
                self.update(id, &progress, |it| it.base_checked = Some(Instant::now()));
                break;
            }
            tracing::warn!(partition = %id, name, "a base has disappeared from the bucket; uploading a new one");
            self.shared.must_describe.store(true, Ordering::Relaxed);
            *self.shared.stored.lock() = None;
            self.shared.exchange.lock().unsent.suspects_damage = true;
            self.shared.has_news.notify_one();
            self.update(id, &progress, |it| {
                (it.mark.base, it.mark.follows_split) = (None, false)
            });
        }
        Ok(())
    }

    async fn upload(&self, partition: &Partition, progress: &Progress) -> anyhow::Result<Base> {
        let began = self.shared.now();
        let view: Arc<dyn RowsView> = partition.pin().await?.into();
        let own = view.get(keys::PARTITION)?.context("it has no state yet")?;
        let own = decode_partition_row(own)?;
        let children = own.state.map.children(own.state.id);
        let base = Base {
            partition: own.state.id.0.into(),
            index: own.applied.context("it has no state yet")?.index,
            began: began.0,
            time: self.shared.now().max(began).0,
            children: children.map(|it| it.0.into()).collect(),
            since: progress.mark.since,
            gap_from: progress.mark.gap_from_ms,
            ..Base::default()
        };
        let (mut writer, mut after) = (
            BaseWriter::new(self.shared.bucket.clone(), base),
            Vec::new(),
        );
        loop {
            let (view, began) = (view.clone(), Instant::now());
            let read = self.blocking.run(move || {
                let chunk = read_chunk(&*view, &after, encoding::OBJECT_BYTES)?;
                anyhow::Ok((encoding::pack(&chunk.rows), chunk.rows.len(), chunk.last))
            });
            let (part, bytes, last) = read.await??;
            if bytes == 0 {
                return Ok(writer.finish().await?);
            }
            let mut attempts = 1;
            while let Err(error) = writer.add(part.clone(), bytes).await {
                anyhow::ensure!(attempts < ATTEMPTS, error);
                attempts += 1;
                sleep(self.shared.settings.interval).await;
            }
            let share = Duration::from_secs_f64(part.len() as f64 / self.bytes_per_second as f64);
            tokio::time::sleep_until(began + share).await;
            after = last;
        }
    }
}
