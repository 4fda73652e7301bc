//! On the leader of the meta group: reads the bucket as a restore would, and so decides the safe time that all nodes report.

use std::collections::BTreeMap;
use std::sync::Arc;

use longhaul_backup::in_bucket::{Damage, InventoryStep, ReadError, Source, Timeline};
use longhaul_cluster::meta::Meta;
use longhaul_proto::backup::v1::{CheckResult, UploadReport};
use longhaul_recovery::{Check, Checked, Flaw};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::read_back::ReadBack;
use super::{Shared, history, report};

/// How many reports may wait for the checker.
pub(super) const REPORTS_MAX: usize = 256;

/// The newest segments are listed every so many intervals, to find those that have disappeared or that no node has reported.
const LIST_INTERVALS: u32 = 8;

/// A report, and a channel that closes when it has been checked.
pub(super) type Reported = (UploadReport, oneshot::Sender<()>);

/// The findings of the checker that stay on its node.
#[derive(Default)]
pub(super) struct Checking {
    /// The bases, with the damage that has been found.
    pub(super) timeline: Timeline,
    /// The request at which the last read-back was given up.
    pub(super) read_back_error: Option<ReadError>,
    /// The nodes whose last segments could not be read, each with the first of them and the time of the last.
    pub(super) unseen: BTreeMap<String, (Damage, Instant)>,
}

struct Checker<'a> {
    shared: &'a Shared,
    read_back: &'a ReadBack,
    check: Option<Check>,
    checked: Checked,
    listed_at: Instant,
    /// When the bases were listed; `None` if they have changed since.
    bases_read_at: Option<Instant>,
    /// Whether the inventory of `check` has ended a round.
    has_inventory: bool,
}

/// Checks whenever this node leads the meta group. Returns when that has stopped.
pub(super) async fn run(shared: Arc<Shared>, meta: Meta, mut reports: mpsc::Receiver<Reported>) {
    let mut leadership = meta.leadership();
    // A closed channel keeps its last value, which may say that this node leads.
    while leadership.wait_for(|it| it.is_leader).await.is_ok() && leadership.has_changed().is_ok() {
        let read_back = ReadBack::default();
        let checker = Checker {
            shared: &shared,
            read_back: &read_back,
            check: None,
            checked: Checked::default(),
            listed_at: Instant::now(),
            bases_read_at: None,
            has_inventory: false,
        };
        tokio::select! {
            biased;
            _ = leadership.wait_for(|it| !it.is_leader) => {}
            () = checker.run(&mut reports) => {}
            () = read_back.run(&shared, &meta) => {}
        }
        *shared.checking.lock() = None;
        while reports.try_recv().is_ok() {}
    }
}

impl Checker<'_> {
    /// Takes a step for the reports that have arrived. Those of this node keep it going.
    async fn run(mut self, reports: &mut mpsc::Receiver<Reported>) {
        let mut arrived = Vec::new();
        while reports.recv_many(&mut arrived, REPORTS_MAX).await > 0 {
            for (report, _) in &arrived {
                self.bases_read_at.take_if(|_| report.has_new_base);
                if report.suspects_damage {
                    self.suspect_damage();
                }
            }
            match self.step(&arrived).await {
                Ok(checked) => self.publish(checked),
                Err(ReadError::Damage(damage)) => {
                    self.check = None;
                    self.publish(Checked {
                        lacks_catalog: true,
                        damage: Some(damage),
                        ..Checked::default()
                    });
                }
                // Health has the store's error, and the safe time stands still.
                Err(error) => tracing::debug!(%error, "could not check the backup"),
            }
            arrived.clear();
        }
    }

    fn suspect_damage(&mut self) {
        self.bases_read_at = None;
        self.read_back.begin_again();
    }

    async fn step(&mut self, reports: &[Reported]) -> Result<Checked, ReadError> {
        let (shared, interval) = (self.shared, self.shared.settings.interval);
        let found = self.read_back.take_findings();
        self.check.take_if(|_| found.lacks_catalog);
        let check = match &mut self.check {
            Some(check) => check,
            None => {
                let source = Source::open_folder(shared.bucket.clone(), &shared.source.id).await?;
                (self.bases_read_at, self.has_inventory) = (None, false);
                self.check.insert(Check::begin(source, shared.now()).await?)
            }
        };
        self.bases_read_at.take_if(|at| {
            found.has_ended || (!self.checked.lacking_bases.is_empty() && at.elapsed() >= interval)
        });
        found.flaws.into_iter().for_each(|flaw| check.add(flaw));
        for (report, _) in reports.iter().filter(|(it, _)| !it.segments.is_empty()) {
            let damage = check.read_named(&report.segments, shared.now()).await?;
            if let Some(checking) = &mut *shared.checking.lock() {
                checking.note_upload(&report.node, damage);
            }
        }
        if self.listed_at.elapsed() >= interval * LIST_INTERVALS {
            if check.read_listed(shared.now()).await? {
                self.read_back.begin_again();
            }
            self.listed_at = Instant::now();
        }
        match check.list_older(shared.now()).await? {
            InventoryStep::NoLoss => {}
            InventoryStep::Loss => self.read_back.end_pause(),
            InventoryStep::EndOfRound => {
                self.bases_read_at = None;
                // The first round does not notice what was lost before it, so that takes a read-back.
                if !std::mem::replace(&mut self.has_inventory, true) {
                    self.read_back.end_pause();
                }
            }
        }
        if let Some(diverged) = check.diverged {
            history::stop_uploads(shared, diverged);
        }
        let reads_bases = self.bases_read_at.is_none();
        if reads_bases {
            check.read_bases().await?;
            self.bases_read_at = Some(Instant::now());
        }
        let mut flaws = Vec::new();
        // Until a gap is recorded, the safe time ends before it.
        drop(check.record_flaws(|it| flaws.push(it)).await);
        flaws.iter().for_each(|flaw| announce(shared, flaw));
        let checked = check.conclude().await?;
        if reads_bases || !flaws.is_empty() {
            shared.checking.lock().get_or_insert_default().timeline = check.timeline().clone();
        }
        Ok(checked)
    }

    fn publish(&mut self, checked: Checked) {
        // A new backup lacks objects until its first upload.
        let was_safe = self.shared.exchange.lock().result.safe > 0;
        match (&self.checked.damage, &checked.damage) {
            (None, Some(damage)) if was_safe => {
                tracing::warn!(%damage, "the backup is damaged; uploading what it lacks")
            }
            (Some(_), None) => self.read_back.begin_again(),
            _ => {}
        }
        if self.checked.lacking_bases.is_empty() != checked.lacking_bases.is_empty() {
            // Lets the oldest restorable time be found again.
            *self.shared.stored.lock() = None;
        }
        self.shared.checking.lock().get_or_insert_default();
        self.shared.exchange.lock().take(CheckResult {
            is_known: true,
            safe: checked.safe.unwrap_or_default().0,
            lacking_bases: checked.lacking_bases.clone(),
            lacks_catalog: checked.lacks_catalog,
            damage: checked.damage.iter().map(Damage::to_string).collect(),
            ..CheckResult::default()
        });
        report::show_safe_time(self.shared);
        self.checked = checked;
    }
}

impl Checking {
    /// Records whether the last segment of a node could be read.
    fn note_upload(&mut self, node: &str, damage: Option<Damage>) {
        let first = self.unseen.remove(node).map(|it| it.0);
        if let Some(damage) = damage {
            self.unseen
                .insert(node.to_owned(), (first.unwrap_or(damage), Instant::now()));
        }
    }
}

/// Logs and counts new damage, and lets the oldest restorable time be found again.
fn announce(shared: &Shared, flaw: &Flaw) {
    *shared.stored.lock() = None;
    match flaw {
        Flaw::Gap(gap, Some((_, damage))) => report::count_gap(gap.partition, damage),
        Flaw::Gap(_, None) => {}
        Flaw::Base(_, damage) => {
            tracing::warn!(%damage, "a base of the backup cannot be read; asking for a new one")
        }
    }
}
