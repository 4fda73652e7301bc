//! The identity of a data directory, in `identity.json`: the node and the cluster that it belongs to.

use std::path::PathBuf;
use std::time::SystemTime;

use longhaul_types::NodeId;
use serde::{Deserialize, Serialize};

use longhaul_cluster::durable_file::{DurableFile, FileError};

use crate::formats::Formats;

/// The versions of the layout of a data directory that this build reads.
const OLDEST_FORMAT: u32 = Formats::OLDEST.directory;
const NEWEST_FORMAT: u32 = Formats::NEWEST.directory;

pub(super) const FILE_NAME: &str = "identity.json";

/// The identity of a data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    /// The format of its content.
    pub format: u32,
    /// Random id, chosen when the directory was first used.
    pub directory: [u8; 16],
    /// The node and cluster that it belongs to; `None` until the node has joined a cluster.
    pub membership: Option<Membership>,
    /// How many times a node was started on it.
    pub incarnation: u64,
    /// When the directory was first used, in UTC.
    pub created: String,
    /// Whether the write-ahead log was created. If it is missing after that, data was lost.
    pub has_log: bool,
}

/// A node's membership in its cluster. It never changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Membership {
    /// The cluster.
    pub cluster_id: [u8; 16],
    /// The id of the node, which is never reused in its cluster.
    pub node: NodeId,
}

/// The reason why the identity of a directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A file operation failed.
    #[error(transparent)]
    File(#[from] FileError),
    /// The directory has the layout of another release.
    #[error(
        "{path} has format {found}, this binary reads formats {OLDEST_FORMAT} to {NEWEST_FORMAT}; run the release that wrote it"
    )]
    Format {
        /// The file.
        path: PathBuf,
        /// Its format.
        found: u32,
    },
    /// The content of the file is invalid.
    #[error(
        "{path} is damaged: {reason}; restore it from a copy, because only this file says which node the data belongs to"
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The reason why it is invalid.
        reason: String,
    },
}

/// The content of the file. `format` is read first and by itself, because other releases may have changed all other
/// fields.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    format: u32,
    directory: String,
    cluster_id: Option<String>,
    node_id: Option<u64>,
    incarnation: u64,
    created: String,
    has_log: bool,
}

#[derive(Deserialize)]
struct FormatOnly {
    format: u32,
}

impl Identity {
    /// Creates the identity of a new directory, which does not belong to a cluster yet.
    pub(super) fn create(directory: [u8; 16], now: SystemTime) -> Self {
        Self {
            format: Formats::BASELINE.directory,
            directory,
            membership: None,
            incarnation: 0,
            created: humantime::format_rfc3339_seconds(now).to_string(),
            has_log: false,
        }
    }

    /// Reads the identity; returns `None` if the directory has none yet.
    pub(super) fn read(file: &DurableFile) -> Result<Option<Self>, IdentityError> {
        let path = file.path.clone();
        let Some(content) = file.read()? else {
            return Ok(None);
        };
        let damaged = |reason: String| IdentityError::Damaged {
            path: path.clone(),
            reason,
        };
        let FormatOnly { format } =
            serde_json::from_slice(&content).map_err(|error| damaged(error.to_string()))?;
        if !(OLDEST_FORMAT..=NEWEST_FORMAT).contains(&format) {
            return Err(IdentityError::Format {
                path,
                found: format,
            });
        }
        let record: Record =
            serde_json::from_slice(&content).map_err(|error| damaged(error.to_string()))?;
        let id = |text: &str, name: &str| {
            from_hex(text).ok_or_else(|| damaged(format!("{name} is not 32 hex digits")))
        };
        let membership = match (&record.cluster_id, record.node_id) {
            (None, None) => None,
            (Some(cluster), Some(node)) => Some(Membership {
                cluster_id: id(cluster, "cluster_id")?,
                node: NodeId(node),
            }),
            _ => return Err(damaged("cluster_id and node_id belong together".to_owned())),
        };
        Ok(Some(Self {
            format,
            directory: id(&record.directory, "directory")?,
            membership,
            incarnation: record.incarnation,
            created: record.created,
            has_log: record.has_log,
        }))
    }

    /// Writes this as the identity of the directory.
    pub(super) fn write(&self, file: &DurableFile) -> Result<(), FileError> {
        let record = Record {
            format: self.format,
            directory: hex(&self.directory),
            cluster_id: self.membership.map(|it| hex(&it.cluster_id)),
            node_id: self.membership.map(|it| it.node.0),
            incarnation: self.incarnation,
            created: self.created.clone(),
            has_log: self.has_log,
        };
        let mut content =
            serde_json::to_vec_pretty(&record).expect("plain fields have a JSON form");
        content.push(b'\n');
        file.replace(&content)
    }
}

/// Formats an id as 32 hex digits.
#[must_use]
pub fn hex(id: &[u8; 16]) -> String {
    format!("{:032x}", u128::from_be_bytes(*id))
}

fn from_hex(text: &str) -> Option<[u8; 16]> {
    let digits = text.len() == 32 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
    let id = u128::from_str_radix(text, 16).ok().filter(|_| digits)?;
    Some(id.to_be_bytes())
}
