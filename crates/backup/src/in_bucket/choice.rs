//! Finds the backups at a URL, and chooses the one that a command means.

use std::collections::BTreeSet;

use longhaul_bucket::Bucket;

use super::source::record;
use super::{Description, Millis, Promoted, ReadError, Record, names};

/// A backup at a URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The name of its folder.
    pub id: String,
    /// The cluster that was backed up.
    pub cluster_id: String,
    /// The time, if it is a single backup.
    pub single: Option<Millis>,
    /// The cluster that has taken over.
    pub promoted_to: Option<String>,
}

/// Lists the backups by cluster and time, without single ones that were not finished.
///
/// # Errors
/// [`ReadError`].
pub async fn find_all(bucket: &Bucket) -> Result<Vec<Found>, ReadError> {
    if bucket.get(Description::NAME).await?.is_some() {
        let advice = "this is the folder of one backup; name the folder above it, and choose this one with --cluster";
        return Err(ReadError::Unusable(advice.to_owned()));
    }
    let mut found = Vec::new();
    for id in bucket.folders("").await? {
        let Some((cluster_id, single)) = names::of_backup(&id) else {
            continue;
        };
        let promoted = match single {
            Some(_) if bucket.below(&id).get(Description::NAME).await?.is_none() => continue,
            Some(_) => None,
            None => match record::<Promoted>(bucket, &id).await {
                // The command has to name the cluster then.
                Err(ReadError::Damage(_)) => None,
                read => read?,
            },
        };
        found.push(Found {
            cluster_id: cluster_id.to_owned(),
            single,
            promoted_to: promoted.map(|it| it.cluster_id),
            id,
        });
    }
    Ok(found)
}

/// Chooses among the backups whose ids begin with `wanted`, or else among those of clusters from which no other one at the URL
/// has taken over. Prefers the continuous backup, and then the newest single one up to `at`.
///
/// # Errors
/// There is none, or there are those of several clusters.
pub fn choose<'a>(
    all: &'a [Found],
    wanted: Option<&str>,
    at: Option<Millis>,
) -> Result<&'a Found, ReadError> {
    let has = |cluster: &String| all.iter().any(|it| it.cluster_id == *cluster);
    let superseded = all
        .iter()
        .filter(|it| it.promoted_to.as_ref().is_some_and(has));
    let superseded = BTreeSet::from_iter(superseded.map(|it| &it.cluster_id));
    let candidates = all.iter().filter(|it| match wanted {
        Some(wanted) => it.id.starts_with(wanted),
        None => !superseded.contains(&it.cluster_id),
    });
    let clusters = BTreeSet::from_iter(candidates.clone().map(|it| &*it.cluster_id));
    if clusters.len() > 1 {
        return Err(ReadError::Unusable(format!(
            "there are backups of several clusters: {}; choose one with --cluster. `longhaul cluster status` shows the ID of a running cluster",
            Vec::from_iter(clusters).join(", ")
        )));
    }
    let preference = |it: &&Found| match it.single {
        None => (true, Millis::MAX),
        Some(time) => (at.is_none_or(|at| time <= at), time),
    };
    candidates.max_by_key(preference).ok_or_else(|| {
        ReadError::Unusable(match wanted {
            Some(wanted) => format!("there is no backup whose id begins with {wanted}"),
            None => "there is no backup".to_owned(),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(cluster: &str, single: Option<u64>, promoted_to: Option<&str>) -> Found {
        Found {
            id: single.map_or(cluster.to_owned(), |time| format!("{cluster}-{time}")),
            cluster_id: cluster.to_owned(),
            single: single.map(Millis),
            promoted_to: promoted_to.map(str::to_owned),
        }
    }

    #[test]
    fn promotions_are_followed_and_other_doubts_are_rejected() {
        let (a, a1, a2) = (
            found("a", None, Some("b")),
            found("a", Some(1), None),
            found("a", Some(2), None),
        );
        let (b, c) = (found("b", None, None), found("c", None, None));
        for (all, wanted, at, expected) in [
            (vec![], None, None, Err("there is no backup")),
            (vec![&a, &a1], None, None, Ok("a")),
            (vec![&a, &a1, &b], None, None, Ok("b")),
            (vec![&a, &a1, &b], Some("a"), None, Ok("a")),
            (vec![&a, &a1, &b], Some("a-1"), None, Ok("a-1")),
            (vec![&a, &b], Some("c"), None, Err("begins with c")),
            (vec![&a, &b, &c], None, None, Err("b, c; choose one")),
            (vec![&a1, &a2], None, None, Ok("a-2")),
            (vec![&a1, &a2], None, Some(Millis(1)), Ok("a-1")),
        ] {
            let all = Vec::from_iter(all.into_iter().cloned());
            match (choose(&all, wanted, at), expected) {
                (Ok(chosen), Ok(id)) => assert_eq!(chosen.id, id),
                (Err(error), Err(says)) => assert!(error.to_string().contains(says), "{error}"),
                (chosen, expected) => panic!("{chosen:?} instead of {expected:?}"),
            }
        }
    }
}
