//! The end of a run: there are no more faults, everything has to come to rest, and all replicas have to be equal.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_partition::Partition;
use longhaul_types::PartitionId;

use super::placement;
use super::simulation::Simulation;
use crate::clients;
use crate::idleness;
use crate::plan::ClientScript;
use crate::trace_event::{Ending, InjectedFault, TraceEvent};
use crate::world::World;

/// Simulated time after the last fault in which everything must have ended.
const TIMEOUT: Duration = Duration::from_secs(240);

/// Simulated time after the last fault in which the controller must have done its work.
pub(super) const PLACEMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Simulated time in which everything must be readable, and in which replicas must become equal, once all is at rest.
const LAST_TIMEOUT: Duration = Duration::from_secs(30);

/// How long ready work may wait while none is handed out.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// How often the simulation checks whether all is at rest.
const LOOK: Duration = Duration::from_millis(100);

impl Simulation {
    /// Waits until everything is at rest. Returns the digests of the partitions' states.
    pub(super) fn come_to_rest(&mut self) -> Vec<u128> {
        self.settle(TIMEOUT);
        self.read_everything(true);
        // Worker streams that end meanwhile are replaced by others, which look for work.
        self.until(LAST_TIMEOUT, Self::is_at_rest);
        self.world.note(self.rest());
        let before = self.compare_replicas();
        if !self.plan.last_blackout {
            return before;
        }
        self.world
            .note(TraceEvent::InjectedFault(InjectedFault::Blackout));
        for number in 0..self.hosts.len() {
            self.end(number, Ending::PowerLost);
        }
        self.settle(LAST_TIMEOUT);
        self.read_everything(false);
        let after = self.compare_replicas();
        if self.world.violation().is_none() {
            self.world.note(TraceEvent::Survived {
                before,
                after: after.clone(),
            });
        }
        after
    }

    /// Waits until the controller has done its work, and then for `timeout` at most until everything else is at rest.
    fn settle(&mut self, timeout: Duration) {
        if !self.until(PLACEMENT_TIMEOUT, |it| it.check_placement().is_ok())
            && let Err(text) = self.check_placement()
        {
            self.world.broken(placement::PROMISE, text);
        }
        if !self.until(timeout, Self::is_at_rest) && self.world.violation().is_none() {
            let (open, rest, locations) = (
                self.stories.open(&self.world),
                self.rest(),
                self.locations(),
            );
            let placement = self.check_placement();
            let text = format!(
                "{rest:?}, {locations}, {placement:?}, stories that have not ended: {open:?}"
            );
            self.world.broken("everything comes to rest", text);
        }
    }

    /// Runs the simulation until a condition holds, for `timeout` at most. Returns whether it holds.
    pub(super) fn until(&mut self, timeout: Duration, is: impl Fn(&Self) -> bool) -> bool {
        let ends = self.now + timeout;
        let mut idle = Idle::default();
        let mut look = self.now;
        while self.world.violation().is_none() && self.now < ends {
            self.step();
            if self.now < look {
                continue;
            }
            look = self.now + LOOK;
            if is(self) {
                return true;
            }
            idle.look(self);
        }
        false
    }

    /// Returns the replica that leads a partition, and the index of its host.
    pub(super) fn leader_of(&self, id: PartitionId) -> Option<(usize, Partition)> {
        let replicas = self
            .processes()
            .filter_map(|(number, process)| Some((number, process.partitions().hosted(id)?)));
        let mut leaders = replicas.filter(|(_, partition)| partition.diagnostics().stats().leads);
        leaders.next()
    }

    fn is_at_rest(&self) -> bool {
        let stories = self.world.plan().stories.len();
        let are_done = (0..stories).all(|story| self.stories.progress(story).done);
        let rest = self.rest();
        are_done
            && self.check_placement().is_ok()
            && matches!(
                rest,
                TraceEvent::Rest {
                    queued: 0,
                    out: 0,
                    outboxes: 0
                }
            )
            && self.leaders_have_no_work()
            && self.replicas_are_level()
    }

    fn leaders_have_no_work(&self) -> bool {
        self.processes().all(|(_, process)| {
            let all = process.partitions().all_hosted();
            !all.iter().any(idleness::has_work)
        })
    }

    fn rest(&self) -> TraceEvent {
        let (mut queued, mut out, mut outboxes) = (0, 0, 0);
        for (_, process) in self.processes() {
            out += process.partitions().worker_streams().out();
            for partition in process.partitions().all_hosted() {
                let stats = partition.diagnostics().stats();
                queued += stats.queued;
                outboxes += stats.outboxes;
            }
        }
        TraceEvent::Rest {
            queued,
            out,
            outboxes,
        }
    }

    /// Returns whether all planned replicas exist and have applied the same number of entries.
    pub(super) fn replicas_are_level(&self) -> bool {
        self.partitions().iter().all(|id| {
            let replicas = self.replicas_of(*id);
            let level = replicas.windows(2).all(|pair| pair[0].1 == pair[1].1);
            level && replicas.len() == self.plan.replicas
        })
    }

    /// Describes where the replicas of every partition are, for an error text.
    fn locations(&self) -> String {
        let locate = |id: PartitionId| {
            let leader = self.leader_of(id).map(|(number, _)| self.hosts[number].id);
            let replicas = self.replicas_of(id).into_iter();
            let replicas: BTreeMap<u64, u64> =
                replicas.map(|(node, applied, _)| (node, applied)).collect();
            format!("partition {id}: led by {leader:?}, applied by node {replicas:?}")
        };
        let locations: Vec<String> = self.partitions().into_iter().map(locate).collect();
        locations.join(", ")
    }

    /// Returns the replicas of a partition, each with its node and its last applied index.
    fn replicas_of(&self, id: PartitionId) -> Vec<(u64, u64, Partition)> {
        self.processes()
            .filter_map(|(number, process)| {
                let partition = process.partitions().hosted(id)?;
                let applied = partition.group().progress().applied.unwrap_or(0);
                Some((self.hosts[number].id.0, applied, partition))
            })
            .collect()
    }

    /// Compares the replicas of each partition. Returns one digest for each partition.
    fn compare_replicas(&mut self) -> Vec<u128> {
        self.until(LAST_TIMEOUT, Self::replicas_are_level);
        let mut digests = vec![];
        for id in self.partitions() {
            if self.world.violation().is_some() {
                break;
            }
            let replicas: Result<Vec<_>, _> = self
                .replicas_of(id)
                .into_iter()
                .map(|(node, applied, partition)| {
                    Ok::<_, longhaul_engine::TableFault>((
                        node,
                        applied,
                        partition.diagnostics().state_digest()?,
                    ))
                })
                .collect();
            match replicas {
                Ok(replicas) => {
                    digests.extend(replicas.first().map(|(_, _, digest)| *digest));
                    self.world.note(TraceEvent::Replicas {
                        partition: id.0,
                        replicas,
                    });
                }
                Err(fault) => self.world.broken("replicas are equal", fault.to_string()),
            }
        }
        digests
    }

    /// Reads all instances and entities through a random node. Finishing the export can change the partitions.
    fn read_everything(&mut self, finishes_export: bool) {
        if self.world.violation().is_some() {
            return;
        }
        let Some((number, process)) = self.some_process() else {
            return;
        };
        let (world, frontend) = (self.world.clone(), process.frontend);
        let running = self.hosts[number].running.as_ref().expect("it is up");
        let reading = running.spawn(async move {
            for instance in instances(&world) {
                while !clients::look(&world, &frontend, &instance).await {
                    tokio::time::sleep(LOOK).await;
                }
            }
            for entity in &world.plan().entities {
                while !clients::look_at_entity(&world, &frontend, entity)
                    .await
                    .certain
                {
                    tokio::time::sleep(LOOK).await;
                }
            }
            clients::list(&world, &frontend).await;
            if finishes_export {
                clients::check_export(&world, &frontend).await;
            }
        });
        let ends = self.now + LAST_TIMEOUT;
        while !reading.is_finished() && self.now < ends && self.world.violation().is_none() {
            self.step();
        }
        if !reading.is_finished() && self.world.violation().is_none() {
            let text = "reading takes too long".to_owned();
            self.world.broken("everything comes to rest", text);
        }
    }

    fn some_process(&mut self) -> Option<(usize, super::process::Process)> {
        let mut up: Vec<_> = self.processes().collect();
        if up.is_empty() {
            return None;
        }
        let chosen = self.rng.below(up.len() as u64);
        Some(up.swap_remove(usize::try_from(chosen).expect("an index")))
    }
}

/// Returns the ids of all instances that may have been started.
fn instances(world: &World) -> Vec<String> {
    let stories = &world.plan().stories;
    let mut all = vec![];
    for story in stories.iter().filter(|it| it.starts_its_instance()) {
        all.push(story.instance.clone());
        all.extend(story.children());
    }
    all.extend(
        stories
            .iter()
            .flat_map(ClientScript::born)
            .map(str::to_owned),
    );
    all
}

/// Notices ready work that is not handed out although workers are idle.
#[derive(Default)]
struct Idle {
    handed_out: u64,
    since: Option<Duration>,
}

impl Idle {
    fn look(&mut self, simulation: &Simulation) {
        let queued = match simulation.rest() {
            TraceEvent::Rest { queued, .. } => queued,
            _ => 0,
        };
        let before = std::mem::replace(&mut self.handed_out, simulation.world.handed_out());
        if queued == 0 || before != self.handed_out {
            self.since = None;
            return;
        }
        let since = *self.since.get_or_insert(simulation.now);
        if simulation.now - since > IDLE_MAX {
            let text = format!("{queued} items are ready, and none is handed out");
            simulation
                .world
                .broken("ready work is handed out at once", text);
        }
    }
}
