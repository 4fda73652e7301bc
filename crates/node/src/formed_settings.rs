//! Compares the settings that are fixed when a cluster is formed with those that the configuration asks for.

use longhaul_cluster::catalog::ClusterSpec;
use longhaul_config::{Loaded, Origin};
use longhaul_http_types::{Phrase, phrase};
use longhaul_proto::admin::v1::{Finding, Severity};

use crate::findings::{FindingKind, finding};

/// Returns a finding if another number of replicas is configured than the cluster has, and logs it. Defaults do not count.
///
/// # Errors
/// Another number of partitions is configured.
pub fn check(loaded: &Loaded, spec: &ClusterSpec) -> anyhow::Result<Option<Finding>> {
    let source_of = |key| match loaded.origin(key) {
        Origin::Default => None,
        origin => Some(format!("{key} ({origin})")),
    };
    let (formed, asked) = (spec.partitions.get(), loaded.config.cluster.partitions);
    if let Some(by) = source_of("cluster.partitions").filter(|_| u32::from(formed) != asked) {
        anyhow::bail!(
            "the cluster was formed with {formed} partitions, but {by} asks for {asked}; drop the setting, \
             or choose another data directory with --data. `longhaul partition split` and `longhaul restore --partitions {asked}` change the number"
        );
    }
    let (formed, asked) = (spec.replicas, loaded.config.cluster.replicas);
    let Some(by) = source_of("cluster.replicas").filter(|_| u32::from(formed) != asked) else {
        return Ok(None);
    };
    let what = phrase!(
        "{by} is {asked}, which is ignored: the cluster was formed with {formed}, and that never changes",
        by = Phrase::quote(by),
        asked,
        formed,
    );
    tracing::warn!("{}", what.plain());
    let advice = phrase!("set it to {formed}, or remove it", formed);
    Ok(Some(finding(
        Severity::Note,
        FindingKind::SettingIgnored,
        what,
        advice,
    )))
}
