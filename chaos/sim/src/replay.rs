//! Replays an orchestrator's code over its history. Requests that the history contains must be the same as before; only
//! new ones become actions.

pub(crate) mod entities;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use longhaul_proto::sidecar::orchestrator_action::OrchestratorActionType as Action;
use longhaul_proto::sidecar::{
    CreateSubOrchestrationAction, CreateTimerAction, HistoryEvent, OrchestrationInstance,
    OrchestratorAction, ScheduleTaskAction, SendEventAction,
};
use longhaul_types::Timestamp;
use prost::Message;

use crate::history::{Entry, What, to_wire};
use crate::orchestrations::{self, MAIL, WORK};

/// The tag with the task id of an activity, whose work item may have an alias instead.
pub(crate) const TASK_TAG: &str = "task";

/// Bytes of padding in the input of [`MAIL`]. Leaders do not push items of this size.
const MAIL_BYTES: usize = 70_000;

/// The orchestrator's view of its history: its earlier requests, and their results.
pub(crate) struct Replay {
    pub(crate) next: i32,
    pub(crate) now: Timestamp,
    asked: BTreeMap<i32, What>,
    results: BTreeMap<i32, Option<String>>,
    /// Results of operations on entities, by request id.
    entity_results: BTreeMap<String, Option<String>>,
    events: VecDeque<(String, Bytes)>,
    pub(crate) suspended: bool,
    pub(crate) terminated: Option<String>,
    pub(crate) actions: Vec<OrchestratorAction>,
    /// The name of the activities that it calls.
    pub(crate) activity: &'static str,
    /// Differs from every other generation, and stays the same when this one is rewound.
    generation: String,
    instance: String,
    pub(crate) problem: Option<String>,
}

impl Replay {
    pub(crate) fn of(history: &[Entry]) -> Self {
        let mut replay = Self {
            next: 0,
            now: Timestamp::EPOCH,
            asked: BTreeMap::new(),
            results: BTreeMap::new(),
            entity_results: BTreeMap::new(),
            events: VecDeque::new(),
            suspended: false,
            terminated: None,
            actions: vec![],
            activity: WORK,
            generation: String::new(),
            instance: String::new(),
            problem: None,
        };
        for entry in history {
            replay.take(entry);
        }
        replay
    }

    fn take(&mut self, entry: &Entry) {
        if entry.id >= 0 {
            self.asked.insert(entry.id, entry.what.clone());
            return;
        }
        match &entry.what {
            What::TurnStarted => self.now = entry.at,
            What::Started {
                instance, input, ..
            } => {
                self.generation = format!("{instance} {input} {}", entry.at);
                self.instance.clone_from(instance);
            }
            What::OperationEnded { request, result } => {
                self.entity_results.insert(request.clone(), result.clone());
            }
            What::LockGranted { section } => {
                drop(self.entity_results.insert(section.clone(), None))
            }
            What::TaskEnded { task, result } | What::ChildEnded { task, result } => {
                self.results.insert(*task, result.clone());
            }
            What::TimerFired { timer, .. } => drop(self.results.insert(*timer, None)),
            What::EventRaised { payload } => {
                self.events.push_back((payload.clone(), entry.raw.clone()));
            }
            What::Suspended => self.suspended = true,
            What::Resumed => self.suspended = false,
            What::Terminated { output } => self.terminated = Some(output.clone()),
            _ => {}
        }
    }

    pub(crate) fn free_id(&self, history: &[Entry]) -> i32 {
        history.iter().map(|entry| entry.id).max().unwrap_or(-1) + 1
    }

    /// Requests an action. If the history has an action with this id, both must be the same.
    fn ask(&mut self, expected: &What, action: impl FnOnce(Timestamp) -> Action) -> i32 {
        let id = self.next;
        self.next += 1;
        match self.asked.get(&id) {
            None => self.actions.push(OrchestratorAction {
                id,
                orchestrator_action_type: Some(action(self.now)),
            }),
            Some(asked) if is_same(asked, expected) => {}
            Some(asked) => {
                self.problem = Some(format!("action {id} was {asked:?} and is {expected:?}"));
            }
        }
        id
    }

    /// Returns the result of an activity once it has ended; the inner value is `None` if it failed.
    pub(crate) fn activity(&mut self, input: &str) -> Option<Option<String>> {
        let expected = What::TaskScheduled {
            input: input.to_owned(),
        };
        let (name, task) = (self.activity, self.next);
        let id = self.ask(&expected, |_| {
            let input = match name {
                MAIL => format!("{input} {}", ".".repeat(MAIL_BYTES)),
                _ => input.to_owned(),
            };
            Action::ScheduleTask(ScheduleTaskAction {
                name: name.to_owned(),
                input: Some(input),
                tags: [(TASK_TAG.to_owned(), task.to_string())].into(),
                ..Default::default()
            })
        });
        let result = self.results.get(&id)?.as_deref();
        Some(result.map(|it| it.split_once('#').map_or(it, |(input, _)| input).to_owned()))
    }

    pub(crate) fn activity_until_it_succeeds(&mut self, input: &str) -> Option<String> {
        loop {
            if let Some(result) = self.activity(input)? {
                return Some(result);
            }
        }
    }

    /// Runs activities at once. Repeats those that fail in further rounds, until all have succeeded.
    pub(crate) fn activities_at_once(&mut self, inputs: &[String]) -> Option<Vec<String>> {
        let mut done = vec![None; inputs.len()];
        loop {
            let mut waiting = false;
            for (input, slot) in inputs.iter().zip(&mut done) {
                if slot.is_none() {
                    let result = self.activity(input);
                    waiting |= result.is_none();
                    *slot = result.flatten();
                }
            }
            if waiting {
                return None;
            }
            if done.iter().all(Option::is_some) {
                return done.into_iter().collect();
            }
        }
    }

    pub(crate) fn timer(&mut self, delay: Duration) -> Option<()> {
        let expected = What::TimerCreated {
            fire_at: Timestamp::EPOCH,
        };
        let id = self.ask(&expected, |now| {
            Action::CreateTimer(CreateTimerAction {
                fire_at: Some(to_wire(now + delay)),
            })
        });
        self.results.get(&id).map(drop)
    }

    /// Returns the output of a child once it has ended; the inner value is `None` if it failed.
    pub(crate) fn child(&mut self, instance: &str, input: &str) -> Option<Option<String>> {
        let expected = What::ChildCreated {
            instance: instance.to_owned(),
        };
        let id = self.ask(&expected, |_| {
            Action::CreateSubOrchestration(CreateSubOrchestrationAction {
                instance_id: instance.to_owned(),
                name: orchestrations::name(input).to_owned(),
                input: Some(input.to_owned()),
                ..Default::default()
            })
        });
        self.results.get(&id).cloned()
    }

    pub(crate) fn send(&mut self, target: &str, payload: &str) {
        let expected = What::EventSent {
            target: target.to_owned(),
            payload: payload.to_owned(),
        };
        self.ask(&expected, |_| {
            Action::SendEvent(SendEventAction {
                instance: Some(OrchestrationInstance {
                    instance_id: target.to_owned(),
                    execution_id: None,
                }),
                name: "said".to_owned(),
                data: Some(payload.to_owned()),
            })
        });
    }

    pub(crate) fn event(&mut self) -> Option<(String, Bytes)> {
        self.events.pop_front()
    }

    /// Returns the events that were not consumed, for the next generation.
    pub(crate) fn unheard(&mut self) -> Vec<HistoryEvent> {
        let events = self
            .events
            .drain(..)
            .map(|(_, raw)| HistoryEvent::decode(raw));
        events
            .map(|it| it.expect("it was decoded before"))
            .collect()
    }
}

/// Returns whether both are the same request. Times of timers are not compared, because an orchestrator computes them
/// anew in each turn.
fn is_same(asked: &What, expected: &What) -> bool {
    match (asked, expected) {
        (What::TimerCreated { .. }, What::TimerCreated { .. }) => true,
        (What::Operation(asked), What::Operation(expected)) => asked.is_same_request(expected),
        _ => asked == expected,
    }
}
