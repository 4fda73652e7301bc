//! Tests of the registry with messages that arrive late or in another order.

use bytes::Bytes;
use longhaul_engine::InstanceKey;
use longhaul_types::{HubId, InstanceId};

use super::*;
use crate::claims::messages::{Polled, Pushed};
use crate::{Capabilities, EncodedItem, LeaseId, StreamSpec};

const HUB: HubId = HubId(1);
const THERE: NodeId = NodeId(2);
const FIRST: LinkId = LinkId {
    node: THERE,
    number: 1,
};
const SECOND: LinkId = LinkId { number: 2, ..FIRST };
const ANY: ByKind<Urgency> = [Urgency::MIN; 3];
const KIND: WorkKind = WorkKind::Activity;

fn item() -> EncodedItem {
    EncodedItem {
        kind: KIND,
        token: "token".to_owned(),
        key: InstanceKey::new(HUB, InstanceId::trusted("a")),
        bytes: Bytes::new(),
        suspicion: crate::Suspicion::default(),
    }
}

/// A stream with three slots, a node, and an open claim.
struct Fixture {
    registry: Registry,
    stream: Arc<StreamState>,
    ticket: Ticket,
}

impl Fixture {
    fn new() -> Self {
        let spec = StreamSpec {
            hub: HUB,
            worker_id: None,
            limits: [0, 3, 0],
            filters: None,
            capabilities: Capabilities::default(),
        };
        let stream = Arc::new(StreamState::new(1, spec, None));
        let mut registry = Registry::new(StreamLeases::default());
        registry.open(stream.clone());
        registry.link_opened(FIRST);
        let claims = registry.poll(stream.id, ANY);
        assert_eq!(claims[0].claim.slots, [0, 3, 0]);
        assert!(claims[0].claim.introduction.is_some());
        assert_eq!(stream.free(KIND), 0);
        assert!(registry.poll(stream.id, ANY).is_empty(), "one at a time");
        Self {
            ticket: claims[0].ticket,
            registry,
            stream,
        }
    }

    fn give(&mut self, items: usize) -> Option<Unsubscribe> {
        let polled = Polled {
            priority: Priority::DEFAULT,
            poll: PollSeq(1),
            more: false,
            unsent: 0,
            rejected: false,
            has_left_fan_out: false,
            waited: std::time::Duration::ZERO,
        };
        let given = Given {
            items: vec![item(); items],
            kinds: [None, Some(polled), None],
            tells_ended: true,
        };
        self.registry.given(self.ticket, given)
    }

    fn freed(&mut self, slots: u32) {
        let freed = Freed {
            slots: [0, slots, 0],
            ended: Vec::new(),
            without_response: 0,
            occupying: Vec::new(),
        };
        let streams = BTreeMap::from([(self.stream.id, freed)]);
        self.registry.freed(THERE, &streams);
    }
}

#[test]
fn slots_of_items_are_taken_and_the_rest_is_free() {
    let mut fixture = Fixture::new();
    assert_eq!(fixture.give(2), None);
    assert_eq!(fixture.stream.free(KIND), 1);
    fixture.freed(1);
    assert_eq!(fixture.stream.free(KIND), 2);
    fixture.freed(5);
    assert_eq!(fixture.stream.free(KIND), 3, "no more than were taken");
}

#[test]
fn the_end_of_a_stream_is_repeated_if_it_may_have_overtaken_a_report() {
    for ends in [false, true] {
        let mut fixture = Fixture::new();
        fixture.give(1);
        let (registry, id) = (&mut fixture.registry, fixture.stream.id);
        let lease = StreamLease {
            key: item().key,
            id: LeaseId::from_parts(1, 0),
            holder: LeaseHolder::Stream(id),
            doubt_max: None,
        };
        let report = registry.begin_takeover(THERE, &[lease]).expect("linked");
        if ends {
            assert_eq!(registry.close(id)[0].1.streams, [id]);
        }
        let again = registry.end_takeover(FIRST, &report.streams, &BTreeSet::new());
        let again = again.map(|(_, gone)| gone.streams);
        assert_eq!(again, ends.then(|| vec![id]));
    }
}

#[test]
fn items_that_have_gone_back_do_not_count_as_sent_to_the_worker() {
    let mut fixture = Fixture::new();
    fixture.give(1);
    let sent = |it: &Fixture| it.stream.leased()[1] - it.registry.unsent(it.stream.id)[1];
    let pushed = Pushed {
        stream: fixture.stream.id,
        hub: HUB,
        kind: KIND,
        items: vec![item(); 2],
        unsent: 0,
    };
    assert!(fixture.registry.pushed(THERE, pushed).is_none());
    assert_eq!((fixture.stream.free(KIND), sent(&fixture)), (0, 1));
    assert_eq!(fixture.registry.pause_pushes().len(), 1);
    assert_eq!((fixture.stream.free(KIND), sent(&fixture)), (0, 1));
    fixture.freed(2);
    assert_eq!((fixture.stream.free(KIND), sent(&fixture)), (2, 1));
}

#[test]
fn a_lease_may_end_before_its_item_is_received() {
    let mut fixture = Fixture::new();
    fixture.freed(1);
    assert_eq!(fixture.stream.free(KIND), 1);
    fixture.give(2);
    assert_eq!(fixture.stream.free(KIND), 2);
    fixture.freed(1);
    assert_eq!(fixture.stream.free(KIND), 3);
}

#[test]
fn too_many_ended_leases_free_only_the_used_slots() {
    let mut fixture = Fixture::new();
    fixture.freed(2);
    fixture.give(1);
    assert_eq!(fixture.stream.free(KIND), 3);
}

#[test]
fn a_lost_link_frees_all_slots_and_late_responses_are_ignored() {
    for items in [0, 2] {
        let mut fixture = Fixture::new();
        if items > 0 {
            fixture.give(items);
        }
        fixture.registry.link_lost(THERE);
        assert_eq!(fixture.stream.free(KIND), 3);
        fixture.registry.link_opened(SECOND);
        assert_eq!(fixture.give(2), None);
        assert!(fixture.registry.failed(fixture.ticket).is_none());
        fixture.freed(1);
        assert_eq!(fixture.stream.free(KIND), 3);
    }
}

#[test]
fn the_end_of_a_stream_is_reported_after_the_response_to_its_claim() {
    let mut fixture = Fixture::new();
    let (id, profile) = (fixture.stream.id, fixture.ticket.profile);
    let early = fixture.registry.close(id);
    let profiles = vec![profile];
    let streams = Vec::new();
    assert_eq!(early, [(FIRST, Gone { streams, profiles })]);
    let (streams, profiles) = (vec![id], vec![profile]);
    let late = (FIRST, Gone { streams, profiles });
    assert_eq!(fixture.give(2), Some(late));
    assert!(fixture.registry.close(id).is_empty());
}

#[test]
fn a_draining_stream_claims_nothing_and_keeps_its_items() {
    let mut fixture = Fixture::new();
    let (id, profile) = (fixture.stream.id, fixture.ticket.profile);
    assert!(fixture.registry.drain(id).is_empty(), "it still claims");
    let (streams, profiles) = (Vec::new(), vec![profile]);
    let message = (FIRST, Gone { streams, profiles });
    assert_eq!(fixture.give(2), Some(message));
    assert_eq!(fixture.stream.free(KIND), 1);
    assert!(fixture.registry.poll(id, ANY).is_empty());
    let (streams, profiles) = (vec![id], Vec::new());
    let end = fixture.registry.close(id);
    assert_eq!(end, [(FIRST, Gone { streams, profiles })]);
}

#[test]
fn a_failed_claim_frees_all_slots_and_is_repeated_after_a_pause() {
    let mut fixture = Fixture::new();
    let id = fixture.stream.id;
    let (streams, profiles) = (vec![id], Vec::new());
    let message = fixture.registry.failed(fixture.ticket);
    assert_eq!(message, Some((FIRST, Gone { streams, profiles })));
    assert_eq!(fixture.stream.free(KIND), 3);
    assert!(fixture.registry.poll(id, ANY).is_empty());
    fixture.registry.end_pause(fixture.ticket);
    assert_eq!(fixture.registry.poll(id, ANY).len(), 1);
}
