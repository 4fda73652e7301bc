//! Pushes items to the stream of another node whose last claim has left slots empty. That saves a notice and a claim.
//!
//! No slot is reserved for credit, so it must be small: an item that finds no slot comes back. When the credit has ended, the
//! node gets a notice of work, and the next of its streams claims and gives new credit.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::remote_stream::RemoteStream;
use super::subscription::Subscription;
use super::{NOTICES, encode};
use crate::WorkKind;
use crate::claims::messages::{ByKind, Claim, Given, Notice, Pushed};
use crate::claims::transport::ClaimTransport;

/// Credit of a stream that shares its work with no other one of its node, in items. Other streams get one item, in rotation.
const CREDIT_MAX: u32 = 8;

/// Larger items have to be claimed, because a link buffers only few bytes of notices.
const PUSH_BYTES_MAX: usize = 64 << 10;

/// For how long a profile gets no credit after an item was too large, so that few items are encoded twice.
const LARGE_ITEM_PAUSE: Duration = Duration::from_secs(1);

/// The credit of one profile of a node.
#[derive(Default)]
pub(super) struct Credits(Mutex<ByKind<State>>);

#[derive(Default)]
struct State {
    credit: Option<Credit>,
    paused_until: Option<Instant>,
    /// Whether the last claimed items were too large for a push. The next ones probably are, too, however late they come.
    has_large_items: bool,
}

struct Credit {
    /// Number of the stream on its node.
    number: u64,
    stream: Weak<RemoteStream>,
    /// Number of the items that may still be pushed.
    items: u32,
    /// Number of the items of this node that the stream may have at a time. So a lease that ends makes room for a further push.
    slots: u32,
}

impl Credits {
    pub(super) fn has(&self, kind: WorkKind) -> bool {
        self.0.lock()[kind as usize].credit.is_some()
    }

    /// Replaces the credit for the kinds of a claim by the slots that it has left empty.
    pub(super) fn renew(&self, stream: &Arc<RemoteStream>, claim: &Claim, given: &Given) {
        let (mut states, taken) = (self.0.lock(), given.taken());
        for (kind, state) in states.iter_mut().enumerate() {
            let Some(polled) = given.kinds[kind] else {
                continue;
            };
            state.paused_until.take_if(|until| *until <= Instant::now());
            let of_kind = given.items.iter().filter(|it| it.kind as usize == kind);
            if let Some(largest) = of_kind.map(|it| it.bytes.len()).max() {
                state.has_large_items = largest > PUSH_BYTES_MAX;
            }
            let empty =
                claim.slots[kind].saturating_sub(u32::try_from(taken[kind]).unwrap_or(u32::MAX));
            let is_shared = claim.streams[kind] > 1;
            let waits = claim.gives_credit && !polled.more && !polled.rejected;
            let are_small = !state.has_large_items && state.paused_until.is_none();
            state.credit = (waits && empty > 0 && are_small).then(|| Credit {
                number: claim.stream,
                stream: Arc::downgrade(stream),
                items: if is_shared { 1 } else { CREDIT_MAX },
                slots: empty.saturating_add(stream.state.leased()[kind]),
            });
        }
    }

    /// Ends the credit of a stream.
    pub(super) fn revoke(&self, stream: u64) {
        for state in &mut *self.0.lock() {
            state.credit.take_if(|credit| credit.number == stream);
        }
    }
}

impl Subscription {
    /// Pushes the items that are ready. Sends a notice of work if the credit has ended.
    pub(super) fn push(self: &Arc<Self>, transport: &dyn ClaimTransport, kind: WorkKind) {
        let credit = self.credits.0.lock()[kind as usize].credit.take();
        let Some(mut credit) = credit else {
            return self.wake_anyway(kind);
        };
        let Some(stream) = credit.stream.upgrade() else {
            return self.wake_anyway(kind);
        };
        let used = stream.state.leased()[kind as usize];
        let room = credit.items.min(credit.slots.saturating_sub(used));
        let (claimed, polled) = stream.claim(self, kind, room);
        let leased = u32::try_from(claimed.len()).unwrap_or(u32::MAX);
        let encoded = claimed.into_iter();
        let mut items: Vec<_> = encoded
            .filter_map(|it| encode(transport, &stream, it))
            .collect();
        let is_large = items.iter().map(|it| it.bytes.len()).sum::<usize>() > PUSH_BYTES_MAX;
        if is_large {
            self.credits.0.lock()[kind as usize].paused_until =
                Some(Instant::now() + LARGE_ITEM_PAUSE);
            let tokens: Vec<_> = items.drain(..).map(|item| item.token).collect();
            stream.put_back(&tokens);
        }
        if leased > 0 {
            metrics::counter!(NOTICES, "content" => "items").increment(1);
            transport.notify(
                self.caller,
                Notice::Pushed(Pushed {
                    stream: credit.number,
                    hub: self.profile.hub,
                    kind,
                    unsent: leased - u32::try_from(items.len()).unwrap_or(leased),
                    items,
                }),
            );
        }
        if polled.more || polled.rejected || is_large {
            return self.wake_anyway(kind);
        }
        credit.items -= leased;
        self.credits.0.lock()[kind as usize]
            .credit
            .get_or_insert(credit);
    }
}
