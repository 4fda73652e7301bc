//! Takes every step in the model and in the engine, and compares everything that is visible after each.
//!
//! ```text
//! worker.rs    random but valid responses to turns and batches
//! engine.rs    the real engine: partitions, outboxes, and the work that a leader derives
//! work.rs      hands out work and takes responses: in time, late and repeated
//! world.rs     clients, time, and message delivery between partitions
//! observe.rs   decodes what the engine returns
//! names.rs     ids that the server generates
//! ```

mod engine;
mod names;
mod observe;
mod work;
mod worker;
mod world;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::rc::Rc;

use bytes::Bytes;
use longhaul_engine::FeatureLevel;
use longhaul_engine::dispatch::{Turn, committed_history};
use longhaul_engine::{InstanceView as EngineView, batch};
use longhaul_types::{ExecutionId, Timestamp};

use self::engine::{Engine, home, key};
use self::names::Names;
use self::worker::Fresh;
use crate::model::reference::{BatchItem, Map, Model, Slip, TaskItem, TurnItem};
use crate::model::values::{Event, Id};
use crate::steps::Step;

/// Entities in several partitions; the first two ids name the same entity.
const ENTITIES: [&str; 5] = ["@count@x", "@Count@x", "@list@x", "@list@X y", "@box@@"];

/// The time at which every run begins.
const START: Timestamp = Timestamp {
    seconds: 1_700_000_000,
    nanos: 0,
};

/// Description of the first difference between the model and the engine.
pub(crate) type Difference = String;

/// The model, the engine, and the work that their leaders and workers hold.
pub(crate) struct World {
    model: Model,
    engine: Engine,
    names: Rc<RefCell<Names>>,
    fresh: Fresh,
    turns_out: BTreeMap<Id, TurnOut>,
    batches_out: BTreeMap<Id, BatchOut>,
    /// All work that was ever handed out, to complete it at the wrong time.
    old_turns: Vec<TurnOut>,
    old_batches: Vec<BatchOut>,
    old_tasks: Vec<(TaskItem, ExecutionId, u64)>,
    old_timers: Vec<(Id, u64, longhaul_engine::command::DueTimer)>,
    old_operations: Vec<(Id, u64, longhaul_engine::command::DueOperation)>,
    /// Histories as they were at the last comparison.
    compared: BTreeMap<Id, (Vec<Bytes>, Vec<Event>)>,
}

/// A leased turn, as the model and the engine have handed it out.
#[derive(Clone)]
struct TurnOut {
    model: TurnItem,
    engine: Turn,
}

/// A leased batch, as the model and the engine have handed it out.
#[derive(Clone)]
struct BatchOut {
    model: BatchItem,
    engine: batch::Batch,
}

/// Takes the steps. At the end, delivers all pending messages and compares all due work.
pub(crate) fn play(
    steps: &[Step],
    level: FeatureLevel,
    slip: Option<Slip>,
) -> Result<(), Difference> {
    let mut world = World::new(level, slip);
    for (number, step) in steps.iter().enumerate() {
        let outcome = world.take(step).and_then(|()| world.compare());
        outcome.map_err(|difference| format!("step {number}, {step:?}: {difference}"))?;
    }
    world.look_around()
}

fn pick_from<T: Clone>(items: &[T], pick: usize) -> Option<T> {
    items.get(pick % items.len().max(1)).cloned()
}

impl World {
    fn new(level: FeatureLevel, slip: Option<Slip>) -> Self {
        let names = Rc::new(RefCell::new(Names::default()));
        let spelling = names.clone();
        let map: Map = Rc::new(move |id| home(&spelling.borrow().spelled(id)));
        Self {
            model: Model::new(START, map, level, slip),
            engine: Engine::new(START, level),
            names,
            fresh: Fresh::default(),
            turns_out: BTreeMap::new(),
            batches_out: BTreeMap::new(),
            old_turns: Vec::new(),
            old_batches: Vec::new(),
            old_tasks: Vec::new(),
            old_timers: Vec::new(),
            old_operations: Vec::new(),
            compared: BTreeMap::new(),
        }
    }

    /// Returns the id with the server's text in place of generated names.
    fn spelled(&self, id: &str) -> String {
        self.names.borrow().spelled(id)
    }

    /// Compares what the model and the engine say about one subject.
    fn agree<T: Debug>(&self, about: &str, model: &T, engine: &T) -> Result<(), Difference> {
        let said = (format!("{model:?}"), format!("{engine:?}"));
        if self.names.borrow_mut().agree(&said.0, &said.1) {
            return Ok(());
        }
        Err(format!(
            "{about}\nexpected {}\nseen     {}",
            self.spelled(&said.0),
            said.1
        ))
    }

    /// Compares everything that a client, a worker or a new leader can see.
    fn compare(&mut self) -> Result<(), Difference> {
        self.engine.check_records();
        self.compare_instances()?;
        self.compare_entities()?;
        self.compare_work()?;
        let mut letters: Vec<String> = self
            .model
            .letters()
            .map(|(town, to)| format!("{town} to {}", self.spelled(to)))
            .collect();
        letters.sort_unstable();
        self.agree("messages underway", &letters, &self.engine.letters())
    }

    fn compare_instances(&mut self) -> Result<(), Difference> {
        let ids = self.model.instance_ids();
        let mut spelled: Vec<String> = ids.iter().map(|id| self.spelled(id)).collect();
        spelled.sort_unstable();
        let mut seen: Vec<String> = Vec::new();
        for tables in &self.engine.partitions {
            seen.extend(tables.instances.keys().map(|key| key.id.to_string()));
        }
        seen.sort_unstable();
        self.agree("instances", &spelled, &seen)?;
        for id in ids {
            let text = self.spelled(&id);
            let instance = self.engine.instance(&text).expect("just seen");
            let seen = observe::view(&EngineView::of(&key(&text), instance));
            let view = self.model.view(&id).expect("just listed");
            self.agree("an instance", &view, &seen)?;
            self.compare_history(&id, &text)?;
        }
        Ok(())
    }

    fn compare_history(&mut self, id: &str, text: &str) -> Result<(), Difference> {
        let runs = committed_history(self.engine.tables(text), &key(text)).expect("readable");
        let runs = runs.expect("the instance is there");
        let expected = self.model.history(id).expect("the instance is there");
        let before = self.compared.get(id);
        if before.is_some_and(|before| before.0 == runs && before.1 == expected) {
            return Ok(());
        }
        let expected = expected.to_vec();
        self.agree(
            &format!("history of {text}"),
            &expected,
            &observe::framed(&runs),
        )?;
        self.compared.insert(id.to_owned(), (runs, expected));
        Ok(())
    }

    fn compare_entities(&mut self) -> Result<(), Difference> {
        let ids = self.model.entity_ids();
        let expected = ids.iter().filter_map(|id| self.model.entity_view(id));
        let mut expected: Vec<_> = expected.collect();
        expected.sort_by(|a, b| a.id.cmp(&b.id));
        let mut seen = Vec::new();
        for tables in &self.engine.partitions {
            let views = tables.entities.iter();
            let views = views.filter_map(|(key, entity)| entity.view(key, true));
            seen.extend(views.map(|view| observe::entity_view(&view)));
        }
        seen.sort_by(|a, b| a.id.cmp(&b.id));
        self.agree("entities", &expected, &seen)
    }

    /// Compares the work that a new leader finds.
    fn compare_work(&mut self) -> Result<(), Difference> {
        let model = &self.model;
        let mut expected = Vec::new();
        let say = |id: &str| self.spelled(id);
        expected.extend(
            model
                .turns_due()
                .iter()
                .map(|id| format!("turn {}", say(id))),
        );
        for task in model.tasks() {
            expected.push(format!("activity {} {}", say(&task.instance), task.name()));
        }
        for (id, _, due) in model.timers() {
            expected.push(format!("timer {} {due}", say(&id)));
        }
        for (id, at) in model.starts_planned() {
            expected.push(format!("start {} {at}", say(&id)));
        }
        expected.extend(
            model
                .batches_due()
                .iter()
                .map(|id| format!("batch {}", say(id))),
        );
        for (id, _, due) in model.scheduled_operations() {
            expected.push(format!("operation {} {due}", say(&id)));
        }
        for id in model.terminations() {
            expected.push(format!("termination {}", say(&id)));
        }
        expected.sort_unstable();
        let seen = self.engine.outstanding();
        self.agree("what there is to do", &expected, &seen)
    }

    /// Ends a run: delivers all pending messages, compares all due work, and deletes everything.
    fn look_around(&mut self) -> Result<(), Difference> {
        self.deliver_all()?;
        self.crash();
        for id in self.model.turns_due() {
            self.take_turn_of(&id)?;
        }
        for id in self.model.batches_due() {
            self.take_batch_of(&id)?;
        }
        self.compare()?;
        self.engine.remove_all();
        match self.engine.is_empty() {
            true => Ok(()),
            false => Err("records are left after their task hub was deleted".to_owned()),
        }
    }
}
