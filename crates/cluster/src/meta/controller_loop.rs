//! Runs on the leader of the meta group: corrects the group's own members and runs the controller, one pass after
//! another. Each pass decides anew, so failed steps are repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use longhaul_proto::cluster::v1::{self as proto, answer, request::Kind};
use longhaul_types::{FeatureLevel, NodeId, PartitionId};
use tokio::time::{self, Instant};

use super::{
    Inner,
    control::CHANGE_TIMEOUT,
    decision_log,
    voters::{Change, View},
};
use crate::catalog::{Catalog, Command, Reply};
use crate::codec;
use crate::controller::{BusyNodes, Contact, FailedTransfers, Group, Observed, Report, Step};

/// Time between two passes if nothing changes.
const INTERVAL: Duration = Duration::from_millis(500);

/// Time between two passes during a split, whose steps change no catalog.
const SPLIT_INTERVAL: Duration = Duration::from_millis(100);

/// Shortest time between two passes.
const INTERVAL_MIN: Duration = Duration::from_millis(50);

/// How often a new leader is asked whether it has committed its first entry.
const NEW_LEADER_INTERVAL: Duration = Duration::from_millis(5);

/// Timeout for a node to report the groups that it leads.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// Largest number of changes of the group's own members in one pass.
const CHANGES_MAX: usize = 16;

/// The observations that outlast a pass.
#[derive(Default)]
struct Memory {
    busy: BusyNodes,
    transfers: FailedTransfers,
}

/// A node's report for a pass.
struct Led {
    groups: Vec<(PartitionId, Group)>,
    report: Report,
    /// The partitions whose replica on the node is damaged.
    damaged: Vec<PartitionId>,
}

/// Runs passes while this node leads.
pub(super) async fn run(inner: Arc<Inner>) {
    let mut leadership = inner.group.leadership();
    let mut catalog = inner.copy.catalog();
    let mut memory = Memory::default();
    loop {
        if leadership.wait_for(|seen| seen.is_leader).await.is_err() {
            return;
        }
        let begun = Instant::now();
        let now = catalog.borrow_and_update().clone();
        // An older catalog is about to be raised, and would reject some of the controller's decisions.
        if let Some(now) = now
            .as_ref()
            .filter(|it| it.level() >= FeatureLevel::BASELINE)
        {
            inner.run_pass(now, &mut memory).await;
        }
        let interval = if now.is_some_and(|it| it.splitting.is_some()) {
            SPLIT_INTERVAL
        } else {
            INTERVAL
        };
        if !leadership.borrow().is_leader {
            inner.groups.lock().clear();
            inner.reports.lock().clear();
            memory = Memory::default();
        }
        time::sleep_until(begun + INTERVAL_MIN).await;
        // A change of the leader ends the wait, too. The loop then waits above until this node leads.
        tokio::select! {
            () = time::sleep_until(begun + interval) => {}
            changed = catalog.changed() => if changed.is_err() { return },
            changed = leadership.changed() => if changed.is_err() { return },
        }
    }
}

impl Inner {
    async fn run_pass(&self, catalog: &Catalog, Memory { busy, transfers }: &mut Memory) {
        self.correct_members(catalog).await;
        let mut observed = self.observe(catalog).await;
        observed.busy = busy.update(catalog, &observed, &self.controller, Instant::now());
        observed.unfit_to_lead = transfers.update(&observed.nodes, Instant::now());
        let steps = (self.controller.steps)(catalog, &observed, &self.controller);
        let (decisions, changes): (Vec<_>, Vec<_>) = steps
            .into_iter()
            .partition(|step| matches!(step, Step::Decide(_)));
        for decision in decisions {
            let Step::Decide(command) = decision else {
                continue;
            };
            if !self.decide(command).await {
                return;
            }
        }
        let results = join_all(changes.iter().map(|step| self.change(step, &observed))).await;
        for (step, result) in changes.iter().zip(results) {
            if let Step::TransferLeader { to, .. } = step {
                self.record_transfer(transfers, *to, result);
            }
        }
    }

    fn record_transfer(
        &self,
        transfers: &mut FailedTransfers,
        to: NodeId,
        result: Result<(), String>,
    ) {
        let Err(reason) = result else {
            return transfers.succeeded(to);
        };
        if let Some(pause) = transfers.failed(to, &self.controller, Instant::now()) {
            tracing::warn!(
                node = %to,
                reason,
                ?pause,
                "a node keeps failing to take over as a leader, and is asked again after a pause; check its disk and its network"
            );
        }
    }

    /// Changes the members of the meta group towards the wanted ones.
    async fn correct_members(&self, catalog: &Catalog) {
        for _ in 0..CHANGES_MAX {
            let view = View {
                me: self.me.node,
                catalog,
                membership: &self.group.membership(),
                contacts: &self.contacts(),
                replace_after: self.controller.replace_after,
            };
            let Some(change) = view.next_change() else {
                return;
            };
            let done = time::timeout(CHANGE_TIMEOUT, self.change_members(change.clone())).await;
            match done {
                Ok(Ok(())) => tracing::info!(?change, "changed the members of the meta group"),
                Ok(Err(error)) => {
                    return tracing::debug!(
                        ?change,
                        %error,
                        "could not change the members of the meta group; retrying"
                    );
                }
                Err(_) => {
                    return tracing::debug!(
                        ?change,
                        "no result of a change of the meta group in time; checking again"
                    );
                }
            }
        }
    }

    async fn change_members(
        &self,
        change: Change,
    ) -> Result<(), longhaul_replication::ChangeError> {
        match change {
            Change::AddLearner(node) => self.group.add_learner(node).await,
            Change::RemoveLearner(node) => self.group.remove_learner(node).await,
            Change::ReplaceVoters(voters) => self.group.change_voters(voters).await,
            Change::TransferLeader(to) => self.group.transfer_leader(to).await,
        }
    }

    /// Asks every node that is up which groups it leads.
    async fn observe(&self, catalog: &Catalog) -> Observed {
        let nodes = self.contacts();
        let up = nodes.iter();
        let up = up.filter(|(_, contact)| matches!(contact, Contact::Up(_)));
        let present = up.filter(|(node, _)| catalog.members.get(**node).is_some());
        let asked = present.map(|(&node, _)| async move {
            let led = self.led_by(node).await;
            led.inspect_err(|reason| {
                tracing::debug!(%node, reason, "a node did not report which groups it leads");
            })
            .ok()
            .map(|led| (node, led))
        });
        let answers = Vec::from_iter(join_all(asked).await.into_iter().flatten());
        let mut groups = undisputed(answers.iter().flat_map(|(_, led)| led.groups.clone()));
        let mut reports = BTreeMap::new();
        for (node, led) in answers {
            reports.insert(node, led.report);
            for partition in led.damaged {
                if let Some(group) = groups.get_mut(&partition) {
                    group.damaged.push(node);
                }
            }
        }
        self.groups.lock().clone_from(&groups);
        self.reports.lock().clone_from(&reports);
        Observed {
            nodes,
            groups,
            reports,
            ..Observed::default()
        }
    }

    /// Records that a node leads a partition as soon as it says so, without waiting for the next pass.
    pub(super) async fn observe_new_leader(&self, partition: PartitionId, node: NodeId) {
        let reported = async {
            loop {
                let mut led = self.led_by(node).await.into_iter().flat_map(|it| it.groups);
                match led.find(|(it, _)| *it == partition) {
                    Some((_, group)) => return group,
                    None => time::sleep(NEW_LEADER_INTERVAL).await,
                }
            }
        };
        if let Ok(group) = time::timeout(INTERVAL_MIN, reported).await {
            self.groups.lock().insert(partition, group);
        }
    }

    async fn led_by(&self, node: NodeId) -> Result<Led, String> {
        let asked = self.ask_node(node, Kind::Led(proto::Nothing {}), REPORT_TIMEOUT);
        match asked.await? {
            answer::Kind::Groups(mut groups) => {
                let damaged = codec::partitions(std::mem::take(&mut groups.damaged));
                Ok(Led {
                    report: groups.node.map(codec::report).unwrap_or_default(),
                    damaged: damaged.map_err(|fault| fault.to_string())?,
                    groups: codec::groups(groups).map_err(|fault| fault.to_string())?,
                })
            }
            other => Err(format!("{other:?}")),
        }
    }

    /// Proposes a decision of the controller. Returns whether the pass should continue.
    async fn decide(&self, command: Command) -> bool {
        match self
            .propose_here(self.next_request(), command.clone())
            .await
        {
            Ok((Reply::Rejected(rejection), _)) => {
                tracing::debug!(
                    ?command,
                    %rejection,
                    "a decision of the controller was refused; deciding anew"
                );
                true
            }
            Ok(_) => {
                decision_log::log(&command);
                true
            }
            Err(response) => {
                tracing::debug!(
                    ?command,
                    answer = ?response,
                    "a decision of the controller was not committed; deciding anew"
                );
                false
            }
        }
    }

    /// Makes the leader of a group do a step.
    async fn change(&self, step: &Step, observed: &Observed) -> Result<(), String> {
        let (partition, kind) = match step {
            Step::Decide(_) => return Ok(()),
            Step::AddLearner { partition, node } => {
                let asked = proto::AddLearner {
                    partition: partition.0.into(),
                    node: node.0,
                };
                (partition, Kind::AddLearner(asked))
            }
            Step::ChangeVoters { partition, voters } => {
                let asked = proto::ChangeVoters {
                    partition: partition.0.into(),
                    voters: codec::ids(voters),
                };
                (partition, Kind::ChangeVoters(asked))
            }
            Step::TransferLeader { partition, to } => {
                let asked = proto::TransferPartition {
                    partition: partition.0.into(),
                    to: to.0,
                };
                (partition, Kind::TransferLeader(asked))
            }
            Step::Split {
                partition,
                map,
                voters,
            } => {
                let asked = proto::SplitPartition {
                    parents: codec::numbers(map.parents()),
                    voters: codec::ids(voters),
                };
                (partition, Kind::Split(asked))
            }
        };
        let group = observed.groups.get(partition);
        let leader = group.ok_or("its leader is not known")?.leader;
        let result = match self.ask_node(leader, kind, CHANGE_TIMEOUT).await {
            Ok(answer::Kind::Done(_)) => Ok(()),
            Ok(answer::Kind::Failed(reason)) | Err(reason) => Err(reason),
            Ok(other) => Err(format!("{other:?}")),
        };
        match &result {
            // The beginning and the end of a split are logged.
            Ok(()) if matches!(step, Step::Split { .. }) => {}
            Ok(()) => tracing::info!(?step, "a partition's leader has changed its group"),
            Err(reason) => tracing::debug!(
                ?step,
                reason,
                "a partition's leader has not changed its group; deciding anew"
            ),
        }
        result
    }
}

/// Returns the groups that exactly one node claims to lead. If two nodes claim a group, one of them is outdated, and it
/// is not known which.
fn undisputed(claims: impl Iterator<Item = (PartitionId, Group)>) -> BTreeMap<PartitionId, Group> {
    let mut groups = BTreeMap::new();
    let mut disputed = BTreeSet::new();
    for (partition, group) in claims {
        if groups.insert(partition, group).is_some() {
            disputed.insert(partition);
        }
    }
    groups.retain(|partition, _| !disputed.contains(partition));
    groups
}
