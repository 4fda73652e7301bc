//! Tests of leases that earlier leaders gave.

use longhaul_engine::history::event;

use super::*;
use crate::{LeaseHolder, LeaseUncertainty, Runs, StreamLease, Superseded, UNSEEN_MAX};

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
        let mut kept = Vec::new();
        self.dispatcher.release_all(|leases| kept = leases);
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

    /// Returns the uncertainty that an inspection reports for the activity of an instance.
    fn lease_uncertainty(&self, id: &str) -> Option<LeaseUncertainty> {
        let key = Self::key(id);
        let instance = self.tables.instances.get(&key).expect("there");
        let seq = *instance.activities.inline.keys().next().expect("scheduled");
        let scheduled = instance
            .activities
            .inline
            .values()
            .next()
            .expect("scheduled");
        let at = (NodeId(1), self.now.into());
        let status =
            report::activity_status(&self.dispatcher, (&key, instance), (seq, scheduled), at);
        status.expect("tracked").uncertainty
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
fn a_result_takes_over_its_lease_until_the_activity_is_handed_out_again() {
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
async fn an_inspection_shows_that_a_worker_may_no_longer_have_its_activity() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(10, None);
    let lease = fixture.lease_activity("a", &stream);
    assert_eq!(fixture.lease_uncertainty("a"), None);
    fixture
        .dispatcher
        .leases
        .doubt(lease.number, fixture.now, UNSEEN_MAX);
    assert_eq!(
        fixture.lease_uncertainty("a"),
        Some(LeaseUncertainty::InDoubt)
    );

    assert!(fixture.stream_reconnects(stream.state.id).is_empty());
    tokio::time::advance(RECONNECT_MAX / 2).await;
    let awaited = LeaseUncertainty::Reconnecting(RECONNECT_MAX / 2);
    assert_eq!(fixture.lease_uncertainty("a"), Some(awaited));
    tokio::time::advance(RECONNECT_MAX / 2).await;
    assert!(fixture.take_back_reconnecting().is_empty());
    assert_eq!(fixture.lease_uncertainty("a"), None);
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
    tokio::time::advance(RECONNECT_MAX / 2).await;
    let kept = fixture.change_leader();
    assert!(matches!(kept[0].holder, LeaseHolder::Reconnecting { .. }));
    fixture.withhold("a");
    assert_eq!(fixture.take_over(&kept[0], None), Takeover::Taken);
    assert!(fixture.take_back_reconnecting().is_empty());
    assert!(fixture.claim(&stream, WorkKind::Activity).is_empty());
    tokio::time::advance(RECONNECT_MAX / 2).await;
    assert!(fixture.take_back_reconnecting().is_empty());
    assert_eq!(fixture.claim(&stream, WorkKind::Activity).len(), 1);
}

const HOUR: Duration = Duration::from_secs(60 * 60);

impl Fixture {
    /// Leases an activity, stops the node of its stream, and lets the worker return with another stream.
    fn return_to_new_stream(&mut self) -> (StreamLease, WorkerStream) {
        let (old, new) = (self.stream(10, None), self.stream(1, None));
        self.lease_activity("a", &old);
        let lease = StreamLease {
            doubt_max: Some(HOUR),
            ..self.dispatcher.leases.held_by(old.state.id).remove(0)
        };
        self.stream_reconnects(old.state.id);
        assert_eq!(self.take_over(&lease, Some(&new)), Takeover::Taken);
        assert_eq!((old.state.out(), new.state.out()), (0, 1));
        (lease, new)
    }

    /// Lets time pass, and returns whether the stream has lost its only item then.
    fn loses_item_after(&mut self, time: Duration, stream: &WorkerStream) -> bool {
        self.now = self.now + time;
        self.dispatcher.time_is(self.now);
        self.take_back_reconnecting();
        self.assert_consistent();
        stream.state.out() == 0
    }
}

#[test]
fn a_returned_lease_stays_in_doubt_under_the_next_leader_and_ends_without_a_confirmation() {
    let mut fixture = Fixture::new();
    let (lease, stream) = fixture.return_to_new_stream();
    let kept = fixture.change_leader();
    fixture.dispatcher.time_is(fixture.now);
    assert_eq!(fixture.take_over(&kept[0], Some(&stream)), Takeover::Taken);
    assert!(!fixture.loses_item_after(HOUR / 2, &stream));
    fixture.dispatcher.confirm(lease.id.number);
    assert!(!fixture.loses_item_after(HOUR / 2, &stream));
    assert!(fixture.loses_item_after(HOUR / 2, &stream));
    assert_eq!(fixture.claim(&stream, WorkKind::Activity).len(), 1);
}

#[test]
fn each_similar_run_halves_a_doubt_down_to_four_times_the_longest_run() {
    let second = Duration::from_secs(1);
    // The number of runs and of long ones, the longest one, and the limit, both in seconds.
    let cases = [
        (1, 1, 5, 1_800),
        (4, 4, 5, 225),
        (5, 5, 5, 120),
        (99, 0, 0, 3_600),
        (100, 0, 0, 1_800),
        (500, 0, 0, 120),
        (u32::MAX, 0, 0, 120),
        (10, 10, 60, 240),
        (10, 10, 1_000, 3_600),
    ];
    for (count, long_count, longest, limit) in cases {
        let mut fixture = Fixture::new();
        let (_, stream) = fixture.return_to_new_stream();
        let (name, longest) = ((HUB, WorkKind::Activity, "X".into()), longest * second);
        let run_times = fixture.worker_streams.run_times();
        run_times.add(
            name,
            Runs {
                count,
                long_count,
                longest,
            },
        );
        let is_early = fixture.loses_item_after((limit - 1) * second, &stream);
        assert!(!is_early, "{count} runs");
        assert!(fixture.loses_item_after(second, &stream), "{count} runs");
    }
}

#[test]
fn a_doubt_lasts_longer_for_an_activity_that_has_outlasted_the_recorded_runs() {
    let minute = Duration::from_secs(60);
    let mut fixture = Fixture::new();
    let (old, new) = (fixture.stream(10, None), fixture.stream(1, None));
    let (name, count, longest) = ((HUB, WorkKind::Activity, "X".into()), 10, minute / 10);
    let run_times = fixture.worker_streams.run_times();
    run_times.add(
        name,
        Runs {
            count,
            long_count: count,
            longest,
        },
    );
    fixture.lease_activity("a", &old);
    assert!(!fixture.loses_item_after(3 * minute, &old));
    let lease = StreamLease {
        doubt_max: Some(HOUR),
        ..fixture.dispatcher.leases.held_by(old.state.id).remove(0)
    };
    fixture.stream_reconnects(old.state.id);
    assert_eq!(fixture.take_over(&lease, Some(&new)), Takeover::Taken);
    assert!(!fixture.loses_item_after(11 * minute, &new));
    assert!(fixture.loses_item_after(minute, &new));
}

#[test]
fn a_closed_stream_loses_only_an_item_that_it_got_a_moment_before() {
    for (seconds, ends) in [(1, true), (3, false)] {
        let mut fixture = Fixture::new();
        let stream = fixture.stream(10, None);
        fixture.lease_activity("a", &stream);
        fixture.loses_item_after(Duration::from_secs(seconds), &stream);
        let lease = StreamLease {
            doubt_max: Some(HOUR),
            ..fixture.dispatcher.leases.held_by(stream.state.id).remove(0)
        };
        assert_eq!(fixture.take_over(&lease, Some(&stream)), Takeover::Declined);
        assert_eq!(fixture.loses_item_after(HOUR, &stream), ends, "{seconds}");
    }
}

#[test]
fn a_lease_in_doubt_occupies_no_slot_after_its_end() {
    let mut fixture = Fixture::new();
    let (_, stream) = fixture.return_to_new_stream();
    fixture.dispatcher.void_activities(&Fixture::key("a"));
    assert_eq!(stream.state.free(WorkKind::Activity), 1);
}

#[test]
fn a_returned_lease_moves_to_another_nameless_stream_only_when_its_node_stops() {
    let mut fixture = Fixture::new();
    let (lease, first) = fixture.return_to_new_stream();
    let second = fixture.stream(1, None);
    let report = StreamLease {
        doubt_max: Some(UNSEEN_MAX),
        ..lease
    };
    assert_eq!(fixture.take_over(&report, Some(&second)), Takeover::Ended);
    assert_eq!((first.state.out(), second.state.out()), (1, 0));
    fixture.worker_streams.drain();
    assert_eq!(fixture.take_over(&report, Some(&second)), Takeover::Taken);
    assert_eq!((first.state.out(), second.state.out()), (0, 1));
}

#[test]
fn short_and_long_runs_are_recorded() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(10, None);
    for (instance, time) in [("a", Duration::ZERO), ("b", HOUR), ("c", Duration::ZERO)] {
        let lease = fixture.lease_activity(instance, &stream);
        fixture.loses_item_after(time, &stream);
        fixture.finish(lease);
    }
    let runs = Vec::from_iter(fixture.worker_streams.run_times().all().into_values());
    let (count, long_count, longest) = (3, 1, HOUR);
    assert_eq!(
        runs,
        [Runs {
            count,
            long_count,
            longest
        }]
    );
}

#[test]
fn a_failed_run_does_not_shorten_a_doubt() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(10, None);
    let lease = fixture.lease_activity("a", &stream);
    let activity = fixture.dispatcher.begin_activity(lease).expect("leased");
    let failure = event::failure_details("Error", "no connection");
    fixture.apply(Command::CompleteActivity {
        key: activity.key,
        execution: activity.execution,
        seq: activity.seq,
        event: event::task_failed(fixture.now, 0, &failure),
    });
    let runs = fixture.worker_streams.run_times().all().into_values();
    assert_eq!(Vec::from_iter(runs.map(|it| it.count)), [0]);
}

#[test]
fn a_late_report_does_not_revive_an_abandoned_lease() {
    let mut fixture = Fixture::new();
    let (lease, stream) = fixture.return_to_new_stream();
    fixture.abandon(lease.id, false);
    assert_eq!(fixture.take_over(&lease, Some(&stream)), Takeover::Ended);
}

#[test]
fn the_result_of_a_superseded_delivery_counts_once() {
    for has_token in [true, false] {
        let mut fixture = Fixture::new();
        let (first, second) = (fixture.stream(10, None), fixture.stream(10, None));
        let old = fixture.lease_activity("a", &first);
        let alias = fixture
            .dispatcher
            .leases
            .get(old)
            .and_then(Lease::task_alias);
        let delivery = match has_token {
            true => Superseded::Lease(old),
            false => Superseded::TaskId(alias.expect("an activity")),
        };
        fixture.stream_lost(first.state.id);
        let new = lease_of(&fixture.claim(&second, WorkKind::Activity)[0]);
        let begin = |fixture: &mut Fixture, id| {
            let (tables, key) = (&mut fixture.tables, Fixture::key(id));
            let begun = fixture
                .dispatcher
                .superseded_activity(tables, &key, delivery);
            begun.expect("memory does not break")
        };
        assert!(begin(&mut fixture, "b").is_none());
        let (id, activity) = begin(&mut fixture, "a").expect("it has no result");
        // A commit that fails leaves the other delivery alone.
        fixture.dispatcher.settle(id, Settled::Over);
        assert!(fixture.dispatcher.leases.contains(new));
        assert_eq!(fixture.commit(activity), Reply::Done);
        assert!(begin(&mut fixture, "a").is_none());
        assert!(fixture.dispatcher.begin_activity(new).is_none());
    }
}

#[test]
fn only_an_open_stream_of_another_worker_shows_that_a_connection_is_shared() {
    let fixture = Fixture::new();
    let [own, elsewhere, beside] = [1, 2, 1].map(|connection| {
        let stream = fixture.stream(1, None);
        stream.came_on(connection);
        stream
    });
    own.close();
    assert!(own.shares_connection() && !elsewhere.shares_connection());
    beside.close();
    assert!(!own.shares_connection());
}

#[test]
fn the_workers_of_one_process_are_not_taken_for_a_proxy() {
    for (ids, is_proxy) in [
        (["vm:7:a", "vm:7:b"], false),
        (["vm,7,a", "vm,7,b"], false),
        (["vm:7:a", "vm:8:b"], true),
        (["a", "b"], true),
    ] {
        let fixture = Fixture::new();
        let [own, _beside] = ids.map(|id| {
            let stream = fixture.worker_streams.open(StreamSpec {
                hub: HUB,
                worker_id: Some(id.to_owned()),
                limits: [1; 3],
                filters: None,
                capabilities: Capabilities::default(),
            });
            stream.came_on(1);
            stream
        });
        own.close();
        assert_eq!(own.shares_connection(), is_proxy, "{ids:?}");
    }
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

#[tokio::test(start_paused = true)]
async fn a_stream_of_a_draining_node_outlasts_the_leader_of_its_activity() {
    let mut fixture = Fixture::new();
    let mut stream = fixture.stream(1, None);
    fixture.lease_activity("a", &stream);
    fixture.worker_streams.drain();
    let known = fixture.worker_streams.leases().clone();
    fixture.dispatcher.release_all(|leases| known.add(leases));
    let mut end =
        tokio::spawn(async move { futures::StreamExt::next(&mut stream).await.is_none() });
    let early = tokio::time::timeout(Duration::from_secs(1), &mut end).await;
    assert!(early.is_err(), "its worker is still busy");

    for lease in known.all() {
        known.note_response(lease.id);
    }
    let ended = tokio::time::timeout(Duration::from_secs(1), end).await;
    assert!(ended.expect("woken").expect("no panic"));
}
