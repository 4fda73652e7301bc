//! Decides which streams of this node claim work of which other nodes. Sends nothing itself, but returns the messages
//! to send.
//!
//! [`SlotReservations`] counts the slots that a stream uses for one node: those reserved for its open claim, and those
//! of the items that it has received. A slot becomes free when the node reports that the lease has ended, or when the
//! link is lost. This notice may be processed before the response with the item. The number of received items is then
//! negative for a moment, but never by more than the number of reserved slots.

mod pushes;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use longhaul_limiter::Priority;
use longhaul_types::NodeId;
use tokio::time::Instant;

use self::pushes::Pushes;
pub(super) use self::pushes::Return;
use super::availability::Availability;
use super::messages::{ByKind, Claim, Freed, Given, Gone, LeasedByStream, PollSeq};
use super::transport::LinkId;
use crate::pacing::Ends;
use crate::{
    LeaseHolder, Profile, Reminder, StreamLease, StreamLeases, StreamState, Urgency, WorkKind,
};

/// Maximum number of slots of one kind for one claim. The others are left for claims to other nodes.
const SLOTS_MAX: u32 = 256;

/// Maximum number of streams that are checked for free slots, to tell a leader among how many its work is shared.
const SHARING_MAX: usize = 64;

/// The streams of this node, and the nodes that may have work for them.
pub(super) struct Registry {
    nodes: BTreeMap<NodeId, Node>,
    streams: BTreeMap<u64, Stream>,
    profiles: BTreeMap<u64, ProfileEntry>,
    last_profile: u64,

    last_claim: u64,
    /// Numbers of the claims without a response.
    claims: BTreeSet<u64>,
    reminder: Reminder,
    pushes: Pushes,
    /// The leases of the items that streams have got.
    leases: StreamLeases,
}

/// A node with which there is a link.
struct Node {
    link: LinkId,
    /// By profile. Missing before the first claim.
    availabilities: BTreeMap<u64, Availability>,
    /// By stream.
    reservations: BTreeMap<u64, SlotReservations>,
}

struct Stream {
    state: Arc<StreamState>,
    profile: u64,
}

/// A profile, and the streams that have it.
struct ProfileEntry {
    profile: Profile,
    streams: BTreeSet<u64>,
    /// Whether one of them has had slots. The other kinds are never claimed.
    has_slots: ByKind<bool>,
    /// Whether no node has work for the profile. Streams check it without locking the registry.
    idle: Arc<AtomicBool>,
    /// The stream that was woken last.
    last_woken: ByKind<u64>,
    /// The stream that got the last pushed item.
    last_pushed: ByKind<Option<u64>>,
    /// That stream, while it leaves the next claim to one that was woken. Otherwise it would get all items, because it polls
    /// after each of them.
    passing: ByKind<Option<u64>>,
}

/// The slots that a stream uses for one node; see the [module](self).
#[derive(Clone, Copy, Debug, Default)]
struct SlotReservations {
    /// Slots for the open claim, if there is one.
    reserved: Option<ByKind<u32>>,
    /// Number of received items whose leases have not ended.
    held: ByKind<i64>,
    /// Number of pushed items that have got no slot, and whose leases have not ended.
    without_slot: ByKind<u32>,
    /// Number of the received items that were returned. Their ends are not responses from the worker.
    returned: ByKind<u32>,
}

/// A claim to send.
#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) ticket: Ticket,
    pub(super) claim: Claim,
}

/// Identifies an open claim.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ticket {
    number: u64,
    pub(super) link: LinkId,
    pub(super) stream: u64,
    profile: u64,
    pub(super) hub: longhaul_types::HubId,
    probes: bool,
}

/// Leases that are reported to a new leader.
#[derive(Debug)]
pub(super) struct Takeover {
    pub(super) link: LinkId,
    pub(super) streams: Vec<LeasedByStream>,
}

/// A message for a node about streams and profiles that have ended.
pub(super) type Unsubscribe = (LinkId, Gone);

impl Registry {
    pub(super) fn new(leases: StreamLeases) -> Self {
        Self {
            nodes: BTreeMap::new(),
            streams: BTreeMap::new(),
            profiles: BTreeMap::new(),
            last_profile: 0,

            last_claim: 0,
            claims: BTreeSet::new(),
            reminder: Reminder::default(),
            pushes: Pushes::default(),
            leases,
        }
    }

    /// Adds a stream. Returns a flag that is set while no node has work for it.
    pub(super) fn open(&mut self, state: Arc<StreamState>) -> Arc<AtomicBool> {
        let profile = Profile::of(&state.spec);
        let known = self
            .profiles
            .iter()
            .find(|(_, entry)| entry.profile == profile);
        let number = known.map_or(self.last_profile + 1, |(number, _)| *number);
        self.last_profile = self.last_profile.max(number);
        let entry = self.profiles.entry(number).or_insert_with(|| ProfileEntry {
            profile,
            streams: BTreeSet::new(),
            has_slots: [false; 3],
            idle: Arc::default(),
            last_woken: [0; 3],
            last_pushed: [None; 3],
            passing: [None; 3],
        });
        entry.streams.insert(state.id);
        for (has_slots, limit) in entry.has_slots.iter_mut().zip(state.spec.limits) {
            *has_slots |= limit > 0;
        }
        let idle = entry.idle.clone();
        let stream = Stream {
            profile: number,
            state,
        };
        self.streams.insert(stream.state.id, stream);
        self.settle(number);
        idle
    }

    /// Removes a stream. Returns the messages to send.
    pub(super) fn close(&mut self, id: u64) -> Vec<Unsubscribe> {
        let Some(stream) = self.streams.remove(&id) else {
            return Vec::new();
        };
        self.leases.end_stream(id);
        // The reminder returns the pushed items that the stream has not taken.
        let last = self.leave(stream.profile, id);
        let mut messages = Vec::new();
        for node in self.nodes.values_mut() {
            let mut gone = Gone::default();
            match node.reservations.get(&id) {
                // The message is sent after the response to the open claim.
                Some(reservation) if reservation.reserved.is_some() => {}
                Some(_) => {
                    node.reservations.remove(&id);
                    gone.streams.push(id);
                }
                None => {}
            }
            if last && node.availabilities.remove(&stream.profile).is_some() {
                gone.profiles.push(stream.profile);
            }
            if gone != Gone::default() {
                messages.push((node.link, gone));
            }
        }
        messages
    }

    /// Stops the claims of a stream, which keeps its items. Returns the messages to send.
    pub(super) fn drain(&mut self, id: u64) -> Vec<Unsubscribe> {
        let Some(profile) = self.streams.get(&id).map(|stream| stream.profile) else {
            return Vec::new();
        };
        if !self.leave(profile, id) {
            return Vec::new();
        }
        let nodes = self.nodes.values_mut();
        nodes
            .filter_map(|node| node.dismiss(profile, &self.streams))
            .collect()
    }

    /// Removes a stream from its profile. Returns whether the profile has ended with it.
    fn leave(&mut self, profile: u64, stream: u64) -> bool {
        let Some(entry) = self.profiles.get_mut(&profile) else {
            return false;
        };
        entry.streams.remove(&stream);
        let last = entry.streams.is_empty();
        if last {
            self.profiles.remove(&profile);
        }
        last
    }

    /// Reserves free slots of a stream for work that is at least as urgent as `urgencies_min`, and returns the claims to send.
    /// The slots are divided among the nodes that may have such work of the first priority, beginning with the longest wait.
    pub(super) fn poll(&mut self, id: u64, urgencies_min: ByKind<Urgency>) -> Vec<Outgoing> {
        let Some(stream) = self.streams.get(&id) else {
            return Vec::new();
        };
        let Some(entry) = self.profiles.get(&stream.profile) else {
            return Vec::new();
        };
        let urgencies_min =
            WorkKind::ALL.map(|kind| match entry.passing[kind as usize] == Some(id) {
                true => Urgency::MAX,
                false => urgencies_min[kind as usize],
            });
        let now = Instant::now();
        let nodes = self.nodes.values_mut();
        let offers = nodes.map(|node| (node.offers(stream, urgencies_min, now), node));
        let mut offers: Vec<_> = offers
            .filter(|(urgencies, _)| *urgencies != [None; 3])
            .collect();
        if offers.is_empty() {
            return Vec::new();
        }
        offers.sort_by_key(|(urgencies, _)| urgencies.iter().max().copied());
        let streams = WorkKind::ALL.map(|kind| {
            let sample = entry.streams.iter().take(SHARING_MAX);
            let free = sample.filter(|id| self.streams[id].state.free(kind) > 0);
            free.map(|_| 1).sum()
        });
        let mut claims = Vec::new();
        while let Some((urgencies, node)) = offers.pop() {
            let slots = WorkKind::ALL.map(|kind| {
                let later = offers.iter().filter_map(|(it, _)| it[kind as usize]);
                let priority = urgencies[kind as usize].map(Urgency::priority);
                let later = later.filter(|it| Some(it.priority()) <= priority);
                let share = stream
                    .state
                    .free(kind)
                    .div_ceil(1 + later.map(|_| 1).sum::<u32>());
                urgencies[kind as usize].map_or(0, |_| share.min(SLOTS_MAX))
            });
            if slots == [0; 3] {
                continue;
            }
            let probes = node.reserve(stream, slots);
            self.last_claim += 1;
            self.claims.insert(self.last_claim);
            let unregistered = node.availabilities[&stream.profile].is_unregistered();
            claims.push(Outgoing {
                ticket: Ticket {
                    number: self.last_claim,
                    link: node.link,
                    stream: id,
                    profile: stream.profile,
                    hub: entry.profile.hub,
                    probes,
                },
                claim: Claim {
                    profile: stream.profile,
                    introduction: unregistered.then(|| entry.profile.clone()),
                    stream: id,
                    slots,
                    streams,
                    gives_credit: self.pushes.are_accepted(now),
                },
            });
        }
        claims
    }

    /// Handles the response to a claim. Returns a message to send if the stream or its profile has ended meanwhile.
    pub(super) fn given(&mut self, ticket: Ticket, given: Given) -> Option<Unsubscribe> {
        self.claims.remove(&ticket.number);
        let node = node_of(&mut self.nodes, ticket)?;
        if let Some(availability) = node.availabilities.get_mut(&ticket.profile) {
            availability.end(ticket.stream, ticket.probes, given.kinds);
        }
        let message = match self.streams.get(&ticket.stream) {
            Some(stream) => {
                if let Some(reservation) = node.reservations.get_mut(&ticket.stream) {
                    if given.tells_ended {
                        self.leases.add_items(ticket.stream, &given.items);
                    }
                    reservation.take(ticket.link.node, given, &stream.state);
                }
                match self.profiles.contains_key(&ticket.profile) {
                    true => None,
                    // The stream has begun to drain meanwhile.
                    false => node.dismiss(ticket.profile, &self.streams),
                }
            }
            None => Some(node.unsubscribe(ticket, &self.profiles)),
        };
        if let Some(entry) = self.profiles.get_mut(&ticket.profile) {
            entry.passing = [None; 3];
        }
        self.settle(ticket.profile);
        message
    }

    /// Handles a failed claim. If the link is still open, returns a message that ends all leases of the stream there,
    /// and stops claims of the profile until [`Registry::end_pause`] is called.
    pub(super) fn failed(&mut self, ticket: Ticket) -> Option<Unsubscribe> {
        self.claims.remove(&ticket.number);
        let node = node_of(&mut self.nodes, ticket)?;
        if let Some(availability) = node.availabilities.get_mut(&ticket.profile) {
            availability.pause();
        }
        let reservation = node.reservations.get(&ticket.stream).copied();
        let message = node.unsubscribe(ticket, &self.profiles);
        self.pushes
            .forget(|stream, node| (stream, node) == (ticket.stream, ticket.link.node));
        if let (Some(reservation), Some(stream)) = (reservation, self.streams.get(&ticket.stream)) {
            reservation.lose(&stream.state);
        }
        Some(message)
    }

    /// Lets streams claim again after [`Registry::failed`].
    pub(super) fn end_pause(&mut self, ticket: Ticket) {
        let node = node_of(&mut self.nodes, ticket);
        let availability = node.and_then(|node| node.availabilities.get_mut(&ticket.profile));
        if let Some(availability) = availability {
            availability.end_pause();
        }
        self.settle(ticket.profile);
    }

    /// Lets the stream of a rejected claim try again.
    pub(super) fn end_rejection(&mut self, ticket: Ticket) {
        let node = node_of(&mut self.nodes, ticket);
        if let Some(availability) = node.and_then(|it| it.availabilities.get_mut(&ticket.profile)) {
            availability.end_rejection(ticket.stream);
        }
        self.settle(ticket.profile);
    }

    /// Forgets what a node has said about work for the profile of a stream. The next claim subscribes again.
    pub(super) fn forget_availability(&mut self, node: NodeId, stream: u64) {
        let Some(&Stream { profile, .. }) = self.streams.get(&stream) else {
            return;
        };
        let node = self.nodes.get_mut(&node);
        if let Some(availability) = node.and_then(|it| it.availabilities.get_mut(&profile)) {
            *availability = Availability::default();
        }
        if let Some(entry) = self.profiles.get_mut(&profile) {
            entry.passing = [None; 3];
        }
        self.settle(profile);
    }

    /// Adds a node with a new link. It may have work for all streams.
    pub(super) fn link_opened(&mut self, link: LinkId) {
        let opened = Node {
            link,
            availabilities: BTreeMap::new(),
            reservations: BTreeMap::new(),
        };
        self.nodes.insert(link.node, opened);
        self.settle_all();
    }

    /// Removes a node whose link is lost, and frees the slots of its items.
    pub(super) fn link_lost(&mut self, node: NodeId) {
        let Some(lost) = self.nodes.remove(&node) else {
            return;
        };
        self.pushes.forget(|_, of| of == node);
        self.settle_all();
        for (id, reservation) in lost.reservations {
            if let Some(stream) = self.streams.get(&id) {
                reservation.lose(&stream.state);
            }
        }
    }

    /// Lets the next claim of a profile go to a node whose work passes.
    pub(super) fn note_passing(&mut self, node: NodeId, profile: u64, kind: WorkKind) {
        let node = self.nodes.get_mut(&node);
        if let Some(availability) = node.and_then(|node| node.availabilities.get_mut(&profile)) {
            availability.note_passing(kind);
        }
    }

    /// Handles a notice that a node has work.
    pub(super) fn ready(
        &mut self,
        node: NodeId,
        profile: u64,
        kind: WorkKind,
        (poll, priority): (PollSeq, Priority),
    ) {
        let node = self.nodes.get_mut(&node);
        let availability = node.and_then(|node| node.availabilities.get_mut(&profile));
        let (Some(availability), Some(entry)) = (availability, self.profiles.get(&profile)) else {
            return;
        };
        availability.on_notice(kind, poll, priority);
        let before = entry.last_woken[kind as usize];
        self.settle(profile);
        if let Some(entry) = self.profiles.get_mut(&profile)
            && let woken = entry.last_woken[kind as usize]
            && let Some(pushed) = entry.last_pushed[kind as usize].take()
            && woken != before
            && woken != pushed
        {
            entry.passing[kind as usize] = Some(pushed);
            self.reminder.arm();
        }
    }

    /// Keeps the slots of the activities that a notice ends without a response.
    pub(super) fn occupy(&self, streams: &BTreeMap<u64, Freed>) {
        for (id, freed) in streams.iter().filter(|(_, it)| !it.occupying.is_empty()) {
            if let Some(stream) = self.streams.get(id) {
                stream.state.occupy_remote(&self.leases, &freed.occupying);
            }
        }
    }

    /// Handles a notice that leases have ended.
    pub(super) fn freed(&mut self, node: NodeId, streams: &BTreeMap<u64, Freed>) {
        let Some(node) = self.nodes.get_mut(&node) else {
            return;
        };
        for (id, freed) in streams {
            let reservation = node.reservations.get_mut(id);
            if let (Some(reservation), Some(stream)) = (reservation, self.streams.get(id)) {
                let (slots, without_response) = (
                    reservation.freed(freed.slots),
                    [0, freed.without_response, 0],
                );
                for kind in WorkKind::ALL {
                    let index = kind as usize;
                    let returned = reservation.returned[index].min(slots[index]);
                    reservation.returned[index] -= returned;
                    stream.state.free_slots(kind, returned);
                    let ends = Ends::of(slots[index] - returned, without_response[index]);
                    stream.state.end_items(kind, ends);
                }
            }
        }
    }

    /// Returns the number of a stream's slots that are taken for items which it has not been handed: by open claims, by pushed
    /// items, and by those that have gone back.
    pub(super) fn unsent(&self, id: u64) -> ByKind<u32> {
        let reservations = || {
            self.nodes
                .values()
                .filter_map(|it| it.reservations.get(&id))
        };
        WorkKind::ALL.map(|kind| {
            let index = kind as usize;
            let of_node =
                |it: &SlotReservations| it.reserved.unwrap_or_default()[index] + it.returned[index];
            reservations().map(of_node).sum::<u32>() + self.pushes.count(id, kind)
        })
    }

    /// Returns the links with all nodes.
    pub(super) fn links(&self) -> Vec<LinkId> {
        self.nodes.values().map(|it| it.link).collect()
    }

    /// Returns the number of the last claim.
    pub(super) fn last_claim(&self) -> u64 {
        self.last_claim
    }

    /// Returns whether this claim or an earlier one has no response yet, and may still get items.
    pub(super) fn is_on_its_way(&self, last: u64) -> bool {
        self.claims.first().is_some_and(|first| *first <= last)
    }

    /// Counts these leases for the new leader of their partition from now on. Returns what to report to it, or `None`
    /// if there is no link with it.
    pub(super) fn begin_takeover(
        &mut self,
        leader: NodeId,
        leases: &[StreamLease],
    ) -> Option<Takeover> {
        let node = self.nodes.get_mut(&leader)?;
        let mut streams: BTreeMap<u64, LeasedByStream> = BTreeMap::new();
        for lease in leases {
            let LeaseHolder::Stream(id) = lease.holder else {
                continue;
            };
            let Some(Stream { state, .. }) = self.streams.get(&id) else {
                continue;
            };
            state.take_slots(lease.kind(), 1);
            node.reservations.entry(id).or_default().held[lease.kind() as usize] += 1;
            let of_stream = streams.entry(id).or_insert_with(|| LeasedByStream {
                stream: id,
                profile: Profile::of(&state.spec),
                leases: Vec::new(),
            });
            of_stream.leases.push(lease.clone());
        }
        Some(Takeover {
            link: node.link,
            streams: streams.into_values().collect(),
        })
    }

    /// Frees the slots of the leases that the new leader has not taken over. `ended` has their numbers.
    ///
    /// Returns the message to send if streams have ended meanwhile. Their own message may have overtaken the report, which has then
    /// opened them again at the leader.
    pub(super) fn end_takeover(
        &mut self,
        link: LinkId,
        streams: &[LeasedByStream],
        ended: &BTreeSet<u64>,
    ) -> Option<Unsubscribe> {
        let node = self.nodes.get_mut(&link.node);
        let node = node.filter(|it| it.link == link)?;
        let mut gone = Gone::default();
        for LeasedByStream { stream, leases, .. } in streams {
            if !self.streams.contains_key(stream) {
                gone.streams.push(*stream);
            }
            let mut slots = ByKind::default();
            for lease in leases {
                slots[lease.kind() as usize] += u32::from(ended.contains(&lease.id.parts().0));
            }
            let reservation = node.reservations.get_mut(stream);
            if let (Some(reservation), Some(stream)) = (reservation, self.streams.get(stream)) {
                release(&stream.state, reservation.freed(slots));
            }
        }
        (!gone.streams.is_empty()).then_some((link, gone))
    }

    fn settle_all(&mut self) {
        let profiles: Vec<u64> = self.profiles.keys().copied().collect();
        for profile in profiles {
            self.settle(profile);
        }
    }

    /// Records whether any node has work for a profile, and wakes streams for it.
    fn settle(&mut self, number: u64) {
        let Some(entry) = self.profiles.get(&number) else {
            return;
        };
        let is_idle = |node: &Node| {
            let availability = node.availabilities.get(&number);
            availability.is_some_and(|it| it.is_idle(entry.has_slots))
        };
        entry
            .idle
            .store(self.nodes.values().all(is_idle), Ordering::SeqCst);
        if self.wake(number, 1) {
            self.reminder.arm();
        }
    }

    /// Returns the reminder that has to call [`Registry::wake_more`].
    pub(super) fn reminder(&self) -> Reminder {
        self.reminder.clone()
    }

    /// Wakes further streams for the work that no stream has claimed. Returns whether more may be waiting.
    pub(super) fn wake_more(&mut self, factor: usize) -> bool {
        for entry in self.profiles.values_mut() {
            entry.passing = [None; 3];
        }
        let mut more = false;
        for profile in Vec::from_iter(self.profiles.keys().copied()) {
            more |= self.wake(profile, factor);
        }
        more
    }

    /// Wakes `factor` times as many streams of a profile as the nodes may have work for, in rotation. Returns whether more may
    /// be waiting.
    fn wake(&mut self, number: u64, factor: usize) -> bool {
        let Some(entry) = self.profiles.get_mut(&number) else {
            return false;
        };
        let availabilities = || self.nodes.values().map(|it| it.availabilities.get(&number));
        let mut more = false;
        for (kind, last) in WorkKind::ALL.into_iter().zip(&mut entry.last_woken) {
            let wanted = availabilities().map(|it| it.map_or(1, |it| it.streams_wanted(kind)));
            let mut wanted = wanted.sum::<usize>().saturating_mul(factor);
            if wanted == 0 || !entry.has_slots[kind as usize] {
                continue;
            }
            for id in entry
                .streams
                .range(*last + 1..)
                .chain(entry.streams.range(..=*last))
            {
                if wanted == 0 {
                    more = true;
                    break;
                }
                let offers = |it: &Availability| it.offers(kind) && !it.is_rejected_by(*id, kind);
                if availabilities().any(|it| it.is_none_or(offers))
                    && self.streams[id].state.free(kind) > 0
                    && self.streams[id].state.wake_if_looking()
                {
                    (*last, wanted) = (*id, wanted - 1);
                }
            }
        }
        more
    }
}

/// Returns the node of a claim, or `None` if the link of the claim is lost.
fn node_of(nodes: &mut BTreeMap<NodeId, Node>, ticket: Ticket) -> Option<&mut Node> {
    let node = nodes.get_mut(&ticket.link.node)?;
    (node.link == ticket.link).then_some(node)
}

impl Node {
    /// Returns the estimated urgency of each kind of work that a stream may claim from the node now.
    fn offers(
        &mut self,
        stream: &Stream,
        urgencies_min: ByKind<Urgency>,
        now: Instant,
    ) -> ByKind<Option<Urgency>> {
        let id = stream.state.id;
        let reservation = self.reservations.get(&id);
        if reservation.is_some_and(|reservation| reservation.reserved.is_some()) {
            return [None; 3];
        }
        let availability = self.availabilities.entry(stream.profile).or_default();
        WorkKind::ALL.map(|kind| {
            let offers = availability.offers(kind) && !availability.is_rejected_by(id, kind);
            let urgency = availability.urgency(kind, now);
            (offers && stream.state.free(kind) > 0 && urgency >= urgencies_min[kind as usize])
                .then_some(urgency)
        })
    }

    /// Reserves slots of a stream for a claim. Returns whether other streams have to wait for the response.
    fn reserve(&mut self, stream: &Stream, slots: ByKind<u32>) -> bool {
        for (kind, slots) in WorkKind::ALL.into_iter().zip(slots) {
            stream.state.take_slots(kind, slots);
        }
        let reservation = self.reservations.entry(stream.state.id).or_default();
        reservation.reserved = Some(slots);
        let availability = self.availabilities.entry(stream.profile).or_default();
        availability.begin(slots)
    }

    /// Removes a profile whose streams are all draining. Returns the message to send. Does nothing while one of the
    /// streams has an open claim, because the node still needs the profile for that.
    fn dismiss(&mut self, profile: u64, streams: &BTreeMap<u64, Stream>) -> Option<Unsubscribe> {
        let is_of_it = |id: &u64| streams.get(id).is_some_and(|it| it.profile == profile);
        let mut reservations = self.reservations.iter();
        if reservations.any(|(id, reservation)| reservation.reserved.is_some() && is_of_it(id)) {
            return None;
        }
        self.availabilities.remove(&profile)?;
        let gone = Gone {
            streams: Vec::new(),
            profiles: vec![profile],
        };
        Some((self.link, gone))
    }

    /// Removes the slots of a stream that has ended, or whose claim has failed. Returns the message to send.
    fn unsubscribe(
        &mut self,
        ticket: Ticket,
        profiles: &BTreeMap<u64, ProfileEntry>,
    ) -> Unsubscribe {
        self.reservations.remove(&ticket.stream);
        let mut gone = Gone {
            streams: vec![ticket.stream],
            profiles: Vec::new(),
        };
        // The claim may have registered the profile again after its end was reported.
        if !profiles.contains_key(&ticket.profile) {
            gone.profiles.push(ticket.profile);
        }
        (self.link, gone)
    }
}

impl SlotReservations {
    /// Returns the number of used slots: those of received items, and those reserved for the open claim.
    fn slots(&self) -> ByKind<u32> {
        let reserved = self.reserved.unwrap_or_default();
        WorkKind::ALL.map(|kind| {
            let (reserved, held) = (reserved[kind as usize], self.held[kind as usize]);
            u32::try_from(i64::from(reserved) + held).unwrap_or(0)
        })
    }

    /// Hands the items of a response to the stream, and frees the reserved slots that are left.
    fn take(&mut self, from: NodeId, given: Given, state: &StreamState) {
        let before = self.slots();
        self.reserved = None;
        for (held, taken) in self.held.iter_mut().zip(given.taken()) {
            // No more leases can have ended than items were received.
            *held = held.saturating_add_unsigned(taken).max(0);
        }
        let after = self.slots();
        state.hand(given.items.into_iter().map(|it| (from, it)).collect());
        let unused = WorkKind::ALL.map(|kind| before[kind as usize] - after[kind as usize]);
        release(state, unused);
    }

    /// Frees all slots, because the node ends the leases. The worker may still run their items.
    fn lose(&self, state: &StreamState) {
        for (kind, slots) in WorkKind::ALL.into_iter().zip(self.slots()) {
            let held = u32::try_from(self.held[kind as usize]).unwrap_or(0);
            state.end_items(kind, Ends::of(held, held));
            state.free_slots(kind, slots - held);
        }
    }

    /// Removes the slots of leases that have ended. Returns how many slots are free again.
    fn freed(&mut self, slots: ByKind<u32>) -> ByKind<u32> {
        let taken = self.slots();
        WorkKind::ALL.map(|kind| {
            let without_slot = slots[kind as usize].min(self.without_slot[kind as usize]);
            self.without_slot[kind as usize] -= without_slot;
            let freed = (slots[kind as usize] - without_slot).min(taken[kind as usize]);
            self.held[kind as usize] -= i64::from(freed);
            freed
        })
    }
}

fn release(state: &StreamState, slots: ByKind<u32>) {
    for (kind, slots) in WorkKind::ALL.into_iter().zip(slots) {
        state.free_slots(kind, slots);
    }
}

#[cfg(test)]
mod tests;
