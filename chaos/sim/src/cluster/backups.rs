//! Runs with a continuous backup. At their end, it is restored at random times and at those that nodes have called safe, and
//! compared with what the partitions were.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use longhaul_backup::in_bucket::{Millis, Source, Window, find_all};
use longhaul_bucket::Bucket;
use longhaul_config::{ByteCount, Config};
use longhaul_engine::Tables;
use longhaul_node::restore::catalog_at;
use longhaul_proto::admin::v1::BackupReport;
use longhaul_recovery::{Cut, Replay, Rules};
use longhaul_storage::MemStore;
use longhaul_types::PartitionId;

use super::bucket::SimStore;
use super::plan::{ClusterPlan, Trouble};
use super::simulation::{Simulation, run_plan};
use crate::Outcome;
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::world::World;

const CATCHES_UP: &str = "the backup catches up once the faults have ended";
const RESTORES: &str = "every time that a backup offers can be restored";
const STAYS_SAFE: &str = "every time that was reported as safe can be restored";
const CONSISTENT: &str = "a restored state is one that the cluster could have been in";
const COMPLETE: &str = "a restored state has everything that was applied before its time";

/// Simulated time in which the safe time must pass the end of the work.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How often the state of a leader is recorded.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(60);

/// Number of the random times that are restored.
const TIMES: usize = 6;

/// The URL of the backup, and that of nodes with a wrong configuration.
const URL: &str = "s3://backups";
const OTHER_URL: &str = "s3://elsewhere";

/// The settings of the backup, and its store.
#[derive(Clone, Debug)]
pub(crate) struct BackupPlan {
    pub(super) store: SimStore,
    interval: Duration,
    keep: Duration,
    log_max: ByteCount,
    /// The store at [`OTHER_URL`], if some processes start with that URL or with none.
    elsewhere: Option<SimStore>,
}

impl BackupPlan {
    /// Sets the section `backup` of a process, and returns its bucket.
    pub(super) fn configure(&self, config: &mut Config, world: &World) -> Option<Bucket> {
        let backup = &mut config.backup;
        (backup.interval, backup.keep, backup.log_max) = (self.interval, self.keep, self.log_max);
        let (url, store) = match self
            .elsewhere
            .as_ref()
            .filter(|it| !world.healed() && it.percent(20))
        {
            Some(elsewhere) => {
                world.count("node with a wrong backup.url");
                elsewhere.percent(50).then_some((OTHER_URL, elsewhere))?
            }
            None => (URL, &self.store),
        };
        backup.url.0 = url.parse().ok();
        Some(store.for_nodes(world))
    }
}

/// The states in which leaders were seen.
#[derive(Default)]
pub(super) struct Samples {
    /// By partition and index: the digest, and the latest time that any clock had shown then.
    seen: BTreeMap<(PartitionId, u64), (u128, Millis)>,
    /// The safe times that nodes have reported.
    safe: BTreeSet<Millis>,
    next: Duration,
}

/// Returns whether the run of a seed with a backup sets clocks again and again. With right clocks, time alone mostly gives the
/// right order of the logs.
#[must_use]
pub fn sets_clocks_often(seed: u64) -> bool {
    seed % 4 == 3
}

/// Returns whether the store loses objects in the run of a seed with a backup.
#[must_use]
pub fn loses_objects(seed: u64) -> bool {
    seed % 4 == 2
}

/// Runs the plan of a seed with a backup; `echo` prints the trace.
#[must_use]
pub fn run_with_backup(seed: u64, sabotage: Sabotage, echo: bool) -> Outcome {
    let (mut plan, work) = ClusterPlan::of(seed);
    let mut rng = Rng::new(seed, "backup");
    let backup = plan.backup.insert(BackupPlan {
        interval: Duration::from_millis(rng.pick(&[100, 250, 600])),
        // The short one causes many bases.
        keep: Duration::from_secs(rng.pick(&[4, 3_600, 3_600])),
        log_max: ByteCount(rng.pick(&[1, 1 << 30, 1 << 30])),
        store: SimStore::new(rng),
        elsewhere: seed
            .is_multiple_of(4)
            .then(|| SimStore::new(Rng::new(seed, "other bucket"))),
    });
    if loses_objects(seed) {
        backup.store.losses = 8;
    }
    if sets_clocks_often(seed) {
        plan.troubles = vec![Trouble::Clock, Trouble::Clock, Trouble::Transfer];
        plan.between = 400;
    }
    // Its check compares whole states, which differ in the progress of the upload.
    plan.last_blackout = false;
    run_plan(plan, work, sabotage, echo)
}

/// Returns the outcome of a future that never waits, because its bucket is in memory.
fn at_once<T>(future: impl Future<Output = T>) -> T {
    future.now_or_never().expect("nothing waits")
}

/// Returns the backup with the times that it offers; `None` if it has none.
fn offered(store: &SimStore) -> Option<(Source, Vec<Window>)> {
    at_once(async {
        let bucket = store.for_restores();
        let found = find_all(&bucket).await.ok()?.pop()?;
        let source = Source::open(&bucket, &found.id).await.ok()?;
        let safe = source.safe_time().await.ok()?.0?;
        let windows = source.timeline().await.ok()?.windows(safe);
        Some((source, windows))
    })
}

fn has_time(windows: &[Window], time: Millis) -> bool {
    windows.iter().any(|it| (it.from..=it.to).contains(&time))
}

fn restore(source: &Source, time: Millis, rules: Rules) -> Result<Replay, String> {
    let mut cut = Cut::open(Arc::new(MemStore::new())).map_err(|it| it.to_string())?;
    cut.rules = rules;
    let mut replay = Replay::new(source.clone(), cut, Millis::MAX, drop);
    at_once(replay.restore(Some(time))).map_err(|error| format!("{time}: {error}"))?;
    Ok(replay)
}

fn inconsistency(mut cut: Cut) -> Option<String> {
    cut.inconsistency()
        .unwrap_or_else(|fault| Some(fault.to_string()))
}

impl Simulation {
    /// Records the state of each leader.
    pub(super) fn sample(&mut self) {
        if self.plan.backup.is_none() || self.now < self.samples.next {
            return;
        }
        self.samples.next = self.now + SAMPLE_INTERVAL;
        self.samples.safe.extend(self.safe_times());
        let time = Millis::from(self.world.high());
        for id in self.partitions() {
            let Some((_, leader)) = self.leader_of(id) else {
                continue;
            };
            let key = (id, leader.backup_state().applied);
            // A disk that has failed has no digest.
            if !self.samples.seen.contains_key(&key)
                && let Ok(digest) = leader.diagnostics().state_digest()
            {
                self.samples.seen.insert(key, (digest, time));
            }
        }
    }

    /// Returns the reports of the nodes that have the right URL.
    fn backup_reports(&self) -> Vec<BackupReport> {
        let reports = self
            .processes()
            .filter_map(|(_, it)| Some(it.backup.as_ref()?.report()));
        reports
            .filter(|it| it.status.as_ref().is_some_and(|it| it.url == URL))
            .collect()
    }

    /// Returns the safe times that they report.
    fn safe_times(&self) -> Vec<Millis> {
        let reports = self.backup_reports();
        if self.world.sabotage() == Sabotage::SafeTimeFromUploads {
            let uploaded = |id: PartitionId| {
                reports
                    .iter()
                    .find_map(|it| Millis::unless_zero(it.partitions.get(&id.0.into())?.safe_ms))
            };
            return Vec::from_iter(self.partitions().into_iter().map(uploaded).min().flatten());
        }
        reports
            .iter()
            .filter_map(|it| Millis::unless_zero(it.checked?.safe_ms))
            .collect()
    }

    /// Restores the reported times that have not expired: all that the backup does not offer, and of the others the last and some random
    /// ones.
    fn check_safe_times(
        &mut self,
        source: &Source,
        windows: &[Window],
        keep: Duration,
    ) -> Result<(), (&'static str, String)> {
        let kept = self
            .samples
            .safe
            .range(Millis::from(self.world.high()) - keep..);
        let (offered, mut times): (Vec<Millis>, Vec<Millis>) =
            kept.partition(|it| has_time(windows, **it));
        if let Some(last) = offered.last() {
            times.extend((0..TIMES).map(|_| self.rng.pick(&offered)).chain([*last]));
        }
        for time in times {
            let mut replay =
                restore(source, time, Rules::ALL).map_err(|text| (STAYS_SAFE, text))?;
            at_once(catalog_at(&mut replay, time))
                .map_err(|error| (STAYS_SAFE, format!("{time}: {error}")))?;
            self.world.count("safe time restored");
            self.check_state(replay.cut, time)?;
        }
        Ok(())
    }

    /// Restores the newest time and some random ones.
    pub(super) fn check_backup(&mut self) {
        let Some(BackupPlan { store, keep, .. }) = self.plan.backup.clone() else {
            return;
        };
        let has_wrong_clocks = self.plan.troubles.contains(&Trouble::Clock);
        let end = Millis::from(self.world.high()) + SAMPLE_INTERVAL;
        let newest = || Some(offered(&store)?.1.last()?.to);
        // The safe time is that of the slowest clock.
        let has_caught_up = self.until(TIMEOUT, |it| {
            it.samples.safe.last() >= Some(&end) && newest() >= Some(end)
        });
        if !has_caught_up
            && !has_wrong_clocks
            && self.backup_reports().len() == self.processes().count()
        {
            let reported = self.samples.safe.last();
            self.world.broken(
                CATCHES_UP,
                format!(
                    "{:?} or the reported {reported:?} is before {end:?}",
                    newest()
                ),
            );
        }
        let Some((source, windows)) = offered(&store) else {
            if let Some(time) = self.samples.safe.last() {
                self.world
                    .broken(STAYS_SAFE, format!("{time}: the backup has no safe time"));
            }
            return;
        };
        if let Err((promise, text)) = self.check_safe_times(&source, &windows, keep) {
            return self.world.broken(promise, text);
        }
        if windows.len() > 1 {
            self.world.count("gap in the backup");
        }
        let seen = Vec::from_iter(self.samples.seen.values().map(|it| it.1));
        let random = (0..TIMES).map(|_| self.rng.pick(&seen) - self.rng.millis(0, 60));
        let ends = windows.iter().flat_map(|it| [it.from, it.to]);
        for time in Vec::from_iter(random.chain(ends).filter(|it| has_time(&windows, *it))) {
            let checked = match self.world.sabotage() {
                Sabotage::CutByTimeAlone => check_without(&source, time, (false, false)),
                Sabotage::CutIgnoresSenders => check_without(&source, time, (false, true)),
                Sabotage::CutIgnoresReceivers => check_without(&source, time, (true, false)),
                _ => self.check_restore(&source, time),
            };
            if let Err((promise, text)) = checked {
                return self.world.broken(promise, text);
            }
        }
    }

    fn check_restore(&self, source: &Source, time: Millis) -> Result<(), (&'static str, String)> {
        let replay = restore(source, time, Rules::ALL).map_err(|text| (RESTORES, text))?;
        self.world.count("restored");
        self.check_state(replay.cut, time)
    }

    fn check_state(&self, mut cut: Cut, time: Millis) -> Result<(), (&'static str, String)> {
        let mut reached = BTreeMap::new();
        for tables in cut.tables() {
            let (id, index) = (
                tables.partition().id,
                tables.applied().map_or(0, |it| it.index),
            );
            reached.insert(id, index);
            if let Some((digest, _)) = self.samples.seen.get(&(id, index)) {
                self.world.count("restored state compared");
                if tables.state_digest().ok() != Some(*digest) {
                    return Err((
                        CONSISTENT,
                        format!("{time}: partition {id} differs at index {index}"),
                    ));
                }
            }
        }
        if reached.len() > self.world.plan().partitions.into() {
            self.world.count("restored after a split");
        }
        let mut before = self
            .samples
            .seen
            .iter()
            .filter(|(_, (_, at))| at.0 + 1 < time.0);
        if let Some(((id, index), _)) =
            before.find(|((id, index), _)| reached.get(id) < Some(index))
        {
            return Err((
                COMPLETE,
                format!("{time}: partition {id} had got to {index}, not {reached:?}"),
            ));
        }
        inconsistency(cut).map_or(Ok(()), |text| Err((CONSISTENT, format!("{time}: {text}"))))
    }
}

/// Restores without some rules, and without the last check, which would hide that. Fails if only those make a difference.
fn check_without(
    source: &Source,
    time: Millis,
    (waits_for_sender, waits_for_receiver): (bool, bool),
) -> Result<(), (&'static str, String)> {
    let sound = Rules {
        checks_result: false,
        ..Rules::ALL
    };
    let broken = Rules {
        waits_for_sender,
        waits_for_receiver,
        ..sound
    };
    match [sound, broken].map(|rules| restore(source, time, rules).map(|it| inconsistency(it.cut)))
    {
        [Ok(None), Ok(Some(text))] => Err((CONSISTENT, format!("{time}: {text}"))),
        _ => Ok(()),
    }
}
