//! Decides from its StatefulSet whether a pod that stops will return.
//!
//! | the StatefulSet | the pod |
//! |---|---|
//! | is being deleted, and its claims with it | does not return, and its data will be lost |
//! | is being deleted, and its claims stay | returns with a new StatefulSet |
//! | does not exist | is treated like one whose claims stay, because nothing says that they are deleted |
//! | has zero replicas | returns with its data, because all pods stop |
//! | no longer includes the pod's number | does not return |
//! | includes it | returns: it is restarted, moved or updated |

use serde::Deserialize;

/// The finalizer of an object that is deleted after its dependents. Without it, the object is gone at once, and with the
/// finalizer `orphan` its pods stay.
const DELETED_WITH_PODS: &str = "foregroundDeletion";
/// The retention policy of claims that are deleted.
const CLAIMS_DELETED: &str = "Delete";

/// The parts of a StatefulSet on which the decision depends.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct StatefulSet {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Metadata {
    deletion_timestamp: Option<String>,
    finalizers: Vec<String>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Spec {
    /// One if it is missing.
    replicas: Option<u32>,
    ordinals: Ordinals,
    persistent_volume_claim_retention_policy: Retention,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Ordinals {
    start: u32,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Retention {
    when_deleted: Option<String>,
}

/// Whether a pod that stops will return, and why.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PodOutlook {
    /// It returns with its data.
    Returns(String),
    /// It does not return. Other pods of the StatefulSet do, except for those of [`StatefulSet::removes`].
    ScaledDown(String),
    /// No pod of the StatefulSet returns, and their data will be lost.
    Deleted(String),
}

impl StatefulSet {
    /// Returns whether the StatefulSet no longer includes the pod with this number. Only for one that is not deleted.
    pub(super) fn removes(&self, number: u32) -> bool {
        let start = self.spec.ordinals.start;
        let replicas = self.spec.replicas.unwrap_or(1);
        number < start || number - start >= replicas
    }
}

/// Returns what happens to the pod with this number after it has stopped. `set` is `None` if the StatefulSet does not
/// exist.
pub(super) fn outlook(set: Option<&StatefulSet>, number: u32) -> PodOutlook {
    let Some(set) = set else {
        return PodOutlook::Returns(
            "the StatefulSet is deleted, and its claims may be kept".to_owned(),
        );
    };
    let finalizers = &set.metadata.finalizers;
    if set.metadata.deletion_timestamp.is_some()
        && finalizers.iter().any(|it| it == DELETED_WITH_PODS)
    {
        let policy = &set.spec.persistent_volume_claim_retention_policy;
        return match policy.when_deleted.as_deref() {
            Some(CLAIMS_DELETED) => {
                PodOutlook::Deleted("the StatefulSet is being deleted with its claims".to_owned())
            }
            _ => PodOutlook::Returns(
                "the StatefulSet is being deleted, but its claims are kept".to_owned(),
            ),
        };
    }
    match set.spec.replicas {
        Some(0) => PodOutlook::Returns("the StatefulSet is scaled to zero".to_owned()),
        _ if set.removes(number) => {
            let replicas = set.spec.replicas.unwrap_or(1);
            PodOutlook::ScaledDown(format!("the StatefulSet is scaled to {replicas}"))
        }
        _ => PodOutlook::Returns("the StatefulSet keeps this pod".to_owned()),
    }
}

/// Returns the number of a pod, which follows the name of its StatefulSet.
pub(super) fn number_of(pod: &str, set: &str) -> Option<u32> {
    let number = pod.strip_prefix(set)?.strip_prefix('-')?;
    let is_number = number.bytes().all(|byte| byte.is_ascii_digit());
    number.parse().ok().filter(|_| is_number)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns `returns`, `scaled down` or `deleted`.
    fn outlook_in(set: Value, number: u32) -> &'static str {
        let set: StatefulSet = serde_json::from_value(set).expect("valid");
        match outlook(Some(&set), number) {
            PodOutlook::Returns(_) => "returns",
            PodOutlook::ScaledDown(_) => "scaled down",
            PodOutlook::Deleted(_) => "deleted",
        }
    }

    #[test]
    fn a_pod_leaves_if_its_number_is_out_of_range() {
        for (replicas, start, number, expected) in [
            (json!(3), 0, 0, "returns"),
            (json!(3), 0, 2, "returns"),
            (json!(3), 0, 3, "scaled down"),
            (json!(3), 0, 4, "scaled down"),
            (json!(3), 5, 7, "returns"),
            (json!(3), 5, 8, "scaled down"),
            (json!(3), 5, 4, "scaled down"),
            (json!(1), 0, 1, "scaled down"),
            (json!(null), 0, 0, "returns"),
            (json!(null), 0, 1, "scaled down"),
            (json!(0), 0, 0, "returns"),
            (json!(0), 0, 4, "returns"),
        ] {
            let spec = json!({ "replicas": replicas, "ordinals": { "start": start } });
            let set = json!({ "spec": spec });
            let case = format!("number {number} of {set}");
            assert_eq!(outlook_in(set, number), expected, "{case}");
        }
    }

    #[test]
    fn a_deleted_set_takes_its_data_with_it_only_if_it_deletes_its_claims() {
        for (finalizer, when_deleted, number, expected) in [
            ("foregroundDeletion", json!("Delete"), 0, "deleted"),
            ("foregroundDeletion", json!("Delete"), 4, "deleted"),
            ("foregroundDeletion", json!("Retain"), 0, "returns"),
            ("foregroundDeletion", json!("Retain"), 4, "returns"),
            ("foregroundDeletion", json!("Archive"), 0, "returns"),
            ("foregroundDeletion", json!(null), 0, "returns"),
            ("orphan", json!("Delete"), 0, "returns"),
        ] {
            let retention = json!({ "whenDeleted": when_deleted, "whenScaled": "Retain" });
            let set = json!({
                "metadata": { "deletionTimestamp": "2026-12-24T08:00:00Z", "finalizers": [finalizer] },
                "spec": { "replicas": 3, "persistentVolumeClaimRetentionPolicy": retention },
            });
            let case = format!("number {number} of {set}");
            assert_eq!(outlook_in(set, number), expected, "{case}");
        }
        assert!(matches!(outlook(None, 0), PodOutlook::Returns(_)));
    }

    #[test]
    fn the_number_is_the_end_of_the_name() {
        for (pod, set, number) in [
            ("longhaul-0", "longhaul", Some(0)),
            ("longhaul-12", "longhaul", Some(12)),
            ("a-longhaul-3", "a-longhaul", Some(3)),
            ("longhaul-peers-0", "longhaul", None),
            ("longhaul", "longhaul", None),
            ("longhaul-", "longhaul", None),
            ("longhaul-+1", "longhaul", None),
            ("other-1", "longhaul", None),
        ] {
            assert_eq!(number_of(pod, set), number, "{pod} of {set}");
        }
    }
}
