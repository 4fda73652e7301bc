//! Messages between instances and entities.
//!
//! The model calls a message a letter, and a partition a town. Each letter takes effect exactly once, and letters from
//! one sender to one receiver arrive in the order in which they were sent. Letters within a town arrive before the next
//! step. Letters between towns arrive when the driver says so.

use std::rc::Rc;

use longhaul_types::Timestamp;

use super::Model;
use super::children::{ChildEnd, NewChild};
use super::entities::Operation;
use super::locks::Section;
use super::rewind::RewoundChild;
use crate::model::values::{Event, Id, Text};

/// Maps the id of an instance or entity to its town.
pub(crate) type Map = Rc<dyn Fn(&str) -> usize>;

/// Letters that have not arrived yet, in the order in which they were sent.
pub(crate) struct Post {
    map: Map,
    underway: Vec<Letter>,
}

pub(super) struct Letter {
    from_town: usize,
    to: Id,
    says: Says,
}

pub(super) enum Says {
    /// Start a child.
    Child(NewChild),
    /// Start an orchestration without a parent.
    Start(super::orchestrations::Beginning),
    /// An external event, and when it was sent.
    Event(Event, Timestamp),
    /// Terminate the instance, with this output.
    Terminate { output: Text, recurse: bool },
    /// Terminate the instance if it is still this child.
    TerminateChild {
        parent: (Id, Id, u64),
        output: Text,
        recurse: bool,
    },
    /// A child is open or closed.
    Report(super::descendants::Report),
    /// A child ended.
    ChildEnded {
        execution: Id,
        number: u64,
        end: ChildEnd,
    },
    /// The parent was rewound and waits for this child again.
    Rewind(RewoundChild),
    /// Run an operation, if the receiver is an entity.
    Operation(Operation),
    /// The result of an operation.
    OperationResult { execution: Id, event: Event },
    /// Lock this entity for a critical section.
    Lock { section: Section, position: usize },
    /// Release this entity.
    Unlock { section: Id, owner: (Id, Id) },
    /// All entities of the section are locked.
    Granted(Section),
}

impl Post {
    pub(super) fn new(map: Map) -> Self {
        Self {
            map,
            underway: Vec::new(),
        }
    }

    fn is_local(&self, letter: &Letter) -> bool {
        letter.from_town == (self.map)(&letter.to)
    }
}

impl Model {
    pub(super) fn send(&mut self, from: &str, to: &str, says: Says) {
        let from_town = (self.post.map)(from);
        self.post.underway.push(Letter {
            from_town,
            to: to.to_owned(),
            says,
        });
    }

    /// Returns the letters between towns, each as the sending town and the receiver.
    pub(crate) fn letters(&self) -> impl Iterator<Item = (usize, &str)> {
        let letters = self.post.underway.iter();
        letters.map(|letter| (letter.from_town, letter.to.as_str()))
    }

    /// Delivers the oldest letter from a town to a receiver. Returns `false` if there is none. Letters that are
    /// delivered together all arrive before the messages that they cause, so call [`Model::settle`] after the last one.
    pub(crate) fn arrive(&mut self, from_town: usize, to: &str) -> bool {
        let mut letters = self.post.underway.iter();
        let Some(at) = letters.position(|letter| letter.from_town == from_town && letter.to == to)
        else {
            return false;
        };
        let letter = self.post.underway.remove(at);
        self.read(letter);
        true
    }

    /// Ends a step: delivers all letters within towns, including those that they cause.
    pub(crate) fn settle(&mut self) {
        loop {
            let mut letters = self.post.underway.iter();
            let Some(at) = letters.position(|letter| self.post.is_local(letter)) else {
                return;
            };
            let letter = self.post.underway.remove(at);
            self.read(letter);
        }
    }

    fn read(&mut self, Letter { to, says, .. }: Letter) {
        match says {
            Says::Child(child) => self.start_child(&to, child),
            Says::Start(beginning) => self.start_for_an_entity(&to, beginning),
            Says::Event(event, sent) => self.event_arrives(&to, event, sent),
            Says::Terminate { output, recurse } => {
                self.terminate_now_or_later(&to, output, recurse);
            }
            Says::TerminateChild {
                parent,
                output,
                recurse,
            } => self.terminate_child(&to, &parent, output, recurse),
            Says::ChildEnded {
                execution,
                number,
                end,
            } => self.child_ended(&to, &execution, number, end),
            Says::Report(report) => self.report_arrives(&to, report),
            Says::Rewind(child) => self.rewind_child(&to, child),
            Says::Operation(operation) => self.operation_arrives(&to, operation),
            Says::OperationResult { execution, event } => {
                self.tell(&to, Some(&execution), event);
            }
            Says::Lock { section, position } => self.lock_wanted(&to, section, position),
            Says::Unlock { section, owner } => self.unlock(&to, &section, &owner),
            Says::Granted(section) => self.lock_granted(&to, section),
        }
    }
}
