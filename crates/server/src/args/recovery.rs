//! The commands that make a new cluster from the data of another one.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use longhaul_backup::Place;
use longhaul_bucket::Location;
use longhaul_cli::Output;
use longhaul_cli::operate::{BackupChoice, BucketArgs};
use longhaul_config::{Config, Loaded};

use super::{NodeArgs, environment, partition_count};

/// Arguments of `longhaul restore`.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    /// Directory of the backup, or a bucket such as s3://BUCKET/PATH; with several backups of `backup create --keep`, the newest
    /// is restored
    #[arg(value_name = "DIR|URL")]
    pub backup: Place,

    /// The backup in the bucket
    #[command(flatten)]
    pub choice: BackupChoice,

    /// Pause all task hubs, so that no work, batch job or retention runs until `hub resume`
    #[arg(long)]
    pub paused: bool,

    /// Do not ask if the old cluster or a successor may still run
    #[arg(short, long)]
    pub yes: bool,

    /// Do nothing if this node has data, if another node of `cluster.peers` restores the backup, or if one of them belongs
    /// to a cluster already; to run before each start of a node
    #[arg(long)]
    pub if_new: bool,

    /// Number of partitions of the new cluster, a power of two up to 1024 [default: that of the backup]
    #[arg(long, value_name = "N", value_parser = partition_count)]
    pub partitions: Option<u32>,

    /// The first node of the new cluster
    #[command(flatten)]
    pub node: NodeArgs,
}

/// Arguments of `longhaul recover`.
#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// Data directories of further nodes that are left, or copies of them; needed if this node does not have all partitions
    #[arg(value_name = "DIR")]
    pub others: Vec<PathBuf>,

    /// Do not ask
    #[arg(short, long)]
    pub yes: bool,

    /// The node that is left, and the first one of the new cluster
    #[command(flatten)]
    pub node: NodeArgs,
}

/// The commands of `longhaul standby`.
#[derive(Debug, Subcommand)]
pub enum StandbyCommand {
    /// Replay a bucket into a data directory as it grows; after a promotion, go on as `longhaul server`
    Run(Box<StandbyRunArgs>),
    /// Show how far the standby on this machine has got
    Status(StandbyPlace),
    /// Make the standby on this machine the first node of a new cluster; refused unless the old cluster is sealed
    Promote {
        /// Take over although the old cluster is not sealed, and lose its last changes; it seals itself for good if it still runs.
        /// Stop its workers first
        #[arg(long)]
        force: bool,

        /// With --force, do not ask if the old cluster still uploads, or another one has taken over
        #[arg(short, long)]
        yes: bool,

        /// The standby
        #[command(flatten)]
        place: StandbyPlace,
    },
}

/// Arguments of `longhaul standby run`.
#[derive(Debug, Args)]
pub struct StandbyRunArgs {
    /// The `backup.url` of the cluster to follow
    pub url: Location,

    /// Beginning of the id that `backup list` shows, if the bucket has several clusters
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
pub struct StandbyPlace {
    /// Its configuration file
    #[arg(long, value_name = "FILE", env = "LONGHAUL_CONFIG")]
    config: Option<PathBuf>,

    /// Its data directory [default: as node.data_dir, or ./longhaul-data]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,

    /// Output format
    #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table)]
    pub output: Output,
}

impl StandbyPlace {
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
