//! Lets the simulation commit completions in place of the service. A worker's response does not say whether its
//! completion was accepted or came too late, so nothing outside could check that.

use futures::future::BoxFuture;
use longhaul_engine::batch::BatchResponse;
use longhaul_engine::turn::TurnResponse;
use longhaul_partition::{
    ActivityLease, ActivityResult, BatchLease, Partition, ProposeError, TurnLease,
};

/// Commits the completions of SDKs that have found their lease. A server has none.
pub trait CommitInterceptor: Send + Sync + 'static {
    /// Is called instead of [`Partition::complete_turn`].
    fn turn<'a>(
        &'a self,
        partition: &'a Partition,
        lease: TurnLease,
        completion: TurnResponse,
    ) -> BoxFuture<'a, Result<(), ProposeError>>;

    /// Is called instead of [`Partition::complete_activity`].
    fn activity<'a>(
        &'a self,
        partition: &'a Partition,
        lease: ActivityLease,
        result: ActivityResult,
    ) -> BoxFuture<'a, Result<(), ProposeError>>;

    /// Is called instead of [`Partition::complete_batch`].
    fn batch<'a>(
        &'a self,
        partition: &'a Partition,
        token: &'a str,
        lease: BatchLease,
        completion: BatchResponse,
    ) -> BoxFuture<'a, Result<(), ProposeError>>;
}
