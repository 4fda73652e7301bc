//! Everything that was seen of a run from outside the nodes. The checker uses nothing else.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_proto::sidecar::{HistoryEvent, OrchestrationState};
use serde::{Deserialize, Serialize};

use crate::workload::shapes::Shape;

/// Everything that clients and workers saw and did, and the final states as read from the nodes.
#[derive(Debug, Default)]
pub struct Record {
    /// Instances whose start was acknowledged.
    pub instances: Vec<Instance>,
    /// Their children.
    pub children: Vec<Instance>,
    /// Events that clients raised.
    pub raised: Vec<Raised>,
    /// Signals that were acknowledged.
    pub signals: Vec<Signal>,
    /// Runs of activities, in the order in which workers recorded them.
    pub effects: Vec<Effect>,
    /// Names of the workers that were killed or stopped. Other workers run their activities again.
    pub lost_workers: BTreeSet<String>,
    /// Final states of entities, by id; `None` for an entity without a state.
    pub entities: BTreeMap<String, Option<Tally>>,
    /// Histories that were read during the run. Those of one instance are in the order of the reads, which never
    /// overlap.
    pub observations: Vec<Observation>,
    /// Reads that missed a start that had been acknowledged before they began.
    pub stale_reads: Vec<String>,
    /// Rejections of calls that the fault does not explain.
    pub rejections: Vec<String>,
    /// Work that did not end in time.
    pub unfinished: Vec<String>,
    /// Final histories as read again after a restart, by instance. Empty if there was no such restart.
    pub after_restart: BTreeMap<String, Vec<HistoryEvent>>,
    /// Whether there is only one node. Then no call is forwarded, so none arrives after a later one.
    pub has_one_node: bool,
    /// Whether some workers compute the events of their turns, as Durable Functions do, instead of the server.
    pub has_computed_turns: bool,
}

impl Record {
    /// Returns the instances and their children.
    pub fn everything(&self) -> impl Iterator<Item = &Instance> {
        self.instances.iter().chain(&self.children)
    }
}

/// An orchestration: its task, and its outcome.
#[derive(Debug, Clone)]
pub struct Instance {
    /// Its id.
    pub id: String,
    /// Its task.
    pub shape: Shape,
    /// The execution id that the client chose; `None` for children.
    pub execution_id: Option<String>,
    /// Its final state, if it exists.
    pub state: Option<OrchestrationState>,
    /// Its final history.
    pub history: Vec<HistoryEvent>,
}

/// One attempt to raise one event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Raised {
    /// The instance.
    pub instance_id: String,
    /// The event's payload, which is unique to the attempt.
    pub event: String,
    /// Whether it was acknowledged. If not, it may or may not arrive.
    pub acknowledged: bool,
}

/// One signal to an entity.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Signal {
    /// The entity's id.
    pub entity_id: String,
    /// The operation.
    pub addition: Addition,
}

/// One run of an activity, recorded by the worker before it sent the result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effect {
    /// The orchestration that scheduled it.
    pub instance_id: String,
    /// The id of its action.
    pub task_id: i32,
    /// Its input.
    pub number: u64,
    /// Unique name of this run.
    pub nonce: String,
    /// Name of the worker.
    pub worker: String,
}

/// A history, as it was at some time during the run.
#[derive(Debug, Clone)]
pub struct Observation {
    /// The instance.
    pub instance_id: String,
    /// Its events.
    pub history: Vec<HistoryEvent>,
}

/// An operation that adds a number to an entity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Addition {
    /// Unique name of the operation.
    pub tag: String,
    /// The number to add.
    pub amount: i64,
}

/// The state of an entity: a summary of all additions, which shows if one is missing, repeated or unexpected.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Number of additions.
    pub count: u64,
    /// Their sum.
    pub sum: i64,
    /// Sum of the hashes of their tags.
    pub marks: u64,
}

impl Tally {
    /// Returns the state after one more addition.
    #[must_use]
    pub fn with(self, addition: &Addition) -> Self {
        Self {
            count: self.count + 1,
            sum: self.sum + addition.amount,
            marks: self.marks.wrapping_add(mark(&addition.tag)),
        }
    }
}

/// Returns the FNV-1a hash of a tag, shortened so that JSON numbers hold it exactly.
fn mark(tag: &str) -> u64 {
    let hash = tag.bytes().fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    hash >> 24
}
