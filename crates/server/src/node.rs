//! One node: its start in order, and its end in the reverse order.
//!
//! ```text
//! start   ports bound ─► data directory locked ─► probes answer ─► log and state recovered ─► gRPC served ─► ready
//! stop    not ready, GOAWAY ─► no new work items, leaders move ─► workers finish (grace) ─► streams end, no new connections
//!         ─► last checkpoint ─► log closed
//! ```

mod sockets;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use longhaul_dashboard::{Calls, Connecting, LateApi};
use longhaul_frontend::MessageMemory;
use longhaul_partition::{Clock, Randomness, SystemRandomness, WorkerStreams};
use longhaul_proto::admin::v1::{Finding, Severity};
use longhaul_types::HubName;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

pub use self::sockets::Ports;
use self::sockets::{Bound, HttpServers, Served};
use crate::admin;
use crate::auth::{self, Gate, Guard};
use crate::background::Background;
use crate::certificate_watch::CertificateWatch;
use crate::clock::NodeClock;
use crate::config::{Config, Loaded, Origin};
use crate::dashboard::{self, Parts, ServedApi};
use crate::data_dir::{DataDir, Fresh, Reserve, hex};
use crate::external_scaler::{self, ScalerSetup};
use crate::fault::FaultHandler;
use crate::full_disk;
use crate::grpc::{GrpcServer, OnResponsiveness, Responsiveness, Services, Serving, side_routes};
use crate::http::{self, About, Formed, Metrics, Pages};
use crate::hubs::HubRegistry;
use crate::membership::Place;
use crate::memory::Plan;
use crate::readiness::{NotReady, Readiness, ReadinessProbe};
use crate::telemetry::gauges::NodeGauges;
use crate::telemetry::memory::MemoryGauges;
use crate::telemetry::metrics::MetricsPage;
use crate::telemetry::work::{HubNames, WorkGauges};
use crate::tls::ClientTls;
use crate::wiring::{self, Environment, NodeRuntime, ShutdownSignals};

/// [`NodeSetup::linger`] of a node that runs as a process of its own.
pub(crate) const LINGER: Duration = Duration::from_secs(3);
/// How long clients may take to go away after GOAWAY.
const GOAWAY_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the transfer of leadership to other nodes may take.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the last checkpoint may take; without it, the next start only reads more of the log.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long stopping takes after `node.shutdown_grace`, at most.
pub(crate) const STOP_MARGIN: Duration = Duration::from_secs(2);
const _: () = assert!(
    GOAWAY_TIMEOUT.as_millis() + CHECKPOINT_TIMEOUT.as_millis() < STOP_MARGIN.as_millis(),
    "a node ends in time"
);

/// How long a start waits for leaders of its partitions.
const LEADERS_TIMEOUT: Duration = Duration::from_secs(10);

/// How often a stopping node checks whether workers have finished.
const GRACE_POLL: Duration = Duration::from_millis(10);

/// The parameters of [`Node::start`].
pub struct NodeSetup {
    /// The configuration, with valid values.
    pub config: Config,
    /// Where the data is kept.
    pub data: DataPlace,
    /// The source of `cluster.partitions`, if it is configured explicitly. The start then fails if the cluster has
    /// another number of partitions.
    pub partitions_insisted_by: Option<String>,
    /// The source of `cluster.replicas`, if it is configured explicitly. Health then notes if the cluster has another number.
    pub replicas_asked_by: Option<String>,
    /// Whether the node also listens on the port that clients without a connection string use.
    pub plain_grpc: PlainGrpc,
    /// The node's clock.
    pub clock: Arc<dyn Clock>,
    /// Randomness for ids and tokens.
    pub randomness: Arc<dyn Randomness>,
    /// Handles faults of the storage.
    pub on_fault: FaultHandler,
    /// Renders the metrics.
    pub metrics: MetricsPage,
    /// Cancelled when the node is no longer a member of its cluster, also while it starts. It has to stop then.
    pub removed: CancellationToken,
    /// How long a stopping node still accepts connections if the cluster has other nodes, because load balancers keep
    /// sending some until they have noticed that it is not ready. Limited by `node.shutdown_grace`.
    pub linger: Duration,
}

/// Where a node keeps its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataPlace {
    /// In the configured directory.
    Configured,
    /// In a temporary directory, never synced and deleted at the end.
    Ephemeral,
}

/// Whether gRPC is served on the SDKs' default port too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlainGrpc {
    /// On that port, if it is free.
    IfFree,
    /// gRPC is not served on that port.
    Off,
}

impl NodeSetup {
    /// Returns the parameters of a node on this machine with the loaded configuration. It aborts the process after a
    /// storage fault.
    ///
    /// # Errors
    /// The process already has another recorder for metrics.
    pub fn of_machine(
        loaded: &Loaded,
        data: DataPlace,
        plain_grpc: PlainGrpc,
    ) -> anyhow::Result<Self> {
        let source_of = |key| match loaded.origin(key) {
            Origin::Default => None,
            origin => Some(format!("{key} ({origin})")),
        };
        Ok(Self {
            config: loaded.config.clone(),
            data,
            partitions_insisted_by: source_of("cluster.partitions"),
            replicas_asked_by: source_of("cluster.replicas"),
            plain_grpc,
            clock: Arc::new(NodeClock::new()),
            randomness: Arc::new(SystemRandomness::default()),
            on_fault: FaultHandler::abort(),
            metrics: MetricsPage::of_process()?,
            removed: CancellationToken::new(),
            linger: Duration::ZERO,
        })
    }
}

/// A running node.
pub struct Node {
    ports: Ports,
    about: About,
    hubs: Arc<HubRegistry>,
    readiness: Readiness,
    /// Keeps the readiness up to date.
    watching: AbortOnDropHandle<()>,
    stopping: ShutdownSignals,
    grpc: GrpcServer,
    runtime: NodeRuntime,
    background: Background,
    api: ServedApi,
    http: HttpServers,
    shutdown_grace: Duration,
    linger: Duration,
    /// Use changed keys and certificates.
    _keeping_fresh: (AbortOnDropHandle<()>, Option<AbortOnDropHandle<()>>),
    _watching_certificates: AbortOnDropHandle<()>,
    /// Dropped last, because it locks the directory.
    data: DataDir,
}

impl Node {
    /// Starts a node. It serves clients when this returns.
    ///
    /// # Errors
    /// A port is taken, the data directory is refused, or its content cannot be recovered. Nothing runs then.
    pub async fn start(setup: NodeSetup) -> anyhow::Result<Self> {
        let began = Instant::now();
        let config = &setup.config;
        let bound = Bound::bind(config, setup.plain_grpc).await?;
        let ports = bound.ports();
        let tls = ClientTls::load(config).context("listen.tls")?;
        let environment = Environment {
            clock: setup.clock.clone(),
            randomness: setup.randomness.clone(),
            on_fault: setup.on_fault.clone(),
            memory: Plan::of_process(config),
            removed: setup.removed.clone(),
        };
        let certificates = CertificateWatch::load(config)?;
        let watching_certificates = certificates.clone().start(setup.clock.clone());
        let mut data = open_data(&setup, &environment).await?;
        let gate = {
            let mut settings = config.auth.clone();
            settings.anonymous = auth::decide(config, &ports, &data)?;
            Gate::new(settings, setup.clock.clone()).context("auth")?
        };
        let (reporter, health) = tonic_health::server::health_reporter();
        let connecting = Connecting {
            tls: tls.as_ref().map(ClientTls::described),
            needs_sign_in: !gate.lets_everyone_work(),
        };
        let about = about(&ports, &data, config, setup.data, connecting);
        let readiness = Readiness::new(reporter).await;
        let metrics = Metrics {
            page: setup.metrics.clone(),
            gauges: Arc::default(),
        };
        let late = LateApi::default();
        let pages = Pages {
            readiness: readiness.clone(),
            metrics: metrics.clone(),
            about: about.clone(),
            api: late.clone(),
            gate: gate.clone(),
            sign_in: auth::routes(&gate, setup.randomness.clone(), tls.clone()),
        };
        let sign_in = pages.sign_in.clone();
        let Served {
            grpc: reserved,
            peers,
            http,
        } = bound.serve_http(pages, tls.clone());

        let place = Place {
            peers,
            clients: ports.grpc.clone(),
        };
        let runtime =
            NodeRuntime::start(config, &mut data, place, &environment, &readiness).await?;
        check_partitions(&runtime, &setup)?;
        let founding = runtime.founding();
        let formed = about.formed.get_or_init(|| Formed {
            cluster: hex(&founding.cluster_id),
            partitions: founding.partitions.get(),
        });

        let keeping_keys = gate.follow(runtime.catalog.clone(), data.path());
        let hubs = Arc::new(wiring::hubs(config, &runtime).await?);
        let hub_names: HubNames = {
            let hubs = hubs.clone();
            Arc::new(move || hubs.list())
        };
        let messages = MessageMemory::new(environment.memory.messages);
        metrics.gauges.get_or_init(|| {
            let memory = MemoryGauges::register(environment.memory.limit, messages.clone());
            let (partitions, clock) = (runtime.partitions.clone(), environment.clock.clone());
            let work = WorkGauges::register(partitions, clock, hub_names.clone());
            NodeGauges::register(&runtime.partitions, &runtime.wal, data.path(), memory, work)
        });
        let background = Background::start(config, &runtime, &hubs, hub_names, &data, &environment);
        let stopping = ShutdownSignals::default();
        let service = wiring::service(
            config,
            &runtime,
            hubs.clone(),
            &environment,
            messages,
            stopping.clone(),
        )?;
        let findings = {
            let (gate, clock) = (gate.clone(), setup.clock.clone());
            let ignored = ignored_replicas(&runtime, &setup);
            Arc::new(move || {
                let mut findings = gate.findings();
                findings.extend(certificates.findings(&*clock));
                findings.extend(ignored.clone());
                findings
            })
        };
        let (admin, work) = runtime.admin(
            config,
            &data,
            background.recent_stats.clone(),
            findings,
            &environment,
        );
        let api = ServedApi::begin(
            late,
            &Parts {
                config,
                ports: &ports,
                data: (data.path(), setup.data),
                metrics: &metrics,
                runtime: &runtime,
                hubs: hubs.clone(),
                environment: &environment,
                calls: Calls::new(service.clone()),
                gate: &gate,
                connecting,
                admin: admin.clone(),
            },
        );
        let scaler = external_scaler::routes(ScalerSetup {
            work,
            partitions: founding.partitions.get(),
            clock: environment.clock.clone(),
            hubs: Arc::new(wiring::hubs_over_rpc(config, hubs.clone())),
            registry: hubs.clone(),
            stopping: stopping.clone(),
        });
        let routes = http::probes(readiness.clone())
            .merge(admin)
            .merge(scaler)
            .merge(api.routes(&ports.grpc))
            .merge(sign_in);
        let others = side_routes(health, routes)?;
        // A single node leads its partitions after a moment. Clients that connect before would be refused, so it
        // accepts none until then.
        drop(tokio::time::timeout(wiring::RETRY_TIMEOUT, runtime.wait_for_leaders()).await);
        let mut grpc_sockets = Vec::new();
        for reserved in reserved {
            grpc_sockets.extend(reserved.listen()?.sockets);
        }
        let isolated = stopping.isolated.clone();
        let services = Services::new(service, &longhaul_frontend::SERVICES, others);
        let guard = Guard::new(gate.clone(), &wiring::default_hub(config));
        let keeping_certificate = tls
            .as_ref()
            .map(|tls| tls.keep_fresh(move || gate.refresh()));
        let serving = Serving {
            service: move |peer| guard.service(services.clone(), peer),
            tls,
            on_responsiveness: on_responsiveness(runtime.router.worker_streams().clone()),
        };
        let grpc = GrpcServer::start(grpc_sockets, &serving, &config.grpc);
        // Calls are accepted from now on, and retried while their partition has no leader. The start waits for the
        // leaders.
        drop(tokio::time::timeout(LEADERS_TIMEOUT, runtime.wait_for_leaders()).await);
        let mut probe = ReadinessProbe::new(
            readiness.clone(),
            runtime.router.clone(),
            runtime.lacks_room(),
            {
                // Clients that stay connected would wait until this node is back, although other nodes could serve
                // them.
                let clients = grpc.send_away();
                move || {
                    clients.send();
                    isolated.send_replace(());
                }
            },
        );
        let not_ready = probe.settle().await;
        let watching = AbortOnDropHandle::new(tokio::spawn(probe.keep()));
        tracing::info!(
            version = env!("CARGO_PKG_VERSION"),
            grpc = %ports.grpc,
            data = %data.path().display(),
            cluster = formed.cluster,
            partitions = formed.partitions,
            after_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX),
            "{}",
            match not_ready {
                None => "ready".to_owned(),
                Some(why) => format!("started, but not ready: {why}"),
            }
        );
        Ok(Self {
            ports,
            about,
            hubs,
            readiness,
            watching,
            stopping,
            grpc,
            runtime,
            background,
            api,
            http,
            shutdown_grace: config.node.shutdown_grace,
            linger: setup.linger,
            _keeping_fresh: (keeping_keys, keeping_certificate),
            _watching_certificates: watching_certificates,
            data,
        })
    }

    /// Returns the addresses on which the node listens.
    #[must_use]
    pub fn ports(&self) -> &Ports {
        &self.ports
    }

    /// Returns the content of the status page.
    #[must_use]
    pub fn about(&self) -> &About {
        &self.about
    }

    /// Returns the names of the task hubs, without the internal one for batch jobs.
    #[must_use]
    pub fn hubs(&self) -> Vec<HubName> {
        let names = self.hubs.list().into_iter().map(|(_, name)| name);
        names.filter(dashboard::is_shown).collect()
    }

    /// Stops the node. Workers may finish their work items for up to `node.shutdown_grace`, and the rest takes 2 s
    /// at most. Everything that was acknowledged is durable.
    pub async fn stop(self) {
        tracing::info!("stopping");
        self.watching.abort();
        // Wait, so that the probe cannot set the node ready again.
        let _ = self.watching.await;
        self.readiness.set(Some(NotReady::Stopping)).await;
        self.stopping.draining.cancel();
        // The API's own worker returns its work items for other nodes.
        self.api.stop().await;
        let sessions = self.runtime.partitions.worker_streams().clone();
        sessions.drain();
        let has_others = self.runtime.router.has_links();
        let linger = match has_others {
            true => {
                // Some workers end their stream at GOAWAY although they are still running items.
                self.runtime.router.announce_stop().await;
                self.grpc.send_away().send();
                self.linger
            }
            false => Duration::ZERO,
        };
        let finished = async {
            tokio::time::sleep(linger).await;
            while sessions.out() > 0 {
                tokio::time::sleep(GRACE_POLL).await;
            }
            // Other nodes continue the orchestrations meanwhile. Not every SDK repeats a wait that fails.
            if has_others {
                self.grpc.close();
                while !self.stopping.waits.is_empty() {
                    tokio::time::sleep(GRACE_POLL).await;
                }
            }
        };
        // Partitions that other nodes lead by then stay available when this node ends.
        let handed_over = tokio::time::timeout(HANDOVER_TIMEOUT, self.runtime.hand_over());
        let finished = tokio::time::timeout(self.shutdown_grace, finished);
        let (handed_over, finished) = tokio::join!(handed_over, finished);
        if handed_over.is_err() {
            tracing::info!(
                "could not hand over all partitions in time; this node leads the rest until it ends"
            );
        }
        if finished.is_err() {
            tracing::info!(
                work_items = sessions.out(),
                "workers and clients have not finished in time; work items are offered again, and waits end with UNAVAILABLE"
            );
        }
        // Again: leaders have changed, and work items were leased and finished.
        self.runtime.router.announce_stop().await;
        self.stopping.grace_over.cancel();
        // The controller may have moved leaderships back to this node meanwhile.
        let given_back = tokio::time::timeout(GOAWAY_TIMEOUT, self.runtime.hand_over());
        let ((), _) = tokio::join!(self.grpc.stop(GOAWAY_TIMEOUT), given_back);
        self.background.stop().await;
        if tokio::time::timeout(CHECKPOINT_TIMEOUT, self.runtime.stop())
            .await
            .is_err()
        {
            tracing::info!(
                "stopped before the last checkpoint was written; the next start replays the log"
            );
        }
        self.http.stop().await;
        drop(self.data);
        tracing::info!("stopped");
    }
}

async fn open_data(setup: &NodeSetup, environment: &Environment) -> anyhow::Result<DataDir> {
    let fresh = Fresh {
        rejoin: setup.config.node.rejoin,
        ..environment.fresh_directory()
    };
    let (dir, place) = (setup.config.node.data_dir.clone(), setup.data);
    let open = move || {
        Ok(match place {
            DataPlace::Configured => DataDir::open(&dir, fresh)?,
            DataPlace::Ephemeral => DataDir::ephemeral(fresh)?,
        })
    };
    full_disk::repeat(&Reserve::of(&setup.config.node.data_dir), None, open).await
}

/// Returns an error if another number of partitions is configured than the cluster has, because the number never
/// changes.
fn check_partitions(runtime: &NodeRuntime, setup: &NodeSetup) -> anyhow::Result<()> {
    let formed = runtime.founding().partitions.get();
    let asked = setup.config.cluster.partitions;
    match &setup.partitions_insisted_by {
        Some(by) if u32::from(formed) != asked => anyhow::bail!(
            "the cluster was formed with {formed} partitions, but {by} asks for {asked}; the number never changes, so \
             drop the setting or choose another data directory with --data"
        ),
        _ => Ok(()),
    }
}

/// Returns a finding if another number of replicas is configured than the cluster has, and logs it.
fn ignored_replicas(runtime: &NodeRuntime, setup: &NodeSetup) -> Option<Finding> {
    let (formed, asked) = (runtime.founding().replicas, setup.config.cluster.replicas);
    let by = setup
        .replicas_asked_by
        .as_ref()
        .filter(|_| u32::from(formed) != asked)?;
    let what = format!(
        "{by} is {asked}, which is ignored: the cluster was formed with {formed}, and that never changes"
    );
    tracing::warn!("{what}");
    let advice = format!("set it to {formed}, or remove it");
    Some(admin::finding(
        Severity::Note,
        "setting-ignored",
        what,
        advice,
    ))
}

fn about(
    ports: &Ports,
    data: &DataDir,
    config: &Config,
    place: DataPlace,
    connecting: Connecting,
) -> About {
    let hub = config
        .hubs
        .create
        .first()
        .map_or("default", HubName::as_str);
    let endpoint = connecting.endpoint(&ports.grpc.client_host(), ports.grpc.port);
    About {
        connection_string: connecting.connection_string(&endpoint, hub),
        data_dir: match place {
            DataPlace::Configured => Some(PathBuf::from(data.path())),
            DataPlace::Ephemeral => None,
        },
        formed: Arc::default(),
    }
}

/// Returns a callback by which workers that answer no pings get no new work items until they answer again.
fn on_responsiveness(sessions: WorkerStreams) -> OnResponsiveness {
    Arc::new(move |connection, responsiveness| {
        let responsive = responsiveness == Responsiveness::Responsive;
        sessions.set_responsive(connection, responsive);
    })
}
