//! Partitions with a leader that advances cancellations, and short forms of the actions and events of these tests.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Deref, DerefMut};
use std::time::Duration;

use bytes::Bytes;
use longhaul_engine::cancel::{self, Delivery, LeaderFacts, NEVER_TAG, Phase, Plan, Request};
use longhaul_engine::history::event;
use longhaul_engine::instance::{Activity, Tags, Timer};
use longhaul_engine::lists::map;
use longhaul_engine::turn::Action;
use longhaul_engine::{Command, Instance, Reply, Status};
use longhaul_proto::sidecar::TaskFailureDetails;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_types::Timestamp;

use crate::support::{Cluster, START, decode, kind_name};

pub(super) const REASON: Bytes = Bytes::from_static(b"\"withdrawn\"");

/// The name of the activities that belong to an uncancelable task queue.
pub(super) const IN_UNCANCELABLE_QUEUE: &str = "Audit";

#[derive(Clone)]
pub(super) struct Stage {
    cluster: Cluster,
    /// The activities at workers, by instance and action ID.
    pub(super) leased: BTreeSet<(String, i32)>,
    pub(super) knows_leases: bool,
    pub(super) has_go_worker: bool,
}

struct Facts<'a> {
    id: &'a str,
    leased: &'a BTreeSet<(String, i32)>,
    knows_leases: bool,
    has_go_worker: bool,
}

impl LeaderFacts for Facts<'_> {
    fn is_in_uncancelable_queue(&self, _: &Instance, name: &str, _: &Tags) -> bool {
        name == IN_UNCANCELABLE_QUEUE
    }

    fn leased(&self) -> Option<usize> {
        let own = self.leased.iter().filter(|(id, _)| id == self.id);
        self.knows_leases.then(|| own.count())
    }

    fn delivery(&self, _: u64, activity: &Activity) -> Delivery {
        match self
            .leased
            .contains(&(self.id.to_owned(), activity.task_id))
        {
            true => Delivery::Leased,
            false => Delivery::Never,
        }
    }

    fn may_retry_canceled_calls(&self) -> bool {
        self.has_go_worker
    }
}

impl Deref for Stage {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl DerefMut for Stage {
    fn deref_mut(&mut self) -> &mut Cluster {
        &mut self.cluster
    }
}

impl Stage {
    /// Creates the instance `x`, whose first turn has these actions.
    pub(super) fn with(actions: Vec<(i32, Action)>) -> Self {
        let mut stage = Self {
            cluster: Cluster::new(4),
            leased: BTreeSet::new(),
            knows_leases: true,
            has_go_worker: false,
        };
        stage.create("x", "Trip");
        stage.act("x", actions);
        stage
    }

    /// Applies a command for an instance, and nothing else.
    pub(super) fn only(&mut self, id: &str, command: Command) -> Reply {
        let home = self.home(&Cluster::key(id));
        self.apply(home, command).reply
    }

    /// Applies a command, and everything that follows without a worker.
    pub(super) fn run(&mut self, id: &str, command: Command) -> Reply {
        let reply = self.only(id, command);
        self.lead();
        reply
    }

    pub(super) fn cancel(&mut self, id: &str) {
        assert_eq!(self.run(id, request(id, false)), Reply::Done);
    }

    pub(super) fn outlook(&mut self, id: &str, force: bool) -> Plan {
        let key = Cluster::key(id);
        let home = self.home(&key);
        let facts = Facts {
            id,
            leased: &self.leased,
            knows_leases: true,
            has_go_worker: false,
        };
        let plan = cancel::plan(&mut self.cluster.partitions[home], &key, force, &facts);
        plan.expect("readable").expect("it exists")
    }

    /// Returns the leader's next commands for an instance.
    pub(super) fn next(&mut self, id: &str) -> Vec<Command> {
        let key = Cluster::key(id);
        let (home, now) = (self.home(&key), self.now);
        let facts = Facts {
            id,
            leased: &self.leased,
            knows_leases: self.knows_leases,
            has_go_worker: self.has_go_worker,
        };
        let next = cancel::next(&mut self.cluster.partitions[home], &key, &facts, (now, 512));
        next.expect("readable").commands
    }

    /// Delivers messages and advances cancellations until nothing is left to do.
    pub(super) fn lead(&mut self) {
        for _ in 0..1_000 {
            self.settle();
            let mut is_idle = true;
            for id in self.ids() {
                for command in self.next(&id) {
                    assert_eq!(self.only(&id, command), Reply::Done);
                    is_idle = false;
                }
            }
            if is_idle {
                return;
            }
        }
        panic!("the leader never stops");
    }

    pub(super) fn ids(&self) -> Vec<String> {
        let keys = self.partitions.iter().flat_map(|it| it.instances.keys());
        keys.map(|it| it.id.to_string()).collect()
    }

    /// Responds to the next turn.
    pub(super) fn act(&mut self, id: &str, actions: Vec<(i32, Action)>) {
        assert_eq!(self.turn(id, actions).reply, Reply::Done);
        self.lead();
    }

    pub(super) fn lease(&mut self, id: &str, task_id: i32) {
        self.leased.insert((id.to_owned(), task_id));
    }

    pub(super) fn activities(&mut self, id: &str) -> Vec<(u64, Activity)> {
        let key = Cluster::key(id);
        let (home, mut all) = (self.home(&key), Vec::new());
        let visited = map::visit(&mut self.partitions[home], &key, |seq, it: &Activity| {
            all.push((seq, it.clone()));
            ControlFlow::Continue(())
        });
        visited.expect("readable");
        all
    }

    /// Returns the action IDs and due times of the timers that have not fired.
    pub(super) fn timers(&mut self, id: &str) -> Vec<(i32, Timestamp)> {
        let key = Cluster::key(id);
        let (home, mut all) = (self.home(&key), Vec::new());
        let visited = map::visit(&mut self.partitions[home], &key, |_, it: &Timer| {
            all.push((it.timer_id, it.fire_at));
            ControlFlow::Continue(())
        });
        visited.expect("readable");
        all
    }

    pub(super) fn fire(&mut self, id: &str, timer_id: i32) {
        let command = Command::FireEarly {
            key: Cluster::key(id),
            execution: self.live(id).execution.clone(),
            timer_ids: vec![timer_id],
        };
        assert_eq!(self.run(id, command), Reply::Done);
    }

    pub(super) fn succeed(&mut self, id: &str, task_id: i32) {
        self.finish(
            id,
            task_id,
            event::task_completed(START, task_id, Some(b"1")),
        );
    }

    pub(super) fn fail(&mut self, id: &str, task_id: i32) {
        let failure = event::retriable_failure("Down", "no answer");
        self.finish(id, task_id, event::task_failed(START, task_id, &failure));
    }

    fn finish(&mut self, id: &str, task_id: i32, event: Bytes) {
        let mut open = self.activities(id).into_iter();
        let (seq, activity) = open
            .find(|(_, it)| it.task_id == task_id)
            .expect("it is open");
        self.leased.remove(&(id.to_owned(), task_id));
        let (key, execution) = (Cluster::key(id), activity.execution);
        self.run(
            id,
            Command::CompleteActivity {
                key,
                execution,
                seq,
                event,
            },
        );
    }

    pub(super) fn raise(&mut self, id: &str, name: &str) {
        let (key, event) = (Cluster::key(id), event::event_raised(START, name, None));
        self.run(id, Command::RaiseEvent { key, event });
    }

    pub(super) fn phase(&self, id: &str) -> Option<Phase> {
        self.view(id).cancellation.map(|it| it.phase)
    }

    /// Returns the new events of the next turn; none if there is no turn.
    pub(super) fn news(&mut self, id: &str) -> Vec<String> {
        let events = self.take(id).map(|it| it.new).unwrap_or_default();
        events.iter().map(|it| describe(it)).collect()
    }
}

fn describe(event: &[u8]) -> String {
    let failed = |id: &dyn std::fmt::Display, failure: &Option<TaskFailureDetails>| {
        let failure = failure.as_ref().expect("it has details");
        if failure.error_type != cancel::FAILURE {
            return format!("{id} failed");
        }
        assert!(failure.is_non_retriable);
        let outcome = failure.error_message.rsplit("the step ").next();
        format!("{id} canceled: {}", outcome.unwrap_or_default())
    };
    let event = decode(event);
    match event.event_type.as_ref().expect("it has a type") {
        EventType::EventRaised(it) => it.name.clone(),
        EventType::TaskCompleted(it) => format!("{} completed", it.task_scheduled_id),
        EventType::TaskFailed(it) => failed(&it.task_scheduled_id, &it.failure_details),
        EventType::SubOrchestrationInstanceFailed(it) => {
            failed(&it.task_scheduled_id, &it.failure_details)
        }
        EventType::EntityOperationFailed(it) => failed(&it.request_id, &it.failure_details),
        EventType::TimerFired(it) => format!("{} fired", it.timer_id),
        _ => kind_name(&event).to_owned(),
    }
}

pub(super) fn request(id: &str, force: bool) -> Command {
    Command::Cancel {
        key: Cluster::key(id),
        request: Request {
            reason: Some(REASON),
            force,
        },
    }
}

fn tagged(id: i32, name: &str, tags: Tags) -> (i32, Action) {
    let action = Action::ScheduleTask {
        name: name.to_owned(),
        version: None,
        input: None,
        tags,
        trace: None,
    };
    (id, action)
}

pub(super) fn call(id: i32, name: &str) -> (i32, Action) {
    tagged(id, name, Tags::new())
}

pub(super) fn uncancelable(id: i32, name: &str) -> (i32, Action) {
    tagged(
        id,
        name,
        [(NEVER_TAG.0.to_owned(), NEVER_TAG.1.to_owned())].into(),
    )
}

pub(super) fn timer(id: i32) -> (i32, Action) {
    let fire_at = START + Duration::from_secs(30);
    (id, Action::CreateTimer { fire_at })
}

pub(super) fn child(id: i32, instance: &str) -> (i32, Action) {
    let action = Action::CreateChild {
        instance: instance.to_owned(),
        name: "Part".to_owned(),
        version: None,
        input: None,
        tags: Tags::new(),
        trace: None,
    };
    (id, action)
}

pub(super) fn end(id: i32, status: Status) -> (i32, Action) {
    let action = Action::Complete {
        status,
        result: None,
        failure: (status == Status::Failed)
            .then(|| event::retriable_failure("TaskFailed", "rethrown")),
    };
    (id, action)
}
