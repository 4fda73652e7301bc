//! The history of an instance, its steps, and the two turns that are made of it.

mod from_export;
mod received;

use std::collections::BTreeMap;
use std::fmt;

use longhaul_contract::sidecar::history_event::EventType;
use longhaul_contract::sidecar::orchestrator_action::OrchestratorActionType as ActionType;
use longhaul_contract::sidecar::{
    HistoryEvent, OrchestratorAction, OrchestratorEntityParameters, OrchestratorRequest,
    OrchestratorStartedEvent,
};
use longhaul_types::excerpt;
use prost_types::Timestamp;
use serde::{Deserialize, Serialize};

pub(crate) use self::from_export::Export;
pub(crate) use self::received::Text;

/// The execution id of every turn, because exports have none. SDKs derive at most the ids of sub-orchestrations from it,
/// which are not compared.
const EXECUTION_ID: &str = "00000000000000000000000000000001";

/// The name and version of an orchestration.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Orchestration {
    /// The name.
    pub name: String,
    /// The version; empty if there is none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub version: String,
}

/// The events of an instance that a worker may see.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct History {
    pub(crate) instance: String,
    pub(crate) orchestration: Orchestration,
    pub(crate) state: State,
    /// Whether it refers to payloads that the SDK has stored elsewhere.
    pub(crate) has_blobs: bool,
    /// Ids of the steps whose input is such a payload.
    blob_steps: Vec<i32>,
    events: Vec<HistoryEvent>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// Open, and the history has all that its code has decided.
    Settled,
    /// Open, and unchanged code may have new actions too: after a rewind, or a suspension in the turn of another event.
    Unsettled,
    Completed,
    /// Ended in any other way.
    Ended,
}

/// The form in which a turn has the history; see the crate's documentation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    Bare,
    Whole,
}

/// A step that a history has recorded, or that code asks for.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Step<'a> {
    Activity(Call<'a>),
    Child(Call<'a>),
    Timer(Option<Timestamp>),
    /// A message to an entity or another instance. SDKs need its event to recognize the response, so no form hides it.
    Message,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Call<'a> {
    pub(crate) name: &'a str,
    pub(crate) input: Option<&'a str>,
}

/// Steps by the ids of their actions.
pub(crate) type Steps<'a> = BTreeMap<i32, Step<'a>>;

impl History {
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.state, State::Settled | State::Unsettled)
    }

    pub(crate) fn steps(&self) -> Steps<'_> {
        let events = self.events.iter();
        let steps = events.filter_map(|event| Some((event.event_id, Step::recorded(event)?)));
        steps.collect()
    }

    /// Returns the results of the activities and sub-orchestrations that have succeeded, by the ids of their steps.
    pub(crate) fn results(&self) -> BTreeMap<i32, Option<&str>> {
        let events = self.events.iter();
        let results = events.filter_map(|event| match event.event_type.as_ref()? {
            EventType::TaskCompleted(it) => Some((it.task_scheduled_id, it.result.as_deref())),
            EventType::SubOrchestrationInstanceCompleted(it) => {
                Some((it.task_scheduled_id, it.result.as_deref()))
            }
            _ => None,
        });
        results.collect()
    }

    pub(crate) fn has_messages(&self) -> bool {
        let mut events = self.events.iter();
        events.any(|event| Step::recorded(event) == Some(Step::Message))
    }

    /// Returns whether the bare form lacks the step. One with a blob stays, or the worker would upload it again.
    pub(crate) fn hides(&self, id: i32, step: Step<'_>) -> bool {
        step != Step::Message && !self.blob_steps.contains(&id)
    }

    /// Returns the name of the last external event before the step, or of all for `None`. One of an earlier turn counts if
    /// that turn has begun no call, because the event may have arrived before its wait.
    pub(crate) fn event_before(&self, step: Option<i32>) -> Option<&str> {
        let (mut raised, mut is_of_turn, mut is_used) = (None, false, false);
        for event in &self.events {
            match &event.event_type {
                Some(EventType::OrchestratorStarted(_)) => is_of_turn = false,
                Some(EventType::EventRaised(it)) => {
                    (raised, is_of_turn, is_used) = (Some(&*it.name), true, false)
                }
                _ if step == Some(event.event_id) && Step::recorded(event).is_some() => break,
                _ if is_of_turn && Step::recorded(event).is_some_and(|it| !it.is_timer()) => {
                    is_used = true
                }
                _ => {}
            }
        }
        raised.filter(|_| is_of_turn || !is_used)
    }

    pub(crate) fn turn(&self, form: Form) -> OrchestratorRequest {
        let is_hidden = |event: &HistoryEvent| {
            Step::recorded(event).is_some_and(|step| self.hides(event.event_id, step))
        };
        let events = self.events.iter();
        let past = events.filter(|event| form == Form::Whole || !is_hidden(event));
        OrchestratorRequest {
            instance_id: self.instance.clone(),
            execution_id: Some(EXECUTION_ID.to_owned()),
            past_events: past.cloned().collect(),
            new_events: vec![HistoryEvent {
                event_id: -1,
                timestamp: self.events.last().and_then(|event| event.timestamp),
                event_type: Some(EventType::OrchestratorStarted(OrchestratorStartedEvent {})),
            }],
            // .NET supports entities only with this.
            entity_parameters: Some(OrchestratorEntityParameters {
                entity_message_reorder_window: Some(prost_types::Duration::default()),
            }),
            ..OrchestratorRequest::default()
        }
    }

    /// Removes a suspension that still lasts, because a suspended orchestration returns no actions. The events that it
    /// holds back go with it: the old code has not seen them either. Earlier suspensions stay, because the clock of an
    /// orchestration depends on them.
    fn lift_suspension(&mut self) {
        let (mut suspension, mut has_news) = (None, false);
        for (index, event) in self.events.iter().enumerate() {
            match event.event_type {
                Some(EventType::OrchestratorStarted(_)) => has_news = false,
                Some(EventType::ExecutionSuspended(_)) => {
                    suspension = suspension.or(Some((index, has_news)));
                }
                Some(EventType::ExecutionResumed(_)) => (suspension, has_news) = (None, true),
                _ => has_news = true,
            }
        }
        let Some((index, had_news)) = suspension else {
            return;
        };
        let is_start =
            |it: &HistoryEvent| matches!(it.event_type, Some(EventType::ExecutionStarted(_)));
        let mut later = self.events.split_off(index);
        later.retain(|event| is_start(event) || Step::recorded(event).is_some());
        if self.is_open() && (had_news || !later.is_empty()) {
            self.state = State::Unsettled;
        }
        self.events.append(&mut later);
    }
}

impl<'a> Step<'a> {
    /// Returns the steps among the actions of a turn.
    pub(crate) fn asked(actions: &'a [OrchestratorAction]) -> Steps<'a> {
        let step = |action: &'a OrchestratorAction| {
            let step = match action.orchestrator_action_type.as_ref()? {
                ActionType::ScheduleTask(it) => Self::Activity(Call::new(&it.name, &it.input)),
                ActionType::CreateSubOrchestration(it) => {
                    Self::Child(Call::new(&it.name, &it.input))
                }
                ActionType::CreateTimer(it) => Self::Timer(it.fire_at),
                ActionType::SendEvent(_) | ActionType::SendEntityMessage(_) => Self::Message,
                ActionType::CompleteOrchestration(_)
                | ActionType::TerminateOrchestration(_)
                | ActionType::RewindOrchestration(_) => return None,
            };
            Some((action.id, step))
        };
        actions.iter().filter_map(step).collect()
    }

    fn recorded(event: &'a HistoryEvent) -> Option<Self> {
        Some(match event.event_type.as_ref()? {
            EventType::TaskScheduled(it) => Self::Activity(Call::new(&it.name, &it.input)),
            EventType::SubOrchestrationInstanceCreated(it) => {
                Self::Child(Call::new(&it.name, &it.input))
            }
            EventType::TimerCreated(it) => Self::Timer(it.fire_at),
            EventType::EventSent(_)
            | EventType::EntityOperationSignaled(_)
            | EventType::EntityOperationCalled(_)
            | EventType::EntityLockRequested(_)
            | EventType::EntityUnlockSent(_) => Self::Message,
            _ => return None,
        })
    }

    pub(crate) fn is_timer(self) -> bool {
        matches!(self, Self::Timer(_))
    }

    /// Returns whether kind and name are equal. Case is ignored, as in .NET; an SDK that minds it fails the whole form.
    pub(crate) fn is_like(self, other: Self) -> bool {
        match (self, other) {
            (Self::Activity(a), Self::Activity(b)) | (Self::Child(a), Self::Child(b)) => {
                a.name.eq_ignore_ascii_case(b.name)
            }
            (Self::Timer(_), Self::Timer(_)) | (Self::Message, Self::Message) => true,
            _ => false,
        }
    }
}

impl<'a> Call<'a> {
    fn new(name: &'a str, input: &'a Option<String>) -> Self {
        let input = input.as_deref().filter(|it| !it.is_empty());
        Self { name, input }
    }
}

impl fmt::Display for Step<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Activity(call) => write!(f, "activity {}", excerpt::of(call.name)),
            Self::Child(call) => write!(f, "sub-orchestration {}", excerpt::of(call.name)),
            Self::Timer(_) => f.write_str("a timer"),
            Self::Message => f.write_str("a message to an entity or instance"),
        }
    }
}

impl fmt::Display for Orchestration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.version {
            "" => f.write_str(&self.name),
            version => write!(f, "{} {version}", self.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{export, history};

    #[test]
    fn a_failed_instance_is_replayed_up_to_the_failure_of_its_step() {
        for (words, turns) in [
            ("act:A | done:0 failed:bug", None),
            ("act:A | error:down act:B | done:1 failed:bug", None),
            ("act:A | error:down failed:other", Some(1)),
            ("act:A act:B | error:down | done:1 failed:down", Some(1)),
            (
                "act:A | error:down timer | act:A | error:down failed:down",
                Some(3),
            ),
            (
                "act:A | error:down act:Alert | done:1 failed:is-down",
                Some(1),
            ),
        ] {
            let export = Export::parse(&export(words)).expect("a history");
            assert!(export.has_failed(), "{words}");
            assert_eq!(export.turns_before_failed_step(), turns, "{words}");
        }
    }

    #[test]
    fn turns_have_only_the_events_of_their_form() {
        // The history, its state, and the events of the bare and the whole form.
        #[rustfmt::skip]
        let cases = [
            ("act:A timer child:C signal", State::Settled, "skip skip skip signal", "act:A timer child:C signal"),
            ("blob:A act:B", State::Settled, "blob:A", "blob:A act:B"),
            ("| suspend | event:a | suspend", State::Settled, "|", "|"),
            ("| event:a suspend act:A", State::Unsettled, "| event:a", "| event:a act:A"),
            ("| suspend event:a | resume", State::Settled, "| suspend event:a | resume", "| suspend event:a | resume"),
            ("| suspend | resume suspend", State::Unsettled, "| suspend | resume", "| suspend | resume"),
            ("rewind", State::Unsettled, "", ""),
            ("rewind | suspend", State::Unsettled, "|", "|"),
            ("rewind | act:A", State::Settled, "|", "| act:A"),
            ("end:Completed", State::Completed, "", ""),
            ("end:Failed", State::Ended, "", ""),
        ];
        for (words, state, bare, whole) in cases {
            let read = history(words);
            assert_eq!(read.state, state, "{words}");
            assert_eq!(
                read.turn(Form::Bare).past_events,
                history(bare).events,
                "{words}"
            );
            assert_eq!(
                read.turn(Form::Whole).past_events,
                history(whole).events,
                "{words}"
            );
        }
    }
}
