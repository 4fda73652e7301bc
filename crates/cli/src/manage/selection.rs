//! Arguments that select instances.

use std::cell::Cell;

use clap::Args;
use longhaul_http_types::{Term, shell_word};

use crate::document::Document;
use crate::session::Session;

/// A filter, and whether it applies to sub-orchestrations.
#[derive(Debug, Args)]
pub(super) struct Selection {
    /// Filter instances, such as `status:failed -error:declined ended>23:00`, `duration>10s` or `attention:any`. See
    /// <https://github.com/longhaul/longhaul/blob/main/docs/reference/filters.md>
    #[arg(short, long, value_name = "FILTER", default_value = "", hide_default_value = true,
        allow_hyphen_values = true, value_parser = filter)]
    pub(super) query: String,

    /// Exclude sub-orchestrations
    #[arg(long)]
    pub(super) root: bool,
}

impl Selection {
    /// Returns the parameter `q` of a request, with further terms.
    pub(super) fn filter_with(&self, terms: &str) -> String {
        format!("{} {terms}", self.query)
    }

    /// Returns the parameter `root` of a request.
    pub(super) fn root_parameter(&self) -> &'static str {
        if self.root { "true" } else { "" }
    }
}

/// Accepts a filter that begins with a negated term, but no option. After `-q $UNSET --wait`, the option would be taken for
/// the beginning of an id.
pub(super) fn filter(text: &str) -> Result<String, String> {
    let is_term = |negated: &str| {
        let field = negated.split_once([':', '<', '>', '=']).map(|it| it.0);
        field.is_some_and(|it| {
            let is_word = it.len() > 1 && it.chars().all(|c| c.is_ascii_alphabetic());
            is_word || it.eq_ignore_ascii_case("last-error")
        })
    };
    match text.strip_prefix('-').is_none_or(is_term) {
        true => Ok(text.to_owned()),
        false => {
            Err("expected a filter but found an option; to exclude IDs, use -id:order*".to_owned())
        }
    }
}

/// Returns a text as the value of a term of a filter.
pub(super) fn quoted(value: &str) -> String {
    format!("\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Returns the server's warnings about the terms of a filter, one on each line.
pub(super) fn warnings(terms: &[Term]) -> Option<String> {
    let warnings = terms
        .iter()
        .flat_map(|term| term.warning.iter().chain(&term.unmatched));
    let lines = Vec::from_iter(warnings.map(|warning| format!("warning: {warning}")));
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Keeps the warnings about a filter until its result has been printed.
pub(super) struct Warnings {
    /// Whether the result is printed again and again, over what else is on the screen.
    is_watched: bool,
    noted: Cell<Option<String>>,
}

impl Warnings {
    pub(super) fn new(is_watched: bool) -> Self {
        let noted = Cell::default();
        Self { is_watched, noted }
    }

    /// Notes the warnings of a result. They become part of a table that is watched.
    pub(super) fn note(&self, terms: &[Term], table: &mut Document) {
        match warnings(terms) {
            Some(warnings) if self.is_watched => table.push(warnings + "\n"),
            warnings => self.noted.set(warnings),
        }
    }

    /// Prints them to standard error, where the reader sees them in every output format.
    pub(super) fn tell(self, session: &mut Session<'_>) {
        if let Some(warnings) = self.noted.into_inner() {
            session.tell(warnings);
        }
    }
}

/// Returns the command that lists the matches of a filter.
pub(super) fn list_command(filter: &str, hub: &str) -> String {
    let gap = if hub.starts_with('-') { '=' } else { ' ' };
    format!(
        "longhaul instance list -q {} --hub{gap}{}",
        shell_word(filter),
        shell_word(hub)
    )
}
