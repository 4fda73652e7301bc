//! Searches for the input that a step gets if its orchestration receives other data.
//!
//! Each trial is a turn whose history has substitutes for some words. It succeeds if the code still reaches the step. The
//! search tries many words at once, and halves a group that fails. A single word that fails can stay only if the program
//! itself knows it, as it knows the fields that it reads and the statuses that it compares. Otherwise the search has no
//! result.
//!
//! The trials show real data to the program, which may keep it in a global variable. So the result comes from one more
//! turn, in a program that has been started again.

use std::collections::BTreeSet;

use serde_json::Value;

use super::looks_like_name;
use super::mask::{Place, is_short_number, map_words, substitute};
use crate::history::{History, Step, Text};
use crate::verdict::Reply;

/// Maximum number of trials for one step.
const TRIALS_MAX: usize = 500;
/// Numbers of misspellings of a value and of a key that the code must reject as well, before it counts as knowing the word.
const VALUE_MISSPELLINGS: u8 = 12;
const KEY_MISSPELLINGS: u8 = 4;

/// The state of the search for one step. Words are compared in lowercase.
#[derive(Debug)]
pub(crate) struct Search {
    /// The events before the step.
    history: History,
    id: i32,
    name: String,
    /// The words that occur in a value.
    values: BTreeSet<String>,
    /// The words that may stay, if the code knows them.
    plausible: BTreeSet<String>,
    /// The words whose substitutes the code has accepted.
    replaced: BTreeSet<String>,
    /// The remaining trials, with the next one last.
    trials: Vec<Trial>,
    trials_left: usize,
}

/// The input that a step gets without the data of its instance.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Masked {
    pub(super) input: Value,
    /// The values that had to stay.
    kept: BTreeSet<String>,
    substitutes: BTreeSet<String>,
}

impl Masked {
    /// Returns whether a key of the input may have been taken from the history that the code was given.
    pub(super) fn may_be_data(&self, key: &str) -> bool {
        let key = key.to_lowercase();
        self.kept.iter().any(|it| key.contains(it))
            || key.split('_').any(|it| self.substitutes.contains(it))
    }
}

#[derive(Debug)]
enum Trial {
    Replace(BTreeSet<String>),
    /// Changes only one letter. Code that accepts this depends on the word in some other way, such as by its hash.
    Misspell(String, u8),
}

impl Search {
    /// Begins the search for the step with this ID and name. `history` ends before that step.
    pub(super) fn new(history: History, id: i32, name: String) -> Self {
        let [mut values, mut keys, mut plausible] = [const { BTreeSet::new() }; 3];
        history.map_received(&mut |text, kind| {
            map_words(text, &mut |word, place| {
                if kind == Text::Data {
                    match place {
                        Place::Value => values.insert(word.to_lowercase()),
                        Place::Key => keys.insert(word.to_lowercase()),
                    };
                    if is_plain_word(word) || place == Place::Key && looks_like_name(word) {
                        plausible.insert(word.to_lowercase());
                    }
                }
                word.to_owned()
            })
        });
        let other_values = &values - &keys;
        let groups = [keys, other_values].into_iter().filter(|it| !it.is_empty());
        // The first trial changes nothing. If even that fails, later failures would prove nothing.
        let trials = groups.chain([BTreeSet::new()]).map(Trial::Replace);
        Self {
            history,
            id,
            name,
            values,
            plausible,
            replaced: BTreeSet::new(),
            trials: trials.collect(),
            trials_left: TRIALS_MAX,
        }
    }

    /// Returns the history of the next trial, or `None` if there is none.
    pub(crate) fn next_trial(&self) -> Option<History> {
        let trial = self.trials.last().filter(|_| self.trials_left > 0)?;
        Some(self.history_of(trial))
    }

    /// Returns the history without the instance's data, if the trials have found one.
    pub(crate) fn last_turn(&self) -> Option<History> {
        let has_result = self.trials.is_empty();
        has_result.then(|| self.history_of(&Trial::Replace(BTreeSet::new())))
    }

    /// Returns the result, from the reply to the bare form of [`Search::last_turn`].
    pub(super) fn finish(self, reply: &Reply) -> Option<Masked> {
        Some(Masked {
            input: self.step_input(reply).filter(|_| self.trials.is_empty())?,
            kept: &self.values - &self.replaced,
            substitutes: self.replaced.iter().map(|it| substitute(it)).collect(),
        })
    }

    fn history_of(&self, trial: &Trial) -> History {
        self.history.map_received(&mut |text, _| {
            map_words(text, &mut |word, _| match (trial, word.to_lowercase()) {
                (_, it) if self.replaced.contains(&it) => substitute(word),
                (Trial::Replace(words), it) if words.contains(&it) => substitute(word),
                (Trial::Misspell(target, way), it) if *target == it => misspelled(word, *way),
                _ => word.to_owned(),
            })
        })
    }

    /// Takes the reply to the bare form of [`Search::next_trial`].
    pub(crate) fn observe(&mut self, reply: &Reply) {
        self.trials_left -= 1;
        match (self.trials.pop(), self.step_input(reply).is_some()) {
            (Some(Trial::Replace(mut words)), true) => self.replaced.append(&mut words),
            (Some(Trial::Replace(words)), false) => self.narrow(words),
            (Some(trial @ Trial::Misspell(..)), true) => self.give_up(trial),
            (Some(Trial::Misspell(..)), false) | (None, _) => {}
        }
    }

    fn step_input(&self, reply: &Reply) -> Option<Value> {
        let Reply::Actions(actions) = reply else {
            return None;
        };
        match Step::asked(actions).get(&self.id)? {
            Step::Activity(call) | Step::Child(call)
                if call.name.eq_ignore_ascii_case(&self.name) =>
            {
                serde_json::from_str(call.input?).ok()
            }
            _ => None,
        }
    }

    /// Continues after the code has rejected the substitutes of these words.
    fn narrow(&mut self, mut words: BTreeSet<String>) {
        let Some(middle) = words.iter().nth(words.len() / 2).cloned() else {
            return self.give_up(Trial::Replace(words));
        };
        if words.len() > 1 {
            let halves = [words.split_off(&middle), words];
            self.trials.extend(halves.map(Trial::Replace));
        } else if self.plausible.contains(&middle) {
            let ways = match self.values.contains(&middle) {
                true => VALUE_MISSPELLINGS,
                false => KEY_MISSPELLINGS,
            };
            let misspell = |way| Trial::Misspell(middle.clone(), way);
            self.trials.extend((0..ways).map(misspell));
        } else if !is_short_number(&middle) {
            self.give_up(Trial::Replace(words));
        }
    }

    /// Ends the search without a result, by leaving a trial unfinished.
    fn give_up(&mut self, trial: Trial) {
        self.trials.push(trial);
        self.trials_left = 0;
    }
}

/// Returns whether a word is spelled like `paid`, `Paid` or `PAID`, unlike an ID or encoded text.
fn is_plain_word(word: &str) -> bool {
    let mut letters = word.bytes();
    word.bytes().all(|it| it.is_ascii_uppercase())
        || letters.next().is_some_and(|it| it.is_ascii_alphabetic())
            && letters.all(|it| it.is_ascii_lowercase())
}

/// Returns a word with another first or last letter.
fn misspelled(word: &str, way: u8) -> String {
    let mut letters = Vec::from_iter(word.chars());
    let last = letters.len() - 1;
    let letter = &mut letters[if way.is_multiple_of(2) { 0 } else { last }];
    let a = if letter.is_uppercase() { b'A' } else { b'a' };
    let number = (*letter as u8).wrapping_sub(a) % 26;
    *letter = char::from(a + (number + way + 1) % 26);
    String::from_iter(letters)
}
