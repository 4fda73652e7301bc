//! Reports work that is held because the deployed code cannot run it.

use std::cmp::Reverse;

use longhaul_http_types::{Phrase, phrase};
use longhaul_proto::admin::v1 as wire;
use longhaul_types::WorkKind;

use super::{items, warning, why};

/// Maximum number of names in the finding.
const NAMES_MAX: usize = 3;

/// Returns one finding for all held work of a task hub, because a single deployment can affect many names.
pub(super) fn finding(work: &wire::Work, hub_id: u32, hub_name: &str) -> Option<wire::Finding> {
    let is_held = |it: &&wire::WaitingWork| it.hub_id == hub_id && it.held_on_mismatch > 0;
    let mut rows = Vec::from_iter(work.waiting.iter().filter(is_held));
    rows.sort_by_key(|it| (Reverse(it.held_on_mismatch), &it.name));
    let (largest, hub) = (rows.first()?, Phrase::name(hub_name));
    let names = rows.iter().take(NAMES_MAX);
    let names = names.map(|it| Phrase::names([&it.name].into_iter().chain(&it.version), " "));
    let others = (rows.len() > NAMES_MAX).then(|| Phrase::from("others"));
    let what = phrase!(
        "task hub {hub} is holding {items}, because the deployed code cannot run {names}",
        hub,
        items = items(rows.iter().map(|it| it.held_on_mismatch).sum()),
        names = Phrase::list(names.chain(others)),
    );
    let id = &largest.held_on_mismatch_instance;
    let why = match largest.kind == WorkKind::Entity as u32 {
        true => phrase!(
            "`longhaul entity why {id} --hub {hub}`",
            id = Phrase::name(id),
            hub
        ),
        false => why(id, hub_name),
    };
    let advice = phrase!(
        "roll back the deployment or start a worker with matching code; {why} shows the error for one of them",
        why
    );
    Some(warning(hub_name, "work-held", what, advice))
}
