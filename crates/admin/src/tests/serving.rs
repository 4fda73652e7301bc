//! Tests of calls to the service, with a fake meta group.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_cluster::catalog::{Catalog, Command, MemberState, Reply};
use longhaul_cluster::meta::{MetaStatus, TransferError, Unavailable};
use longhaul_partition::{Partitions, Setup, SystemClock, SystemRandomness};
use longhaul_peer::MemoryLinks;
use longhaul_proto::admin::v1 as wire;
use longhaul_replication::{GroupConfig, Network, NodeId, RemoteConfig};
use longhaul_types::PartitionId;
use parking_lot::Mutex;
use tonic::{Code, Request};
use wire::admin_server::Admin;
use wire::{set_node_state_request as state_request, transfer_leader_request as transfer_request};

use super::super::service::Service;
use super::super::{AdminSetup, Cluster, service};
use super::{MadeUp, of_nodes};

/// A fake meta group, with or without a majority.
struct Meta {
    made_up: Mutex<MadeUp>,
    has_majority: bool,
    transferred: Mutex<Vec<(PartitionId, NodeId)>>,
}

impl Meta {
    fn respond<T: Send + 'static>(&self, value: T) -> BoxFuture<'static, Result<T, Unavailable>> {
        let response = match self.has_majority {
            true => Ok(value),
            false => Err(Unavailable::NotApplied("no leader".to_owned())),
        };
        std::future::ready(response).boxed()
    }
}

impl Cluster for Meta {
    fn copy(&self) -> Option<Arc<Catalog>> {
        Some(Arc::new(self.made_up.lock().catalog.clone()))
    }

    fn read(&self) -> BoxFuture<'static, Result<Arc<Catalog>, Unavailable>> {
        self.respond(self.copy().expect("there"))
    }

    fn propose(&self, command: Command) -> BoxFuture<'static, Result<Reply, Unavailable>> {
        let reply = self.made_up.lock().catalog.apply(command);
        self.respond(reply)
    }

    fn status(&self) -> MetaStatus {
        self.made_up.lock().status.clone()
    }

    fn leader_status(&self) -> BoxFuture<'static, Result<MetaStatus, Unavailable>> {
        self.respond(self.status())
    }

    fn transfer(
        &self,
        partition: PartitionId,
        to: NodeId,
    ) -> BoxFuture<'static, Result<(), TransferError>> {
        self.transferred.lock().push((partition, to));
        let mut made_up = self.made_up.lock();
        let group = made_up.status.groups.get_mut(&partition);
        group.expect("it has a leader").leader = to;
        std::future::ready(Ok(())).boxed()
    }
}

fn serve(made_up: MadeUp, has_majority: bool) -> (Arc<Meta>, Service) {
    let count = made_up.catalog.spec.partitions;
    let meta = Arc::new(Meta {
        made_up: Mutex::new(made_up),
        has_majority,
        transferred: Mutex::default(),
    });
    let randomness = Arc::new(SystemRandomness::default());
    let partitions = Partitions::new(Setup {
        count,
        node: NodeId(1),
        config: longhaul_partition::Config::default(),
        group_config: GroupConfig::default(),
        network: Network::remote(
            NodeId(1),
            MemoryLinks::new().of(NodeId(1)),
            RemoteConfig::default(),
        ),
        clock: Arc::new(SystemClock),
        randomness: randomness.clone(),
        token_key: [0; 32],
        on_fault: Arc::new(|partition, cause| panic!("{partition}: {cause}")),
    });
    let service = service(AdminSetup {
        findings: Arc::new(Vec::new),
        safeguards: crate::Safeguards::default(),
        node: NodeId(1),
        cluster: meta.clone(),
        leaders: Arc::new(Default::default),
        partitions,
        others: None,
        first_nodes: Arc::default(),
        data: std::env::temp_dir(),
        series: crate::recent_stats::RecentStats::new(),
        clock: Arc::new(SystemClock),
        randomness,
    });
    (meta, service)
}

async fn cluster(service: &Service) -> wire::Cluster {
    let asked = service
        .get_cluster(Request::new(wire::GetClusterRequest {}))
        .await;
    asked.expect("a response").into_inner()
}

fn wants(node: &str, state: wire::NodeState) -> Request<wire::SetNodeStateRequest> {
    Request::new(wire::SetNodeStateRequest {
        node: Some(state_request::Node::Name(node.to_owned())),
        state: state.into(),
        only_if_down: false,
    })
}

#[tokio::test]
async fn the_audit_log_names_a_node_as_the_request_does() {
    let (_, service) = serve(of_nodes(4), false);
    let notes = longhaul_auth::AuditNotes::default();
    let mut resume = wants("n1", wire::NodeState::Active);
    resume.extensions_mut().insert(notes.clone());
    assert!(service.set_node_state(resume).await.is_err());
    let mut transfer = Request::new(wire::TransferLeaderRequest {
        partition: 1,
        to: Some(transfer_request::To::Id(2)),
    });
    transfer.extensions_mut().insert(notes.clone());
    assert!(service.transfer_leader(transfer).await.is_err());

    let objects = notes.take().changes.into_iter().filter_map(|it| it.object);
    assert_eq!(
        Vec::from_iter(objects),
        ["node n1 to Active", "partition 1 to node 2"]
    );
}

#[tokio::test]
async fn the_cluster_is_shown_with_and_without_a_majority() {
    for has_majority in [true, false] {
        let (_, service) = serve(of_nodes(4), has_majority);
        let cluster = cluster(&service).await;
        assert_eq!(cluster.maybe_old, !has_majority);
        assert_eq!(cluster.cluster_id, "07".repeat(16));
        assert_eq!(
            (
                cluster.partition_count,
                cluster.replicas,
                cluster.answered_by
            ),
            (2, 3, 1)
        );
        let group = cluster.meta_group.expect("there");
        assert_eq!((group.leader, &group.voters[..]), (Some(1), &[1, 2, 3][..]));

        let [first, .., last] = &cluster.nodes[..] else {
            panic!("four nodes");
        };
        assert_eq!((first.id, &*first.name, &*first.zone), (1, "n1", "a"));
        assert_eq!((first.replicas_held, first.partitions_led), (2, 2));
        assert_eq!(
            first.contact.map(|it| (it.up, it.milliseconds)),
            Some((true, 60_000))
        );
        assert_eq!(
            (last.id, last.replicas_held, last.partitions_led),
            (4, 0, 0)
        );
        assert_eq!(
            (&*last.clients_address, &*last.peers_address),
            ("n4:8080", "n4:8081")
        );
        let partition = &cluster.partitions[1];
        assert_eq!((partition.id, partition.leader), (1, Some(1)));
        assert_eq!(partition.voters, [1, 2, 3]);
    }
}

#[tokio::test]
async fn allowed_changes_are_applied() {
    let (meta, service) = serve(of_nodes(4), true);
    let response = service
        .set_node_state(wants("n4", wire::NodeState::Leaving))
        .await;
    assert_eq!(response.expect("granted").into_inner().node, 4);
    let state = meta
        .made_up
        .lock()
        .catalog
        .members
        .get(NodeId(4))
        .expect("a member")
        .state;
    assert_eq!(state, MemberState::Leaving);

    let response = service
        .set_node_state(wants("n4", wire::NodeState::Gone))
        .await;
    response.expect("granted");
    assert!(meta.made_up.lock().catalog.members.get(NodeId(4)).is_none());
    assert_eq!(cluster(&service).await.nodes.len(), 3);
}

#[tokio::test]
async fn rejections_change_nothing() {
    let (meta, service) = serve(of_nodes(3), true);
    let before = meta.made_up.lock().catalog.clone();
    for (request, code) in [
        (
            wants("n3", wire::NodeState::Leaving),
            Code::FailedPrecondition,
        ),
        (wants("n3", wire::NodeState::Gone), Code::FailedPrecondition),
        (wants("n9", wire::NodeState::Draining), Code::NotFound),
        (
            wants("n3", wire::NodeState::Unspecified),
            Code::InvalidArgument,
        ),
        (
            Request::new(wire::SetNodeStateRequest::default()),
            Code::InvalidArgument,
        ),
    ] {
        let shown = format!("{request:?}");
        let rejection = service.set_node_state(request).await.expect_err(&shown);
        assert_eq!(rejection.code(), code, "{shown}: {}", rejection.message());
    }
    assert_eq!(meta.made_up.lock().catalog, before);
}

#[tokio::test]
async fn changes_need_a_majority() {
    let (_, service) = serve(of_nodes(4), false);
    let rejection = service
        .set_node_state(wants("n4", wire::NodeState::Leaving))
        .await;
    assert_eq!(
        rejection.expect_err("no majority").code(),
        Code::Unavailable
    );
}

#[tokio::test]
async fn leadership_is_transferred_only_to_nodes_that_may_lead() {
    let (meta, service) = serve(of_nodes(4), true);
    let request = |partition, node| {
        Request::new(wire::TransferLeaderRequest {
            partition,
            to: Some(transfer_request::To::Id(node)),
        })
    };
    let response = service
        .transfer_leader(request(1, 2))
        .await
        .expect("handed over");
    assert_eq!(response.into_inner().node, 2);
    assert_eq!(*meta.transferred.lock(), [(PartitionId(1), NodeId(2))]);
    for (partition, node, code) in [
        (1, 4, Code::FailedPrecondition),
        (2, 1, Code::NotFound),
        (1, 9, Code::NotFound),
    ] {
        let rejection = service.transfer_leader(request(partition, node)).await;
        assert_eq!(rejection.expect_err("rejected").code(), code);
    }
    assert_eq!(meta.transferred.lock().len(), 1);
}

#[tokio::test]
async fn health_is_that_of_the_cluster_and_of_this_nodes_disk() {
    let mut made_up = of_nodes(3);
    made_up.goes_down(3);
    let (_, service) = serve(made_up, true);
    let report = service.health(Request::new(wire::HealthRequest {})).await;
    let kinds: Vec<String> = report
        .expect("a response")
        .into_inner()
        .findings
        .into_iter()
        .map(|it| it.kind)
        .filter(|kind| kind != "disk-nearly-full")
        .collect();
    assert_eq!(kinds, ["replica-down", "node-down"]);
}

#[tokio::test(start_paused = true)]
async fn a_partition_without_a_leader_cannot_be_backed_up() {
    use tokio_stream::StreamExt;

    let (_, service) = serve(of_nodes(1), true);
    let parts = service.backup(Request::new(wire::BackupRequest {})).await;
    let mut parts = parts.expect("begun").into_inner();
    let failure = parts
        .next()
        .await
        .expect("a response")
        .expect_err("no leader");
    assert_eq!(failure.code(), Code::Unavailable);
    assert!(
        failure.message().contains("does not lead"),
        "{}",
        failure.message()
    );
    assert!(parts.next().await.is_none());
}
