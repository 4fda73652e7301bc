//! The surroundings of the nodes: their machines, and the recorder of the trace.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use longhaul_partition::{Partitions, WeakPartitions};
use longhaul_replication::Leadership;
use longhaul_types::{HubId, PartitionId, Timestamp};
use parking_lot::Mutex;
use tokio::sync::Notify;
use xxhash_rust::xxh3::Xxh3;

use crate::clients::Export;
use crate::clock::SimClock;
use crate::disk::{Disk, STALLED_MILLIS};
use crate::invariants::{self, Invariant};
use crate::orchestrations::{MAIL, SCHEDULED};
use crate::plan::Plan;
use crate::sabotage::Sabotage;
use crate::trace_event::{AtWorker, Ending, InjectedFault, TraceEvent};
use crate::workers::Deliveries;

/// The task hub of all instances.
pub const HUB: HubId = HubId(1);

const TURN_OUT: &str = "turn handed out";
const ACTIVITY_OUT: &str = "activity handed out";
const BATCH_OUT: &str = "batch handed out";

/// State that all parts of a run share.
#[derive(Clone)]
pub struct World(Arc<Inner>);

struct Inner {
    plan: Plan,
    sabotage: Sabotage,
    /// Machines of the nodes, by index.
    machines: Mutex<Vec<Machine>>,
    /// The clients' clock.
    clock: SimClock,
    witness: Mutex<Witness>,
    /// Notified when an invariant is broken.
    broken: Notify,
    numbers: AtomicU64,
    /// Whether there are no more faults.
    healed: AtomicBool,
    deliveries: Deliveries,
    export: Mutex<Export>,
    reigns: Mutex<BTreeMap<PartitionId, LeaderTerm>>,
    /// The replicas of the latest process of each host.
    partitions: Mutex<BTreeMap<u64, WeakPartitions>>,
}

/// Identifies a process of a node of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProcessId {
    /// The number of its host, from 1. The cluster may give the node another id.
    pub node: u64,
    /// Number of the process, counted for each host.
    pub life: u32,
}

/// The latest leader of a partition.
struct LeaderTerm {
    term: u64,
    process: ProcessId,
}

/// State that a node keeps when its processes end. Clones are the same machine.
#[derive(Clone)]
pub struct Machine {
    /// Its disk.
    pub disk: Disk,
    /// Its clock.
    pub clock: SimClock,
}

impl Machine {
    /// Creates a machine with an empty disk.
    #[must_use]
    pub fn new(clock: SimClock) -> Self {
        Self {
            disk: Disk::default(),
            clock,
        }
    }
}

struct Witness {
    invariants: Vec<Box<dyn Invariant>>,
    digest: Xxh3,
    echo: bool,
    moments: u64,
    /// When the last event has happened.
    last: Duration,
    /// Number of events that change histories or entities, which a read at the same time may or may not show.
    changes: u64,
    counts: BTreeMap<&'static str, u64>,
    violation: Option<Violation>,
}

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The promise.
    pub invariant: &'static str,
    /// How it was broken.
    pub text: String,
}

impl World {
    /// Creates a world of one node in which nothing has happened; `echo` prints the trace.
    #[must_use]
    pub fn new(plan: Plan, sabotage: Sabotage, echo: bool) -> Self {
        let clock = SimClock::new(plan.drift_ppm);
        let world = Self::without_machines(plan, sabotage, echo, clock.clone());
        world.add_machine(Machine::new(clock));
        world
    }

    /// Creates a world without nodes. Clients use this clock.
    #[must_use]
    pub fn without_machines(plan: Plan, sabotage: Sabotage, echo: bool, clock: SimClock) -> Self {
        let witness = Witness {
            invariants: invariants::all(&plan),
            digest: Xxh3::new(),
            echo,
            moments: 0,
            last: Duration::ZERO,
            changes: 0,
            counts: BTreeMap::new(),
            violation: None,
        };
        Self(Arc::new(Inner {
            plan,
            sabotage,
            machines: Mutex::default(),
            clock,
            witness: Mutex::new(witness),
            broken: Notify::new(),
            numbers: AtomicU64::new(0),
            healed: AtomicBool::new(false),
            deliveries: Deliveries::default(),
            export: Mutex::default(),
            reigns: Mutex::default(),
            partitions: Mutex::default(),
        }))
    }

    /// Adds a machine for the next node. Returns its index.
    pub fn add_machine(&self, machine: Machine) -> usize {
        let mut machines = self.0.machines.lock();
        machines.push(machine);
        machines.len() - 1
    }

    /// Returns a machine.
    #[must_use]
    pub fn machine(&self, number: usize) -> Machine {
        self.0.machines.lock()[number].clone()
    }

    /// Returns all machines.
    #[must_use]
    pub fn machines(&self) -> Vec<Machine> {
        self.0.machines.lock().clone()
    }

    /// Records the partitions of a process that starts.
    pub(crate) fn register(&self, process: ProcessId, partitions: &Partitions) {
        let mut all = self.0.partitions.lock();
        all.insert(process.node, partitions.downgrade());
    }

    /// Returns the partitions of a host's process, even if it is still starting.
    pub(crate) fn partitions_of(&self, host: u64) -> Option<Partitions> {
        self.0.partitions.lock().get(&host)?.upgrade()
    }

    /// Records which process leads a partition, as that process sees it.
    pub(crate) fn observe(&self, process: ProcessId, id: PartitionId, seen: &Leadership) {
        if !seen.is_leader {
            return;
        }
        let reign = LeaderTerm {
            term: seen.term,
            process,
        };
        let mut reigns = self.0.reigns.lock();
        let known = reigns.get(&id).map(|it| (it.term, it.process));
        if known.is_some_and(|(term, leader)| {
            term > seen.term || (term == seen.term && leader == process)
        }) {
            return;
        }
        // If two processes lead in one term, the first stays here. An invariant sees both.
        if known.is_none_or(|(term, _)| term < seen.term) {
            reigns.insert(id, reign);
        }
        drop(reigns);
        self.note(TraceEvent::Leads {
            process,
            partition: id.0,
            term: seen.term,
        });
    }

    /// Returns the process that was the latest to lead a partition.
    pub(crate) fn leader(&self, id: PartitionId) -> Option<ProcessId> {
        self.0.reigns.lock().get(&id).map(|it| it.process)
    }

    /// Returns the work items that were handed out.
    pub(crate) fn deliveries(&self) -> &Deliveries {
        &self.0.deliveries
    }

    pub(crate) fn export(&self) -> &Mutex<Export> {
        &self.0.export
    }

    /// Returns the latest time that any node can have reached by its clock.
    pub(crate) fn high(&self) -> Timestamp {
        let machines = self.0.machines.lock();
        let highs = machines.iter().map(|machine| machine.clock.high());
        highs.max().unwrap_or(Timestamp::EPOCH)
    }

    /// Returns the plan.
    #[must_use]
    pub fn plan(&self) -> &Plan {
        &self.0.plan
    }

    /// Returns the bug that was put in on purpose.
    #[must_use]
    pub fn sabotage(&self) -> Sabotage {
        self.0.sabotage
    }

    /// Returns the disk of the only node.
    #[must_use]
    pub fn disk(&self) -> Disk {
        self.machine(0).disk
    }

    /// Returns the clients' clock. With one node, it is also the node's.
    #[must_use]
    pub fn clock(&self) -> &SimClock {
        &self.0.clock
    }

    /// Returns a number that was not returned before.
    #[must_use]
    pub fn number(&self) -> u64 {
        self.0.numbers.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Returns whether there are no more faults.
    #[must_use]
    pub fn healed(&self) -> bool {
        self.0.healed.load(Ordering::Relaxed)
    }

    /// Ends all faults.
    pub fn heal(&self) {
        self.0.healed.store(true, Ordering::Relaxed);
        self.note(TraceEvent::Healed);
    }

    /// Records an event, and lets every invariant judge it.
    pub fn note(&self, moment: TraceEvent) {
        let high = self.high();
        let elapsed = self.0.clock.elapsed();
        let mut witness = self.0.witness.lock();
        if witness.violation.is_some() {
            return;
        }
        witness.moments += 1;
        witness.last = elapsed;
        if matches!(
            moment,
            TraceEvent::TurnOut { .. }
                | TraceEvent::TurnDone { .. }
                | TraceEvent::TurnTaken { .. }
                | TraceEvent::BatchOut { .. }
                | TraceEvent::BatchTaken { .. }
        ) {
            witness.changes += 1;
        }
        let line = format!("{:10.3} {moment}\n", elapsed.as_secs_f64() * 1e3);
        witness.digest.update(line.as_bytes());
        if witness.echo {
            eprint!("{line}");
        }
        if let Some(name) = coverage(&moment) {
            *witness.counts.entry(name).or_default() += 1;
        }
        self.judge(&mut witness, |it| {
            it.pass_time(elapsed)?;
            it.judge(&moment, high)
        });
    }

    /// Records an event of a worker, if the plan watches them.
    pub(crate) fn note_at_worker(&self, event: impl FnOnce() -> AtWorker) {
        if self.0.plan.watches_workers {
            self.note(TraceEvent::AtWorker(event()));
        }
    }

    /// Lets every invariant judge that nothing has happened until now.
    pub(crate) fn pass_time(&self) {
        let now = self.0.clock.elapsed();
        self.judge(&mut self.0.witness.lock(), |it| it.pass_time(now));
    }

    fn judge(
        &self,
        witness: &mut Witness,
        judge: impl Fn(&mut dyn Invariant) -> Result<(), String>,
    ) {
        let mut invariants = witness.invariants.iter_mut();
        let broken = invariants.find_map(|it| Some((it.name(), judge(it.as_mut()).err()?)));
        if let (Some((invariant, text)), None) = (broken, &witness.violation) {
            if witness.echo {
                eprintln!("BROKEN {invariant}: {text}");
            }
            witness.violation = Some(Violation { invariant, text });
            self.0.broken.notify_one();
        }
    }

    /// Returns the time since the last event.
    pub(crate) fn quiet_for(&self) -> Duration {
        let now = self.0.clock.elapsed();
        now.saturating_sub(self.0.witness.lock().last)
    }

    /// Reports a broken promise that no single event shows.
    pub fn broken(&self, invariant: &'static str, text: String) {
        let mut witness = self.0.witness.lock();
        witness
            .violation
            .get_or_insert(Violation { invariant, text });
        self.0.broken.notify_one();
    }

    /// Returns the first broken promise.
    #[must_use]
    pub fn violation(&self) -> Option<Violation> {
        self.0.witness.lock().violation.clone()
    }

    /// Waits until a promise is broken.
    pub async fn until_broken(&self) {
        while self.violation().is_none() {
            self.0.broken.notified().await;
        }
    }

    /// Returns the digest of the trace so far, and its number of events.
    #[must_use]
    pub fn trace(&self) -> (u128, u64) {
        let witness = self.0.witness.lock();
        (witness.digest.digest128(), witness.moments)
    }

    /// Returns the number of work items handed out to workers so far.
    #[must_use]
    pub fn handed_out(&self) -> u64 {
        let witness = self.0.witness.lock();
        let of = |name| witness.counts.get(name).copied().unwrap_or(0);
        of(TURN_OUT) + of(ACTIVITY_OUT) + of(BATCH_OUT)
    }

    /// Begins a read. Returns the value that [`World::is_certain`] needs afterwards.
    pub(crate) fn begin_read(&self) -> u64 {
        self.0.witness.lock().changes
    }

    /// Returns whether a completed read still shows the current state. In a cluster, a response may be in transit while
    /// workers get newer work.
    pub(crate) fn is_certain(&self, begun: u64) -> bool {
        self.0.plan.alone || self.0.witness.lock().changes == begun
    }

    /// Counts an event that is not part of the trace.
    pub(crate) fn count(&self, name: &'static str) {
        *self.0.witness.lock().counts.entry(name).or_default() += 1;
    }

    /// Returns how often each kind of event has happened.
    #[must_use]
    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.0.witness.lock().counts.clone()
    }
}

fn coverage_of_mishap(mishap: &InjectedFault) -> &'static str {
    match mishap {
        InjectedFault::Starts(_) => "process started",
        InjectedFault::Ends(_, Ending::Stopped) => "stopped",
        InjectedFault::Ends(_, Ending::Killed) => "killed",
        InjectedFault::Ends(_, Ending::PowerLost) => "power lost",
        InjectedFault::Blackout => "blackout",
        InjectedFault::ZoneFails(_) => "zone failed",
        InjectedFault::Paused(_) => "paused",
        InjectedFault::Resumed(_) => "resumed",
        InjectedFault::Cut(ways) if ways.len() == 1 => "cut one way",
        InjectedFault::Cut(ways) if ways.len() == 2 => "cut",
        InjectedFault::Cut(_) => "isolated",
        InjectedFault::Mended(_) => "mended",
        InjectedFault::LinksBroken => "links broken",
        InjectedFault::Slow(..) => "node slow",
        InjectedFault::SlowDisk(_, 0) => "disk fast again",
        InjectedFault::SlowDisk(_, STALLED_MILLIS..) => "disk stalled",
        InjectedFault::SlowDisk(..) => "disk slow",
        InjectedFault::DiskBroken(_) => "disk broken",
        InjectedFault::ClockSet(..) => "clock of a node set",
        InjectedFault::Transfer { .. } => "leadership transferred",
        InjectedFault::Added(_) => "node added",
        InjectedFault::Drained(_) => "node drained",
        InjectedFault::Decommissioned(_) => "node decommissioned",
        InjectedFault::Left(_) => "node left",
        InjectedFault::Lost(_) => "node lost",
        InjectedFault::Moving(_) => "replica moving",
        InjectedFault::Split(..) => "partition split",
        InjectedFault::Moved(_) => "replica moved",
        InjectedFault::MoveDropped(_) => "move dropped",
        InjectedFault::Wiped(_) => "node wiped",
        InjectedFault::ClientMoved(_) => "client moved",
        InjectedFault::Sealed => "sealed",
        InjectedFault::Unsealed => "unsealed",
    }
}

/// Returns the kind as which an event counts. Tests require all kinds, because a run without faults proves nothing.
fn coverage(moment: &TraceEvent) -> Option<&'static str> {
    use crate::trace_event::{ClientResponse, EntityView, Request, WorkerMishap};
    Some(match moment {
        TraceEvent::Down(Ending::Stopped) => "stopped",
        TraceEvent::Down(Ending::Killed) => "killed",
        TraceEvent::Down(Ending::PowerLost) => "power lost",
        TraceEvent::Fault { .. } | TraceEvent::Rejected { .. } => "disk failed",
        TraceEvent::ClockSet(by) if *by < 0 => "clock set back",
        TraceEvent::ClockSet(_) => "clock set forward",
        TraceEvent::WorkerMishap(WorkerMishap::StreamLost) => "stream lost",
        TraceEvent::WorkerMishap(WorkerMishap::Abandoned) => "item abandoned",
        TraceEvent::WorkerMishap(WorkerMishap::Mismatch) => "code mismatch",
        TraceEvent::WorkerMishap(WorkerMishap::Rejected) => "item rejected for good",
        TraceEvent::WorkerMishap(WorkerMishap::Frozen) => "worker frozen",
        TraceEvent::WorkerMishap(WorkerMishap::Unconfirmed) => "completion unconfirmed",
        TraceEvent::TaskQueue { definitions, .. } => match &definitions[..] {
            [.., old, new] if old.pause.is_some() && new.pause.is_none() => "task queue resumed",
            [.., old, new] if old.limits != new.limits => "limit changed",
            _ => return None,
        },
        TraceEvent::AtWorker(AtWorker::Opens { names: Some(_), .. }) => "worker with filters",
        TraceEvent::AtWorker(AtWorker::Stops { .. }) => "worker stopped",
        TraceEvent::AtWorker(AtWorker::Gets(it)) if it.name == SCHEDULED => "schedule run",
        TraceEvent::AtWorker(AtWorker::Gets(it)) if it.name == MAIL => "large item",
        TraceEvent::WorkerMishap(WorkerMishap::Forgotten) => "item forgotten",
        TraceEvent::WorkerMishap(WorkerMishap::Repeated) => "completion repeated",
        TraceEvent::WorkerMishap(WorkerMishap::Stale) => "completion stale",
        TraceEvent::WorkerMishap(WorkerMishap::NoOutcome) => "completion without outcome",
        TraceEvent::Responded {
            response: ClientResponse::Unknown,
            ..
        } => "call without outcome",
        TraceEvent::Responded {
            response: ClientResponse::NotDone,
            ..
        } => "call rejected",
        TraceEvent::Responded {
            response: ClientResponse::Exists,
            ..
        } => "start rejected",
        TraceEvent::Survived { .. } => "survived",
        TraceEvent::TurnOut { .. } => TURN_OUT,
        TraceEvent::ActivityOut { .. } => ACTIVITY_OUT,
        TraceEvent::TurnTaken { .. } => "turn taken",
        TraceEvent::ActivityTaken { .. } => "activity taken",
        TraceEvent::BatchOut { .. } => BATCH_OUT,
        TraceEvent::BatchTaken { .. } => "batch taken",
        TraceEvent::WorkerMishap(WorkerMishap::BatchForgotten) => "batch lost",
        TraceEvent::WorkerMishap(WorkerMishap::BatchInPart) => "batch partly done",
        TraceEvent::WorkerMishap(WorkerMishap::BatchFailed) => "batch not run",
        TraceEvent::WorkerMishap(WorkerMishap::EarlyTurnDropped) => "early turn dropped",
        TraceEvent::WorkerMishap(WorkerMishap::BatchStale) => "batch stale",
        TraceEvent::WorkerMishap(WorkerMishap::HandedOutLate) => "item handed out late",
        TraceEvent::InjectedFault(mishap) => return Some(coverage_of_mishap(mishap)),
        TraceEvent::Leads { .. } => "elected",
        TraceEvent::Travelled { .. } => "item taken elsewhere",
        TraceEvent::Installed { .. } => "snapshot installed",
        TraceEvent::Replicas { .. } => "replicas compared",
        TraceEvent::EntitySeen {
            view:
                Some(EntityView {
                    locked_by: Some(_),
                    backlog: 1..,
                    ..
                }),
            ..
        } => "operation waits for a lock",
        TraceEvent::QueryEnded { complete: true, .. } => "query ended",
        TraceEvent::Aged { deleted: 1.., .. } => "instance aged",
        TraceEvent::Asked {
            request: Request::Signal { again: true, .. },
            ..
        } => "signal repeated",
        TraceEvent::Responded {
            request,
            response: ClientResponse::Done,
            ..
        } => match request {
            Request::Signal { due: Some(_), .. } => "signal delayed",
            Request::Signal { .. } => "signal acknowledged",
            Request::Force { .. } => "end forced",
            Request::Purge { .. } => "purged",
            Request::Restart { .. } => "restarted",
            Request::Rewind { .. } => "rewound",
            _ => return None,
        },
        _ => return None,
    })
}
