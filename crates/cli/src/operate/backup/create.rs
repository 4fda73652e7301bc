//! `longhaul backup create`: writes the parts that the server sends into files.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use longhaul_backup::directory::{claim, create_file};
use longhaul_backup::manifest::{self, Manifest, checksum_text};
use longhaul_backup::{consistency, keys_and_settings};
use longhaul_proto::admin::v1 as wire;
use serde_json::json;
use wire::backup_part::Part;
use xxhash_rust::xxh3::Xxh3;

use super::super::connection::rejected;
use super::super::{Failure, Outcome, Session, Target, cluster::open};

pub(super) async fn execute(
    dir: &Path,
    target: &Target,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let mut connection = open(target).await?;
    claim(dir).map_err(|error| {
        let dir = dir.display();
        Failure::failed(match error.kind() {
            std::io::ErrorKind::DirectoryNotEmpty => {
                format!("{dir} is not empty; choose a new or empty directory for the backup")
            }
            _ => format!("{dir}: {error}"),
        })
    })?;
    let mut parts = connection.backup().await?;
    let mut writer = Writer::new(dir);
    let written = loop {
        let part = parts.message().await;
        let part = part.map_err(|status| rejected(connection.url(), &status))?;
        let part = part.and_then(|it| it.part).ok_or_else(|| {
            Failure::failed(format!(
                "the server ended the stream early; {} is incomplete, remove it",
                dir.display()
            ))
        })?;
        match writer.take(part).map_err(|error| writer.broken(&error))? {
            Step::More(Some(progress)) => {
                let (written, all) = writer.share();
                session.tell_share(written, all, progress);
            }
            Step::More(None) => {}
            Step::Done(manifest) => break manifest,
        }
    };
    written.write(dir)?;
    let bytes: u64 = written.partitions.iter().map(|it| it.file.bytes).sum();
    let rows: u64 = written.partitions.iter().map(|it| it.file.rows).sum();
    let count = written.partitions.len();
    let said = || {
        let dir = dir.display();
        format!(
            "copied {count} partitions to {dir}: {rows} rows, {bytes} bytes, as of {}",
            written.taken_at
        )
    };
    let result = || json!({ "dir": dir, "partitions": count, "rows": rows, "bytes": bytes, "taken_at": written.taken_at });
    session.print(target.output, said, result)?;
    Ok(Outcome::Done)
}

/// Writes the files of a backup.
struct Writer {
    dir: PathBuf,
    manifest: Option<Manifest>,
    /// The partitions whose rows are still to come, in the order in which the server sends them.
    copies: std::vec::IntoIter<manifest::PartitionCopy>,
    open: Option<OpenFile>,
}

struct OpenFile {
    copy: manifest::PartitionCopy,
    name: String,
    file: File,
    bytes: u64,
    hasher: Xxh3,
}

enum Step {
    More(Option<String>),
    Done(Manifest),
}

/// Why the received parts do not make a valid backup.
#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error(transparent)]
    Disk(#[from] std::io::Error),
    #[error("the server sent {0}")]
    Sent(&'static str),
    #[error(transparent)]
    Inconsistent(#[from] Mismatch),
}

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Mismatch(consistency::Inconsistent);

impl Writer {
    fn new(dir: &Path) -> Self {
        Self {
            dir: dir.to_owned(),
            manifest: None,
            copies: Vec::new().into_iter(),
            open: None,
        }
    }

    /// Returns the number of written partitions and of all partitions.
    fn share(&self) -> (u64, u64) {
        let written = self.manifest.as_ref().map_or(0, |it| it.partitions.len());
        let left = self.copies.len() + usize::from(self.open.is_some());
        (written as u64, (written + left) as u64)
    }

    fn broken(&self, error: &Broken) -> Failure {
        let dir = self.dir.display();
        Failure::failed(format!("{error}; {dir} is incomplete, remove it"))
    }

    fn take(&mut self, part: Part) -> Result<Step, Broken> {
        match part {
            Part::Begin(begin) if self.manifest.is_none() => self.begin(begin)?,
            Part::Begin(_) => return Err(Broken::Sent("a second header")),
            Part::Rows(rows) => self.write(&rows)?,
            Part::PartitionEnd(end) => {
                return self.end_partition(&end).map(|it| Step::More(Some(it)));
            }
            Part::End(_) => return self.end().map(Step::Done),
        }
        Ok(Step::More(None))
    }

    fn begin(&mut self, begin: wire::BackupBegin) -> Result<(), Broken> {
        let copies: Vec<_> = begin.partitions.iter().map(copy).collect();
        if copies.len() != begin.partition_count as usize {
            return Err(Broken::Sent("the wrong number of partitions"));
        }
        if let Some(found) = consistency::inconsistency(&copies) {
            return Err(Mismatch(found).into());
        }
        if let Some(content) = &begin.keys_and_settings {
            keys_and_settings::write(&self.dir, content)?;
        }
        self.copies = copies.into_iter();
        self.manifest = Some(content(begin));
        self.next_file()
    }

    fn next_file(&mut self) -> Result<(), Broken> {
        self.open = match self.copies.next() {
            None => None,
            Some(copy) => {
                let name = format!("partition-{:05}.rows", copy.id);
                Some(OpenFile {
                    file: create_file(&self.dir.join(&name))?,
                    copy,
                    name,
                    bytes: 0,
                    hasher: Xxh3::new(),
                })
            }
        };
        Ok(())
    }

    fn write(&mut self, rows: &[u8]) -> Result<(), Broken> {
        let open = self.open.as_mut();
        let open = open.ok_or(Broken::Sent("rows outside a partition"))?;
        open.file.write_all(rows)?;
        open.hasher.update(rows);
        open.bytes += rows.len() as u64;
        Ok(())
    }

    fn end_partition(&mut self, end: &wire::PartitionEnd) -> Result<String, Broken> {
        let open = self.open.take();
        let open = open.filter(|open| open.copy.id == end.id);
        let open = open.ok_or(Broken::Sent("the end of a partition out of order"))?;
        if (open.bytes, open.hasher.digest()) != (end.bytes, end.checksum) {
            return Err(Broken::Sent("rows that do not match their checksum"));
        }
        open.file.sync_all()?;
        let (id, bytes) = (open.copy.id, open.bytes);
        let manifest = self
            .manifest
            .as_mut()
            .expect("a file is only open after the header");
        manifest.partitions.push(manifest::Partition {
            copy: open.copy,
            file: manifest::RowsFile {
                name: open.name,
                rows: end.rows,
                bytes,
                checksum: checksum_text(end.checksum),
            },
        });
        self.next_file()?;
        Ok(format!("partition {id}: {} rows, {bytes} bytes", end.rows))
    }

    fn end(&mut self) -> Result<Manifest, Broken> {
        let whole = self.open.is_none();
        let manifest = self.manifest.take().filter(|_| whole);
        manifest.ok_or(Broken::Sent(
            "the end before the last partition was complete",
        ))
    }
}

fn content(begin: wire::BackupBegin) -> Manifest {
    let taken_at = UNIX_EPOCH + Duration::from_millis(begin.taken_at_ms);
    Manifest {
        cluster: manifest::Cluster {
            id: begin.cluster_id,
            partitions: begin.partition_count,
            replicas: begin.replicas,
        },
        taken_at: humantime::format_rfc3339_seconds(taken_at).to_string(),
        version: begin.version,
        rows_format: begin.rows_format,
        hubs: begin.hubs.unwrap_or_default().into(),
        partitions: Vec::new(),
    }
}

fn copy(copy: &wire::PartitionCopy) -> manifest::PartitionCopy {
    let exchanged = copy.exchanged.iter().map(|it| manifest::Exchanged {
        partition: it.partition,
        sent: it.sent,
        acknowledged: it.acknowledged,
        received: it.received,
    });
    manifest::PartitionCopy {
        id: copy.id,
        term: copy.term,
        index: copy.index,
        exchanged: exchanged.collect(),
    }
}
