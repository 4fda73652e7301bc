//! Lets at most one of several standbys take over, with nothing but puts and lists.
//!
//! A standby writes a claim, and goes on only after a list that has no claim of another one. Of two that claim at once, at least one sees
//! the other. The one with the higher id then withdraws, by a further object, because the bucket may forbid deletion.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use longhaul_backup::in_bucket::Millis;
use longhaul_bucket::{Bucket, BucketError};
use tokio::time::{Instant, sleep};

const FOLDER: &str = "claims";
const WITHDRAWN: &str = ".withdrawn";

/// How long the standby with the lowest id waits for the others to withdraw, and how often it looks.
const WAIT_MAX: Duration = Duration::from_secs(5);
const LOOK_INTERVAL: Duration = Duration::from_millis(250);

/// The claims on the cluster in one folder, as the standby that is to become the cluster `id` sees them.
pub(super) struct Claims<'a> {
    bucket: Bucket,
    id: &'a str,
}

impl<'a> Claims<'a> {
    pub(super) fn new(of_cluster: &Bucket, id: &'a str) -> Self {
        Self {
            bucket: of_cluster.below(FOLDER),
            id,
        }
    }

    /// Writes a claim that stays. Returns the lowest id of the other standbys that have one.
    pub(super) async fn insist(&self, now: Millis) -> Result<Option<String>, BucketError> {
        self.bucket
            .put(&format!("{}-{}", self.id, now.0), Bytes::from("claimed"))
            .await?;
        self.other().await
    }

    /// Claims the cluster. If another standby keeps its claim, withdraws and returns the id of that one.
    pub(super) async fn contend(&self, now: Millis) -> Result<Option<String>, BucketError> {
        let (mut other, deadline) = (self.insist(now).await?, Instant::now() + WAIT_MAX);
        while other.as_deref() > Some(self.id) && Instant::now() < deadline {
            sleep(LOOK_INTERVAL).await;
            other = self.other().await?;
        }
        if other.is_some() {
            // Only this one: an earlier attempt may have written `promoted.json`.
            self.bucket
                .put(
                    &format!("{}-{}{WITHDRAWN}", self.id, now.0),
                    Bytes::from("withdrawn"),
                )
                .await?;
        }
        Ok(other)
    }

    async fn other(&self) -> Result<Option<String>, BucketError> {
        let names = BTreeSet::from_iter(self.bucket.list("").await?.into_iter().map(|it| it.name));
        let claims = names
            .iter()
            .filter(|it| !it.contains('.') && !names.contains(&format!("{it}{WITHDRAWN}")));
        let mut ids = claims.filter_map(|it| Some(it.split_once('-')?.0));
        Ok(ids.find(|it| *it != self.id).map(str::to_owned))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::UNIX_EPOCH;

    use longhaul_bucket::MemoryObjects;

    use super::*;

    const NOW: Millis = Millis(1);

    fn bucket() -> Bucket {
        Bucket::over(Arc::new(MemoryObjects::new(|| UNIX_EPOCH)))
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_claim_wins_and_can_be_repeated() {
        for ids in [["a", "b"], ["b", "a"]] {
            let bucket = bucket();
            let [first, second] = ids.map(|id| Claims::new(&bucket, id));
            assert_eq!(first.contend(NOW).await, Ok(None));
            assert_eq!(second.contend(NOW).await, Ok(Some(ids[0].to_owned())));
            assert_eq!(first.contend(Millis(2)).await, Ok(None));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn of_two_claims_at_once_that_with_the_lower_id_wins() {
        let bucket = bucket();
        let [lower, higher] = ["a", "b"].map(|id| Claims::new(&bucket, id));
        higher.insist(NOW).await.unwrap();
        assert_eq!(
            tokio::join!(lower.contend(NOW), higher.contend(NOW)),
            (Ok(None), Ok(Some("a".to_owned())))
        );
    }
}
