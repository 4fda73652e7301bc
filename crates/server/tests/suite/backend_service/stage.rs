//! The environment of a scenario: real server processes, clients that connect as SDKs do, and a fault in the middle.

use std::{
    fmt::Debug,
    net::Ipv4Addr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use longhaul_chaos::{
    lab::{Lab, Plan, READY_WITHIN, node::Node},
    service::{Front, Service},
};
use longhaul_client::{
    BackendClient, CallError, Client, Detail, Dispatcher, Endpoint,
    dispatcher::Sessions,
    worker::{Registry, Slots},
};
use longhaul_proto::sidecar::{
    CreateInstanceRequest, HistoryEvent, OrchestrationState, OrchestrationStatus,
    history_event::EventType,
};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

/// Timeout for each step of a scenario; a whole scenario has twice as long.
const TIMEOUT: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(20);
/// Timeout for one attempt to connect.
const ATTEMPT_WITHIN: Duration = Duration::from_secs(5);
/// Extended sessions that do not time out during a scenario.
pub(crate) const KEPT: Sessions = Sessions::Extended(Duration::from_secs(600));

/// The fault in the middle of a scenario.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    None,
    /// The leader is killed, another node takes over, and the killed node is started again.
    LeaderKilled,
}

/// A cluster or a single node, with its clients.
pub(crate) struct Stage {
    lab: Lab,
    service: Arc<Service>,
    fault: Fault,
    /// The proxies through which clients connect; they stay open until the end.
    fronts: Mutex<Vec<Front>>,
    next_front: AtomicUsize,
}

impl Stage {
    /// Starts one node without faults. It has several partitions, so that messages are sent between partitions.
    pub(crate) async fn calm() -> Self {
        Self::open(1, 4, Fault::None).await
    }

    /// Starts three nodes with a single partition, so that killing its leader affects every instance.
    pub(crate) async fn troubled() -> Self {
        let stage = Self::open(3, 1, Fault::LeaderKilled).await;
        stage.lab.settled().await.expect("the cluster forms");
        stage
    }

    async fn open(nodes: usize, partitions: u32, fault: Fault) -> Self {
        let mut lab = Lab::build(&Plan {
            binary: env!("CARGO_BIN_EXE_longhaul").into(),
            nodes,
            partitions,
            plain: true,
            settings: "",
        })
        .expect("loopback addresses and directories can be had");
        lab.start_all().await.expect("the nodes start");
        let addresses: Vec<Ipv4Addr> = lab.nodes.iter().map(Node::address).collect();
        Self {
            service: Service::start(&addresses),
            lab,
            fault,
            fronts: Mutex::default(),
            next_front: AtomicUsize::new(0),
        }
    }

    /// Returns whether there is no fault, so that everything is attempted exactly once.
    pub(crate) fn is_calm(&self) -> bool {
        self.fault == Fault::None
    }

    /// Runs one scenario.
    pub(crate) async fn play(&mut self, name: &str, scenario: impl AsyncFnOnce(&mut Self)) {
        let played = timeout(TIMEOUT * 2, scenario(self)).await;
        played.unwrap_or_else(|_| panic!("{name} did not come to its end:\n{}", self.logs()));
    }

    /// Causes the fault, if there is one, and waits until the cluster has recovered.
    pub(crate) async fn strike(&mut self) {
        if self.is_calm() {
            return;
        }
        let leader = self.leader().await;
        self.lab.nodes[leader].kill().expect("it runs");
        self.leader().await;
        let node = &mut self.lab.nodes[leader];
        node.start().expect("it starts again");
        node.ready(READY_WITHIN).await.expect("it comes back");
    }

    async fn leader(&self) -> usize {
        let led = || async { self.lab.leaders().await.get(&0).copied() };
        found("a leader", led).await
    }

    /// Connects a client through a proxy of its own.
    pub(crate) async fn client(&self) -> Client {
        self.connect(None).await
    }

    /// Does the same for a client with the worker id `name`.
    pub(crate) async fn worker(&self, name: &str) -> Client {
        self.connect(Some(name)).await
    }

    async fn connect(&self, worker_id: Option<&str>) -> Client {
        let preferred = self.next_front.fetch_add(1, Ordering::Relaxed);
        let front = Front::open(Arc::clone(&self.service), preferred % self.lab.nodes.len()).await;
        let front = front.expect("there is a port");
        let endpoint = Endpoint::new(&front.address().to_string()).expect("an address is a URL");
        let endpoint = match worker_id {
            Some(name) => endpoint.with_worker_id(name),
            None => endpoint,
        };
        self.fronts.lock().push(front);
        found("a connection", || async {
            let connected = async {
                let client = Client::connect(&endpoint).await.ok()?;
                client.hello().await.ok()?;
                Some(client)
            };
            timeout(ATTEMPT_WITHIN, connected).await.ok().flatten()
        })
        .await
    }

    /// Starts a dispatcher that hosts `registry` over `BackendService`.
    pub(crate) async fn dispatcher(&self, registry: Registry, sessions: Sessions) -> Dispatcher {
        let slots = Slots::of_each(16.try_into().expect("not 0"));
        let client = self.client().await.backend();
        Dispatcher::start(client, registry, slots, sessions)
    }

    fn logs(&self) -> String {
        let logs: Vec<String> = self.lab.nodes.iter().map(Node::log_tail).collect();
        logs.join("\n")
    }
}

/// Starts an orchestration. The server recognises repeated calls by the execution id.
pub(crate) async fn start(client: &BackendClient, name: &str, instance_id: &str, input: &str) {
    let request = CreateInstanceRequest {
        instance_id: instance_id.to_owned(),
        name: name.to_owned(),
        input: Some(input.to_owned()),
        execution_id: Some(first_execution_of(instance_id)),
        ..CreateInstanceRequest::default()
    };
    let id = patiently(|| client.start(request.clone())).await;
    assert_eq!(id, instance_id);
}

/// Returns the execution id that [`start`] chooses.
pub(crate) fn first_execution_of(instance_id: &str) -> String {
    longhaul_client::request_id(instance_id, 0).replace('-', "")
}

/// Waits until the instance has ended, and returns its state.
pub(crate) async fn end_of(client: &BackendClient, instance_id: &str) -> OrchestrationState {
    let detail = Detail::Payloads;
    let ended = patiently(|| client.wait_for_completion(instance_id, detail)).await;
    ended.expect("it is there")
}

/// Waits until the instance has completed, and returns its output.
pub(crate) async fn output_of(client: &BackendClient, instance_id: &str) -> String {
    let state = end_of(client, instance_id).await;
    assert_eq!(
        state.orchestration_status(),
        OrchestrationStatus::Completed,
        "{state:?}"
    );
    state.output.unwrap_or_default()
}

/// Returns the history of the current execution.
pub(crate) async fn history_of(client: &BackendClient, instance_id: &str) -> Vec<HistoryEvent> {
    patiently(|| client.runtime_state(instance_id, None)).await
}

/// Returns how many events of the history match `kind`.
pub(crate) fn count(history: &[HistoryEvent], kind: impl Fn(&EventType) -> bool) -> usize {
    let events = history.iter().filter_map(|event| event.event_type.as_ref());
    events.filter(|event| kind(event)).count()
}

/// Repeats a call as long as it fails with a transient error. Only for idempotent calls.
pub(crate) async fn patiently<T, R>(call: impl Fn() -> R) -> T
where
    R: Future<Output = Result<T, CallError>>,
{
    found("a response", || async {
        match call().await {
            Ok(response) => Some(response),
            Err(failure) if failure.is_transient() => None,
            Err(failure) => panic!("{failure}"),
        }
    })
    .await
}

/// Calls `look` until it returns something.
pub(crate) async fn found<T, R>(what: &str, look: impl Fn() -> R) -> T
where
    R: Future<Output = Option<T>>,
{
    let looking = async {
        loop {
            if let Some(found) = look().await {
                return found;
            }
            // tidy: polls another process
            sleep(LOOK_EVERY).await;
        }
    };
    let found = timeout(TIMEOUT, looking).await;
    found.unwrap_or_else(|_| panic!("no {what} within {TIMEOUT:?}"))
}

/// Checks that a call was rejected with this code and a message that contains `part`.
#[track_caller]
pub(crate) fn check_rejected<T: Debug>(
    response: Result<T, CallError>,
    code: longhaul_client::Code,
    part: &str,
) {
    let failure = response.expect_err("it is rejected");
    assert_eq!(failure.code, code, "{failure}");
    assert!(failure.message.contains(part), "{part:?} in {failure}");
}
