//! Settings of the previous release that no longer exist, and how to do without them.

use super::keys;

/// The path of each setting, and the advice for it.
const REMOVED: [(&str, &str); 4] = [
    (
        "node.shutdown_grace",
        "delete it, because workers keep their activities while a node restarts",
    ),
    (
        "work_items.closed_stream_grace",
        "delete it, because a worker that shuts down keeps its activities while it stays connected",
    ),
    (
        "work_items.activity_lease_max",
        "delete it, and limit activities with `longhaul queue set NAME --timeout DURATION`",
    ),
    (
        "work_items.orchestration_lease_max",
        "delete it, because other workers take over a slow turn after work_items.orchestration_patience",
    ),
];

/// Returns the end of the error for a removed setting, which `name` is the path or the environment variable of.
pub(super) fn advice(name: &str) -> Option<String> {
    let mut removed = REMOVED.into_iter();
    let (_, advice) = removed.find(|(path, _)| *path == name || keys::variable(path) == name)?;
    Some(format!("{name} was removed in release 0.6; {advice}"))
}
