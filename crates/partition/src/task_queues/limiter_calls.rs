//! Handles the calls of leaders to the limiters that this partition runs.

use longhaul_limiter::{Report, ReportResponse, SessionId};
use longhaul_types::HubId;
use tokio::sync::oneshot;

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
        let response = self.shared.with_leader(|leader, _, notifications| {
            let new_id = || fresh_number(&*self.shared.node.randomness).max(1);
            let reported = leader
                .limiters
                .report(hub, report, &leader.definitions, new_id);
            let Some((response, next_tick)) = reported else {
                return Ok(ReportResponse::Reopen { limiter: 0 });
            };
            leader.tend_by(next_tick, notifications);
            Ok(response)
        });
        response.ok_or_else(|| self.not_leading())
    }

    /// Waits until a session should send a report to the limiter of a hub. Has no effect.
    pub async fn await_permits(&self, hub: HubId, session: SessionId) {
        let (waiter, woken) = oneshot::channel();
        self.shared.with_leader(|leader, _, _| {
            leader.limiters.park(hub, session, waiter);
            Ok(())
        });
        drop(woken.await);
    }
}
