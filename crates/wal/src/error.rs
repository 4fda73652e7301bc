//! Errors on opening the log, and faults of an open log.
//!
//! A node that meets one of them is expected to stop. A retry makes sense only if the disk is full
//! ([`OpenError::is_full`]) or if another process still has the log open ([`OpenError::Locked`]).

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use thiserror::Error;

use crate::config::{ConfigError, Identity};
use crate::entry::{GroupId, PAYLOAD_BYTES_MAX};

/// A file operation that failed.
#[derive(Clone, Debug, Error)]
#[error("cannot {action} {path}: {source}")]
pub struct FileError {
    /// The operation that failed, as a verb.
    pub action: &'static str,
    /// The file or directory.
    pub path: PathBuf,
    /// The error of the operating system.
    pub source: Arc<io::Error>,
}

impl FileError {
    /// Returns whether the operation failed because the disk is full or a quota is used up.
    pub(crate) fn is_full(&self) -> bool {
        let kind = self.source.kind();
        matches!(
            kind,
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
        )
    }

    /// Returns whether the disk cannot read the bytes, or the file ends before them.
    fn is_unreadable(&self) -> bool {
        let is_lost = self.source.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error())
            || self.source.kind() == io::ErrorKind::UnexpectedEof;
        self.action == "read" && is_lost
    }
}

/// A fault of an open log, or the failure of one operation on it.
#[derive(Clone, Debug, Error)]
pub enum WalFault {
    /// A read, write or sync failed. If the writer failed, the log acknowledges nothing any more,
    /// and it is unknown whether the bytes of the last write are on disk.
    #[error(transparent)]
    File(#[from] FileError),
    /// A record on disk no longer has the content that was written.
    #[error("the record of group {group}, index {index}, in {path} at byte {offset} is corrupted")]
    Damaged {
        /// The group of the record.
        group: GroupId,
        /// Its log index.
        index: u64,
        /// The segment.
        path: PathBuf,
        /// Offset of the record in the segment.
        offset: u64,
    },
    /// The append would have left a gap or overwritten entries. None of its entries was written.
    #[error("cannot append index {found} to group {group}, whose next index is {expected}")]
    NotConsecutive {
        /// The group.
        group: GroupId,
        /// The next index of the log.
        expected: u64,
        /// The index that was to be appended.
        found: u64,
    },
    /// The payload is larger than [`PAYLOAD_BYTES_MAX`]. Nothing of the operation was written.
    #[error(
        "a payload of {bytes} bytes for group {group} exceeds the limit of {PAYLOAD_BYTES_MAX}"
    )]
    TooLarge {
        /// The group.
        group: GroupId,
        /// The payload's size.
        bytes: usize,
    },
    /// The log was closed before the operation became durable.
    #[error("the log is closed")]
    Closed,
    /// A callback or hook panicked on the writer's thread.
    #[error("the log's writer panicked")]
    Panicked,
}

impl WalFault {
    /// Returns the segment that no longer has the bytes that were written, if that is the cause.
    pub(crate) fn damaged_file(&self) -> Option<&Path> {
        match self {
            WalFault::Damaged { path, .. } => Some(path),
            WalFault::File(error) if error.is_unreadable() => Some(&error.path),
            _ => None,
        }
    }
}

/// An error on opening the log.
#[derive(Clone, Debug, Error)]
pub enum OpenError {
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A file operation failed.
    #[error(transparent)]
    File(#[from] FileError),
    /// Another process, or another log in this one, has the directory open.
    #[error("{dir} is in use by another process; stop it, or choose another data directory")]
    Locked {
        /// The directory.
        dir: PathBuf,
    },
    /// The file belongs to another node or cluster.
    #[error(
        "{path} belongs to node {} of cluster {:02x?}, this is node {} of cluster {:02x?}; \
         a data directory must never move between nodes",
        found.node_id, found.cluster_id, expected.node_id, expected.cluster_id
    )]
    WrongIdentity {
        /// The file with the other identity.
        path: PathBuf,
        /// The identity of this node.
        expected: Identity,
        /// The identity in the file.
        found: Identity,
    },
    /// The file was written by another version of the format.
    #[error(
        "{path} has format version {found}, this binary reads version {supported}; \
         run the release that wrote it"
    )]
    UnsupportedVersion {
        /// The file.
        path: PathBuf,
        /// The version of the file.
        found: u32,
        /// The version that this binary reads.
        supported: u32,
    },
    /// The log exists, but its watermark is missing or unreadable. Without the watermark, missing
    /// batches at the end of the log would go undetected.
    #[error("the watermark {path} {reason}, so the log cannot be checked for lost records")]
    WatermarkLost {
        /// The path of the watermark.
        path: PathBuf,
        /// The reason, as a verb phrase such as `is missing`.
        reason: &'static str,
    },
    /// Acknowledged records are missing.
    #[error("the log in {dir} lost acknowledged records: {loss}")]
    LogLost {
        /// The log's directory.
        dir: PathBuf,
        /// The missing part.
        loss: Loss,
    },
    /// Synced bytes have changed on disk.
    #[error("{path} is damaged at byte {offset}: {reason}")]
    Damaged {
        /// The damaged file.
        path: PathBuf,
        /// Offset of the batch or header field that is damaged.
        offset: u64,
        /// The reason.
        reason: &'static str,
    },
}

impl OpenError {
    /// Returns whether opening failed because the disk is full or a quota is used up. The log may
    /// then be opened again.
    pub fn is_full(&self) -> bool {
        matches!(self, OpenError::File(error) if error.is_full())
    }

    /// Returns the file or directory that has lost data, if that is the cause. A wrong directory,
    /// missing permissions, a newer format and a full disk are not damage.
    pub fn damaged_file(&self) -> Option<&Path> {
        match self {
            OpenError::Damaged { path, reason, .. } if *reason != UNKNOWN_KIND => Some(path),
            OpenError::WatermarkLost { path, .. } | OpenError::LogLost { dir: path, .. } => {
                Some(path)
            }
            OpenError::File(error) if error.is_unreadable() => Some(&error.path),
            _ => None,
        }
    }
}

/// The reason for rejecting a record with a valid checksum, which a newer release has written.
pub(crate) const UNKNOWN_KIND: &str = "a record has a kind this release does not know";

/// The part of the log that is missing.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Loss {
    /// The node ran before, but neither log nor watermark exists.
    #[error("its segments and its watermark are missing")]
    Everything,
    /// A segment file is missing.
    #[error("segment {segment:016x} is missing")]
    Segment {
        /// Its number.
        segment: u64,
    },
    /// The log ends before the watermark.
    #[error("it ends at batch {found}, but batch {expected} was acknowledged")]
    Tail {
        /// The last batch known to have been acknowledged.
        expected: u64,
        /// The last batch found.
        found: u64,
    },
    /// The log reaches the watermark, but with other records than those that were acknowledged.
    /// This happens when an old copy of the log was restored and the node continued from it.
    #[error("batch {batch_seq} differs from the one that was acknowledged")]
    History {
        /// The batch of the watermark.
        batch_seq: u64,
    },
}
