//! The calls that the HTTP API makes to the Admin service.

use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use longhaul_proto::admin::v1 as wire;
use longhaul_proto::admin::v1::admin_server::Admin;
use tonic::{Request, Response, Status};

type Reply<'a, M> = BoxFuture<'a, Result<M, Status>>;

/// Inspects and changes the cluster. Every implementation of the Admin service is one, and is called directly.
///
/// The routes check rights and write the audit log themselves, so the calls carry no caller.
pub trait ClusterAdmin: Send + Sync + 'static {
    /// Returns nodes and partitions.
    fn cluster(&self) -> Reply<'_, wire::Cluster>;

    /// Returns the problems of the cluster and its applications.
    fn health(&self) -> Reply<'_, wire::HealthReport>;

    /// Returns workers and waiting work.
    fn work(&self, request: wire::GetWorkRequest) -> Reply<'_, wire::Work>;

    /// Returns the stats of the last hours.
    fn time_series(&self, request: wire::GetCourseRequest) -> Reply<'_, wire::Course>;

    /// Returns the state of the continuous backup.
    fn backup_status(&self) -> Reply<'_, wire::BackupStatus>;

    /// Changes the desired state of a node.
    fn set_node_state(
        &self,
        request: wire::SetNodeStateRequest,
    ) -> Reply<'_, wire::SetNodeStateResponse>;

    /// Moves the leadership of a partition.
    fn transfer_leader(
        &self,
        request: wire::TransferLeaderRequest,
    ) -> Reply<'_, wire::TransferLeaderResponse>;
}

impl<S: Admin> ClusterAdmin for S {
    fn cluster(&self) -> Reply<'_, wire::Cluster> {
        message(self.get_cluster(Request::new(wire::GetClusterRequest {})))
    }

    fn health(&self) -> Reply<'_, wire::HealthReport> {
        message(Admin::health(self, Request::new(wire::HealthRequest {})))
    }

    fn work(&self, request: wire::GetWorkRequest) -> Reply<'_, wire::Work> {
        message(self.get_work(Request::new(request)))
    }

    fn time_series(&self, request: wire::GetCourseRequest) -> Reply<'_, wire::Course> {
        message(self.get_course(Request::new(request)))
    }

    fn backup_status(&self) -> Reply<'_, wire::BackupStatus> {
        message(self.get_backup_status(Request::new(wire::GetBackupStatusRequest {})))
    }

    fn set_node_state(
        &self,
        request: wire::SetNodeStateRequest,
    ) -> Reply<'_, wire::SetNodeStateResponse> {
        message(Admin::set_node_state(self, Request::new(request)))
    }

    fn transfer_leader(
        &self,
        request: wire::TransferLeaderRequest,
    ) -> Reply<'_, wire::TransferLeaderResponse> {
        message(Admin::transfer_leader(self, Request::new(request)))
    }
}

fn message<M: 'static>(reply: Reply<'_, Response<M>>) -> Reply<'_, M> {
    reply.map_ok(Response::into_inner).boxed()
}
