//! Parses filter texts into search conditions.
//!
//! ```text
//! status:running,failed name:Order* created>-1h -error:declined order-17
//! └──────── term ─────┘                         └ negated term  └ prefix of the instance id
//! ```
//!
//! An instance must match all terms. The dashboard, the command line and batch jobs use the same syntax. `typed`
//! checks what people type, and rewrites it into the plain syntax, which the other modules read.

mod attention;
mod combine;
mod exclusions;
mod literals;
mod payloads;
mod quotes;
mod terms;
mod times;
mod typed;
mod words;

use longhaul_engine::attention::Selector;
use longhaul_engine::query::{Span, StatusSet};
use longhaul_engine::search::{Condition, InstanceSearch, Order, Parent, Tag, Text};
use longhaul_http_types::{Status, Term, Time};
use longhaul_types::{HubId, InstanceId};

use crate::api_error::ApiError;
use crate::cause_alias::CauseAliases;
use crate::render;
pub(crate) use times::Clock;

/// A parsed filter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Filter {
    /// The terms, for display.
    pub(crate) terms: Vec<Term>,
    /// Exact instance id.
    id: Option<InstanceId>,
    id_prefix: String,
    statuses: Option<Vec<Status>>,
    names: Vec<Text>,
    version: Option<Option<String>>,
    tags: Vec<Tag>,
    created: Span,
    ended: Span,
    order: Option<Order>,
    errors: Vec<String>,
    root: Option<bool>,
    parent: Option<InstanceId>,
    /// The terms that have no field above.
    conditions: Vec<Condition>,
    attention: Selector,
    /// Resolves the aliases of causes; `None` if the filter must not contain any.
    aliases: Option<CauseAliases>,
}

/// A syntax error in a filter text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct BadFilter {
    pub(crate) reason: String,
    pub(crate) hint: &'static str,
}

impl From<BadFilter> for ApiError {
    fn from(BadFilter { reason, hint }: BadFilter) -> Self {
        Self::invalid(reason).about("q").hint(hint)
    }
}

impl Filter {
    /// Parses the filter of a batch job, which is in the plain syntax. It makes none of the checks of [`Filter::parse`],
    /// because a stored job must continue with the instances that its plan has shown.
    ///
    /// # Errors
    /// A [`BadFilter`] that names the invalid term.
    pub(crate) fn parse_stored(text: &str, clock: &Clock) -> Result<Self, BadFilter> {
        let mut filter = Self::default();
        for word in words::split(text)? {
            filter.take(&word, clock)?;
        }
        Ok(filter)
    }

    /// Returns the filter in the plain syntax.
    pub(crate) fn text(&self) -> String {
        Vec::from_iter(self.terms.iter().map(|term| &*term.text)).join(" ")
    }

    /// Leaves out sub-orchestrations, unless the text has a term `root` or `parent`.
    #[must_use]
    pub(crate) fn of_roots(mut self) -> Self {
        if self.root.is_none() && self.parent.is_none() {
            self.root = Some(true);
        }
        self
    }

    /// Restricts the filter to instances that existed at `time`. A search by end leaves out those that ended later, so
    /// that it does not find an instance again that has failed once more.
    #[must_use]
    pub(crate) fn existing_at(mut self, time: Time) -> Self {
        let before = times::span(None, Some(time));
        times::narrow(&mut self.created, before);
        if !self.attention.terms.is_empty() {
            self.attention.as_of = Some(render::timestamp(time));
        }
        if self.order() == Order::Ended {
            times::narrow(&mut self.ended, before);
        }
        self
    }

    /// Sets the order of the search.
    #[must_use]
    pub(crate) fn ordered_by(mut self, order: Order) -> Self {
        self.order = Some(order);
        self
    }

    /// Returns the order of the search. By default, it follows the times in the filter, because an index of this order
    /// finds them soonest.
    pub(crate) fn order(&self) -> Order {
        let by_filter = match self.ended == Span::default() {
            true => Order::Created,
            false => Order::Ended,
        };
        self.order.unwrap_or(by_filter)
    }

    /// Returns the only instance that can match, if the filter has an exact id.
    pub(crate) fn only(&self) -> Option<&InstanceId> {
        self.id.as_ref()
    }

    /// Converts the filter to a search of one task hub.
    pub(crate) fn wanted(&self, hub: HubId) -> InstanceSearch {
        let statuses = self.statuses.as_ref().map(|statuses| {
            let statuses = statuses.iter().copied();
            statuses
                .map(render::status_to_engine)
                .collect::<StatusSet>()
        });
        InstanceSearch {
            statuses: statuses.unwrap_or(StatusSet::ALL),
            created: self.created,
            ended: self.ended,
            order: self.order(),
            errors: self.errors.clone(),
            id_prefix: self.id_prefix.clone(),
            names: self.names.clone(),
            version: self.version.clone(),
            tags: self.tags.clone(),
            attention: self.attention.clone(),
            parent: match (&self.parent, self.root) {
                (Some(parent), _) => Parent::Is(parent.clone()),
                (None, Some(true)) => Parent::None,
                (None, Some(false) | None) => Parent::Any,
            },
            hub,
            conditions: self.conditions.clone(),
        }
    }
}

#[cfg(test)]
mod tests;
