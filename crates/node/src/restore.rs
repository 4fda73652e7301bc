//! Creates a new cluster of one node from a backup.
//!
//! ```text
//! if_new        whether this node restores at all
//! this file     verify the backup ─► fill the data directory: new cluster, rows, task hubs, keys
//! first_start   whether the node serves its data, or joins another one that has restored the same backup
//! ```
//!
//! The new cluster has its own id and secrets, so that it refuses completion tokens and other nodes of the original
//! cluster. The Raft group of each partition starts with the restored state and this node as its only voter. Other
//! nodes join the running cluster later and get replicas as usual. The ids of task hubs are those of the backup, and so is
//! the number of partitions unless another one is asked for. The new cluster does not know what the original cluster did after
//! the backup, so the two must not serve the same workers and clients at the same time.

pub(crate) mod first_start;
pub mod if_new;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use longhaul_backup as backup;
use longhaul_backup::manifest::{self, EARLIER_ROWS_FORMAT, Manifest, ROWS_FORMAT};
use longhaul_backup::rows::RowReader;
use longhaul_cluster::catalog::{Command, Reply};
use longhaul_cluster::meta::{self, Meta};
use longhaul_config::{Config, Release};
use longhaul_replication::{Applied, NodeId, initial_state};
use longhaul_storage::records::{Position, decode_partition_row, put_partition_row};
use longhaul_storage::repartition::repartition;
use longhaul_storage::rows::{RowBatch, Rows};
use longhaul_storage::{Store, keys};
use longhaul_types::{HubId, HubName, PartitionId, PartitionMap};

use crate::component_configs::{Components, storage_config};
use crate::data_dir::{DataDir, Restoring};
use crate::files::Files;
use crate::leader_ops::LeaderOps;
use crate::machine::Machine;
use crate::membership::{self, Endpoints, MetaParts};
use crate::peer_port::NoPeerPort;

/// Size of the batches in which rows are written.
const BATCH_BYTES: usize = 4 << 20;

/// The directory in which the partitions of a backup are while their rows are divided among another number.
const OLD_PARTITIONS: &str = "old-partitions";

/// A backup that is complete and undamaged.
pub struct Backup {
    /// Its partitions.
    pub map: PartitionMap,
    dir: PathBuf,
    /// Its contents.
    pub manifest: Manifest,
    /// The commands that restore keys, lock-outs and settings of task hubs; `None` in backups of releases before 0.3.
    pub keys_and_settings: Option<Vec<Command>>,
}

impl Backup {
    /// Reads the whole backup in `dir`.
    ///
    /// # Errors
    /// It is incomplete or damaged, or has a later format.
    pub fn verified(dir: &Path) -> anyhow::Result<Self> {
        let read = || {
            let manifest = Manifest::read(dir)?;
            check(dir, &manifest)?;
            let encoded = backup::keys_and_settings::read(dir, &manifest)?;
            let commands = encoded.as_deref().map(longhaul_cluster::decode_commands);
            anyhow::Ok(Self {
                dir: dir.to_owned(),
                map: map_of(dir, &manifest)?,
                manifest,
                keys_and_settings: commands.transpose()?,
            })
        };
        read().with_context(|| dir.display().to_string())
    }
}

/// Restores `backup` into the configured data directory, which must have no data. After an error, it still has none.
/// The new cluster is formed with this number of `partitions`; without one, it gets those of the backup, with their splits.
pub async fn restore(
    backup: &Backup,
    partitions: Option<u32>,
    config: &Config,
    machine: &Machine,
) -> anyhow::Result<()> {
    let manifest = &backup.manifest;
    ensure!(
        manifest.rows_format == EARLIER_ROWS_FORMAT
            || config.node.compatible_with == Release::Current,
        "the backup was taken after the upgrade to release {}, so earlier releases cannot use it; remove node.compatible_with, or restore an older backup",
        manifest.version
    );
    let restoring = Restoring::begin(&config.node.data_dir)?;
    let mut alone = config.clone();
    alone.node.data_dir = restoring.draft();
    alone.cluster.peers.clear();
    alone.cluster.partitions = partitions.unwrap_or(backup.map.first().get().into());
    alone.cluster.replicas = manifest.cluster.replicas;
    match fill(backup, partitions.is_none(), &alone, machine).await {
        Ok(()) => Ok(restoring.finish()?),
        Err(error) => {
            // If this fails too, the next restore removes the rest.
            drop(restoring.abandon());
            Err(error)
        }
    }
}

fn check(dir: &Path, manifest: &Manifest) -> anyhow::Result<()> {
    let format = manifest.rows_format;
    ensure!(
        (EARLIER_ROWS_FORMAT..=ROWS_FORMAT).contains(&format),
        "the backup has rows of format {format}, but this binary reads formats up to {ROWS_FORMAT}; restore it with release {}",
        manifest.version
    );
    match backup::problems(dir, manifest).first() {
        None => Ok(()),
        Some(first) => bail!("the backup is incomplete or damaged: {first}"),
    }
}

/// Returns the partitions of a backup. The newest one knows all splits, and its own row is the first in its file.
fn map_of(dir: &Path, manifest: &Manifest) -> anyhow::Result<PartitionMap> {
    let newest = manifest
        .partitions
        .last()
        .context("the backup has no partition")?;
    let first = RowReader::new(BufReader::new(File::open(dir.join(&newest.file.name))?)).next()?;
    let (_, row) = first
        .filter(|(key, _)| key == keys::PARTITION)
        .context("the row with the partition's metadata is missing")?;
    let map = decode_partition_row(row.into())?.state.map;
    ensure!(
        u32::from(map.count()) == manifest.cluster.partitions,
        "its rows are those of a cluster with {} partitions",
        map.count()
    );
    Ok(map)
}

/// Creates a cluster in an empty directory, with the content of the backup.
async fn fill(
    backup: &Backup,
    keeps_splits: bool,
    config: &Config,
    machine: &Machine,
) -> anyhow::Result<()> {
    let manifest = &backup.manifest;
    let mut data = DataDir::open(&config.node.data_dir, machine.fresh_directory())?;
    let endpoints = Endpoints {
        peers: Box::new(NoPeerPort),
        clients: config.listen.grpc.clone(),
    };
    let mut spec = membership::cluster_spec(config, &*machine.randomness)?;
    let (old, count) = (backup.map.clone(), spec.partitions);
    first_start::name_backup(&mut spec.cluster_id, manifest.fingerprint());
    let (member, port) =
        membership::become_member(config, &mut data, endpoints, spec, machine).await?;
    let files = Files::open(config, &data, &member, machine, None).await?;
    let (from, partitions) = (backup.dir.clone(), manifest.partitions.clone());
    let (store, node) = (files.store.clone(), member.identity.node);
    let (disk, dir) = (
        machine.disk.clone(),
        config.node.data_dir.join(OLD_PARTITIONS),
    );
    let storage = storage_config(config, &machine.memory, 0);
    let imported = files.blocking.run(move || {
        if keeps_splits || old == count.into() {
            return import_all(&*store, &from, &partitions, node);
        }
        let as_backed_up = disk.open_store(
            &dir,
            &longhaul_storage::Config {
                first_partitions: old.count(),
                ..storage
            },
        )?;
        import_all(&*as_backed_up, &from, &partitions, node)?;
        repartition(&*as_backed_up, &old, &*store, count)?;
        drop(as_backed_up);
        Ok(std::fs::remove_dir_all(&dir)?)
    });
    imported.await??;
    data.note_log()?;
    if manifest.rows_format > EARLIER_ROWS_FORMAT {
        data.format_raiser().raise()?;
    }

    let components = Components::of(config, machine);
    let parts = MetaParts {
        log: files.wal.group(meta::GROUP),
        connections: member.connect(port, &components)?,
        hosting: Arc::new(LeaderOps::new(machine, &data)),
    };
    let meta = member.join_meta(&components, &data, parts, machine).await?;
    let catalog = membership::first_catalog(&meta).await?;
    let made = fill_catalog(&meta, backup, keeps_splits).await;
    meta.stop().await;
    drop((catalog, meta, member));
    made?;
    files.close().await
}

fn import_all(
    store: &dyn Store,
    backup: &Path,
    partitions: &[manifest::Partition],
    node: NodeId,
) -> anyhow::Result<()> {
    let first = initial_state(BTreeSet::from([node]));
    for partition in partitions {
        let id = PartitionId(u16::try_from(partition.copy.id)?);
        let rows = store.partition(id)?;
        let path = backup.join(&partition.file.name);
        import(&*rows, &path, id, &first).with_context(|| path.display().to_string())?;
        rows.flush()?;
    }
    Ok(())
}

/// Writes the rows of one file. Replaces their log position and membership with those of a new Raft group.
fn import(rows: &dyn Rows, path: &Path, id: PartitionId, first: &Applied) -> anyhow::Result<()> {
    let mut reader = RowReader::new(BufReader::with_capacity(1 << 20, File::open(path)?));
    let mut batch = RowBatch::default();
    let mut found = false;
    while let Some((key, value)) = reader.next()? {
        if key == keys::PARTITION {
            found = true;
            let mut row = decode_partition_row(Bytes::from(value))?;
            ensure!(
                row.state.id == id,
                "the file has the rows of partition {}",
                row.state.id
            );
            row.applied = first.position.map(|it| Position {
                term: it.term,
                index: it.index,
            });
            row.membership.clone_from(&first.membership);
            batch.put_with(&key, |out| put_partition_row(&row, out));
        } else {
            batch.put(&key, &value);
        }
        if batch.bytes() >= BATCH_BYTES {
            rows.write(std::mem::take(&mut batch))?;
        }
    }
    ensure!(found, "the row with the partition's metadata is missing");
    Ok(rows.write(batch)?)
}

async fn fill_catalog(meta: &Meta, backup: &Backup, keeps_splits: bool) -> anyhow::Result<()> {
    make_hubs(meta, &backup.manifest.hubs).await?;
    for command in backup.keys_and_settings.iter().flatten() {
        decide(meta, command.clone()).await?;
    }
    if keeps_splits && !backup.map.parents().is_empty() {
        decide(meta, Command::RestoreSplits(backup.map.parents().to_vec())).await?;
    }
    Ok(())
}

/// Creates the task hubs with their original ids. The catalog assigns ids in order, so hubs for the missing ids are
/// created as well, and deleted again.
async fn make_hubs(meta: &Meta, hubs: &manifest::Hubs) -> anyhow::Result<()> {
    let being_deleted: BTreeSet<u32> = hubs.doomed.iter().copied().collect();
    for id in 1..=hubs.last_id {
        let listed = hubs.listed.iter().find(|hub| hub.id == id);
        let name = match listed {
            Some(hub) => HubName::parse(&hub.name)?,
            None => spare_name(id, hubs)?,
        };
        let given = decide(meta, Command::CreateHub(name.clone())).await?;
        ensure!(
            given == Reply::Hub(HubId(id)),
            "creating the task hub with id {id} returned {given:?}"
        );
        if listed.is_none() {
            decide(meta, Command::DeleteHub(name)).await?;
            if !being_deleted.contains(&id) {
                decide(meta, Command::ForgetHub(HubId(id))).await?;
            }
        }
    }
    Ok(())
}

/// Returns a name that no task hub of the backup has.
fn spare_name(id: u32, hubs: &manifest::Hubs) -> anyhow::Result<HubName> {
    let mut name = format!("gone-{id}");
    while hubs
        .listed
        .iter()
        .any(|hub| hub.name.eq_ignore_ascii_case(&name))
    {
        name.push('-');
    }
    Ok(HubName::parse(&name)?)
}

async fn decide(meta: &Meta, command: Command) -> anyhow::Result<Reply> {
    match meta.propose(command).await? {
        Reply::Refused(refusal) => Err(refusal.into()),
        reply => Ok(reply),
    }
}
