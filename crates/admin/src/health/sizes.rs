//! Finds partitions that stay above `cluster.split_size`, because a split would not make them smaller.

use longhaul_cluster::controller::{Size, UsualDensity};
use longhaul_http_types::phrase;
use longhaul_node::findings::{FindingKind, finding};
use longhaul_proto::admin::v1 as wire;
use wire::Severity;

/// Returns a finding for each partition above `split_bytes` that the controller does not split for that reason.
pub(crate) fn oversized(cluster: &wire::Cluster, split_bytes: u64) -> Vec<wire::Finding> {
    let partitions = &cluster.partitions;
    // Without the sizes of all partitions, any large one would seem to stand out.
    let is_unsettled = |it: &wire::Partition| it.leader.is_none() || it.splitting_into.is_some();
    if cluster.maybe_old || partitions.iter().any(is_unsettled) {
        return Vec::new();
    }
    let usual = UsualDensity::of(partitions.iter().map(size));
    partitions
        .iter()
        .filter(|it| it.bytes > split_bytes && !usual.split_helps(size(it)))
        .map(|partition| {
            let what = phrase!(
                "partition {id} has {mebibytes} MiB, more than cluster.split_size, but is not split: it has far more than its share, \
                 probably in one instance or entity, which no split can divide",
                id = partition.id,
                mebibytes = partition.bytes >> 20,
            );
            let advice = "look for an entity with many waiting operations (`longhaul entity list --transient`, which needs \
                          the read permission) or an instance with many events, and spread that work over several IDs; \
                          or raise cluster.split_size";
            finding(Severity::Note, FindingKind::PartitionOversized, what, advice)
        })
        .collect()
}

fn size(partition: &wire::Partition) -> Size {
    let bits = partition.range.and_then(|it| u8::try_from(it.bits).ok());
    Size {
        bits: bits.unwrap_or(0),
        bytes: partition.bytes,
    }
}
