//! The gRPC service of a process. Clients and workers call it as a function, without a connection.

use std::sync::Arc;

use longhaul_frontend::{CommitInterceptor, Config, Dependencies, Server};
use longhaul_node::hubs::HubsOverRpc;
use longhaul_partition::Randomness;
use longhaul_proto::sidecar::task_hub_sidecar_service_client::TaskHubSidecarServiceClient;
use longhaul_routing::Router;
use tokio_util::sync::CancellationToken;

use crate::randomness::SimRandomness;
use crate::rng::Rng;
use crate::workers::Recorder;
use crate::world::{ProcessId, World};

tokio::task_local! {
    /// The id that the service gives to the execution that the present call begins.
    static EXECUTION: u128;
}

/// The generated client that SDKs use.
pub(crate) type Stub = TaskHubSidecarServiceClient<Server>;

/// The way into one process.
#[derive(Clone)]
pub(crate) struct Frontend {
    stub: Stub,
    /// Reaches what no call of an SDK shows.
    pub(crate) router: Router,
    pub(crate) recorder: Recorder,
}

impl Frontend {
    pub(crate) fn new(world: &World, process: ProcessId, node: &longhaul_node::Node) -> Self {
        let recorder = Recorder::new(world, process, &node.partitions);
        let rng = Rng::new(world.plan().seed, &format!("frontend {process:?}"));
        let dependencies = Dependencies {
            router: node.router.clone(),
            hubs: Arc::new(HubsOverRpc {
                registry: node.hubs.clone(),
                managed: false,
            }),
            clock: node.machine.clock.clone(),
            randomness: Arc::new(ChosenIds(SimRandomness::new(rng))),
            draining: CancellationToken::new(),
            memory: node.messages.clone(),
            payload_limits: node.payload_limits.clone(),
            config: Config::default(),
        };
        let interceptor: Arc<dyn CommitInterceptor> = Arc::new(recorder.clone());
        let service = longhaul_frontend::service_with(
            dependencies,
            world.plan().records_work.then_some(interceptor),
        );
        Self {
            stub: Stub::new(service),
            router: node.router.clone(),
            recorder,
        }
    }

    pub(crate) fn stub(&self) -> Stub {
        self.stub.clone()
    }
}

/// Makes a call whose new execution gets this id of 32 hexadecimal digits. Restarts and rewinds do not return the id, and
/// the invariants need it even if there is no response.
pub(crate) async fn with_execution<T>(execution: &str, call: impl Future<Output = T>) -> T {
    let id = u128::from_str_radix(execution, 16).expect("the id of an execution");
    EXECUTION.scope(id, call).await
}

/// Random bytes, except within [`with_execution`].
struct ChosenIds(SimRandomness);

impl Randomness for ChosenIds {
    fn fill(&self, out: &mut [u8]) {
        match EXECUTION.try_with(|id| id.to_be_bytes()) {
            Ok(bytes) => out.copy_from_slice(&bytes),
            Err(_) => self.0.fill(out),
        }
    }
}
