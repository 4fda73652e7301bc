//! Takes a sound record and puts one violation at a time into it. The matching promise must notice each.

use longhaul_proto::sidecar::{
    EntityLockGrantedEvent, EntityLockRequestedEvent, EntityOperationCalledEvent,
    EntityOperationCompletedEvent, ExecutionCompletedEvent, ExecutionStartedEvent, HistoryEvent,
    OrchestrationInstance, OrchestrationState, OrchestrationStatus, OrchestratorStartedEvent,
    ParentInstanceInfo, TaskCompletedEvent, TaskScheduledEvent, TimerCreatedEvent, TimerFiredEvent,
    history_event::EventType,
};
use prost_types::Timestamp;
use serde_json::{Value, json};

use super::{broken, run_again, too_little_load};
use crate::{
    record::{Addition, Effect, Instance, Observation, Raised, Record, Signal, Tally},
    workload::shapes::{LAST_EVENT, Shape, relayed},
};

fn event(event_id: i32, second: i64, kind: EventType) -> HistoryEvent {
    HistoryEvent {
        event_id,
        timestamp: Some(Timestamp {
            seconds: second,
            nanos: 0,
        }),
        event_type: Some(kind),
    }
}

fn turn(second: i64) -> HistoryEvent {
    let started = OrchestratorStartedEvent::default();
    event(-1, second, EventType::OrchestratorStarted(started))
}

fn scheduled(id: i32) -> HistoryEvent {
    event(
        id,
        1,
        EventType::TaskScheduled(TaskScheduledEvent::default()),
    )
}

fn done(id: i32, number: u64, nonce: &str) -> HistoryEvent {
    let result = format!(r#"{{"number":{number},"nonce":"{nonce}"}}"#);
    let completed = TaskCompletedEvent {
        task_scheduled_id: id,
        result: Some(result),
    };
    event(-1, 2, EventType::TaskCompleted(completed))
}

/// Returns an instance that completed with this output, and has these events between its first and its last.
fn instance(id: &str, shape: Shape, output: &str, between: Vec<HistoryEvent>) -> Instance {
    let execution_id = Some(format!("execution of {id}"));
    let started = ExecutionStartedEvent::default();
    let mut history = vec![turn(0), event(-1, 0, EventType::ExecutionStarted(started))];
    history.extend(between);
    let completed = ExecutionCompletedEvent::default();
    history.push(event(99, 9, EventType::ExecutionCompleted(completed)));
    Instance {
        id: id.to_owned(),
        shape,
        state: Some(OrchestrationState {
            orchestration_status: OrchestrationStatus::Completed.into(),
            output: Some(output.to_owned()),
            execution_id: execution_id.clone(),
            ..OrchestrationState::default()
        }),
        execution_id,
        history,
    }
}

fn fan() -> Instance {
    let output = r#"[{"number":0,"nonce":"a"},{"number":1,"nonce":"b"}]"#;
    let between = vec![
        scheduled(1),
        scheduled(2),
        turn(2),
        done(2, 1, "b"),
        done(1, 0, "a"),
    ];
    instance("fan", Shape::Fan(2), output, between)
}

fn naps() -> Instance {
    let at = |seconds| Some(Timestamp { seconds, nanos: 0 });
    let created = TimerCreatedEvent { fire_at: at(5) };
    let fired = TimerFiredEvent {
        fire_at: at(5),
        timer_id: 1,
    };
    let between = vec![
        event(1, 1, EventType::TimerCreated(created)),
        turn(5),
        event(-1, 5, EventType::TimerFired(fired)),
        scheduled(2),
        turn(6),
        done(2, 0, "c"),
    ];
    let output = r#"[{"number":0,"nonce":"c"}]"#;
    instance("naps", Shape::Naps(vec![4_000]), output, between)
}

fn transfer() -> Instance {
    let section = "section".to_owned();
    let requested = EntityLockRequestedEvent {
        critical_section_id: section.clone(),
        ..EntityLockRequestedEvent::default()
    };
    let granted = EntityLockGrantedEvent {
        critical_section_id: section,
    };
    let called = EntityOperationCalledEvent {
        request_id: "call".to_owned(),
        ..EntityOperationCalledEvent::default()
    };
    let completed = EntityOperationCompletedEvent {
        request_id: "call".to_owned(),
        ..EntityOperationCompletedEvent::default()
    };
    let between = vec![
        event(1, 1, EventType::EntityLockRequested(requested)),
        turn(1),
        event(-1, 1, EventType::EntityLockGranted(granted)),
        event(2, 1, EventType::EntityOperationCalled(called)),
        turn(1),
        event(-1, 1, EventType::EntityOperationCompleted(completed)),
    ];
    let shape = Shape::Transfer {
        from: "@account@a".to_owned(),
        to: "@account@b".to_owned(),
        amount: 3,
    };
    instance("transfer", shape, r#"{"before":10,"after":7}"#, between)
}

/// Returns the last of two executions.
fn generations() -> Instance {
    let shape = Shape::Generations {
        left: 2,
        results: vec![],
    };
    let output = r#"[{"number":2,"nonce":"d"},{"number":1,"nonce":"e"}]"#;
    let between = vec![scheduled(1), turn(2), done(1, 1, "e")];
    let mut generations = instance("generations", shape, output, between);
    generations.execution_id = Some("the first execution".to_owned());
    generations
}

fn relay() -> Instance {
    let between = vec![scheduled(1), turn(2), done(1, 0, "f")];
    let output = r#"[{"number":0,"nonce":"f"}]"#;
    instance(
        "relay",
        Shape::Relay("renewing".to_owned()),
        output,
        between,
    )
}

/// Returns the output of a counter that got these events of the relay.
fn from_relay(order: &[usize]) -> String {
    let sent = relayed("relay").concat();
    let events: Vec<&String> = order.iter().map(|nth| &sent[*nth]).collect();
    serde_json::to_string(&events).expect("plain data")
}

/// Returns a child that names this execution as its parent.
fn child_of(instance_id: &str, execution_id: &str) -> Instance {
    let parent = ParentInstanceInfo {
        orchestration_instance: Some(OrchestrationInstance {
            instance_id: instance_id.to_owned(),
            execution_id: Some(execution_id.to_owned()),
        }),
        ..ParentInstanceInfo::default()
    };
    let started = ExecutionStartedEvent {
        parent_instance: Some(parent),
        ..ExecutionStartedEvent::default()
    };
    let mut child = instance("family.0", Shape::Fan(0), "[]", vec![]);
    child.history[1].event_type = Some(EventType::ExecutionStarted(started));
    child.execution_id = None;
    child
}

fn effect(instance_id: &str, task_id: i32, number: u64, nonce: &str) -> Effect {
    Effect {
        instance_id: instance_id.to_owned(),
        task_id,
        number,
        nonce: nonce.to_owned(),
        worker: "w".to_owned(),
    }
}

fn raised(event: &str, acknowledged: bool) -> Raised {
    Raised {
        instance_id: "counter".to_owned(),
        event: event.to_owned(),
        acknowledged,
    }
}

fn tally(additions: &[Addition]) -> Option<Tally> {
    Some(additions.iter().fold(Tally::default(), Tally::with))
}

/// Returns a record in which every promise is kept, and which has something to check for each of them.
fn sound() -> Record {
    let counter = instance("counter", Shape::Counter, r#"["1","2","3"]"#, vec![]);
    let signal = Addition {
        tag: "signal".to_owned(),
        amount: 10,
    };
    let transfer = transfer();
    let mut moved = transfer.shape.additions(&transfer.id).into_iter();
    let (out, into) = (moved.next().unwrap().1, moved.next().unwrap().1);
    let all_relayed = from_relay(&[0, 1, 2, 3, 4, 5]);
    let fan = fan();
    let observation = Observation {
        instance_id: fan.id.clone(),
        history: fan.history[..2].to_vec(),
    };
    Record {
        after_restart: [(fan.id.clone(), fan.history.clone())].into(),
        instances: vec![
            fan,
            naps(),
            counter,
            transfer,
            instance("family", Shape::Family(vec![0]), "[[]]", vec![]),
            generations(),
            instance(
                "renewing",
                Shape::RenewingCounter(vec![]),
                &all_relayed,
                vec![],
            ),
            relay(),
        ],
        children: vec![child_of("family", "execution of family")],
        raised: vec![
            raised("1", true),
            raised("2", false),
            raised("lost", false),
            raised("3", true),
            raised(LAST_EVENT, true),
        ],
        signals: vec![Signal {
            entity_id: "@account@a".to_owned(),
            addition: signal.clone(),
        }],
        effects: vec![
            effect("fan", 1, 0, "a"),
            effect("fan", 1, 0, "a, unanswered"),
            effect("fan", 2, 1, "b"),
            effect("naps", 2, 0, "c"),
            effect("generations", 1, 2, "d"),
            effect("generations", 1, 1, "e"),
            effect("relay", 1, 0, "f"),
        ],
        entities: [
            ("@account@a".to_owned(), tally(&[signal, out])),
            ("@account@b".to_owned(), tally(&[into])),
        ]
        .into(),
        observations: vec![observation],
        ..Record::default()
    }
}

/// Returns the promises that are broken after `fault` has changed a sound record.
fn after(fault: impl FnOnce(&mut Record)) -> Vec<&'static str> {
    let mut record = sound();
    fault(&mut record);
    let broken = broken(&record).into_iter();
    broken.map(|(promise, _)| promise.says).collect()
}

fn with_output(record: &mut Record, nth: usize, output: &str) {
    let state = record.instances[nth].state.as_mut().expect("it exists");
    state.output = Some(output.to_owned());
}

const WHOLE_TURNS: &str = "every turn is applied once and as a whole";

const FAN: usize = 0;
const NAPS: usize = 1;
const COUNTER: usize = 2;
const TRANSFER: usize = 3;
const FAMILY: usize = 4;
const GENERATIONS: usize = 5;
const RENEWING: usize = 6;

#[test]
fn a_sound_record_breaks_nothing() {
    assert_eq!(after(|_| ()), Vec::<&str>::new());
}

#[test]
fn what_the_run_noticed_itself_is_passed_on() {
    assert_eq!(
        after(|record| record.unfinished.push("a driver".into())),
        ["all work that clients began ends in time"]
    );
    assert_eq!(
        after(|record| record.rejections.push("INTERNAL".into())),
        ["no valid call is refused"]
    );
    assert_eq!(
        after(|record| record.stale_reads.push("not there".into())),
        ["reads see every start that was acknowledged before"]
    );
}

#[test]
fn lost_starts_are_noticed() {
    let broken = after(|record| {
        record.instances[FAN].state = None;
        record.instances[FAN].history.clear();
    });
    assert!(
        broken.contains(&"an acknowledged start is never lost"),
        "{broken:?}"
    );
    assert!(
        broken.contains(&"every orchestration completes"),
        "{broken:?}"
    );
    assert!(broken.contains(&"histories only grow"), "{broken:?}");
}

#[test]
fn second_executions_are_noticed() {
    let broken = after(|record| {
        let state = record.instances[FAN].state.as_mut().expect("it exists");
        state.execution_id = Some("another".into());
    });
    assert_eq!(broken, ["a start is applied once"]);
}

#[test]
fn whatever_does_not_complete_is_noticed() {
    for status in [OrchestrationStatus::Running, OrchestrationStatus::Failed] {
        let broken = after(|record| {
            let family = record.children[0].state.as_mut().expect("it exists");
            family.orchestration_status = status.into();
        });
        assert!(
            broken.contains(&"every orchestration completes"),
            "{broken:?}"
        );
    }
}

#[test]
fn wrong_outputs_are_noticed() {
    let swapped = r#"[{"number":1,"nonce":"b"},{"number":0,"nonce":"a"}]"#;
    for output in ["7", "[]", "null", swapped] {
        let broken = after(|record| with_output(record, FAN, output));
        assert!(broken.contains(&"every output is correct"), "{output}");
    }
    let baseless = r#"[{"number":0,"nonce":"z"},{"number":1,"nonce":"b"}]"#;
    assert_eq!(
        after(|record| with_output(record, FAN, baseless)),
        ["outputs match their histories"]
    );
}

#[test]
fn events_lost_repeated_invented_or_disordered_are_noticed() {
    let counted = |output: &'static str| after(|record| with_output(record, COUNTER, output));
    assert_eq!(counted(r#"["1","3"]"#), Vec::<&str>::new(), "2 may be lost");
    assert_eq!(counted(r#"["1","2"]"#), ["an acknowledged event arrives"]);
    for output in [r#"["1","2","2","3"]"#, r#"["1","3","4"]"#] {
        assert_eq!(
            counted(output),
            ["no event arrives twice or without being raised"]
        );
    }
    assert_eq!(counted(r#"["3","1"]"#), ["events keep their order"]);
    assert_eq!(
        counted(r#"["1","3","2"]"#),
        Vec::<&str>::new(),
        "2 may be late"
    );
}

#[test]
fn results_that_no_worker_gave_are_noticed() {
    let unrecorded = after(|record| record.effects.retain(|effect| effect.nonce != "a"));
    assert_eq!(
        unrecorded,
        ["every result comes from a run of its activity"]
    );
    let another = after(|record| record.effects[0].task_id = 2);
    assert_eq!(another, ["every result comes from a run of its activity"]);
}

#[test]
fn results_that_count_twice_are_noticed() {
    let broken = after(|record| {
        let naps = &mut record.instances[NAPS];
        naps.history[7] = done(2, 0, "a");
        let state = naps.state.as_mut().expect("it exists");
        state.output = Some(r#"[{"number":0,"nonce":"a"}]"#.into());
    });
    assert!(
        broken.contains(&"no run of an activity is counted twice"),
        "{broken:?}"
    );
}

#[test]
fn activities_that_run_again_are_counted_while_their_worker_lives() {
    let mut record = sound();
    let again = ["fan: 1 ran as a, and again as a, unanswered"];
    assert_eq!(run_again(&record), again);
    record.lost_workers.insert("another".to_owned());
    assert_eq!(run_again(&record), again);
    record.lost_workers.insert("w".to_owned());
    assert_eq!(run_again(&record), Vec::<String>::new());
    record.effects[0].worker = "alive".to_owned();
    assert_eq!(
        run_again(&record),
        Vec::<String>::new(),
        "a stopped worker went on"
    );
}

#[test]
fn histories_with_two_ends_or_none_are_noticed() {
    let twice = after(|record| {
        let history = &mut record.instances[TRANSFER].history;
        history.push(history.last().expect("an end").clone());
    });
    assert_eq!(twice, ["histories begin and end once", WHOLE_TURNS]);
    let endless = after(|record| drop(record.instances[TRANSFER].history.pop()));
    assert_eq!(endless, ["histories begin and end once"]);
}

#[test]
fn missing_and_second_outcomes_are_noticed() {
    // The results of the fan and of the nap, the timer, the lock and the call.
    for (instance, outcome) in [(FAN, 5), (NAPS, 7), (NAPS, 4), (TRANSFER, 4), (TRANSFER, 7)] {
        let missing = after(|record| drop(record.instances[instance].history.remove(outcome)));
        assert!(
            missing.contains(&"every scheduled action has exactly one outcome"),
            "{instance} {outcome}: {missing:?}"
        );
        let second = after(|record| {
            let history = &mut record.instances[instance].history;
            history.insert(outcome, history[outcome].clone());
        });
        assert!(
            second.contains(&"every scheduled action has exactly one outcome"),
            "{instance} {outcome}: {second:?}"
        );
    }
}

#[test]
fn early_timers_are_noticed() {
    let broken = after(|record| {
        let fired = &mut record.instances[NAPS].history[4];
        fired.timestamp = Some(Timestamp {
            seconds: 4,
            nanos: 999_999_999,
        });
    });
    assert_eq!(broken, ["no timer fires early"]);
}

#[test]
fn histories_that_change_or_shrink_are_noticed() {
    let changed = after(|record| record.observations[0].history[1].event_id = 7);
    assert_eq!(changed, ["histories only grow"]);
    let shrunk = after(|record| {
        let mut longer = record.observations[0].clone();
        longer.history = record.instances[FAN].history[..4].to_vec();
        record.observations.insert(0, longer);
    });
    assert_eq!(shrunk, ["histories only grow"]);
}

#[test]
fn additions_lost_repeated_or_forgotten_are_noticed() {
    let promise = ["entities contain every addition exactly once"];
    let lost = after(|record| drop(record.signals.pop()));
    assert_eq!(lost, promise);
    let repeated = after(|record| record.signals.push(record.signals[0].clone()));
    assert_eq!(repeated, promise);
    let exchanged = after(|record| record.signals[0].addition.tag = "another".into());
    assert_eq!(exchanged, promise);
    let stateless = after(|record| _ = record.entities.insert("@account@b".into(), None));
    assert_eq!(stateless, promise);
    let unread = after(|record| _ = record.entities.remove("@account@b"));
    assert_eq!(unread, promise);
}

#[test]
fn strangers_in_critical_sections_are_noticed() {
    let broken = after(|record| with_output(record, TRANSFER, r#"{"before":10,"after":8}"#));
    assert_eq!(
        broken,
        ["nothing else changes an entity in a critical section"]
    );
}

#[test]
fn a_parent_must_return_the_outputs_of_its_children() {
    for output in ["[]", "[[],[]]", r#"[[{"number":0,"nonce":"a"}]]"#] {
        let broken = after(|record| with_output(record, FAMILY, output));
        assert_eq!(broken, ["every output is correct"], "{output}");
    }
}

#[test]
fn children_of_other_instances_or_executions_are_noticed() {
    for child in [
        child_of("fan", "execution of family"),
        child_of("family", "another"),
    ] {
        let broken = after(|record| record.children[0] = child);
        assert_eq!(broken, ["every child belongs to its parent"]);
    }
}

#[test]
fn results_of_earlier_executions_are_checked_too() {
    let returning = |results: &[(u64, &str)]| {
        let results = results
            .iter()
            .map(|(number, nonce)| json!({ "number": number, "nonce": nonce }));
        let output = Value::from_iter(results).to_string();
        after(|record| with_output(record, GENERATIONS, &output))
    };
    assert_eq!(returning(&[(1, "e")]), ["every output is correct"]);
    assert_eq!(
        returning(&[(2, "z"), (1, "e")]),
        ["every result comes from a run of its activity"]
    );
    assert_eq!(
        returning(&[(2, "d"), (1, "z")]),
        ["outputs match their histories"]
    );
    let twice = returning(&[(2, "d"), (2, "d"), (1, "e")]);
    assert!(
        twice.contains(&"no run of an activity is counted twice"),
        "{twice:?}"
    );
}

#[test]
fn relayed_events_lost_repeated_or_disordered_are_noticed() {
    let promise = "events between orchestrations arrive once and in order";
    let receiving = |order| after(|record| with_output(record, RENEWING, &from_relay(order)));
    assert_eq!(receiving(&[0, 1, 2, 3, 4]), [promise]);
    assert_eq!(receiving(&[0, 1, 3, 2, 4, 5]), [promise]);
    assert!(receiving(&[0, 1, 2, 2, 3, 4, 5]).contains(&promise));
}

#[test]
fn an_event_that_a_renewing_counter_loses_is_noticed() {
    let lost = Raised {
        instance_id: "renewing".to_owned(),
        ..raised("1", true)
    };
    assert_eq!(
        after(|record| record.raised.push(lost)),
        ["an acknowledged event arrives"]
    );
}

#[test]
fn on_one_node_events_without_an_outcome_keep_their_order_too() {
    let broken = after(|record| {
        record.has_one_node = true;
        with_output(record, COUNTER, r#"["1","3","2"]"#);
    });
    assert_eq!(broken, ["events keep their order"]);
}

#[test]
fn malformed_turns_are_noticed() {
    type Damage = fn(&mut Vec<HistoryEvent>);
    let cases: [(&str, Damage); 8] = [
        ("no first turn", |history| drop(history.remove(0))),
        ("a turn without a cause", |history| {
            history.insert(3, turn(1))
        }),
        ("a decision without a cause", |history| history.swap(4, 5)),
        ("an arrival after a decision", |history| {
            drop(history.remove(6))
        }),
        ("a turn after the end", |history| history.push(turn(9))),
        ("a decision with a used id", |history| {
            history[8].event_id = 2
        }),
        ("an arrival with an id", |history| history[7].event_id = 3),
        ("a start with an id", |history| history[1].event_id = 0),
    ];
    for (what, damage) in cases {
        let broken = after(|record| damage(&mut record.instances[NAPS].history));
        assert_eq!(broken, [WHOLE_TURNS], "{what}");
    }
}

#[test]
fn clocks_that_go_back_or_lag_behind_a_timer_are_noticed() {
    for nth in [6, 3] {
        let broken = after(|record| record.instances[NAPS].history[nth] = turn(4));
        assert_eq!(
            broken,
            ["an orchestration's clock neither goes back nor lags behind its timers"],
            "{nth}"
        );
    }
}

#[test]
fn histories_that_a_restart_changes_are_noticed() {
    let damages: [fn(&mut Vec<HistoryEvent>); 3] = [
        Vec::clear,
        |history| history.push(turn(9)),
        |history| history[4] = turn(3),
    ];
    for damage in damages {
        let broken = after(|record| damage(record.after_restart.get_mut("fan").unwrap()));
        assert_eq!(broken, ["a restart changes no history"]);
    }
}

#[test]
fn a_run_needs_enough_orchestrations_and_a_long_one_every_shape() {
    let mut record = sound();
    assert_eq!(too_little_load(&record, 4), None);
    assert_eq!(
        too_little_load(&record, 5).as_deref(),
        Some("only 8 orchestrations in 5 rounds")
    );
    record.instances.resize(20, fan());
    assert_eq!(
        too_little_load(&record, 10).as_deref(),
        Some("no orchestration steps in 10 rounds")
    );
    let bookings = Shape::Bookings {
        entity: String::new(),
        count: 1,
    };
    record.instances[18].shape = Shape::Steps(1);
    record.instances[19].shape = bookings;
    assert_eq!(too_little_load(&record, 10), None);
}
