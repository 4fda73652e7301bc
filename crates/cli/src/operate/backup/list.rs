//! `longhaul backup list`: the backups in a directory or a bucket, and the times that they can restore.

use std::fmt::Display;
use std::path::Path;

use longhaul_backup::in_bucket::{Found, Millis, ReadError, Source, Window, find_all};
use longhaul_backup::manifest::{Manifest, ManifestError};
use longhaul_backup::{BackupLocation, series};
use longhaul_bucket::Bucket;
use serde_json::json;

use super::super::{Failure, Outcome, Output, Session};
use super::BucketArgs;
use crate::document::{Document, Fit};

/// A backup, and the times that it can restore.
type Listed = (Found, Vec<Window>);

pub(super) async fn execute(
    location: &BackupLocation,
    bucket: &BucketArgs,
    output: Output,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let (all, name) = match location {
        BackupLocation::Directory(dir) => {
            if let Err(error @ ManifestError::IsBucket) = Manifest::read(dir) {
                return Err(Failure::mistyped(format!("{}: {error}", dir.display())));
            }
            (in_directory(dir, session)?, dir.display().to_string())
        }
        BackupLocation::Bucket(url) => {
            let mut all = in_bucket(&bucket.open(url)?, session).await?;
            if let Some(dir) = url.directory().filter(|it| all.is_empty() && it.is_dir()) {
                all = in_directory(dir, session)?;
            }
            (all, url.to_string())
        }
    };
    let table = || match all.is_empty() {
        true => Document::from(format!("there is no backup at {name}")),
        false => Document::table(
            &["ID", "KIND", "FROM", "TO", "NOTE"],
            all.iter().flat_map(rows).collect(),
            Fit {
                optional: &["KIND"],
                names: &[],
                sentence: Some("NOTE"),
            },
        ),
    };
    let result = || {
        let backups = all.iter().map(|(found, windows)| {
            let windows = windows
                .iter()
                .map(|it| json!({ "from": it.from.to_string(), "to": it.to.to_string() }));
            json!({
                "id": found.id,
                "cluster_id": found.cluster_id,
                "kind": kind(found),
                "windows": Vec::from_iter(windows),
                "promoted_to": found.promoted_to,
            })
        });
        json!({ "backups": Vec::from_iter(backups) })
    };
    session.print(output, table, result)?;
    Ok(Outcome::Done)
}

/// Lists backups with their paths as ids, because the other commands take these. Reads only their manifests.
fn in_directory(dir: &Path, session: &mut Session<'_>) -> Result<Vec<Listed>, Failure> {
    let backups = series::all(dir).map_err(|error| {
        let dir = dir.display();
        Failure::mistyped(format!(
            "{dir}: {error}; name a directory with backups, or a bucket, such as s3://BUCKET/PATH"
        ))
    })?;
    let read = |backup: &Path| -> Result<Listed, String> {
        let id = backup.display().to_string();
        let failed = |error: &dyn Display| format!("{id}: {error}");
        let manifest = Manifest::read(backup).map_err(|it| failed(&it))?;
        let at = manifest
            .taken_at
            .parse::<Millis>()
            .map_err(|it| failed(&it))?;
        let found = Found {
            id,
            cluster_id: manifest.cluster.id,
            single: Some(at),
            promoted_to: None,
        };
        Ok((found, vec![Window { from: at, to: at }]))
    };
    let mut all = Vec::new();
    for backup in backups {
        match read(&backup) {
            Ok(listed) => all.push(listed),
            Err(error) => session.tell(error),
        }
    }
    Ok(all)
}

async fn in_bucket(bucket: &Bucket, session: &mut Session<'_>) -> Result<Vec<Listed>, Failure> {
    let mut all = Vec::new();
    for found in find_all(bucket).await? {
        let windows = match windows(bucket, &found, session).await {
            Err(error @ ReadError::Bucket(_)) => return Err(error.into()),
            Err(error) => {
                session.tell(error);
                Vec::new()
            }
            Ok(windows) => windows,
        };
        all.push((found, windows));
    }
    Ok(all)
}

/// Reads only the list of bases and gaps, and the newest segments, so it misses damage that the cluster has not found.
async fn windows(
    bucket: &Bucket,
    found: &Found,
    session: &mut Session<'_>,
) -> Result<Vec<Window>, ReadError> {
    let source = Source::open(bucket, &found.id).await?;
    let (timeline, (safe, of_log)) = (source.timeline().await?, source.safe_time().await?);
    for damage in timeline.damage().chain(&of_log) {
        session.tell(damage);
    }
    Ok(safe.map(|safe| timeline.windows(safe)).unwrap_or_default())
}

fn kind(found: &Found) -> &'static str {
    found.single.map_or("continuous", |_| "single")
}

fn rows((found, windows): &Listed) -> Vec<Vec<String>> {
    let row = |times: [String; 2], note: String| {
        [[found.id.clone(), kind(found).to_owned()], times]
            .concat()
            .into_iter()
            .chain([note])
            .collect()
    };
    let Some((last, earlier)) = windows.split_last() else {
        return vec![row(
            ["-", "-"].map(str::to_owned),
            "no restorable time".to_owned(),
        )];
    };
    let times = |it: &Window| [it.from, it.to].map(|time| time.to_string());
    let successor = found
        .promoted_to
        .as_ref()
        .map(|it| format!("{it} has taken over"));
    let earlier = earlier
        .iter()
        .map(|it| row(times(it), "a gap follows".to_owned()));
    earlier
        .chain([row(times(last), successor.unwrap_or_default())])
        .collect()
}
