//! Arguments that select instances.

use clap::Args;
use longhaul_http_types::shell_word;

/// A filter, and whether it applies to sub-orchestrations.
#[derive(Debug, Args)]
pub(super) struct Selection {
    /// Only instances that match a filter, such as `status:failed -error:declined ended>23:00`, `duration>10s` or
    /// `attention:any`; see docs/reference/filters.md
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
        field.is_some_and(|it| it.len() > 1 && it.chars().all(|c| c.is_ascii_alphabetic()))
    };
    match text.strip_prefix('-').is_none_or(is_term) {
        true => Ok(text.to_owned()),
        false => Err(
            "this is an option, so the filter is missing; to leave out ids, write -id:order*"
                .to_owned(),
        ),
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
