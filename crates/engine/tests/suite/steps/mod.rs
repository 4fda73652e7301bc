//! The random steps that `model` and `properties` take, each in its own world and with its own checks.
//!
//! Numbers called `pick` and `road` choose among the items that exist when the step is taken.

pub(crate) mod mixes;

/// Ids that clients and orchestrations use, in several partitions.
pub(crate) const IDS: [&str; 6] = ["a", "b", "order-1", "order 2", "x:0001", "ünï"];

#[derive(Clone, Debug)]
pub(crate) enum Step {
    Pass {
        millis: u32,
    },
    /// A new leader has a clock that is behind.
    ClockBack {
        millis: u32,
    },
    Start {
        id: usize,
        reuse: u8,
        delay: u32,
        request: u8,
    },
    Raise {
        pick: usize,
    },
    Suspend {
        pick: usize,
    },
    Resume {
        pick: usize,
    },
    Terminate {
        pick: usize,
        recurse: bool,
    },
    /// An operator's command for an instance.
    Manage {
        pick: usize,
        how: Management,
    },
    PurgeEntity {
        pick: usize,
    },
    /// A turn that is taken and completed immediately. This is the most frequent case in reality.
    Turn {
        pick: usize,
        work: TurnWork,
    },
    TakeTurn {
        pick: usize,
    },
    /// The response to a leased turn.
    CompleteTurn {
        pick: usize,
        work: TurnWork,
    },
    /// A response to a turn that was leased before.
    StaleTurn {
        pick: usize,
        work: TurnWork,
    },
    FinishTask {
        pick: usize,
        fails: bool,
    },
    /// The result of an activity that was leased before.
    StaleTask {
        pick: usize,
    },
    /// A timer, whether due or not. It may have fired before.
    Fire {
        pick: usize,
    },
    FireDue,
    Signal {
        pick: usize,
        request: u8,
        delay: u32,
    },
    Batch {
        pick: usize,
        work: BatchWork,
    },
    TakeBatch {
        pick: usize,
    },
    CompleteBatch {
        pick: usize,
        work: BatchWork,
    },
    StaleBatch {
        pick: usize,
        work: BatchWork,
    },
    /// The server gives up because no worker could run it.
    GiveUpBatch {
        pick: usize,
    },
    /// A scheduled operation, whether due or not.
    Release {
        pick: usize,
    },
    ReleaseDue,
    /// Deletes the records of entities that have expired.
    Expire,
    /// Some messages between two partitions. The first `again` of them have arrived before.
    Deliver {
        road: usize,
        again: usize,
        count: usize,
    },
    /// Messages after a gap.
    DeliverTooEarly {
        road: usize,
    },
    DeliverAll,
    Acknowledge {
        road: usize,
        back: usize,
    },
    /// The worker gives a turn and a batch back.
    Abandon {
        pick: usize,
    },
    /// Every leader loses its state in memory.
    Crash,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Management {
    Rewind,
    /// Rewind it even if it has not failed.
    Reopen,
    Restart,
    ForceTerminate,
    ForceTurn,
    Purge,
    /// Purge the instance and those of its children that have ended.
    PurgeTree,
    /// Purge it only if it ended at another time, so that nothing is purged.
    PurgeAnother,
}

/// A worker's response to a turn.
#[derive(Clone, Debug)]
pub(crate) struct TurnWork {
    pub(crate) choices: Vec<Choice>,
    pub(crate) processed: Option<u32>,
    pub(crate) custom_status: u8,
}

impl TurnWork {
    /// Returns a response that consumes all events and sets no custom status.
    pub(crate) fn of(choices: Vec<Choice>) -> Self {
        Self {
            choices,
            processed: None,
            custom_status: 0,
        }
    }
}

/// A decision of an orchestrator.
#[derive(Clone, Debug)]
pub(crate) enum Choice {
    Schedule,
    ScheduleNameless,
    /// Schedule the activity that failed last, under the same action id.
    ScheduleAgain,
    Timer {
        millis: i32,
    },
    Child {
        id: usize,
        tags: u8,
    },
    UnnamedChild,
    ImpossibleChild,
    /// Start the child that failed last, under the same action id.
    ChildAgain,
    Send {
        id: usize,
    },
    SendNowhere,
    Terminate {
        id: usize,
        recurse: bool,
    },
    Call {
        pick: usize,
        millis: u32,
    },
    Signal {
        pick: usize,
        millis: u32,
    },
    AskNothing {
        call: bool,
    },
    Lock {
        bits: u8,
        backwards: bool,
    },
    /// Call an entity that is locked.
    CallInside {
        pick: usize,
    },
    /// Unlock one entity; if none is locked, one that was unlocked before.
    Unlock {
        pick: usize,
    },
    UnlockAll,
    Complete {
        how: u8,
    },
    ContinueAsNew {
        carry: u8,
        version: bool,
    },
    /// An action that the server does not accept.
    Rejected,
}

/// A worker's response to a batch.
#[derive(Clone, Debug)]
pub(crate) struct BatchWork {
    /// Number of operations that it runs; all, if the batch has fewer.
    pub(crate) done: usize,
    pub(crate) fails: bool,
    pub(crate) deletes: bool,
    pub(crate) sends: Vec<Sending>,
}

#[derive(Clone, Debug)]
pub(crate) enum Sending {
    Signal { pick: usize, millis: u32 },
    SignalNothing,
    Start { id: usize, millis: u32 },
    StartUnnamed,
}
