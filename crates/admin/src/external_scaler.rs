//! The service that KEDA calls to scale the workers of a task hub: `proto/keda/externalscaler.proto`, on the gRPC port.
//!
//! ```text
//!   KEDA ─► the gateway's `keda_calls` ─► service ─┬─► trigger     the keys of a trigger, and their rules
//!                                                  └─► activity    whether there is work, and every change of that
//! ```
//!
//! All nodes return the same numbers, because they ask the leaders of all partitions. KEDA sends its calls to one node after the
//! other.

mod activity;
mod service;
mod trigger;

use std::sync::Arc;

use axum::Router;
use futures::FutureExt;
use longhaul_frontend::Hubs;
use longhaul_gateway::auth::LongCallCredential;
use longhaul_gateway::grpc::{EndLongCalls, Ending, Endings, Parts};
use longhaul_gateway::keda_calls::{self, NAME, is_stream};
use longhaul_gateway::sdk_service::ShutdownSignals;
use longhaul_node::hubs::HubRegistry;
use longhaul_partition::Clock;
use longhaul_proto::keda::external_scaler_server::ExternalScalerServer;
use longhaul_types::HubName;
use tonic::Status;

use self::service::Scaler;
use crate::ClusterWork;

/// The dependencies of the service.
pub(crate) struct ScalerSetup {
    /// The work of all nodes.
    pub(crate) work: ClusterWork,
    /// The number of partitions of the cluster.
    pub(crate) partitions: u16,
    pub(crate) clock: Arc<dyn Clock>,
    /// Looks up task hubs.
    pub(crate) hubs: Arc<dyn Hubs>,
    /// Reports when a task hub is deleted.
    pub(crate) registry: Arc<HubRegistry>,
    pub(crate) stopping: ShutdownSignals,
}

/// Returns the routes of the service.
pub(crate) fn routes(setup: ScalerSetup) -> Router {
    let ScalerSetup {
        work,
        partitions,
        clock,
        hubs,
        registry,
        stopping,
    } = setup;
    let service = ExternalScalerServer::new(Scaler {
        loads: service::Loads {
            work,
            partitions,
            clock,
        },
        hubs,
    });
    let service = EndLongCalls::new(service, StreamEndings { registry, stopping });
    Router::new()
        .route_service(&format!("/{NAME}/{{*method}}"), service)
        .layer(axum::middleware::map_request(keda_calls::restore_message))
}

/// Decides when the streams of KEDA end. KEDA opens a new one after two seconds if a stream has ended with OK, and later after an
/// error.
struct StreamEndings {
    registry: Arc<HubRegistry>,
    stopping: ShutdownSignals,
}

impl Endings for StreamEndings {
    fn is_stream(&self, call: &Parts<'_>) -> bool {
        is_stream(call.path)
    }

    fn of(&self, call: &Parts<'_>) -> Option<Ending> {
        if !is_stream(call.path) {
            return None;
        }
        // If there is no valid name, the service rejects the call at once.
        let hub = HubName::parse(call.headers.get("taskhub")?.to_str().ok()?).ok()?;
        let registry = self.registry.clone();
        let draining = self.stopping.draining.clone();
        let mut isolated = self.stopping.isolated.subscribe();
        let credential = call.extensions.get::<LongCallCredential>().cloned();
        let signed_out = async move {
            match credential {
                Some(credential) => credential.of_watch().await,
                None => std::future::pending().await,
            }
        };
        let ending = async move {
            tokio::select! {
                biased;
                () = registry.gone(&hub) => service::unknown_hub(&hub),
                () = draining.cancelled() => Status::ok("this node stops"),
                _ = isolated.changed() => Status::ok("this node has lost contact with its cluster"),
                status = signed_out => status,
            }
        };
        Some(ending.boxed())
    }
}
