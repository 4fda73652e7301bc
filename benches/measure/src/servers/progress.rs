//! Reads the last applied log index of each partition from the metrics of nodes.

use std::collections::BTreeMap;

use anyhow::Context;
use longhaul_bench::servers::ScratchServer;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

const APPLIED: &str = "longhaul_partition_applied_index{";

/// The last applied log index of each partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Progress(BTreeMap<u32, u64>);

impl Progress {
    /// Returns, for each partition, the highest applied index of any of these nodes.
    pub(crate) async fn of(servers: &[ScratchServer]) -> anyhow::Result<Self> {
        let mut furthest = Self::default();
        for server in servers {
            let page = metrics(server.dashboard_port()).await?;
            furthest.reach(&Self::parse(&page));
        }
        Ok(furthest)
    }

    fn parse(page: &str) -> Self {
        let partitions = page.lines().filter_map(|line| {
            let (labels, value) = line.strip_prefix(APPLIED)?.split_once("} ")?;
            let partition = labels.strip_prefix("partition=\"")?.strip_suffix('"')?;
            Some((partition.parse().ok()?, value.trim().parse().ok()?))
        });
        Self(partitions.collect())
    }

    fn reach(&mut self, other: &Self) {
        for (partition, index) in &other.0 {
            let furthest = self.0.entry(*partition).or_default();
            *furthest = (*furthest).max(*index);
        }
    }

    /// Returns the sum of the indexes of all partitions.
    pub(crate) fn entries(&self) -> u64 {
        self.0.values().sum()
    }

    /// Keeps only the partitions in which `other` has a lower index.
    pub(crate) fn retain_missing(&mut self, other: &Self) {
        self.0.retain(|partition, index| {
            let reached = other.0.get(partition);
            reached.is_none_or(|reached| *reached < *index)
        });
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Returns the page with the metrics of a node.
pub(crate) async fn metrics(port: u16) -> anyhow::Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
    stream
        .write_all(b"GET /metrics HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")
        .await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    let (_, page) = response
        .split_once("\r\n\r\n")
        .context("the response with the metrics is not valid HTTP")?;
    Ok(page.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn progress(of: &[(u32, u64)]) -> Progress {
        Progress(of.iter().copied().collect())
    }

    #[test]
    fn indexes_are_read_from_metrics() {
        let page = "# TYPE longhaul_partition_applied_index gauge\n\
            longhaul_partition_applied_index{partition=\"0\"} 12\n\
            longhaul_partition_applied_index{partition=\"11\"} 0\n\
            longhaul_partition_leader{partition=\"0\"} 1\n";
        let parsed = Progress::parse(page);
        assert_eq!(parsed, progress(&[(0, 12), (11, 0)]));
        assert_eq!(parsed.entries(), 12);
    }

    #[test]
    fn a_node_has_caught_up_when_nothing_is_missing() {
        let mut goal = progress(&[(0, 5), (1, 9)]);
        goal.reach(&progress(&[(0, 7), (1, 3)]));
        assert_eq!(goal, progress(&[(0, 7), (1, 9)]));
        goal.retain_missing(&progress(&[(0, 7), (1, 8)]));
        assert_eq!(goal, progress(&[(1, 9)]));
        goal.retain_missing(&progress(&[(0, 1), (1, 10)]));
        assert!(goal.is_empty());
    }
}
