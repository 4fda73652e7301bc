//! Explains why no worker takes waiting work, by the dispatcher's own rule.

use longhaul_dispatch::Blocked;
use longhaul_proto::admin::v1 as wire;
use longhaul_types::WorkKind;
use longhaul_work_reports::streams;

use super::accepts;

/// Returns the most significant reason if all workers that accept the work are blocked. Reasons that only the leader of an item knows
/// are left to `instance why`.
pub(super) fn reason(work: &wire::Work, row: &wire::WaitingWork) -> Option<Blocked> {
    let kind = *WorkKind::ALL.get(row.kind as usize)?;
    let workers = work.streams.iter();
    let workers = workers.filter(|it| it.hub_id == row.hub_id && accepts(it, row));
    let reasons = workers.map(|worker| {
        let capacity = streams::capacity(work, worker, kind);
        capacity.check_connection().and(capacity.free_slots()).err()
    });
    // `None` is the smallest value, so one free worker gives no reason.
    reasons.min()?
}

/// Returns the reason as a clause that continues a finding.
pub(super) fn clause(reason: Blocked) -> &'static str {
    match reason {
        Blocked::CredentialExpired => "; the credential of a worker that accepts it has expired",
        Blocked::Unresponsive => "; a worker that accepts it does not respond to pings",
        Blocked::Stalled => "; a worker that accepts it has stopped completing its turns",
        Blocked::Draining => "; a worker that accepts it is disconnecting",
        Blocked::NoFreeThread => "; the workers that accept it have no free thread",
        Blocked::NoFreeSlot => "; the workers that accept it have no free slot",
        Blocked::MemoryLimit
        | Blocked::CrashIsolation
        | Blocked::RecentlyAbandoned
        | Blocked::MissingExtension
        | Blocked::IncompatibleHistory
        | Blocked::FilterMismatch => "",
    }
}
