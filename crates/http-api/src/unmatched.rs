//! Warns about exclusions that exclude nothing, because a batch job would change the instances that they were meant to spare.

use std::time::Duration;

use longhaul_engine::InstanceView;
use longhaul_engine::search::Direction;
use longhaul_http_types::Term;
use longhaul_routing::Router;
use longhaul_types::{HubId, excerpt};

use crate::filter::Filter;
use crate::search;

/// Maximum number of excluded values that are checked, and of the terms in a suggestion.
const CHECKED_MAX: usize = 32;
/// Time after which the remaining exclusions stay unchecked.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The exclusions to report.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Report {
    /// All that match nothing.
    All,
    /// Only those for which another spelling matches. This needs no search for most filters.
    Misspelled,
}

/// Sets [`Term::unmatched`] in the terms of a filter. `selected` are some of the instances that it selects. Returns the first
/// warning about an exclusion for which another spelling matches.
pub(crate) async fn check(
    router: &Router,
    (hub, filter): (HubId, &Filter),
    selected: &[InstanceView],
    report: Report,
    terms: &mut [Term],
) -> Option<String> {
    let mut exclusions = filter.exclusions(selected);
    exclusions.retain(|it| report == Report::All || !it.respelled.is_empty());
    exclusions.truncate(CHECKED_MAX);
    if exclusions.is_empty() {
        return None;
    }
    let (rest, mut misspelled) = (filter.without_exclusions(), None);
    let checking = async {
        for exclusion in exclusions {
            let is_matched = matches(router, hub, &rest, &exclusion.term).await;
            if is_matched == Some(true) {
                continue;
            }
            let mut helps = false;
            for term in exclusion.respelled.iter().take(CHECKED_MAX) {
                helps = helps || matches(router, hub, &rest, term).await == Some(true);
            }
            if !helps && (is_matched.is_none() || report == Report::Misspelled) {
                continue;
            }
            let checked = if is_matched.is_some() {
                ""
            } else {
                " that were checked"
            };
            let advice = match helps {
                true => format!("; did you mean `{}`?", exclusion.respelled.join(" ")),
                false => String::new(),
            };
            let written = excerpt::of(&exclusion.term);
            let text =
                format!("`{written}` excludes none of the selected instances{checked}{advice}");
            if helps && misspelled.is_none() {
                misspelled = Some(text.clone());
            }
            if let Some(term) = terms.get_mut(exclusion.position) {
                term.unmatched = Some(match term.unmatched.take() {
                    Some(earlier) => format!("{earlier}; {text}"),
                    None => text,
                });
            }
        }
    };
    if tokio::time::timeout(TIMEOUT, checking).await.is_err() {
        tracing::debug!("checking the exclusions of a filter took too long; some are unchecked");
    }
    misspelled
}

/// Returns whether a negated term excludes an instance that a filter selects; `None` if the search fails or stops early.
async fn matches(router: &Router, hub: HubId, filter: &Filter, term: &str) -> Option<bool> {
    let Some(filter) = filter.narrowed_to(term) else {
        return Some(false);
    };
    let wanted = filter.wanted(hub);
    if let Some(id) = filter.only() {
        return Some(search::only(router, id, &wanted).await.ok()?.is_some());
    }
    let found = search::search(router, &wanted, Direction::Backwards, None, 1);
    let found = found.await.ok()?;
    let is_found = !found.views.is_empty();
    (is_found || found.next.is_none()).then_some(is_found)
}
