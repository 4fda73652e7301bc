//! Rebuilds each damaged replica from an intact one, and reports it in the log and the metrics until then.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join;
use longhaul_cluster::catalog::Catalog;
use longhaul_partition::Partitions;
use longhaul_replication::{NodeId, Replacement};
use longhaul_storage::salvage::salvage;
use longhaul_storage::{Damage, Store};
use longhaul_types::PartitionId;
use metrics::{counter, gauge};
use tokio::task::{AbortHandle, JoinSet};

use super::{DamagedReplicas, name_losses};
use crate::files::Files;
use crate::replicas::group_of;

/// The pause after the first failed attempt. It doubles up to the maximum.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The most instances of one partition that are named in the log.
const LOGGED_MAX: usize = 100;

const DAMAGED: &str = "longhaul_replica_damaged";
const REBUILT: &str = "longhaul_replicas_rebuilt_total";

/// The outcome of asking the other replicas of a partition for their rows.
pub(crate) struct Fetched(PartitionId, Result<Replacement, String>);

/// The attempts in progress. They end when this is dropped.
pub(crate) struct Rebuilds {
    node: NodeId,
    partitions: Partitions,
    files: Files,
    damaged: DamagedReplicas,
    attempts: JoinSet<Fetched>,
    states: BTreeMap<PartitionId, State>,
    /// The partitions and files for which the gauge is 1.
    reported: BTreeSet<(PartitionId, String)>,
}

#[derive(Default)]
struct State {
    attempt: Option<AbortHandle>,
    /// The pause before the next attempt.
    pause: Duration,
    /// Whether the search for the affected instances has begun.
    has_named: bool,
}

impl Rebuilds {
    pub(crate) fn new(
        node: NodeId,
        partitions: Partitions,
        files: Files,
        damaged: DamagedReplicas,
    ) -> Self {
        counter!(REBUILT).increment(0);
        Self {
            node,
            partitions,
            files,
            damaged,
            attempts: JoinSet::new(),
            states: BTreeMap::new(),
            reported: BTreeSet::new(),
        }
    }

    /// Begins an attempt for each damaged replica without one, and ends the attempts that are no longer needed.
    pub(crate) fn update(&mut self, catalog: &Arc<Catalog>) {
        let damage = self.files.store.damage();
        self.report(&damage);
        for (id, state) in self.states.extract_if(.., |id, _| !damage.contains_key(id)) {
            state.attempt.iter().for_each(AbortHandle::abort);
            self.damaged.0.obstacles.lock().remove(&id);
            // Only a new leader finds the work that was passed over.
            self.damaged.restart(id);
        }
        for (id, plan) in catalog.all_plans() {
            if !damage.contains_key(&id) {
                continue;
            }
            let state = self.states.entry(id).or_default();
            if state.attempt.is_some() {
                continue;
            }
            let others = plan.voters.iter().copied().chain(plan.learner());
            let others = others.filter(|node| *node != self.node);
            let named = others.filter_map(|node| {
                let member = catalog.members.get(node)?;
                Some((node, member.described.name.to_string()))
            });
            let others = Vec::from_iter(named);
            let (partitions, files) = (self.partitions.clone(), self.files.clone());
            if !state.has_named && (others.is_empty() || state.pause == PAUSE_MAX) {
                state.has_named = true;
                let (store, catalog) = (files.store.clone(), catalog.clone());
                tokio::spawn(
                    files
                        .blocking
                        .run(move || log_losses(id, &*store, &catalog)),
                );
            }
            let attempt = attempt(id, state.pause, others, partitions, files);
            state.attempt = Some(self.attempts.spawn(attempt));
        }
    }

    /// Waits until an attempt has ended. May be canceled.
    pub(crate) async fn next(&mut self) -> Fetched {
        loop {
            match self.attempts.join_next_with_id().await {
                Some(Ok((task, fetched))) => {
                    let state = self.states.get(&fetched.0);
                    let attempt = state.and_then(|it| it.attempt.as_ref());
                    if attempt.is_some_and(|it| it.id() == task) {
                        return fetched;
                    }
                }
                Some(Err(_)) => {}
                None => std::future::pending().await,
            }
        }
    }

    /// Replaces the rows of a replica if others have arrived. The caller has to start the replica again.
    pub(crate) async fn finish(&mut self, Fetched(id, fetched): Fetched) {
        let log = self.files.wal.group(group_of(id));
        let replaced = match fetched {
            Ok(replacement) => self.partitions.replace_rows(id, &log, replacement).await,
            Err(obstacle) => Err(obstacle),
        };
        if self.partitions.hosted(id).is_none() {
            self.damaged.allow_start(id);
        }
        let mut obstacles = self.damaged.0.obstacles.lock();
        let Err(obstacle) = replaced else {
            tracing::info!(partition = %id, "rebuilt a damaged replica from an intact one");
            counter!(REBUILT).increment(1);
            obstacles.remove(&id);
            self.states.remove(&id);
            return;
        };
        if obstacles.get(&id) != Some(&obstacle) {
            tracing::warn!(partition = %id, obstacle, "cannot rebuild a damaged replica; keeping it, and retrying");
            obstacles.insert(id, obstacle);
        }
        let state = self.states.entry(id).or_default();
        (state.attempt, state.pause) = (None, (state.pause * 2).clamp(PAUSE_MIN, PAUSE_MAX));
    }

    fn report(&mut self, damage: &BTreeMap<PartitionId, Damage>) {
        let mut now = BTreeSet::new();
        for (id, Damage { files, .. }) in damage {
            let unknown = files.is_empty().then(String::new);
            now.extend(files.iter().cloned().chain(unknown).map(|file| (*id, file)));
        }
        for key in now.symmetric_difference(&self.reported) {
            let ((id, file), is_damaged) = (key, now.contains(key));
            gauge!(DAMAGED, "partition" => id.to_string(), "file" => file.clone())
                .set(u8::from(is_damaged));
            if is_damaged {
                let reason = &damage[id].reason;
                tracing::error!(partition = %id, file, reason, "a replica is damaged; check this node's disk");
            }
        }
        self.reported = now;
    }
}

/// Logs the instances that are lost unless an intact replica appears. Blocks for a long time.
fn log_losses(id: PartitionId, store: &dyn Store, catalog: &Catalog) {
    // Opening a partition that was removed meanwhile would create it.
    if !store.damage().contains_key(&id) {
        return;
    }
    let view = store.partition(id).and_then(|rows| rows.view());
    match view.and_then(|view| salvage(&*view, |_, _| Ok(()))) {
        Ok(lost) => {
            let names = name_losses(id, &lost, catalog);
            tracing::error!(
                partition = %id,
                count = lost.named.len(),
                first = names[..names.len().min(LOGGED_MAX)].join(", "),
                "instances are damaged, and no intact replica responds; restore a backup, or stop the node and drop them with \
                 `longhaul recover --drop-damaged`"
            );
        }
        Err(fault) => tracing::error!(partition = %id, %fault, "cannot list the damaged instances"),
    }
}

/// Asks the other replicas, one after the other, until the rows of one have arrived.
async fn attempt(
    id: PartitionId,
    pause: Duration,
    others: Vec<(NodeId, String)>,
    partitions: Partitions,
    files: Files,
) -> Fetched {
    tokio::time::sleep(pause).await;
    let log = files.wal.group(group_of(id));
    let fetch = async {
        let mut reasons = Vec::new();
        for (node, name) in others {
            let store = files.store.clone();
            match partitions.fetch_rows(id, node, &log, store).await {
                Ok(replacement) => return Ok(replacement),
                Err(reason) => reasons.push(format!("{name}: {reason}")),
            }
        }
        Err(match reasons.is_empty() {
            true => "there is no other replica".to_owned(),
            false => reasons.join("; "),
        })
    };
    // The search reads all files, so it is not repeated.
    let (store, is_first) = (files.store.clone(), pause.is_zero());
    let locate = files.blocking.run(move || {
        if is_first {
            store.locate_damage(id);
        }
    });
    let (fetched, _) = join(fetch, locate).await;
    Fetched(id, fetched)
}
