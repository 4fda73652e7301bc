//! Sends what a leader tells other nodes without a request: that slots are free, that work is ready, and the work itself.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use longhaul_limiter::Priority;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::credit::Credits;
use super::{NOTICES, SubscribedProfile};
use crate::claims::messages::{Freed, Notice};
use crate::claims::transport::{ClaimTransport, LinkId};
use crate::{PollSeq, WorkKind, WorkListener};

/// Notices that wait for [`Notices::send`]. One task sends both kinds, so that the end of a lease never overtakes its item.
pub(super) struct Notices {
    transport: Arc<dyn ClaimTransport>,
    waiting: Mutex<Waiting>,
    more: Notify,
}

#[derive(Default)]
struct Waiting {
    /// Slots that are free again, by node and stream.
    freed: BTreeMap<LinkId, BTreeMap<u64, Freed>>,
    /// Profiles that have credit for work that has become ready.
    pushes: Vec<(Weak<SubscribedProfile>, WorkKind)>,
}

impl Notices {
    pub(super) fn new(transport: Arc<dyn ClaimTransport>) -> Self {
        Self {
            transport,
            waiting: Mutex::default(),
            more: Notify::new(),
        }
    }

    pub(super) fn add_freed(
        &self,
        caller: LinkId,
        stream: u64,
        kind: WorkKind,
        ended: Option<u64>,
    ) {
        let mut waiting = self.waiting.lock();
        let streams = waiting.freed.entry(caller).or_default();
        let freed = streams.entry(stream).or_default();
        freed.slots[kind as usize] += 1;
        // Nodes only track the leases of activities.
        freed
            .ended
            .extend(ended.filter(|_| kind == WorkKind::Activity));
        drop(waiting);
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
            for (profile, kind) in pushes {
                if let Some(profile) = profile.upgrade() {
                    profile.push(&*self.transport, kind);
                }
            }
        }
    }
}

/// Follows the work that becomes ready for one profile of a node.
pub(super) struct Notifier {
    pub(super) caller: LinkId,
    pub(super) number: u64,
    /// Not upgraded by the listener, because dropping a profile needs the locks under which that is called.
    pub(super) profile: Weak<SubscribedProfile>,
    pub(super) credits: Arc<Credits>,
    pub(super) notices: Arc<Notices>,
}

impl WorkListener for Notifier {
    fn ready(&self, kind: WorkKind, look: PollSeq, priority: Priority) {
        if self.credits.has(kind) {
            let push = (self.profile.clone(), kind);
            self.notices.waiting.lock().pushes.push(push);
            return self.notices.more.notify_one();
        }
        metrics::counter!(NOTICES, "content" => "ready").increment(1);
        self.notices.transport.notify(
            self.caller,
            Notice::Ready {
                profile: self.number,
                kind,
                look,
                priority,
            },
        );
    }
}
