//! Decides which instances a batch job takes. The plan and the job use the same rules, so that they agree.

use std::collections::BTreeSet;

use longhaul_engine::attention::Selector;
use longhaul_engine::search::InstanceSearch;
use longhaul_engine::{InstanceKey, InstanceView, Status};
use longhaul_http_types::{
    ActionPermit, BatchAction, BatchPlan, ErrorCode, Field, Term, Time, Zone,
};
use longhaul_types::InstanceId;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::job::Operation;
use crate::allowed_actions;
use crate::api_error::ApiError;
use crate::filter::{Clock, Filter};
use crate::render;
use crate::retry;
use crate::search;
use crate::state::ApiState;

/// Maximum size of [`Counted::rewound_with_parents`], because the state of a job is one payload.
const CHILDREN_MAX: usize = 10_000;
/// Maximum number of ancestors that are checked before a cancellation.
const ANCESTORS_MAX: usize = 20;

/// The counted matches that a job has not reached yet. Every step stores them again, so they are hashes of 48 bits instead of ids:
/// among 20,000, another instance is taken for one of them with a chance of less than one in ten billion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counted(BTreeSet<u64>);

impl Counted {
    pub(crate) fn of(matches: &[InstanceView]) -> Self {
        Self(
            matches
                .iter()
                .map(|view| Self::hash(&view.key.id))
                .collect(),
        )
    }

    /// Returns the matches that the rewind of their parent, which is one too, may reach.
    pub(crate) fn rewound_with_parents(matches: &[InstanceView], operation: &Operation) -> Self {
        let rewound = matches.iter().filter(|it| operation.rewinds(it.status));
        let ids = BTreeSet::from_iter(rewound.clone().map(|it| &it.key.id));
        let children = rewound.filter(|it| {
            it.status != Status::Completed && it.parent.as_ref().is_some_and(|it| ids.contains(it))
        });
        Self(
            children
                .take(CHILDREN_MAX)
                .map(|it| Self::hash(&it.key.id))
                .collect(),
        )
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.len() as u64
    }

    pub(crate) fn contains(&self, id: &InstanceId) -> bool {
        self.0.contains(&Self::hash(id))
    }

    /// Removes an instance. Returns whether it was counted.
    pub(crate) fn take(&mut self, id: &InstanceId) -> bool {
        self.0.remove(&Self::hash(id))
    }

    fn hash(id: &InstanceId) -> u64 {
        xxh3_64(id.as_str().as_bytes()) >> 16
    }
}

/// Rejects a job that may take more instances than the caller has confirmed.
pub(crate) fn check_at_most(plan: &BatchPlan, shown: u64) -> Result<(), ApiError> {
    let (reason, hint) = if !plan.complete {
        (
            format!(
                "there are too many matches to count, so the action might affect more than {shown}"
            ),
            "narrow the filter, or look at the matches again and send no atMost",
        )
    } else if plan.eligible > shown {
        (
            format!(
                "the action would now affect {} instances instead of {shown}",
                plan.eligible
            ),
            "look at the matches again",
        )
    } else {
        return Ok(());
    };
    let message = format!("nothing was changed, because {reason}");
    Err(ApiError::new(ErrorCode::FailedPrecondition, message).hint(hint))
}

/// Rejects a filter that would reopen instances without naming their status.
pub(crate) fn check_names_status(terms: &[Term]) -> Result<(), ApiError> {
    match terms
        .iter()
        .any(|it| it.field == Field::Status && !it.text.starts_with('-'))
    {
        true => Ok(()),
        false => Err(
            ApiError::invalid("with reopen, the filter must name the statuses to rewind")
                .about("q")
                .hint("add status:terminated or status:completed to the filter"),
        ),
    }
}

/// Parses the filter of a job as it was meant at the time `as_of`.
pub(crate) fn filter(q: &str, root: bool, zone: &Zone, as_of: Time) -> Result<Filter, ApiError> {
    let clock = Clock {
        now: as_of,
        zone: zone.clone(),
    };
    let filter = Filter::parse_stored(q, &clock)?;
    let filter = if root { filter.of_roots() } else { filter };
    Ok(filter.existing_at(as_of))
}

/// Returns whether an instance that matches now has also matched at the time `as_of`, as far as its end tells.
pub(crate) fn has_matched(wanted: &InstanceSearch, view: &InstanceView, as_of: Time) -> bool {
    !has_ended_since(view, as_of)
        || wanted.admits_found(&InstanceView {
            status: Status::Running,
            completed_at: None,
            failure: None,
            ..view.clone()
        })
}

/// Returns an instance as it is now; `None` if a job's search no longer selects it.
pub(crate) async fn still_matching(
    api: &ApiState,
    id: &InstanceId,
    wanted: &InstanceSearch,
) -> Result<Option<InstanceView>, ApiError> {
    let view = search::only(api.router(), id, wanted).await?;
    let negated = wanted.attention.terms.iter().filter(|it| it.is_negated);
    let terms = Vec::from_iter(negated.cloned());
    if view.is_none() || terms.is_empty() {
        return Ok(view);
    }
    // The search ignores flags that were raised after the plan. They select no instance, but they do exclude one.
    let now = InstanceSearch {
        attention: Selector {
            terms,
            ..Selector::default()
        },
        ..InstanceSearch::all_of(wanted.hub)
    };
    search::only(api.router(), id, &now).await
}

/// Rejects the cancellation of a sub-orchestration if an unfinished ancestor is canceled, or selected too. That cancellation decides
/// about it, because it may be part of the ancestor's cleanup or compensation.
pub(super) async fn check_ancestors(
    api: &ApiState,
    view: &InstanceView,
    wanted: &InstanceSearch,
) -> Result<(), ApiError> {
    let mut child = view.clone();
    for _ in 0..ANCESTORS_MAX {
        let Some(id) = child.parent.clone() else {
            break;
        };
        let parent = api.look_up(&InstanceKey::new(view.key.hub, id)).await?;
        let Some(parent) = parent.filter(|it| child.may_be_child_of(it)) else {
            break;
        };
        if !parent.status.is_terminal()
            && (parent.cancellation.is_some()
                || still_matching(api, &parent.key.id, wanted).await?.is_some())
        {
            let message = format!(
                "it is left to the cancellation of its ancestor {:?}",
                parent.key.id.as_str()
            );
            return Err(ApiError::new(ErrorCode::FailedPrecondition, message));
        }
        child = parent;
    }
    Ok(())
}

pub(super) fn has_ended_since(view: &InstanceView, time: Time) -> bool {
    view.status.is_terminal() && view.completed_at.is_some_and(|at| render::time(at) >= time)
}

/// Returns whether a job that was planned at the time `as_of` may apply its action to an instance.
pub(crate) async fn permit(
    api: &ApiState,
    operation: &Operation,
    view: &InstanceView,
    as_of: Option<Time>,
) -> Result<ActionPermit, ApiError> {
    if as_of.is_some_and(|as_of| render::time(view.created_at) >= as_of) {
        return Ok(ActionPermit::no(
            "it was created after the instances were selected",
        ));
    }
    let action = operation.action();
    let status = match action {
        BatchAction::Suspend | BatchAction::Resume => {
            allowed_actions::read_status(api, view).await?
        }
        _ => render::status(view.status),
    };
    let mut permit = match operation {
        Operation::GiveUp => ActionPermit::no("nothing is held in this instance"),
        Operation::RewindWith(wanted) if wanted.reopen => allowed_actions::of(status).reopen,
        Operation::Cancel if view.cancellation.is_some() => {
            ActionPermit::no(allowed_actions::ALREADY_CANCELED)
        }
        Operation::Cancel | Operation::ForcedCancel => {
            allowed_actions::of_instance(api, view, status).cancel
        }
        Operation::Terminate => allowed_actions::of_instance(api, view, status).terminate,
        _ => allowed_actions::in_batch(action, status),
    };
    // Held work can be retried in any status.
    if action == BatchAction::Retry
        && !permit.allowed
        && retry::may_have_held_work(api, &view.key).await?
    {
        permit = ActionPermit::yes();
    }
    Ok(
        match permit.allowed && as_of.is_some_and(|as_of| has_ended_since(view, as_of)) {
            true => ActionPermit::no("it has ended after the instances were selected"),
            false => permit,
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_rejected_unless_it_is_known_to_take_no_more_than_was_shown() {
        for (eligible, complete, is_accepted) in [
            (4, true, true),
            (5, true, true),
            (6, true, false),
            (5, false, false),
        ] {
            let plan = BatchPlan {
                as_of: None,
                matches: 20_000,
                complete,
                eligible,
                sample: Vec::new(),
                terms: Vec::new(),
                not_found: Vec::new(),
                rewinds: None,
            };
            assert_eq!(check_at_most(&plan, 5).is_ok(), is_accepted, "{plan:?}");
        }
    }
}
