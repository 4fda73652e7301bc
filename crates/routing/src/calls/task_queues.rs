//! Calls the limiter of a task hub, and asks leaders about task queues.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_dispatch::TenantStats;
use longhaul_limiter::{Report, ReportResponse, SessionId, Tenant};
use longhaul_partition::{LimiterTransport, limiter_hash};
use longhaul_proto::routing::v1::{self as wire, response};
use longhaul_types::HubId;

use super::{Call, Leader, Request, Response, variant};
use crate::codec::{Malformed, limiter};
use crate::errors::{Failure, ReadError};
use crate::partition_client::{PartitionClient, Scope};
use crate::retry::RetryLimit;
use crate::router::{Inner, Router};

/// Maximum number of tenants in the reply of one partition.
const TENANTS_MAX: usize = 2_000;

/// Calls limiters through a router. The reference is weak, because the router has the partitions, and these have the transport.
struct RouterTransport(Weak<Inner>);

impl Router {
    /// Returns the transport for the sessions of this node's leaders with limiters.
    #[must_use]
    pub fn limiter_transport(&self) -> Arc<dyn LimiterTransport> {
        Arc::new(RouterTransport(Arc::downgrade(&self.0)))
    }
}

impl RouterTransport {
    fn call<C: Call>(&self, hub: HubId, call: C) -> BoxFuture<'static, Option<C::Reply>> {
        let client = self
            .0
            .upgrade()
            .map(|it| PartitionClient::new(Router(it), Scope::Range(limiter_hash(hub))));
        async move { client?.call(call).await.ok() }.boxed()
    }
}

impl LimiterTransport for RouterTransport {
    fn report(&self, hub: HubId, report: Report) -> BoxFuture<'static, Option<ReportResponse>> {
        self.call(hub, ReportUsage(hub, report))
    }

    fn await_permits(&self, hub: HubId, session: SessionId) -> BoxFuture<'static, Option<()>> {
        self.call(hub, AwaitPermits(hub, session))
    }
}

impl PartitionClient {
    /// As [`longhaul_partition::Partition::confirm_queues`]. Waits for a leader without a time limit.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn confirm_queues(&self, hub: HubId, revision: u64) -> Result<(), ReadError> {
        let call = ConfirmQueues(wire::ConfirmQueues {
            hub: hub.0,
            revision,
        });
        Ok(self.run(call, RetryLimit::CallerLifetime).await?)
    }

    /// Returns the numbers of one tenant of a task queue, or of those with the most waiting items.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn tenants(
        &self,
        hub: HubId,
        queue: &str,
        only: Option<&str>,
    ) -> Result<Vec<(Tenant, TenantStats)>, ReadError> {
        let (queue, only) = (queue.to_owned(), only.map(str::to_owned));
        Ok(self
            .call(ListTenants(wire::ListTenants {
                hub: hub.0,
                queue,
                only,
            }))
            .await?)
    }
}

/// Reports to a limiter. A repeated report has no effect, and ends the session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReportUsage(HubId, Report);

impl Call for ReportUsage {
    type Reply = ReportResponse;
    type Message = wire::Report;

    async fn perform(self, leader: &Leader<'_>) -> Result<ReportResponse, Failure> {
        match leader.partition.range().covers(limiter_hash(self.0)) {
            true => Ok(leader.partition.report_usage(self.0, self.1).await?),
            false => Err(Failure::Moved(None)),
        }
    }

    fn encode(&self) -> Request {
        Request::Report(limiter::report_to_wire(self.0, &self.1))
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        limiter::report(message).map(|(hub, report)| Self(hub, report))
    }

    fn encode_reply(response: ReportResponse) -> Response {
        limiter::report_response_to_wire(response)
    }

    fn decode_reply(response: Response) -> Result<ReportResponse, Malformed> {
        limiter::report_response(response)
    }
}

/// Waits until a session should send a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AwaitPermits(HubId, SessionId);

impl Call for AwaitPermits {
    type Reply = ();
    type Message = wire::Session;

    async fn perform(self, leader: &Leader<'_>) -> Result<(), Failure> {
        leader.partition.await_permits(self.0, self.1).await;
        Ok(())
    }

    fn encode(&self) -> Request {
        Request::AwaitPermits(limiter::session_to_wire(self.0, self.1))
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        limiter::session(message).map(|(hub, session)| Self(hub, session))
    }

    fn encode_reply((): ()) -> Response {
        Response::Done(response::Nothing {})
    }

    fn decode_reply(response: Response) -> Result<(), Malformed> {
        variant!(Done, response).map(drop)
    }
}

/// Waits until the leader follows a revision of the task queues.
#[derive(Clone, Debug)]
pub(crate) struct ConfirmQueues(wire::ConfirmQueues);

impl Call for ConfirmQueues {
    type Reply = ();
    type Message = wire::ConfirmQueues;

    async fn perform(self, leader: &Leader<'_>) -> Result<(), Failure> {
        Ok(leader
            .partition
            .confirm_queues(HubId(self.0.hub), self.0.revision)
            .await?)
    }

    fn encode(&self) -> Request {
        Request::ConfirmQueues(self.0)
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self(message))
    }

    fn encode_reply((): ()) -> Response {
        Response::Done(response::Nothing {})
    }

    fn decode_reply(response: Response) -> Result<(), Malformed> {
        variant!(Done, response).map(drop)
    }
}

/// Lists the tenants of a task queue.
#[derive(Clone, Debug)]
pub(crate) struct ListTenants(wire::ListTenants);

impl Call for ListTenants {
    type Reply = Vec<(Tenant, TenantStats)>;
    type Message = wire::ListTenants;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        let wire::ListTenants { hub, queue, only } = self.0;
        let mut tenants = Vec::from_iter(
            leader
                .partition
                .diagnostics()
                .tenants(HubId(hub), &queue, only.as_deref())
                .await?,
        );
        tenants.sort_by_key(|(_, it)| Reverse((it.waiting, it.running, it.instances)));
        tenants.truncate(TENANTS_MAX);
        Ok(tenants)
    }

    fn join(&self, lower: Self::Reply, upper: Self::Reply) -> Self::Reply {
        Vec::from_iter(TenantStats::add_up(lower.into_iter().chain(upper)))
    }

    fn encode(&self) -> Request {
        Request::ListTenants(self.0.clone())
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        Ok(Self(message))
    }

    fn encode_reply(tenants: Self::Reply) -> Response {
        let convert = |TenantStats {
                           waiting,
                           running,
                           instances,
                       }| wire::tenants::Stats {
            waiting,
            running,
            instances,
        };
        let tenants: BTreeMap<_, _> = tenants
            .into_iter()
            .map(|(name, it)| (name.to_string(), convert(it)))
            .collect();
        Response::Tenants(wire::Tenants { tenants })
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        let convert = |wire::tenants::Stats {
                           waiting,
                           running,
                           instances,
                       }| TenantStats {
            waiting,
            running,
            instances,
        };
        let tenants = variant!(Tenants, response)?.tenants.into_iter();
        Ok(tenants
            .map(|(name, it)| (name.into(), convert(it)))
            .collect())
    }
}
