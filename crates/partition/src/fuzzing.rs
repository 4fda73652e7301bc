//! Completion tokens and partial completions for fuzz targets, without the runtime around them.

use longhaul_dispatch::{LeaseId, PartialTooLarge, Parts, Tokens, WorkKind};
use longhaul_engine::InstanceKey;
use longhaul_engine::turn::TurnResponse;
use longhaul_types::{HubId, PartitionCount, PartitionId};

/// Creates and checks the completion tokens of one cluster.
#[derive(Clone, Debug)]
pub struct CompletionTokens(Tokens);

/// Identifies the lease of a token: its partition and the two numbers of its id.
pub type Delivery = (PartitionId, u64, u64);

impl CompletionTokens {
    /// Creates the tokens of the cluster that has this key.
    #[must_use]
    pub fn new(key: &[u8; 32]) -> Self {
        Self(Tokens::new(key))
    }

    /// Creates the token of a lease.
    #[must_use]
    pub fn issue(&self, kind: WorkKind, instance: &InstanceKey, delivery: Delivery) -> String {
        let (partition, number, nonce) = delivery;
        self.0
            .issue(partition, kind, instance, LeaseId { number, nonce })
    }

    /// Returns the lease of a token, or `None` if the token was not created for this hub and kind of work.
    #[must_use]
    pub fn open(
        &self,
        count: PartitionCount,
        hub: HubId,
        kind: WorkKind,
        token: &str,
    ) -> Option<Delivery> {
        let (key, lease) = self.0.open(count, hub, kind, token)?;
        Some((count.partition_of(hub, &key.id), lease.number, lease.nonce))
    }
}

/// The parts of one completion, as they arrive.
#[derive(Debug, Default)]
pub struct PartialCompletion(Parts<TurnResponse>);

impl PartialCompletion {
    /// Adds a part that was `bytes` long on the wire. Index 0 removes all other parts first.
    ///
    /// # Errors
    /// [`PartialTooLarge`]: all parts so far are dropped.
    pub fn put(
        &mut self,
        index: i32,
        part: TurnResponse,
        bytes: usize,
    ) -> Result<(), PartialTooLarge> {
        self.0.put(index, part, bytes)
    }

    /// Merges all parts into one response. Returns `None` if there are no parts.
    #[must_use]
    pub fn whole(&self) -> Option<TurnResponse> {
        self.0.whole()
    }
}
