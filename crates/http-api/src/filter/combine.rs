//! Adds terms and their negations to a filter. Where an index can test a term, it goes into the field
//! that it reads, and otherwise into the conditions.

use longhaul_engine::attention;
use longhaul_engine::query::Span;
use longhaul_engine::search::{Condition, Parent, Text};
use longhaul_http_types::{Status, Term};

use super::terms::{Test, bad};
use super::times::{Clock, narrow};
use super::words::Word;
use super::{BadFilter, Filter};

impl Filter {
    pub(super) fn take(&mut self, word: &Word, clock: &Clock) -> Result<(), BadFilter> {
        let parsed = self.parse_term(word, clock)?;
        let label = if word.is_negated {
            self.exclude(parsed.test, word)?;
            parsed.negated_label
        } else {
            self.require(parsed.test, word)?;
            parsed.label
        };
        self.terms.push(Term {
            field: parsed.field,
            text: word.written.clone(),
            label,
            warning: None,
            unmatched: None,
        });
        Ok(())
    }

    fn require(&mut self, test: Test, word: &Word) -> Result<(), BadFilter> {
        match test {
            Test::Id(id) => self.id = Some(id),
            Test::IdPrefix(_) if !self.id_prefix.is_empty() => {
                let hint = "remove one of the words, or write name:… to filter by name";
                return Err(bad(word, "a filter can have only one ID prefix", hint));
            }
            Test::IdPrefix(prefix) => self.id_prefix = prefix,
            Test::Statuses(statuses) => self.keep_statuses(|it| statuses.contains(it)),
            Test::Names(names) => self.names.extend(names),
            Test::Attention(any_of) => {
                self.keep_statuses(|it| {
                    matches!(it, Status::Pending | Status::Running | Status::Suspended)
                });
                self.attention.terms.push(attention::Term {
                    any_of,
                    is_negated: false,
                });
            }
            Test::Root(root) => self.root = Some(root),
            Test::Failure(condition) => {
                self.keep_statuses(|it| *it == Status::Failed);
                self.conditions.push(condition);
            }
            Test::Other(condition @ Condition::LastError(_)) => {
                self.keep_statuses(|it| matches!(it, Status::Running | Status::Suspended));
                self.conditions.push(condition);
            }
            Test::Other(Condition::Version(version)) => self.version = Some(version),
            Test::Other(Condition::Tag(tag)) => self.tags.push(tag),
            Test::Other(Condition::Error(text)) => self.errors.push(text),
            Test::Other(Condition::Parent(Parent::Is(parent))) => self.parent = Some(parent),
            Test::Other(Condition::Created(span)) => narrow(&mut self.created, span),
            Test::Other(Condition::Ended(span)) => narrow(&mut self.ended, span),
            Test::Other(condition) => self.conditions.push(condition),
        }
        Ok(())
    }

    fn exclude(&mut self, test: Test, word: &Word) -> Result<(), BadFilter> {
        // This happens with `-name:$NAME` in a script that has not set the variable.
        let is_missing = word.value.is_empty() || word.bare.trim_matches(',').is_empty();
        if is_missing && !word.is_any_last_error() {
            let hint = "write what to exclude, such as -status:completed";
            return Err(bad(word, "the value is missing", hint));
        }
        let excluded = match test {
            Test::Statuses(statuses) => {
                self.keep_statuses(|it| !statuses.contains(it));
                return Ok(());
            }
            Test::Other(Condition::Created(Span { from, to }))
                if from.is_none() || to.is_none() =>
            {
                narrow(&mut self.created, Span { from: to, to: from });
                return Ok(());
            }
            Test::Attention(any_of) => {
                self.attention.terms.push(attention::Term {
                    any_of,
                    is_negated: true,
                });
                return Ok(());
            }
            Test::Root(false) => {
                let hint =
                    "write root:true for no sub-orchestrations, or -root:true for only those";
                return Err(bad(word, "this excludes every instance", hint));
            }
            Test::Root(true) => {
                self.root.get_or_insert(false);
                Condition::Parent(Parent::None)
            }
            Test::Id(id) => Condition::Id(Text::Exact(id.as_str().to_owned())),
            Test::IdPrefix(prefix) => Condition::Id(Text::Beginning(prefix)),
            Test::Names(names) => Condition::Any(names.into_iter().map(Condition::Name).collect()),
            Test::Failure(condition) | Test::Other(condition) => condition,
        };
        self.conditions.push(excluded.negated());
        Ok(())
    }

    fn keep_statuses(&mut self, keep: impl Fn(&Status) -> bool) {
        self.statuses
            .get_or_insert_with(|| Status::ALL.to_vec())
            .retain(keep);
    }
}
