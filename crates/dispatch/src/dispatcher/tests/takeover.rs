//! Tests of leases that earlier leaders gave.

use super::*;
use crate::{LeaseHolder, StreamLease};

impl Fixture {
    /// Creates an instance with an activity, and leases the activity to a worker.
    fn lease_activity(&mut self, id: &str, stream: &WorkerStream) -> LeaseId {
        self.create(id, "A");
        let turns = self.claim_turns(stream);
        self.respond(turns[0].0, vec![activity("X")]);
        lease_of(&self.claim(stream, WorkKind::Activity)[0])
    }

    /// Ends the leadership, and lets another replica with the same state lead. Returns the leases that it is told
    /// about.
    pub(super) fn change_leader(&mut self) -> Vec<StreamLease> {
        let kept = self.dispatcher.release_all();
        let redelivery = RedeliveryPolicy::default();
        self.dispatcher = Dispatcher::new(LeaderTerm::of_whole(2), tokens(), redelivery);
        kept
    }

    /// Withholds the activity of an instance, as a new leader does.
    fn withhold(&mut self, id: &str) -> Offer {
        let key = Self::key(id);
        let instance = self.tables.instance(&key).expect("memory").expect("there");
        let seq = *instance.activities.inline.keys().next().expect("scheduled");
        let class = Class::new("X".into(), None, None);
        let withheld = self
            .dispatcher
            .withhold(Item::Activity(key, seq), class, self.now);
        withheld.expect("not tracked yet")
    }

    pub(super) fn take_over(
        &mut self,
        lease: &StreamLease,
        stream: Option<&WorkerStream>,
    ) -> Takeover {
        let stream = stream.map(|stream| &stream.state);
        let taken = self
            .dispatcher
            .take_over(&mut self.tables, lease, stream)
            .expect("memory does not break");
        self.assert_consistent();
        taken
    }
}

#[test]
fn a_leased_activity_stays_leased_and_its_result_counts() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(10, None);
    let lease = fixture.lease_activity("a", &stream);
    let kept = fixture.change_leader();
    assert_eq!(kept.len(), 1);
    assert_eq!(stream.state.out(), 0);
    let offer = fixture.withhold("a");
    assert!(fixture.claim(&stream, WorkKind::Activity).is_empty());

    assert_eq!(fixture.take_over(&kept[0], Some(&stream)), Takeover::Taken);
    assert_eq!(
        fixture.take_over(&kept[0], Some(&stream)),
        Takeover::Declined
    );
    fixture.dispatcher.offer_delayed(offer);
    assert!(fixture.claim(&stream, WorkKind::Activity).is_empty());
    assert_eq!(stream.state.out(), 1);
    fixture.finish(lease);
    assert_eq!(stream.state.out(), 0);
    assert_eq!(fixture.take_over(&kept[0], Some(&stream)), Takeover::Ended);
}

#[test]
fn an_activity_that_no_worker_has_is_offered() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(10, None);
    fixture.lease_activity("a", &stream);
    fixture.change_leader();
    let offer = fixture.withhold("a");
    fixture.dispatcher.offer_delayed(offer);
    assert_eq!(fixture.claim(&stream, WorkKind::Activity).len(), 1);
}

#[test]
fn a_result_counts_until_the_activity_is_handed_out_again() {
    for again in [false, true] {
        let mut fixture = Fixture::new();
        let stream = fixture.stream(10, None);
        let early = fixture.lease_activity("a", &stream);
        fixture.change_leader();
        let offer = fixture.withhold("a");
        fixture.dispatcher.offer_delayed(offer);
        if again {
            assert_eq!(fixture.claim(&stream, WorkKind::Activity).len(), 1);
        }
        for id in ["b", "a"] {
            let taken = fixture.dispatcher.take_over_completed(
                &mut fixture.tables,
                &Fixture::key(id),
                early,
            );
            taken.expect("memory does not break");
            fixture.assert_consistent();
            let begun = fixture.dispatcher.begin_activity(early);
            assert_eq!(begun.is_some(), id == "a" && !again, "{id}, {again}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_activity_waits_a_limited_time_for_its_worker_to_reconnect() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(10, None);
    fixture.lease_activity("a", &stream);
    assert!(fixture.stream_reconnects(stream.state.id).is_empty());
    assert_eq!(stream.state.out(), 0);
    assert!(fixture.claim(&stream, WorkKind::Activity).is_empty());

    // The next leader waits no longer than this one would have.
    tokio::time::advance(Duration::from_secs(30)).await;
    let kept = fixture.change_leader();
    assert!(matches!(kept[0].holder, LeaseHolder::Reconnecting { .. }));
    fixture.withhold("a");
    assert_eq!(fixture.take_over(&kept[0], None), Takeover::Taken);
    assert!(fixture.take_back_reconnecting().is_empty());
    assert!(fixture.claim(&stream, WorkKind::Activity).is_empty());
    tokio::time::advance(Duration::from_secs(15)).await;
    assert!(fixture.take_back_reconnecting().is_empty());
    assert_eq!(fixture.claim(&stream, WorkKind::Activity).len(), 1);
}

#[test]
fn a_turn_is_handed_out_again_at_once() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(10, None);
    fixture.create("a", "A");
    fixture.claim_turns(&stream);
    assert!(fixture.change_leader().is_empty());
}

#[test]
fn the_result_tells_whether_a_worker_may_have_had_the_activity_before() {
    for before in ["nothing", "abandoned", "lost", "withheld", "restart"] {
        let mut fixture = Fixture::new();
        let (first, second) = (fixture.stream(10, None), fixture.stream(10, None));
        let mut lease = fixture.lease_activity("a", &first);
        match before {
            "abandoned" => assert!(fixture.abandon(lease, false).is_none()),
            "lost" => assert!(fixture.stream_lost(first.state.id).is_empty()),
            "withheld" => {
                fixture.change_leader();
                let offer = fixture.withhold("a");
                fixture.dispatcher.offer_delayed(offer);
            }
            "restart" => {
                let seq = fixture
                    .dispatcher
                    .begin_activity(lease)
                    .expect("leased")
                    .seq;
                fixture.change_leader();
                let item = Item::Activity(Fixture::key("a"), seq);
                let (class, since) = (
                    Class::new("X".into(), None, None),
                    Position::Since(Timestamp::EPOCH),
                );
                fixture.dispatcher.offer_at(item, class, since);
            }
            _ => {}
        }
        if before != "nothing" {
            lease = lease_of(&fixture.claim(&second, WorkKind::Activity)[0]);
        }
        let activity = fixture.dispatcher.begin_activity(lease).expect("leased");
        assert_eq!(activity.is_redelivered, before != "nothing", "{before}");
    }
}
