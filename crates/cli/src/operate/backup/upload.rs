//! `longhaul backup create URL`: uploads the parts that the server sends, as one base for each partition.

use std::num::NonZeroU32;

use longhaul_backup::in_bucket::{
    Base, BaseWriter, Description, FORMAT, Millis, ReadError, Record, Source, catalog_object,
    encoding, names,
};
use longhaul_bucket::{Bucket, BucketError, Location};
use longhaul_proto::admin::v1 as wire;
use serde_json::json;
use wire::backup_part::Part;
use xxhash_rust::xxh3::Xxh3;

use super::super::connection::rejected;
use super::super::{Failure, Outcome, Session, Target, cluster::open};
use crate::text;

/// The stream of a backup.
struct Parts {
    stream: tonic::Streaming<wire::BackupPart>,
    server: String,
}

impl Parts {
    async fn next(&mut self) -> Result<Part, Failure> {
        let part = self.stream.message().await;
        let part = part.map_err(|status| rejected(&self.server, &status))?;
        part.and_then(|it| it.part)
            .ok_or_else(|| unexpected("the end of the stream"))
    }
}

fn unexpected(what: &str) -> Failure {
    Failure::failed(format!(
        "the server sent {what} out of order; the backup is incomplete, and is not listed"
    ))
}

impl From<BucketError> for Failure {
    fn from(error: BucketError) -> Self {
        Self::failed(error.to_string())
    }
}

impl From<ReadError> for Failure {
    fn from(error: ReadError) -> Self {
        Self::failed(error.to_string())
    }
}

pub(super) async fn execute(
    (url, bucket): (&Location, &Bucket),
    keep: Option<NonZeroU32>,
    target: &Target,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let mut connection = open(target).await?;
    let mut parts = Parts {
        stream: connection.backup().await?,
        server: connection.url().to_owned(),
    };
    let Part::Begin(begin) = parts.next().await? else {
        return Err(unexpected("rows"));
    };
    let (time, count) = (Millis(begin.taken_at_ms), begin.partitions.len());
    let id = names::single(&begin.cluster_id, time);
    let folder = bucket.below(&id);
    let catalog = catalog_object(
        begin.hubs.unwrap_or_default(),
        begin.keys_and_settings.unwrap_or_default(),
    );
    folder.put(&names::catalog(0, time), catalog).await?;
    let (mut rows, mut bytes) = (0, 0);
    for (done, copy) in (1..).zip(&begin.partitions) {
        let base = Base {
            partition: copy.id,
            index: copy.index,
            began: time.0,
            time: time.0,
            ..Base::default()
        };
        let end = upload_rows(BaseWriter::new(folder.clone(), base), copy.id, &mut parts).await?;
        (rows, bytes) = (rows + end.rows, bytes + end.bytes);
        let progress = format!(
            "partition {}: {} rows, {}",
            copy.id,
            end.rows,
            text::bytes(end.bytes)
        );
        session.tell_share(done, count as u64, progress);
    }
    if !matches!(parts.next().await?, Part::End(_)) {
        return Err(unexpected("rows"));
    }
    let description = Description {
        format: FORMAT,
        release: begin.version,
        rows_format: begin.rows_format,
        partitions: begin.partition_count,
        replicas: begin.replicas,
        interval_ms: 0,
    };
    folder.put(Description::NAME, description.encode()).await?;
    if let Some(keep) = keep {
        read_back(&Source::open(bucket, &id).await?, time).await?;
        prune(bucket, (&begin.cluster_id, time), keep, session).await?;
    }
    let said =
        || format!("copied {count} partitions to {url}: {rows} rows, {bytes} bytes, as of {time}");
    let result = || {
        let (url, taken_at) = (url.to_string(), time.to_string());
        json!({ "url": url, "id": id, "partitions": count, "rows": rows, "bytes": bytes, "taken_at": taken_at })
    };
    session.print(target.output, said, result)?;
    Ok(Outcome::Done)
}

async fn upload_rows(
    mut writer: BaseWriter,
    partition: u32,
    parts: &mut Parts,
) -> Result<wire::PartitionEnd, Failure> {
    let (mut waiting, mut hasher) = (Vec::new(), Xxh3::new());
    loop {
        let end = match parts.next().await? {
            Part::Rows(rows) => {
                hasher.update(&rows);
                waiting.extend_from_slice(&rows);
                None
            }
            Part::PartitionEnd(end) if (end.id, end.checksum) == (partition, hasher.digest()) => {
                Some(end)
            }
            _ => return Err(unexpected("the end of a partition")),
        };
        if waiting.len() >= encoding::OBJECT_BYTES || (end.is_some() && !waiting.is_empty()) {
            writer.add(encoding::pack(&waiting), waiting.len()).await?;
            waiting.clear();
        }
        if let Some(end) = end {
            writer.finish().await?;
            return Ok(end);
        }
    }
}

/// Checks all rows of a single backup against their checksums.
async fn read_back(source: &Source, time: Millis) -> Result<(), Failure> {
    let timeline = source.timeline().await?;
    let incomplete =
        || Failure::failed("the bucket does not list the new backup; no old one was removed");
    for (folder, base) in timeline.bases_for(time).ok_or_else(incomplete)? {
        if let Some((_, damage)) = source.damage_of_base(folder, base.parts).await? {
            return Err(ReadError::from(damage).into());
        }
    }
    Ok(())
}

/// Removes all single backups of a cluster up to `time`, except for the newest `keep` complete ones.
async fn prune(
    bucket: &Bucket,
    (cluster, time): (&str, Millis),
    keep: NonZeroU32,
    session: &mut Session<'_>,
) -> Result<(), Failure> {
    let mut kept = 0;
    for id in bucket.folders("").await?.into_iter().rev() {
        if !matches!(names::of_backup(&id), Some((of, Some(at))) if of == cluster && at <= time) {
            continue;
        }
        let folder = bucket.below(&id);
        if kept < keep.get() && folder.get(Description::NAME).await?.is_some() {
            kept += 1;
            continue;
        }
        // Without it, the rest of a backup whose removal was interrupted is incomplete.
        folder.delete(Description::NAME).await?;
        for object in folder.list("").await? {
            folder.delete(&object.name).await?;
        }
        session.tell(format_args!("removed {id}"));
    }
    Ok(())
}
