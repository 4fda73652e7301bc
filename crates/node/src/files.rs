//! Opens the write-ahead log and the state in a data directory.

use std::sync::Arc;

use anyhow::{Context, bail};
use longhaul_config::Config;
use longhaul_peer::Identity;
use longhaul_storage::{RocksStore, Store};
use longhaul_wal::{RealFiles, Wal};

use crate::component_configs::{storage_config, wal_config};
use crate::data_dir::{DataDir, Fresh, Reserve};
use crate::full_disk;
use crate::machine::Machine;
use crate::readiness::Readiness;

/// The key under which the state stores the identity of its node.
const OWNER_FACT: &[u8] = b"owner";

/// Where a node keeps its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataPlace {
    /// In the configured directory.
    Configured,
    /// In a temporary directory, never synced and deleted at the end.
    Ephemeral,
}

impl DataPlace {
    /// Opens and locks the data directory. Waits while the disk is full.
    ///
    /// # Errors
    /// The directory is in use, or is refused.
    pub async fn open(self, config: &Config, machine: &Machine) -> anyhow::Result<DataDir> {
        let fresh = Fresh {
            rejoin: config.node.rejoin,
            ..machine.fresh_directory()
        };
        let dir = config.node.data_dir.clone();
        let open = move || {
            Ok(match self {
                Self::Configured => DataDir::open(&dir, fresh)?,
                Self::Ephemeral => DataDir::ephemeral(fresh)?,
            })
        };
        full_disk::repeat(&Reserve::of(&config.node.data_dir), None, open).await
    }
}

/// Opens the log and the state, or creates them.
pub(crate) async fn open(
    config: &Config,
    data: &DataDir,
    identity: Identity,
    machine: &Machine,
    readiness: &Readiness,
) -> anyhow::Result<(Arc<Wal>, Arc<RocksStore>)> {
    let reserve = data.reserve();
    let opening_wal = {
        let config = wal_config(config, data, machine);
        let identity = longhaul_wal::Identity {
            cluster_id: identity.cluster.0,
            node_id: identity.node.0,
        };
        let open = move || Ok(Wal::open(config.clone(), identity, Arc::new(RealFiles))?);
        full_disk::repeat(&reserve, Some(readiness), open)
    };
    let opening_store = {
        let (dir, has_log) = (data.state_dir(), data.identity().has_log);
        let storage = storage_config(config, &machine.memory);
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
pub(crate) fn lacks_room(
    wal: &Arc<Wal>,
    store: &Arc<RocksStore>,
) -> impl Fn() -> bool + Send + use<> {
    let (wal, store) = (wal.clone(), store.clone());
    move || wal.lacks_room() || store.lacks_room()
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
