//! Connects the crates: opens the storage and the log, starts the partitions on them, and creates the SDKs' service.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context, bail, ensure};
use futures::future::join_all;
use longhaul_cluster::catalog::{Catalog, ClusterSpec};
use longhaul_cluster::meta::Meta;
use longhaul_engine::FeatureLevel;
use longhaul_frontend::{
    CompletionContext, Dependencies, Limits, MessageMemory, PayloadLimits, RemoteEncoder,
};
use longhaul_partition::{Clock, Partition, Partitions, Randomness};
use longhaul_peer::{Identity, Links};
use longhaul_replication::{
    Group, GroupConfig, HeartbeatClock, Network, NodeId, RemoteConfig, RolledBack, is_rolled_back,
};
use longhaul_routing::{ClusterSetup, Router, RouterSetup};
use longhaul_storage::{RocksStore, Store};
use longhaul_types::{HubName, Timestamp};
use longhaul_wal::{RealFiles, Wal};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::admin::{self, AdminSetup, ClusterWork, OthersSetup};
use crate::config::Config;
use crate::data_dir::{DataDir, Fresh, Sync};
use crate::descriptors::Shares;
use crate::fault::FaultHandler;
use crate::full_disk;
use crate::grpc::{EndLongCalls, Traced};
use crate::hubs::{Creation, HubRegistry, HubsOverRpc, settings};
use crate::long_calls::LongCalls;
use crate::membership::{self, CatalogDecisions, Member, MetaParts, Place};
use crate::memory::Plan;
use crate::open_waits::OpenWaits;
use crate::proxy_timeouts::ProxyTimeouts;
use crate::readiness::Readiness;
use crate::recent_stats::RecentStats;
use crate::replicas::{LeaderOps, Replicas};
use crate::telemetry::wal::WalMeters;
use crate::upgrade;

/// The key under which the state stores the identity of its node.
const OWNER_FACT: &[u8] = b"owner";

/// Dependencies that are passed to all parts of a node, so that tests can replace them.
#[derive(Clone)]
pub(crate) struct Environment {
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) randomness: Arc<dyn Randomness>,
    pub(crate) on_fault: FaultHandler,
    pub(crate) memory: Plan,
    /// Cancelled when this node is no longer a member of its cluster.
    pub(crate) removed: CancellationToken,
}

impl Environment {
    /// Returns the identity for a new data directory.
    pub(crate) fn fresh_directory(&self) -> Fresh {
        let mut directory = [0; 16];
        self.randomness.fill(&mut directory);
        Fresh {
            directory,
            now: UNIX_EPOCH + self.clock.now().since(Timestamp::EPOCH),
            rejoin: false,
        }
    }
}

/// The log, the state, the catalog and the replicas of a running node, and its links with the other nodes.
pub(crate) struct NodeRuntime {
    node: NodeId,
    pub(crate) partitions: Partitions,
    pub(crate) router: Router,
    pub(crate) meta: Meta,
    pub(crate) catalog: watch::Receiver<Arc<Catalog>>,
    payload_limits: PayloadLimits,
    pub(crate) wal: Arc<Wal>,
    pub(crate) store: Arc<RocksStore>,
    /// Allows the features of this release when all nodes run it.
    _upgrading: AbortOnDropHandle<()>,
    /// Starts and removes replicas when the catalog changes.
    following: AbortOnDropHandle<()>,
    /// Dropped last, because requests of other nodes are handled until then.
    links: Arc<dyn Links>,
}

impl NodeRuntime {
    /// Makes this node a member of its cluster, opens or creates the log and the state in `data`, and starts the
    /// replicas.
    pub(crate) async fn start(
        config: &Config,
        data: &mut DataDir,
        place: Place,
        environment: &Environment,
        readiness: &Readiness,
    ) -> anyhow::Result<Self> {
        admin::restore::first_start::settle(config, data, environment).await?;
        let spec = membership::cluster_spec(config, &*environment.randomness)?;
        let member = membership::become_member(config, data, place, spec, environment).await?;
        let identity = member.identity;
        let (wal, store) = open_files(config, data, identity, environment, readiness).await?;
        // The next step may wait for the cluster, and for free disk space. Probes see which of the two it is.
        let lacks_room = lacks_room(&wal, &store);
        tokio::select! {
            runtime = Self::begin(config, data, member, (wal, store), environment) => runtime,
            never = readiness.keep_starting(lacks_room) => match never {},
        }
    }

    /// Starts the meta group's replica and those of the partitions.
    async fn begin(
        config: &Config,
        data: &mut DataDir,
        mut member: Member,
        (wal, store): (Arc<Wal>, Arc<RocksStore>),
        environment: &Environment,
    ) -> anyhow::Result<Self> {
        let identity = member.identity;
        let recovery = wal.recovery();
        tracing::debug!(?recovery, "write-ahead log opened");
        // The disk was rolled back for all groups, even if only one of them has detected it: none of them may vote.
        for group in wal.groups() {
            ensure!(!is_rolled_back(&wal.group(group))?, RolledBack);
        }
        data.note_log()?;

        let links = member.links(config)?;
        let network = Network::remote(identity.node, links.clone(), remote_config(config));
        let led = LeaderOps::default();
        let meta = member
            .join_meta(
                config,
                data,
                MetaParts {
                    log: wal.group(longhaul_cluster::meta::GROUP),
                    network: network.clone(),
                    links: links.clone(),
                    hosting: Arc::new(led.clone()),
                },
                environment,
            )
            .await?;
        let mut catalog = membership::first_catalog(&meta).await?;
        let founding = catalog.borrow().founding.clone();

        let memory = &environment.memory;
        tracing::debug!(?memory, "divided the memory among caches and buffers");
        if member.among_others {
            environment.clock.wait_for_others();
        }
        let on_fault = environment.on_fault.clone();
        let partitions = Partitions::new(longhaul_partition::Setup {
            count: founding.partitions,
            node: identity.node,
            config: partition_config(config, memory),
            group_config: group_config(config),
            network,
            clock: environment.clock.clone(),
            randomness: environment.randomness.clone(),
            token_key: founding.token_key,
            on_fault: Arc::new({
                let store = store.clone();
                move |partition, cause| {
                    let cause = format_args!("partition {partition}: {cause}");
                    match store.must_reopen() {
                        true => on_fault.restart(&cause),
                        false => on_fault.raise(&cause),
                    }
                }
            }),
        });
        let payload_limits = settings::payload_limits(&catalog);
        let router = Router::new(RouterSetup {
            node: identity.node,
            partitions: partitions.clone(),
            cluster: member.among_others.then(|| ClusterSetup {
                links: links.clone(),
                members: membership::members(&catalog),
                replicas: membership::replicas(&catalog),
                encoder: Arc::new(RemoteEncoder),
            }),
            completions: Arc::new(CompletionContext {
                partitions: partitions.clone(),
                clock: environment.clock.clone(),
                limits: content_limits(config),
                payload_limits: payload_limits.clone(),
            }),
            retry_timeout: RETRY_TIMEOUT,
            randomness: environment.randomness.clone(),
        });
        let instance_memory = bytes(memory.instances);
        let replicas = Replicas {
            node: identity.node,
            partitions: partitions.clone(),
            store: store.clone(),
            wal: wal.clone(),
            outbox_transport: router.outbox_transport(),
            resident_bytes_max: instance_memory / usize::from(founding.partitions.get()),
            absent: Mutex::default(),
            diverged: Mutex::default(),
        };
        led.serve(partitions.clone());
        let upgrading = upgrade::finish_when_possible(
            catalog.clone(),
            data.format_raiser(),
            partitions.downgrade(),
        );
        let newest = membership::placed(&mut catalog).await?;
        replicas.reconcile(&newest).await?;
        let following = tokio::spawn({
            let catalog = catalog.clone();
            async move { replicas.follow(catalog).await }
        });
        Ok(Self {
            node: identity.node,
            partitions,
            router,
            meta,
            catalog,
            payload_limits,
            wal,
            store,
            _upgrading: upgrading,
            following: AbortOnDropHandle::new(following),
            links,
        })
    }

    /// Returns the settings that were fixed when the cluster was formed.
    pub(crate) fn founding(&self) -> ClusterSpec {
        self.catalog.borrow().founding.clone()
    }

    /// Returns a function that tells whether writes wait for free disk space.
    pub(crate) fn lacks_room(&self) -> impl Fn() -> bool + Send + use<> {
        lacks_room(&self.wal, &self.store)
    }

    /// Returns the id of this node.
    pub(crate) fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the routes of the admin API, and access to the work of all nodes.
    pub(crate) fn admin(
        &self,
        config: &Config,
        data: &DataDir,
        course: RecentStats,
        findings: admin::LocalFindings,
        environment: &Environment,
    ) -> (axum::Router, ClusterWork) {
        let router = self.router.clone();
        admin::start(AdminSetup {
            node: self.node,
            cluster: Arc::new(self.meta.clone()),
            leaders: Arc::new(move || router.leaders()),
            partitions: self.partitions.clone(),
            others: Some(OthersSetup {
                links: self.links.clone(),
                members: membership::members(&self.catalog),
            }),
            first_nodes: config
                .cluster
                .peers
                .iter()
                .map(|peer| peer.name.clone())
                .collect(),
            data: data.path().to_owned(),
            course,
            findings,
            clock: environment.clock.clone(),
            randomness: environment.randomness.clone(),
        })
    }

    /// Waits until every partition with a replica on this node has a leader. Earlier calls would have to wait for one.
    pub(crate) async fn wait_for_leaders(&self) {
        for partition in self.partitions.all_hosted() {
            let mut leadership = partition.leadership();
            // If this node is the leader, it accepts calls only after it has applied the entries of earlier terms.
            let elsewhere = |leader: Option<NodeId>| leader.is_some_and(|it| it != self.node);
            let led = leadership.wait_for(|it| it.is_leader || elsewhere(it.leader));
            // An error means that the replica stops. The other partitions may still get a leader.
            let _ = led.await;
        }
    }

    /// Transfers the leadership of partitions to other nodes, as far as their replicas accept it.
    pub(crate) async fn hand_over(&self) {
        let partitions = self.partitions.all_hosted();
        let groups = partitions.iter().map(Partition::group);
        // The meta group transfers its leadership when it stops.
        join_all(groups.map(hand_over)).await;
    }

    /// Finishes the commands in progress, writes a last checkpoint and closes the log.
    pub(crate) async fn stop(self) {
        self.following.abort();
        // Wait, so that the job cannot start a replica after the others have stopped.
        let _ = self.following.await;
        drop(self.router);
        self.partitions.stop().await;
        self.meta.stop().await;
        drop(self.meta);
        drop(self.partitions);
        self.store.end_compactions();
        drop(self.store);
        let Some(wal) = Arc::into_inner(self.wal) else {
            return;
        };
        if let Ok(Err(fault)) = spawn_blocking(move || wal.close()).await {
            // The fault was reported when it happened.
            tracing::debug!(%fault, "the log had failed before it was closed");
        }
    }
}

/// Opens the log and the state, or creates them.
async fn open_files(
    config: &Config,
    data: &DataDir,
    identity: Identity,
    environment: &Environment,
    readiness: &Readiness,
) -> anyhow::Result<(Arc<Wal>, Arc<RocksStore>)> {
    let reserve = data.reserve();
    let opening_wal = {
        let config = wal_config(config, data, environment);
        let identity = longhaul_wal::Identity {
            cluster_id: identity.cluster.0,
            node_id: identity.node.0,
        };
        let open = move || Ok(Wal::open(config.clone(), identity, Arc::new(RealFiles))?);
        full_disk::repeat(&reserve, Some(readiness), open)
    };
    let opening_store = {
        let (dir, has_log) = (data.state_dir(), data.identity().has_log);
        let storage = storage_config(config, &environment.memory);
        let open = move || {
            let store = RocksStore::open(&dir, &storage)?;
            check_owner(&store, &identity, has_log)
                .with_context(|| format!("the state in {}", dir.display()))?;
            anyhow::Ok(store)
        };
        full_disk::repeat(&reserve, Some(readiness), open)
    };
    // In parallel, because they read different files.
    let (wal, store) = tokio::join!(opening_wal, opening_store);
    Ok((Arc::new(wal?), Arc::new(store?)))
}

/// Returns a function that tells whether writes wait for free disk space.
fn lacks_room(wal: &Arc<Wal>, store: &Arc<RocksStore>) -> impl Fn() -> bool + Send + use<> {
    let (wal, store) = (wal.clone(), store.clone());
    move || wal.lacks_room() || store.lacks_room()
}

/// Transfers the leadership of a group to the first other voter that accepts it. Does nothing if this node is not the
/// leader.
async fn hand_over(group: &Group) {
    let this_node = group.node();
    if group.leadership().borrow().leader != Some(this_node) {
        return;
    }
    for voter in group.membership().voters {
        if voter != this_node && group.transfer_leader(voter).await.is_ok() {
            return;
        }
    }
}

/// How long a call is retried while its partition has no leader.
pub(crate) const RETRY_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the timing of every Raft group.
pub(crate) fn group_config(config: &Config) -> GroupConfig {
    // The failure detector finds silent nodes for all groups at once. The timeouts of a group only have to detect that
    // a single replica has failed, and must be long enough that the leader's lease survives a late heartbeat.
    let silence_max = config.cluster.election_timeout;
    GroupConfig {
        heartbeat_interval: silence_max,
        election_timeout_min: silence_max * 5 / 2,
        election_timeout_max: silence_max * 3,
        quorum_loss_probe_interval: silence_max * 6,
        ..GroupConfig::default()
    }
}

/// Returns the timing of the heartbeats between nodes.
fn remote_config(config: &Config) -> RemoteConfig {
    RemoteConfig {
        beat: config.cluster.election_timeout / 5,
        beat_clock: HeartbeatClock::System,
        ..RemoteConfig::default()
    }
}

fn partition_config(config: &Config, memory: &Plan) -> longhaul_partition::Config {
    let usual = longhaul_partition::Config::default();
    longhaul_partition::Config {
        unwritten_bytes_max: memory.unwritten,
        queue_bytes_max: bytes(memory.messages).min(usual.queue_bytes_max),
        checkpoint_interval: config.storage.checkpoint_interval,
        turn_lease_max: config.work_items.orchestration_lease_max,
        turn_patience: config.work_items.orchestration_patience,
        // Raised when the catalog says that all nodes support a later one.
        level: FeatureLevel::V0_2,
        activity_lease_max: config.work_items.activity_lease_max,
        entity_lease_max: config.work_items.entity_lease_max,
        history_events_max: config.limits.history_events.into(),
        history_bytes_max: config.limits.history_bytes.0,
        pending_events_max: count(config.limits.pending_events),
        early_turns: config.work_items.early_turns,
        park_after: config.work_items.park_after,
        park_retry: config.work_items.park_retry,
        ..usual
    }
}

pub(crate) fn wal_config(
    config: &Config,
    data: &DataDir,
    environment: &Environment,
) -> longhaul_wal::Config {
    let on_fault = environment.on_fault.clone();
    longhaul_wal::Config {
        segment_bytes: config.wal.segment_size.0,
        batch_bytes: config.wal.batch_size.0,
        cache_bytes: environment.memory.log_cache,
        prewrite: config.wal.prewrite,
        sync: data.sync() == Sync::Always,
        must_exist: data.identity().has_log,
        hooks: longhaul_wal::Hooks {
            on_fault: Arc::new(move |fault| {
                on_fault.raise(&format_args!("write-ahead log: {fault}"))
            }),
            observer: Arc::new(WalMeters::register()),
            ..longhaul_wal::Hooks::default()
        },
        ..longhaul_wal::Config::new(data.wal_dir())
    }
}

pub(crate) fn storage_config(config: &Config, memory: &Plan) -> longhaul_storage::Config {
    longhaul_storage::Config {
        block_cache_bytes: bytes(memory.block_cache),
        write_buffers_bytes: bytes(memory.write_buffers),
        partition_write_buffer_bytes: bytes(memory.partition_write_buffer),
        background_jobs: u16::try_from(config.storage.background_jobs).unwrap_or(u16::MAX),
        open_files_max: Shares::of_process().database_files,
    }
}

/// Stores the node's identity in a new state. Returns an error if the state belongs to another node, or is missing
/// although the node has a log.
pub(crate) fn check_owner(
    store: &RocksStore,
    identity: &Identity,
    has_log: bool,
) -> anyhow::Result<()> {
    let ours = [
        identity.cluster.0.as_slice(),
        &identity.node.0.to_be_bytes(),
    ]
    .concat();
    match store.node_fact(OWNER_FACT)? {
        Some(owner) if owner == ours => Ok(()),
        Some(_) => {
            bail!("belongs to another node; never combine files from several data directories")
        }
        None if has_log => bail!(
            "is missing, though this directory was used before; the log alone does not hold everything, so restore \
             the whole directory from a copy, or empty it and let the node join as a new one"
        ),
        None => Ok(store.put_node_fact(OWNER_FACT, &ours)?),
    }
}

/// Creates the registry of task hubs, and the hubs that are configured in `hubs.create`.
pub(crate) async fn hubs(config: &Config, runtime: &NodeRuntime) -> anyhow::Result<HubRegistry> {
    let creation = match config.hubs.dynamic {
        true => Creation::OnFirstUse,
        false => Creation::Explicit,
    };
    let decisions = CatalogDecisions::new(runtime.meta.clone(), runtime.catalog.clone());
    let hubs = HubRegistry::follow(Arc::new(decisions), creation, config.retention.clone());
    for name in &config.hubs.create {
        hubs.create(name).await?;
    }
    Ok(hubs)
}

/// Returns the limits for the content of calls and completions.
fn content_limits(config: &Config) -> Limits {
    let limits = &config.limits;
    Limits {
        payload_bytes: limits.payload.as_usize(),
        name_bytes: limits.name.as_usize(),
        version_bytes: limits.version.as_usize(),
        tags: count(limits.tags),
        tag_key_bytes: limits.tag_key.as_usize(),
        tag_value_bytes: limits.tag_value.as_usize(),
        tags_bytes: limits.tags_bytes.as_usize(),
        actions: count(limits.actions),
    }
}

fn bytes(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

fn count(count: u32) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

/// Returns the task hubs for the calls of clients.
pub(crate) fn hubs_over_rpc(config: &Config, registry: Arc<HubRegistry>) -> HubsOverRpc {
    HubsOverRpc {
        registry,
        managed: config.hubs.manage_over_rpc,
    }
}

/// Signals that end long calls such as worker streams: the two steps of a shutdown, and the loss of the cluster.
#[derive(Debug, Clone, Default)]
pub(crate) struct ShutdownSignals {
    /// Cancelled when the shutdown begins. Workers get no new work items from then on.
    pub(crate) draining: CancellationToken,
    /// Cancelled when the time for workers to finish their work items is over.
    pub(crate) grace_over: CancellationToken,
    /// Notified when the node has lost contact with the rest of its cluster.
    pub(crate) isolated: Arc<watch::Sender<()>>,
    /// The calls that wait for an instance. If the cluster has other nodes, they get their response before the node ends.
    pub(crate) waits: OpenWaits,
}

/// Creates the gRPC service for SDKs.
pub(crate) fn service(
    config: &Config,
    runtime: &NodeRuntime,
    hubs: Arc<HubRegistry>,
    environment: &Environment,
    memory: Arc<MessageMemory>,
    stopping: ShutdownSignals,
) -> anyhow::Result<Traced<EndLongCalls<longhaul_frontend::Server>>> {
    let frontend = longhaul_frontend::Config {
        default_hub: default_hub(config),
        limits: content_limits(config),
        message_bytes_max: config.limits.message.as_usize(),
        work_items_per_stream: config.limits.work_items_per_stream,
        closed_stream_grace: config.work_items.closed_stream_grace,
        work_item_bytes_max: config.work_items.message_max.as_u32(),
        ..longhaul_frontend::Config::default()
    };
    frontend.validate()?;
    let router = &runtime.router;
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
        clock: environment.clock.clone(),
        randomness: environment.randomness.clone(),
        draining: stopping.draining,
        memory,
        payload_limits: runtime.payload_limits.clone(),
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

#[cfg(test)]
mod tests {
    use super::*;

    /// The defaults in the configuration are written a second time in the crates that use them.
    #[test]
    fn configured_defaults_equal_those_of_the_crates() {
        let config = Config::server();
        assert_eq!(content_limits(&config), Limits::default());
        let partitions = partition_config(&config, &Plan::of_process(&config));
        let default = longhaul_partition::Config::default();
        assert_eq!(partitions.pending_events_max, default.pending_events_max);
        assert_eq!(partitions.history_events_max, default.history_events_max);
        assert_eq!(partitions.history_bytes_max, default.history_bytes_max);
        let frontend = longhaul_frontend::Config::default();
        assert_eq!(config.limits.message.as_usize(), frontend.message_bytes_max);
        assert_eq!(
            config.limits.work_items_per_stream,
            frontend.work_items_per_stream
        );
        assert_eq!(
            config.work_items.message_max.as_u32(),
            frontend.work_item_bytes_max
        );
    }

    #[test]
    fn each_limit_reaches_its_setting() {
        let mut config = Config::server();
        let limits = &mut config.limits;
        let bytes = crate::config::ByteCount;
        (limits.payload, limits.name, limits.version) = (bytes(1), bytes(2), bytes(3));
        (limits.tag_key, limits.tag_value, limits.tags_bytes) = (bytes(4), bytes(5), bytes(6));
        (limits.tags, limits.actions) = (7, 8);
        (limits.pending_events, limits.history_events) = (9, 10);
        limits.history_bytes = bytes(11);
        let expected = Limits {
            payload_bytes: 1,
            name_bytes: 2,
            version_bytes: 3,
            tag_key_bytes: 4,
            tag_value_bytes: 5,
            tags_bytes: 6,
            tags: 7,
            actions: 8,
        };
        assert_eq!(content_limits(&config), expected);
        let partitions = partition_config(&config, &Plan::of_process(&config));
        assert_eq!(partitions.pending_events_max, 9);
        assert_eq!(partitions.history_events_max, 10);
        assert_eq!(partitions.history_bytes_max, 11);
    }
}
