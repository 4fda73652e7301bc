//! Sends and receives snapshots, for replicas that are too far behind for the log. Each snapshot has a link of its own.
//!
//! Nothing is installed before the last chunk has arrived and the counts agree. A transfer that ends earlier must start
//! again from the beginning.
//!
//! The node of a damaged replica opens the link itself, and asks any other replica for a snapshot: see [`crate::Replacement`].

use std::{io, sync::Arc, time::Duration};

use bytes::Bytes;
use longhaul_peer::{Broken, Class, Link, LinkReceiver, Links};
use longhaul_types::{Feature, FeatureLevel};
use longhaul_wal::{GroupId, GroupLog};
use tokio::{task, time};

use super::{super::peer::StateSnapshot, Network, RemoteConfig, Replicas, rate::Rate};
use crate::{
    codec::wire::{self, SnapshotPart},
    config::BlockingThread,
    machine::{SnapshotContent, SnapshotReader, Stage, StagedState, Staging},
    replacement::Replacement,
    types::{NodeId, SnapshotMeta, Vote},
};

/// A snapshot that is being sent.
pub(super) struct Sending<'a> {
    pub(super) rate: &'a Rate,
    pub(super) thread: BlockingThread,
    pub(super) group: GroupId,
    pub(super) to: NodeId,
    /// Applies to each chunk, and to the installation.
    pub(super) timeout: Duration,
}

impl Sending<'_> {
    /// Sends a snapshot. Returns the vote that its receiver has after the installation.
    ///
    /// # Errors
    /// The reason why the snapshot was not installed.
    pub(super) async fn send(
        &self,
        links: &dyn Links,
        vote: Vote,
        snapshot: StateSnapshot,
    ) -> Result<Vote, String> {
        let StateSnapshot { meta, snapshot } = snapshot;
        let SnapshotContent::Exported(chunks) = snapshot else {
            return Err("a checkpoint has no content that could be sent".to_owned());
        };
        let link = self.with_timeout(links.open(self.to, Class::Bulk)).await?;
        let link = link.map_err(|error| error.to_string())?;
        let Link {
            sender, receiver, ..
        } = link;
        let mut response = Box::pin(read_response(receiver));
        let begin = SnapshotPart::Begin {
            group: self.group,
            vote,
            meta,
        };
        let sending = self.send_parts(&sender, begin, chunks);
        tokio::select! {
            // A response before the end is a rejection.
            early = &mut response => return early,
            sent = sending => sent?,
        }
        self.with_timeout(response).await?
    }

    /// Sends a snapshot of this node's replica that includes the entry with index `purged`. Returns the replica's vote.
    async fn give(
        &self,
        replicas: &Replicas,
        node: NodeId,
        purged: Option<u64>,
        sender: &longhaul_peer::LinkSender,
    ) -> Result<Vote, String> {
        let raft = replicas.find(self.group, node)?.raft;
        let exported = self.with_timeout(raft.get_snapshot()).await?;
        let Some(StateSnapshot {
            meta,
            snapshot: SnapshotContent::Exported(chunks),
        }) = exported.map_err(|fatal| fatal.to_string())?
        else {
            return Err("it has no checkpoint yet".to_owned());
        };
        if chunks.is_damaged() {
            return Err("it is damaged too".to_owned());
        }
        if meta.last_log_id.map(|it| it.index()) < purged {
            return Err("its last checkpoint is too old".to_owned());
        }
        // Read after the snapshot, so that no entry in it has a later term.
        let vote = raft.with_raft_state(|state| *state.vote_ref()).await;
        let (group, vote) = (self.group, vote.map_err(|fatal| fatal.to_string())?);
        let begin = SnapshotPart::Begin { group, vote, meta };
        self.send_parts(sender, begin, chunks).await?;
        Ok(vote)
    }

    async fn send_parts(
        &self,
        sender: &longhaul_peer::LinkSender,
        begin: SnapshotPart,
        mut chunks: Box<dyn SnapshotReader>,
    ) -> Result<(), String> {
        let send = async |part| {
            let frame = wire::encode_snapshot_part(part);
            let sent = self.with_timeout(sender.send(frame)).await?;
            sent.map_err(|broken: Broken| broken.to_string())
        };
        send(begin).await?;
        let (mut count, mut bytes) = (0, 0);
        loop {
            let (rest, chunk) = blocking(self.thread, move || {
                let chunk = chunks.next_chunk();
                (chunks, chunk)
            })
            .await;
            let chunk = chunk.map_err(|error| format!("the state cannot be read: {error}"))?;
            let Some(chunk) = chunk else { break };
            chunks = rest;
            count += 1;
            bytes += chunk.len() as u64;
            self.rate.take(chunk.len()).await;
            send(SnapshotPart::Chunk(chunk)).await?;
        }
        send(SnapshotPart::End {
            chunks: count,
            bytes,
        })
        .await
    }

    async fn with_timeout<T>(&self, future: impl Future<Output = T>) -> Result<T, String> {
        let done = time::timeout(self.timeout, future).await;
        done.map_err(|_| format!("node {} takes too long to receive a snapshot", self.to))
    }
}

async fn read_response(mut receiver: LinkReceiver) -> Result<Vote, String> {
    match receiver.next().await {
        Ok(Some(frame)) => {
            wire::decode_snapshot_response(frame).map_err(|fault| fault.to_string())?
        }
        Ok(None) => Err("the other node has ended the link".to_owned()),
        Err(broken) => Err(broken.to_string()),
    }
}

/// Tells the sender that its snapshot is not installed, and why.
///
/// # Errors
/// Always fails, with `reason`.
pub(super) async fn reject(link: Link, config: &RemoteConfig, reason: &str) -> Result<(), String> {
    conclude(link, config, Err(reason.to_owned())).await
}

/// Receives a snapshot, installs it and responds to its sender. Or sends one, if the other node asks for that.
///
/// # Errors
/// The reason why the snapshot was not installed.
pub(super) async fn take(
    replicas: &Replicas,
    config: &RemoteConfig,
    rate: &Rate,
    node: NodeId,
    mut link: Link,
) -> Result<(), String> {
    let first = next_part(&mut link.receiver, config.snapshot_stall_timeout).await;
    let installed = match first {
        Ok(SnapshotPart::Wanted { group, purged }) => {
            let sending = Sending {
                rate,
                thread: config.snapshot_thread,
                group,
                to: link.peer,
                timeout: config.snapshot_stall_timeout,
            };
            let given = sending.give(replicas, node, purged, &link.sender).await;
            // The other node logs a failure.
            drop(conclude(link, config, given).await);
            return Ok(());
        }
        Ok(first) => receive(replicas, config, node, first, &mut link.receiver).await,
        Err(reason) => Err(reason),
    };
    conclude(link, config, installed).await
}

/// A snapshot that an intact replica has begun to send.
pub struct Offer {
    link: Link,
    config: RemoteConfig,
    vote: Vote,
    meta: SnapshotMeta,
}

impl Network {
    /// Asks the replica on another node for a snapshot from which this node's `log` of the group can continue.
    ///
    /// # Errors
    /// That replica cannot be reached, is damaged too, or has no such snapshot yet.
    pub async fn ask_for_snapshot(&self, from: NodeId, log: &GroupLog) -> Result<Offer, String> {
        let config = self.0.config.clone();
        let opened = time::timeout(config.append_timeout, self.0.links.open(from, Class::Bulk));
        let opened = opened.await.map_err(|_| "it does not respond".to_owned())?;
        let mut link = opened.map_err(|error| error.to_string())?;
        if !FeatureLevel::of_protocol(link.version).has(Feature::RebuildingReplicas) {
            return Err("one of the two nodes has not finished its upgrade".to_owned());
        }
        let wanted = wire::encode_snapshot_part(SnapshotPart::Wanted {
            group: log.id(),
            purged: log.purged().map(|(index, _)| index),
        });
        let sent = link.sender.send(wanted).await;
        sent.map_err(|broken| broken.to_string())?;
        let first = next_frame(&mut link.receiver, config.append_timeout).await?;
        if let Ok(SnapshotPart::Begin { vote, meta, .. }) =
            wire::decode_snapshot_part(first.clone())
        {
            return Ok(Offer {
                link,
                config,
                vote,
                meta,
            });
        }
        let rejection = wire::decode_snapshot_response(first)
            .ok()
            .and_then(Result::err);
        Err(rejection.unwrap_or_else(|| "its response is not a snapshot".to_owned()))
    }
}

impl Offer {
    /// Receives the whole snapshot, beside the state that it is to replace.
    ///
    /// # Errors
    /// The transfer has failed, or the snapshot cannot be stored.
    pub async fn receive(mut self, staging: Arc<dyn Staging>) -> Result<Replacement, String> {
        let state = stage(&self.config, &mut self.link.receiver, staging).await?;
        Ok(Replacement::new(self.vote, self.meta, state))
    }
}

async fn conclude(
    mut link: Link,
    config: &RemoteConfig,
    outcome: Result<Vote, String>,
) -> Result<(), String> {
    let response = wire::encode_snapshot_response(outcome.as_ref().map_err(Clone::clone));
    let told = async {
        link.sender.send(response).await?;
        // The sender closes the link once it has the response. If this end were dropped earlier, the response could be
        // lost.
        drop(link.sender);
        while link.receiver.next().await?.is_some() {}
        Ok::<_, Broken>(())
    };
    // If the response is lost, the sender starts again.
    drop(time::timeout(config.snapshot_stall_timeout, told).await);
    outcome.map(|_| ())
}

async fn receive(
    replicas: &Replicas,
    config: &RemoteConfig,
    node: NodeId,
    begin: SnapshotPart,
    receiver: &mut LinkReceiver,
) -> Result<Vote, String> {
    let SnapshotPart::Begin { group, vote, meta } = begin else {
        return Err("a snapshot without a beginning".to_owned());
    };
    let replica = replicas.find(group, node)?;
    let state = stage(config, receiver, replica.staging.clone()).await?;
    let snapshot = StateSnapshot {
        meta: SnapshotMeta { ..meta },
        snapshot: SnapshotContent::Staged(state),
    };
    let response = replica.install(vote, snapshot).await?;
    Ok(response.vote)
}

/// Stores all chunks of a snapshot.
async fn stage(
    config: &RemoteConfig,
    receiver: &mut LinkReceiver,
    staging: Arc<dyn Staging>,
) -> Result<StagedState, String> {
    let stage = blocking(config.snapshot_thread, move || staging.begin()).await;
    let stage = stage.map_err(not_kept)?;
    let stage = gather(config, receiver, stage).await?;
    let state = blocking(config.snapshot_thread, move || stage.finish()).await;
    state.map_err(not_kept)
}

/// Writes chunks until the end of the snapshot.
async fn gather(
    config: &RemoteConfig,
    receiver: &mut LinkReceiver,
    mut stage: Box<dyn Stage>,
) -> Result<Box<dyn Stage>, String> {
    let mut so_far = (0, 0);
    loop {
        match next_part(receiver, config.snapshot_stall_timeout).await? {
            SnapshotPart::Chunk(chunk) => {
                so_far.0 += 1;
                so_far.1 += chunk.len() as u64;
                stage = write(config.snapshot_thread, stage, chunk)
                    .await
                    .map_err(not_kept)?;
            }
            SnapshotPart::End { chunks, bytes } if (chunks, bytes) == so_far => return Ok(stage),
            SnapshotPart::End { .. } => return Err("a snapshot with chunks missing".to_owned()),
            SnapshotPart::Begin { .. } | SnapshotPart::Wanted { .. } => {
                return Err("a snapshot that begins twice".to_owned());
            }
        }
    }
}

async fn write(
    thread: BlockingThread,
    mut stage: Box<dyn Stage>,
    chunk: Bytes,
) -> io::Result<Box<dyn Stage>> {
    blocking(thread, move || stage.write(chunk).map(|()| stage)).await
}

async fn next_part(receiver: &mut LinkReceiver, timeout: Duration) -> Result<SnapshotPart, String> {
    let frame = next_frame(receiver, timeout).await?;
    wire::decode_snapshot_part(frame).map_err(|fault| fault.to_string())
}

async fn next_frame(receiver: &mut LinkReceiver, timeout: Duration) -> Result<Bytes, String> {
    let frame = time::timeout(timeout, receiver.next()).await;
    let frame =
        frame.map_err(|_| "the next part of the snapshot has not arrived in time".to_owned())?;
    match frame {
        Ok(Some(frame)) => Ok(frame),
        Ok(None) => Err("a snapshot ended early".to_owned()),
        Err(broken) => Err(broken.to_string()),
    }
}

fn not_kept(error: io::Error) -> String {
    format!("cannot store the snapshot: {error}")
}

/// Runs work that may block on the configured thread.
async fn blocking<T: Send + 'static>(
    thread: BlockingThread,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    match thread
        .run(work)
        .await
        .map_err(task::JoinError::try_into_panic)
    {
        Ok(done) => done,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down, and this task ends with it.
        Err(Err(_)) => std::future::pending().await,
    }
}
