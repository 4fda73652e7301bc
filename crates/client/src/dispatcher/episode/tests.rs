//! Histories, messages and the outcome of an episode, written as text with one word per event.

use longhaul_contract::sidecar::{
    EventRaisedEvent, ExecutionRewoundEvent, ExecutionSuspendedEvent, ExecutionTerminatedEvent,
    OrchestrationInstance, ParentInstanceInfo, TaskCompletedEvent, TimerFiredEvent,
};

use super::*;
use crate::worker::{Progress, actions};

const NOW: i64 = 100;

fn at(seconds: i64) -> Timestamp {
    Timestamp { seconds, nanos: 0 }
}

fn message(event: EventType) -> HistoryEvent {
    event_at(at(NOW), event)
}

fn start(input: &str, parent: Option<&str>) -> HistoryEvent {
    message(EventType::ExecutionStarted(ExecutionStartedEvent {
        name: "steps".to_owned(),
        input: Some(input.to_owned()),
        orchestration_instance: Some(instance("i", "first")),
        parent_instance: parent.map(|id| ParentInstanceInfo {
            task_scheduled_id: 7,
            orchestration_instance: Some(instance(id, "of parent")),
            ..ParentInstanceInfo::default()
        }),
        ..ExecutionStartedEvent::default()
    }))
}

fn instance(id: &str, execution_id: &str) -> OrchestrationInstance {
    OrchestrationInstance {
        instance_id: id.to_owned(),
        execution_id: Some(execution_id.to_owned()),
    }
}

fn completed(id: i32) -> HistoryEvent {
    message(EventType::TaskCompleted(TaskCompletedEvent {
        task_scheduled_id: id,
        result: None,
    }))
}

fn raised() -> HistoryEvent {
    message(EventType::EventRaised(EventRaisedEvent::default()))
}

/// Follows its input: `wait`, `act`, `end`, `fail`, `endless` (continues as new without end), or `again:` and
/// `act+again:`, which continue as new with the rest of the input.
fn steps(turn: &Turn<'_>) -> Vec<OrchestratorAction> {
    let progress = Progress::of(turn);
    let id = progress.next_action_id();
    let act = || actions::schedule_activity(id, "act", turn.input().map(str::to_owned));
    match turn.input().unwrap_or_default() {
        "act" if progress.activities_scheduled == 0 => vec![act()],
        "act" if progress.activities_completed == 0 => Vec::new(),
        "act" | "end" => vec![actions::complete(id, Some("out".to_owned()))],
        "fail" => vec![actions::fail(id, actions::failure("Broken", "so sad"))],
        "endless" => vec![actions::continue_as_new(id, Some("endless".to_owned()))],
        input => match (
            input.strip_prefix("again:"),
            input.strip_prefix("act+again:"),
        ) {
            (Some(next), _) => vec![actions::continue_as_new(id, Some(next.to_owned()))],
            (_, Some(next)) => vec![
                actions::continue_as_new(id + 1, Some(next.to_owned())),
                act(),
            ],
            _ => Vec::new(),
        },
    }
}

fn run_steps(history: Vec<HistoryEvent>, messages: Vec<HistoryEvent>) -> Result<Episode, Rejected> {
    let registry = Registry::default().orchestrator("steps", steps);
    run(&registry, "i", history, messages, at(NOW))
}

fn word(event: &HistoryEvent) -> String {
    let id = event.event_id;
    match event.event_type.as_ref().expect("every event has a kind") {
        EventType::OrchestratorStarted(_) => "<".to_owned(),
        EventType::OrchestratorCompleted(_) => ">".to_owned(),
        EventType::ExecutionStarted(started) => {
            format!("start({})", started.input.as_deref().unwrap_or("-"))
        }
        EventType::ExecutionCompleted(completed) => {
            format!("{}#{id}", completed.orchestration_status().as_str_name())
        }
        EventType::ExecutionSuspended(_) => "suspended".to_owned(),
        EventType::ExecutionTerminated(_) => "terminated".to_owned(),
        EventType::TaskScheduled(task) => {
            format!("task({})#{id}", task.input.as_deref().unwrap_or("-"))
        }
        EventType::TaskCompleted(done) => format!("done#{}", done.task_scheduled_id),
        EventType::SubOrchestrationInstanceCompleted(done) => {
            format!("child-done#{}", done.task_scheduled_id)
        }
        EventType::SubOrchestrationInstanceFailed(failed) => {
            let failure = failed.failure_details.clone().unwrap_or_default();
            format!("child-{}#{}", failure.error_type, failed.task_scheduled_id)
        }
        EventType::EventRaised(_) => "raised".to_owned(),
        other => format!("{other:?}"),
    }
}

fn words<'a>(events: impl IntoIterator<Item = &'a HistoryEvent>) -> String {
    let words: Vec<String> = events.into_iter().map(word).collect();
    words.join(" ")
}

#[test]
fn new_history_and_outgoing_messages() {
    let suspended = || {
        message(EventType::ExecutionSuspended(
            ExecutionSuspendedEvent::default(),
        ))
    };
    let terminated = || {
        message(EventType::ExecutionTerminated(
            ExecutionTerminatedEvent::default(),
        ))
    };
    let rewound = || message(EventType::ExecutionRewound(ExecutionRewoundEvent::default()));
    let past = |input| {
        run_steps(Vec::new(), vec![start(input, None)])
            .expect("`steps` is registered")
            .history
    };
    for (case, past, messages, history, tasks, told, status) in [
        (
            "an activity is scheduled",
            vec![],
            vec![start("act", None)],
            "< start(act) task(act)#1 >",
            "task(act)#1",
            "",
            OrchestrationStatus::Running,
        ),
        (
            "only what is new is sent",
            past("act"),
            vec![completed(1)],
            "< done#1 ORCHESTRATION_STATUS_COMPLETED#2 >",
            "",
            "",
            OrchestrationStatus::Completed,
        ),
        (
            "a parent is notified of the end",
            vec![],
            vec![start("end", Some("parent"))],
            "< start(end) ORCHESTRATION_STATUS_COMPLETED#1 >",
            "",
            "child-done#7",
            OrchestrationStatus::Completed,
        ),
        (
            "and of a failure",
            vec![],
            vec![start("fail", Some("parent"))],
            "< start(fail) ORCHESTRATION_STATUS_FAILED#1 >",
            "",
            "child-Broken#7",
            OrchestrationStatus::Failed,
        ),
        (
            "and of a termination, which has no failure details",
            vec![],
            vec![start("act", Some("parent")), terminated()],
            "< start(act) terminated ORCHESTRATION_STATUS_TERMINATED#1 >",
            "",
            "child-ORCHESTRATION_STATUS_TERMINATED#7",
            OrchestrationStatus::Terminated,
        ),
        (
            "a suspended instance records events and waits",
            past("wait"),
            vec![suspended(), raised()],
            "< suspended raised >",
            "",
            "",
            OrchestrationStatus::Suspended,
        ),
        (
            "tasks of an earlier execution are sent first",
            vec![],
            vec![start("act+again:act", None)],
            "< start(act) task(act)#1 >",
            "task(act+again:act)#1 task(act)#1",
            "",
            OrchestrationStatus::Running,
        ),
        (
            "a rewind is already in the history",
            past("act"),
            vec![rewound()],
            "< >",
            "",
            "",
            OrchestrationStatus::Running,
        ),
        (
            "messages for an instance that was never started are dropped",
            vec![],
            vec![raised()],
            "<",
            "",
            "",
            OrchestrationStatus::Pending,
        ),
    ] {
        let episode = run_steps(past, messages).expect(case);
        let new = &episode.history[episode.committed..];
        let outgoing = &episode.outgoing;
        let sent = outgoing.messages.iter().flat_map(|message| &message.event);
        assert_eq!(words(new), history, "{case}");
        assert_eq!(words(&outgoing.tasks), tasks, "{case}");
        assert_eq!(words(sent), told, "{case}");
        assert_eq!(episode.status, status, "{case}");
    }
}

#[test]
fn the_next_execution_replaces_the_history_and_keeps_the_parent() {
    let waiting = run_steps(Vec::new(), vec![start("again:again:wait", Some("parent"))]);
    let waiting = waiting.expect("`steps` is registered");
    assert_eq!(waiting.committed, 0);
    assert_eq!(words(&waiting.history), "< start(wait) >");
    let started = started(waiting.history.iter()).expect("the history holds the start");
    let instance = started.orchestration_instance.clone().unwrap_or_default();
    let execution_id = instance.execution_id.expect("every execution has an id");
    assert_eq!(
        (instance.instance_id.as_str(), execution_id.len()),
        ("i", 32)
    );
    let parent = started.parent_instance.as_ref().expect("it had one");
    assert_eq!(parent.task_scheduled_id, 7);
    assert_eq!(waiting.outgoing, Outgoing::default(), "no message is sent");

    let again = run_steps(Vec::new(), vec![start("again:again:wait", Some("parent"))]);
    assert_eq!(again, Ok(waiting), "a redelivery yields the same ids");
}

#[test]
fn time_does_not_go_back() {
    let fired = |seconds| {
        message(EventType::TimerFired(TimerFiredEvent {
            fire_at: Some(at(seconds)),
            timer_id: 1,
        }))
    };
    let opened = |seconds| {
        let opened = EventType::OrchestratorStarted(OrchestratorStartedEvent {});
        vec![event_at(at(seconds), opened), start("wait", None)]
    };
    for (last, message, expected) in [
        (NOW - 5, raised(), NOW),
        (NOW + 5, raised(), NOW + 5),
        (NOW - 5, fired(NOW + 3), NOW + 3),
        (NOW + 5, fired(NOW + 3), NOW + 5),
    ] {
        let episode = run_steps(opened(last), vec![message]).expect("`steps` is registered");
        assert_eq!(
            episode.history[episode.committed].timestamp,
            Some(at(expected))
        );
    }
}

#[test]
fn rejections() {
    let stranger = message(EventType::ExecutionStarted(ExecutionStartedEvent {
        name: "stranger".to_owned(),
        ..ExecutionStartedEvent::default()
    }));
    let rejected = run_steps(Vec::new(), vec![stranger]).map(|_| ());
    assert_eq!(rejected, Err(Rejected::UnknownOrchestrator));
    let rejected = run_steps(Vec::new(), vec![start("endless", None)]).map(|_| ());
    assert_eq!(rejected, Err(Rejected::Endless));
}
