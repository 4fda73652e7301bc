//! Records whether a cluster is sealed, also in a bucket that forbids deleting and replacing objects.
//!
//! Normally `sealed.json` exists while the cluster is sealed. Once the bucket has rejected to delete it, each change is a further object
//! in `seals/`, and the last one counts.

use bytes::Bytes;
use longhaul_bucket::{Bucket, BucketError};

use super::{ReadError, Record, Sealed, Source};

const FOLDER: &str = "seals";

/// Returns the number of the recorded seal; `None` if the cluster may be open.
///
/// # Errors
/// [`ReadError`].
pub async fn read(source: &Source) -> Result<Option<u64>, ReadError> {
    let sealed = source.record::<Sealed>().await?;
    Ok(match last_change(&source.bucket).await? {
        Some((_, seal)) => seal,
        None => sealed.map(|it| it.seal),
    })
}

/// Records a seal in the folder of a cluster, or withdraws it.
///
/// # Errors
/// A request has failed.
pub async fn write(bucket: &Bucket, seal: Option<u64>) -> Result<(), BucketError> {
    let last = last_change(bucket).await?;
    if last.is_none() {
        let written = match seal {
            Some(seal) => bucket.put(Sealed::NAME, Sealed { seal }.encode()).await,
            None if bucket.get(Sealed::NAME).await?.is_none() => Ok(()),
            None => bucket.delete(Sealed::NAME).await,
        };
        if !written.as_ref().is_err_and(|it| it.is_forbidden) {
            return written;
        }
    }
    let number = last.map_or(1, |(number, _)| number + 1);
    // Of two changes with the same number, `open` is listed last.
    let state = seal.map_or("open".to_owned(), |it| it.to_string());
    bucket
        .put(&format!("{FOLDER}/{number:06}-{state}"), Bytes::from(state))
        .await
}

/// Returns the number of the last change in [`FOLDER`], with its seal.
async fn last_change(bucket: &Bucket) -> Result<Option<(u32, Option<u64>)>, BucketError> {
    Ok(bucket
        .below(FOLDER)
        .list("")
        .await?
        .iter()
        .rev()
        .find_map(|it| {
            let (number, state) = it.name.split_once('-')?;
            Some((number.parse().ok()?, state.parse().ok()))
        }))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering::Relaxed;

    use super::super::testing::{Store, at_once};
    use super::*;

    #[test]
    fn the_last_change_counts_whether_or_not_the_bucket_allows_deletion() {
        for is_locked in [false, true] {
            let Store {
                objects, source, ..
            } = Store::new(1);
            objects.is_locked.store(is_locked, Relaxed);
            for seal in [None, Some(7), None, None, Some(3), None] {
                at_once(write(&source.bucket, seal));
                assert_eq!(at_once(read(&source)), seal);
            }
            assert_eq!(at_once(source.bucket.list(FOLDER)).is_empty(), !is_locked);
        }
    }
}
