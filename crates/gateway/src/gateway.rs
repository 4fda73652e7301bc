//! The ports for clients, through the life of a node.
//!
//! ```text
//! BoundGateway ─ open ─► Gateway: probes respond ─ attach, serve ─► GrpcPort: calls are accepted ─ drain ─► only probes respond
//! ```

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use axum::Router;
use futures::future::BoxFuture;
use longhaul_config::{Anonymous, Config};
use longhaul_dispatch::{StreamView, WorkerStreams};
use longhaul_http_api::{AllowedHosts, Connecting, LateApi};
use longhaul_node::Endpoints;
use longhaul_node::Machine;
use longhaul_node::data_dir::{DataDir, hex};
use longhaul_node::peer_port::{GrpcPeerPort, NoPeerPort};
use longhaul_node::readiness::{NotReady, Readiness, ReadinessProbe};
use longhaul_node::{Node, RETRY_TIMEOUT};
use longhaul_partition::Clock;
use longhaul_proto::admin::v1::Finding;
use longhaul_telemetry::metrics::MetricsPage;
use longhaul_types::HubName;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use tonic_health::pb::health_server::HealthServer;
use tonic_health::server::{HealthReporter, HealthService};

use crate::auth::{self, Gate, Guard, Scrapers};
use crate::certificate_watch::CertificateWatch;
use crate::grpc::{GrpcServer, OnResponsiveness, Responsiveness, Services, Serving, side_routes};
use crate::http::{self, About, Formed, Metrics, Pages};
use crate::listen::Reserved;
use crate::ports::{Bound, HttpServers, PlainGrpc, Ports, Served, exposure};
use crate::sdk_service::{self, SdkService, ShutdownSignals};
use crate::tls::ClientTls;
use crate::wrong_port::dashboard_elsewhere;

/// How long clients may take to go away after GOAWAY.
pub const GOAWAY_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the transfer of leadership to other nodes may take.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a start waits for leaders of its partitions.
const LEADERS_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a stopping node waits for the streams of its own workers to end.
const INTERNAL_STREAMS_TIMEOUT: Duration = Duration::from_millis(200);
/// How often a stopping node checks whether workers have finished.
const GRACE_POLL: Duration = Duration::from_millis(10);

/// The bound ports, before anything is served.
pub struct BoundGateway {
    sockets: Bound,
}

/// The ports of a node whose probes, metrics and pages are served.
pub struct Gateway {
    /// The addresses.
    pub ports: Ports,
    /// The content of the status page.
    pub about: About,
    /// The state that probes report.
    pub readiness: Readiness,
    /// Signs callers in.
    pub gate: Gate,
    /// The sources of `/metrics`.
    pub metrics: Metrics,
    /// The HTTP API, which responds once it is opened.
    pub api: LateApi,
    /// The settings that programs need to connect.
    pub connecting: Connecting,
    /// Ends long calls.
    pub stopping: ShutdownSignals,
    tls: Option<ClientTls>,
    certificates: CertificateWatch,
    health: HealthReporter,
    sign_in: Router,
    /// The sockets for gRPC, until they are served.
    reserved: Vec<Reserved>,
    http: HttpServers,
    /// Follow changes of keys and certificates.
    jobs: Vec<AbortOnDropHandle<()>>,
}

/// The gRPC port while it accepts calls.
pub struct GrpcPort {
    server: GrpcServer,
    /// Keeps the readiness up to date.
    probe: AbortOnDropHandle<()>,
    readiness: Readiness,
    stopping: ShutdownSignals,
}

impl BoundGateway {
    /// Binds all ports, and checks the configured certificates. Creates no file.
    ///
    /// # Errors
    /// A port is taken, or a certificate cannot be used.
    pub async fn bind(config: &Config, plain_grpc: PlainGrpc) -> anyhow::Result<Self> {
        let sockets = Bound::bind(config, plain_grpc).await?;
        ClientTls::load(config).context("listen.tls")?;
        CertificateWatch::load(config)?;
        Ok(Self { sockets })
    }

    /// Serves the HTTP ports from now on. Returns the addresses for the node, too.
    ///
    /// # Errors
    /// A certificate or the settings of sign-in cannot be used.
    #[inline(never)]
    pub fn open<'a>(
        self,
        config: &'a Config,
        data: &'a DataDir,
        machine: &'a Machine,
        page: MetricsPage,
    ) -> BoxFuture<'a, anyhow::Result<(Gateway, Endpoints)>> {
        Box::pin(async move {
            let sockets = self.sockets;
            let tls = ClientTls::load(config).context("listen.tls")?;
            let certificates = CertificateWatch::load(config)?;
            let ports = sockets.ports();
            if config.auth.anonymous.is_open() && config.serves_network() {
                tracing::warn!(
                    grpc = %ports.grpc,
                    "auth.anonymous is admin: anyone who can reach this node can start, read and change everything"
                );
            }
            let gate = Gate::new(config.auth.clone(), machine.clock.clone()).context("auth")?;
            let scrapers = Scrapers::new(gate.clone(), config);
            let connecting = Connecting {
                tls: tls.as_ref().map(ClientTls::described),
                needs_sign_in: !gate.lets_everyone_work(),
            };
            let health = HealthReporter::new();
            let pages = Pages {
                readiness: Readiness::new(health.clone()).await,
                metrics: Metrics {
                    page,
                    gauges: Arc::default(),
                },
                about: about(&ports, data, config, connecting),
                api: LateApi::default(),
                hosts: AllowedHosts::for_reading(
                    &config.dashboard.hosts.0,
                    config.auth.anonymous != Anonymous::Nothing,
                ),
                sign_in: auth::routes(&gate, machine.randomness.clone(), tls.clone()),
                gate,
            };
            let Served { grpc, peers, http } =
                sockets.serve_http(pages.clone(), scrapers, tls.clone());
            // A node has only one address for other nodes.
            let peers = peers.and_then(|it| Some((it.sockets.into_iter().next()?, it.address)));
            let endpoints = Endpoints {
                peers: match peers {
                    Some((socket, address)) => {
                        Box::new(GrpcPeerPort::open(config, socket, address)?)
                    }
                    None => Box::new(NoPeerPort),
                },
                clients: ports.grpc.clone(),
            };
            let Pages {
                readiness,
                metrics,
                about,
                api,
                gate,
                sign_in,
                hosts: _,
            } = pages;
            let gateway = Gateway {
                ports,
                about,
                readiness,
                gate,
                metrics,
                api,
                connecting,
                stopping: ShutdownSignals::default(),
                tls,
                jobs: vec![certificates.clone().start(machine.clock.clone())],
                certificates,
                health,
                sign_in,
                reserved: grpc,
                http,
            };
            Ok((gateway, endpoints))
        })
    }
}

impl Gateway {
    /// Takes keys and metrics from a node that has started, and returns the service for SDKs.
    ///
    /// # Errors
    /// The limits in the configuration contradict each other.
    pub fn attach(
        &mut self,
        config: &Config,
        node: &Node,
        data: &DataDir,
    ) -> anyhow::Result<SdkService> {
        let spec = node.spec();
        self.about.formed.get_or_init(|| Formed {
            cluster: hex(&spec.cluster_id),
            partitions: node.partitions.map().count(),
        });
        self.jobs.push(self.gate.follow(node, data.path()));
        self.metrics.gauges.get_or_init(|| node.gauges(data));
        sdk_service::service(config, node, self.stopping.clone())
    }

    /// Returns a function that finds the problems with issuers and certificates.
    pub fn findings(
        &self,
        clock: Arc<dyn Clock>,
    ) -> impl Fn() -> Vec<Finding> + Send + Sync + use<> {
        let (gate, certificates) = (self.gate.clone(), self.certificates.clone());
        move || [gate.findings(), certificates.findings(&*clock)].concat()
    }

    /// Serves the SDKs and `routes` on the gRPC port. Returns when the node is ready, or has had its time to become so.
    ///
    /// # Errors
    /// Another process has taken the port.
    #[inline(never)]
    pub fn serve<'a>(
        &'a mut self,
        config: &'a Config,
        node: &'a Node,
        service: SdkService,
        routes: Router,
    ) -> BoxFuture<'a, anyhow::Result<GrpcPort>> {
        Box::pin(async move {
            let dashboard_port = self.ports.dashboard.as_ref().map(|it| it.port);
            let routes = http::probes(self.readiness.clone())
                .merge(dashboard_elsewhere(dashboard_port))
                .merge(routes)
                .merge(self.api.routes(exposure(&self.ports.grpc)))
                .merge(self.sign_in.clone());
            let health =
                HealthServer::new(HealthService::from_health_reporter(self.health.clone()));
            let services = Services::new(
                service,
                &longhaul_frontend::SERVICES,
                side_routes(health, routes)?,
            );
            // A single node leads its partitions after a moment. Clients that connect before would be rejected, so it
            // accepts none until then.
            drop(timeout(RETRY_TIMEOUT, node.wait_for_leaders()).await);
            let mut sockets = Vec::new();
            for reserved in self.reserved.drain(..) {
                sockets.extend(reserved.listen()?.sockets);
            }
            let (gate, guard) = (
                self.gate.clone(),
                Guard::new(self.gate.clone(), &sdk_service::default_hub(config)),
            );
            self.jobs.extend(
                self.tls
                    .as_ref()
                    .map(|tls| tls.follow_files(move || gate.refresh())),
            );
            let serving = Serving {
                service: move |peer| guard.service(services.clone(), peer),
                tls: self.tls.clone(),
                on_responsiveness: on_responsiveness(node.router.worker_streams().clone()),
            };
            let server = GrpcServer::start(sockets, &serving, &config.grpc);
            // Calls are accepted from now on, and retried while their partition has no leader.
            drop(timeout(LEADERS_TIMEOUT, node.wait_for_leaders()).await);
            Ok(GrpcPort {
                probe: self.start_probe(node, &server).await,
                server,
                readiness: self.readiness.clone(),
                stopping: self.stopping.clone(),
            })
        })
    }

    async fn start_probe(&self, node: &Node, server: &GrpcServer) -> AbortOnDropHandle<()> {
        // Clients that stay connected would wait until this node is back, although other nodes could serve them.
        let (clients, isolated) = (server.send_away(), self.stopping.isolated.clone());
        let on_isolation = move || {
            clients.send();
            isolated.send_replace(());
        };
        let mut probe = ReadinessProbe::new(
            self.readiness.clone(),
            node.router.clone(),
            node.seal.clone(),
            node.hubs.clone(),
            node.lacks_room(),
            on_isolation,
        );
        probe.settle().await;
        AbortOnDropHandle::new(tokio::spawn(probe.run()))
    }

    /// Closes the HTTP ports.
    pub async fn close(self) {
        self.http.stop().await;
    }
}

impl GrpcPort {
    /// Reports the node as not ready, and rejects new streams of workers.
    pub async fn announce_stop(&mut self) {
        self.probe.abort();
        // Wait, so that the probe cannot set the node ready again.
        let _ = (&mut self.probe).await;
        self.readiness.set(Some(NotReady::Stopping)).await;
        self.stopping.draining.cancel();
    }

    /// Lets workers finish their work items for up to `grace` while the leaders move, and closes the port. If the cluster has
    /// other nodes, connections are still accepted for `linger`.
    pub async fn drain(self, node: &Node, grace: Duration, linger: Duration) {
        let streams = node.partitions.worker_streams();
        // Workers within this process have stopped. Their streams must end first, or their leases would wait for them to reconnect.
        let is_internal = |it: &StreamView| {
            it.introduction
                .as_ref()
                .is_some_and(|it| it.address.is_none())
        };
        let internal_ended = async {
            while streams.streams(None).iter().any(is_internal) {
                tokio::time::sleep(GRACE_POLL).await;
            }
        };
        drop(timeout(INTERNAL_STREAMS_TIMEOUT, internal_ended).await);
        let has_others = node.router.has_links();
        streams.set_undisturbed(!has_others);
        streams.drain();
        if has_others {
            // Some workers end their stream at GOAWAY although they are still running items.
            node.router.announce_stop().await;
        }
        let finished = async {
            if has_others {
                self.send_clients_away(streams, linger).await;
            }
            while streams.out() > 0 {
                tokio::time::sleep(GRACE_POLL).await;
            }
            // Other nodes continue the orchestrations meanwhile. Not every SDK repeats a wait that fails.
            if has_others {
                self.server.close();
                while !self.stopping.waits.is_empty() {
                    tokio::time::sleep(GRACE_POLL).await;
                }
            }
        };
        // Partitions that other nodes lead by then stay available when this node ends.
        let (handed_over, finished) = tokio::join!(
            timeout(HANDOVER_TIMEOUT, node.hand_over()),
            timeout(grace, finished)
        );
        if handed_over.is_err() {
            tracing::info!(
                "could not hand over all partitions in time; this node leads the rest until it ends"
            );
        }
        if finished.is_err() {
            tracing::info!(
                work_items = streams.out(),
                "workers and clients have not finished in time; activities stay leased while their workers reconnect, and waits end with UNAVAILABLE"
            );
        }
        // Again: leaders have changed, and work items were leased and finished.
        node.router.announce_stop().await;
        streams.set_undisturbed(false);
        self.stopping.grace_over.cancel();
        // The controller may have moved leaderships back to this node meanwhile.
        let given_back = timeout(GOAWAY_TIMEOUT, node.hand_over());
        let ((), _) = tokio::join!(self.server.stop(GOAWAY_TIMEOUT), given_back);
    }

    /// Sends GOAWAY on all connections, and returns after `linger`. A worker keeps its connection until it has finished its items, or
    /// until then: it would drop their results if it could not open another one, as when all nodes stop.
    async fn send_clients_away(&self, streams: &WorkerStreams, linger: Duration) {
        let until = tokio::time::Instant::now() + linger;
        let mut kept = self.server.send_away().send_except(streams.connections());
        while !kept.is_empty() && tokio::time::Instant::now() < until {
            tokio::time::sleep(GRACE_POLL).await;
            // A draining stream ends with its last item.
            let open = streams.connections();
            kept.retain(|number, _| open.contains(number));
        }
        drop(kept);
        tokio::time::sleep_until(until).await;
    }
}

fn about(ports: &Ports, data: &DataDir, config: &Config, connecting: Connecting) -> About {
    let hub = config
        .hubs
        .create
        .first()
        .map_or("default", HubName::as_str);
    let endpoint = connecting.endpoint(&ports.grpc.client_host(), ports.grpc.port);
    About {
        connection_string: connecting.connection_string(&endpoint, hub),
        data_dir: (!data.is_ephemeral()).then(|| data.path().to_owned()),
        formed: Arc::default(),
    }
}

/// Returns a callback by which workers that stop responding to pings get no new work items until they respond again.
fn on_responsiveness(streams: WorkerStreams) -> OnResponsiveness {
    Arc::new(move |connection, responsiveness| {
        streams.set_responsive(connection, responsiveness == Responsiveness::Responsive);
    })
}
