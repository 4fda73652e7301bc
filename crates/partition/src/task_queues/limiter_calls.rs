//! Handles the calls of leaders to the limiters that this partition runs.

use std::collections::BTreeMap;

use longhaul_dispatch::instant;
use longhaul_limiter::{Limiter, Report, ReportResponse, SessionId};
use longhaul_types::HubId;
use tokio::sync::oneshot;

use super::limiters::Running;
use crate::clock::fresh_number;
use crate::errors::ReadError;
use crate::partition::Partition;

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
                    fresh_number(&*self.shared.node.randomness).max(1),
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
