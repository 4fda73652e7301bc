//! The part of this node's streams in [claims](crate::claims): keeps the subscriptions of other nodes, and offers them the work
//! that streams here leave.

use std::sync::Arc;
use std::time::Duration;

use longhaul_types::{HubId, PartitionId};

use super::WorkerStreams;
use crate::claims::{Client, Leased, Subscription};
use crate::{Class, StreamLease, StreamState, Takeover, WorkKind};

/// Pause between two checks for work that streams here have not taken. Other nodes are told about it at the second one. The delay
/// is noticed only if the clients of these streams do not read their connections.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

impl WorkerStreams {
    /// Lets the streams that open from now on claim work of other nodes. Must be called only once.
    pub(crate) fn set_client(&self, client: Client) {
        let first = self.0.client.set(client).is_ok();
        assert!(first, "a node has one client for claims");
    }

    pub(crate) fn subscribe(&self, subscription: Arc<Subscription>) {
        self.note_capabilities(subscription.profile.capabilities);
        let mut by_hub = self.0.by_hub.write();
        let of_hub = by_hub.entry(subscription.profile.hub).or_default();
        of_hub.subscriptions.push(subscription);
    }

    pub(crate) fn unsubscribe(&self, subscription: &Arc<Subscription>) {
        let profile = &subscription.profile;
        self.0.departures.lock().record(profile.clone());
        self.remove(profile.hub, |of_hub| {
            of_hub
                .subscriptions
                .retain(|other| !Arc::ptr_eq(other, subscription));
            of_hub.wake_streams_of_other_kind(profile.capabilities);
        });
    }

    /// Tells other nodes about work that streams here were expected to take but have not. Never returns.
    ///
    /// A partition must have work at two checks in a row. On a busy node, a single one often finds items that have just become ready.
    pub(crate) async fn share_what_is_left(self) {
        let mut seen_once = Vec::new();
        loop {
            if seen_once.is_empty() {
                self.0.kept_here.notified().await;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
            let before = std::mem::replace(&mut seen_once, self.ready_kinds());
            if seen_once.iter().any(|it| before.contains(it)) {
                seen_once.clear();
                for hub in self.subscribed_hubs() {
                    for kind in WorkKind::ALL {
                        self.offer_elsewhere(hub, kind);
                    }
                }
            }
        }
    }

    /// Returns the kinds of work that are ready in each partition.
    fn ready_kinds(&self) -> Vec<(PartitionId, WorkKind)> {
        let mut ready = Vec::new();
        for partition in self.partitions().iter() {
            let kinds = WorkKind::ALL
                .into_iter()
                .filter(|it| partition.has_ready(*it));
            ready.extend(kinds.map(|kind| (partition.id(), kind)));
        }
        ready
    }

    /// Returns the hubs for which other nodes have subscriptions. Also updates which of the streams here are late.
    fn subscribed_hubs(&self) -> Vec<HubId> {
        let by_hub = self.0.by_hub.read();
        let subscribed = by_hub.iter().filter(|(_, it)| !it.subscriptions.is_empty());
        let subscribed = subscribed.map(|(hub, of_hub)| {
            for state in &of_hub.streams {
                state.note_if_late();
            }
            *hub
        });
        subscribed.collect()
    }

    /// Notifies the subscriptions of other nodes for which work is queued here.
    pub(super) fn offer_elsewhere(&self, hub: HubId, kind: WorkKind) {
        let partitions = self.partitions();
        for subscription in self.looking_subscriptions(hub, kind) {
            let admit = |class: &Class| subscription.note_ready(kind, class);
            if partitions.iter().any(|it| it.has_queued(hub, kind, admit)) {
                subscription.wake_if_looking(kind);
            }
        }
    }

    /// Returns the subscriptions that wait for work of this kind.
    fn looking_subscriptions(&self, hub: HubId, kind: WorkKind) -> Vec<Arc<Subscription>> {
        let by_hub = self.0.by_hub.read();
        let all = by_hub
            .get(&hub)
            .into_iter()
            .flat_map(|it| &it.subscriptions);
        all.filter(|it| it.is_looking(kind)).cloned().collect()
    }

    /// Takes over leases in a partition that this node leads now: those of a stream of another node, or of workers that reconnect.
    /// Returns the numbers of those that have ended.
    pub(crate) fn take_over(
        &self,
        id: PartitionId,
        leases: &[StreamLease],
        stream: Option<&Arc<StreamState>>,
    ) -> Vec<u64> {
        let partitions = self.partitions();
        let partition = partitions.iter().find(|it| it.id() == id);
        let mut ended = Vec::new();
        for lease in leases {
            let takeover = match partition {
                Some(partition) => partition.take_over(lease, stream),
                None if id == Leased::ANY_PARTITION => self.take_over_anywhere(lease, stream),
                None => Takeover::Declined,
            };
            match (takeover, stream) {
                (Takeover::Ended, _) => ended.push(lease.id.parts().0),
                (Takeover::Declined, Some(stream)) => {
                    // The stream's node has reserved a slot for the report, and frees it when it gets the notice.
                    stream.take_slot(lease.kind());
                    stream.free_slot(lease.kind());
                }
                (Takeover::Declined, None) | (Takeover::Taken, _) => {}
            }
        }
        ended
    }
}
