//! A mock of the Admin service with a scripted cluster.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use longhaul_proto::admin::v1 as wire;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{Request, Response, Status};
use wire::admin_server::{Admin, AdminServer};

/// The mock: the state of the cluster, its next states, and the requests it has received.
#[derive(Clone)]
pub(crate) struct FakeCluster(Arc<Mutex<Play>>);

struct Play {
    now: wire::Cluster,
    /// The states that the next calls of `GetCluster` return, in order.
    next: VecDeque<wire::Cluster>,
    findings: Vec<wire::Finding>,
    conditions: Vec<wire::NodeCondition>,
    rejection: Option<Status>,
    asked: Vec<wire::SetNodeStateRequest>,
    parts: Vec<wire::BackupPart>,
    /// `None` for a server of a release without seals.
    seal: Option<wire::SealState>,
}

/// Returns a cluster with three nodes, a removed node, and two partitions, one of which moves to the third node.
pub(crate) fn cluster() -> FakeCluster {
    let node = |id: u64, name: &str, led: u32| wire::Node {
        id,
        name: name.to_owned(),
        peers_address: format!("{name}.example:8081"),
        clients_address: format!("{name}.example:8080"),
        zone: if id == 3 {
            String::new()
        } else {
            format!("zone-{id}")
        },
        state: wire::NodeState::Active.into(),
        contact: Some(wire::Contact {
            up: id != 2,
            milliseconds: 3_723_456,
        }),
        replicas_held: 2,
        partitions_led: led,
        replaced_by: None,
    };
    let mut gone = node(4, "n2", 0);
    gone.state = wire::NodeState::Gone.into();
    gone.contact = None;
    gone.replaced_by = Some(2);
    let settled = wire::Partition {
        id: 0,
        leader: Some(1),
        voters: vec![1, 2],
        wanted: vec![2, 1],
        range: Some(wire::HashRange { first: 0, bits: 1 }),
        bytes: 3 << 20,
        commands_per_second: 140,
        splitting_into: Some(2),
        ..wire::Partition::default()
    };
    let moving = wire::Partition {
        id: 1,
        leader: None,
        voters: vec![1, 2],
        wanted: vec![1, 3],
        range: Some(wire::HashRange {
            first: 1 << 63,
            bits: 1,
        }),
        r#move: Some(wire::Move {
            add: Some(3),
            remove: Some(2),
            phase: wire::MovePhase::CatchingUp.into(),
        }),
        learners: vec![wire::Learner {
            node: 3,
            lag: Some(1_234),
        }],
        ..wire::Partition::default()
    };
    let now = wire::Cluster {
        cluster_id: "000102030405060708090a0b0c0d0e0f".to_owned(),
        partition_count: 2,
        replicas: 2,
        answered_by: 1,
        maybe_old: false,
        nodes: vec![node(1, "n1", 1), node(2, "n2", 0), node(3, "n3", 0), gone],
        partitions: vec![settled, moving],
        meta_group: Some(wire::MetaGroup {
            leader: Some(1),
            voters: vec![1, 2, 3],
        }),
    };
    FakeCluster(Arc::new(Mutex::new(Play {
        now,
        next: VecDeque::new(),
        findings: Vec::new(),
        conditions: Vec::new(),
        rejection: None,
        asked: Vec::new(),
        parts: Vec::new(),
        seal: None,
    })))
}

impl FakeCluster {
    pub(super) fn set_seal(&mut self, seal: wire::SealState) {
        self.0.lock().expect("not poisoned").seal = Some(seal);
    }

    pub(crate) fn change(&mut self, change: impl FnOnce(&mut wire::Cluster)) {
        change(&mut self.0.lock().expect("not poisoned").now);
    }

    /// Adds a state for the next call of `GetCluster`, made from the previous one by `change`. The last state is
    /// repeated.
    pub(crate) fn then(&mut self, change: impl FnOnce(&mut wire::Cluster)) {
        let mut play = self.0.lock().expect("not poisoned");
        let mut next = play.next.back().unwrap_or(&play.now).clone();
        change(&mut next);
        play.next.push_back(next);
    }

    pub(crate) fn find(&mut self, findings: Vec<wire::Finding>) {
        self.0.lock().expect("not poisoned").findings = findings;
    }

    pub(crate) fn report(&mut self, conditions: Vec<wire::NodeCondition>) {
        self.0.lock().expect("not poisoned").conditions = conditions;
    }

    pub(crate) fn reject(&mut self, rejection: Status) {
        self.0.lock().expect("not poisoned").rejection = Some(rejection);
    }

    pub(crate) fn send(&mut self, parts: Vec<wire::BackupPart>) {
        self.0.lock().expect("not poisoned").parts = parts;
    }

    pub(crate) fn asked(&self) -> Vec<wire::SetNodeStateRequest> {
        self.0.lock().expect("not poisoned").asked.clone()
    }
}

/// Serves the mock until the test ends, and returns its URL.
pub(crate) async fn serve(cluster: FakeCluster) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("bound"));
    let incoming = TcpListenerStream::new(listener);
    let server = tonic::transport::Server::builder().add_service(AdminServer::new(cluster));
    tokio::spawn(server.serve_with_incoming(incoming));
    url
}

#[tonic::async_trait]
impl Admin for FakeCluster {
    async fn get_cluster(
        &self,
        _: Request<wire::GetClusterRequest>,
    ) -> Result<Response<wire::Cluster>, Status> {
        let mut play = self.0.lock().expect("not poisoned");
        if let Some(next) = play.next.pop_front() {
            play.now = next;
        }
        Ok(Response::new(play.now.clone()))
    }

    async fn health(
        &self,
        _: Request<wire::HealthRequest>,
    ) -> Result<Response<wire::HealthReport>, Status> {
        let play = self.0.lock().expect("not poisoned");
        Ok(Response::new(wire::HealthReport {
            findings: play.findings.clone(),
            conditions: play.conditions.clone(),
        }))
    }

    async fn get_work(
        &self,
        _: Request<wire::GetWorkRequest>,
    ) -> Result<Response<wire::Work>, Status> {
        Ok(Response::new(wire::Work::default()))
    }

    async fn get_course(
        &self,
        _: Request<wire::GetCourseRequest>,
    ) -> Result<Response<wire::Course>, Status> {
        Ok(Response::new(wire::Course::default()))
    }

    async fn set_node_state(
        &self,
        request: Request<wire::SetNodeStateRequest>,
    ) -> Result<Response<wire::SetNodeStateResponse>, Status> {
        let mut play = self.0.lock().expect("not poisoned");
        play.asked.push(request.into_inner());
        match &play.rejection {
            Some(rejection) => Err(rejection.clone()),
            None => Ok(Response::new(wire::SetNodeStateResponse {
                node: 3,
                gone: false,
            })),
        }
    }

    async fn split_partition(
        &self,
        _: Request<wire::SplitPartitionRequest>,
    ) -> Result<Response<wire::SplitPartitionResponse>, Status> {
        let child = self.0.lock().expect("not poisoned").now.partition_count;
        Ok(Response::new(wire::SplitPartitionResponse { child }))
    }

    async fn transfer_leader(
        &self,
        request: Request<wire::TransferLeaderRequest>,
    ) -> Result<Response<wire::TransferLeaderResponse>, Status> {
        let to = request.into_inner().to;
        assert_eq!(
            to,
            Some(wire::transfer_leader_request::To::Name("n3".to_owned()))
        );
        Ok(Response::new(wire::TransferLeaderResponse { node: 3 }))
    }

    async fn get_backup_status(
        &self,
        _: Request<wire::GetBackupStatusRequest>,
    ) -> Result<Response<wire::BackupStatus>, Status> {
        let seal = self.0.lock().expect("not poisoned").seal;
        let seal = seal.ok_or_else(|| Status::unimplemented("the test has set no seal"))?;
        Ok(Response::new(wire::BackupStatus {
            seal: seal.into(),
            ..wire::BackupStatus::default()
        }))
    }

    async fn seal(
        &self,
        _: Request<wire::SealRequest>,
    ) -> Result<Response<wire::SealResponse>, Status> {
        Err(Status::unimplemented("the fake cluster cannot do this"))
    }

    async fn unseal(
        &self,
        _: Request<wire::UnsealRequest>,
    ) -> Result<Response<wire::UnsealResponse>, Status> {
        Err(Status::unimplemented("the fake cluster cannot do this"))
    }

    type BackupStream = futures::stream::BoxStream<'static, Result<wire::BackupPart, Status>>;

    async fn backup(
        &self,
        _: Request<wire::BackupRequest>,
    ) -> Result<Response<Self::BackupStream>, Status> {
        let play = self.0.lock().expect("not poisoned");
        let parts = play.parts.clone().into_iter().map(Ok);
        let rejection = play.rejection.clone().map(Err);
        let stream = futures::stream::iter(parts.chain(rejection).collect::<Vec<_>>());
        Ok(Response::new(Box::pin(stream)))
    }
}
