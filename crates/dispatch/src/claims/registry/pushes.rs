//! Keeps the items that leaders have pushed until their stream takes them.
//!
//! An item takes a slot when it arrives. But only the stream itself can tell that it is within its limit and that its client
//! reads. An item goes back if there is no slot for it, or if the stream has not taken it after two rounds of the reminder.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_types::NodeId;
use tokio::time::Instant;

use super::{Registry, Stream};
use crate::claims::messages::{Pushed, Returned};
use crate::claims::transport::LinkId;
use crate::{EncodedItem, WorkKind};

/// For how long pushed items are returned after a change of leaders. The new leader would not know their leases.
const TAKEOVER_PAUSE: Duration = Duration::from_secs(1);

/// A message for a node about items that go back.
pub(in crate::claims) type Return = (LinkId, Returned);

#[derive(Default)]
pub(super) struct Pushes {
    /// By stream. No list is empty.
    waiting: BTreeMap<u64, Vec<Waiting>>,
    paused_until: Option<Instant>,
}

struct Waiting {
    node: NodeId,
    item: EncodedItem,
    /// Whether it was waiting in the last round of the reminder.
    is_late: bool,
}

impl Pushes {
    pub(super) fn are_accepted(&self, now: Instant) -> bool {
        self.paused_until.is_none_or(|until| until <= now)
    }

    /// Returns the number of items of a kind that wait for a stream.
    pub(super) fn count(&self, stream: u64, kind: WorkKind) -> u32 {
        let items = self.waiting.get(&stream).into_iter().flatten();
        items.map(|it| u32::from(it.item.kind == kind)).sum()
    }

    /// Drops the items of these streams and nodes, whose leases end anyway.
    pub(super) fn forget(&mut self, has_ended: impl Fn(u64, NodeId) -> bool) {
        self.remove(|stream, it| has_ended(stream, it.node));
    }

    fn remove(&mut self, mut goes: impl FnMut(u64, &mut Waiting) -> bool) -> Vec<(u64, Waiting)> {
        let mut removed = Vec::new();
        self.waiting.retain(|stream, items| {
            let gone = items.extract_if(.., |it| goes(*stream, it));
            removed.extend(gone.map(|it| (*stream, it)));
            !items.is_empty()
        });
        removed
    }
}

impl Registry {
    /// Handles a notice with items. Returns a message to send if some of them go back.
    pub(in crate::claims) fn pushed(&mut self, from: NodeId, pushed: Pushed) -> Option<Return> {
        let Pushed {
            stream,
            kind,
            mut items,
            unsent,
            ..
        } = pushed;
        if !self.streams.contains_key(&stream) {
            // All items are of one kind.
            return self.undeliverable(from, stream, &items).pop();
        }
        let mut nodes = self.nodes.values();
        let is_claiming = nodes.any(|it| {
            it.reservations
                .get(&stream)
                .is_some_and(|it| it.reserved.is_some())
        });
        // Without these, the node has been told to end all leases of the stream, or is about to be.
        let node = self.nodes.get_mut(&from)?;
        let Stream { state, profile } = self.streams.get(&stream)?;
        let reservation = node.reservations.get_mut(&stream)?;
        let room = match (self.pushes.are_accepted(Instant::now()), is_claiming) {
            (false, _) => 0,
            // The slots that are reserved for a claim may stay empty.
            (true, true) => items.len(),
            (true, false) => items.len().min(state.free(kind) as usize),
        };
        let tokens: Vec<String> = items.drain(room..).map(|item| item.token).collect();
        let count = |items: usize| u32::try_from(items).unwrap_or(u32::MAX);
        reservation.without_slot[kind as usize] += unsent + count(tokens.len());
        if room > 0 {
            reservation.held[kind as usize] += i64::from(count(room));
            state.take_slots(kind, count(room));
            let waiting = items.into_iter().map(|item| Waiting {
                node: from,
                item,
                is_late: false,
            });
            self.pushes
                .waiting
                .entry(stream)
                .or_default()
                .extend(waiting);
            state.announce_push();
            if let Some(entry) = self.profiles.get_mut(profile) {
                entry.last_pushed[kind as usize] = Some(stream);
                entry.last_woken[kind as usize] = stream;
            }
            self.reminder.arm();
        }
        let returned = Returned {
            stream,
            kind,
            tokens,
        };
        (!returned.tokens.is_empty()).then_some((node.link, returned))
    }

    /// Returns messages with the activities and batches among these items if their stream has closed. While this node stops, the leader
    /// would otherwise keep their leases for a worker that never got them.
    pub(in crate::claims) fn undeliverable(
        &self,
        from: NodeId,
        stream: u64,
        items: &[EncodedItem],
    ) -> Vec<Return> {
        if self.streams.contains_key(&stream) {
            return Vec::new();
        }
        let of_kind = |kind| {
            let items = items.iter().filter(|it| it.kind == kind);
            let returned = Returned {
                stream,
                kind,
                tokens: items.map(|it| it.token.clone()).collect(),
            };
            (!returned.tokens.is_empty()).then_some((self.nodes.get(&from)?.link, returned))
        };
        let kinds = [WorkKind::Activity, WorkKind::Entity];
        kinds.into_iter().filter_map(of_kind).collect()
    }

    /// Hands a stream the pushed items that are within its limits. Returns whether some are left.
    pub(in crate::claims) fn take_pushed(&mut self, id: u64) -> bool {
        let (Some(mut waiting), Some(stream)) =
            (self.pushes.waiting.remove(&id), self.streams.get(&id))
        else {
            return false;
        };
        let mut room = WorkKind::ALL.map(|kind| {
            let items = waiting.iter().filter(|it| it.item.kind == kind).count();
            items.saturating_sub(stream.state.excess(kind) as usize)
        });
        let fitting = waiting.extract_if(.., |it| {
            let room = &mut room[it.item.kind as usize];
            let fits = *room > 0;
            *room -= usize::from(fits);
            fits
        });
        let (nodes, items): (Vec<_>, Vec<_>) = fitting.map(|it| (it.node, it.item)).unzip();
        self.leases.add_items(id, &items);
        stream.state.hand(nodes.into_iter().zip(items).collect());
        let are_left = !waiting.is_empty();
        if are_left {
            self.pushes.waiting.insert(id, waiting);
        }
        are_left
    }

    /// Gives up an item that was handed to a stream. Its slot becomes free when the leader reports that the lease has ended.
    pub(in crate::claims) fn reject(
        &self,
        stream: u64,
        from: NodeId,
        item: EncodedItem,
    ) -> Option<Return> {
        let (kind, tokens) = (item.kind, vec![item.token]);
        Some((
            self.nodes.get(&from)?.link,
            Returned {
                stream,
                kind,
                tokens,
            },
        ))
    }

    /// Returns whether pushed items wait for their streams.
    pub(in crate::claims) fn has_pushed(&self) -> bool {
        !self.pushes.waiting.is_empty()
    }

    /// Gives up the pushed items that were waiting at the last call already. Returns the messages to send.
    pub(in crate::claims) fn return_late(&mut self) -> Vec<Return> {
        self.give_up(|it| std::mem::replace(&mut it.is_late, true))
    }

    /// Gives up all pushed items, and those that arrive soon, because a partition has a new leader. Returns the messages to send.
    pub(in crate::claims) fn pause_pushes(&mut self) -> Vec<Return> {
        self.pushes.paused_until = Some(Instant::now() + TAKEOVER_PAUSE);
        self.give_up(|_| true)
    }

    /// Their slots become free when the leaders report that the leases have ended.
    fn give_up(&mut self, mut goes: impl FnMut(&mut Waiting) -> bool) -> Vec<Return> {
        let mut tokens: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for (stream, Waiting { node, item, .. }) in self.pushes.remove(|_, it| goes(it)) {
            let leader = self.nodes.get_mut(&node);
            if let Some(reservation) = leader.and_then(|it| it.reservations.get_mut(&stream)) {
                reservation.returned[item.kind as usize] += 1;
            }
            let of = (node, stream, item.kind);
            tokens.entry(of).or_default().push(item.token);
        }
        let messages = tokens
            .into_iter()
            .filter_map(|((node, stream, kind), tokens)| {
                let returned = Returned {
                    stream,
                    kind,
                    tokens,
                };
                Some((self.nodes.get(&node)?.link, returned))
            });
        messages.collect()
    }
}
