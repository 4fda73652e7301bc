//! The client and the worker of a run, over either of the server's two gRPC services.

use std::time::Duration;

use clap::ValueEnum;
use longhaul_client::{
    BackendClient, CallError, Client, Detail, Dispatcher, Worker,
    dispatcher::Sessions,
    worker::{History, Registry, Slots, Totals},
};
use longhaul_proto::sidecar::{
    CreateInstanceRequest, EntityOperationSignaledEvent, OrchestrationState, SignalEntityRequest,
    history_event::EventType,
};

/// The gRPC service that client and worker use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Service {
    /// TaskHubSidecarService, which the portable SDKs use
    Sidecar,
    /// BackendService, which Durable Functions and the Durable Task Framework use
    Backend,
}

impl Service {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Sidecar => "sidecar",
            Self::Backend => "backend",
        }
    }
}

/// The calls of a scenario's client, over either service.
#[derive(Debug, Clone)]
pub struct Caller {
    client: Client,
    backend: Option<BackendClient>,
}

impl From<Client> for Caller {
    /// Creates a caller that uses TaskHubSidecarService.
    fn from(client: Client) -> Self {
        Self::over(Service::Sidecar, client)
    }
}

impl Caller {
    pub(super) fn over(service: Service, client: Client) -> Self {
        Self {
            backend: (service == Service::Backend).then(|| client.backend()),
            client,
        }
    }

    /// Returns the client for calls that need not go through the selected service.
    pub(super) fn client(&self) -> &Client {
        &self.client
    }

    pub(super) async fn hello(&self) -> Result<(), CallError> {
        match &self.backend {
            None => self.client.hello().await,
            Some(backend) => backend.ping().await,
        }
    }

    pub(super) async fn start(&self, request: CreateInstanceRequest) -> Result<String, CallError> {
        match &self.backend {
            None => self.client.start(request).await,
            Some(backend) => backend.start(request).await,
        }
    }

    pub(super) async fn raise_event(&self, instance_id: &str, name: &str) -> Result<(), CallError> {
        match &self.backend {
            None => self.client.raise_event(instance_id, name, None).await,
            Some(backend) => backend.raise_event(instance_id, name, None).await,
        }
    }

    pub(super) async fn wait_for_completion(
        &self,
        instance_id: &str,
    ) -> Result<Option<OrchestrationState>, CallError> {
        let detail = Detail::Payloads;
        match &self.backend {
            None => self.client.wait_for_completion(instance_id, detail).await,
            Some(backend) => backend.wait_for_completion(instance_id, detail).await,
        }
    }

    pub(super) async fn signal_entity(
        &self,
        request: SignalEntityRequest,
    ) -> Result<(), CallError> {
        let Some(backend) = &self.backend else {
            return self.client.signal_entity(request).await;
        };
        let signal = EventType::EntityOperationSignaled(EntityOperationSignaledEvent {
            request_id: request.request_id,
            operation: request.name,
            input: request.input,
            ..EntityOperationSignaledEvent::default()
        });
        backend.add_event(&request.instance_id, None, signal).await
    }
}

/// The workers of a run.
#[derive(Debug)]
pub(super) struct Hosts(pub(super) Vec<Host>);

impl Hosts {
    pub(super) fn totals(&self) -> Totals {
        self.0.iter().map(Host::totals).fold(Totals::default(), sum)
    }

    pub(super) async fn stop(self) -> Totals {
        let stopped = futures::future::join_all(self.0.into_iter().map(Host::stop)).await;
        stopped.into_iter().fold(Totals::default(), sum)
    }
}

fn sum(a: Totals, b: Totals) -> Totals {
    Totals {
        turns: a.turns + b.turns,
        activities: a.activities + b.activities,
        batches: a.batches + b.batches,
        operations: a.operations + b.operations,
        without_history: a.without_history + b.without_history,
        in_session: a.in_session + b.in_session,
        unanswered: a.unanswered + b.unanswered,
        streams: a.streams + b.streams,
    }
}

/// A worker that runs the orchestrations, activities and entities of the scenarios.
#[derive(Debug)]
pub(super) enum Host {
    Worker(Worker),
    Dispatcher(Dispatcher),
}

impl Host {
    /// Starts a worker over the service. `kept` is the idle timeout of extended sessions, or `None` to disable them.
    pub(super) fn start(
        service: Service,
        client: Client,
        registry: Registry,
        slots: Slots,
        kept: Option<Duration>,
    ) -> Self {
        match service {
            Service::Sidecar => {
                Self::Worker(Worker::start(client, registry, slots, History::Streamed))
            }
            Service::Backend => {
                let sessions = kept.map_or(Sessions::Off, Sessions::Extended);
                let client = client.backend();
                Self::Dispatcher(Dispatcher::start(client, registry, slots, sessions))
            }
        }
    }

    fn totals(&self) -> Totals {
        match self {
            Self::Worker(worker) => worker.totals(),
            Self::Dispatcher(dispatcher) => dispatcher.totals(),
        }
    }

    async fn stop(self) -> Totals {
        match self {
            Self::Worker(worker) => worker.stop().await,
            Self::Dispatcher(dispatcher) => dispatcher.stop().await,
        }
    }
}
