//! Replaces the damaged rows of a replica with those of an intact one. The damaged rows stay until the new ones are complete, and
//! a replica that still works keeps voting until then.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use longhaul_replication::{Group, GroupLog, NodeId, Replacement};
use longhaul_storage::Store;
use longhaul_types::PartitionId;

use crate::partitions::Partitions;
use crate::transfer;

/// Pause between two attempts to give up the leadership.
const HAND_OVER_PAUSE: Duration = Duration::from_secs(1);

impl Partitions {
    /// Receives the rows of the replica on `from`, if it is intact. That replica also gets the leadership, if the one here has it.
    /// So a damaged replica keeps leading only while there is no better one.
    ///
    /// # Errors
    /// The reason why the rows have not arrived.
    pub async fn fetch_rows(
        &self,
        id: PartitionId,
        from: NodeId,
        log: &GroupLog,
        store: Arc<dyn Store>,
    ) -> Result<Replacement, String> {
        let group = self.hosted(id).map(|it| it.group().clone());
        let _hold = group.as_ref().map(Group::hold_log);
        let offer = self.setup().network.ask_for_snapshot(from, log).await?;
        let received = offer.receive(transfer::staging(id, Some(store)));
        let Some(group) = group else {
            return received.await;
        };
        let replacement = tokio::select! {
            biased;
            never = avoid_leading(&group, from) => match never {},
            received = received => received?,
        };
        // A transfer of few rows ends before that of the leadership.
        hand_over(&group, from).await;
        Ok(replacement)
    }

    /// Stops the replica, if it runs, and replaces its rows. It can be hosted again afterward, also after an error.
    ///
    /// # Errors
    /// The reason why the rows were not replaced.
    pub async fn replace_rows(
        &self,
        id: PartitionId,
        log: &GroupLog,
        replacement: Replacement,
    ) -> Result<(), String> {
        self.retire(id).await;
        let prepared = replacement.prepare(log).await;
        let arrived = prepared.and_then(|(applied, state)| transfer::arrived(&applied, state));
        let arrived = arrived.map_err(|error| error.to_string())?;
        let thread = self.setup().config.checkpoint_thread;
        let installed = thread.run(move || arrived.install().map(drop)).await;
        let installed = installed.map_err(|error| error.to_string())?;
        installed.map_err(|fault| fault.to_string())
    }
}

/// Transfers the leadership each time that this replica has it.
async fn avoid_leading(group: &Group, to: NodeId) -> Infallible {
    loop {
        hand_over(group, to).await;
        tokio::time::sleep(HAND_OVER_PAUSE).await;
    }
}

async fn hand_over(group: &Group, to: NodeId) {
    if !group.behind().contains_key(&to) {
        // Fails at once unless this replica leads. After another failure, the replicas elect a leader when this one stops.
        drop(group.transfer_leader(to).await);
    }
}
