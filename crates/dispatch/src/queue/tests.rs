//! Tests of the ordinary queues without a dispatcher.

use longhaul_types::{HashRange, InstanceId};

use super::backlogs::Backlogs;
use super::*;

const HUB: HubId = HubId(1);
const TURN: WorkKind = WorkKind::Orchestration;

fn key(hub: HubId, id: &str) -> InstanceKey {
    InstanceKey::new(hub, InstanceId::trusted(id))
}

/// Returns a queue with the turns of these instances. Their tickets count from 0.
fn queue_of(turns: &[(HubId, &str, End)]) -> ReadyQueue {
    let led = Backlogs::default().lead(HashRange::around(0, 0));
    let mut queue = ReadyQueue::new(ReadyCounts::default(), led);
    let mut effects = Effects::default();
    for (ticket, (hub, id, end)) in (0..).zip(turns) {
        let (item, class) = (
            Item::Turn(key(*hub, id)),
            Class::new("A".into(), None, None),
        );
        let entry = Entry::at_back(item, class, ticket, Timestamp::EPOCH);
        queue.push(Entry { end: *end, ..entry }, &mut effects);
    }
    assert_eq!(effects.woken.len(), turns.len());
    queue
}

fn pop(queue: &mut ReadyQueue, leaves: bool) -> Option<Popped> {
    let at = (Tier::Ordinary, Timestamp::EPOCH);
    queue.pop((HUB, TURN), at, |_| true, |_| leaves)
}

fn pop_all(queue: &mut ReadyQueue) -> Vec<String> {
    let ids = std::iter::from_fn(|| match pop(queue, false)? {
        Popped::Item(taken, _) => Some(taken.item.item.key().id.to_string()),
        Popped::Left(_) => None,
    });
    ids.collect()
}

#[test]
fn an_item_that_is_left_to_others_stays_first_and_counted() {
    let mut queue = queue_of(&[(HUB, "a", End::Back), (HUB, "b", End::Front)]);
    assert!(matches!(pop(&mut queue, true), Some(Popped::Left(_))));
    assert_eq!(queue.counts().count(TURN), 2);
    assert_eq!(pop_all(&mut queue), ["b", "a"]);
    assert_eq!(queue.counts().count(TURN), 0);
}

#[test]
fn a_purge_removes_only_the_entry_with_its_ticket() {
    let mut queue = queue_of(&[(HUB, "a", End::Back), (HUB, "b", End::Back)]);
    for id in ["a", "b"] {
        queue.purge(&key(HUB, id), TURN, |ticket| ticket == 0);
    }
    assert_eq!(queue.counts().count(TURN), 1);
    assert_eq!(pop_all(&mut queue), ["b"]);
    assert_eq!(queue.get(HUB, TURN).and_then(Waiting::oldest), None);
}

#[test]
fn draining_a_hub_hides_its_items_before_they_are_read() {
    let other = HubId(2);
    let turns = [(other, "a"), (HUB, "b"), (other, "c")];
    let mut queue = queue_of(&turns.map(|(hub, id)| (hub, id, End::Back)));
    let drained = queue.drain(other);
    assert!(!queue.counts().may_have(other, TURN));
    assert_eq!(Vec::from_iter(drained.map(|(_, it)| it.ticket)), [0, 2]);
    assert_eq!(pop_all(&mut queue), ["b"]);
}
