//! Reads one backup in a bucket.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use longhaul_bucket::{Bucket, BucketError, Listed};
use prost::Message;

use super::{Base, Description, FORMAT, Millis, Record, SafeTime, Timeline, encoding, names};
use crate::manifest::ROWS_FORMAT;

/// A node's clock is taken to be wrong if it is this far ahead of the store's. S3 refuses requests from then on.
const AHEAD_MAX: Duration = Duration::from_secs(15 * 60);

/// Number of manifests that are read at a time.
const MANIFESTS_AT_ONCE: usize = 32;

/// An object that is missing, or has changed since it was written.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the object {object} {reason}")]
pub struct Damage {
    /// Its name, with the folder of its backup.
    pub object: String,
    /// The rest of the sentence.
    pub reason: String,
}

/// The reason why a backup cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// A request has failed.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// An object is missing or has changed.
    #[error(transparent)]
    Damage(#[from] Damage),
    /// There is no such backup, or this release cannot use it. The text says what to do.
    #[error("{0}")]
    Unusable(String),
}

/// An object with its time: that in its name, or the store's if the node's clock was far ahead.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dated {
    /// The time.
    pub time: Millis,
    /// The name.
    pub name: String,
}

impl Dated {
    fn new(object: &Listed, named: Millis) -> Self {
        let written = Millis::from(object.written);
        Self {
            time: if named > written + AHEAD_MAX {
                written
            } else {
                named
            },
            name: object.name.clone(),
        }
    }

    pub(super) fn segment(object: &Listed) -> Option<Self> {
        Some(Self::new(object, names::time_of_segment(&object.name)?))
    }

    /// Returns the version, too.
    pub(super) fn catalog(object: &Listed) -> Option<(u64, Self)> {
        let (version, time) = names::of_catalog(&object.name)?;
        Some((version, Self::new(object, time)))
    }
}

/// A backup. Cheap to clone.
#[derive(Clone)]
pub struct Source {
    /// The name of its folder.
    pub id: String,
    /// Its folder.
    pub bucket: Bucket,
    /// Its properties.
    pub description: Description,
}

impl Source {
    /// Opens the backup in the folder `id` of `bucket`.
    ///
    /// # Errors
    /// Its description is damaged, or a later release has written it.
    pub async fn open(bucket: &Bucket, id: &str) -> Result<Self, ReadError> {
        let description: Option<Description> = record(bucket, id).await?;
        let description = description.ok_or_else(|| missing(id, Description::NAME))?;
        if description.format > FORMAT || description.rows_format > ROWS_FORMAT {
            return Err(ReadError::Unusable(format!(
                "the backup {id} has a newer format than this binary reads; use release {}",
                description.release
            )));
        }
        Ok(Self {
            id: id.to_owned(),
            bucket: bucket.below(id),
            description,
        })
    }

    /// Returns the id of the cluster, and the time if this is a single backup.
    #[must_use]
    pub fn origin(&self) -> (&str, Option<Millis>) {
        names::of_backup(&self.id).unwrap_or((&self.id, None))
    }

    /// Reads a record, if it exists.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn record<R: Record>(&self) -> Result<Option<R>, ReadError> {
        decode_record(&self.id, self.bucket.get(R::NAME).await?)
    }

    /// Returns the damage of an object that has changed.
    #[must_use]
    pub fn damage(&self, name: &str, reason: impl std::fmt::Display) -> Damage {
        damaged(&self.id, name, reason)
    }

    /// Returns the content of an object that has to exist.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn content(&self, name: &str) -> Result<Bytes, ReadError> {
        let object = self.bucket.get(name).await?;
        let object = object.ok_or_else(|| missing(&self.id, name))?;
        Ok(encoding::unpack(&object).map_err(|reason| self.damage(name, reason))?)
    }

    /// Returns the message in an object that has to exist.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn message<M: Message + Default>(&self, name: &str) -> Result<M, ReadError> {
        Ok(M::decode(self.content(name).await?).map_err(|error| self.damage(name, error))?)
    }

    /// Reads the manifests of all bases. Returns the damaged ones, too. A base without a manifest may be incomplete, so it
    /// counts as damaged only if the newest times cannot be restored without it.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn timeline(&self) -> Result<(Timeline, Vec<Damage>), ReadError> {
        let objects = self.bucket.list(names::BASES).await?;
        let (mut manifests, mut folders) = (Vec::new(), BTreeMap::new());
        for object in &objects {
            let Some(it) = names::of_base_object(&object.name) else {
                continue;
            };
            folders.insert(it.partition, it.folder);
            if it.is_manifest {
                manifests.push((it.folder.to_owned(), Dated::new(object, it.time)));
            }
        }
        let read = manifests.into_iter().map(|(folder, manifest)| async move {
            let mut base: Base = self.message(&manifest.name).await?;
            for time in [&mut base.time, &mut base.began, &mut base.gap_from] {
                *time = manifest.time.0.min(*time);
            }
            Ok((folder, base))
        });
        let read: Vec<_> = stream::iter(read)
            .buffered(MANIFESTS_AT_ONCE)
            .collect()
            .await;
        let (mut bases, mut damage) = (Vec::new(), Vec::new());
        for outcome in read {
            match outcome {
                Ok(base) => bases.push(base),
                Err(ReadError::Damage(found)) => damage.push(found),
                Err(error) => return Err(error),
            }
        }
        let timeline = Timeline::new(self.description.partitions, bases);
        if damage.is_empty() && timeline.bases_for(Millis::MAX).is_none() {
            folders.retain(|partition, _| timeline.newest(*partition).is_none());
            let lacking = folders.values().map(|it| names::manifest(it));
            damage.extend(lacking.map(|name| missing(&self.id, &name)));
        }
        Ok((timeline, damage))
    }

    /// Lists the segments from the minute of `from` on, in order of time.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn segments(&self, from: Millis) -> Result<Vec<Dated>, BucketError> {
        let (mut folder, mut later) = (names::LOG.to_owned(), Vec::new());
        for first in names::log_folders(from) {
            let folders = self.bucket.folders(&folder).await?.into_iter();
            later.extend(
                folders
                    .filter(|it| *it > first)
                    .map(|it| format!("{folder}/{it}")),
            );
            folder = format!("{folder}/{first}");
        }
        let mut segments = Vec::new();
        for folder in later.iter().chain([&folder]) {
            segments.extend(self.segments_in(folder).await?);
        }
        segments.sort();
        Ok(segments)
    }

    async fn segments_in(&self, folder: &str) -> Result<Vec<Dated>, BucketError> {
        let listed = self.bucket.list(folder).await?;
        Ok(listed.iter().filter_map(Dated::segment).collect())
    }

    /// Returns the safe time, from as few of the newest segments as possible, and the damaged ones that may have a later one.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn safe_time(&self) -> Result<(Option<Millis>, Vec<Damage>), ReadError> {
        if let (_, Some(time)) = self.origin() {
            return Ok((Some(time), Vec::new()));
        }
        let (mut safe, mut damage) = (SafeTime::new(self.description.partitions), Vec::new());
        for day in self.bucket.folders(names::LOG).await?.iter().rev() {
            let day = format!("{}/{day}", names::LOG);
            for hour in self.bucket.folders(&day).await?.iter().rev() {
                for segment in self
                    .segments_in(&format!("{day}/{hour}"))
                    .await?
                    .iter()
                    .rev()
                {
                    if names::time_of_segment(&segment.name) <= safe.get() {
                        return Ok((safe.get(), damage));
                    }
                    if Some(segment.time) <= safe.get() {
                        continue;
                    }
                    match self.message(&segment.name).await {
                        Ok(read) => safe.add(&read, segment.time),
                        Err(ReadError::Damage(found)) => damage.push(found),
                        Err(error) => return Err(error),
                    }
                }
            }
        }
        Ok((safe.get(), damage))
    }
}

/// Reads a record of the backup in the folder `id`, if it exists.
pub(super) async fn record<R: Record>(bucket: &Bucket, id: &str) -> Result<Option<R>, ReadError> {
    decode_record(id, bucket.below(id).get(R::NAME).await?)
}

fn decode_record<R: Record>(id: &str, object: Option<Bytes>) -> Result<Option<R>, ReadError> {
    let record = object.map(|it| R::decode(&it)).transpose();
    Ok(record.map_err(|reason| damaged(id, R::NAME, reason))?)
}

fn missing(id: &str, name: &str) -> Damage {
    Damage {
        object: format!("{id}/{name}"),
        reason: "is missing".to_owned(),
    }
}

fn damaged(id: &str, name: &str, reason: impl std::fmt::Display) -> Damage {
    Damage {
        reason: format!("is damaged: {reason}"),
        ..missing(id, name)
    }
}
