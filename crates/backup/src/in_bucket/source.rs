//! Reads one backup in a bucket.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use longhaul_bucket::{Bucket, BucketError, Listed};
use prost::Message;

use super::{
    Base, Description, FORMAT, Millis, Record, Tail, TailLimits, Timeline, encoding, names,
};
use crate::manifest::ROWS_FORMAT;

/// A node's clock is taken to be wrong if it is this far ahead of the store's. S3 rejects requests from then on.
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
    /// The size, or a guess before the object is listed or read.
    pub bytes: u64,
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
    /// How much too early the store's times of all objects are, as after a copy between time zones.
    shift: Duration,
}

impl Source {
    /// Returns the backup `id`, whose folder is `bucket`, without a request.
    #[must_use]
    pub fn new(id: &str, bucket: Bucket, description: Description) -> Self {
        Self {
            id: id.to_owned(),
            bucket,
            description,
            shift: Duration::ZERO,
        }
    }

    /// Opens the backup in the folder `id` of `bucket`.
    ///
    /// # Errors
    /// Its description is damaged, or a later release has written it.
    pub async fn open(bucket: &Bucket, id: &str) -> Result<Self, ReadError> {
        let mut source = Self::open_folder(bucket.below(id), id).await?;
        source.shift = source.find_shift().await?;
        Ok(source)
    }

    /// Opens the backup `id` that is being written to the folder `bucket`, so that the store's times are the original ones.
    ///
    /// # Errors
    /// As [`Source::open`].
    pub async fn open_folder(bucket: Bucket, id: &str) -> Result<Self, ReadError> {
        let description: Option<Description> =
            decode_record(id, bucket.get(Description::NAME).await?)?;
        let description = description.ok_or_else(|| missing(id, Description::NAME))?;
        if description.format > FORMAT || description.rows_format > ROWS_FORMAT {
            return Err(ReadError::Unusable(format!(
                "the backup {id} has a newer format than this binary reads; use release {}",
                description.release
            )));
        }
        Ok(Self::new(id, bucket, description))
    }

    /// Returns how far all catalogs and the segments of the first hour are ahead of the store's times, if that is too far for a clock.
    async fn find_shift(&self) -> Result<Duration, BucketError> {
        let least_ahead = |objects: Vec<Listed>, time_of: fn(&str) -> Option<Millis>| {
            objects
                .iter()
                .filter_map(|it| Some(time_of(&it.name)?.since(it.written.into())))
                .min()
        };
        let catalogs = self.bucket.list(names::CATALOGS).await?;
        let mut shift = least_ahead(catalogs, |name| Some(names::of_catalog(name)?.1));
        if shift > Some(AHEAD_MAX)
            && let Some(day) = self.folders_in(names::LOG).await?.first()
            && let Some(hour) = self.folders_in(day).await?.first()
        {
            shift = least_ahead(self.bucket.list(hour).await?, names::time_of_segment);
        }
        Ok(shift.filter(|it| *it > AHEAD_MAX).unwrap_or_default())
    }

    fn dated(&self, object: &Listed, named: Millis) -> Dated {
        let written = Millis::from(object.written) + self.shift;
        Dated {
            time: if named > written + AHEAD_MAX {
                written
            } else {
                named
            },
            name: object.name.clone(),
            bytes: object.bytes,
        }
    }

    pub(super) fn dated_segment(&self, object: &Listed) -> Option<Dated> {
        Some(self.dated(object, names::time_of_segment(&object.name)?))
    }

    /// Returns the version, too.
    pub(super) fn dated_catalog(&self, object: &Listed) -> Option<(u64, Dated)> {
        let (version, time) = names::of_catalog(&object.name)?;
        Some((version, self.dated(object, time)))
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
        Ok(self.unpack(name, &self.download(name).await??)?)
    }

    /// Returns an object that has to exist, or its damage. If the store forbids reading only this one, as after it was archived, it is as
    /// good as lost.
    pub(super) async fn download(&self, name: &str) -> Result<Result<Bytes, Damage>, BucketError> {
        let mut object = self.bucket.get(name).await;
        if object.as_ref().is_err_and(|it| it.is_forbidden) {
            // The key may have been wrong only until now.
            self.bucket.get(Description::NAME).await?;
            object = self.bucket.get(name).await;
        }
        match object {
            Err(error) if error.is_forbidden => Ok(Err(Damage {
                reason: format!("cannot be read: {error}"),
                ..missing(&self.id, name)
            })),
            object => Ok(object?.ok_or_else(|| missing(&self.id, name))),
        }
    }

    fn unpack(&self, name: &str, object: &[u8]) -> Result<Bytes, Damage> {
        encoding::unpack(object).map_err(|reason| self.damage(name, reason))
    }

    pub(super) fn decode<M: Message + Default>(
        &self,
        name: &str,
        object: &[u8],
    ) -> Result<M, Damage> {
        M::decode(self.unpack(name, object)?).map_err(|error| self.damage(name, error))
    }

    /// Returns the message in an object that has to exist, or its damage.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn try_message<M: Message + Default>(
        &self,
        name: &str,
    ) -> Result<Result<M, Damage>, BucketError> {
        Ok(self
            .download(name)
            .await?
            .and_then(|it| self.decode(name, &it)))
    }

    /// Reads all objects of a base, one after the other. Returns the first damaged one, with its name.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn damage_of_base(
        &self,
        folder: &str,
        parts: u32,
    ) -> Result<Option<(String, Damage)>, BucketError> {
        for number in 0..=parts {
            let name = if number == 0 {
                names::manifest(folder)
            } else {
                names::part(folder, number)
            };
            if let Err(damage) = self
                .download(&name)
                .await?
                .and_then(|it| self.unpack(&name, &it))
            {
                return Ok(Some((name, damage)));
            }
        }
        Ok(None)
    }

    /// Returns the message in an object that has to exist.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn message<M: Message + Default>(&self, name: &str) -> Result<M, ReadError> {
        Ok(self.try_message(name).await??)
    }

    /// Reads the manifests of all bases, and the recorded gaps.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn timeline(&self) -> Result<Timeline, BucketError> {
        self.timeline_after(&Timeline::default()).await
    }

    /// Does the same, but reads only the manifests that `known` lacks, and keeps the damage and the gaps that were added to it. A base
    /// without a manifest may be incomplete, so it counts as damaged only if the newest times cannot be restored without it.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn timeline_after(&self, known: &Timeline) -> Result<Timeline, BucketError> {
        let objects = self.bucket.list(names::BASES).await?;
        let (mut manifests, mut last_folders) = (Vec::new(), BTreeMap::new());
        for object in &objects {
            let Some(it) = names::of_base_object(&object.name) else {
                continue;
            };
            last_folders.insert(it.partition, it.folder);
            if it.is_manifest {
                manifests.push((
                    it.partition,
                    it.folder.to_owned(),
                    self.dated(object, it.time),
                ));
            }
        }
        let read = manifests
            .into_iter()
            .map(|(partition, folder, manifest)| async move {
                let base = match known.get(partition, &folder) {
                    Some(known) => known,
                    None => self.manifest(&manifest).await?,
                };
                Ok((folder, base))
            });
        let read: Vec<_> = stream::iter(read)
            .buffered(MANIFESTS_AT_ONCE)
            .try_collect()
            .await?;
        let listed = BTreeSet::from_iter(objects.iter().map(|it| &*it.name));
        let mut timeline = Timeline::new(self.description.partitions);
        for (folder, base) in read {
            let mut parts =
                (1..=base.as_ref().map_or(0, |it| it.parts)).map(|it| names::part(&folder, it));
            match (base, parts.find(|it| !listed.contains(&**it))) {
                (Ok(base), None) => timeline.add_base(folder, base),
                (Ok(_), Some(part)) => timeline.add_incomplete(folder, missing(&self.id, &part)),
                (Err(damage), _) => timeline.add_damaged(folder, damage),
            }
        }
        for name in listed
            .iter()
            .filter_map(|it| it.strip_suffix(names::DAMAGED))
        {
            timeline.set_aside(
                name,
                self.damage(name, "the cluster could not read it back"),
            );
        }
        for gap in listed
            .into_iter()
            .filter_map(names::of_gap)
            .chain(known.found_gaps())
        {
            timeline.add_gap(gap);
        }
        if timeline.damage().next().is_none() && timeline.bases_for(Millis::MAX).is_none() {
            last_folders.retain(|partition, _| timeline.oldest(*partition).is_none());
            for folder in last_folders.into_values() {
                timeline.add_unfinished(missing(&self.id, &names::manifest(folder)));
            }
        }
        Ok(timeline)
    }

    async fn manifest(&self, manifest: &Dated) -> Result<Result<Base, Damage>, BucketError> {
        let base = self.try_message(&manifest.name).await?;
        Ok(base.map(|mut base: Base| {
            for time in [&mut base.time, &mut base.began, &mut base.gap_from] {
                *time = manifest.time.0.min(*time);
            }
            base
        }))
    }

    /// Lists the folders in a folder, with their whole names and in order.
    pub(super) async fn folders_in(&self, folder: &str) -> Result<Vec<String>, BucketError> {
        let folders = self.bucket.folders(folder).await?;
        Ok(folders.iter().map(|it| format!("{folder}/{it}")).collect())
    }

    /// Lists the segments below a folder, in order of their names.
    pub(super) async fn segments_in(&self, folder: &str) -> Result<Vec<Dated>, BucketError> {
        let listed = self.bucket.list(folder).await?;
        Ok(listed
            .iter()
            .filter_map(|it| self.dated_segment(it))
            .collect())
    }

    /// Returns the time of the segment with the last name.
    pub(super) async fn last_upload(&self) -> Result<Option<Millis>, BucketError> {
        let limits = TailLimits {
            segments_max: Some(1),
            ..TailLimits::default()
        };
        Ok(Tail::read(self, limits).await?.newest)
    }

    /// Returns the safe time, from as few of the newest segments as possible, and the damaged ones that may have a later one.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn safe_time(&self) -> Result<(Option<Millis>, Vec<Damage>), ReadError> {
        if let (_, Some(time)) = self.origin() {
            return Ok((Some(time), Vec::new()));
        }
        let tail = Tail::read(self, TailLimits::default()).await?;
        Ok((tail.safe.get(), tail.damage))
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

#[cfg(test)]
mod tests {
    use super::super::testing::{Store, at_once, base, seconds};
    use super::*;

    #[test]
    fn names_count_if_all_objects_are_ahead_of_the_store_and_not_if_only_some_are() {
        const AHEAD: u64 = 7 * 3_600;
        for (last_ahead, safe) in [(AHEAD, AHEAD + 20), (0, 20)] {
            let store = Store::new(1);
            store.put_at(10, &names::catalog(1, seconds(AHEAD + 10)), Bytes::new());
            store.put_segment(10, AHEAD + 10, 1);
            store.put_segment(20, last_ahead + 20, 1);
            let source = at_once(Source::open(&store.root, &store.source.id));
            assert_eq!(at_once(source.safe_time()).0, Some(seconds(safe)));
        }
    }

    #[test]
    fn a_base_counts_only_while_all_its_parts_are_listed() {
        let store = Store::new(1);
        store.put_base(base(0, 10));
        let whole = at_once(store.source.timeline());
        let part = names::part(&names::base(&base(0, 10)), 1);
        at_once(store.source.bucket.delete(&part));
        let incomplete = at_once(store.source.timeline_after(&whole));
        assert_eq!(incomplete.bases_for(Millis::MAX), None);
        assert_eq!(
            Vec::from_iter(incomplete.damage()),
            [&missing(&store.source.id, &part)]
        );
        store.put_base(base(0, 10));
        assert!(
            at_once(store.source.timeline_after(&incomplete))
                .bases_for(Millis::MAX)
                .is_some()
        );
    }
}
