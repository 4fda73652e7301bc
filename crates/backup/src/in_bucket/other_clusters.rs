//! Looks in a bucket for the clusters that may serve the same data as one that is about to be created.

use std::fmt;
use std::time::Duration;

use longhaul_bucket::Bucket;

use super::{Catalogs, Millis, Promoted, ReadError, Source, find_all, seals};

/// A cluster counts as running until it has missed this many uploads.
const MISSED_UPLOADS: u32 = 3;

/// A cluster that may serve the same data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OtherCluster {
    /// The original, which is not sealed, with the age of its last upload.
    Running(String, Duration),
    /// The one that has taken over from the original.
    Successor(String),
    /// One whose backup has begun after the original's last upload, as that of a restored cluster does.
    Newer(String),
}

impl fmt::Display for OtherCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Running(id, age) => write!(
                f,
                "cluster {id} may still run: it has uploaded {:.1} s ago",
                age.as_secs_f64()
            ),
            Self::Successor(id) => write!(f, "cluster {id} has taken over"),
            Self::Newer(id) => write!(
                f,
                "the newer cluster {id} uploads to the same URL, and may have been restored from this one"
            ),
        }
    }
}

/// Returns whether a cluster seems to run, given the time of its last upload.
#[must_use]
pub fn seems_to_run(last_upload: Millis, interval: Duration, now: Millis) -> bool {
    now.since(last_upload) <= interval * MISSED_UPLOADS
}

/// Returns the cluster that may serve the data of the cluster `id`, as far as the continuous backups in `bucket` show one.
///
/// # Errors
/// [`ReadError`].
pub async fn other_cluster(
    bucket: &Bucket,
    id: &str,
    now: Millis,
) -> Result<Option<OtherCluster>, ReadError> {
    let mut all = find_all(bucket).await?;
    all.retain(|it| it.single.is_none());
    if all.iter().all(|it| it.id != id) {
        return Ok(None);
    }
    let original = Source::open(bucket, id).await?;
    if let Some(promoted) = original.record::<Promoted>().await? {
        return Ok(Some(OtherCluster::Successor(promoted.cluster_id)));
    }
    let Some(last) = original.last_upload().await? else {
        return Ok(None);
    };
    if seems_to_run(last, original.description.interval(), now)
        && seals::read(&original).await?.is_none()
    {
        return Ok(Some(OtherCluster::Running(id.to_owned(), now.since(last))));
    }
    for found in all.into_iter().filter(|it| it.id != id) {
        // The key may not allow reading the backups of other clusters.
        if is_newer(bucket, &found.id, last, now).await == Ok(true) {
            return Ok(Some(OtherCluster::Newer(found.id)));
        }
    }
    Ok(None)
}

/// Returns a cluster that has, or may have, taken over from the `original`, whether or not it still runs.
///
/// # Errors
/// [`ReadError`].
pub async fn successor(bucket: &Bucket, original: &Source) -> Result<Option<String>, ReadError> {
    if let Some(promoted) = original.record::<Promoted>().await? {
        return Ok(Some(promoted.cluster_id));
    }
    let Some(last) = original.last_upload().await? else {
        return Ok(None);
    };
    let others = find_all(bucket).await?.into_iter();
    for found in others.filter(|it| it.single.is_none() && it.id != original.id) {
        if let Ok(Some(_)) = begun_after(bucket, &found.id, last).await {
            return Ok(Some(found.id));
        }
    }
    Ok(None)
}

/// Returns whether the cluster `id` runs, and has no catalog from before `time`.
async fn is_newer(bucket: &Bucket, id: &str, time: Millis, now: Millis) -> Result<bool, ReadError> {
    let Some(source) = begun_after(bucket, id, time).await? else {
        return Ok(false);
    };
    let runs = |last| seems_to_run(last, source.description.interval(), now);
    Ok(source.last_upload().await?.is_some_and(runs))
}

/// Opens the backup of the cluster `id` if it has no catalog from before `time`.
async fn begun_after(bucket: &Bucket, id: &str, time: Millis) -> Result<Option<Source>, ReadError> {
    let source = Source::open(bucket, id).await?;
    let first = Catalogs::list(&source, []).await?.first_time();
    Ok((first > Some(time)).then_some(source))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::super::testing::{Store, at_once, seconds};
    use super::super::{Record, names};
    use super::*;

    #[test]
    fn a_running_original_a_newer_cluster_and_a_successor_are_found() {
        let store = Store::new(1);
        let id = store.source.id.clone();
        let found = |now| at_once(other_cluster(&store.root, &id, seconds(now)));
        let add_cluster = |digit, began| {
            let other = Store::beside(store.objects.clone(), digit, 1);
            other.put_at(began, &names::catalog(1, seconds(began)), Bytes::new());
            other.put_segment(200, 200, 1);
        };
        store.put_segment(100, 100, 1);
        assert_eq!(
            found(115),
            Some(OtherCluster::Running(id.clone(), Duration::from_secs(15)))
        );
        assert_eq!(found(116), None);
        at_once(seals::write(&store.source.bucket, Some(1)));
        assert_eq!(found(101), None);

        add_cluster("b", 50);
        assert_eq!(found(200), None);
        add_cluster("c", 150);
        assert_eq!(found(200), Some(OtherCluster::Newer("c".repeat(32))));
        assert_eq!(found(300), None);

        let promoted = Promoted {
            cluster_id: "d".to_owned(),
            at_ms: seconds(300),
        };
        store.put_at(300, Promoted::NAME, promoted.encode());
        assert_eq!(found(300), Some(OtherCluster::Successor("d".to_owned())));
    }
}
