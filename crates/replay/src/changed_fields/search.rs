//! Searches for the input that a step gets if its orchestration receives other data.
//!
//! Each trial is a turn whose history has substitutes for some words. It succeeds if the code still reaches the step. The
//! search tries many words at once, and halves a group that fails. A single word that fails can stay only if the program
//! itself knows it, as it knows the fields that it reads and the statuses that it compares. Otherwise the search has no
//! result.
//!
//! A key that had to stay can still be data, such as a tenant in a map. So the last trials add an entry next to each such
//! key, and remove the key. The keys of a record do not depend on that, unlike those that the code takes from a map.
//!
//! The trials show real data to the program, which may keep it in a global variable. So the result comes from one more
//! turn, in a program that has been started again.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::entries::{Edit, map_objects};
use super::looks_like_name;
use super::mask::{Place, is_short_number, map_words, substitute};
use super::masked::Masked;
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
    /// The words that occur in a value, without `replaced_in_values`.
    values: BTreeSet<String>,
    /// The words that occur in a key.
    keys: BTreeSet<String>,
    /// The words that may stay, if the code knows them.
    plausible: BTreeSet<String>,
    /// The words whose substitutes the code has accepted.
    replaced: BTreeSet<String>,
    /// The words that had to stay in keys only, as `order` in `{"order_id": "order-7"}`.
    replaced_in_values: BTreeSet<String>,
    /// The result of [`Search::find_kept_keys`], once all words have been tried.
    kept_keys: Option<BTreeMap<String, bool>>,
    /// The distinct inputs from the trials that edit objects.
    variants: Vec<Value>,
    /// The remaining trials, with the next one last.
    trials: Vec<Trial>,
    trials_left: usize,
}

#[derive(Debug)]
enum Trial {
    Replace(BTreeSet<String>),
    /// Replaces a word everywhere but in keys.
    ReplaceInValues(String),
    /// Changes only one letter. Code that accepts this depends on the word in some other way, such as by its hash.
    Misspell(String, u8),
    /// Changes the objects that have this key.
    Edit(String, Edit),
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
        let groups = [keys.clone(), other_values]
            .into_iter()
            .filter(|it| !it.is_empty());
        // The first trial changes nothing. If even that fails, later failures would prove nothing.
        let trials = groups.chain([BTreeSet::new()]).map(Trial::Replace);
        Self {
            history,
            id,
            name,
            values,
            keys,
            plausible,
            replaced: BTreeSet::new(),
            replaced_in_values: BTreeSet::new(),
            kept_keys: None,
            variants: Vec::new(),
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
        let replaced = &self.replaced | &self.replaced_in_values;
        Some(Masked {
            input: self.step_input(reply).filter(|_| self.trials.is_empty())?,
            kept_values: &self.values - &self.replaced,
            substitutes: replaced.iter().map(|it| substitute(it)).collect(),
            kept_keys: self.kept_keys?.into_keys().collect(),
            variants: self.variants,
        })
    }

    fn history_of(&self, trial: &Trial) -> History {
        self.history.map_received(&mut |text, _| {
            let text = match trial {
                Trial::Edit(key, edit) => edit.apply(text, key),
                _ => text.to_owned(),
            };
            map_words(
                &text,
                &mut |word, place| match (trial, word.to_lowercase()) {
                    (_, it) if self.replaced.contains(&it) => substitute(word),
                    (Trial::Replace(words), it) if words.contains(&it) => substitute(word),
                    (_, it) if place == Place::Value && self.replaced_in_values.contains(&it) => {
                        substitute(word)
                    }
                    (Trial::ReplaceInValues(target), it)
                        if place == Place::Value && *target == it =>
                    {
                        substitute(word)
                    }
                    (Trial::Misspell(target, way), it) if *target == it => misspelled(word, *way),
                    _ => word.to_owned(),
                },
            )
        })
    }

    /// Takes the reply to the bare form of [`Search::next_trial`].
    pub(crate) fn observe(&mut self, reply: &Reply) {
        self.trials_left -= 1;
        match (self.trials.pop(), self.step_input(reply)) {
            (Some(Trial::Replace(mut words)), Some(_)) => self.replaced.append(&mut words),
            (Some(Trial::Replace(words)), None) => self.narrow(words),
            (Some(Trial::ReplaceInValues(word)), Some(_)) => {
                self.values.remove(&word);
                self.replaced_in_values.insert(word.clone());
                self.keep(word);
            }
            (Some(Trial::ReplaceInValues(word)), None) => self.keep(word),
            (Some(trial @ Trial::Misspell(..)), Some(_)) => self.give_up(trial),
            (Some(Trial::Edit(..)), Some(input)) if !self.variants.contains(&input) => {
                self.variants.push(input);
            }
            (Some(Trial::Edit(key, edit @ Edit::Add(_))), None) if !self.is_record(&key, reply) => {
                self.give_up(Trial::Edit(key, edit));
            }
            _ => {}
        }
        if self.trials.is_empty() && self.kept_keys.is_none() {
            let kept_keys = self.find_kept_keys();
            for key in kept_keys.keys() {
                self.trials
                    .extend(Edit::ALL.map(|it| Trial::Edit(key.clone(), it)));
            }
            self.kept_keys = Some(kept_keys);
        }
    }

    /// Returns the received keys with a word that had to stay, and for each whether that holds for all keys next to it.
    fn find_kept_keys(&self) -> BTreeMap<String, bool> {
        let is_kept = |key: &str| {
            let mut words = key.split(|it: char| !it.is_alphanumeric());
            words.any(|it| !it.is_empty() && !self.replaced.contains(&it.to_lowercase()))
        };
        let mut kept_keys: BTreeMap<String, bool> = BTreeMap::new();
        self.history.map_received(&mut |text, _| {
            map_objects(text, &mut |object| {
                let kept = Vec::from_iter(object.keys().filter(|it| is_kept(it.as_str())).cloned());
                let has_all = kept.len() == object.len();
                for key in kept {
                    *kept_keys.entry(key).or_insert(true) &= has_all;
                }
            })
        });
        kept_keys
    }

    /// Returns whether a strict deserializer explains the rejection of an entry next to this key. It knows all fields of its
    /// record, and fails rather than making another call, as a loop over a map would.
    fn is_record(&self, key: &str, reply: &Reply) -> bool {
        let knows_all = self.kept_keys.as_ref().and_then(|it| it.get(key)) == Some(&true);
        let Reply::Actions(actions) = reply else {
            return knows_all;
        };
        let asked = Step::asked(actions);
        knows_all
            && !matches!(
                asked.get(&self.id),
                Some(Step::Activity(_) | Step::Child(_))
            )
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
        } else if self.keys.contains(&middle) && self.values.contains(&middle) {
            self.trials.push(Trial::ReplaceInValues(middle));
        } else {
            self.keep(middle);
        }
    }

    /// Continues with a word that has to stay, which is allowed only if it is a short number or the code knows it.
    fn keep(&mut self, word: String) {
        if self.plausible.contains(&word) {
            let ways = match self.values.contains(&word) {
                true => VALUE_MISSPELLINGS,
                false => KEY_MISSPELLINGS,
            };
            let misspell = |way| Trial::Misspell(word.clone(), way);
            self.trials.extend((0..ways).map(misspell));
        } else if !is_short_number(&word) {
            self.give_up(Trial::Replace(BTreeSet::from([word])));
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
