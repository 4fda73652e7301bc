//! Each action, its event in the history, and the tasks, timers and messages that it sends.

use std::collections::BTreeMap;

use longhaul_contract::sidecar::{
    EntityLockRequestedEvent, EntityOperationCalledEvent, EntityOperationSignaledEvent,
    EntityUnlockSentEvent, SendEntityMessageAction, TerminateOrchestrationAction,
};

use super::*;

const NOW: Timestamp = Timestamp {
    seconds: 100,
    nanos: 0,
};

fn decider() -> Decider {
    Decider {
        instance_id: "me".to_owned(),
        started: ExecutionStartedEvent {
            name: "mine".to_owned(),
            version: Some("2".to_owned()),
            orchestration_instance: Some(OrchestrationInstance {
                instance_id: "me".to_owned(),
                execution_id: Some("now".to_owned()),
            }),
            tags: BTreeMap::from([("a", "1"), ("b", "1")].map(own)),
            ..ExecutionStartedEvent::default()
        },
        now: NOW,
    }
}

fn own((key, value): (&str, &str)) -> (String, String) {
    (key.to_owned(), value.to_owned())
}

/// Returns the event for the history and the outgoing tasks, timers and messages.
fn carried_out(action: OrchestratorAction) -> (Option<EventType>, Outgoing) {
    let mut outgoing = Outgoing::default();
    let id = action.id;
    let event = decider().carry_out(action, &mut outgoing);
    if let Some(event) = &event {
        assert_eq!((event.event_id, event.timestamp), (id, Some(NOW)));
    }
    (event.and_then(|event| event.event_type), outgoing)
}

/// Returns the target and the event of the only message.
fn message(outgoing: Outgoing) -> (OrchestrationInstance, EventType) {
    let [message] = <[OrchestratorMessage; 1]>::try_from(outgoing.messages).expect("one message");
    let event = message.event.expect("a message holds an event");
    assert_eq!((event.event_id, event.timestamp), (-1, Some(NOW)));
    (
        message.instance.expect("it has a target"),
        event.event_type.expect("the event has a kind"),
    )
}

fn entity_action(message: EntityMessageType) -> OrchestratorAction {
    OrchestratorAction {
        id: 3,
        orchestrator_action_type: Some(OrchestratorActionType::SendEntityMessage(
            SendEntityMessageAction {
                entity_message_type: Some(message),
            },
        )),
    }
}

#[test]
fn activities_and_timers() {
    let input = Some("in".to_owned());
    let (event, outgoing) = carried_out(actions::schedule_activity(3, "act", input));
    let [task] = &outgoing.tasks[..] else {
        panic!("one task, not {outgoing:?}");
    };
    assert_eq!((task.event_id, &task.event_type), (3, &event));

    let fire_at = Timestamp {
        seconds: 200,
        nanos: 7,
    };
    let (event, outgoing) = carried_out(actions::create_timer(3, fire_at));
    let fire_at = Some(fire_at);
    let created = EventType::TimerCreated(TimerCreatedEvent { fire_at });
    assert_eq!(event, Some(created));
    let [timer] = &outgoing.timers[..] else {
        panic!("one timer, not {outgoing:?}");
    };
    let fired = TimerFiredEvent {
        fire_at,
        timer_id: 3,
    };
    assert_eq!(timer.event_type, Some(EventType::TimerFired(fired)));
}

#[test]
fn children_know_their_parent() {
    for (asked, expected) in [("child", "child"), ("", "now:0003")] {
        let mut action = actions::create_child(3, "theirs", asked.to_owned(), None);
        if let Some(OrchestratorActionType::CreateSubOrchestration(child)) =
            &mut action.orchestrator_action_type
        {
            child.tags = BTreeMap::from([("b", "2"), ("c", "2")].map(own));
        }
        let (event, outgoing) = carried_out(action);
        let Some(EventType::SubOrchestrationInstanceCreated(created)) = event else {
            panic!("a child is created, not {event:?}");
        };
        let tags = BTreeMap::from([("a", "1"), ("b", "2"), ("c", "2")].map(own));
        assert_eq!(
            (created.instance_id.as_str(), &created.tags),
            (expected, &tags)
        );

        let (target, event) = message(outgoing);
        assert_eq!(target.instance_id, expected);
        let EventType::ExecutionStarted(started) = event else {
            panic!("a child is started, not {event:?}");
        };
        assert_eq!(started.orchestration_instance, Some(target));
        assert_eq!(started.tags, tags);
        let parent = started.parent_instance.expect("it has one");
        assert_eq!(
            (
                parent.task_scheduled_id,
                parent.name.as_deref(),
                parent.version.as_deref()
            ),
            (3, Some("mine"), Some("2"))
        );
        assert_eq!(
            parent.orchestration_instance,
            decider().started.orchestration_instance
        );
    }
}

#[test]
fn events_and_terminations_are_sent_to_the_current_execution() {
    let (event, outgoing) = carried_out(actions::send_event(3, "you", "go", None));
    let sent = EventSentEvent {
        instance_id: "you".to_owned(),
        name: "go".to_owned(),
        input: None,
    };
    assert_eq!(event, Some(EventType::EventSent(sent)));
    let raised = EventRaisedEvent {
        name: "go".to_owned(),
        input: None,
    };
    assert_eq!(
        message(outgoing),
        (to("you"), EventType::EventRaised(raised))
    );

    let terminate = TerminateOrchestrationAction {
        instance_id: "you".to_owned(),
        reason: Some("enough".to_owned()),
        recurse: true,
    };
    let (event, outgoing) = carried_out(OrchestratorAction {
        id: 3,
        orchestrator_action_type: Some(OrchestratorActionType::TerminateOrchestration(terminate)),
    });
    assert_eq!(event, None, "no event is recorded");
    let terminated = ExecutionTerminatedEvent {
        input: Some("enough".to_owned()),
        recurse: true,
    };
    assert_eq!(
        message(outgoing),
        (to("you"), EventType::ExecutionTerminated(terminated))
    );
}

#[test]
fn messages_to_entities_name_their_sender() {
    let entity = || Some("@e@1".to_owned());
    let me = || Some("me".to_owned());
    for (asked, expected) in [
        (
            EntityMessageType::EntityOperationSignaled(EntityOperationSignaledEvent {
                target_instance_id: entity(),
                ..EntityOperationSignaledEvent::default()
            }),
            EventType::EntityOperationSignaled(EntityOperationSignaledEvent {
                target_instance_id: entity(),
                ..EntityOperationSignaledEvent::default()
            }),
        ),
        (
            EntityMessageType::EntityOperationCalled(EntityOperationCalledEvent {
                target_instance_id: entity(),
                ..EntityOperationCalledEvent::default()
            }),
            EventType::EntityOperationCalled(EntityOperationCalledEvent {
                target_instance_id: entity(),
                parent_instance_id: me(),
                parent_execution_id: Some("now".to_owned()),
                ..EntityOperationCalledEvent::default()
            }),
        ),
        (
            EntityMessageType::EntityLockRequested(EntityLockRequestedEvent {
                lock_set: vec!["@e@1".to_owned(), "@e@2".to_owned()],
                ..EntityLockRequestedEvent::default()
            }),
            EventType::EntityLockRequested(EntityLockRequestedEvent {
                lock_set: vec!["@e@1".to_owned(), "@e@2".to_owned()],
                parent_instance_id: me(),
                ..EntityLockRequestedEvent::default()
            }),
        ),
        (
            EntityMessageType::EntityUnlockSent(EntityUnlockSentEvent {
                target_instance_id: entity(),
                ..EntityUnlockSentEvent::default()
            }),
            EventType::EntityUnlockSent(EntityUnlockSentEvent {
                target_instance_id: entity(),
                parent_instance_id: me(),
                ..EntityUnlockSentEvent::default()
            }),
        ),
    ] {
        let (event, outgoing) = carried_out(entity_action(asked));
        assert_eq!(event, Some(expected.clone()));
        assert_eq!(message(outgoing), (to("@e@1"), expected));
    }
}

#[test]
fn the_next_execution_begins_with_what_was_carried_over() {
    let raised = |timestamp| HistoryEvent {
        event_id: 9,
        timestamp,
        event_type: Some(EventType::EventRaised(EventRaisedEvent::default())),
    };
    let earlier = Some(Timestamp::default());
    let messages = decider().next_execution(CompleteOrchestrationAction {
        result: Some("more".to_owned()),
        new_version: Some("3".to_owned()),
        carryover_events: vec![raised(None), raised(earlier)],
        ..CompleteOrchestrationAction::default()
    });
    let ids_and_times: Vec<_> = messages
        .iter()
        .map(|message| (message.event_id, message.timestamp))
        .collect();
    assert_eq!(
        ids_and_times,
        [(-1, Some(NOW)), (-1, Some(NOW)), (-1, earlier)]
    );
    let Some(EventType::ExecutionStarted(started)) = &messages[0].event_type else {
        panic!("it begins with a start: {messages:?}");
    };
    assert_eq!(
        (
            started.input.as_deref(),
            started.version.as_deref(),
            started.name.as_str()
        ),
        (Some("more"), Some("3"), "mine")
    );
    assert_ne!(
        started.orchestration_instance,
        decider().started.orchestration_instance
    );
}
