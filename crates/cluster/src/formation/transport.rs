//! Calls to other nodes while a cluster is formed.

use futures::FutureExt;
use longhaul_peer::Calls;
use longhaul_proto::cluster::v1::{self as proto, formation_client::FormationClient};
use tonic::{Code, Status, transport::Channel};

use super::{
    Admitted, Call, DamageReport, Denied, Description, Invitation, Peer,
    record::{addresses_seen, first, first_message, membership},
};
use crate::catalog::Join;
use crate::codec::{self, DecodeFault};

/// A failed call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallFailure {
    /// There was no response, or a rejection that may not last.
    #[error("{0}")]
    Unreachable(String),
    /// The node rejected the call for good.
    #[error("{0}")]
    Rejected(String),
}

/// Makes calls to nodes of which only the address is known.
pub trait FormationTransport: Send + Sync + 'static {
    /// Asks a node for its description.
    fn describe(&self, address: &str) -> Call<Description>;

    /// Invites a node to be a member of a cluster.
    fn invite(&self, address: &str, invitation: Invitation) -> Call<()>;

    /// Asks to be admitted to a node's cluster.
    fn join(&self, address: &str, join: Join) -> Call<Admitted>;

    /// Asks a node to confirm that its cluster can rebuild the replicas of the caller. Returns the other members.
    fn confirm_rebuild(&self, address: &str, report: DamageReport) -> Call<Vec<Peer>>;
}

/// Makes the calls over gRPC, to the port that nodes have for each other.
#[derive(Clone, Debug)]
pub struct GrpcFormationTransport(pub Calls);

impl GrpcFormationTransport {
    async fn client(self, address: Box<str>) -> Result<FormationClient<Channel>, CallFailure> {
        let channel = self.0.channel(&address).await;
        let channel = channel.map_err(|error| CallFailure::Unreachable(error.to_string()))?;
        Ok(FormationClient::new(channel))
    }
}

impl FormationTransport for GrpcFormationTransport {
    fn describe(&self, address: &str) -> Call<Description> {
        let client = self.clone().client(address.into());
        async move {
            let described = client.await?.describe(proto::DescribeRequest {}).await;
            Ok(description(described.map_err(failure)?.into_inner())?)
        }
        .boxed()
    }

    fn invite(&self, address: &str, invitation: Invitation) -> Call<()> {
        let client = self.clone().client(address.into());
        async move {
            let message = proto::Invitation {
                cluster: Some(first_message(&invitation.first)),
                node: invitation.node.0,
            };
            client.await?.invite(message).await.map_err(failure)?;
            Ok(())
        }
        .boxed()
    }

    fn join(&self, address: &str, join: Join) -> Call<Admitted> {
        let client = self.clone().client(address.into());
        async move {
            let node = Some(codec::join_message(&join));
            let admitted = client.await?.join(proto::JoinRequest { node }).await;
            Ok(self::admitted(admitted.map_err(failure)?.into_inner())?)
        }
        .boxed()
    }

    fn confirm_rebuild(&self, address: &str, report: DamageReport) -> Call<Vec<Peer>> {
        let client = self.clone().client(address.into());
        async move {
            let message = proto::DamageReport {
                cluster_id: report.cluster_id.to_vec().into(),
                name: report.name.into(),
                file: report.file,
                rejoins_if_removed: report.rejoins_if_removed,
            };
            let confirmed = client.await?.confirm_rebuild(message).await;
            let members = confirmed.map_err(failure)?.into_inner().members;
            let members = members.into_iter().map(|member| Peer {
                name: member.name.into(),
                address: member.peers_address.into(),
            });
            Ok(members.collect())
        }
        .boxed()
    }
}

impl From<DecodeFault> for CallFailure {
    fn from(fault: DecodeFault) -> Self {
        Self::Unreachable(fault.to_string())
    }
}

impl From<Denied> for CallFailure {
    fn from(denied: Denied) -> Self {
        match denied {
            Denied::Later(reason) => Self::Unreachable(reason),
            Denied::Rejected(reason) => Self::Rejected(reason),
        }
    }
}

fn failure(status: Status) -> CallFailure {
    let reason = status.message().to_owned();
    match status.code() {
        Code::FailedPrecondition => CallFailure::Rejected(reason),
        Code::Unimplemented => CallFailure::Unreachable("it runs an older release".to_owned()),
        code if reason.is_empty() => CallFailure::Unreachable(code.description().to_owned()),
        _ => CallFailure::Unreachable(reason),
    }
}

fn description(message: proto::Description) -> Result<Description, DecodeFault> {
    Ok(Description {
        node: codec::join(codec::needed("a node's description", message.node)?)?,
        peers: message.peers.into_iter().map(Into::into).collect(),
        membership: message.membership.as_ref().map(membership).transpose()?,
    })
}

fn admitted(message: proto::Admitted) -> Result<Admitted, DecodeFault> {
    let identity = codec::needed("a node's identity", message.membership)?;
    Ok(Admitted {
        membership: membership(&identity)?,
        first: message.cluster.map(first).transpose()?,
        nodes: addresses_seen(message.nodes),
    })
}
