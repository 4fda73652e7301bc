//! The tasks of the workload's orchestrations, and their expected outputs.

use serde::{Deserialize, Serialize};

use crate::record::Addition;

/// The operation of an entity that adds to it and returns its sum.
pub const ADD: &str = "add";
/// The operation of an entity that returns its sum.
pub const READ: &str = "read";
/// The event that counters wait for.
pub const EVENT: &str = "add";
/// Payload of a counter's last event.
pub const LAST_EVENT: &str = "the last";
/// The only activity.
pub const EFFECT: &str = "effect";
/// The entities' name.
pub const ACCOUNT: &str = "account";

/// Number of events after which a renewing counter continues as new.
pub const RENEWS_AFTER: usize = 5;

/// An orchestration's input. The variant's name is the name of the orchestration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Shape {
    /// Runs this many activities in parallel.
    Fan(u64),
    /// Runs this many activities one after another.
    Steps(u64),
    /// Waits for timers of these durations in milliseconds, one after another, and runs an activity after each.
    Naps(Vec<u64>),
    /// Returns the payloads of its events, in order, up to the last one.
    Counter,
    /// Does the same after these payloads, and continues as new every few events.
    RenewingCounter(Vec<String>),
    /// Sends events to this counter before and after an activity, and then the last one.
    Relay(String),
    /// Runs an activity and continues as new. Returns the results of all executions.
    Generations {
        /// Number of executions, including this one; at least 1.
        left: u64,
        /// Results of the earlier executions.
        results: Vec<Done>,
    },
    /// Starts a child for each number, which is a fan of this width, and returns their outputs.
    Family(Vec<u64>),
    /// Calls an entity several times, one after another, and adds 1 each time.
    Bookings {
        /// The entity's id.
        entity: String,
        /// Number of calls.
        count: u64,
    },
    /// Moves an amount from one entity to another while both are locked.
    Transfer {
        /// The entity that the amount is taken from.
        from: String,
        /// The entity that gets it; never the same one.
        to: String,
        /// The amount.
        amount: i64,
    },
}

/// Result of an activity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Done {
    /// Its input.
    pub number: u64,
    /// Unique name of the run.
    pub nonce: String,
}

/// Output of a transfer: the first entity's sum before and after the withdrawal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transferred {
    /// Result of a read under the lock.
    pub before: i64,
    /// Result of the withdrawal.
    pub after: i64,
}

impl Shape {
    /// Returns the orchestration's name.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Fan(_) => "fan",
            Self::Steps(_) => "steps",
            Self::Naps(_) => "naps",
            Self::Counter => "counter",
            Self::RenewingCounter(_) => "renewing_counter",
            Self::Relay(_) => "relay",
            Self::Generations { .. } => "generations",
            Self::Family(_) => "family",
            Self::Bookings { .. } => "bookings",
            Self::Transfer { .. } => "transfer",
        }
    }

    /// Names of all orchestrations.
    pub const NAMES: [&'static str; 10] = [
        "fan",
        "steps",
        "naps",
        "counter",
        "renewing_counter",
        "relay",
        "generations",
        "family",
        "bookings",
        "transfer",
    ];

    /// Returns whether it continues as new, which replaces its execution id and its history.
    pub fn renews(&self) -> bool {
        matches!(self, Self::RenewingCounter(_) | Self::Generations { .. })
    }

    /// Returns whether its output is the payloads of its events.
    pub fn is_counter(&self) -> bool {
        matches!(self, Self::Counter | Self::RenewingCounter(_))
    }

    /// Returns the orchestration's input.
    pub fn input(&self) -> String {
        serde_json::to_string(self).expect("plain data")
    }

    /// Returns the inputs of its own activities, in the order of its output.
    pub fn numbers(&self) -> Vec<u64> {
        match self {
            Self::Fan(count) | Self::Steps(count) => (0..*count).collect(),
            Self::Relay(_) => vec![0],
            Self::Generations { left, .. } => (1..=*left).rev().collect(),
            Self::Naps(naps) => (0..naps.len() as u64).collect(),
            Self::Counter
            | Self::RenewingCounter(_)
            | Self::Family(_)
            | Self::Bookings { .. }
            | Self::Transfer { .. } => {
                vec![]
            }
        }
    }

    /// Returns the children that it starts, with their ids.
    pub fn children(&self, instance_id: &str) -> Vec<(String, Self)> {
        let Self::Family(widths) = self else {
            return vec![];
        };
        let numbered = widths.iter().enumerate();
        numbered
            .map(|(nth, width)| (child_id(instance_id, nth), Self::Fan(*width)))
            .collect()
    }

    /// Returns the additions that it has made to entities when it completes, each once.
    pub fn additions(&self, instance_id: &str) -> Vec<(String, Addition)> {
        match self {
            Self::Bookings { entity, count } => (0..*count)
                .map(|nth| (entity.clone(), booking(instance_id, nth)))
                .collect(),
            Self::Transfer { from, to, amount } => vec![
                (from.clone(), withdrawal(instance_id, *amount)),
                (to.clone(), deposit(instance_id, *amount)),
            ],
            Self::Fan(_)
            | Self::Steps(_)
            | Self::Naps(_)
            | Self::Counter
            | Self::RenewingCounter(_)
            | Self::Relay(_)
            | Self::Generations { .. }
            | Self::Family(_) => vec![],
        }
    }
}

/// Returns the id of the nth child.
pub fn child_id(instance_id: &str, nth: usize) -> String {
    format!("{instance_id}.{nth}")
}

/// Returns the payloads that a relay sends before its activity, and those that it sends after it.
pub fn relayed(relay_id: &str) -> [Vec<String>; 2] {
    [0..3, 3..6].map(|part| part.map(|nth| format!("{relay_id}/{nth}")).collect())
}

/// Returns the nth addition of `Bookings`.
pub fn booking(instance_id: &str, nth: u64) -> Addition {
    Addition {
        tag: format!("{instance_id}/{nth}"),
        amount: 1,
    }
}

/// Returns the withdrawal of a transfer.
pub fn withdrawal(instance_id: &str, amount: i64) -> Addition {
    Addition {
        tag: format!("{instance_id}/out"),
        amount: -amount,
    }
}

/// Returns the deposit of a transfer.
pub fn deposit(instance_id: &str, amount: i64) -> Addition {
    Addition {
        tag: format!("{instance_id}/in"),
        amount,
    }
}
