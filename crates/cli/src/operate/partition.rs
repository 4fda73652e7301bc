//! `longhaul partition`: lists and splits partitions, and transfers their leadership.

use std::time::Duration;

use clap::Subcommand;
use longhaul_proto::admin::v1 as wire;
use serde_json::json;
use wire::transfer_leader_request::To;

use super::cluster::{open, show};
use super::{Failure, FailureKind, Outcome, Session, Target, WatchedTarget, json, tables};

/// How often the end of a split is looked for.
const SPLIT_POLL: Duration = Duration::from_millis(100);

/// Subcommands of `longhaul partition`.
#[derive(Debug, Subcommand)]
pub enum PartitionCommand {
    /// List partitions with their range, size, load, leader and replicas
    ///
    /// Also shows replica moves and splits in progress.
    List(WatchedTarget),
    /// Show one partition
    Get {
        /// Partition number
        partition: u32,

        /// The cluster
        #[command(flatten)]
        target: Target,
    },
    /// Split a partition in two while it stays online
    ///
    /// Waits until both halves are serving requests. You cannot undo a split.
    Split {
        /// Partition number
        partition: u32,

        /// Return as soon as the split starts
        #[arg(long)]
        no_wait: bool,

        /// The cluster
        #[command(flatten)]
        target: Target,
    },
    /// Transfer a partition's leadership to another node
    ///
    /// The cluster moves leadership back the next time it rebalances.
    TransferLeader {
        /// Partition number
        partition: u32,

        /// Name or ID of the new leader
        #[arg(long, value_name = "NAME|ID")]
        to: String,

        /// The cluster
        #[command(flatten)]
        target: Target,
    },
}

pub(super) async fn execute(
    command: PartitionCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    match command {
        PartitionCommand::List(watched) => {
            let is_abridged = session.may_abridge(watched.target.output);
            return show(
                watched,
                |it| tables::partitions(it, is_abridged),
                json::partitions,
                session,
            )
            .await;
        }
        PartitionCommand::Get { partition, target } => {
            let mut cluster = open(&target).await?.cluster().await?;
            cluster.partitions.retain(|it| it.id == partition);
            let Some(found) = cluster.partitions.first() else {
                let count = cluster.partition_count;
                return Err(Failure::new(
                    FailureKind::NotFound,
                    format!(
                        "partition {partition} does not exist (the cluster has {count}); run `longhaul partition list`"
                    ),
                ));
            };
            let table = || tables::partitions(&cluster, false);
            session.print(target.output, table, || json::partition(found))?;
        }
        PartitionCommand::Split {
            partition,
            no_wait,
            target,
        } => {
            let mut connection = open(&target).await?;
            let child = connection.split_partition(partition).await?;
            let goes_on = |failure: Failure| {
                let message = format!(
                    "{}; the split continues in the background, see `longhaul partition list`",
                    failure.message
                );
                Failure::new(failure.kind, message)
            };
            while !no_wait && connection.cluster().await.map_err(goes_on)?.partition_count <= child
            {
                tokio::time::sleep(SPLIT_POLL).await;
            }
            let table = || match no_wait {
                true => {
                    format!("partition {partition} is being split into {partition} and {child}")
                }
                false => format!(
                    "partition {partition} was split into {partition} and {child}; both serve"
                ),
            };
            session.print(
                target.output,
                table,
                || json!({ "partition": partition, "child": child, "done": !no_wait }),
            )?;
        }
        PartitionCommand::TransferLeader {
            partition,
            to,
            target,
        } => {
            let request = wire::TransferLeaderRequest {
                partition,
                to: Some(match to.parse() {
                    Ok(id) => To::Id(id),
                    Err(_) => To::Name(to.clone()),
                }),
            };
            let led_by = open(&target).await?.transfer_leader(request).await?.node;
            let table = || format!("{to} leads partition {partition}");
            let result = || json!({ "partition": partition, "leader": led_by });
            session.print(target.output, table, result)?;
        }
    }
    Ok(Outcome::Done)
}
