//! Tests which events a rewind removes from a history, and which pending work it finds.

use longhaul_types::{ExecutionId, InstanceId};

use super::*;
use crate::history::entity_event::{self, OperationText};
use crate::history::event;
use crate::instance::{Status, Tags};
use crate::legacy::every_failure;
use crate::message::Creation;
use crate::rewind::{FromStep, Leftovers, Subject, plan};

const NOW: Timestamp = Timestamp::EPOCH;

fn scheduled(id: i32, name: &str) -> Bytes {
    event::task_scheduled(id, NOW, name, None, None, None, &Tags::new())
}

fn done(id: i32) -> Bytes {
    event::task_completed(NOW, id, None)
}

fn failed(id: i32) -> Bytes {
    event::task_failed(NOW, id, &event::failure_details("Oops", "no luck"))
}

fn creation(name: &str) -> Creation {
    Creation {
        execution: ExecutionId::new("execution"),
        name: name.into(),
        version: None,
        input: None,
        scheduled_start: None,
        tags: None,
        parent: None,
        parent_trace: None,
        request_fingerprint: 0,
    }
}

fn child(id: i32, instance: &str) -> Bytes {
    let instance = InstanceId::trusted(instance);
    event::child_created(id, NOW, &instance, &creation("Child"))
}

fn child_failed(id: i32) -> Bytes {
    event::child_failed(NOW, id, &event::failure_details("Oops", "no luck"))
}

fn called(id: i32, request_id: &str) -> Bytes {
    let text = OperationText {
        request_id,
        operation: "get",
        scheduled: None,
        input: None,
        target: "@a@1",
    };
    let parent = InstanceId::trusted("parent");
    entity_event::operation_called(id, NOW, text, (&parent, &ExecutionId::new("e")))
}

fn past(events: &[Bytes]) -> Past {
    Past::of(events, every_failure(events).indexes)
}

/// Returns the indexes of the events that stay.
fn kept(events: &[Bytes]) -> Vec<usize> {
    let past = past(events);
    let indexes = 0..events.len();
    indexes
        .filter(|index| !past.removed.contains(index))
        .collect()
}

/// Returns the indexes of scheduled activities without a result.
fn open(events: &[Bytes]) -> Vec<usize> {
    let past = past(events);
    let open = past.activities.into_values().flatten();
    let mut indexes: Vec<usize> = open.map(|it| it.index).collect();
    indexes.sort_unstable();
    indexes
}

#[test]
fn a_failure_goes_with_the_closest_scheduling_before_it_that_has_no_result() {
    // Retried under one id until it succeeds: the success keeps its own scheduling.
    let retried = [
        scheduled(1, "A"),
        failed(1),
        scheduled(1, "A"),
        failed(1),
        scheduled(1, "A"),
        done(1),
    ];
    assert_eq!(kept(&retried), [4, 5]);
    assert_eq!(open(&retried), Vec::<usize>::new());

    // Scheduled twice at once under one id.
    let twice = [scheduled(1, "A"), scheduled(1, "B"), failed(1), done(1)];
    assert_eq!(kept(&twice), [0, 3]);
    let twice = [scheduled(1, "A"), scheduled(1, "B"), done(1), failed(1)];
    assert_eq!(kept(&twice), [1, 2]);
    let half = [scheduled(1, "A"), scheduled(1, "B"), failed(1)];
    assert_eq!(kept(&half), [0]);
    assert_eq!(open(&half), [0]);

    // Results are matched by id. A failure of an activity that was never scheduled is removed, too.
    let others = [
        scheduled(1, "A"),
        scheduled(2, "B"),
        failed(1),
        failed(7),
        scheduled(3, "C"),
    ];
    assert_eq!(kept(&others), [1, 4]);
    assert_eq!(open(&others), [1, 4]);
}

#[test]
fn the_end_goes_and_everything_else_stays() {
    let start = event::execution_started(NOW, &InstanceId::trusted("it"), &creation("Job"));
    let events = [
        event::orchestrator_started(NOW),
        start,
        event::timer_created(1, NOW, NOW),
        event::event_raised(NOW, "Go", None),
        event::execution_rewound(NOW, None),
        event::execution_completed(2, NOW, Status::Failed, None, None),
    ];
    assert_eq!(kept(&events), [0, 1, 2, 3, 4]);
    let past = past(&events);
    let written: Vec<Bytes> = past
        .kept(&events, |at, scheduled_start| {
            assert_eq!((at, scheduled_start), (NOW, None));
            Bytes::from_static(b"anew")
        })
        .collect();
    assert_eq!(written[1], "anew");
    assert_eq!(written[2..], events[2..5]);
}

#[test]
fn a_child_that_failed_or_has_no_result_is_waited_for_again() {
    let completed = event::child_completed(NOW, 2, None);
    let events = [
        child(1, "failed"),
        child(2, "completed"),
        child(3, "lives"),
        child(4, "retried"),
        child_failed(4),
        child(4, "retried"),
        child_failed(1),
        completed,
    ];
    assert_eq!(kept(&events), [0, 1, 2, 3, 5, 7]);
    let past = past(&events);
    let waits: Vec<(i32, &str, bool)> = past
        .children
        .iter()
        .map(|(id, (child, failed))| (*id, child.instance.as_str(), *failed))
        .collect();
    let expected = [
        (1, "failed", true),
        (3, "lives", false),
        (4, "retried", false),
    ];
    assert_eq!(waits, expected);
}

fn locked(section: &str, lock_set: &[&str]) -> [Bytes; 2] {
    let lock_set: Vec<String> = lock_set.iter().map(|it| (*it).to_owned()).collect();
    [
        entity_event::lock_requested(1, NOW, section, &lock_set, 0, None),
        entity_event::lock_granted(NOW, section),
    ]
}

fn left(section: &str, target: &str) -> Bytes {
    entity_event::unlock_sent(2, NOW, section, None, target)
}

/// Returns the critical sections that the execution was inside when it ended, with their entities.
fn inside(events: &[Bytes]) -> Vec<(String, Vec<String>)> {
    let sections = past(events).sections.into_iter();
    let names = |entities: Vec<InstanceId>| entities.iter().map(ToString::to_string).collect();
    sections
        .map(|(id, entities)| (id.to_string(), names(entities)))
        .collect()
}

fn section(id: &str, entities: &[&str]) -> (String, Vec<String>) {
    let entities = entities.iter().map(|it| (*it).to_owned());
    (id.to_owned(), entities.collect())
}

#[test]
fn sections_are_those_that_were_granted_and_not_left() {
    let turn = || event::orchestrator_started(NOW);
    let end = || event::execution_completed(9, NOW, Status::Failed, None, None);
    let mut events = locked("s", &["@B@2", "@a@1", "@c@3"]).to_vec();
    assert_eq!(inside(&events[..1]), [], "not granted");
    assert_eq!(inside(&events), [section("s", &["@a@1", "@b@2", "@c@3"])]);

    events.extend([
        left("s", "@a@1"),
        left("other", "@b@2"),
        left("s", "nothing"),
        turn(),
    ]);
    assert_eq!(inside(&events), [section("s", &["@b@2", "@c@3"])]);
    let named: Vec<Bytes> = [&events[..], &[left("", "@b@2"), left("s", "@C@3"), turn()]].concat();
    assert_eq!(inside(&named), [], "left as a whole");

    // Unlocks in the last turn are removed together with the end.
    events.extend([left("s", "@b@2"), called(3, "r"), left("s", "@c@3"), end()]);
    assert_eq!(inside(&events), [section("s", &["@b@2", "@c@3"])]);
    assert_eq!(kept(&events), [0, 1, 2, 3, 4, 5, 7]);

    // Unlocks in turns after the rewind take effect.
    let kept = kept(&events).into_iter().map(|index| events[index].clone());
    let mut again: Vec<Bytes> = kept.collect();
    again.extend([turn(), left("s", "@b@2"), turn(), end()]);
    assert_eq!(inside(&again), [section("s", &["@c@3"])]);
    assert_eq!(inside(&locked("empty", &[])), []);
}

#[test]
fn requests_sent_as_external_events_count_too() {
    let sent = |target: &str, name: &str, json: &str| {
        event::event_sent(1, NOW, target, name, Some(json.as_bytes()))
    };
    let told = |id: &str| event::event_raised(NOW, id, Some(br#"{"result":null}"#));
    let lockset = r#"[{"name":"B","key":"2"},{"name":"a","key":"1"}]"#;
    let lock = |id: &str| {
        let json = format!(r#"{{"op":null,"id":"{id}","lockset":{lockset}}}"#);
        sent("@a@1", "op", &json)
    };
    let turn = || event::orchestrator_started(NOW);
    let events = [
        sent("@a@1", "op", r#"{"op":"get","id":"completed"}"#),
        sent("@a@1", "op", r#"{"op":"get","id":"open"}"#),
        sent("@a@1", "op", r#"{"op":"get","id":"s0","signal":true}"#),
        sent("other", "op", r#"{"op":"get","id":"no entity"}"#),
        lock("granted"),
        told("completed"),
        told("granted"),
        told("Paid"),
        sent("@a@1", "release", r#"{"id":"granted"}"#),
        turn(),
        lock("wanted"),
        sent("@b@2", "release", r#"{"id":"granted"}"#),
        event::execution_completed(9, NOW, Status::Failed, None, None),
    ];
    assert_eq!(kept(&events), (0..11).collect::<Vec<_>>());
    assert_eq!(inside(&events), [section("granted", &["@b@2"])]);
    let requests = past(&events).requests;
    let open: Vec<(&str, usize)> = requests.iter().map(|(id, it)| (&**id, it.0)).collect();
    assert_eq!(open, [("open", 1), ("wanted", 10)]);
}

#[test]
fn timers_calls_and_locks_without_a_result_are_found_at_their_positions() {
    let lock = |section: &str| {
        let lock_set = ["@a@1".to_owned()];
        entity_event::lock_requested(9, NOW, section, &lock_set, 0, None)
    };
    let details = event::failure_details("Oops", "no luck");
    let events = [
        event::timer_created(1, NOW, NOW),
        event::timer_created(2, NOW, NOW),
        called(3, "z"),
        called(4, "completed"),
        lock("granted"),
        lock("wanted"),
        called(5, "failed"),
        called(6, "a"),
        event::timer_fired(NOW, 1, NOW),
        entity_event::operation_completed(NOW, "completed", None),
        entity_event::operation_failed(NOW, "failed", &details),
        entity_event::lock_granted(NOW, "granted"),
    ];
    assert_eq!(kept(&events), (0..events.len()).collect::<Vec<_>>());
    let past = past(&events);
    assert_eq!(past.timers.into_keys().collect::<Vec<_>>(), [2]);
    let mut open: Vec<(usize, &str)> = past
        .requests
        .iter()
        .map(|(id, (index, _))| (*index, &**id))
        .collect();
    open.sort_unstable();
    assert_eq!(open, [(2, "z"), (5, "wanted"), (7, "a")]);
}

#[test]
fn a_plan_names_what_runs_again() {
    let turn = || event::orchestrator_started(NOW);
    let events = [
        turn(),
        scheduled(1, "Reserve"),
        turn(),
        done(1),
        scheduled(2, "Pay"),
        scheduled(3, "Mail"),
        child(4, "ship"),
        turn(),
        child_failed(4),
        failed(2),
        event::execution_completed(9, NOW, Status::Failed, None, None),
    ];
    let planned = |from: Option<&str>, late: &[i32]| {
        let subject = Subject {
            status: Status::Failed,
            events: events.to_vec(),
            leftovers: Leftovers {
                late_activities: late.to_vec(),
                ..Leftovers::default()
            },
            late_events: Default::default(),
        };
        let options = from
            .map(|it| FromStep::first(it).into())
            .unwrap_or_default();
        let plan = plan(&subject, &options, crate::FeatureLevel::CURRENT, NOW).ok()?;
        let activities: Vec<usize> = plan.repeats.iter().map(|it| it.index).collect();
        let children: Vec<i32> = plan.children.iter().map(|it| it.task_id).collect();
        Some((activities, children, plan.kept))
    };
    assert_eq!(planned(None, &[]), Some((vec![4, 5], vec![4], 1)));
    assert_eq!(planned(None, &[3]), Some((vec![4], vec![4], 2)));
    assert_eq!(
        planned(Some("Reserve"), &[3]),
        Some((vec![1, 4, 5], vec![4], 0))
    );
    assert_eq!(planned(Some("Refund"), &[]), None);
}
