//! Sends what a leader tells other nodes without a request: that slots are free, that work is ready, and the work itself.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::second_notices::SecondNotices;
use super::subscription::Subscription;
use crate::WorkKind;
use crate::claims::messages::{Freed, Notice};
use crate::claims::transport::{ClaimTransport, LinkId};
use crate::stream_state::FreedSlot;

/// Notices that wait for [`Notices::send`]. One task sends both kinds, so that the end of a lease never overtakes its item.
pub(super) struct Notices {
    pub(super) transport: Arc<dyn ClaimTransport>,
    pub(super) second: SecondNotices,
    waiting: Mutex<Waiting>,
    more: Notify,
}

#[derive(Default)]
struct Waiting {
    /// Slots that are free again, by node and stream.
    freed: BTreeMap<LinkId, BTreeMap<u64, Freed>>,
    /// Subscriptions that have credit for work that has become ready.
    pushes: Vec<(Weak<Subscription>, WorkKind)>,
}

impl Notices {
    pub(super) fn new(transport: Arc<dyn ClaimTransport>, second: SecondNotices) -> Self {
        Self {
            transport,
            second,
            waiting: Mutex::default(),
            more: Notify::new(),
        }
    }

    pub(super) fn add_freed(&self, caller: LinkId, stream: u64, slot: FreedSlot) {
        let mut waiting = self.waiting.lock();
        let streams = waiting.freed.entry(caller).or_default();
        let freed = streams.entry(stream).or_default();
        freed.slots[slot.kind as usize] += 1;
        // Nodes do not track the leases of turns.
        if slot.kind != WorkKind::Orchestration {
            freed.ended.extend(slot.ended);
        }
        if slot.kind == WorkKind::Activity {
            freed.without_response += u32::from(!slot.has_response);
            freed
                .occupying
                .extend(slot.ended.filter(|_| !slot.has_response));
        }
        drop(waiting);
        self.more.notify_one();
    }

    pub(super) fn add_push(&self, subscription: &Arc<Subscription>, kind: WorkKind) {
        self.waiting
            .lock()
            .pushes
            .push((Arc::downgrade(subscription), kind));
        self.more.notify_one();
    }

    pub(super) fn forget(&self, caller: LinkId) {
        self.waiting.lock().freed.remove(&caller);
    }

    /// Sends each node one notice with all slots that have become free since the last one, and pushes items. Never returns.
    pub(super) async fn send(self: Arc<Self>) {
        loop {
            self.more.notified().await;
            let Waiting { freed, pushes } = std::mem::take(&mut *self.waiting.lock());
            for (caller, streams) in freed {
                self.transport.notify(caller, Notice::Freed(streams));
            }
            for (subscription, kind) in pushes {
                if let Some(subscription) = subscription.upgrade() {
                    subscription.push(&*self.transport, kind);
                }
            }
        }
    }
}
