//! Restores a backup in a directory.

use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use longhaul_backup as backup;
use longhaul_backup::manifest::{self, Manifest, OLDEST_ROWS_FORMAT, ROWS_FORMAT};
use longhaul_backup::rows::RowReader;
use longhaul_config::Config;
use longhaul_storage::records::decode_partition_row;
use longhaul_storage::rows::{RowBatch, Rows};
use longhaul_storage::{Store, keys};
use longhaul_types::{PartitionId, PartitionMap};

use super::{Contents, NewCluster, RowsAt, check_release};
use crate::data_dir::Restoring;
use crate::machine::Machine;

/// Size of the batches in which rows are written.
const BATCH_BYTES: usize = 4 << 20;

/// A backup that is complete and undamaged.
pub struct Backup {
    dir: PathBuf,
    /// Its manifest.
    pub manifest: Manifest,
    /// Its contents.
    pub contents: Contents,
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
                contents: Contents {
                    map: map_of(dir, &manifest)?,
                    hubs: manifest.hubs.clone(),
                    keys_and_settings: commands.transpose()?,
                    replicas: manifest.cluster.replicas,
                    rows_format: manifest.rows_format,
                    fingerprint: manifest.fingerprint(),
                },
                manifest,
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
    check_release(backup.contents.formats(), config)?;
    let new = NewCluster {
        id: backup.contents.new_cluster_id(machine),
        contents: &backup.contents,
        rows: RowsAt::Files(backup.dir.clone(), backup.manifest.partitions.clone()),
        partitions,
        predecessor: None,
    };
    new.create(Restoring::begin(&config.node.data_dir)?, config, machine)
        .await
}

fn check(dir: &Path, manifest: &Manifest) -> anyhow::Result<()> {
    let format = manifest.rows_format;
    ensure!(
        (OLDEST_ROWS_FORMAT..=ROWS_FORMAT).contains(&format),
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

/// Writes the rows of all files.
pub(super) fn import_all(
    store: &dyn Store,
    backup: &Path,
    partitions: &[manifest::Partition],
) -> anyhow::Result<()> {
    for partition in partitions {
        let rows = store.partition(PartitionId(u16::try_from(partition.copy.id)?))?;
        let path = backup.join(&partition.file.name);
        import(&*rows, &path).with_context(|| path.display().to_string())?;
    }
    Ok(())
}

fn import(rows: &dyn Rows, path: &Path) -> anyhow::Result<()> {
    let mut reader = RowReader::new(BufReader::with_capacity(1 << 20, File::open(path)?));
    let mut batch = RowBatch::default();
    while let Some((key, value)) = reader.next()? {
        batch.put(&key, &value);
        if batch.bytes() >= BATCH_BYTES {
            rows.write(std::mem::take(&mut batch))?;
        }
    }
    Ok(rows.write(batch)?)
}
