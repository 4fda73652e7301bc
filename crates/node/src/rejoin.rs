//! Replaces a data directory whose damage prevents the node from starting or voting. See `docs/internals/cluster.md`.
//!
//! ```text
//! a failed start (damage.rs) ─┬─► the process restarts ─► waits for a member's confirmation (confirmation.rs)
//! damaged log or metadata ────┘   ─► sets its data aside ─► joins as a new node ─► deletes that data once it is rebuilt (jobs.rs)
//! ```
//!
//! The restart ends everything that the old node had begun. The new process opens neither log nor links until it has a new
//! identity, so it cannot vote with lost state.

mod confirmation;
mod damage;
mod health;
mod jobs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use longhaul_cluster::controller::DiskSpace;
use longhaul_cluster::formation::{DamageReport, FormationTransport, Peer, recorded_members};
use longhaul_cluster::meta;
use longhaul_config::Config;

pub(crate) use self::damage::Damage;
pub use self::health::DamageHealth;
pub(crate) use self::jobs::start_jobs;
use crate::data_dir::{DataDir, RejoinRecord};
use crate::files::Files;
use crate::machine::Machine;
use crate::node::NodeSetup;
use crate::readiness::NotReady;
use crate::{full_disk, membership};

/// Pause between two requests for a confirmation.
const ASK_PAUSE: Duration = Duration::from_secs(1);

/// Timeout of such a request, for which a member makes three calls to the meta group and one to each partition.
const ASK_TIMEOUT: Duration = Duration::from_secs(15);

/// How often a node rejoins without finishing a rebuild before it gives up on its disk.
const ATTEMPTS_MAX: u32 = 3;

/// With less free space than either of these, damaged data is deleted before the rebuild has finished. The controller may keep
/// replicas off a disk with less than this share.
const FREE_PERCENT_MIN: u64 = 15;
const FREE_BYTES_MIN: u64 = 256 << 20;

const RESTORE: &str = "the data directory is damaged, and no other node has a copy of its data; move the directory away, and \
                       restore a backup with `longhaul restore`";

/// Handles the error of a start. If it shows damage that other nodes may be able to repair, restarts the process.
pub(crate) fn after_failed_start(
    config: &Config,
    data: &DataDir,
    machine: &Machine,
    error: anyhow::Error,
) -> anyhow::Error {
    let Some(damage) = Damage::behind(&error, data) else {
        return error;
    };
    if Cluster::known_to(config, data).is_none() {
        return error.context(RESTORE);
    }
    machine.on_fault.restart_with(&damage);
    error
}

/// Makes damage to the node's metadata in the store count like damage to its log.
pub(crate) fn watch_metadata(files: &Files, data: &DataDir, machine: &Machine) {
    let (on_fault, directory) = (machine.on_fault.clone(), data.identity().directory);
    files
        .store
        .on_metadata_damage(Box::new(move |file, problem| {
            on_fault.note_damage(Some(Damage::new(directory, file, &problem)));
        }));
}

/// If the directory is known to be damaged, waits until the cluster can do without its data, and makes it that of a new node.
///
/// # Errors
/// The node has no other nodes, its disk keeps failing, or the data cannot be moved.
pub(crate) async fn replace_damaged_data(
    setup: &NodeSetup<'_>,
    data: &mut DataDir,
    calls: Arc<dyn FormationTransport>,
) -> anyhow::Result<()> {
    let (machine, readiness) = (setup.machine, setup.readiness);
    let passed = machine.on_fault.damage_before_restart();
    let passed = passed.filter(|it| it.directory == data.identity().directory);
    let Some(damage) = data.identity_damage().or(passed) else {
        return Ok(());
    };
    let Damage { file, problem, .. } = &damage;
    let Some(cluster) = Cluster::known_to(setup.config, data) else {
        bail!("{RESTORE}: {problem}");
    };
    data.check_movable().with_context(|| problem.clone())?;
    let aside = data.damaged_data();
    let unfinished = aside.record().ok().flatten();
    let unfinished = unfinished.filter(|it| it.rebuilt_at.is_none());
    let attempt = unfinished.map_or(0, |it| it.attempt) + 1;
    ensure!(
        attempt <= ATTEMPTS_MAX,
        "the data directory was damaged again during each of {ATTEMPTS_MAX} rebuilds; replace the disk: {problem}"
    );

    health::set_gauge(&damage, true);
    let members = cluster.confirmation(setup, &damage, &*calls).await;
    let members = members.into_iter();
    let record = RejoinRecord {
        damage: damage.clone(),
        cluster_id: cluster.id,
        members: members
            .map(|it| (it.name.into(), it.address.into()))
            .collect(),
        attempt,
        rebuilt_at: None,
    };
    tracing::warn!(
        node = setup.config.node_name(),
        file,
        aside = %aside.path().display(),
        "the cluster has a quorum without this node; setting the damaged data aside, and joining as a new node"
    );
    let needs_room = is_short_of_space(machine.disk.space(data.path()));
    if needs_room {
        tracing::warn!("deleting the damaged data now, because the rebuild needs its disk space");
    }
    let (fresh, reserve) = (machine.fresh_directory(), data.reserve());
    let set_aside = move || {
        aside.set_aside(&record, fresh)?;
        if needs_room {
            aside.delete()?;
        }
        anyhow::Ok(())
    };
    full_disk::repeat(machine.blocking, &reserve, Some(readiness), set_aside).await?;
    data.begin_anew(fresh);
    readiness.set(Some(NotReady::Starting)).await;
    Ok(())
}

fn is_short_of_space(disk: Option<DiskSpace>) -> bool {
    disk.is_some_and(|it| it.free_bytes < FREE_BYTES_MIN.max(it.bytes / 100 * FREE_PERCENT_MIN))
}

/// The cluster of a damaged node, as far as the node still knows it.
struct Cluster {
    id: [u8; 16],
    /// The addresses of the other nodes; never empty.
    addresses: BTreeSet<Box<str>>,
}

impl Cluster {
    /// Reads the files that are intact. Returns `None` if the node is not a member, or knows no other one.
    fn known_to(config: &Config, data: &DataDir) -> Option<Self> {
        if !config.is_clustered() {
            return None;
        }
        // The record has a checksum, and the identity has none.
        let (id, node, mut others) = match recorded_members(&data.formation_record()) {
            Ok(Some((recorded, nodes))) => (recorded.cluster_id, recorded.node, nodes),
            _ => {
                let known = data.identity().membership?;
                (known.cluster_id, known.node, BTreeMap::new())
            }
        };
        if let Ok(Some(catalog)) = meta::read_checkpoint(data.catalog_file()) {
            let members = catalog.members.present();
            let members = members.map(|(node, it)| (node, it.described.addresses.peers.clone()));
            others = members.collect();
        }
        others.remove(&node);
        let me = config.node_name();
        let listed = membership::peers(config).into_iter();
        let listed = listed.filter(|it| *it.name != *me).map(|it| it.address);
        let addresses = BTreeSet::from_iter(listed.chain(others.into_values()));
        (!addresses.is_empty()).then_some(Self { id, addresses })
    }

    /// Asks one node after the other until one confirms that the replicas can be rebuilt. Returns the other members.
    async fn confirmation(
        &self,
        setup: &NodeSetup<'_>,
        Damage { file, problem, .. }: &Damage,
        calls: &dyn FormationTransport,
    ) -> Vec<Peer> {
        const WAITING: &str = "the node rejoins as a new one once another node confirms that every partition has a quorum and an intact replica without it";
        let node = setup.config.node_name();
        let report = DamageReport {
            cluster_id: self.id,
            name: node.as_str().into(),
            file: file.clone(),
            rejoins_if_removed: setup.config.node.rejoin,
        };
        tracing::error!(
            node,
            file,
            problem,
            "the data directory is damaged; {WAITING}"
        );
        let (readiness, waiting) = (setup.readiness, format!("{problem}; {WAITING}"));
        readiness.set_damaged(waiting.clone()).await;
        let mut reasons = BTreeMap::new();
        loop {
            for address in &self.addresses {
                let asked = calls.confirm_rebuild(address, report.clone());
                let reason = match tokio::time::timeout(ASK_TIMEOUT, asked).await {
                    Ok(Ok(members)) => return members,
                    Ok(Err(failure)) => format!("{address}: {failure}"),
                    Err(_) => format!("{address}: no response in time"),
                };
                if reasons.insert(address, reason.clone()).as_ref() != Some(&reason) {
                    tracing::warn!(file, reason, "waiting for the confirmation");
                    let all = Vec::from_iter(reasons.values().cloned()).join("; ");
                    readiness.set_damaged(format!("{waiting} ({all})")).await;
                }
                tokio::time::sleep(ASK_PAUSE).await;
            }
        }
    }
}
