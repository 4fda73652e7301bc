//! Problems that only this node sees, for the health of the cluster.

use longhaul_proto::admin::v1 as wire;
use wire::Severity;

/// Creates a finding that is about no task hub.
pub fn finding(
    severity: Severity,
    kind: &str,
    what: String,
    advice: impl Into<String>,
) -> wire::Finding {
    wire::Finding {
        severity: severity.into(),
        kind: kind.to_owned(),
        what,
        advice: advice.into(),
        hub: String::new(),
    }
}
