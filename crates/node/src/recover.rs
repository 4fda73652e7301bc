//! Makes a new cluster of what the last nodes of one hold, after a majority has lost its data or all replicas are damaged.
//!
//! ```text
//! data directories ─► the most advanced replica of each partition, with its whole log ─► a consistent cut, or a repair
//!                  ─► the operator agrees ─► the old data moves aside ─► a new cluster of one node, as after a restore
//! ```
//!
//! Entries that a replica does not know to be committed are applied, too: it may have been part of their majority.

mod survivor;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use longhaul_backup::in_bucket::{Millis, Promoted, Source};
use longhaul_backup::manifest;
use longhaul_bucket::Bucket;
use longhaul_cluster::catalog::Catalog;
use longhaul_config::Config;
use longhaul_recovery::{Cut, Repaired};
use longhaul_types::{NodeId, PartitionId, PartitionMap, limits};
use xxhash_rust::xxh3::xxh3_64;

use self::survivor::Survivor;
use crate::backup::hubs;
use crate::damage::name_losses;
use crate::data_dir::{self, BEFORE_RECOVERY, DataDir, Restoring, Scratch, hex};
use crate::formats::Formats;
use crate::machine::Machine;
use crate::restore::{Contents, NewCluster, RowsAt, check_release, open_cut};

/// The directory with the store of the new cluster, until the operator has agreed.
const SCRATCH: &str = ".recovering";

/// How long the bucket may take to tell its safe time.
const BUCKET_TIMEOUT: Duration = Duration::from_secs(15);

/// The changes that a recovery may lack.
#[derive(Debug, Default)]
pub struct Losses {
    /// The time of the newest entry that any survivor has.
    pub newest: Millis,
    /// Partitions whose only replica was still being created, or was being removed.
    pub incomplete: Vec<PartitionId>,
    /// The number of entries that depend on missing ones and are left out, with the time of the oldest.
    pub left_out: Option<(usize, Millis)>,
    /// The instances and entities that are left out, because their rows are damaged.
    pub damaged: Vec<String>,
    /// Set if the partitions did not fit together at any point.
    pub repaired: Option<Repaired>,
}

/// A recovery that has changed nothing yet. Dropping it gives it up.
pub struct Recovery {
    /// The id of the old cluster.
    pub old_cluster: String,
    /// The contents of the new one.
    pub contents: Contents,
    /// The changes that may be missing.
    pub losses: Losses,
    scratch: Scratch,
    /// Keeps the node from starting meanwhile.
    own: Option<DataDir>,
}

impl Recovery {
    /// Reads the configured data directory and those of `others`, whose nodes must be stopped. Blocks.
    ///
    /// Reading converts a directory that is older than the baseline, so `allow_conversion` is called for it first.
    ///
    /// # Errors
    /// One is in use or damaged beyond repair, its conversion is not allowed, or they are of different clusters.
    pub fn prepare(
        others: &[PathBuf],
        config: &Config,
        machine: &Machine,
        mut allow_conversion: impl FnMut() -> anyhow::Result<()>,
    ) -> anyhow::Result<Self> {
        let dir = &config.node.data_dir;
        let (dirs, has_data) = sources(dir, others)?;
        let survivors = dirs.iter().map(|dir| {
            Survivor::open(dir, config, machine, &mut allow_conversion)
                .with_context(|| dir.display().to_string())
        });
        let survivors: Vec<Survivor> = survivors.collect::<Result<_, _>>()?;
        let catalog = newest_catalog(&survivors)?;
        let formats = Formats::at(catalog.level());
        check_release(formats, config)?;
        let scratch = Scratch(dir.join(SCRATCH));
        data_dir::remove(&scratch.0)?;
        let mut cut = open_cut(
            &scratch.0,
            catalog.map.first().get().into(),
            config,
            machine,
        )?;
        let (losses, map) = combine(&mut cut, &survivors, catalog)?;
        cut.flush()?;

        let old_cluster = hex(&catalog.spec.cluster_id);
        let positions = Vec::from_iter(cut.states().map(|it| it.1));
        let hubs = hubs::between(&catalog.hubs, &catalog.hubs);
        let contents = Contents {
            map,
            hubs: manifest::Hubs::from(hubs),
            keys_and_settings: Some(catalog.keys_and_settings()),
            replicas: catalog.spec.replicas.into(),
            rows_format: formats.rows,
            fingerprint: xxh3_64(format!("{old_cluster}{positions:?}").as_bytes()),
        };
        let own = survivors.into_iter().next().filter(|_| has_data);
        Ok(Self {
            old_cluster,
            contents,
            losses,
            scratch,
            own: own.map(Survivor::close),
        })
    }

    /// Returns the safe time of the old cluster's continuous backup, if it has one that can be read.
    pub async fn safe_time_of_backup(&self, config: &Config) -> Option<Millis> {
        let bucket = Bucket::open(config.backup.url.0.as_ref()?, &config.backup.access());
        let read = async {
            Source::open(&bucket, &self.old_cluster)
                .await?
                .safe_time()
                .await
        };
        tokio::time::timeout(BUCKET_TIMEOUT, read)
            .await
            .ok()?
            .ok()?
            .0
    }

    /// Moves the old data aside, and creates the new cluster. Then tells the old one through the bucket of its backup, if there is
    /// one; returns the error of that.
    ///
    /// # Errors
    /// The directory cannot be written. The recovery can be repeated.
    pub async fn finish(
        self,
        config: &Config,
        machine: &Machine,
    ) -> anyhow::Result<Option<String>> {
        let (dir, id) = (&config.node.data_dir, self.contents.new_cluster_id(machine));
        if let Some(own) = self.own {
            data_dir::move_aside(own.path(), SCRATCH)?;
        }
        let new = NewCluster {
            id,
            contents: &self.contents,
            rows: RowsAt::Store(self.scratch.0.clone()),
            partitions: None,
            predecessor: config.backup.url.0.as_ref().map(|_| &*self.old_cluster),
        };
        let created = new.create(Restoring::begin(dir)?, config, machine).await;
        created.with_context(|| {
            format!(
                "the old data is in {}; run the command again",
                dir.join(BEFORE_RECOVERY).display()
            )
        })?;
        let Some(url) = &config.backup.url.0 else {
            return Ok(None);
        };
        let promoted = Promoted {
            cluster_id: hex(&id),
            at_ms: machine.clock.now().into(),
        };
        let bucket = Bucket::open(url, &config.backup.access()).below(&self.old_cluster);
        let written = promoted.write_if_first(&bucket).await;
        Ok(written.err().map(|error| error.to_string()))
    }
}

/// Returns the directories to read, and whether the first is `dir` itself.
fn sources(dir: &Path, others: &[PathBuf]) -> anyhow::Result<(Vec<PathBuf>, bool)> {
    data_dir::finish_moving(dir, SCRATCH)?;
    let (has_data, before) = (data_dir::has_data(dir), dir.join(BEFORE_RECOVERY));
    let own = match (has_data, before.exists()) {
        (true, true) => bail!(
            "{} is left from an earlier recovery; delete it or move it away first",
            before.display()
        ),
        (true, false) => Some(dir.to_owned()),
        // That recovery was interrupted.
        (false, true) => Some(before),
        (false, false) => None,
    };
    let mut dirs = Vec::from_iter(own);
    for other in others {
        ensure!(
            data_dir::has_data(other),
            "{} has no data of a node",
            other.display()
        );
        let is_same = |known: &PathBuf| known.canonicalize().ok() == other.canonicalize().ok();
        if !dirs.iter().any(is_same) {
            dirs.push(other.clone());
        }
    }
    ensure!(
        !dirs.is_empty(),
        "{} has no data of a node; name the directory of a surviving node with --data",
        dir.display()
    );
    Ok((dirs, has_data))
}

fn newest_catalog(survivors: &[Survivor]) -> anyhow::Result<&Catalog> {
    let catalogs = || survivors.iter().map(|it| &it.catalog);
    let (_, newest) = catalogs()
        .max_by_key(|it| it.0)
        .expect("there is a survivor");
    let of_each = survivors.iter().map(|it| {
        format!(
            "{} to {}",
            it.dir().display(),
            hex(&it.catalog.1.spec.cluster_id)
        )
    });
    ensure!(
        catalogs().all(|(_, it)| it.spec.cluster_id == newest.spec.cluster_id),
        "the directories belong to different clusters: {}",
        Vec::from_iter(of_each).join(", ")
    );
    Ok(newest)
}

/// Returns whether the replica on `node` was being created or removed. A partition has no `voters` until it is placed.
fn may_be_incomplete(node: NodeId, voters: &[NodeId]) -> bool {
    !voters.is_empty() && !voters.contains(&node)
}

/// Copies the most advanced replica of each partition, and applies their logs as far as they fit together.
fn combine(
    cut: &mut Cut,
    survivors: &[Survivor],
    catalog: &Catalog,
) -> anyhow::Result<(Losses, PartitionMap)> {
    let mut losses = Losses::default();
    for id in (0..limits::PARTITIONS_MAX).map(PartitionId) {
        let mut replicas = Vec::new();
        for survivor in survivors {
            replicas.extend(survivor.end_of(id)?.map(|end| (end, survivor)));
        }
        let best = replicas
            .into_iter()
            .max_by_key(|(end, it)| (*end, !it.is_damaged(id)));
        let Some((_, best)) = best else {
            continue;
        };
        let lost = best.copy(id, cut)?;
        losses.damaged.extend(name_losses(id, &lost, catalog));
        let plan = catalog.plans.get(usize::from(id.0));
        if plan.is_some_and(|it| may_be_incomplete(best.node, &it.voters)) {
            losses.incomplete.push(id);
        }
    }
    cut.run(Millis::MAX)?;
    let has_all = cut
        .map()
        .is_some_and(|it| it.count() >= catalog.map.count());
    if has_all && cut.inconsistency()?.is_none() {
        let left_out = cut.oldest_waiting().map(|time| (cut.waiting(), time));
        losses.left_out = left_out.filter(|it| it.0 > 0);
    } else {
        losses.repaired = Some(cut.repair(&catalog.map)?);
    }
    let times = cut.states().map(|(state, _)| Millis::from(state.clock));
    losses.newest = times.max().unwrap_or_default();
    Ok((losses, cut.map().context("there is no partition")?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Calls [`sources`] for the directory `own`, after it has given the directories `with_data` the data of a node.
    fn sources_of(with_data: &[&str], others: &[&str]) -> Result<(Vec<PathBuf>, bool), String> {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        for dir in with_data {
            std::fs::create_dir_all(root.join(dir).join("wal")).unwrap();
        }
        let others = Vec::from_iter(others.iter().map(|dir| root.join(dir)));
        let (dirs, is_own) = sources(&root.join("own"), &others).map_err(|it| it.to_string())?;
        let dirs = dirs
            .iter()
            .map(|dir| dir.strip_prefix(root).unwrap().to_owned());
        Ok((dirs.collect(), is_own))
    }

    #[test]
    fn each_directory_with_data_is_read_once_and_the_own_one_first() {
        let before = "own/before-recovery";
        for (with_data, others, expected, is_own) in [
            (vec!["own"], vec![], vec!["own"], true),
            (vec!["own", "a"], vec!["a", "own"], vec!["own", "a"], true),
            (
                vec!["a", "b"],
                vec!["b", "a", "a/../b"],
                vec!["b", "a"],
                false,
            ),
            // A recovery was interrupted after it had moved the data aside.
            (vec![before, "a"], vec!["a"], vec![before, "a"], false),
        ] {
            let expected = Vec::from_iter(expected.into_iter().map(PathBuf::from));
            assert_eq!(sources_of(&with_data, &others), Ok((expected, is_own)));
        }
    }

    #[test]
    fn a_recovery_needs_data_and_overwrites_none() {
        for (with_data, others, expected) in [
            (
                vec![],
                vec![],
                "own has no data of a node; name the directory",
            ),
            (vec!["own"], vec!["empty"], "empty has no data of a node"),
            (
                vec!["own", "own/before-recovery"],
                vec![],
                "before-recovery is left from an earlier recovery",
            ),
        ] {
            let error = sources_of(&with_data, &others).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_replica_that_is_no_voter_is_reported_as_incomplete() {
        for (voters, expected) in [
            (vec![], false),
            (vec![1, 2, 3], false),
            (vec![1, 3, 4], true),
        ] {
            let voters = Vec::from_iter(voters.into_iter().map(NodeId));
            assert_eq!(
                may_be_incomplete(NodeId(2), &voters),
                expected,
                "{voters:?}"
            );
        }
    }
}
