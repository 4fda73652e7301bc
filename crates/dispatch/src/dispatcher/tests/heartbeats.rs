//! Tests of heartbeats.

use std::collections::BTreeMap;

use longhaul_engine::attention::Reason;
use longhaul_limiter::{Change, Definition, HubQueues};

use super::*;
use crate::HeartbeatSender::{self, Any, Task};
use crate::{Heartbeat, StuckWork, Thresholds};

const MINUTE: Duration = Duration::from_secs(60);

impl Fixture {
    fn report(&mut self, sender: HeartbeatSender, progress: Option<&str>) -> bool {
        let heartbeat = Heartbeat {
            key: Self::key("a"),
            sender,
            progress: progress.map(Into::into),
        };
        self.dispatcher.time_is(self.now);
        let is_wanted = self.dispatcher.heartbeat(&mut self.tables, &heartbeat);
        is_wanted.expect("memory does not break")
    }

    fn beat(&mut self, sender: HeartbeatSender) -> bool {
        self.report(sender, None)
    }

    fn progress(&self, lease: LeaseId) -> Option<&str> {
        let lease = self.dispatcher.leases.get(lease)?;
        self.dispatcher
            .heartbeats
            .of(lease)?
            .last
            .progress
            .as_deref()
    }

    fn set_heartbeat_timeout(&mut self, timeout: Duration) {
        let mut definition = Definition {
            heartbeat_timeout: Some(timeout),
            ..Definition::default()
        };
        definition.names[WorkKind::Activity as usize] = vec!["X".to_owned()];
        let change = Change {
            queues: [("imports".into(), Some(definition))].into(),
            pause: None,
        };
        let queues = Arc::new(HubQueues::stored(timeout.as_secs(), 0, change));
        self.dispatcher.define(&BTreeMap::from([(HUB, queues)]));
        self.dispatcher.sort(&mut self.tables).expect("memory");
    }

    async fn failures_after(&mut self, seconds: u64) -> Vec<FailureCause> {
        tokio::time::advance(Duration::from_secs(seconds)).await;
        let failures = self.dispatcher.take_queue_work(0).failures;
        failures.iter().map(|it| it.cause).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn progress_belongs_to_the_activities_that_were_running_and_ends_with_them() {
    let mut fixture = Fixture::new();
    let (first, second) = (fixture.stream(2, None), fixture.stream(1, None));
    let mut leases = fixture.run_activities("a", 3, &first);
    assert!(fixture.report(Any, Some("all")));
    fixture.now = fixture.now + MINUTE;
    tokio::time::advance(MINUTE).await;
    leases.push(lease_of(&fixture.claim(&second, WorkKind::Activity)[0]));
    assert!(fixture.report(Task(2), Some("own")) && fixture.beat(Task(2)));
    let progress = Vec::from_iter(leases.iter().map(|it| fixture.progress(*it)));
    assert_eq!(progress, [Some("all"), Some("own"), None]);
    for lease in leases {
        fixture.finish(lease);
    }
    assert!(fixture.dispatcher.heartbeats.is_empty());
}

#[test]
fn a_heartbeat_is_rejected_once_no_activity_that_may_have_sent_it_is_wanted() {
    let mut fixture = Fixture::new();
    assert!(!fixture.beat(Any), "there is no instance");
    let stream = fixture.stream(2, None);
    let leases = fixture.run_activities("a", 3, &stream);
    let of = |index: usize| HeartbeatSender::Lease(leases[index]);
    let senders = [Task(1), of(0), Task(2), of(1), Any];
    assert_eq!(senders.map(|it| fixture.beat(it)), [true; 5]);
    fixture.time_out(leases[0]);
    assert_eq!(
        senders.map(|it| fixture.beat(it)),
        [false, false, true, true, true]
    );
    fixture.time_out(leases[1]);
    assert_eq!(
        senders.map(|it| fixture.beat(it)),
        [false; 5],
        "the third has not begun"
    );
}

#[test]
fn only_some_ends_of_an_execution_stop_its_activities() {
    let continues = Action::ContinueAsNew {
        input: None,
        version: None,
        carryover: Vec::new(),
    };
    for (ending, is_wanted) in [
        (Some(complete()), true),
        (Some(continues), false),
        (None, false),
    ] {
        let mut fixture = Fixture::new();
        let stream = fixture.stream(2, None);
        let leases = fixture.run_activities("a", 2, &stream);
        fixture.finish(leases[1]);
        match ending {
            Some(ending) => {
                let turns = fixture.claim_turns(&stream);
                fixture.respond(turns[0].0, vec![ending]);
            }
            None => fixture.terminate_at_once("a"),
        }
        let senders = [Any, Task(1), HeartbeatSender::Lease(leases[0])];
        assert_eq!(senders.map(|it| fixture.beat(it)), [is_wanted; 3]);
    }
}

#[test]
fn a_heartbeat_restarts_the_limit_of_leases_in_doubt() {
    for (sender, kept) in [(Task(2), [false, true]), (Any, [true, true])] {
        let mut fixture = Fixture::new();
        let stream = fixture.stream(2, None);
        let leases = fixture.run_activities("a", 2, &stream);
        for lease in &leases {
            fixture
                .dispatcher
                .leases
                .doubt(lease.number, fixture.now, 2 * MINUTE);
        }
        fixture.now = fixture.now + MINUTE;
        fixture.beat(sender);
        let mut leased_after_a_minute = || {
            fixture.dispatcher.sweep();
            fixture.now = fixture.now + MINUTE;
            fixture.dispatcher.time_is(fixture.now);
            fixture.take_back_reconnecting();
            [0, 1].map(|it| fixture.dispatcher.leases.contains(leases[it]))
        };
        assert_eq!(leased_after_a_minute(), kept);
        assert_eq!(leased_after_a_minute(), [false; 2]);
    }
}

#[test]
fn a_leader_that_lacks_the_lease_accepts_the_heartbeat() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(1, None);
    let lease = fixture.run_activities("a", 1, &stream)[0];
    let item = fixture
        .dispatcher
        .leases
        .get(lease)
        .expect("leased")
        .item
        .clone();
    let senders = [Any, Task(1), HeartbeatSender::Lease(lease)];
    fixture.stream_lost(stream.state.id);
    assert_eq!(senders.map(|it| fixture.beat(it)), [true; 3], "lost");
    fixture.change_leader();
    assert_eq!(senders.map(|it| fixture.beat(it)), [true; 3], "not loaded");
    fixture.dispatcher.led_since = fixture.now;
    let (now, offered) = (fixture.now.into(), Activities::Offered);
    let stored = fixture
        .dispatcher
        .offer_stored(&mut fixture.tables, item, now, offered);
    assert!(stored.expect("memory").is_none());
    assert_eq!(
        senders.map(|it| fixture.beat(it)),
        [true; 3],
        "queued again"
    );
    assert!(!fixture.beat(Task(2)));
}

#[test]
fn an_activity_hangs_only_after_its_last_heartbeat() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(1, None);
    fixture.run_activities("a", 1, &stream);
    let reason_after = |fixture: &mut Fixture, minutes: u32| {
        fixture.now = fixture.now + MINUTE * minutes;
        let dispatcher = &fixture.dispatcher;
        let stuck = StuckWork::find(
            dispatcher,
            fixture.now.into(),
            Thresholds::default(),
            |_, _, _| None,
        );
        stuck
            .flag_of(dispatcher, &Fixture::key("a"))
            .map(|it| it.reason)
    };
    assert_eq!(reason_after(&mut fixture, 10), Some(Reason::Hanging));
    fixture.beat(Any);
    assert_eq!(reason_after(&mut fixture, 9), None);
    assert_eq!(reason_after(&mut fixture, 1), Some(Reason::Hanging));
}

#[tokio::test(start_paused = true)]
async fn only_a_silent_activity_exceeds_the_heartbeat_timeout() {
    let mut fixture = Fixture::new();
    let stream = fixture.stream(2, None);
    fixture.run_activities("a", 2, &stream);
    fixture.set_heartbeat_timeout(10 * MINUTE);
    assert_eq!(fixture.failures_after(500).await, []);
    fixture.set_heartbeat_timeout(MINUTE);
    assert_eq!(
        fixture.failures_after(59).await,
        [],
        "a new timeout counts from now"
    );
    fixture.beat(Any);
    assert_eq!(fixture.failures_after(59).await, []);
    fixture.beat(Task(2));
    let one = [FailureCause::HeartbeatTimeout(MINUTE)];
    assert_eq!(fixture.failures_after(1).await, one);
    assert_eq!(fixture.failures_after(58).await, []);
    assert_eq!(fixture.failures_after(1).await, one);
}
