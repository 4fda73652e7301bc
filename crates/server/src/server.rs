//! One server: its start in order, and its end in the reverse order.
//!
//! ```text
//! start   ports bound ─► data directory locked ─► probes served ─► log and state recovered ─► gRPC served ─► ready
//! stop    not ready, GOAWAY ─► no new work items, leaders move ─► workers finish (grace) ─► streams end, no new connections
//!         ─► leases stored ─► last checkpoint ─► log closed
//! ```

use std::sync::Arc;
use std::time::Duration;

use longhaul_admin::Admin;
use longhaul_config::Loaded;
use longhaul_gateway::http::About;
use longhaul_gateway::ports::{PlainGrpc, Ports};
use longhaul_gateway::{BoundGateway, GOAWAY_TIMEOUT, Gateway, GrpcPort};
use longhaul_node::data_dir::{DataDir, hex};
use longhaul_node::{Components, DataLocation, Machine, Node, NodeSetup, formed_settings};
use longhaul_telemetry::metrics::MetricsPage;
use longhaul_types::HubName;
use tokio::time::{Instant, timeout_at};

use crate::generated_credentials::GeneratedCredentials;
use crate::http_api::{self, ServedApi};
use crate::node_file;

/// [`ServerSetup::linger`] of a server that runs as a process of its own.
pub(crate) const LINGER: Duration = longhaul_gateway::STOP_WAIT_MIN;
/// [`ServerSetup::grace`] of a server whose data is kept. Docker kills a process after 10 s.
const GRACE: Duration = Duration::from_secs(5);
/// [`ServerSetup::close_timeout`] of a process that ends afterwards.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long stopping takes after [`ServerSetup::grace`], at most.
const STOP_MARGIN: Duration = Duration::from_secs(2);
/// How long stopping may take in total, including the export of the last traces.
pub(crate) const STOP_MAX: Duration = Duration::from_millis(9_900);
const _: () = assert!(
    GOAWAY_TIMEOUT.as_millis() + CLOSE_TIMEOUT.as_millis() < STOP_MARGIN.as_millis()
        && GRACE.as_millis() + STOP_MARGIN.as_millis() < STOP_MAX.as_millis(),
    "a node ends in time"
);

/// The parameters of [`Server::start`].
pub struct ServerSetup {
    /// The configuration, with valid values.
    pub loaded: Loaded,
    /// Where the data is kept.
    pub data: DataLocation,
    /// Whether the server also listens on the port that clients without a connection string use.
    pub plain_grpc: PlainGrpc,
    /// Its clock, randomness and memory.
    pub machine: Machine,
    /// Renders the metrics.
    pub metrics: MetricsPage,
    /// How long a stopping server still accepts connections if the cluster has other nodes, because load balancers keep
    /// sending some until they have noticed that it is not ready. Limited by `grace`.
    pub linger: Duration,
    /// How long a stopping server waits for short work items, whose results might not reach it later, and for its waiting clients.
    /// Longer items stay leased.
    pub grace: Duration,
    /// How long a stopping server waits for its last checkpoint, and for its files to close. Without that checkpoint, the next
    /// start only reads more of the log. But the same process cannot open the files again before they are closed.
    pub close_timeout: Duration,
    /// Whether health notes that the cluster has no backup. One for development needs none.
    pub expects_backup: bool,
    /// Whether task hubs have clocks that can run ahead. Only for a single node with temporary data.
    pub skips_time: bool,
    /// Whether it is the node that commands on this machine connect to by default.
    pub writes_node_file: bool,
}

impl ServerSetup {
    /// Returns the parameters of a server on this machine.
    ///
    /// # Errors
    /// The process already has another recorder for metrics.
    pub fn of_process(
        loaded: &Loaded,
        data: DataLocation,
        plain_grpc: PlainGrpc,
    ) -> anyhow::Result<Self> {
        Ok(Self {
            loaded: loaded.clone(),
            data,
            plain_grpc,
            machine: Machine::of_process(&loaded.config),
            metrics: MetricsPage::of_process()?,
            linger: Duration::ZERO,
            grace: GRACE,
            close_timeout: CLOSE_TIMEOUT,
            expects_backup: false,
            skips_time: false,
            writes_node_file: false,
        })
    }
}

/// A node with its ports and services.
pub struct Server {
    grpc: GrpcPort,
    api: ServedApi,
    admin: Admin,
    node: Node,
    gateway: Gateway,
    grace: Duration,
    linger: Duration,
    close_timeout: Duration,
    /// Dropped last, because it locks the directory.
    data: DataDir,
}

impl Server {
    /// Starts a server. It serves clients when this returns.
    ///
    /// # Errors
    /// A port is taken, the data directory is rejected, or its content cannot be recovered. Nothing runs then.
    pub async fn start(setup: ServerSetup) -> anyhow::Result<Self> {
        let (began, config, machine) = (Instant::now(), &setup.loaded.config, &setup.machine);
        let bound = BoundGateway::bind(config, setup.plain_grpc).await?;
        let mut data = setup.data.open(config, machine).await?;
        let generated = GeneratedCredentials::in_data_dir(data.path());
        let config = &generated.complete(config)?;
        let (mut gateway, endpoints) = bound.open(config, &data, machine, setup.metrics).await?;
        // Metrics need their key while the node waits for its cluster, too.
        gateway.gate.accept_generated(&generated.key_files())?;
        if setup.writes_node_file {
            node_file::write(config, &gateway.ports.grpc, &generated.key_files().admin);
        }

        let mut components = Components::of(config, machine);
        components.partition.skips_time = setup.skips_time;
        let node = NodeSetup {
            config,
            sets_retention: setup.loaded.sets_section("retention"),
            machine,
            components,
            readiness: &gateway.readiness,
        };
        let node = Node::start(node, &mut data, endpoints).await?;
        let attached = formed_settings::check(&setup.loaded, &node.spec()).and_then(|ignored| {
            let secret = config.is_clustered().then_some(node.spec().token_key);
            generated.write_keys(config, secret.as_ref())?;
            gateway.gate.accept_generated(&generated.key_files())?;
            Ok((ignored, gateway.attach(config, &node, &data)?))
        });
        let (ignored, service) = match attached {
            Ok(attached) => attached,
            Err(error) => {
                stop_after_failed_start(node, setup.close_timeout).await;
                return Err(error);
            }
        };

        let of_gateway = gateway.findings(machine.clock.clone());
        let second_cluster = node.second_cluster.clone();
        let storage = node.storage_health.clone();
        let damage = node.damage_health.clone();
        let hubs = Arc::downgrade(&node.hubs);
        let findings = move || {
            let of_node = second_cluster.findings().into_iter().chain(ignored.clone());
            of_gateway()
                .into_iter()
                .chain(damage.findings())
                .chain(of_node)
                .chain(storage.findings())
                .chain(hubs.upgrade().and_then(|it| it.retention_finding()))
                .collect()
        };
        let admin = Admin::start(
            config,
            &node,
            &data,
            Arc::new(findings),
            setup.expects_backup,
        );
        let api = ServedApi::start(config, &node, &gateway, &admin, service.clone());

        let scaler = admin.scaler_routes(config, &node, gateway.stopping.clone());
        let routes = admin.routes().merge(scaler);
        let grpc = match gateway.serve(config, &node, service, routes).await {
            Ok(grpc) => grpc,
            Err(error) => {
                api.stop().await;
                admin.stop().await;
                stop_after_failed_start(node, setup.close_timeout).await;
                return Err(error);
            }
        };
        let server = Self {
            grpc,
            api,
            admin,
            node,
            gateway,
            grace: setup.grace,
            linger: setup.linger,
            close_timeout: setup.close_timeout,
            data,
        };
        server.log_start(began.elapsed());
        Ok(server)
    }

    fn log_start(&self, after: Duration) {
        let spec = self.node.spec();
        tracing::info!(
            version = env!("CARGO_PKG_VERSION"),
            grpc = %self.ports().grpc,
            data = %self.data.path().display(),
            cluster = hex(&spec.cluster_id),
            partitions = self.node.partitions.map().count(),
            after_ms = u64::try_from(after.as_millis()).unwrap_or(u64::MAX),
            "{}",
            match self.gateway.readiness.not_ready() {
                None => "ready".to_owned(),
                Some(why) => format!("started, but not ready: {why}"),
            }
        );
    }

    /// Returns the addresses on which the server listens.
    #[must_use]
    pub fn ports(&self) -> &Ports {
        &self.gateway.ports
    }

    /// Returns the content of the status page.
    #[must_use]
    pub fn about(&self) -> &About {
        &self.gateway.about
    }

    /// Returns the names of the task hubs, without the internal one for batch jobs.
    #[must_use]
    pub fn hubs(&self) -> Vec<HubName> {
        let names = self.node.hubs.list().into_iter().map(|(_, name)| name);
        names.filter(http_api::is_shown).collect()
    }

    /// Stops the server. Workers may finish their work items for up to [`ServerSetup::grace`], and the rest takes 2 s
    /// at most. Everything that was acknowledged is durable.
    pub async fn stop(mut self) {
        tracing::info!("stopping");
        self.grpc.announce_stop().await;
        // The API's own worker returns its work items for other nodes.
        self.api.stop().await;
        self.grpc.drain(&self.node, self.grace, self.linger).await;
        self.admin.stop().await;
        let (deadline, closed) = (Instant::now() + self.close_timeout, self.node.closed());
        if timeout_at(deadline, self.node.stop()).await.is_err() {
            tracing::info!(
                "stopped before the last checkpoint was written; the next start replays the log"
            );
        }
        self.gateway.close().await;
        if timeout_at(deadline, closed).await.is_err() {
            tracing::debug!("stopped before the data files were closed");
        }
        drop(self.data);
        tracing::info!("stopped");
    }
}

/// Replicas that are still starting when the runtime shuts down would report that as a storage fault.
async fn stop_after_failed_start(node: Node, timeout: Duration) {
    if timeout_at(Instant::now() + timeout, node.stop())
        .await
        .is_err()
    {
        tracing::debug!("the node did not stop in time");
    }
}
