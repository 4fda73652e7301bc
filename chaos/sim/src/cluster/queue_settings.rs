//! Creates and changes task queues, as an operator does who waits for each change before the next one.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_cluster::catalog::Command;
use longhaul_limiter::{Change, Definition, queue_name};
use longhaul_types::HubName;

use super::process::Process;
use super::simulation::Simulation;
use crate::trace_event::TraceEvent;

/// Time in which all nodes must have the first task queues.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Time after which a change that some node does not have is proposed again.
const REPEAT_AFTER: Duration = Duration::from_millis(500);

/// For how long items that were handed out under earlier settings may still arrive after all nodes have a change.
const IN_TRANSIT: Duration = Duration::from_secs(1);

/// The operator's wishes for the task queues.
#[derive(Default)]
pub(super) struct QueueSettings {
    wanted: BTreeMap<&'static str, Definition>,
    /// Settings that were replaced, oldest first.
    replaced: Vec<Replaced>,
    /// When the wishes are proposed next; `None` if all nodes have them.
    proposes: Option<Duration>,
}

struct Replaced {
    queue: &'static str,
    definition: Definition,
    /// From when on it has no effect; `None` while a node may have it.
    ends: Option<Duration>,
}

impl QueueSettings {
    pub(super) fn wanted(&self, queue: &str) -> Definition {
        self.wanted[queue].clone()
    }

    /// Returns a task queue that is paused.
    pub(super) fn paused(&self) -> Option<&'static str> {
        let paused = self.wanted.iter().find(|(_, it)| it.pause.is_some());
        paused.map(|(name, _)| *name)
    }

    /// Returns whether all nodes that are up have had the last change.
    pub(super) fn are_set(&self) -> bool {
        self.proposes.is_none()
    }

    fn event(&self, name: &'static str) -> TraceEvent {
        let replaced = self.replaced.iter().filter(|it| it.queue == name);
        let replaced = replaced.map(|it| it.definition.clone());
        let definitions = replaced.chain([self.wanted(name)]).collect();
        TraceEvent::TaskQueue { name, definitions }
    }

    /// Returns the command that a process needs, unless it has the wanted settings.
    fn command_for(&self, process: &Process) -> Option<Command> {
        let (catalog, hub) = (
            process.catalog(),
            HubName::parse("default").expect("a name"),
        );
        let queues = &catalog.hubs.get(&hub).expect("nodes create it").queues;
        let mut wanted = self.wanted.iter();
        if wanted.all(|(name, wish)| queues.get(name).is_some_and(|it| it.definition == *wish)) {
            return None;
        }
        let wanted = self.wanted.iter();
        let wanted = wanted.map(|(name, it)| (queue_name(name).expect("a name"), Some(it.clone())));
        Some(Command::ChangeQueues {
            // A repetition that arrives late must not undo a later change.
            base: Some(queues.revision()),
            change: Change {
                queues: wanted.collect(),
                pause: None,
            },
            hub,
        })
    }
}

impl Simulation {
    /// Creates the task queues of the plan, and waits until all nodes have them.
    pub(super) fn create_task_queues(&mut self) {
        for (name, definition) in self.plan.task_queues.clone() {
            self.set_task_queue(name, definition);
        }
        if !self.task_queues.are_set() && !self.until(TIMEOUT, |it| it.task_queues.are_set()) {
            let text = "not all nodes have the task queues".to_owned();
            self.world.broken("the cluster forms", text);
        }
    }

    /// Begins to create or change a task queue.
    pub(super) fn set_task_queue(&mut self, queue: &'static str, definition: Definition) {
        let settings = &mut self.task_queues;
        if let Some(definition) = settings.wanted.insert(queue, definition) {
            settings.replaced.push(Replaced {
                queue,
                definition,
                ends: None,
            });
        }
        settings.proposes = Some(self.now);
        self.world.note(settings.event(queue));
    }

    /// Proposes the wanted settings until all nodes have them, and records when earlier ones have no effect any more.
    pub(super) fn follow_task_queues(&mut self) {
        let (now, settings) = (self.now, &mut self.task_queues);
        while (settings.replaced.first()).is_some_and(|it| it.ends.is_some_and(|at| at <= now)) {
            let over = settings.replaced.remove(0);
            self.world.note(settings.event(over.queue));
        }
        let Some(proposes) = settings.proposes else {
            return;
        };
        let lacking = self.processes().find_map(|(number, process)| {
            Some((number, self.task_queues.command_for(&process)?, process))
        });
        let Some((number, command, process)) = lacking else {
            self.task_queues.proposes = None;
            for replaced in &mut self.task_queues.replaced {
                replaced.ends.get_or_insert(now + IN_TRANSIT);
            }
            return;
        };
        if proposes <= now {
            self.task_queues.proposes = Some(now + REPEAT_AFTER);
            let running = self.hosts[number].running.as_ref().expect("it is up");
            drop(running.spawn(async move { drop(process.meta.propose(command).await) }));
        }
    }
}
