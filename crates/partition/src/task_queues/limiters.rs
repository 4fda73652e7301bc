//! The limiters that the leader of a partition runs. They end with its leadership, and when the partition is split.

use std::collections::BTreeMap;
use std::time::Instant;

use longhaul_dispatch::instant;
use longhaul_limiter::{Limiter, QueueName, Report, ReportResponse, SessionId, Status};
use longhaul_types::{HashRange, HubId};
use tokio::sync::oneshot;

use super::Definitions;
use crate::clock::fresh_number;
use crate::errors::ReadError;
use crate::partition::Partition;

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

    pub(super) fn figures(&mut self, only: Option<HubId>) -> Vec<LimiterStats> {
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

impl Partition {
    /// Handles a leader's report to the limiter of a hub, which this partition runs.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn report_usage(
        &self,
        hub: HubId,
        report: Report,
    ) -> Result<ReportResponse, ReadError> {
        if report.sequence == 0 && report.limiter != 0 {
            self.barrier().await?;
        }
        let answer = self.shared.with_leader(|leader, _, notifications| {
            if !leader.limiters.0.contains_key(&hub) {
                let Some(queues) = leader.definitions.get(&hub).filter(|it| it.needs_limiter())
                else {
                    return Ok(ReportResponse::Reopen { limiter: 0 });
                };
                let limiter = Limiter::new(
                    fresh_number(&*self.shared.randomness).max(1),
                    queues.clone(),
                    instant(),
                );
                leader.limiters.0.insert(
                    hub,
                    Running {
                        limiter,
                        waiters: BTreeMap::new(),
                    },
                );
            }
            let running = leader.limiters.0.get_mut(&hub).expect("just made sure");
            let answer = running.limiter.report(report, instant());
            running.wake_waiters();
            let next_tick = running.limiter.next_tick();
            leader.tend_by(next_tick, notifications);
            Ok(answer)
        });
        answer.ok_or_else(|| self.not_leading())
    }

    /// Waits until a session should send a report to the limiter of a hub. Has no effect.
    pub async fn await_permits(&self, hub: HubId, session: SessionId) {
        let (waiter, woken) = oneshot::channel();
        self.shared.with_leader(|leader, _, _| {
            if let Some(running) = leader
                .limiters
                .0
                .get_mut(&hub)
                .filter(|it| !it.limiter.has_news(session))
            {
                running.waiters.insert(session, waiter);
            }
            Ok(())
        });
        drop(woken.await);
    }
}
