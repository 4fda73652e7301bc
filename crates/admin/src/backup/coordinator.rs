//! Takes a backup: asks the leader of every partition to pin a view of its state, and then reads the rows of these
//! views.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use longhaul_backup::consistency;
use longhaul_backup::manifest::{Exchanged, PartitionCopy};
use longhaul_cluster::catalog::Catalog;
use longhaul_node::backup::hubs;
use longhaul_node::data_dir::hex;
use longhaul_node::formats::Formats;
use longhaul_partition::Randomness;
use longhaul_proto::admin::v1 as wire;
use longhaul_replication::NodeId;
use longhaul_types::PartitionId;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use wire::backup_part::Part;
use wire::node_answer::Kind as NodeResponse;
use wire::node_request::Kind as Request;
use xxhash_rust::xxh3::Xxh3;

use super::super::cluster_source::{Cluster, Leaders};
use super::super::nodes::{NodeFailure, Nodes};
use super::{LastBackup, splits};

/// How long one attempt holds back messages between partitions, at most.
const HOLD: Duration = Duration::from_secs(5);
/// How long a leader may take to pin a view of its state; it writes a checkpoint first.
const PIN_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a node may take for any other request.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of attempts to take copies that are consistent with each other.
const ATTEMPTS: usize = 10;
/// Pause between two attempts, so that leaders can be elected.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(500);
/// How often nodes are told that the backup continues. They release their views after 60 s without a request.
const KEEP_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of parts that wait to be sent.
const PARTS_WAITING: usize = 4;

/// The stream of the parts of a backup.
pub(crate) type PartStream = ReceiverStream<Result<wire::BackupPart, Status>>;

/// Takes backups. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Coordinator {
    pub(crate) cluster: Arc<dyn Cluster>,
    pub(crate) leaders: Leaders,
    pub(crate) nodes: Nodes,
    pub(crate) randomness: Arc<dyn Randomness>,
    /// Returns the present time in milliseconds since 1970.
    pub(crate) clock_ms: Arc<dyn Fn() -> u64 + Send + Sync>,
    pub(crate) last_backup: Arc<LastBackup>,
}

/// The views that leaders have pinned for a backup. Dropping it asks the nodes to release them.
struct PinnedViews {
    backup: u64,
    nodes: Nodes,
    /// The nodes that were asked.
    members: Vec<NodeId>,
    /// For each partition, in order: the node with the view, and the description of the view.
    copies: Vec<(NodeId, wire::PartitionCopy)>,
}

impl Coordinator {
    /// Starts a backup. It continues for as long as the returned stream is read, and ends when the stream is dropped.
    pub(crate) fn take(self) -> PartStream {
        let (sender, receiver) = mpsc::channel(PARTS_WAITING);
        tokio::spawn(async move {
            let parts = sender.clone();
            let taken = async {
                tokio::select! {
                    taken = self.send_all(&parts) => taken,
                    // The client has closed the stream.
                    () = parts.closed() => Ok(()),
                }
            };
            if let Err(status) = taken.await {
                tracing::warn!(error = status.message(), "backup failed");
                // Fails if the client has closed the stream.
                drop(sender.send(Err(status)).await);
            }
        });
        ReceiverStream::new(receiver)
    }

    async fn send_all(
        &self,
        parts: &mpsc::Sender<Result<wire::BackupPart, Status>>,
    ) -> Result<(), Status> {
        let before = self.catalog().await?;
        let views = self.pin_all().await?;
        let keeping = tokio::spawn(renew_pins(
            views.nodes.clone(),
            views.backup,
            views.holders(),
        ));
        let _keeping = AbortOnDropHandle::new(keeping);
        let after = self.catalog().await?;
        let begin = self.begin(&views, &before, &after);
        let taken_at_ms = begin.taken_at_ms;
        send(parts, Part::Begin(begin)).await?;
        for (node, copy) in &views.copies {
            let end = send_rows(&views, *node, copy.id, parts).await?;
            send(parts, Part::PartitionEnd(end)).await?;
        }
        send(parts, Part::End(wire::BackupEnd {})).await?;
        self.last_backup.note(taken_at_ms);
        tracing::info!(partitions = views.copies.len(), "backup completed");
        Ok(())
    }

    async fn catalog(&self) -> Result<Arc<Catalog>, Status> {
        let read = self.cluster.read().await;
        read.map_err(|error| Status::unavailable(error.to_string()))
    }

    fn begin(&self, views: &PinnedViews, before: &Catalog, after: &Catalog) -> wire::BackupBegin {
        let spec = &after.spec;
        wire::BackupBegin {
            cluster_id: hex(&spec.cluster_id),
            partition_count: views.copies.len() as u32,
            replicas: spec.replicas.into(),
            taken_at_ms: (self.clock_ms)(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            rows_format: Formats::at(after.level()).rows,
            partitions: views.copies.iter().map(|(_, copy)| copy.clone()).collect(),
            hubs: Some(hubs::between(&before.hubs, &after.hubs)),
            keys_and_settings: Some(longhaul_cluster::encode_commands(
                &after.keys_and_settings(),
            )),
        }
    }

    /// Has the leaders pin views that are consistent with each other.
    async fn pin_all(&self) -> Result<PinnedViews, Status> {
        let mut reason = String::new();
        for attempt in 0..ATTEMPTS {
            if attempt > 0 {
                tokio::time::sleep(ATTEMPT_PAUSE).await;
            }
            match self.attempt(&*self.catalog().await?).await {
                Ok(views) => match consistency::inconsistency(&views.numbers()) {
                    None => return Ok(views),
                    Some(inconsistent) => reason = inconsistent.to_string(),
                },
                Err(failure) => reason = failure,
            }
            tracing::debug!(
                attempt,
                reason,
                "the copies for a backup are not consistent; taking them again"
            );
        }
        Err(Status::unavailable(format!(
            "could not take consistent copies of the partitions: {reason}; try again"
        )))
    }

    async fn attempt(&self, catalog: &Catalog) -> Result<PinnedViews, String> {
        let members: Vec<NodeId> = catalog.members.present().map(|(node, _)| node).collect();
        let mut views = PinnedViews {
            backup: self.fresh(),
            nodes: self.nodes.clone(),
            members: members.clone(),
            copies: Vec::new(),
        };
        self.hold(&members, HOLD).await;
        let pinned = self.pin_each(views.backup, catalog).await;
        self.hold(&members, Duration::ZERO).await;
        views.copies = pinned?;
        Ok(views)
    }

    /// Pins a view of each partition. That includes the child of a split in progress, if its parent has made the split by then.
    async fn pin_each(
        &self,
        backup: u64,
        catalog: &Catalog,
    ) -> Result<Vec<(NodeId, wire::PartitionCopy)>, String> {
        let leaders = (self.leaders)();
        let pin = |partition: PartitionId| {
            let known = leaders.get(&partition).copied().flatten();
            let voters = catalog.plans[usize::from(partition.0)]
                .voters
                .iter()
                .copied();
            self.pin(backup, partition, known.into_iter().chain(voters).collect())
        };
        let mut map = catalog.map.clone();
        let mut copies = try_join_all(map.all().map(pin)).await?;
        if let Some((split, next)) = catalog.split().zip(catalog.next_map())
            && splits::knows(&copies[usize::from(split.parent.0)].1, &next)
        {
            copies.push(pin(split.child).await?);
            map = next;
        }
        splits::align(
            &mut Vec::from_iter(copies.iter_mut().map(|(_, copy)| copy)),
            &map,
        )?;
        Ok(copies)
    }

    /// Asks all nodes to hold back messages between partitions for `time`; zero ends the hold. Nodes that do not
    /// respond are ignored, because the copies are checked for consistency afterwards.
    async fn hold(&self, members: &[NodeId], time: Duration) {
        let hold = wire::HoldRequest {
            milliseconds: super::super::view::milliseconds(time),
        };
        let asks = members.iter().map(|node| {
            let asked = self.nodes.ask(*node, Request::Hold(hold));
            tokio::time::timeout(ASK_TIMEOUT, asked)
        });
        join_all(asks).await;
    }

    /// Has the leader of a partition pin a view. Asks one candidate after the other, the known leader first.
    async fn pin(
        &self,
        backup: u64,
        partition: PartitionId,
        mut candidates: Vec<NodeId>,
    ) -> Result<(NodeId, wire::PartitionCopy), String> {
        let request = wire::PinRequest {
            backup,
            partition: partition.0.into(),
        };
        let (mut asked, mut reason) = (BTreeSet::new(), "it has no replicas".to_owned());
        candidates.reverse();
        while let Some(node) = candidates.pop() {
            if !asked.insert(node) {
                continue;
            }
            let pinned = self.nodes.ask(node, Request::Pin(request));
            match tokio::time::timeout(PIN_TIMEOUT, pinned).await {
                Ok(Ok(NodeResponse::Pinned(copy))) => return Ok((node, copy)),
                Ok(Ok(_)) => reason = format!("node {node} returned an unexpected response"),
                Ok(Err(failure)) => {
                    reason = failure.to_string();
                    if let NodeFailure::NotLeader { leader, .. } = failure {
                        candidates.extend(leader);
                    }
                }
                Err(_) => reason = format!("node {node} does not respond"),
            }
        }
        Err(format!("partition {partition}: {reason}"))
    }

    pub(crate) fn fresh(&self) -> u64 {
        let mut bytes = [0; 8];
        self.randomness.fill(&mut bytes);
        u64::from_be_bytes(bytes)
    }
}

impl PinnedViews {
    fn holders(&self) -> BTreeSet<NodeId> {
        self.copies.iter().map(|(node, _)| *node).collect()
    }

    fn numbers(&self) -> Vec<PartitionCopy> {
        self.copies.iter().map(|(_, copy)| numbers(copy)).collect()
    }
}

impl Drop for PinnedViews {
    fn drop(&mut self) {
        let (nodes, backup) = (self.nodes.clone(), self.backup);
        let members = std::mem::take(&mut self.members);
        tokio::spawn(async move {
            let release = wire::ReleaseRequest { backup };
            let releases = members.into_iter().map(|node| {
                let asked = nodes.ask(node, Request::Release(release));
                tokio::time::timeout(ASK_TIMEOUT, asked)
            });
            // Nodes that this request does not reach release their views after a minute.
            join_all(releases).await;
        });
    }
}

fn numbers(copy: &wire::PartitionCopy) -> PartitionCopy {
    let exchanged: BTreeMap<u32, Exchanged> = copy
        .exchanged
        .iter()
        .map(|it| {
            let exchanged = Exchanged {
                partition: it.partition,
                sent: it.sent,
                acknowledged: it.acknowledged,
                received: it.received,
            };
            (it.partition, exchanged)
        })
        .collect();
    PartitionCopy {
        id: copy.id,
        term: copy.term,
        index: copy.index,
        exchanged: exchanged.into_values().collect(),
    }
}

/// Tells nodes every [`KEEP_INTERVAL`] that a backup continues. Never returns.
async fn renew_pins(nodes: Nodes, backup: u64, holders: BTreeSet<NodeId>) {
    loop {
        tokio::time::sleep(KEEP_INTERVAL).await;
        let keeps = holders.iter().map(|node| {
            let asked = nodes.ask(*node, Request::Keep(wire::KeepRequest { backup }));
            tokio::time::timeout(ASK_TIMEOUT, asked)
        });
        // If a node has lost its views, reading them fails.
        join_all(keeps).await;
    }
}

async fn send_rows(
    views: &PinnedViews,
    node: NodeId,
    partition: u32,
    parts: &mpsc::Sender<Result<wire::BackupPart, Status>>,
) -> Result<wire::PartitionEnd, Status> {
    let mut end = wire::PartitionEnd {
        id: partition,
        ..wire::PartitionEnd::default()
    };
    let (mut hasher, mut after) = (Xxh3::new(), bytes::Bytes::new());
    loop {
        let read = Request::Read(wire::ReadRequest {
            backup: views.backup,
            partition,
            after,
        });
        let response = views.nodes.ask(node, read).await;
        let response = response.map_err(|failure| {
            Status::unavailable(format!(
                "the copy of partition {partition} is lost: {failure}; try again"
            ))
        })?;
        let NodeResponse::Rows(read) = response else {
            return Err(Status::internal(
                "unexpected response to a request for rows",
            ));
        };
        if read.count == 0 {
            end.checksum = hasher.digest();
            return Ok(end);
        }
        end.rows += read.count;
        end.bytes += read.rows.len() as u64;
        hasher.update(&read.rows);
        after = read.last;
        send(parts, Part::Rows(read.rows)).await?;
    }
}

async fn send(
    parts: &mpsc::Sender<Result<wire::BackupPart, Status>>,
    part: Part,
) -> Result<(), Status> {
    let sent = parts.send(Ok(wire::BackupPart { part: Some(part) })).await;
    sent.map_err(|_| Status::cancelled("the client has closed the stream of the backup"))
}
