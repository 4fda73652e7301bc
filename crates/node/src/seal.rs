//! The seal of the cluster, as far as one node knows it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use longhaul_auth::RevokeKind;
use longhaul_cluster::catalog::Command;
use longhaul_engine::seal::Seal;
use longhaul_partition::{Partitions, WeakPartitions};

/// Clones share what they know, and keep no replica in use.
#[derive(Clone)]
pub struct KnownSeal {
    partitions: WeakPartitions,
    /// Whether the bucket names a successor. Without a majority, the partitions cannot record that.
    has_successor: Arc<AtomicBool>,
}

impl KnownSeal {
    pub(crate) fn new(partitions: &Partitions) -> Self {
        Self {
            partitions: partitions.downgrade(),
            has_successor: Arc::default(),
        }
    }

    pub(crate) fn note_successor(&self) {
        self.has_successor.store(true, Ordering::Relaxed);
    }

    /// Returns the highest seal of the replicas on this node.
    #[must_use]
    pub fn get(&self) -> Seal {
        if self.has_successor.load(Ordering::Relaxed) {
            return Seal::Superseded;
        }
        let hosted = self
            .partitions
            .upgrade()
            .into_iter()
            .flat_map(|it| it.all_hosted());
        hosted.map(|it| it.seal()).max().unwrap_or_default()
    }

    /// Returns why the catalog may not be changed in this way: the new site would lack the change. Nodes, placement and
    /// sessions belong to this site alone.
    pub(crate) fn rejection(&self, command: &Command) -> Option<&'static str> {
        let is_carried_over = match command {
            Command::Revoke(revoke) => !matches!(revoke.kind, RevokeKind::SignOut(_)),
            Command::CreateHub(_)
            | Command::RecreateHub(_)
            | Command::DeleteHub(_)
            | Command::SetHub(..)
            | Command::SetRetention(..)
            | Command::ChangeQueues { .. }
            | Command::PutKey(_)
            | Command::RemoveKey(_) => true,
            _ => false,
        };
        is_carried_over.then(|| self.get().reason())?
    }
}
