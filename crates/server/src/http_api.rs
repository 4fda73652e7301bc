//! Runs the HTTP API on this node, and the worker for batch jobs.

use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use longhaul_admin::Admin;
use longhaul_config::{Anonymous, ByteCount, Config, Loaded};
use longhaul_gateway::Gateway;
use longhaul_gateway::auth::NodeAccounts;
use longhaul_gateway::sdk_service::SdkService;
use longhaul_http_api::{
    Api, Calls, Diagnose, HubChangeError, LateApi, OwnSettings, Settings, Setup,
};
use longhaul_http_types as api;
use longhaul_limiter::{Change, HubQueues};
use longhaul_node::Node;
use longhaul_node::data_dir::hex;
use longhaul_node::hubs::{HubError, HubRegistry};
use longhaul_telemetry::logs;
use longhaul_types::{HubId, HubName, OnCodeMismatch, RetentionAges};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::hub_change;

/// The running API of a node.
pub(crate) struct ServedApi {
    late: LateApi,
    /// Cancelled to end the live updates of the dashboard, and the worker for batch jobs.
    stopping: CancellationToken,
    working: AbortOnDropHandle<()>,
}

impl ServedApi {
    /// Serves requests from now on, and starts the worker for batch jobs. Must be called within a tokio runtime.
    pub(crate) fn start(
        config: &Config,
        node: &Node,
        gateway: &Gateway,
        admin: &Admin,
        service: SdkService,
    ) -> Self {
        let stopping = CancellationToken::new();
        let backup = node.backup.clone();
        let renew_bases = move || {
            Ok(backup
                .as_ref()
                .ok_or("this node has no backup.url")?
                .renew_bases()?
                .into())
        };
        let api = Api::new(Setup {
            router: node.router.clone(),
            about: about(config, node, gateway),
            connecting: gateway.connecting,
            calls: Calls::new(service),
            messages: node.messages.clone(),
            admin: admin.service(),
            hubs: Arc::new(ShownHubs {
                registry: node.hubs.clone(),
                dynamic: config.hubs.dynamic,
                managed: config.hubs.manage_over_rpc,
                payload_max: config.limits.payload,
                message_max: config.limits.message,
                on_code_mismatch: config.hubs.on_code_mismatch,
            }),
            accounts: Arc::new(NodeAccounts {
                gate: gateway.gate.clone(),
                meta: node.meta.clone(),
                randomness: node.machine.randomness.clone(),
            }),
            clock: node.machine.clock.clone(),
            settings: Settings {
                searches_per_second: config.dashboard.searches_per_second,
                body_bytes_max: config.limits.message.as_usize(),
                hosts: config.dashboard.hosts.0.clone(),
                allows_anonymous: config.auth.anonymous != Anonymous::Nothing,
                limits: longhaul_node::component_configs::content_limits(config),
                overdue_after: config.attention.waiting_after,
            },
            diagnose: diagnose(config, gateway),
            renew_bases: Arc::new(renew_bases),
            set_log_level: Arc::new(logs::set_levels),
            stopping: stopping.clone(),
        });
        gateway.api.open(&api);
        Self {
            late: gateway.api.clone(),
            stopping,
            working: AbortOnDropHandle::new(tokio::spawn(longhaul_http_api::run_jobs(api))),
        }
    }

    pub(crate) async fn stop(self) {
        self.stopping.cancel();
        // The API has references to the partitions, and must drop them before the partitions stop.
        self.late.close();
        let _ = self.working.await;
    }
}

fn diagnose(config: &Config, gateway: &Gateway) -> Diagnose {
    let config = Loaded::of(config.without_secrets()).show(false);
    let metrics = gateway.metrics.clone();
    Arc::new(move || api::Diagnostics {
        config: config.clone(),
        metrics: metrics.text(),
        log: logs::last_warnings(),
    })
}

fn about(config: &Config, node: &Node, gateway: &Gateway) -> api::About {
    let (spec, data_dir) = (node.spec(), gateway.about.data_dir.as_ref());
    api::About {
        product: "Longhaul".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        unoptimized: longhaul_types::build::IS_UNOPTIMIZED.then_some(true),
        cluster_id: hex(&spec.cluster_id),
        node: api::NodeName {
            id: node.id().0,
            name: config.node_name(),
        },
        partitions: spec.partitions.get(),
        read_only: config.dashboard.read_only,
        trace_url: config.dashboard.trace_url.0.clone(),
        ephemeral: data_dir.is_none(),
        data_dir: data_dir.map(|dir| dir.display().to_string()),
        limits: api::Limits {
            payload_bytes: config.limits.payload.0,
            message_bytes: config.limits.message.0,
            history_events: config.limits.history_events.into(),
            history_bytes: config.limits.history_bytes.0,
        },
        grpc: api::GrpcAddress {
            host: gateway.ports.grpc.host.clone(),
            port: gateway.ports.grpc.port,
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
    on_code_mismatch: OnCodeMismatch,
}

impl longhaul_http_api::Hubs for ShownHubs {
    fn list(&self) -> Vec<(HubId, HubName)> {
        let hubs = self.registry.list().into_iter();
        hubs.filter(|(_, name)| is_shown(name)).collect()
    }

    fn resolve(&self, name: &HubName) -> Option<HubId> {
        self.registry.resolve(name)
    }

    fn catch_up(&self, name: HubName) -> BoxFuture<'static, ()> {
        let registry = self.registry.clone();
        async move { registry.catch_up(&name).await }.boxed()
    }

    fn retention(&self, hub: HubId) -> RetentionAges {
        let policy = self.registry.retention();
        let policy = policy.borrow();
        policy.by_hub.get(&hub).copied().unwrap_or(policy.by_status)
    }

    fn retention_after(
        &self,
        name: &HubName,
        change: &api::HubChange,
    ) -> Result<RetentionAges, HubChangeError> {
        let changes = hub_change::parse(change, self.message_max)?.into_iter();
        let settings = changes.fold(self.registry.settings(name), |all, it| all.with(it));
        Ok(match settings.retention {
            Some(keep) => RetentionAges::same(keep.age()),
            None => self.registry.retention_rules().of(name),
        })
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
            on_code_mismatch: own.on_code_mismatch.unwrap_or(self.on_code_mismatch),
            has_own_on_code_mismatch: own.on_code_mismatch.is_some(),
        }
    }

    fn make(&self, name: HubName) -> BoxFuture<'static, Result<HubId, HubChangeError>> {
        let registry = self.registry.clone();
        async move { registry.create(&name).await.map_err(rejected) }.boxed()
    }

    fn change(
        &self,
        name: HubName,
        change: &api::HubChange,
    ) -> BoxFuture<'static, Result<(), HubChangeError>> {
        let (registry, settings) = (
            self.registry.clone(),
            hub_change::parse(change, self.message_max),
        );
        async move {
            for setting in settings? {
                registry.set(&name, setting).await.map_err(rejected)?;
            }
            Ok(())
        }
        .boxed()
    }

    fn newest_queues(
        &self,
        name: HubName,
    ) -> BoxFuture<'static, Result<Arc<HubQueues>, HubChangeError>> {
        let registry = self.registry.clone();
        async move { registry.newest_queues(&name).await.map_err(rejected) }.boxed()
    }

    fn change_queues(
        &self,
        name: HubName,
        base: u64,
        change: Change,
    ) -> BoxFuture<'static, Result<bool, HubChangeError>> {
        let registry = self.registry.clone();
        async move {
            registry
                .change_queues(&name, base, change)
                .await
                .map_err(rejected)
        }
        .boxed()
    }

    fn delete(&self, name: HubName) -> BoxFuture<'static, Result<(), HubChangeError>> {
        let registry = self.registry.clone();
        async move { registry.delete(&name).await.map_err(rejected) }.boxed()
    }
}

fn rejected(error: HubError) -> HubChangeError {
    match error {
        HubError::Full { .. } | HubError::QueuesFull => HubChangeError::NotNow(error.to_string()),
        HubError::Unavailable(_) => HubChangeError::Unavailable(error.to_string()),
    }
}

/// Returns whether a task hub is listed. Only the internal one for batch jobs is not.
pub(crate) fn is_shown(name: &HubName) -> bool {
    !longhaul_auth::is_internal_hub(name.as_str())
}
