//! A member of a cluster: its catalog, its replicas of partitions, and its links with the other nodes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use futures::future::BoxFuture;
use futures::future::join_all;
use longhaul_cluster::catalog::{Catalog, ClusterSpec};
use longhaul_cluster::durable_file::DurableFile;
use longhaul_cluster::meta::Meta;
use longhaul_config::Config;
use longhaul_frontend::{MessageMemory, PayloadLimits};
use longhaul_partition::{Partition, Partitions};
use longhaul_peer::Links;
use longhaul_replication::{Group, GroupConfig, Network, NodeId, RolledBack, is_rolled_back};
use longhaul_routing::{ClusterSetup, Router, RouterSetup};
use longhaul_wal::Wal;
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};
use tokio_util::task::AbortOnDropHandle;

use crate::background::Background;
use crate::backup::ContinuousBackup;
use crate::component_configs::{Components, RETRY_TIMEOUT, election_wait};
use crate::damage::DamagedReplicas;
use crate::data_dir::DataDir;
use crate::files::Files;
use crate::full_disk::recovery;
use crate::gauges::{MemoryGauges, MetricLabels, NodeGauges, WorkGauges};
use crate::hubs::{
    CONFIRMATION_TIMEOUT, Creation, HubError, HubRegistry, hold_policy, payload_limits, task_queues,
};
use crate::leader_ops::LeaderOps;
use crate::machine::Machine;
use crate::membership::{self, CatalogDecisions, Connections, Endpoints, Member, MetaParts};
use crate::readiness::Readiness;
use crate::rejoin::{self, DamageHealth};
use crate::replicas::Replicas;
use crate::restore::first_start;
use crate::scrub::Scrubs;
use crate::seal::KnownSeal;
use crate::second_cluster::SecondCluster;
use crate::storage_health::StorageHealth;
use crate::stored_leases;
use crate::strangers::Strangers;
use crate::upgrade::{conversion, finalization, tenants};

/// How long the start waits for other nodes, to create the configured task hubs.
const HUBS_TIMEOUT: Duration = Duration::from_secs(15);

/// How long a node that stops tries to upload the end of its logs.
const LAST_UPLOAD_TIMEOUT: Duration = Duration::from_millis(400);

/// The parameters of [`Node::start`].
pub struct NodeSetup<'a> {
    /// The configuration, with valid values.
    pub config: &'a Config,
    /// Whether the operator has set any key of `[retention]`.
    pub sets_retention: bool,
    /// The disk, the clock, randomness and memory.
    pub machine: &'a Machine,
    /// The settings of the components.
    pub components: Components,
    /// Shows what the start waits for.
    pub readiness: &'a Readiness,
}

/// A running node. It serves other nodes, but no clients.
pub struct Node {
    id: NodeId,
    /// Its replicas.
    pub partitions: Partitions,
    /// Reaches the leader of each partition.
    pub router: Router,
    /// Its replica of the meta group.
    pub meta: Meta,
    /// Its copy of the catalog.
    pub catalog: watch::Receiver<Arc<Catalog>>,
    /// The task hubs.
    pub hubs: Arc<HubRegistry>,
    /// The labels of its metrics.
    pub labels: MetricLabels,
    /// The task hubs with a limit for payloads of their own.
    pub payload_limits: PayloadLimits,
    /// Memory for the messages of all calls.
    pub messages: Arc<MessageMemory>,
    /// The machine that it runs on.
    pub machine: Machine,
    /// The listed nodes that serve another cluster.
    pub second_cluster: SecondCluster,
    /// Whether compaction and retention keep up.
    pub storage_health: StorageHealth,
    /// The damage that this node and others have found in their data directories.
    pub damage_health: DamageHealth,
    /// When its files were last verified.
    pub scrubs: Scrubs,
    /// Whether the cluster accepts changes.
    pub seal: KnownSeal,
    /// Finds members that have lost their data, or belong to another cluster now.
    pub strangers: Strangers,
    /// Its part of the continuous backup, if there is one.
    pub backup: Option<ContinuousBackup>,
    pub(crate) files: Files,
    leases_file: DurableFile,
    background: Background,
    led: LeaderOps,
    /// Allows the features of this release when all nodes run it.
    _upgrading: AbortOnDropHandle<()>,
    /// Starts and removes replicas when the catalog changes.
    following: AbortOnDropHandle<()>,
    /// Its links with the other nodes. Dropped last, because their requests are handled until then.
    pub links: Arc<dyn Links>,
}

impl Node {
    /// Makes this node a member of its cluster, opens or creates the log and the state in `data`, and starts the
    /// replicas. If the directory is damaged, a member of a cluster [rejoins](rejoin) as a new node.
    ///
    /// # Errors
    /// The cluster rejects this node, or the content of the directory cannot be recovered.
    #[inline(never)]
    pub fn start<'a>(
        setup: NodeSetup<'a>,
        data: &'a mut DataDir,
        endpoints: Endpoints,
    ) -> BoxFuture<'a, anyhow::Result<Self>> {
        Box::pin(async move {
            let (config, machine) = (setup.config, setup.machine);
            let calls = endpoints.peers.calls();
            rejoin::replace_damaged_data(&setup, data, calls).await?;
            data.check_volumes()?;
            let started = Self::start_member(setup, &mut *data, endpoints).await;
            started.map_err(|error| rejoin::after_failed_start(config, data, machine, error))
        })
    }

    /// Starts the node with the data that the directory has.
    #[inline(never)]
    fn start_member<'a>(
        setup: NodeSetup<'a>,
        data: &'a mut DataDir,
        endpoints: Endpoints,
    ) -> BoxFuture<'a, anyhow::Result<Self>> {
        Box::pin(async move {
            let NodeSetup {
                config,
                machine,
                readiness,
                ..
            } = setup;
            first_start::settle(config, data, machine).await?;
            let spec = membership::cluster_spec(config, &*machine.randomness)?;
            let (member, port) =
                membership::become_member(config, data, endpoints, spec, machine).await?;
            let connections = member.connect(port, &setup.components)?;
            conversion::convert(data, &member, &*connections.links).await?;
            finalization::note_release(config, data)?;
            let files = Files::open(config, data, &member, machine, Some(readiness)).await?;
            recovery::prepare(&files, data.state_dir(), machine);
            rejoin::watch_metadata(&files, data, machine);
            check_log(&files.wal)?;
            data.note_log()?;
            // The next step may wait for the cluster, and for free disk space. Probes see which of the two it is.
            tokio::select! {
                node = Self::start_groups(&setup, data, member, files.clone(), connections) => node,
                never = readiness.report_while_starting(|| files.lacks_room()) => match never {},
            }
        })
    }

    /// Starts the meta group's replica and those of the partitions.
    async fn start_groups(
        setup: &NodeSetup<'_>,
        data: &DataDir,
        member: Member,
        files: Files,
        connections: Connections,
    ) -> anyhow::Result<Self> {
        let NodeSetup {
            config,
            machine,
            components,
            ..
        } = setup;
        let (id, led) = (member.identity.node, LeaderOps::new(machine, data));
        let parts = MetaParts {
            log: files.wal.group(longhaul_cluster::meta::GROUP),
            connections: connections.clone(),
            hosting: Arc::new(led.clone()),
        };
        let meta = member.join_meta(components, data, parts, machine).await?;
        let Connections { links, network } = connections;
        let mut catalog =
            conversion::unless_older(&*links, membership::first_catalog(&meta)).await??;

        if member.among_others {
            machine.clock.wait_for_others();
        }
        let damaged = DamagedReplicas::of(&*files.store);
        let partitions = setup.partitions(id, &catalog.borrow().spec, network.clone(), &damaged);
        let pending = stored_leases::restore(&data.leases_file(), partitions.worker_streams());
        let payload_limits = payload_limits::follow(&catalog, &partitions);
        let protocol = (components.worker_protocol)(&partitions, &payload_limits);
        let router = Router::new(RouterSetup {
            node: id,
            partitions: partitions.clone(),
            cluster: member.among_others.then(|| ClusterSetup {
                links: links.clone(),
                members: membership::members(&catalog),
                replicas: membership::replicas(&catalog),
                election_wait: election_wait(config),
                encoder: protocol.encoder,
            }),
            completions: protocol.completions,
            retry_timeout: RETRY_TIMEOUT,
            randomness: machine.randomness.clone(),
        });
        task_queues::follow(&catalog, partitions.task_queues());
        let (confirm_catalog, newest) = oneshot::channel();
        let knows_holds = setup.follow_hold_policy(&catalog, newest, &partitions);
        partitions
            .task_queues()
            .set_transport((components.limiter_transport)(&router));
        led.serve(partitions.clone(), &files.store);
        network.probe_awaited(router.awaited_nodes());
        let upgrading = AbortOnDropHandle::new(tokio::spawn(finalization::run(
            catalog.clone(),
            data.format_raiser(),
            partitions.downgrade(),
            machine.blocking,
        )));

        let replicas = setup.replicas(id, &router, &files, &damaged);
        replicas
            .reconcile(&*membership::placed(&mut catalog).await?)
            .await?;
        let following = AbortOnDropHandle::new(tokio::spawn(replicas.follow(catalog.clone())));
        let decisions = CatalogDecisions::new(meta.clone(), catalog.clone());
        let hubs = hubs(config, &member, decisions.clone()).await?;
        // Without a majority of the meta group, the node uses the catalog on its disk.
        let newest = tokio::time::timeout(CONFIRMATION_TIMEOUT, meta.read()).await;
        let newest = newest.ok().and_then(Result::ok);
        drop(confirm_catalog.send(newest.clone()));
        if let Some(newest) = newest {
            task_queues::catch_up(&newest, partitions.task_queues()).await;
        }
        drop(knows_holds.await);
        let seal = KnownSeal::new(&partitions);
        meta.reject_by({
            let seal = seal.clone();
            move |command| seal.rejection(command)
        });
        let hubs = Arc::new(hubs);
        let listed = hubs.clone();
        let names_max = config.telemetry.orchestration_names_max;
        let mut node = Self {
            id,
            seal,
            hubs,
            labels: MetricLabels::new(Box::new(move || listed.list()), names_max),
            partitions,
            router,
            meta,
            catalog,
            payload_limits,
            messages: MessageMemory::new(machine.memory.messages),
            machine: (*machine).clone(),
            storage_health: StorageHealth::new(&files, damaged),
            damage_health: DamageHealth::default(),
            scrubs: Scrubs::default(),
            files,
            leases_file: data.leases_file(),
            second_cluster: SecondCluster::default(),
            strangers: Strangers(member.calls.clone()),
            backup: None,
            background: Background::default(),
            led,
            _upgrading: upgrading,
            following,
            links,
        };
        node.background = Background::start(config, &node, data, member.calls.clone());
        let sending = tokio::spawn(node.router.clone().send_again(pending));
        node.background.add(AbortOnDropHandle::new(sending));
        let repairing = rejoin::start_jobs(&node, data, &member.formation);
        node.background.add(repairing);
        let recording = node.hubs.clone().record_retention(id, setup.sets_retention);
        node.background
            .add(AbortOnDropHandle::new(tokio::spawn(recording)));
        node.background
            .add(AbortOnDropHandle::new(tokio::spawn(tenants::rewrite(
                Arc::new(decisions),
            ))));
        if let Some(bucket) = &components.bucket {
            let (backup, jobs) = ContinuousBackup::start(config, bucket, &node, data);
            node.background.add(jobs);
            node.led.use_backup(backup.clone());
            node.backup = Some(backup);
        }
        Ok(node)
    }

    /// Registers the gauges of this node, whose data is in `data`.
    #[must_use]
    pub fn gauges(&self, data: &DataDir) -> NodeGauges {
        let memory = MemoryGauges::register(
            self.machine.memory.limit,
            self.messages.clone(),
            self.partitions.memory().clone(),
        );
        let work = WorkGauges::register(
            self.partitions.clone(),
            self.machine.clock.clone(),
            self.labels.clone(),
        );
        NodeGauges::register(
            &self.partitions,
            &self.files.wal,
            data.path(),
            memory,
            work,
            self.storage_health.clone(),
        )
    }

    /// Returns the nodes of the cluster, and every change of them.
    #[must_use]
    pub fn members(&self) -> watch::Receiver<BTreeSet<NodeId>> {
        membership::members(&self.catalog)
    }

    /// Returns the settings that were fixed when the cluster was formed.
    pub fn spec(&self) -> ClusterSpec {
        self.catalog.borrow().spec.clone()
    }

    /// Returns a function that tells whether writes wait for free disk space.
    pub fn lacks_room(&self) -> impl Fn() -> bool + Send + use<> {
        let files = self.files.clone();
        move || files.lacks_room()
    }

    /// Returns the id of this node.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Waits until every partition with a replica on this node has a leader. Earlier calls would have to wait for one.
    pub async fn wait_for_leaders(&self) {
        for partition in self.partitions.all_hosted() {
            let mut leadership = partition.leadership();
            // If this node is the leader, it accepts calls only after it has applied the entries of earlier terms.
            let elsewhere = |leader: Option<NodeId>| leader.is_some_and(|it| it != self.id);
            let led = leadership.wait_for(|it| it.is_leader || elsewhere(it.leader));
            // An error means that the replica stops. The other partitions may still get a leader.
            let _ = led.await;
        }
    }

    /// Transfers the leadership of partitions to other nodes, as far as their replicas accept it, because this one stops.
    pub async fn hand_over(&self) {
        self.led.announce_stop();
        let partitions = self.partitions.all_hosted();
        if partitions
            .iter()
            .any(|it| it.leadership().borrow().is_leader)
        {
            self.led.upload_log(LAST_UPLOAD_TIMEOUT).await;
        }
        let groups = partitions.iter().map(Partition::group);
        // The meta group transfers its leadership when it stops.
        join_all(groups.map(hand_over)).await;
    }

    /// Waits until the log and the state are closed, so that they can be opened again. That is after [`Node::stop`], when the
    /// last task that refers to a part of the node has ended.
    pub fn closed(&self) -> impl Future<Output = ()> + use<> {
        self.files.closed()
    }

    /// Stores the leases of workers, finishes the commands in progress, writes a last checkpoint and closes the log.
    pub async fn stop(self) {
        stored_leases::store(&self.leases_file, &self.router);
        self.led.upload_log(LAST_UPLOAD_TIMEOUT).await;
        self.background.stop().await;
        self.following.abort();
        // Wait, so that the job cannot start a replica after the others have stopped.
        let _ = self.following.await;
        drop(self.router);
        self.partitions.stop().await;
        self.meta.stop().await;
        drop((self.meta, self.hubs, self.led));
        drop(self.partitions);
        if let Err(fault) = self.files.close().await {
            // The fault was reported when it happened.
            tracing::debug!(%fault, "the log had failed before it was closed");
        }
    }
}

impl NodeSetup<'_> {
    /// Creates the set of partitions, without replicas.
    fn partitions(
        &self,
        node: NodeId,
        spec: &ClusterSpec,
        network: Network,
        damaged: &DamagedReplicas,
    ) -> Partitions {
        let machine = self.machine;
        tracing::debug!(memory = ?machine.memory, "divided the memory among caches and buffers");
        let (on_fault, damaged) = (machine.on_fault.clone(), damaged.clone());
        Partitions::new(longhaul_partition::Setup {
            count: spec.partitions,
            node,
            config: self.components.partition.clone(),
            group_config: GroupConfig {
                has_backup: self.components.bucket.is_some(),
                ..self.components.group.clone()
            },
            network,
            clock: machine.clock.clone(),
            randomness: machine.randomness.clone(),
            token_key: spec.token_key,
            on_fault: Arc::new(move |partition, cause| {
                let cause = format!("partition {partition}: {cause}");
                if longhaul_storage::says_damaged(&cause) {
                    damaged.fail(partition, &cause);
                } else {
                    on_fault.raise(&cause);
                }
            }),
        })
    }

    /// Must be called before any replica starts. See [`hold_policy::follow`].
    fn follow_hold_policy(
        &self,
        catalog: &watch::Receiver<Arc<Catalog>>,
        newest: oneshot::Receiver<Option<Arc<Catalog>>>,
        partitions: &Partitions,
    ) -> oneshot::Receiver<()> {
        let partitions = partitions.downgrade();
        hold_policy::follow(
            catalog.clone(),
            async move { newest.await.ok().flatten() },
            self.config.hubs.on_code_mismatch,
            move |policy| {
                if let Some(partitions) = partitions.upgrade() {
                    partitions.set_hold_policy(policy);
                }
            },
        )
    }

    fn replicas(
        &self,
        node: NodeId,
        router: &Router,
        files: &Files,
        damaged: &DamagedReplicas,
    ) -> Replicas {
        let partitions = router.partitions().clone();
        let space = self.machine.disk.space(&self.config.node.data_dir);
        Replicas {
            node,
            disk_bytes: space.map_or(0, |it| it.bytes),
            files: files.clone(),
            outbox_transport: (self.components.outbox_transport)(router),
            memory: self.machine.memory,
            partitions,
            absent: Mutex::default(),
            diverged: Mutex::default(),
            damaged: damaged.clone(),
            on_fault: self.machine.on_fault.clone(),
        }
    }
}

/// Rejects a log that was rolled back. That has happened to all groups, even if only one of them has detected it, so none
/// of them may vote.
fn check_log(wal: &Wal) -> anyhow::Result<()> {
    tracing::debug!(recovery = ?wal.recovery(), "write-ahead log opened");
    for group in wal.groups() {
        ensure!(!is_rolled_back(&wal.group(group))?, RolledBack);
    }
    Ok(())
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

/// Creates the registry of task hubs, and the hubs that are configured in `hubs.create`.
async fn hubs(
    config: &Config,
    member: &Member,
    decisions: CatalogDecisions,
) -> Result<HubRegistry, HubError> {
    let creation = match config.hubs.dynamic {
        true => Creation::OnFirstUse,
        false => Creation::Explicit,
    };
    let hubs = HubRegistry::follow(Arc::new(decisions), creation, &config.retention);
    let limit = match member.among_others {
        true => HUBS_TIMEOUT,
        false => Duration::MAX,
    };
    hubs.create_configured(&config.hubs.create, limit).await?;
    Ok(hubs)
}
