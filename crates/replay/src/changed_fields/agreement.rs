//! Compares the keys that the instances of one orchestration pass to their steps.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use serde_json::Value;

use super::{
    ChangedInput, OBJECT_KEYS_MAX, Segment, Trust, element_path, key_path, looks_like_name,
};
use crate::history::{History, Step};

/// Numbers of instances with different data that must agree on a key with [`Trust::Strong`] and [`Trust::Weak`].
const INSTANCES_FOR_STRONG: usize = 2;
const INSTANCES_FOR_WEAK: usize = 5;
/// Maximum numbers of steps, and of objects in the input of each. The keys of further ones are hidden.
const STEPS_MAX: usize = 200;
const OBJECTS_MAX: usize = 200;

/// The evidence from all checked instances of an orchestration about the keys in the inputs of its steps.
#[derive(Debug, Default)]
pub(crate) struct Agreement {
    steps: BTreeMap<String, Evidence>,
}

/// The evidence about the inputs of the steps with one name.
#[derive(Debug, Default)]
struct Evidence {
    old: Shape,
    new: Shape,
    /// The support for each changed key, by its path.
    keys: BTreeMap<String, Support>,
}

/// The instances in which one key has changed.
#[derive(Debug)]
struct Support {
    /// The highest trust among them. A key that all instances have is not the data of only some of them.
    trust: Trust,
    /// Hashes of the data of up to [`INSTANCES_FOR_WEAK`] of them: the orchestration's input and the step's new one.
    instances: BTreeSet<u64>,
}

/// The keys of the objects at each path; `None` if they differ, as those of maps do.
#[derive(Debug, Default)]
struct Shape(BTreeMap<String, Option<BTreeSet<String>>>);

impl Agreement {
    /// Adds the inputs in a history, and the changes that the new code makes to them.
    pub(crate) fn add<'a>(
        &mut self,
        history: &History,
        changes: impl IntoIterator<Item = &'a mut ChangedInput>,
    ) {
        let changes = Vec::from_iter(changes);
        for step in history.steps().values() {
            if let Step::Activity(call) | Step::Child(call) = step
                && let Some(input) = call.input.filter(|it| it.contains('{'))
                && let Ok(input) = serde_json::from_str(input)
                && let Some(evidence) = self.evidence(call.name)
            {
                evidence.old.add(String::new(), &input);
                // An instance that does not get a new key shows that the key depends on data.
                if changes.is_empty() {
                    evidence.new.add(String::new(), &input);
                }
            }
        }
        for changed in changes {
            if let (Some(input), Some(evidence)) =
                (changed.new.take(), self.evidence(&changed.step))
            {
                evidence.new.add(String::new(), &input);
                let hasher = BuildHasherDefault::<DefaultHasher>::new();
                let instance = hasher.hash_one((history.input(), &input));
                for segments in &changed.paths {
                    evidence.add_support(segments, instance);
                }
            }
        }
    }

    /// Describes a change with `*` for each key that may be data.
    pub(crate) fn without_data(&self, changed: &ChangedInput) -> String {
        let evidence = self.steps.get(&changed.step);
        changed.described(|object, key| evidence.is_some_and(|it| it.is_field(object, key)))
    }

    fn evidence(&mut self, step: &str) -> Option<&mut Evidence> {
        (self.steps.len() < STEPS_MAX || self.steps.contains_key(step))
            .then(|| self.steps.entry(step.to_owned()).or_default())
    }
}

impl Evidence {
    fn add_support(&mut self, segments: &[Segment], instance: u64) {
        let mut path = String::new();
        for segment in segments {
            match segment {
                Segment::Element => path = element_path(&path),
                Segment::Key(key, trust) if self.agrees_on(&path) && looks_like_name(key) => {
                    path = key_path(&path, key);
                    let support = self.keys.entry(path.clone()).or_insert(Support {
                        trust: *trust,
                        instances: BTreeSet::new(),
                    });
                    support.trust = support.trust.max(*trust);
                    if support.instances.len() < INSTANCES_FOR_WEAK {
                        support.instances.insert(instance);
                    }
                }
                Segment::Key(..) => return,
            }
        }
    }

    fn agrees_on(&self, object: &str) -> bool {
        let mut shapes = [&self.old, &self.new].into_iter();
        shapes.all(|it| matches!(it.0.get(object), Some(Some(_))))
    }

    fn is_field(&self, object: &str, key: &str) -> bool {
        let support = self.keys.get(&key_path(object, key));
        looks_like_name(key) && self.agrees_on(object) && support.is_some_and(Support::suffices)
    }
}

impl Support {
    fn suffices(&self) -> bool {
        match self.trust {
            Trust::None => false,
            Trust::Weak => self.instances.len() >= INSTANCES_FOR_WEAK,
            Trust::Strong => self.instances.len() >= INSTANCES_FOR_STRONG,
        }
    }
}

impl Shape {
    fn add(&mut self, path: String, value: &Value) {
        match value {
            Value::Array(elements) => {
                for element in elements.iter().filter(|it| it.is_object() || it.is_array()) {
                    self.add(element_path(&path), element);
                }
            }
            Value::Object(object) if self.0.len() < OBJECTS_MAX || self.0.contains_key(&path) => {
                let keys =
                    || (object.len() <= OBJECT_KEYS_MAX).then(|| object.keys().cloned().collect());
                let known = self.0.entry(path.clone()).or_insert_with(keys);
                known.take_if(|it| {
                    it.len() != object.len() || object.keys().any(|key| !it.contains(key))
                });
                if known.is_some() {
                    for (key, value) in object.iter().filter(|(key, _)| looks_like_name(key)) {
                        self.add(key_path(&path, key), value);
                    }
                }
            }
            _ => {}
        }
    }
}
