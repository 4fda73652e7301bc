//! Bugs in the calls from the leaders of partitions to the limiter.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_limiter::{Report, ReportResponse, SessionId, Vacancy};
use longhaul_partition::LimiterTransport;
use longhaul_types::HubId;

use super::Sabotage;

/// Adds the bug of `sabotage` to the transport, if it is a bug of the transport.
pub(crate) fn transport(
    sabotage: Sabotage,
    inner: Arc<dyn LimiterTransport>,
) -> Arc<dyn LimiterTransport> {
    Arc::new(SabotagedTransport { sabotage, inner })
}

struct SabotagedTransport {
    sabotage: Sabotage,
    inner: Arc<dyn LimiterTransport>,
}

impl LimiterTransport for SabotagedTransport {
    fn report(&self, hub: HubId, mut report: Report) -> BoxFuture<'static, Option<ReportResponse>> {
        let sabotage = self.sabotage;
        if sabotage == Sabotage::SessionOpensEmpty && report.sequence == 0 {
            report.usage.clear();
        }
        if sabotage == Sabotage::UnrelatedStarts {
            report.demands.iter_mut().for_each(|it| it.class = None);
        }
        if sabotage == Sabotage::HiddenRevisions {
            report.revision = None;
        }
        let responding = self.inner.report(hub, report);
        async move {
            let mut response = responding.await?;
            if let ReportResponse::Permits {
                grants, vacancies, ..
            } = &mut response
            {
                match sabotage {
                    Sabotage::PermitsTwice => grants.extend_from_within(..),
                    Sabotage::LostPermits => grants.clear(),
                    Sabotage::LostVacancies => vacancies.retain(Vacancy::is_lookup),
                    _ => {}
                }
            }
            Some(response)
        }
        .boxed()
    }

    fn await_permits(&self, hub: HubId, session: SessionId) -> BoxFuture<'static, Option<()>> {
        self.inner.await_permits(hub, session)
    }
}
