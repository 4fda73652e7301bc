//! Searches for the input that a step gets if its orchestration receives other data.
//!
//! Each trial is a turn whose history has substitutes for some words. It succeeds if the code still reaches the step. The
//! search tries many words at once, and halves a group that fails. A single word that fails can stay only if the code
//! itself knows it, as it knows the fields that it reads and the statuses that it compares. Otherwise the search has no
//! result.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::looks_like_name;
use super::mask::{Place, SHORT_NUMBER_DIGITS, map_words, substitute};
use crate::history::{History, Step};
use crate::verdict::Reply;

/// Maximum number of trials for one step, and the maximum size of all their histories.
const TRIALS_MAX: usize = 500;
const TRIAL_BYTES_MAX: usize = 32 << 20;
/// Number of misspellings of a word that the code must reject as well, before it counts as knowing the word.
const MISSPELLINGS: u8 = 12;

/// The state of the search for one step. Words are compared in lowercase.
#[derive(Debug)]
pub(crate) struct Search {
    /// The events before the step.
    history: History,
    id: i32,
    name: String,
    /// The words that may stay, if the code knows them.
    plausible: BTreeSet<String>,
    /// The words whose substitutes the code has accepted.
    replaced: BTreeSet<String>,
    /// The remaining trials, with the next one last.
    trials: Vec<Trial>,
    trials_left: usize,
    /// The step's input in the last trial that succeeded.
    input: Option<Value>,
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
        let (mut places, mut plausible) = (BTreeMap::new(), BTreeSet::new());
        history.map_received(&mut |payload| {
            map_words(payload, &mut |word, place| {
                let known = places.entry(word.to_lowercase()).or_insert(place);
                *known = place.max(*known);
                if is_plain_word(word) || place == Place::Key && looks_like_name(word) {
                    plausible.insert(word.to_lowercase());
                }
                word.to_owned()
            })
        });
        let words_at = |place| {
            let words = places.iter().filter(|(_, it)| **it == place);
            BTreeSet::from_iter(words.map(|(word, _)| word.clone()))
        };
        let groups = [Place::Key, Place::Value].map(words_at).into_iter();
        // The first trial changes nothing. If even that fails, later failures would prove nothing.
        let groups = groups.filter(|it| !it.is_empty()).chain([BTreeSet::new()]);
        Self {
            trials_left: TRIALS_MAX.min(TRIAL_BYTES_MAX / history.bytes().max(1)),
            history,
            id,
            name,
            plausible,
            replaced: BTreeSet::new(),
            trials: groups.map(Trial::Replace).collect(),
            input: None,
        }
    }

    /// Returns the history of the next trial, or `None` if the search is over.
    pub(crate) fn next_trial(&self) -> Option<History> {
        let trial = self.trials.last().filter(|_| self.trials_left > 0)?;
        Some(self.history.map_received(&mut |payload| {
            map_words(payload, &mut |word, _| match (trial, word.to_lowercase()) {
                (_, it) if self.replaced.contains(&it) => substitute(word),
                (Trial::Replace(words), it) if words.contains(&it) => substitute(word),
                (Trial::Misspell(target, way), it) if *target == it => misspelled(word, *way),
                _ => word.to_owned(),
            })
        }))
    }

    /// Takes the reply to the bare form of [`Search::next_trial`].
    pub(crate) fn observe(&mut self, reply: &Reply) {
        self.trials_left -= 1;
        match (self.trials.pop(), self.step_input(reply)) {
            (Some(Trial::Replace(mut words)), Some(input)) => {
                self.replaced.append(&mut words);
                self.input = Some(input);
            }
            (Some(Trial::Replace(words)), None) => self.narrow(words),
            (Some(Trial::Misspell(..)), Some(_)) => self.give_up(),
            (Some(Trial::Misspell(..)), None) | (None, _) => {}
        }
    }

    /// Returns the step's input without the instance's data, if the search has found it.
    pub(super) fn into_input(self) -> Option<Value> {
        self.input.filter(|_| self.trials.is_empty())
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
            return self.give_up();
        };
        if words.len() > 1 {
            let halves = [words.split_off(&middle), words];
            self.trials.extend(halves.map(Trial::Replace));
        } else if self.plausible.contains(&middle) {
            let misspell = |way| Trial::Misspell(middle.clone(), way);
            self.trials.extend((0..MISSPELLINGS).map(misspell));
        } else if !is_short_number(&middle) {
            self.give_up();
        }
    }

    fn give_up(&mut self) {
        self.trials.clear();
        self.input = None;
    }
}

/// Returns whether a word is spelled like `paid`, `Paid` or `PAID`, unlike an ID or encoded text.
fn is_plain_word(word: &str) -> bool {
    let mut letters = word.bytes();
    word.bytes().all(|it| it.is_ascii_uppercase())
        || letters.next().is_some_and(|it| it.is_ascii_alphabetic())
            && letters.all(|it| it.is_ascii_lowercase())
}

fn is_short_number(word: &str) -> bool {
    word.len() <= SHORT_NUMBER_DIGITS && word.bytes().all(|it| it.is_ascii_digit())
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
