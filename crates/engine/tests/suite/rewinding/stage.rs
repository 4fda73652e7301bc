//! Short forms of the decisions and results that the tests of handovers and of reopening need.

use longhaul_engine::batch::{BatchDecision, BatchResponse, OperationResult};
use longhaul_engine::history::event;
use longhaul_engine::rewind::RewindOptions;
use longhaul_engine::turn::{Action, OperationRequest};
use longhaul_engine::{Command, FeatureLevel, Reply};
use longhaul_proto::sidecar::history_event::EventType;

use crate::support::{Cluster, kind_name};

pub(super) const ORDER: &str = "order";

/// Starts [`ORDER`], whose first turn decides these actions with the ids from 1.
pub(super) fn order(partitions: u16, level: FeatureLevel, actions: Vec<Action>) -> Cluster {
    let mut cluster = Cluster::new(partitions);
    cluster.set_level(level);
    cluster.create(ORDER, "Order");
    cluster.turn(ORDER, (1..).zip(actions).collect());
    cluster
}

pub(super) fn activity(name: &str) -> Action {
    Action::ScheduleTask {
        name: name.to_owned(),
        version: None,
        input: Some("1".into()),
        tags: Default::default(),
        trace: None,
    }
}

pub(super) fn child(id: &str) -> Action {
    Action::CreateChild {
        instance: id.to_owned(),
        name: "Child".to_owned(),
        version: None,
        input: None,
        tags: Default::default(),
        trace: None,
    }
}

pub(super) fn call(entity: &str, name: &str) -> Action {
    operation(true, entity, name)
}

pub(super) fn signal(entity: &str, name: &str) -> Action {
    operation(false, entity, name)
}

fn operation(call: bool, entity: &str, name: &str) -> Action {
    Action::EntityOperation(OperationRequest {
        call,
        target: entity.to_owned(),
        request_id: format!("request of {name}"),
        operation: name.to_owned(),
        input: None,
        scheduled: None,
    })
}

pub(super) fn reopen() -> RewindOptions {
    RewindOptions {
        reopen: true,
        ..RewindOptions::default()
    }
}

impl Cluster {
    pub(super) fn raise(&mut self, id: &str, name: &str) {
        let (key, event) = (Self::key(id), event::event_raised(self.now, name, None));
        self.apply(self.home(&key), Command::RaiseEvent { key, event });
    }

    /// Returns the names of the activities that an instance has queued or running.
    pub(super) fn activities(&self, id: &str) -> Vec<String> {
        let activities = self.live(id).activities.inline.values();
        activities.map(|it| it.name.to_string()).collect()
    }

    /// Completes an activity, which its worker has got with the action id `task_id`.
    pub(super) fn finish(&mut self, id: &str, name: &str, task_id: i32, outcome: Result<(), &str>) {
        let mut activities = self.live(id).activities.inline.iter();
        let (seq, activity) = activities
            .find(|(_, it)| &*it.name == name)
            .expect("it runs");
        let key = Self::key(id);
        let home = self.home(&key);
        let complete = Command::CompleteActivity {
            key,
            execution: activity.execution.clone(),
            seq: *seq,
            event: match outcome {
                Ok(()) => event::task_completed(self.now, task_id, None),
                Err(why) => {
                    event::task_failed(self.now, task_id, &event::failure_details("E", why))
                }
            },
        };
        assert_eq!(self.apply(home, complete).reply, Reply::Done);
    }

    /// Runs the operations that wait for an entity, and returns their number.
    pub(super) fn operate(&mut self, entity: &str, outcome: Result<(), &str>) -> usize {
        let Some(batch) = self.take_batch(entity) else {
            return 0;
        };
        let result = |_| match outcome {
            Ok(()) => OperationResult::Completed(None),
            Err(why) => OperationResult::Failed(event::failure_details("E", why)),
        };
        let response = BatchResponse {
            results: batch.events.iter().map(result).collect(),
            ..BatchResponse::default()
        };
        let BatchDecision::Commit(complete) = self.judge(&batch.context, response) else {
            panic!("everything was done");
        };
        self.apply(
            self.home(&Self::key(entity)),
            Command::CompleteBatch(complete),
        );
        batch.events.len()
    }

    /// Describes the messages in an inbox by their kinds, and results also by their action ids.
    pub(super) fn news(&self, id: &str) -> Vec<String> {
        let described = self.inbox(id).into_iter().map(|it| match &it.event_type {
            Some(EventType::TaskCompleted(done)) => format!("done {}", done.task_scheduled_id),
            Some(EventType::SubOrchestrationInstanceCompleted(done)) => {
                format!("child done {}", done.task_scheduled_id)
            }
            _ => kind_name(&it).to_owned(),
        });
        described.collect()
    }
}
