//! Creates a new cluster of one node from a backup.
//!
//! ```text
//! if_new        whether this node restores at all
//! from_files    verifies a backup in a directory, and imports its rows
//! from_bucket   replays a backup in a bucket up to a time
//! this file     fills the data directory: new cluster, rows, task hubs, keys
//! first_start   whether the node serves its data, or joins another one that has restored the same backup
//! ```
//!
//! The new cluster has its own id and secrets, so that it rejects completion tokens and other nodes of the original
//! cluster, although it accepts that cluster's access tokens. The Raft group of each partition starts with the restored state and this node as its only voter. Other
//! nodes join the running cluster later and get replicas as usual. The ids of task hubs are those of the backup, and so is
//! the number of partitions unless another one is asked for. The new cluster does not know what the original cluster did after
//! the backup, so the two must not serve the same workers and clients at the same time.

pub(crate) mod first_start;
mod from_bucket;
mod from_files;
pub mod if_new;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, ensure};
use longhaul_backup::manifest;
use longhaul_cluster::catalog::{Command, Reply};
use longhaul_cluster::meta::{self, Meta};
use longhaul_config::Config;
use longhaul_engine::seal::Seal;
use longhaul_limiter::{Change, Pause};
use longhaul_recovery::Cut;
use longhaul_replication::{BlockingThread, NodeId, initial_state};
use longhaul_storage::records::{Position, decode_partition_row, put_partition_row};
use longhaul_storage::repartition::repartition;
use longhaul_storage::rows::RowBatch;
use longhaul_storage::{Store, keys};
use longhaul_types::{HubId, HubName, PartitionMap};

pub use self::from_bucket::{Replayed, catalog_at};
pub use self::from_files::{Backup, restore};
use crate::component_configs::{Components, storage_config};
use crate::data_dir::{DataDir, Restoring, Scratch};
use crate::files::Files;
use crate::formats::Formats;
use crate::leader_ops::LeaderOps;
use crate::machine::Machine;
use crate::membership::{self, Endpoints, MetaParts};
use crate::peer_port::NoPeerPort;

/// The directory in which the partitions of a backup are while their rows are divided among another number.
const OLD_PARTITIONS: &str = "old-partitions";

/// Everything that a new cluster gets, except for the rows.
pub struct Contents {
    /// The partitions.
    pub map: PartitionMap,
    /// The task hubs.
    pub hubs: manifest::Hubs,
    /// The commands that restore keys, lock-outs and settings of task hubs; `None` if the backup has none.
    pub keys_and_settings: Option<Vec<Command>>,
    pub(crate) replicas: u32,
    pub(crate) rows_format: u32,
    /// Tells these contents from others.
    pub(crate) fingerprint: u64,
}

impl Contents {
    /// Returns the task hubs that were paused, with their pauses.
    pub fn pauses(&self) -> impl Iterator<Item = (&HubName, &Pause)> {
        self.keys_and_settings
            .iter()
            .flatten()
            .filter_map(|command| match command {
                Command::ChangeQueues { hub, change, .. } => {
                    Some((hub, change.pause.as_ref()?.as_ref()?))
                }
                _ => None,
            })
    }

    /// Disables all API keys.
    pub fn disable_keys(&mut self) {
        for command in self.keys_and_settings.iter_mut().flatten() {
            if let Command::PutKey(key) = command {
                key.disabled = true;
            }
        }
    }

    /// Pauses the task hubs that `is_chosen` accepts.
    ///
    /// # Errors
    /// The name of one is invalid.
    pub fn pause(&mut self, pause: &Pause, is_chosen: fn(&HubName) -> bool) -> anyhow::Result<()> {
        let commands = self.keys_and_settings.get_or_insert_default();
        for hub in &self.hubs.listed {
            let hub = HubName::parse(&hub.name)?;
            let change = Change {
                pause: Some(Some(pause.clone())),
                ..Change::default()
            };
            let base = None;
            commands.extend(is_chosen(&hub).then_some(Command::ChangeQueues { hub, base, change }));
        }
        Ok(())
    }

    /// Returns the formats that a cluster with these contents needs. The catalog can have a higher level than the rows.
    pub(crate) fn formats(&self) -> Formats {
        let commands = self.keys_and_settings.as_deref().unwrap_or_default();
        Formats::with_rows(self.rows_format).raised_by(commands)
    }

    /// Draws the id of a cluster with these contents.
    pub(crate) fn new_cluster_id(&self, machine: &Machine) -> [u8; 16] {
        let mut id = [0; 16];
        machine.randomness.fill(&mut id);
        first_start::name_backup(&mut id, self.fingerprint);
        id
    }
}

/// Where the rows are.
pub(crate) enum RowsAt {
    /// In the files of a backup in this directory.
    Files(PathBuf, Vec<manifest::Partition>),
    /// In a closed store on the disk of the data directory. It is moved.
    Store(PathBuf),
}

/// A cluster that is to be created.
pub(crate) struct NewCluster<'a> {
    pub(crate) id: [u8; 16],
    pub(crate) contents: &'a Contents,
    pub(crate) rows: RowsAt,
    /// The number of partitions with which it is formed; without one, it gets those of the contents, with their splits.
    pub(crate) partitions: Option<u32>,
    /// The cluster that it takes over from, and that its backup job has to tell so.
    pub(crate) predecessor: Option<&'a str>,
}

impl NewCluster<'_> {
    /// Creates it in a data directory. After an error, that has no data.
    pub(crate) async fn create(
        self,
        restoring: Restoring,
        config: &Config,
        machine: &Machine,
    ) -> anyhow::Result<()> {
        let mut alone = config.clone();
        alone.node.data_dir = restoring.draft();
        alone.cluster.peers.clear();
        alone.cluster.partitions = self
            .partitions
            .unwrap_or(self.contents.map.first().get().into());
        alone.cluster.replicas = self.contents.replicas;
        let draft = Scratch(restoring.draft());
        self.fill(&alone, machine).await?;
        draft.keep();
        Ok(restoring.finish()?)
    }

    /// Creates it in an empty directory.
    async fn fill(self, config: &Config, machine: &Machine) -> anyhow::Result<()> {
        let (contents, keeps_splits) = (self.contents, self.partitions.is_none());
        let mut data = DataDir::open(&config.node.data_dir, machine.fresh_directory())?;
        if let Some(predecessor) = self.predecessor {
            data.predecessor_file().replace(predecessor.as_bytes())?;
        }
        let endpoints = Endpoints {
            peers: Box::new(NoPeerPort),
            clients: config.listen.grpc.clone(),
        };
        let mut spec = membership::cluster_spec(config, &*machine.randomness)?;
        spec.cluster_id = self.id;
        let (old, count) = (contents.map.clone(), spec.partitions);
        let is_divided = !keeps_splits && old != count.into();
        let (member, port) =
            membership::become_member(config, &mut data, endpoints, spec, machine).await?;
        let old_dir = config.node.data_dir.join(OLD_PARTITIONS);
        if let RowsAt::Store(dir) = &self.rows {
            let to = if is_divided {
                old_dir.clone()
            } else {
                data.state_dir()
            };
            std::fs::rename(dir, to).with_context(|| format!("cannot move {}", dir.display()))?;
        }
        data.raise_format(contents.formats().directory)?;
        let files = Files::open(config, &data, &member, machine, None).await?;
        let (store, node, disk) = (
            files.store.clone(),
            member.identity.node,
            machine.disk.clone(),
        );
        let storage = storage_config(config, &machine.memory, old.count());
        let rows = self.rows;
        let imported = files.blocking.run(move || {
            if !is_divided {
                return prepare(&*store, &rows, &old, node);
            }
            let as_backed_up = disk.open_store(&old_dir, &storage)?;
            prepare(&*as_backed_up, &rows, &old, node)?;
            repartition(&*as_backed_up, &old, &*store, count)?;
            drop(as_backed_up);
            Ok(std::fs::remove_dir_all(&old_dir)?)
        });
        imported.await??;
        data.note_log()?;

        let components = Components::of(config, machine);
        let parts = MetaParts {
            log: files.wal.group(meta::GROUP),
            connections: member.connect(port, &components)?,
            hosting: Arc::new(LeaderOps::new(machine, &data)),
        };
        let meta = member.join_meta(&components, &data, parts, machine).await?;
        let catalog = membership::first_catalog(&meta).await?;
        let now = u64::try_from(machine.clock.now().seconds).unwrap_or(0);
        let made = fill_catalog(&meta, contents, keeps_splits, now).await;
        meta.stop().await;
        drop((catalog, meta, member));
        made?;
        let closed = files.closed();
        files.close().await?;
        // The same process may open them again.
        closed.await;
        Ok(())
    }
}

/// Fails if the node has to stay compatible with a release that cannot read these formats.
pub(crate) fn check_release(formats: Formats, config: &Config) -> anyhow::Result<()> {
    let release = config.node.compatible_with;
    ensure!(
        formats.level <= release.level(),
        "release {release} cannot use the backup, because its cluster has finished the upgrade to a later \
         release; remove node.compatible_with, or restore an on-demand backup from before the upgrade"
    );
    Ok(())
}

/// Opens the store in `dir` that a replay fills. A new one gets its first `partitions` at once, which is much faster than one by one.
pub(crate) fn open_cut(
    dir: &std::path::Path,
    partitions: u32,
    config: &Config,
    machine: &Machine,
) -> anyhow::Result<Cut> {
    crate::data_dir::create(dir)?;
    let storage = longhaul_storage::Config {
        // Only a running node schedules garbage collection, but a standby replays indefinitely and flushes every few seconds.
        automatic_blob_gc: true,
        ..storage_config(config, &machine.memory, partitions.try_into()?)
    };
    let overflow =
        tempfile::tempfile_in(dir).with_context(|| format!("cannot write in {}", dir.display()))?;
    let cores = match machine.blocking {
        BlockingThread::Pool => std::thread::available_parallelism().map_or(1, usize::from),
        BlockingThread::Caller => 1,
    };
    let store = machine.disk.open_store(dir, &storage)?;
    Ok(Cut::open_within(store, machine.memory.limit, overflow)?.with_cores(cores))
}

/// Gives `store` the rows, and each partition the log position and the members of a new Raft group.
fn prepare(store: &dyn Store, at: &RowsAt, map: &PartitionMap, node: NodeId) -> anyhow::Result<()> {
    if let RowsAt::Files(dir, partitions) = at {
        from_files::import_all(store, dir, partitions)?;
    }
    let first = initial_state(BTreeSet::from([node]));
    for id in map.all() {
        let rows = store.partition(id)?;
        let row = rows.get(keys::PARTITION)?;
        let row =
            row.with_context(|| format!("the row with the metadata of partition {id} is missing"))?;
        let mut row = decode_partition_row(row)?;
        ensure!(
            row.state.id == id,
            "partition {id} has the rows of partition {}",
            row.state.id
        );
        row.applied = first.position.map(|it| Position {
            term: it.term,
            index: it.index,
        });
        row.membership.clone_from(&first.membership);
        (row.state.seal, row.state.upload) = (Seal::Open, None);
        let mut batch = RowBatch::default();
        batch.put_with(keys::PARTITION, |out| put_partition_row(&row, out));
        rows.write(batch)?;
        rows.flush()?;
    }
    Ok(())
}

async fn fill_catalog(
    meta: &Meta,
    contents: &Contents,
    keeps_splits: bool,
    now: u64,
) -> anyhow::Result<()> {
    make_hubs(meta, &contents.hubs).await?;
    for command in contents.keys_and_settings.iter().flatten() {
        let command = match command {
            Command::AddPredecessor(it) => it.replaced_at(now).map(Command::AddPredecessor),
            other => Some(other.clone()),
        };
        if let Some(command) = command {
            decide(meta, command).await?;
        }
    }
    let parents = contents.map.parents();
    if keeps_splits && !parents.is_empty() {
        decide(meta, Command::RestoreSplits(parents.to_vec())).await?;
    }
    Ok(())
}

/// Creates the task hubs with their original ids. The catalog assigns ids in order, so hubs for the missing ids are
/// created as well, and deleted again.
async fn make_hubs(meta: &Meta, hubs: &manifest::Hubs) -> anyhow::Result<()> {
    for id in 1..=hubs.last_id {
        let (name, afterwards) = plan_hub(id, hubs)?;
        let given = decide(meta, Command::CreateHub(name)).await?;
        ensure!(
            given == Reply::Hub(HubId(id)),
            "creating the task hub with id {id} returned {given:?}"
        );
        for command in afterwards {
            decide(meta, command).await?;
        }
    }
    Ok(())
}

/// Returns the name under which the task hub `id` is created, and the commands that follow its creation.
fn plan_hub(id: u32, hubs: &manifest::Hubs) -> anyhow::Result<(HubName, Vec<Command>)> {
    if let Some(hub) = hubs.listed.iter().find(|hub| hub.id == id) {
        return Ok((HubName::parse(&hub.name)?, Vec::new()));
    }
    let name = spare_name(id, hubs)?;
    let mut afterwards = vec![Command::DeleteHub(name.clone())];
    if !hubs.doomed.contains(&id) {
        afterwards.push(Command::ForgetHub(HubId(id)));
    }
    Ok((name, afterwards))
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
        Reply::Rejected(rejection) => Err(rejection.into()),
        reply => Ok(reply),
    }
}

#[cfg(test)]
mod tests {
    use longhaul_types::{PartitionCount, Release};

    use super::*;

    fn name(text: &str) -> HubName {
        HubName::parse(text).unwrap()
    }

    fn hubs() -> manifest::Hubs {
        let listed = [(1, "Orders"), (5, "GONE-4"), (6, "gone-4-")];
        let listed = listed.map(|(id, name)| manifest::Hub {
            id,
            name: name.to_owned(),
        });
        manifest::Hubs {
            last_id: 6,
            listed: listed.into(),
            doomed: vec![3],
        }
    }

    #[test]
    fn ids_of_deleted_task_hubs_are_used_up_under_spare_names() {
        let (delete, forget) = (
            |hub| Command::DeleteHub(name(hub)),
            |id| Command::ForgetHub(HubId(id)),
        );
        for (id, created, afterwards) in [
            (1, "Orders", vec![]),
            (2, "gone-2", vec![delete("gone-2"), forget(2)]),
            // Its rows have to be removed first.
            (3, "gone-3", vec![delete("gone-3")]),
            (4, "gone-4--", vec![delete("gone-4--"), forget(4)]),
        ] {
            let (name, commands) = plan_hub(id, &hubs()).unwrap();
            assert_eq!((name.as_str(), commands), (created, afterwards));
        }
    }

    #[test]
    fn a_node_that_must_stay_compatible_restores_only_rows_that_its_release_reads() {
        for (release, reads) in [
            (Release::V0_5, [true, true, true, true, false]),
            (Release::Current, [true, true, true, true, true]),
        ] {
            let mut config = Config::server();
            config.node.compatible_with = release;
            let restores = |rows| check_release(Formats::with_rows(rows), &config).is_ok();
            assert_eq!([1, 2, 3, 4, 5].map(restores), reads, "{release:?}");
        }
    }

    #[test]
    fn a_pause_comes_after_the_restored_settings() {
        let pause = Pause {
            since: 100,
            reason: "restored".to_owned(),
        };
        let pausing = [Command::ChangeQueues {
            hub: name("Orders"),
            base: None,
            change: Change {
                pause: Some(Some(pause.clone())),
                ..Change::default()
            },
        }];
        for restored in [None, Some(vec![Command::RaiseProtocol(1)])] {
            let mut contents = Contents {
                map: PartitionCount::new(1).unwrap().into(),
                hubs: hubs(),
                keys_and_settings: restored.clone(),
                replicas: 1,
                rows_format: Formats::OLDEST.rows,
                fingerprint: 0,
            };
            contents
                .pause(&pause, |hub| hub.as_str() == "Orders")
                .unwrap();
            let expected = [restored.unwrap_or_default(), pausing.to_vec()].concat();
            assert_eq!(contents.keys_and_settings, Some(expected));
        }
    }
}
