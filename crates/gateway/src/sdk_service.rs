//! Assembles the gRPC service for SDKs.

use std::sync::Arc;

use longhaul_config::Config;
use longhaul_frontend::Dependencies;
use longhaul_node::Node;
use longhaul_node::component_configs::content_limits;
use longhaul_node::hubs::{HubRegistry, HubsOverRpc};
use longhaul_telemetry::traces::Traced;
use longhaul_types::HubName;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::grpc::EndLongCalls;
use crate::long_calls::LongCalls;
use crate::open_waits::OpenWaits;
use crate::proxy_timeouts::ProxyTimeouts;

/// The service, with spans for its calls, and with the end of long calls.
pub type SdkService = Traced<EndLongCalls<longhaul_frontend::Server>>;

/// Returns the task hubs for the calls of clients.
pub fn hubs_over_rpc(config: &Config, registry: Arc<HubRegistry>) -> HubsOverRpc {
    HubsOverRpc {
        registry,
        managed: config.hubs.manage_over_rpc,
    }
}

/// Signals that end long calls such as worker streams: the two steps of a shutdown, and the loss of the cluster.
#[derive(Debug, Clone, Default)]
pub struct ShutdownSignals {
    /// Cancelled when the shutdown begins. Workers get no new work items from then on.
    pub draining: CancellationToken,
    /// Cancelled when the time for workers to finish their work items is over.
    pub(crate) grace_over: CancellationToken,
    /// Notified when the node has lost contact with the rest of its cluster.
    pub isolated: Arc<watch::Sender<()>>,
    /// The calls that wait for an instance. If the cluster has other nodes, they get their response before the node ends.
    pub(crate) waits: OpenWaits,
}

/// Creates the gRPC service for SDKs.
pub(crate) fn service(
    config: &Config,
    node: &Node,
    stopping: ShutdownSignals,
) -> anyhow::Result<SdkService> {
    let frontend = longhaul_frontend::Config {
        default_hub: default_hub(config),
        limits: content_limits(config),
        message_bytes_max: config.limits.message.as_usize(),
        work_items_per_stream: config.limits.work_items_per_stream,
        pacing: config.work_items.pacing,
        start_trace_percent: config.telemetry.start_trace_percent,
        work_item_bytes_max: config.work_items.message_max.as_u32(),
        ..longhaul_frontend::Config::default()
    };
    frontend.validate()?;
    let (router, hubs) = (&node.router, node.hubs.clone());
    let long_calls = LongCalls {
        hubs: hubs.clone(),
        default_hub: frontend.default_hub.clone(),
        grace_over: stopping.grace_over,
        isolated: stopping.isolated,
        waits: stopping.waits,
        streams: router.worker_streams().clone(),
        proxy_timeouts: ProxyTimeouts::default(),
    };
    let service = longhaul_frontend::service(Dependencies {
        router: router.clone(),
        hubs: Arc::new(hubs_over_rpc(config, hubs)),
        clock: node.machine.clock.clone(),
        randomness: node.machine.randomness.clone(),
        draining: stopping.draining,
        memory: node.messages.clone(),
        payload_limits: node.payload_limits.clone(),
        config: frontend,
    });
    Ok(Traced(EndLongCalls::new(service, long_calls)))
}

/// Returns the hub for calls that name none: `default`, or the first configured one if `default` cannot exist.
pub(crate) fn default_hub(config: &Config) -> HubName {
    let default = longhaul_frontend::Config::default().default_hub;
    let created = &config.hubs.create;
    match created.first() {
        Some(first) if !config.hubs.dynamic && !created.contains(&default) => first.clone(),
        _ => default,
    }
}
