//! The objects that people read, too: JSON with a checksum.

use std::time::Duration;

use bytes::Bytes;
use longhaul_bucket::{Bucket, BucketError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use super::Millis;
use crate::manifest::checksum_text;

/// The version of the names and objects. It changes when older releases cannot read them.
pub const FORMAT: u32 = 1;

/// An object in JSON. Later releases may add fields.
pub trait Record: Serialize + DeserializeOwned {
    /// The name of the object.
    const NAME: &'static str;

    /// Returns the object.
    fn encode(&self) -> Bytes {
        let content = json!(self);
        let record = json!({ "checksum": checksum(&content), "content": content });
        format!("{record:#}\n").into()
    }

    /// Reads the object.
    ///
    /// # Errors
    /// It has changed since it was written.
    fn decode(object: &[u8]) -> Result<Self, String> {
        let mut record: Value = serde_json::from_slice(object).map_err(|it| it.to_string())?;
        let content = record.get_mut("content").map(Value::take);
        let content = content.filter(|it| record["checksum"] == checksum(it));
        serde_json::from_value(content.ok_or("its checksum differs")?).map_err(|it| it.to_string())
    }
}

fn checksum(content: &Value) -> String {
    checksum_text(xxh3_64(content.to_string().as_bytes()))
}

/// The properties of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Description {
    /// See [`FORMAT`].
    pub format: u32,
    /// The release that has written this last.
    pub release: String,
    /// See [`crate::manifest::ROWS_FORMAT`].
    pub rows_format: u32,
    /// The number of partitions that need a base. The others are split off them.
    pub partitions: u32,
    /// The number of replicas of each partition.
    pub replicas: u32,
    /// Milliseconds between two uploads of a node; zero in a single backup.
    pub interval_ms: u64,
}

impl Description {
    /// Returns the time between two uploads of a node.
    #[must_use]
    pub fn interval(&self) -> Duration {
        Duration::from_millis(self.interval_ms)
    }
}

impl Record for Description {
    const NAME: &'static str = "cluster.json";
}

/// Says that the cluster is sealed, and that everything is uploaded. It is deleted before the cluster is unsealed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sealed {
    /// The number that all partitions have got with this seal.
    pub seal: u64,
}

impl Record for Sealed {
    const NAME: &'static str = "sealed.json";
}

/// Names the cluster that has taken over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promoted {
    /// Its id.
    pub cluster_id: String,
    /// When it took over.
    pub at_ms: Millis,
}

impl Promoted {
    /// Writes it into the folder of the old cluster, unless another cluster has taken over before.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn write_if_first(&self, folder: &Bucket) -> Result<(), BucketError> {
        match folder.get(Self::NAME).await? {
            Some(_) => Ok(()),
            None => folder.put(Self::NAME, self.encode()).await,
        }
    }
}

impl Record for Promoted {
    const NAME: &'static str = "promoted.json";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_record_is_rejected() {
        let object = Sealed { seal: 1_234 }.encode();
        assert_eq!(Sealed::decode(&object), Ok(Sealed { seal: 1_234 }));
        let text = String::from_utf8_lossy(&object);
        for changed in [&*text.replace(": 1234", ": 1235"), &text[..20], "[]", ""] {
            assert!(Sealed::decode(changed.as_bytes()).is_err(), "{changed}");
        }
    }
}
