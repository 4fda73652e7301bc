//! The limiters that the leader of a partition runs. They end with its leadership, and when the partition is split.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::Instant;

use longhaul_dispatch::instant;
use longhaul_limiter::{Limiter, QueueName, Report, ReportResponse, SessionId, Status};
use longhaul_types::{HashRange, HubId};
use longhaul_waiting::Definitions;
use tokio::sync::oneshot;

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
pub(crate) struct Limiters(BTreeMap<HubId, Running>);

#[derive(Debug)]
struct Running {
    limiter: Limiter,
    /// The calls that wait for news. They return when their sender is dropped.
    waiters: BTreeMap<SessionId, oneshot::Sender<()>>,
}

impl Running {
    fn wake_waiters(&mut self) {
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

    /// Passes a report to the limiter of a hub, which starts with an id from `new_id` if necessary. Returns its response, and when
    /// it has to [tick](Self::tick) next; `None` if the hub needs no limiter.
    pub(crate) fn report(
        &mut self,
        hub: HubId,
        report: Report,
        definitions: &Definitions,
        new_id: impl FnOnce() -> u64,
    ) -> Option<(ReportResponse, Instant)> {
        let running = match self.0.entry(hub) {
            Entry::Occupied(running) => running.into_mut(),
            Entry::Vacant(vacant) => {
                let queues = definitions.get(&hub).filter(|it| it.needs_limiter())?;
                vacant.insert(Running {
                    limiter: Limiter::new(new_id(), queues.clone(), instant()),
                    waiters: BTreeMap::new(),
                })
            }
        };
        let response = running.limiter.report(report, instant());
        running.wake_waiters();
        Some((response, running.limiter.next_tick()))
    }

    /// Keeps `waiter` until the limiter of a hub has news for a session. Drops it at once if it has news already, or does not run.
    pub(crate) fn park(&mut self, hub: HubId, session: SessionId, waiter: oneshot::Sender<()>) {
        let running = self.0.get_mut(&hub);
        if let Some(running) = running.filter(|it| !it.limiter.has_news(session)) {
            running.waiters.insert(session, waiter);
        }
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

    pub(crate) fn stats(&mut self, only: Option<HubId>) -> Vec<LimiterStats> {
        let wanted = self
            .0
            .iter_mut()
            .filter(|(hub, _)| only.is_none_or(|it| it == **hub));
        let stats = wanted.map(|(hub, Running { limiter, .. })| LimiterStats {
            hub: *hub,
            is_ready: limiter.is_ready(),
            unheard: limiter.unheard(),
            queues: limiter
                .statuses(instant())
                .map(|(name, status)| (name.clone(), status))
                .collect(),
        });
        stats.collect()
    }
}
