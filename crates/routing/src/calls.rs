//! The calls that the leader of a partition handles. Each has one type with its reply, its codec and its handler, beside
//! the function of [`crate::PartitionClient`] that makes it.

mod attention;
pub(crate) mod blobs;
pub(crate) mod cancellations;
pub(crate) mod code_mismatches;
pub(crate) mod complete;
pub(crate) mod entities;
pub(crate) mod history;
mod holders;
pub(crate) mod horizons;
pub(crate) mod hubs;
pub(crate) mod instances;
mod last_errors;
mod open;
mod pages;
mod parked;
pub(crate) mod propose;
pub(crate) mod queries;
mod running_work;
mod task_queues;

use std::any::Any;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_engine::search::Order;
use longhaul_partition::Partition;
pub(crate) use longhaul_proto::routing::v1::request::Operation as Request;
pub(crate) use longhaul_proto::routing::v1::response::Outcome as Response;
use longhaul_types::{HashRange, PartitionId};

use crate::codec::Malformed;
use crate::completions::{CompletionHandler, ForwardedCompletion};
use crate::errors::Failure;
use crate::held_entities::HeldEntityReports;

/// The partition that an attempt at a call is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    pub(crate) id: PartitionId,
    /// How often its range was halved, as far as the caller knows; `None` if the range does not matter.
    pub(crate) halvings: Option<u8>,
}

/// The replica on this node that handles a call.
pub(crate) struct Leader<'a> {
    pub(crate) partition: &'a Partition,
    /// See [`Target::halvings`].
    pub(crate) halvings: Option<u8>,
    pub(crate) completions: &'a dyn CompletionHandler,
    pub(crate) held_entities: &'a HeldEntityReports,
}

impl Leader<'_> {
    /// Performs a call, unless the partition has another range than the caller knows, before the call or after it.
    pub(crate) async fn serve<C: Call>(&self, call: C) -> Result<C::Reply, Failure> {
        let has_moved = || {
            self.halvings
                .is_some_and(|it| it != self.partition.halvings())
        };
        if has_moved() {
            return Err(Failure::Moved(None));
        }
        let is_checked = call.keys().is_some();
        let outcome = call.perform(self).await;
        match !is_checked && has_moved() {
            true => Err(Failure::Moved(None)),
            false => outcome,
        }
    }
}

/// A call to the leader of one partition. It may be repeated, so it must be idempotent.
pub(crate) trait Call: Clone + Send + Sync + 'static {
    type Reply: Send;
    /// The content of its [`Request`].
    type Message;

    fn perform(
        self,
        leader: &Leader<'_>,
    ) -> impl Future<Output = Result<Self::Reply, Failure>> + Send;

    /// Returns the range of the keys in a command that the partition checks when it applies it.
    fn keys(&self) -> Option<HashRange> {
        None
    }

    /// Returns the call for one half of its range, because several partitions own that.
    fn for_half(&self, _half: HashRange) -> Self {
        self.clone()
    }

    /// Joins the replies of the two halves. Calls about one key are never divided.
    fn join(&self, lower: Self::Reply, _upper: Self::Reply) -> Self::Reply {
        lower
    }

    /// Called before the call is sent again after an attempt that may have reached the present leader.
    fn note_repetition(&mut self) {}

    fn encode(&self) -> Request;

    fn decode(message: Self::Message) -> Result<Self, Malformed>;

    fn encode_reply(reply: Self::Reply) -> Response;

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed>;
}

/// A call that another node has sent.
pub(crate) trait Received: Any + Send {
    fn serve<'a>(
        self: Box<Self>,
        leader: &'a Leader<'_>,
    ) -> BoxFuture<'a, Result<Response, Failure>>;
}

impl<C: Call> Received for C {
    fn serve<'a>(
        self: Box<Self>,
        leader: &'a Leader<'_>,
    ) -> BoxFuture<'a, Result<Response, Failure>> {
        async move { leader.serve(*self).await.map(C::encode_reply) }.boxed()
    }
}

/// Decodes a request as the call of its kind.
pub(crate) fn decode(request: Request) -> Result<Box<dyn Received>, Malformed> {
    fn of<C: Call>(message: C::Message) -> Result<Box<dyn Received>, Malformed> {
        Ok(Box::new(C::decode(message)?))
    }
    match request {
        Request::Propose(it) => of::<propose::Propose>(it),
        Request::Answer(it) => of::<ForwardedCompletion>(it),
        Request::View(it) => of::<instances::View>(it),
        Request::Wait(it) => of::<instances::Wait>(it),
        Request::Children(it) => of::<instances::Children>(it),
        Request::Inspect(it) => of::<instances::Inspect>(it),
        Request::PlanCancellation(it) => of::<cancellations::PlanCancellation>(it),
        Request::History(it) => of::<history::History>(it),
        Request::HistorySent(it) => of::<history::HistorySent>(it),
        Request::Entity(it) => of::<entities::Entity>(it),
        Request::QueryEntities(it) => of::<entities::QueryEntities>(it),
        Request::QueryInstances(it) => of::<queries::QueryInstances>(it),
        Request::QueryEnded(it) => of::<queries::QueryEnded>(it),
        Request::ReadHorizon(it) => of::<horizons::ReadHorizon>(it),
        Request::Browse(it) => of::<queries::Search>((it, Order::Created)),
        Request::BrowseEnded(it) => of::<queries::Search>((it, Order::Ended)),
        Request::Attention(it) => of::<attention::Summarize>(it),
        Request::Flags(it) => of::<attention::ReadFlags>(it),
        Request::LastErrors(it) => of::<last_errors::ReadLastErrors>(it),
        Request::Count(it) => of::<hubs::Count>(it),
        Request::CountOpen(it) => of::<open::CountOpen>(it),
        Request::Load(it) => of::<hubs::GetLoad>(it),
        Request::RemoveHub(it) => of::<hubs::RemoveHub>(it),
        Request::Tombstones(it) => of::<blobs::Tombstones>(it),
        Request::NeededBlobs(it) => of::<blobs::FindNeededBlobs>(it),
        Request::Report(it) => of::<task_queues::ReportUsage>(it),
        Request::AwaitPermits(it) => of::<task_queues::AwaitPermits>(it),
        Request::ConfirmQueues(it) => of::<task_queues::ConfirmQueues>(it),
        Request::ListTenants(it) => of::<task_queues::ListTenants>(it),
        Request::ListHolders(it) => of::<holders::ListHolders>(it),
        Request::ListLeased(it) => of::<holders::ListLeased>(it),
        Request::Heartbeat(it) => of::<longhaul_dispatch::Heartbeat>(it),
        Request::ReleaseStream(it) => of::<running_work::ReleaseStream>(it),
        Request::ReleaseActivity(it) => of::<running_work::ReleaseActivity>(it),
        Request::LendSlot(it) => of::<holders::LendSlot>(it),
        Request::OfferParked(it) => of::<parked::OfferParked>(it),
        Request::RetryHeld(it) => of::<code_mismatches::RetryHeld>(it),
        Request::ShareHeldEntities(it) => of::<code_mismatches::ShareHeldEntities>(it),
        Request::HoldsMismatches(it) => of::<code_mismatches::HoldsMismatches>(it),
    }
}

/// Returns the content of a [`Response`], or an error if it is of another kind.
macro_rules! variant {
    ($kind:ident, $response:expr) => {
        match $response {
            Response::$kind(content) => Ok(content),
            _ => Err(Malformed::Missing(stringify!($kind))),
        }
    };
}
use variant;
