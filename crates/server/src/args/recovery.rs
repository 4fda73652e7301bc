//! The commands that make a new cluster from the data of another one.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use longhaul_backup::BackupLocation;
use longhaul_bucket::Location;
use longhaul_cli::operate::{BackupChoice, BucketArgs};
use longhaul_cli::{COMMON_OPTIONS, Output};
use longhaul_config::{Config, Loaded};

use super::{NodeArgs, environment, partition_count};

/// Arguments of `longhaul restore`.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// Backup directory, or a bucket URL such as s3://BUCKET/PATH. If it holds several backups from `backup create
    /// --keep`, the newest is used
    #[arg(value_name = "DIR|URL")]
    pub backup: BackupLocation,

    /// The backup in the bucket
    #[command(flatten)]
    pub choice: BackupChoice,

    /// Run work as soon as the new cluster starts [default: pause all task hubs, so that no work, batch jobs or retention purges run
    /// until `hub resume`]
    #[arg(long)]
    pub resume: bool,

    /// Enable the API keys of an on-demand backup, including any that you have revoked since [default: disable them until `key enable`]
    #[arg(long)]
    pub enable_keys: bool,

    /// Skip the confirmation prompt, even if the original cluster or a successor may still be running
    #[arg(short, long)]
    pub yes: bool,

    /// Skip the restore if this node already has data, or if another node in `cluster.peers` is restoring the backup or
    /// already belongs to a cluster. Safe to run before every start
    #[arg(long)]
    pub if_new: bool,

    /// Number of partitions in the new cluster, a power of two up to 1024 [default: same as the backup]
    #[arg(long, value_name = "N", value_parser = partition_count)]
    pub partitions: Option<u32>,

    /// The first node of the new cluster
    #[command(flatten)]
    pub node: NodeArgs,
}

/// Arguments of `longhaul recover`.
#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// Data directories of other surviving nodes, or copies of them; required if this node does not hold every
    /// partition
    #[arg(value_name = "DIR")]
    pub others: Vec<PathBuf>,

    /// Leave out the instances and entities whose data is damaged [default: list them, and change nothing]
    #[arg(long)]
    pub drop_damaged: bool,

    /// Skip the confirmation prompt
    #[arg(short, long)]
    pub yes: bool,

    /// The node that is left, and the first one of the new cluster
    #[command(flatten)]
    pub node: NodeArgs,
}

/// The commands of `longhaul standby`.
#[derive(Debug, Subcommand)]
pub enum StandbyCommand {
    /// Continuously replay a cluster's backup into a local data directory
    ///
    /// After promotion, the process keeps running as `longhaul server`.
    Run(Box<StandbyRunArgs>),
    /// Show the local standby's replication progress
    Status(StandbyLocation),
    /// Fail over by making the local standby the first node of a new cluster
    ///
    /// Seal the old cluster first with `longhaul cluster seal`, or pass --force.
    Promote {
        /// Fail over even though the old cluster is not sealed, losing its most recent changes. Stop its workers first.
        /// If the old cluster is still running, it seals itself permanently
        #[arg(long)]
        force: bool,

        /// With --force, skip the confirmation prompt, even if the old cluster is still uploading or another cluster
        /// has taken over
        #[arg(short, long)]
        yes: bool,

        /// The standby
        #[command(flatten)]
        location: StandbyLocation,
    },
}

/// Arguments of `longhaul standby run`.
#[derive(Debug, Args)]
pub struct StandbyRunArgs {
    /// The `backup.url` of the cluster to follow
    pub url: Location,

    /// Cluster ID or ID prefix from `backup list`, if the bucket holds several clusters
    #[arg(long, value_name = "ID")]
    pub cluster: Option<String>,

    /// The bucket
    #[command(flatten)]
    pub bucket: BucketArgs,

    /// The node that the standby becomes
    #[command(flatten)]
    pub node: NodeArgs,
}

/// Names a standby that runs on this machine.
#[derive(Debug, Args)]
pub struct StandbyLocation {
    /// The standby's configuration file
    #[arg(long, value_name = "FILE", env = "LONGHAUL_CONFIG")]
    config: Option<PathBuf>,

    /// The standby's data directory [default: node.data_dir, or ./longhaul-data]
    #[arg(long, visible_alias = "data-dir", value_name = "DIR")]
    data: Option<PathBuf>,

    /// Output format
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table, help_heading = COMMON_OPTIONS)]
    pub output: Output,
}

impl StandbyLocation {
    /// Returns the data directory.
    ///
    /// # Errors
    /// The configuration cannot be read.
    pub fn data_dir(&self) -> anyhow::Result<PathBuf> {
        if let Some(dir) = &self.data {
            return Ok(dir.clone());
        }
        let loaded = Loaded::read(Config::server(), self.config.as_deref(), environment())?;
        Ok(loaded.config.node.data_dir)
    }
}
