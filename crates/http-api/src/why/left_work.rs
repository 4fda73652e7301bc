//! Explains the work that a finished instance has left: its activities, and its open sub-orchestrations.

use longhaul_engine::InstanceKey;
use longhaul_http_types::{Phrase, Reason, ReasonKind, Why, phrase};
use longhaul_types::InstanceId;
use longhaul_work_reports::format;

use super::reason;
use crate::state::ApiState;

/// Maximum number of sub-orchestrations that are named.
const NAMED_MAX: usize = 3;

/// The work that has outlived an instance.
struct LeftWork {
    activities: u64,
    children: u64,
    /// Some of those children.
    named: Vec<InstanceId>,
}

/// Adds the work that an instance has left to its explanation. Without it the explanation is only less complete, so errors are ignored.
pub(super) async fn add(why: &mut Why, api: &ApiState, hub: &str, key: &InstanceKey) {
    let view = api.look_up(key).await.ok().flatten();
    let Some(ties) = view.filter(|it| it.has_left_work()).and_then(|it| it.ties) else {
        return;
    };
    let mut named = Vec::new();
    if ties.open_children > 0
        && let Ok(children) = api.router().client(key).children(key).await
    {
        let open = children.own.into_iter().filter(|(_, it)| it.is_open);
        named.extend(open.map(|(id, _)| id).take(NAMED_MAX));
    }
    let work = LeftWork {
        activities: ties.activities,
        children: ties.open_children,
        named,
    };
    let explained = work.explain(hub, &key.id);
    why.summary_parts = Phrase::join([&why.summary_parts, &explained.text_parts], " ");
    why.summary = why.summary_parts.plain();
    why.reasons.push(explained);
}

impl LeftWork {
    fn explain(&self, hub: &str, id: &InstanceId) -> Reason {
        let mut sentences = Vec::new();
        if self.activities > 0 {
            let activities = format::count(self.activities, "activity is", "activities are");
            sentences.push(phrase!("{activities} still queued or running.", activities));
        }
        if self.children > 0 {
            let children = format::count(
                self.children,
                "sub-orchestration still has",
                "sub-orchestrations still have",
            );
            let named = Phrase::names(&self.named, ", ");
            sentences.push(match self.named.len() as u64 {
                0 => phrase!("{children} work.", children),
                count if count < self.children => {
                    phrase!("{children} work, including {named}.", children, named)
                }
                _ => phrase!("{children} work: {named}.", children, named),
            });
        }
        let advice = phrase!(
            "to stop this work, run `longhaul instance terminate {id} --hub {hub}`",
            id = Phrase::name(id),
            hub = Phrase::name(hub)
        );
        reason(ReasonKind::Ended, Phrase::join(&sentences, " ")).with_advice(advice)
    }
}
