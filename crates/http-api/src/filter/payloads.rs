//! Finds the terms whose matches would reveal something about payloads or error messages.

use longhaul_http_types::{Field, Term};

use super::Filter;
use super::words::{self, Word};
use crate::cause_alias::CauseAliases;

impl Filter {
    /// Returns whether a caller could test guesses about payloads or error messages with this filter.
    pub(crate) fn searches_payloads(&self) -> bool {
        self.terms.iter().any(searches_payloads)
    }
}

fn searches_payloads(term: &Term) -> bool {
    let is = |harmless: fn(&Word) -> bool| {
        words::split(&term.text).is_ok_and(|words| matches!(&words[..], [word] if harmless(word)))
    };
    match term.field {
        Field::Error | Field::Custom | Field::Input => true,
        Field::LastError => !is(Word::is_any_last_error),
        Field::Cause => !is(|word| word.value.split(',').all(CauseAliases::is_alias)),
        Field::Id
        | Field::Status
        | Field::Name
        | Field::Version
        | Field::Tag
        | Field::Created
        | Field::Ended
        | Field::Attention
        | Field::Canceled
        | Field::Duration
        | Field::Root
        | Field::Parent => false,
    }
}
