//! The worker of sagas that never finish by themselves. It checks that no compensation overlaps or precedes a step that it undoes.
//!
//! A saga runs rounds of three activities. Its second round also has a child, whose ID is that of the saga with another dot. When a call is
//! canceled, it runs one activity that undoes its own steps and those of its descendants, and then fails.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use longhaul_proto::sidecar::history_event::EventType;
use longhaul_proto::sidecar::orchestrator_action::OrchestratorActionType as Action;
use longhaul_proto::sidecar::work_item::Request as Work;
use longhaul_proto::sidecar::{
    AbandonActivityTaskRequest, ActivityRequest, ActivityResponse, CompleteOrchestrationAction,
    CreateSubOrchestrationAction, GetWorkItemsRequest, OrchestrationStatus, OrchestratorAction,
    OrchestratorRequest, OrchestratorResponse, ScheduleTaskAction,
};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::frontend::Frontend;
use crate::orchestrations::failure;
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::world::World;

const PROMISE: &str = "no compensation starts before the steps that it undoes have returned";

pub(super) const SAGA: &str = "Saga";
const STEP: &str = "Book";
const UNDO: &str = "Undo";

/// Number of sagas in a chain of parents and children.
const DEPTH: usize = 3;

const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The activities that all workers have begun.
#[derive(Clone, Debug, Default)]
pub(super) struct Steps(Arc<Mutex<Begun>>);

#[derive(Debug, Default)]
struct Begun {
    /// The instances of the steps that have not returned, by the numbers of their streams and deliveries.
    running: BTreeMap<(u64, u64), String>,
    /// The stream of each step's first delivery, by the step's instance and task ID.
    first_streams: BTreeMap<(String, i32), u64>,
    ended_streams: BTreeSet<u64>,
    booked: BTreeSet<String>,
    undone: BTreeSet<String>,
}

impl Steps {
    /// Returns whether an instance and its descendants have compensated all steps that they have begun.
    pub(super) fn are_undone_below(&self, id: &str) -> bool {
        let begun = self.0.lock();
        begun
            .booked
            .difference(&begun.undone)
            .all(|it| !it.starts_with(id))
    }
}

/// Excuses the steps of a stream when it ends, alone or with its process.
struct OpenStream(Steps, u64);

impl Drop for OpenStream {
    fn drop(&mut self) {
        let mut begun = self.0.0.lock();
        begun.running.retain(|(stream, _), _| *stream != self.1);
        begun.ended_streams.insert(self.1);
    }
}

#[derive(Clone)]
pub(super) struct Worker {
    pub(super) world: World,
    pub(super) frontend: Frontend,
    pub(super) steps: Steps,
}

impl Worker {
    pub(super) async fn live(self, mut rng: Rng) {
        loop {
            let request = GetWorkItemsRequest {
                max_concurrent_orchestration_work_items: 8,
                // Too few for all sagas, so that some steps are queued.
                max_concurrent_activity_work_items: 8,
                ..GetWorkItemsRequest::default()
            };
            if let Ok(stream) = self.frontend.stub().get_work_items(request).await {
                let open = OpenStream(self.steps.clone(), self.world.number());
                let mut stream = stream.into_inner();
                while let Ok(Some(item)) = stream.message().await {
                    let (worker, token) = (self.clone(), item.completion_token);
                    match item.request {
                        Some(Work::OrchestratorRequest(turn)) => {
                            drop(tokio::spawn(worker.orchestrate(turn, token)));
                        }
                        Some(Work::ActivityRequest(activity)) => {
                            let delivery = (open.1, self.world.number());
                            self.begin(&activity, delivery);
                            let takes = rng.millis(1, 1_200);
                            drop(tokio::spawn(worker.run(activity, token, delivery, takes)));
                        }
                        _ => {}
                    }
                }
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    fn begin(&self, activity: &ActivityRequest, delivery: (u64, u64)) {
        let (id, mut begun) = (instance_of(activity), self.steps.0.lock());
        if activity.name == UNDO {
            if let Some(running) = begun.running.values().find(|it| it.starts_with(&id)) {
                self.world.broken(
                    PROMISE,
                    format!("{id} compensates while a step of {running} runs"),
                );
            }
            self.world.count("compensation begun");
            begun.undone.insert(id);
            return;
        }
        if let Some(undone) = begun.undone.iter().find(|it| id.starts_with(*it)) {
            self.world.broken(
                PROMISE,
                format!("a step of {id} begins after {undone} has compensated"),
            );
        }
        begun.booked.insert(id.clone());
        // The result of a lost worker may still be on its way. It counts, and then nothing waits for the second delivery.
        let step = (id.clone(), activity.task_id);
        let first = *begun.first_streams.entry(step).or_insert(delivery.0);
        if !begun.ended_streams.contains(&first) {
            begun.running.insert(delivery, id);
        }
    }

    async fn run(
        self,
        activity: ActivityRequest,
        token: String,
        delivery: (u64, u64),
        takes: Duration,
    ) {
        if self.world.sabotage() == Sabotage::ForgottenLease && activity.name == STEP {
            sleep(takes / 2).await;
            let request = AbandonActivityTaskRequest {
                completion_token: token.clone(),
            };
            drop(
                self.frontend
                    .stub()
                    .abandon_task_activity_work_item(request)
                    .await,
            );
        }
        sleep(takes).await;
        self.steps.0.lock().running.remove(&delivery);
        let response = ActivityResponse {
            instance_id: instance_of(&activity),
            task_id: activity.task_id,
            completion_token: token,
            ..ActivityResponse::default()
        };
        while self
            .frontend
            .stub()
            .complete_activity_task(response.clone())
            .await
            .is_err()
        {
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn orchestrate(self, turn: OrchestratorRequest, completion_token: String) {
        let response = OrchestratorResponse {
            actions: self.decide(&turn),
            instance_id: turn.instance_id,
            completion_token,
            ..OrchestratorResponse::default()
        };
        while self
            .frontend
            .stub()
            .complete_orchestrator_task(response.clone())
            .await
            .is_err()
        {
            sleep(RETRY_PAUSE).await;
        }
    }

    fn decide(&self, turn: &OrchestratorRequest) -> Vec<OrchestratorAction> {
        let (mut begun, mut ended, mut is_canceled, mut is_undoing) = (0, 0, false, false);
        let events = turn.past_events.iter().chain(&turn.new_events);
        for event in events.filter_map(|it| it.event_type.as_ref()) {
            match event {
                EventType::TaskScheduled(it) => (begun, is_undoing) = (begun + 1, it.name == UNDO),
                EventType::SubOrchestrationInstanceCreated(_) => begun += 1,
                EventType::TaskCompleted(_) => ended += 1,
                EventType::TaskFailed(it) => {
                    (ended, is_canceled) = (ended + 1, true);
                    let message = it
                        .failure_details
                        .as_ref()
                        .map_or("", |it| &it.error_message);
                    self.world.count(match message.ends_with("completed") {
                        true => "canceled step awaited",
                        false => "canceled step dropped",
                    });
                }
                EventType::SubOrchestrationInstanceFailed(_) => {
                    (ended, is_canceled) = (ended + 1, true);
                    self.world.count("child canceled");
                }
                _ => {}
            }
        }
        let call = |name: &str| {
            Action::ScheduleTask(ScheduleTaskAction {
                name: name.to_owned(),
                ..ScheduleTaskAction::default()
            })
        };
        let mut actions = Vec::new();
        if is_undoing && ended == begun {
            actions.push(Action::CompleteOrchestration(CompleteOrchestrationAction {
                orchestration_status: OrchestrationStatus::Failed.into(),
                failure_details: Some(failure("canceled")),
                ..CompleteOrchestrationAction::default()
            }));
        } else if is_canceled && !is_undoing {
            actions.push(call(UNDO));
        } else if ended == begun {
            actions.extend([STEP; 3].map(call));
            if begun == 3 && turn.instance_id.matches('.').count() < DEPTH {
                actions.push(Action::CreateSubOrchestration(
                    CreateSubOrchestrationAction {
                        instance_id: format!("{}.", turn.instance_id),
                        name: SAGA.to_owned(),
                        ..CreateSubOrchestrationAction::default()
                    },
                ));
            }
        }
        let numbered = (begun..)
            .zip(actions)
            .map(|(id, action)| OrchestratorAction {
                id,
                orchestrator_action_type: Some(action),
            });
        numbered.collect()
    }
}

fn instance_of(activity: &ActivityRequest) -> String {
    let instance = activity.orchestration_instance.as_ref();
    instance
        .map(|it| it.instance_id.clone())
        .unwrap_or_default()
}
