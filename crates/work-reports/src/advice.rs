//! Advice for work that workers have registered, but only in other versions.

use longhaul_http_types::{Phrase, phrase};
use longhaul_proto::admin::v1::{WaitingWork, WorkerStream};
use longhaul_types::WorkKind;

use crate::streams;

/// Returns the advice for work whose version no worker accepts.
#[must_use]
pub fn version_advice((name, version): (&str, Option<&str>)) -> Phrase {
    let name = Phrase::name(name);
    match version.filter(|it| !it.is_empty()).map(Phrase::name) {
        Some(version) => phrase!(
            "run a worker that has {name} in version {version} until its instances have finished",
            name,
            version
        ),
        None => phrase!(
            "run a worker that accepts {name} without a version, and give new instances a version",
            name
        ),
    }
}

/// Returns the advice for waiting work if only its version keeps the connected workers from accepting it.
pub fn for_other_version<'a>(
    waiting: &WaitingWork,
    workers: impl IntoIterator<Item = &'a WorkerStream>,
) -> Option<Phrase> {
    let kind = *WorkKind::ALL.get(waiting.kind as usize)?;
    let (name, version) = (waiting.name.as_str(), waiting.version.as_deref());
    let mut has_name = false;
    let workers = workers.into_iter();
    for worker in workers.filter(|it| it.hub_id == waiting.hub_id && !it.draining) {
        if streams::accepts(worker, kind, name, version) {
            return None;
        }
        has_name |= streams::has_name(worker, kind, name);
    }
    has_name.then(|| version_advice((name, version)))
}
