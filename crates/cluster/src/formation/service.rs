//! The gRPC service that other nodes call while a cluster is formed, and to join it.

use std::sync::Arc;

use longhaul_proto::cluster::v1::{
    self as proto,
    formation_server::{Formation, FormationServer},
};
use longhaul_types::NodeId;
use tonic::{Request, Response, Status, service::Routes};

use super::{
    DamageReport, Denied, Invitation,
    handler::FormationHandler,
    record::{first, first_message, membership_message, whereabouts_message},
};
use crate::codec::{self, DecodeFault};

pub(super) fn routes(handler: Arc<FormationHandler>) -> Routes {
    Routes::new(FormationServer::new(Service(handler)))
}

struct Service(Arc<FormationHandler>);

#[tonic::async_trait]
impl Formation for Service {
    async fn describe(
        &self,
        _request: Request<proto::DescribeRequest>,
    ) -> Result<Response<proto::Description>, Status> {
        let description = self.0.describe();
        Ok(Response::new(proto::Description {
            node: Some(codec::join_message(&description.node)),
            peers: description.peers.iter().map(ToString::to_string).collect(),
            membership: description.membership.map(membership_message),
        }))
    }

    async fn invite(
        &self,
        request: Request<proto::Invitation>,
    ) -> Result<Response<proto::Accepted>, Status> {
        let message = request.into_inner();
        let cluster = codec::needed("a cluster", message.cluster).map_err(malformed)?;
        let invitation = Invitation {
            first: first(cluster).map_err(malformed)?,
            node: NodeId(message.node),
        };
        self.0.accept_invitation(invitation).map_err(status)?;
        Ok(Response::new(proto::Accepted {}))
    }

    async fn join(
        &self,
        request: Request<proto::JoinRequest>,
    ) -> Result<Response<proto::Admitted>, Status> {
        let node = codec::needed("a node's description", request.into_inner().node);
        let join = node.and_then(codec::join).map_err(malformed)?;
        let admitted = self.0.admit(join).await.map_err(status)?;
        Ok(Response::new(proto::Admitted {
            membership: Some(membership_message(admitted.membership)),
            cluster: admitted.first.as_ref().map(first_message),
            nodes: whereabouts_message(&admitted.nodes),
        }))
    }

    async fn confirm_rebuild(
        &self,
        request: Request<proto::DamageReport>,
    ) -> Result<Response<proto::RebuildConfirmed>, Status> {
        let message = request.into_inner();
        let cluster_id = codec::array("the id of a cluster", &message.cluster_id);
        let report = DamageReport {
            cluster_id: cluster_id.map_err(malformed)?,
            name: message.name.into(),
            file: message.file,
            rejoins_if_removed: message.rejoins_if_removed,
        };
        let members = self.0.confirm_rebuild(report).await.map_err(status)?;
        let members = members.into_iter().map(|peer| proto::NamedAddress {
            name: peer.name.into(),
            peers_address: peer.address.into(),
        });
        Ok(Response::new(proto::RebuildConfirmed {
            members: members.collect(),
        }))
    }
}

fn malformed(fault: DecodeFault) -> Status {
    Status::invalid_argument(fault.to_string())
}

fn status(denied: Denied) -> Status {
    match denied {
        Denied::Later(reason) => Status::unavailable(reason),
        Denied::Rejected(reason) => Status::failed_precondition(reason),
    }
}
