//! The limiters that the leader of a partition runs. They end with its leadership, and when the partition is split.

use std::collections::BTreeMap;
use std::time::Instant;

use longhaul_dispatch::instant;
use longhaul_limiter::{Limiter, QueueName, SessionId, Status};
use longhaul_types::{HashRange, HubId};
use tokio::sync::oneshot;

use super::Definitions;

/// The state of a limiter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimiterStats {
    /// Its task hub.
    pub hub: HubId,
    /// Whether it grants permits.
    pub is_ready: bool,
    /// The instances of the partitions that have no session with it.
    pub unheard: Vec<HashRange>,
    /// The task queues that have had work.
    pub queues: BTreeMap<QueueName, Status>,
}

#[derive(Debug, Default)]
pub(crate) struct Limiters(pub(super) BTreeMap<HubId, Running>);

#[derive(Debug)]
pub(super) struct Running {
    pub(super) limiter: Limiter,
    /// The calls that wait for news. They return when their sender is dropped.
    pub(super) waiters: BTreeMap<SessionId, oneshot::Sender<()>>,
}

impl Running {
    pub(super) fn wake_waiters(&mut self) {
        self.waiters
            .retain(|session, waiter| !waiter.is_closed() && !self.limiter.has_news(*session));
    }
}

impl Limiters {
    pub(crate) fn define(&mut self, definitions: &Definitions) {
        self.0.retain(|hub, running| {
            let queues = definitions.get(hub).filter(|it| it.needs_limiter());
            queues
                .map(|it| running.limiter.define(it.clone(), instant()))
                .is_some()
        });
    }

    /// Lets time pass. Returns when this has to be called again.
    pub(crate) fn tick(&mut self) -> Option<Instant> {
        let now = instant();
        let next = self.0.values_mut().map(|running| {
            running.limiter.tick(now);
            running.wake_waiters();
            running.limiter.next_tick()
        });
        next.min()
    }

    pub(crate) fn figures(&mut self, only: Option<HubId>) -> Vec<LimiterStats> {
        let wanted = self
            .0
            .iter_mut()
            .filter(|(hub, _)| only.is_none_or(|it| it == **hub));
        let figures = wanted.map(|(hub, Running { limiter, .. })| LimiterStats {
            hub: *hub,
            is_ready: limiter.is_ready(),
            unheard: limiter.unheard(),
            queues: limiter
                .statuses(instant())
                .map(|(name, status)| (name.clone(), status))
                .collect(),
        });
        figures.collect()
    }
}
