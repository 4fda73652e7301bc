//! `longhaul backup`: copies a running cluster into a directory, and verifies such a backup.

mod create;
mod verify;

use std::num::NonZeroU32;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use longhaul_backup::{parse_directory, series};

use super::{Failure, Outcome, Session, Target};

/// Subcommands of `longhaul backup`.
#[derive(Debug, Subcommand)]
pub enum BackupCommand {
    /// Copy all data of a running cluster into a directory
    Create {
        /// Directory to write, which must be new or empty; only you can read the backup
        #[arg(value_name = "DIR", value_parser = parse_directory)]
        dir: PathBuf,

        /// Write into a new directory in DIR, named after the time, verify the backup, and then remove all but the newest N;
        /// for regular backups
        #[arg(long, value_name = "N")]
        keep: Option<NonZeroU32>,

        /// The cluster
        #[command(flatten)]
        target: Box<Target>,
    },
    /// Check that a backup is complete, undamaged and consistent across partitions; needs no server
    Verify(VerifyArgs),
}

/// Arguments of `longhaul backup verify`.
#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// Directory that `backup create` has written; with several backups of `--keep`, the newest is verified
    #[arg(value_name = "DIR", value_parser = parse_directory)]
    dir: PathBuf,

    /// Output format
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = super::Output::Table)]
    output: super::Output,
}

pub(super) async fn execute(
    command: BackupCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    match command {
        BackupCommand::Create {
            dir,
            keep: None,
            target,
        } => create::execute(&dir, &target, session).await,
        BackupCommand::Create {
            dir,
            keep: Some(keep),
            target,
        } => add_to_series(&dir, keep, &target, session).await,
        BackupCommand::Verify(VerifyArgs { dir, output }) => verify::execute(&dir, output, session),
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
