//! The status of the continuous backup, as the HTTP API and the command line show it.

use longhaul_http_types::{BackupStatus, SealState};
use longhaul_proto::admin::v1 as wire;

use crate::in_bucket::Millis;

/// Converts the response of the Admin service.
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
        read_back_at: time(status.read_back_ms),
        oldest_base_at: time(status.oldest_base_ms),
        restorable_from: time(round_start_up(status.restorable_from_ms, status.safe_ms)),
        stored_bytes: (status.stored_bytes > 0).then_some(status.stored_bytes),
        held_log_bytes: status.held_log_bytes,
        error: text(status.error),
    }
}

/// Rounds the start of a range up to a whole second, in which it is shown, unless the range would then not start before its end.
fn round_start_up(start_ms: u64, end_ms: u64) -> u64 {
    let rounded = start_ms.next_multiple_of(1_000);
    if rounded < end_ms { rounded } else { start_ms }
}

#[cfg(test)]
mod tests {
    use super::round_start_up;

    #[test]
    fn the_rounded_start_stays_in_the_range() {
        assert_eq!(round_start_up(6_200, 9_000), 7_000);
        assert_eq!(round_start_up(6_200, 7_000), 6_200);
        assert_eq!(round_start_up(6_200, 6_993), 6_200);
    }
}
