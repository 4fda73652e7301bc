//! Reports work that is held because the deployed code cannot run it, and entities that are blocked by a held signal.

use std::cmp::Reverse;

use longhaul_http_types::{Phrase, phrase};
use longhaul_node::findings::FindingKind;
use longhaul_proto::admin::v1 as wire;
use longhaul_types::WorkKind;

use super::{items, warning, why};

/// Maximum number of names in the finding.
const NAMES_MAX: usize = 3;

/// Returns one finding for all held entities of a task hub, and one for its other held work, because a single deployment can affect
/// many names.
pub(super) fn findings(work: &wire::Work, hub_id: u32, hub_name: &str) -> Vec<wire::Finding> {
    let is_held = |it: &&wire::WaitingWork| it.hub_id == hub_id && it.held_on_mismatch > 0;
    let mut rows = Vec::from_iter(work.waiting.iter().filter(is_held));
    rows.sort_by_key(|it| (Reverse(it.held_on_mismatch), &it.name));
    let (entities, others): (Vec<_>, Vec<_>) = rows
        .into_iter()
        .partition(|it| it.kind == WorkKind::Entity as u32);
    let found = [
        of_others(&others, hub_name),
        of_entities(&entities, hub_name),
    ];
    found.into_iter().flatten().collect()
}

fn of_others(rows: &[&wire::WaitingWork], hub_name: &str) -> Option<wire::Finding> {
    let why = why(&rows.first()?.held_on_mismatch_instance, hub_name);
    let what = phrase!(
        "task hub {hub} is holding {items}, because the deployed code cannot run {names}",
        hub = Phrase::name(hub_name),
        items = count(rows),
        names = names(rows),
    );
    let advice = phrase!(
        "roll back the deployment or start a worker with matching code; {why} explains one of them",
        why
    );
    Some(warning(hub_name, FindingKind::WorkHeld, what, advice))
}

fn of_entities(rows: &[&wire::WaitingWork], hub_name: &str) -> Option<wire::Finding> {
    let (id, hub) = (
        &rows.first()?.held_on_mismatch_instance,
        Phrase::name(hub_name),
    );
    let what = phrase!(
        "task hub {hub} is holding {items}, which blocks entities named {names}",
        hub,
        items = count(rows),
        names = names(rows),
    );
    let advice = phrase!(
        "`longhaul entity why {id} --hub {hub}` explains one of them; usually its state has \
         reached the payload limit, or the deployed code cannot run it",
        id = Phrase::name(id),
        hub
    );
    Some(warning(hub_name, FindingKind::WorkHeld, what, advice))
}

fn count(rows: &[&wire::WaitingWork]) -> Phrase {
    items(rows.iter().map(|it| it.held_on_mismatch).sum())
}

fn names(rows: &[&wire::WaitingWork]) -> Phrase {
    let names = rows.iter().take(NAMES_MAX);
    let names = names.map(|it| Phrase::names([&it.name].into_iter().chain(&it.version), " "));
    let others = (rows.len() > NAMES_MAX).then(|| Phrase::from("others"));
    Phrase::list(names.chain(others))
}
