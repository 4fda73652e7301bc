//! Opens the write-ahead log and the state in a data directory.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use longhaul_config::Config;
use longhaul_peer::Identity;
use longhaul_replication::BlockingThread;
use longhaul_storage::Store;
use longhaul_wal::Wal;

use crate::component_configs::{storage_config, wal_config};
use crate::data_dir::{DataDir, Fresh, Reserve};
use crate::full_disk;
use crate::machine::Machine;
use crate::membership::Member;
use crate::readiness::Readiness;

/// The key under which the state stores the identity of its node.
const OWNER_FACT: &[u8] = b"owner";

/// How often [`Files::closed`] checks.
const CLOSED_INTERVAL: Duration = Duration::from_millis(1);

/// The state is new, although the node has a log.
#[derive(Debug, thiserror::Error)]
#[error(
    "is missing, though this directory was used before, and the log alone does not hold everything"
)]
pub(crate) struct StateMissing;

/// Where a node keeps its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataLocation {
    /// In the configured directory.
    Configured,
    /// In a temporary directory, never synced and deleted at the end.
    Ephemeral,
}

impl DataLocation {
    /// Opens and locks the data directory. Waits while the disk is full.
    ///
    /// # Errors
    /// The directory is in use, or is rejected.
    pub async fn open(self, config: &Config, machine: &Machine) -> anyhow::Result<DataDir> {
        let fresh = Fresh {
            rejoin: config.node.rejoin,
            ..machine.fresh_directory()
        };
        let (dir, is_clustered) = (config.node.data_dir.clone(), config.is_clustered());
        let open = move || {
            Ok(match self {
                Self::Configured if is_clustered => DataDir::open_of_member(&dir, fresh)?,
                Self::Configured => DataDir::open(&dir, fresh)?,
                Self::Ephemeral => DataDir::ephemeral(fresh)?,
            })
        };
        full_disk::repeat(
            machine.blocking,
            &Reserve::of(&config.node.data_dir),
            None,
            open,
        )
        .await
    }
}

/// The open log and state of a node.
#[derive(Clone)]
pub(crate) struct Files {
    pub(crate) wal: Arc<Wal>,
    pub(crate) store: Arc<dyn Store>,
    pub(crate) blocking: BlockingThread,
}

impl Files {
    /// Opens the log and the state, or creates them. The directory must have the baseline format or a later one. With a `readiness` that shows it, waits while the disk is full.
    pub(crate) async fn open(
        config: &Config,
        data: &DataDir,
        member: &Member,
        machine: &Machine,
        readiness: Option<&Readiness>,
    ) -> anyhow::Result<Self> {
        let identity = member.identity;
        let (disk, wal_config) = (machine.disk.clone(), wal_config(config, data, machine));
        let owner = longhaul_wal::Identity {
            cluster_id: identity.cluster.0,
            node_id: identity.node.0,
        };
        let open_log = move || Ok(disk.open_log(wal_config.clone(), owner)?);
        let disk = machine.disk.clone();
        let storage = storage_config(config, &machine.memory, member.first_partitions());
        let (dir, has_log) = (data.state_dir(), data.identity().has_log);
        let open_store = move || {
            let store = disk.open_store(&dir, &storage)?;
            check_owner(&*store, &identity, has_log)
                .with_context(|| format!("the state in {}", dir.display()))?;
            anyhow::Ok(store)
        };
        let (reserve, blocking) = (data.reserve(), machine.blocking);
        let (wal, store) = match readiness {
            // In parallel, because they read different files.
            Some(_) => tokio::join!(
                full_disk::repeat(blocking, &reserve, readiness, open_log),
                full_disk::repeat(blocking, &reserve, readiness, open_store),
            ),
            None => (
                blocking.run(open_log).await?,
                blocking.run(open_store).await?,
            ),
        };
        Ok(Self {
            wal: Arc::new(wal?),
            store: store?,
            blocking,
        })
    }

    /// Returns whether writes wait for free disk space. The log also knows that of the state.
    pub(crate) fn lacks_room(&self) -> bool {
        self.wal.lacks_room()
    }

    /// Waits until both are closed. Does not keep them open.
    pub(crate) fn closed(&self) -> impl Future<Output = ()> + use<> {
        let (log_is_closed, store_is_closed) =
            (self.wal.watch_closing(), self.store.watch_closing());
        async move {
            while !log_is_closed() || !store_is_closed() {
                tokio::time::sleep(CLOSED_INTERVAL).await;
            }
        }
    }

    /// Closes both, unless they are still in use.
    ///
    /// # Errors
    /// The log had failed.
    pub(crate) async fn close(self) -> anyhow::Result<()> {
        self.store.end_compactions();
        drop(self.store);
        if let Some(wal) = Arc::into_inner(self.wal) {
            self.blocking.run(move || wal.close()).await??;
        }
        Ok(())
    }
}

/// Stores the node's identity in a new state. Returns an error if the state belongs to another node, or is missing
/// although the node has a log.
fn check_owner(store: &dyn Store, identity: &Identity, has_log: bool) -> anyhow::Result<()> {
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
        None if has_log => Err(StateMissing.into()),
        None => Ok(store.put_node_fact(OWNER_FACT, &ours)?),
    }
}
