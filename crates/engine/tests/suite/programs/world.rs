//! Workers that complete the available work in any order.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use longhaul_engine::batch::{BatchDecision, BatchResponse, OperationResult};
use longhaul_engine::command::{DueTimer, Undo};
use longhaul_engine::dispatch::turn_ready;
use longhaul_engine::history::event;
use longhaul_engine::rewind::FromStep;
use longhaul_engine::turn::TurnResponse;
use longhaul_engine::{Command, InstanceKey, Reply, Status};
use longhaul_proto::sidecar::HistoryEvent;
use longhaul_proto::sidecar::history_event::EventType;

use super::orchestrator::decide;
use super::program::{Kind, Manner, Step, Task, below};
use crate::support::{Cluster, decode};

/// The orchestration that is rewound. Its children are named after their positions.
pub(super) const ROOT: &str = "root";

pub(super) struct World {
    pub(super) cluster: Cluster,
    /// Every run of an activity or operation, and every start of an instance, in order.
    pub(super) runs: Vec<Run>,
    /// Whether only the copies of a task with an even number fail.
    pub(super) spares_odd_copies: bool,
    /// Whether the steps that follow a termination are recorded and carried out, as by leaders before release 0.6.
    pub(super) records_steps_after_termination: bool,
    manner: Manner,
    programs: BTreeMap<String, Rc<Step>>,
    /// Number of attempts that fail, by name of the task.
    failing: BTreeMap<String, usize>,
    /// Attempts so far, by task and input.
    attempts: BTreeMap<(String, Option<String>), usize>,
    picks: std::vec::IntoIter<u8>,
}

/// One run of a task, a signal or an orchestration.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) name: String,
    pub(super) input: Option<String>,
    /// `None` for the start of an orchestration.
    pub(super) has_failed: Option<bool>,
}

/// Work that can be done next.
enum Next {
    Turn(InstanceKey),
    Activity(InstanceKey, u64),
    Batch(InstanceKey),
}

impl World {
    pub(super) fn new(program: Step, manner: Manner, picks: Vec<u8>) -> Self {
        let (mut programs, mut failing) = (BTreeMap::new(), BTreeMap::new());
        program.visit(&below(ROOT, 0), &mut |path, task: &Task, _| {
            failing.insert(path.to_owned(), task.failing);
            if let Kind::Child(program) = &task.kind {
                programs.insert(path.to_owned(), program.clone());
            }
        });
        programs.insert(ROOT.to_owned(), Rc::new(program));
        let mut cluster = Cluster::new(2);
        assert_eq!(cluster.create(ROOT, ROOT), Reply::Done);
        Self {
            cluster,
            runs: Vec::new(),
            spares_odd_copies: false,
            records_steps_after_termination: false,
            manner,
            programs,
            failing,
            attempts: BTreeMap::new(),
            picks: picks.into_iter(),
        }
    }

    /// Repairs everything, so that no further attempt fails.
    pub(super) fn mend(&mut self) {
        self.failing.clear();
    }

    /// Rewinds the orchestration. Some of its remaining work may end before.
    pub(super) fn rewind(&mut self, undo: Undo) {
        for _ in 0..self.picks.next().unwrap_or(0) % 4 {
            self.step();
        }
        let rewind = Command::Rewind {
            key: Cluster::key(ROOT),
            execution: self.cluster.fresh(),
            reason: None,
            undo,
        };
        assert_eq!(self.apply(&Cluster::key(ROOT), rewind), Reply::Done);
    }

    /// Rewinds the orchestration from one of its steps, if it has any, after its remaining work has ended.
    pub(super) fn rewind_from(&mut self, pick: usize) {
        for _ in 0..500 {
            self.step();
        }
        let events = self.history().into_iter();
        let steps = events.filter_map(|event| match event.event_type? {
            EventType::TaskScheduled(it) => Some(it.name),
            EventType::SubOrchestrationInstanceCreated(it) => Some(it.name),
            _ => None,
        });
        let Some(step) = steps.cycle().nth(pick) else {
            return self.rewind(Undo::UnhandledFailures);
        };
        let reply = self.cluster.rewind_with(ROOT, FromStep::first(step).into());
        assert_eq!(reply, Reply::Done);
    }

    /// Asks for the termination of the orchestration, which then gets it in its next turn.
    pub(super) fn terminate(&mut self, recurse: bool) {
        let (key, output) = (Cluster::key(ROOT), None);
        self.apply(
            &Cluster::key(ROOT),
            Command::Terminate {
                key,
                output,
                recurse,
            },
        );
    }

    /// Completes work until the orchestration has ended.
    pub(super) fn run(&mut self) -> Status {
        for _ in 0..10_000 {
            let status = self.cluster.live(ROOT).status;
            if status.is_terminal() {
                return status;
            }
            self.step();
        }
        panic!("the orchestration never ends: {:#?}", self.history());
    }

    pub(super) fn history(&mut self) -> Vec<HistoryEvent> {
        self.cluster.history(ROOT)
    }

    /// Completes some work. If there is none, lets one second pass.
    pub(super) fn step(&mut self) {
        self.cluster.settle();
        let mut next = self.next();
        if next.is_empty() {
            return self.wait();
        }
        let pick = usize::from(self.picks.next().unwrap_or(0)) % next.len();
        self.work(next.swap_remove(pick));
    }

    fn work(&mut self, next: Next) {
        match next {
            Next::Turn(key) => self.take_turn(&key),
            Next::Activity(key, seq) => self.finish_activity(&key, seq),
            Next::Batch(key) => self.run_batch(&key),
        }
    }

    /// Completes all work, except for the activities of the instance `spared`.
    pub(super) fn drain(&mut self, spared: Option<&str>) {
        loop {
            self.cluster.settle();
            let is_spared =
                |it: &Next| matches!(it, Next::Activity(key, _) if Some(key.id.as_str()) == spared);
            let mut instances = self
                .cluster
                .partitions
                .iter()
                .flat_map(|it| it.instances.values());
            let has_timers = instances.any(|it| !it.timers.is_empty());
            match self.next().into_iter().find(|it| !is_spared(it)) {
                Some(next) => self.work(next),
                None if has_timers => self.wait(),
                None => return,
            }
        }
    }

    fn wait(&mut self) {
        self.cluster.pass(Duration::from_secs(1));
        self.fire_timers();
    }

    fn next(&self) -> Vec<Next> {
        let mut next = Vec::new();
        for tables in &self.cluster.partitions {
            for (key, instance) in &tables.instances {
                if turn_ready(instance, self.cluster.now) {
                    next.push(Next::Turn(key.clone()));
                }
                let activities = instance.activities.inline.keys();
                next.extend(activities.map(|seq| Next::Activity(key.clone(), *seq)));
            }
            let entities = tables.entities.iter().filter(|(_, it)| it.batch_ready());
            next.extend(entities.map(|(key, _)| Next::Batch(key.clone())));
        }
        next
    }

    pub(super) fn take_turn(&mut self, key: &InstanceKey) {
        let mut turn = self.cluster.take(key.id.as_str()).expect("ready");
        turn.context
            .termination
            .take_if(|_| self.records_steps_after_termination);
        let name = &turn.context.name;
        if turn.context.history_events == 0 {
            self.runs.push(Run {
                name: name.to_string(),
                input: None,
                has_failed: None,
            });
        }
        let actions = decide(&self.programs[&**name], name, self.manner, &turn);
        let response = TurnResponse {
            actions,
            ..TurnResponse::default()
        };
        assert_eq!(self.cluster.respond(&turn, response).reply, Reply::Done);
    }

    fn finish_activity(&mut self, key: &InstanceKey, seq: u64) {
        let activity = self.cluster.live(key.id.as_str()).activities.inline[&seq].clone();
        let Some(EventType::TaskScheduled(it)) = decode(&activity.event).event_type else {
            panic!("an activity has its TaskScheduled event");
        };
        let (now, id) = (self.cluster.now, activity.task_id);
        let failure = failure_of(&it.name);
        let event = match self.fails(it.name, it.input) {
            true => event::task_failed(now, id, &failure),
            false => event::task_completed(now, id, None),
        };
        let complete = Command::CompleteActivity {
            key: key.clone(),
            execution: activity.execution,
            seq,
            event,
        };
        self.apply(key, complete);
    }

    fn run_batch(&mut self, key: &InstanceKey) {
        let batch = self.cluster.take_batch(key.id.as_str()).expect("ready");
        let mut results = Vec::new();
        for event in &batch.events {
            let (name, input) = match decode(event).event_type {
                Some(EventType::EntityOperationCalled(it)) => (it.operation, it.input),
                Some(EventType::EntityOperationSignaled(it)) => (it.operation, it.input),
                other => panic!("{other:?} is no operation"),
            };
            let failure = failure_of(&name);
            results.push(match self.fails(name, input) {
                true => OperationResult::Failed(failure),
                false => OperationResult::Completed(None),
            });
        }
        let response = BatchResponse {
            results,
            ..BatchResponse::default()
        };
        let BatchDecision::Commit(complete) = self.cluster.judge(&batch.context, response) else {
            panic!("everything was done");
        };
        self.apply(key, Command::CompleteBatch(complete));
    }

    /// Returns whether another attempt fails.
    fn fails(&mut self, task: String, input: Option<String>) -> bool {
        let failing = self.failing.get(&task).copied().unwrap_or(0);
        let is_spared = self.spares_odd_copies && matches!(input.as_deref(), Some("1" | "3"));
        let attempts = self
            .attempts
            .entry((task.clone(), input.clone()))
            .or_default();
        *attempts += 1;
        let fails = *attempts <= failing && !is_spared;
        self.runs.push(Run {
            name: task,
            input,
            has_failed: Some(fails),
        });
        fails
    }

    fn fire_timers(&mut self) {
        for partition in 0..self.cluster.partitions.len() {
            let instances = &self.cluster.partitions[partition].instances;
            let timers = instances.iter().flat_map(|(key, instance)| {
                instance.timers.inline.keys().map(|seq| DueTimer {
                    key: key.clone(),
                    execution: instance.execution.clone(),
                    seq: *seq,
                })
            });
            let timers = timers.collect();
            self.cluster.apply(partition, Command::FireTimers(timers));
        }
    }

    fn apply(&mut self, key: &InstanceKey, command: Command) -> Reply {
        let home = self.cluster.home(key);
        self.cluster.apply(home, command).reply
    }
}

fn failure_of(task: &str) -> bytes::Bytes {
    event::failure_details("Error", &format!("no luck in {task}!"))
}
