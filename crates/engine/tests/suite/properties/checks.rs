//! Invariants that must hold after every command, numbered as in `docs/internals/invariants.md`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use longhaul_engine::dispatch::committed_history;
use longhaul_engine::effects::Outcome;
use longhaul_engine::instance::Instance;
use longhaul_engine::mem::MemTables;
use longhaul_engine::{Command, FeatureLevel, InstanceKey, Reply, Status, invariants};
use longhaul_proto::sidecar::HistoryEvent;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_types::Timestamp;

use crate::support::{decode, decode_framed, kind_name};

/// Checks one partition before and after one command.
pub(crate) fn check(before: &MemTables, after: &MemTables, command: &Command, outcome: &Outcome) {
    assert!(
        before.partition.clock <= after.partition.clock,
        "time goes back"
    );
    rejection_changes_nothing(before, after, &outcome.reply);
    let mut rows = 0;
    for (key, instance) in &after.instances {
        rows += instance.history.sealed as usize;
        let rewinds = instance.rewinds.iter().flat_map(|it| &it.kept);
        rows += rewinds.map(|it| it.runs as usize).sum::<usize>();
        let old = before.instances.get(key);
        if old == Some(instance) {
            continue;
        }
        invariants::check(instance).unwrap_or_else(|violation| panic!("{key:?}: {violation}"));
        let history = history(after, key);
        assert_eq!(instance.history.events, history.len() as u64, "{key:?}");
        end_is_final(instance, &history);
        clock_of_the_orchestrator(&history);
        results_were_scheduled(&history);
        if let Some(old) = old {
            history_only_grows(before, after, key, old, instance);
            rewinding_removes_failures_alone(before, key, old, instance, &history);
            reopening_removes_the_termination_alone(before, key, old, instance, &history);
            episode_is_a_prefix_of_the_inbox(before, after, key, old, instance, command);
            late_events_are_kept(before, key, old, instance, command);
        }
    }
    assert_eq!(
        rows,
        after.history.len(),
        "every history row belongs to a current execution or a recorded rewind"
    );
}

/// SYS-2: a stale response or a rejected request changes nothing but the time, and drops the requests that are too old at
/// that time.
fn rejection_changes_nothing(before: &MemTables, after: &MemTables, reply: &Reply) {
    let rejected = match reply {
        Reply::Moved => true,
        Reply::Done | Reply::Replaced | Reply::Received { .. } | Reply::Purged { .. } => false,
        Reply::NotFound
        | Reply::AlreadyExists(_)
        | Reply::ContradictoryReuse
        | Reply::Stale
        | Reply::NotEnded(_)
        | Reply::NotFailed(_)
        | Reply::NotRewound(_)
        | Reply::NotRaised(_)
        | Reply::Rejected => true,
    };
    if rejected {
        let mut before = before.clone();
        before.partition.clock = after.partition.clock;
        before.partition.requests.forget(after.partition.clock);
        assert_eq!(before, *after, "{reply:?} changed something");
    }
}

/// SYS-6: the instance has ended, its last event is ExecutionCompleted, it has a completion time, and nothing waits
/// but late results and events. Either all of this is true or none.
fn end_is_final(instance: &Instance, history: &[HistoryEvent]) {
    let ends = history
        .iter()
        .filter(|event| kind_name(event) == "ExecutionCompleted")
        .count();
    let last = history.last().map(kind_name);
    assert_eq!(
        instance.status.is_terminal(),
        last == Some("ExecutionCompleted")
    );
    assert_eq!(
        instance.status.is_terminal(),
        instance.completed_at.is_some()
    );
    assert_eq!(ends, usize::from(instance.status.is_terminal()));
    if instance.status.is_terminal() {
        assert!(instance.timers.is_empty());
        for message in &instance.inbox.head {
            let kind = kind_name(&decode(&message.event));
            assert!(matches!(
                kind,
                "TaskCompleted" | "EntityOperationCompleted" | "EventRaised"
            ));
        }
    }
}

/// SYS-21: the external events that an instance has not processed stay in its inbox, in order, from its end through its rewind.
fn late_events_are_kept(
    before: &MemTables,
    key: &InstanceKey,
    old: &Instance,
    new: &Instance,
    command: &Command,
) {
    let events = |instance: &Instance, consumed: usize| -> Vec<Bytes> {
        let messages = instance.inbox.head.iter().skip(consumed);
        let events = messages.map(|it| it.event.clone());
        events
            .filter(|it| kind_name(&decode(it)) == "EventRaised")
            .collect()
    };
    let stays_ended = new.status.is_terminal() && new.execution == old.execution;
    let is_rewound = old.status.is_terminal() && new.rewound && new.turns == old.turns + 1;
    if !stays_ended && !is_rewound {
        return;
    }
    let kept = events(new, 0);
    let since = match if is_rewound { old.status } else { new.status } {
        Status::Failed => FeatureLevel::V0_5,
        _ => FeatureLevel::V0_6,
    };
    if before.partition.level < since {
        assert!(
            is_rewound || kept.is_empty(),
            "{key:?}: kept before the upgrade"
        );
        return;
    }
    let consumed = match command {
        Command::CompleteTurn(turn) if turn.key == *key && !old.status.is_terminal() => {
            turn.consumed
        }
        _ => 0,
    };
    let waiting = events(old, consumed as usize);
    assert!(kept.starts_with(&waiting), "{key:?}: events were lost");
}

/// SYS-9: the clock runs forwards from turn to turn, and no timer is seen before it is due.
fn clock_of_the_orchestrator(history: &[HistoryEvent]) {
    let mut clock = None;
    for event in history {
        let at = time(event.timestamp);
        match event.event_type.as_ref().expect("has a type") {
            EventType::OrchestratorStarted(_) => {
                assert!(clock < Some(at), "{clock:?} then {at}");
                clock = Some(at);
            }
            EventType::TimerFired(fired) => {
                assert!(time(fired.fire_at) <= at, "fired early");
                assert!(Some(time(fired.fire_at)) <= clock, "seen early");
            }
            _ => {}
        }
    }
}

/// SYS-4 and one half of SYS-3: each result in a history has its own earlier cause in the same history.
fn results_were_scheduled(history: &[HistoryEvent]) {
    let mut open: BTreeMap<(&str, String), u32> = BTreeMap::new();
    for event in history {
        let (kind, id) = match event.event_type.as_ref().expect("has a type") {
            EventType::TaskScheduled(_) => ("task", event.event_id.to_string()),
            EventType::TimerCreated(_) => ("timer", event.event_id.to_string()),
            EventType::SubOrchestrationInstanceCreated(_) => ("child", event.event_id.to_string()),
            EventType::EntityOperationCalled(it) => ("call", it.request_id.clone()),
            EventType::EntityLockRequested(it) => ("lock", it.critical_section_id.clone()),
            EventType::TaskCompleted(it) => ("task", it.task_scheduled_id.to_string()),
            EventType::TaskFailed(it) => ("task", it.task_scheduled_id.to_string()),
            EventType::TimerFired(it) => ("timer", it.timer_id.to_string()),
            EventType::SubOrchestrationInstanceCompleted(it) => {
                ("child", it.task_scheduled_id.to_string())
            }
            EventType::SubOrchestrationInstanceFailed(it) => {
                ("child", it.task_scheduled_id.to_string())
            }
            EventType::EntityOperationCompleted(it) => ("call", it.request_id.clone()),
            EventType::EntityOperationFailed(it) => ("call", it.request_id.clone()),
            EventType::EntityLockGranted(it) => ("lock", it.critical_section_id.clone()),
            _ => continue,
        };
        let count = open.entry((kind, id)).or_default();
        if event.event_id >= 0 {
            *count += 1;
        } else {
            *count = count
                .checked_sub(1)
                .unwrap_or_else(|| panic!("{event:?} without a cause"));
        }
    }
}

/// SYS-5, first half: committed events stay at their positions.
fn history_only_grows(
    before: &MemTables,
    after: &MemTables,
    key: &InstanceKey,
    old: &Instance,
    new: &Instance,
) {
    if old.execution == new.execution {
        let (old, new) = (framed(before, key), framed(after, key));
        assert!(new.starts_with(&old), "{key:?}: committed history changed");
    }
}

/// SYS-21: a rewound history is the old one without failures, the requests that failed, the decisions of the last
/// turn, and a suspension that has not ended. Its ExecutionStarted has the same content. If the last timer of a retry
/// policy is removed, later actions get lower ids.
fn rewinding_removes_failures_alone(
    before: &MemTables,
    key: &InstanceKey,
    old: &Instance,
    new: &Instance,
    history: &[HistoryEvent],
) {
    let rewound = old.status == Status::Failed && new.rewound && new.turns == old.turns + 1;
    if !rewound {
        return;
    }
    let mut old_history = self::history(before, key);
    if before.partition.level >= FeatureLevel::V0_5 {
        drop_open_suspensions(&mut old_history);
    }
    // A failed instance loses a termination that came too late for it if it is reopened.
    let is_termination = |it: &HistoryEvent| kind_name(it) == "ExecutionTerminated";
    if before.partition.level >= FeatureLevel::V0_5 && !history.iter().any(is_termination) {
        old_history.retain(|it| !is_termination(it));
    }
    let (last, kept) = history.split_last().expect("not empty");
    assert_eq!(kind_name(last), "ExecutionRewound");
    let mut removable = vec![Vec::new()];
    if before.partition.level >= FeatureLevel::V0_3 {
        for timer in timers_after_failures(&old_history) {
            let with_it: Vec<_> = removable
                .iter()
                .map(|set| [&set[..], &[timer]].concat())
                .collect();
            removable.extend(with_it);
        }
    }
    let is_explained = removable
        .iter()
        .any(|timers| lacks_only_failures(&old_history, timers, kept));
    assert!(
        is_explained,
        "{key:?}: {old_history:#?} was rewound to {kept:#?}"
    );
    assert_eq!(new.execution.as_str(), started_as(history), "{key:?}");
    assert!(new.created_at == old.created_at && new.input == old.input && new.tags == old.tags);
}

/// SYS-21: a terminated instance that is reopened keeps all its steps and results. It only loses its end, its terminations, a
/// suspension that has not ended, and the unlocks of its last turn.
fn reopening_removes_the_termination_alone(
    before: &MemTables,
    key: &InstanceKey,
    old: &Instance,
    new: &Instance,
    history: &[HistoryEvent],
) {
    if old.status != Status::Terminated || !new.replay_pending || new.turns != old.turns + 1 {
        return;
    }
    let (mut expected, mut found) = (self::history(before, key), history.to_vec());
    drop_open_suspensions(&mut expected);
    expected.retain(|it| !matches!(kind_name(it), "ExecutionCompleted" | "ExecutionTerminated"));
    assert_eq!(
        found.pop().as_ref().map(kind_name),
        Some("ExecutionRewound")
    );
    for events in [&mut expected, &mut found] {
        events.retain(|it| !matches!(kind_name(it), "ExecutionStarted" | "EntityUnlockSent"));
    }
    assert_eq!(found, expected, "{key:?}");
}

fn drop_open_suspensions(history: &mut Vec<HistoryEvent>) {
    let is_resumption = |it: &HistoryEvent| kind_name(it) == "ExecutionResumed";
    let resumed = history.iter().rposition(is_resumption);
    let mut rest = history.split_off(resumed.unwrap_or(0));
    rest.retain(|it| kind_name(it) != "ExecutionSuspended");
    history.append(&mut rest);
}

/// Returns the indexes of the timers that were created in the turn of a failure, as a retry policy does.
fn timers_after_failures(history: &[HistoryEvent]) -> Vec<usize> {
    let (mut indexes, mut failures) = (Vec::new(), 0);
    for (index, event) in history.iter().enumerate() {
        match kind_name(event) {
            "OrchestratorStarted" => failures = 0,
            "TaskFailed" | "SubOrchestrationInstanceFailed" => failures += 1,
            "TimerCreated" if failures > 0 => {
                failures -= 1;
                indexes.push(index);
            }
            _ => {}
        }
    }
    indexes
}

/// Returns whether `kept` is `old` without the timers at these indexes, without some failures and their requests, and without
/// decisions of the last turn. All other events must be equal, but for the ids that close the gaps of the timers.
fn lacks_only_failures(old: &[HistoryEvent], timers: &[usize], kept: &[HistoryEvent]) -> bool {
    let gaps: BTreeSet<i32> = timers.iter().map(|index| old[*index].event_id).collect();
    let is_start = |event: &HistoryEvent| kind_name(event) == "ExecutionStarted";
    let mut turns = old
        .iter()
        .filter(|event| kind_name(event) == "OrchestratorStarted");
    let last_turn = turns.next_back().expect("it failed in a turn").timestamp;
    let mut kept = kept.iter().peekable();
    let (mut is_last_turn, mut failures, mut requests) = (false, 0, 0);
    let mut unfired = BTreeSet::new();
    for (index, event) in old.iter().enumerate() {
        let kind = kind_name(event);
        is_last_turn |= kind == "OrchestratorStarted" && event.timestamp == last_turn;
        if timers.contains(&index) {
            unfired.insert(event.event_id);
            continue;
        }
        if matches!(&event.event_type, Some(EventType::TimerFired(it)) if unfired.remove(&it.timer_id))
        {
            continue;
        }
        let expected = renumbered(event, &gaps);
        if kept
            .next_if(|it| **it == expected || is_start(it) && is_start(event))
            .is_some()
        {
            continue;
        }
        match kind {
            "TaskFailed" | "EntityOperationFailed" => failures += 1,
            "SubOrchestrationInstanceFailed" => {}
            _ if is_last_turn && event.event_id >= 0 => {}
            "TaskScheduled" | "EntityOperationCalled" => requests += 1,
            _ => return false,
        }
    }
    kept.next().is_none() && requests <= failures
}

/// Returns an event whose action id is lower by the number of gaps below it.
fn renumbered(event: &HistoryEvent, gaps: &BTreeSet<i32>) -> HistoryEvent {
    let mut event = event.clone();
    let id = match &mut event.event_type {
        Some(EventType::TaskCompleted(it)) => &mut it.task_scheduled_id,
        Some(EventType::TaskFailed(it)) => &mut it.task_scheduled_id,
        Some(EventType::SubOrchestrationInstanceCompleted(it)) => &mut it.task_scheduled_id,
        Some(EventType::SubOrchestrationInstanceFailed(it)) => &mut it.task_scheduled_id,
        Some(EventType::TimerFired(it)) => &mut it.timer_id,
        _ => &mut event.event_id,
    };
    *id -= i32::try_from(gaps.iter().filter(|gap| (0..*id).contains(gap)).count()).expect("few");
    event
}

fn started_as(history: &[HistoryEvent]) -> &str {
    let mut ids = history.iter().filter_map(|event| match &event.event_type {
        Some(EventType::ExecutionStarted(it)) => it.orchestration_instance.as_ref(),
        _ => None,
    });
    let id = ids.next().expect("a history begins with its start");
    id.execution_id.as_deref().expect("has an execution")
}

/// SYS-5, second half: a committed turn adds OrchestratorStarted, the front of the inbox, and its facts.
fn episode_is_a_prefix_of_the_inbox(
    before: &MemTables,
    after: &MemTables,
    key: &InstanceKey,
    old: &Instance,
    new: &Instance,
    command: &Command,
) {
    let Command::CompleteTurn(turn) = command else {
        return;
    };
    if turn.key != *key || old.execution != new.execution {
        return;
    }
    let added = framed(after, key).split_off(framed(before, key).len());
    let added = decode_framed(added.into());
    let (consumed, rest) = (turn.consumed as usize, old.inbox.head.iter());
    let rest: Vec<_> = rest.skip(consumed).collect();
    let consumed = old.inbox.head.iter().take(consumed);
    let consumed: Vec<HistoryEvent> = consumed.map(|message| decode(&message.event)).collect();
    assert_eq!(kind_name(&added[0]), "OrchestratorStarted");
    assert_eq!(time(added[0].timestamp), turn.started_at);
    let (seen, facts) = added[1..].split_at(consumed.len());
    assert_eq!(seen, consumed);
    let mut decided = decode_framed(turn.facts.clone());
    // A child that is taken over after a rewind is recorded as it was first started.
    let withdrawn = old.handover.iter().flat_map(|it| &it.withdrawn);
    let withdrawn: Vec<_> = withdrawn.map(|it| decode(&it.event).event_type).collect();
    for (decided, fact) in decided.iter_mut().zip(facts) {
        if kind_name(decided) == "SubOrchestrationInstanceCreated"
            && withdrawn.contains(&fact.event_type)
        {
            (decided.event_type, decided.timestamp) = (fact.event_type.clone(), fact.timestamp);
        }
    }
    assert_eq!(facts, decided);
    assert_eq!(facts.len(), turn.fact_count as usize);
    if !new.status.is_terminal() {
        let kept: Vec<_> = new.inbox.head.iter().take(rest.len()).collect();
        assert_eq!(kept, rest, "what was not consumed stays in front");
    }
}

/// Returns the history as decoded events.
pub(crate) fn history(tables: &MemTables, key: &InstanceKey) -> Vec<HistoryEvent> {
    decode_framed(framed(tables, key).into())
}

fn framed(tables: &MemTables, key: &InstanceKey) -> Vec<u8> {
    let runs: Vec<Bytes> = committed_history(&mut tables.clone(), key)
        .expect("memory does not fail")
        .expect("exists");
    runs.concat()
}

fn time(at: Option<prost_types::Timestamp>) -> Timestamp {
    let at = at.expect("every event has its times");
    Timestamp {
        seconds: at.seconds,
        nanos: u32::try_from(at.nanos).expect("counted forwards"),
    }
}
