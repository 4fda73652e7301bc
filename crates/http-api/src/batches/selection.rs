//! Decides which instances a batch job takes. The plan and the job use the same rules, so that they agree.

use longhaul_api::{ActionPermit, BatchAction, Time, Zone};
use longhaul_engine::search::InstanceSearch;
use longhaul_engine::{InstanceView, Status};

use crate::allowed_actions;
use crate::filter::{Clock, Filter};
use crate::refusal::Refusal;
use crate::render;
use crate::state::Dashboard;

/// Parses the filter of a job as it was meant at the time `as_of`.
pub(crate) fn filter(q: &str, root: bool, zone: &Zone, as_of: Time) -> Result<Filter, Refusal> {
    let clock = Clock {
        now: as_of,
        zone: zone.clone(),
    };
    let filter = Filter::parse(q, &clock);
    let filter = filter.map_err(|bad| Refusal::invalid(bad.reason).about("q").hint(bad.hint))?;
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

fn has_ended_since(view: &InstanceView, time: Time) -> bool {
    view.status.is_terminal() && view.completed_at.is_some_and(|at| render::time(at) >= time)
}

/// Returns whether a job that was planned at the time `as_of` may apply its action to an instance.
pub(crate) async fn permit(
    dashboard: &Dashboard,
    action: BatchAction,
    view: &InstanceView,
    as_of: Option<Time>,
) -> Result<ActionPermit, Refusal> {
    if as_of.is_some_and(|as_of| render::time(view.created_at) >= as_of) {
        return Ok(ActionPermit::no(
            "it was created after the instances were selected",
        ));
    }
    let status = match action {
        BatchAction::Suspend | BatchAction::Resume => {
            allowed_actions::read_status(dashboard, view).await?
        }
        _ => render::status(view.status),
    };
    let permit = allowed_actions::in_batch(action, status);
    Ok(
        match permit.allowed && as_of.is_some_and(|as_of| has_ended_since(view, as_of)) {
            true => ActionPermit::no("it has ended after the instances were selected"),
            false => permit,
        },
    )
}
