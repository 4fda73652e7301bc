//! `longhaul backup`: takes, lists and verifies backups, and shows the continuous one.

mod bucket_args;
mod create;
mod list;
mod renew;
mod status;
mod upload;
mod verify;

use std::num::NonZeroU32;
use std::path::Path;
use std::time::Duration;

use clap::{Args, Subcommand};
use longhaul_backup::in_bucket::Millis;
use longhaul_backup::{BackupLocation, series};

pub use self::bucket_args::BucketArgs;
use super::{Failure, Outcome, Output, Session, Target};

/// Subcommands of `longhaul backup`.
#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Show the continuous backup's status and latest restorable time
    ///
    /// Exits with 1 if there is no restorable time.
    Status(Box<Target>),
    /// Upload new base snapshots for the continuous backup
    ///
    /// Waits until every partition has a new base snapshot. Restoring to a later time then no longer depends on older
    /// objects.
    Renew {
        /// Stop waiting after this long; the upload continues in the background
        #[arg(long, value_name = "DURATION", value_parser = crate::typed::duration)]
        timeout: Option<Duration>,

        /// The cluster
        #[command(flatten)]
        target: Box<Target>,
    },
    /// Take an on-demand backup of a running cluster
    Create {
        /// New or empty directory, or a bucket URL such as s3://BUCKET/PATH. A backup in a directory is readable only
        /// by you
        #[arg(value_name = "DIR|URL")]
        location: BackupLocation,

        /// Rotate backups: write to a timestamped subdirectory, verify the new backup, then delete all but the newest N
        #[arg(long, value_name = "N")]
        keep: Option<NonZeroU32>,

        /// The bucket
        #[command(flatten)]
        bucket: BucketArgs,

        /// The cluster
        #[command(flatten)]
        target: Box<Target>,
    },
    /// List backups and their restorable times; works without a server
    List {
        /// Backup directory, or a bucket URL such as s3://BUCKET/PATH
        #[arg(value_name = "DIR|URL")]
        location: BackupLocation,

        /// The bucket
        #[command(flatten)]
        bucket: BucketArgs,

        /// Output format
        #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table, help_heading = crate::COMMON_OPTIONS)]
        output: Output,
    },
    /// Check a backup's integrity; works without a server
    ///
    /// Checks that the backup is complete, undamaged and consistent across partitions. A backup in a bucket is verified
    /// by restoring it to a directory under TMPDIR.
    Verify(VerifyArgs),
}

/// Arguments of `longhaul backup verify`.
#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// Backup directory, or a bucket URL such as s3://BUCKET/PATH. If it holds several backups from `backup create
    /// --keep`, the newest is used
    #[arg(value_name = "DIR|URL")]
    pub location: BackupLocation,

    /// The backup in the bucket
    #[command(flatten)]
    pub choice: BackupChoice,

    /// Output format
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table, help_heading = crate::COMMON_OPTIONS)]
    pub output: Output,
}

/// Chooses a backup in a bucket, and a time.
#[derive(Debug, Default, Args)]
pub struct BackupChoice {
    /// Point in time to restore from a bucket, with a time zone, such as '2026-12-25 10:14:00+01:00' or '2026-12-25
    /// 09:14:00 UTC' [default: the latest restorable time]
    #[arg(long, value_name = "TIME", value_parser = crate::typed::time_to_restore)]
    pub at: Option<Millis>,

    /// Cluster ID or ID prefix from `backup list`, if the bucket holds several clusters
    #[arg(long, value_name = "ID")]
    pub cluster: Option<String>,

    /// The bucket
    #[command(flatten)]
    pub bucket: BucketArgs,
}

impl BackupChoice {
    /// Checks that nothing is chosen, because the backup is in a directory.
    ///
    /// # Errors
    /// Something is.
    pub fn check_for_directory(&self) -> Result<(), Failure> {
        match (self.at, &self.cluster) {
            (None, None) => Ok(()),
            _ => Err(Failure::mistyped(
                "--at and --cluster need a URL, such as file:///DIRECTORY; a backup directory holds one cluster at one point in time",
            )),
        }
    }
}

pub(super) async fn execute(
    command: BackupCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    match command {
        BackupCommand::Status(target) => status::execute(&target, session).await,
        BackupCommand::Renew { timeout, target } => renew::execute(timeout, &target, session).await,
        BackupCommand::Create {
            location,
            keep,
            bucket,
            target,
        } => match (location, keep) {
            (BackupLocation::Directory(dir), None) => create::execute(&dir, &target, session).await,
            (BackupLocation::Directory(dir), Some(keep)) => {
                add_to_series(&dir, keep, &target, session).await
            }
            (BackupLocation::Bucket(url), keep) => {
                upload::execute((&url, &bucket.open(&url)?), keep, &target, session).await
            }
        },
        BackupCommand::List {
            location,
            bucket,
            output,
        } => list::execute(&location, &bucket, output, session).await,
        BackupCommand::Verify(VerifyArgs {
            location,
            choice,
            output,
        }) => {
            let BackupLocation::Directory(dir) = location else {
                return Err(Failure::failed(
                    "only the server's binary can verify a backup in a bucket",
                ));
            };
            choice.check_for_directory()?;
            verify::execute(&dir, output, session)
        }
    }
}

/// Adds a backup to those in `dir`, and removes old ones only when the new one is complete and undamaged.
async fn add_to_series(
    dir: &Path,
    keep: NonZeroU32,
    target: &Target,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let backup = series::directory_for(dir, session.now());
    create::execute(&backup, target, session).await?;
    verify::ensure_whole(&backup, session)?;
    let removed = series::prune(dir, keep.get() as usize).map_err(|error| {
        Failure::failed(format!(
            "the backup is complete, but old ones in {} cannot be removed: {error}",
            dir.display()
        ))
    })?;
    for old in removed {
        session.tell(format_args!("removed {}", old.display()));
    }
    Ok(Outcome::Done)
}
