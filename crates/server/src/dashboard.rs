//! Runs the dashboard's HTTP API on this node, and the worker for batch jobs.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_api as api;
use longhaul_dashboard::{
    Api, Calls, Connecting, Diagnose, Exposure, HubRefusal, LateApi, OwnSettings, Settings, Setup,
};
use longhaul_partition::RetentionAges;
use longhaul_types::{HubId, HubName};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::auth::{Gate, NodeAccounts};
use crate::config::{ByteCount, Config, Loaded};
use crate::data_dir::hex;
use crate::http::Metrics;
use crate::hubs::{HubError, HubRegistry, settings};
use crate::listen::ListenAddress;
use crate::node::{DataPlace, Ports};
use crate::telemetry::logs;
use crate::wiring::{Environment, NodeRuntime};

/// The parts of a node that its API uses.
pub(crate) struct Parts<'a> {
    pub(crate) config: &'a Config,
    pub(crate) ports: &'a Ports,
    /// The data directory, and whether it is temporary.
    pub(crate) data: (&'a std::path::Path, DataPlace),
    pub(crate) metrics: &'a Metrics,
    pub(crate) runtime: &'a NodeRuntime,
    pub(crate) hubs: Arc<HubRegistry>,
    pub(crate) environment: &'a Environment,
    /// The gRPC service for SDKs.
    pub(crate) calls: Calls,
    /// Signs callers in.
    pub(crate) gate: &'a Gate,
    pub(crate) connecting: Connecting,
    /// The routes of the admin API.
    pub(crate) admin: axum::Router,
}

/// The running API of a node.
pub(crate) struct ServedApi {
    late: LateApi,
    /// Cancelled to end the live updates of the dashboard, and the worker for batch jobs.
    stopping: CancellationToken,
    working: AbortOnDropHandle<()>,
}

impl ServedApi {
    /// Serves requests on `late` from now on, and starts the worker for batch jobs. Must be called within a tokio
    /// runtime.
    pub(crate) fn begin(late: LateApi, parts: &Parts<'_>) -> Self {
        let stopping = CancellationToken::new();
        let api = new_api(parts, stopping.clone());
        late.open(&api);
        Self {
            late,
            stopping,
            working: AbortOnDropHandle::new(tokio::spawn(longhaul_dashboard::run_jobs(api))),
        }
    }

    /// Returns the routes of the API for the port at `address`.
    pub(crate) fn routes(&self, address: &ListenAddress) -> axum::Router {
        self.late.routes(reach(address))
    }

    pub(crate) async fn stop(self) {
        self.stopping.cancel();
        // The API has references to the partitions, and must drop them before the partitions stop.
        self.late.close();
        let _ = self.working.await;
    }
}

/// Returns which clients can reach the port at `address`.
pub(crate) fn reach(address: &ListenAddress) -> Exposure {
    match address.is_loopback() {
        true => Exposure::Machine,
        false => Exposure::Network,
    }
}

fn new_api(parts: &Parts<'_>, stopping: CancellationToken) -> Api {
    let config = parts.config;
    let settings = Settings {
        searches_per_second: config.dashboard.searches_per_second,
        hosts: config.dashboard.hosts.0.clone(),
    };
    Api::new(Setup {
        router: parts.runtime.router.clone(),
        about: about(parts),
        connecting: parts.connecting,
        calls: parts.calls.clone(),
        admin: parts.admin.clone(),
        hubs: Arc::new(ShownHubs {
            registry: parts.hubs.clone(),
            dynamic: config.hubs.dynamic,
            managed: config.hubs.manage_over_rpc,
            payload_max: config.limits.payload,
            message_max: config.limits.message,
        }),
        accounts: Arc::new(NodeAccounts {
            gate: parts.gate.clone(),
            meta: parts.runtime.meta.clone(),
            randomness: parts.environment.randomness.clone(),
        }),
        clock: parts.environment.clock.clone(),
        settings,
        diagnose: diagnose(parts),
        set_log_level: Arc::new(logs::set_levels),
        stopping,
    })
}

fn diagnose(parts: &Parts<'_>) -> Diagnose {
    let config = Loaded::of(parts.config.without_secrets()).show(false);
    let metrics = parts.metrics.clone();
    Arc::new(move || api::Diagnostics {
        config: config.clone(),
        metrics: metrics.text(),
        log: logs::last_warnings(),
    })
}

fn about(parts: &Parts<'_>) -> api::About {
    let (config, founding) = (parts.config, parts.runtime.founding());
    let (dir, place) = parts.data;
    let ephemeral = place == DataPlace::Ephemeral;
    api::About {
        product: "Longhaul".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        cluster_id: hex(&founding.cluster_id),
        node: api::NodeName {
            id: parts.runtime.node().0,
            name: config.node_name(),
        },
        partitions: founding.partitions.get(),
        read_only: config.dashboard.read_only,
        trace_url: config.dashboard.trace_url.0.clone(),
        ephemeral,
        data_dir: (!ephemeral).then(|| dir.display().to_string()),
        limits: api::Limits {
            payload_bytes: config.limits.payload.0,
            message_bytes: config.limits.message.0,
            history_events: config.limits.history_events.into(),
            history_bytes: config.limits.history_bytes.0,
        },
        grpc: api::GrpcAddress {
            host: parts.ports.grpc.host.clone(),
            port: parts.ports.grpc.port,
        },
    }
}

/// The task hubs without the internal one for batch jobs.
struct ShownHubs {
    registry: Arc<HubRegistry>,
    dynamic: bool,
    managed: bool,
    payload_max: ByteCount,
    message_max: ByteCount,
}

impl longhaul_dashboard::Hubs for ShownHubs {
    fn list(&self) -> Vec<(HubId, HubName)> {
        let hubs = self.registry.list().into_iter();
        hubs.filter(|(_, name)| is_shown(name)).collect()
    }

    fn resolve(&self, name: &HubName) -> Option<HubId> {
        self.registry.resolve(name)
    }

    fn retention(&self, hub: HubId) -> RetentionAges {
        let policy = self.registry.retention();
        let policy = policy.borrow();
        policy.by_hub.get(&hub).copied().unwrap_or(policy.by_status)
    }

    fn is_dynamic(&self) -> bool {
        self.dynamic
    }

    fn is_managed(&self) -> bool {
        self.managed
    }

    fn settings(&self, name: &HubName) -> OwnSettings {
        let own = self.registry.settings(name);
        OwnSettings {
            payload_bytes: own.payload_bytes.unwrap_or(self.payload_max.0),
            has_own_retention: own.retention.is_some(),
        }
    }

    fn make(&self, name: HubName) -> BoxFuture<'static, Result<HubId, HubRefusal>> {
        let registry = self.registry.clone();
        async move { registry.create(&name).await.map_err(refused) }.boxed()
    }

    fn change(
        &self,
        name: HubName,
        change: &api::HubChange,
    ) -> BoxFuture<'static, Result<(), HubRefusal>> {
        let (registry, settings) = (
            self.registry.clone(),
            settings::parse(change, self.message_max),
        );
        async move {
            for setting in settings? {
                registry.set(&name, setting).await.map_err(refused)?;
            }
            Ok(())
        }
        .boxed()
    }

    fn delete(&self, name: HubName) -> BoxFuture<'static, Result<(), HubRefusal>> {
        let registry = self.registry.clone();
        async move { registry.delete(&name).await.map_err(refused) }.boxed()
    }
}

fn refused(error: HubError) -> HubRefusal {
    match error {
        HubError::Full { .. } | HubError::Upgrading => HubRefusal::NotNow(error.to_string()),
        HubError::Unavailable(_) => HubRefusal::Unavailable(error.to_string()),
    }
}

/// Returns whether a task hub is listed. Only the internal one for batch jobs is not.
pub(crate) fn is_shown(name: &HubName) -> bool {
    !longhaul_auth::is_internal_hub(name.as_str())
}
