//! The status of the continuous backup, as the HTTP API and the command line show it.

use longhaul_api::{BackupStatus, SealState};
use longhaul_proto::admin::v1 as wire;

use crate::in_bucket::Millis;

/// Converts the answer of the Admin service.
#[must_use]
pub fn shown_status(status: wire::BackupStatus) -> BackupStatus {
    let time = |millis| Millis::unless_zero(millis).map(Into::into);
    let text = |text: String| (!text.is_empty()).then_some(text);
    BackupStatus {
        seal: match status.seal() {
            wire::SealState::Open => SealState::Open,
            wire::SealState::Draining => SealState::Draining,
            wire::SealState::Sealed => SealState::Sealed,
            wire::SealState::Superseded => SealState::Superseded,
        },
        url: text(status.url),
        safe_until: time(status.safe_ms),
        // Rounded up, because it is shown in whole seconds.
        restorable_from: time(status.restorable_from_ms.next_multiple_of(1_000)),
        stored_bytes: (status.stored_bytes > 0).then_some(status.stored_bytes),
        held_log_bytes: status.held_log_bytes,
        error: text(status.error),
    }
}
