//! Collects the things that a partition must do after a call to its dispatcher.

use std::time::Duration;

use longhaul_engine::InstanceKey;
use longhaul_engine::command::CompleteTurn;
use longhaul_types::HubId;

use crate::{Class, Item, WorkKind};

/// The pending effects of a dispatcher. The partition drains them before it releases its lock.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    /// Classes of the work that has become ready. Streams that accept it must be woken.
    pub(crate) woken: Vec<(HubId, WorkKind, Class)>,
    /// Instances and entities whose item was removed without a commit. They may have work to offer.
    pub(crate) released: Vec<InstanceKey>,
    /// Items to offer again after a delay.
    pub(crate) delayed: Vec<Delayed>,
    /// Turns to propose. They end terminated instances that are too large for their workers.
    pub(crate) ended: Vec<CompleteTurn>,
}

/// A delayed item, and for how long it is delayed.
pub type Delayed = (Offer, Duration);

/// A delayed item, which [`Dispatcher::offer_delayed`](crate::Dispatcher::offer_delayed) queues again.
#[derive(Debug)]
pub struct Offer {
    pub(crate) item: Item,
    pub(crate) class: Class,
    /// Must match the ticket in the item's state. If it does not, the item is no longer delayed.
    pub(crate) ticket: u64,
    /// Whether a new leader has withheld it. Its wait for a worker then includes the delay.
    pub(crate) is_withheld: bool,
}
