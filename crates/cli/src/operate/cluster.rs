//! `longhaul cluster`: shows the cluster and its health.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use clap::{Args, Subcommand};
use longhaul_http_types::{FindingKind, Severity};
use longhaul_proto::admin::v1 as wire;
use serde_json::Value;

use super::{
    Connection, Failure, FailureKind, Outcome, Session, Shown, Target, WatchedTarget, json,
    restart, seal, tables,
};
use crate::document::Document;

fn seal_in_words(seal: wire::SealState) -> Option<&'static str> {
    match seal {
        wire::SealState::Open => None,
        wire::SealState::Draining | wire::SealState::Sealed => {
            Some("yes: all writes are rejected until you run `longhaul cluster unseal`")
        }
        wire::SealState::Superseded => Some("permanently, because another cluster has taken over"),
    }
}

/// Subcommands of `longhaul cluster`.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Show the cluster's nodes, partitions, meta group leader and quorum
    Status(WatchedTarget),
    /// Run health checks and suggest fixes
    ///
    /// Exits with 0 if the cluster is healthy, 10 if it has problems, or 4 if no node responds.
    Health(WatchedTarget),
    /// Wait for the cluster to become healthy
    ///
    /// You can run this command before the nodes have started. It prints problems while it waits, and waits only for those
    /// that affect the cluster's availability. Problems with applications and backups never block it.
    Wait(WaitArgs),
    /// Check whether a node can restart without causing an outage
    ///
    /// Exits with 0 if the restart is safe, or 10 if it is not.
    SafeToRestart {
        /// Node name or ID [default: the node you connect to]
        #[arg(value_name = "NAME|ID")]
        node: Option<String>,

        /// The cluster
        #[command(flatten)]
        target: Target,
    },
    /// Make the cluster read-only for a planned failover
    ///
    /// Waits for running work, stops all writes and uploads the remaining log, so that a standby can take over without data loss.
    Seal {
        /// Give up and reopen the cluster if work is still running after this time [default: no limit]
        #[arg(long, value_name = "DURATION", value_parser = crate::typed::duration)]
        wait: Option<Duration>,

        /// The cluster
        #[command(flatten)]
        target: Target,
    },
    /// Accept writes again, unless a standby has been promoted
    Unseal(Target),
}

/// Arguments of `longhaul cluster wait`.
#[derive(Debug, Args)]
pub struct WaitArgs {
    /// Give up and exit with 6 after this long, such as `5m` [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = crate::typed::duration)]
    timeout: Option<Duration>,

    #[command(flatten)]
    target: Target,
}

pub(super) async fn execute(
    command: ClusterCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    match command {
        ClusterCommand::Status(watched) => watch(watched, status, session).await,
        ClusterCommand::Health(watched) => health(watched, session).await,
        ClusterCommand::Wait(args) => wait(args, session).await,
        ClusterCommand::Seal { wait, target } => seal::seal(wait, &target, session).await,
        ClusterCommand::Unseal(target) => seal::unseal(&target, session).await,
        ClusterCommand::SafeToRestart { node, target } => {
            restart::execute(node, target, session).await
        }
    }
}

/// Prints the cluster, or a part of it, with the given functions for the table and the JSON.
pub(super) async fn show(
    watched: WatchedTarget,
    table: impl Fn(&wire::Cluster) -> Document,
    json: fn(&wire::Cluster) -> Value,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let look = async |mut connection: Connection| {
        let cluster = connection.cluster().await?;
        Ok(Shown {
            table: table(&cluster),
            json: json(&cluster),
        })
    };
    watch(watched, look, session).await
}

/// Connects, and prints the result of `look`, once or whenever it changes.
async fn watch(
    WatchedTarget { watch, target }: WatchedTarget,
    look: impl AsyncFn(Connection) -> Result<Shown, Failure>,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let connection = open(&target).await?;
    let look = async |_| look(connection.clone()).await;
    session.show(target.output, watch, look).await?;
    Ok(Outcome::Done)
}

async fn status(mut connection: Connection) -> Result<Shown, Failure> {
    let cluster = connection.cluster().await?;
    // The status is also needed without a majority, and by callers who may not read the backup's.
    let backup = match cluster.maybe_old {
        true => None,
        false => connection.backup_status().await.ok(),
    };
    Ok(Shown {
        table: tables::status(&cluster, backup.and_then(|it| seal_in_words(it.seal()))),
        json: json::status(&cluster),
    })
}

async fn health(watched: WatchedTarget, session: &mut Session<'_>) -> Result<Outcome, Failure> {
    let healthy = Cell::new(true);
    let look = async |mut connection: Connection| {
        let report = connection.health().await?;
        healthy.set(is_healthy(&report));
        Ok(Shown {
            table: tables::health(&report),
            json: json::health(&report),
        })
    };
    watch(watched, look, session).await?;
    Ok(match healthy.get() {
        true => Outcome::Done,
        false => Outcome::Findings,
    })
}

async fn wait(
    WaitArgs { timeout, target }: WaitArgs,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let mut endpoint = target.endpoint()?;
    let looking = async {
        let mut printed = BTreeSet::new();
        loop {
            let report = match Connection::open_expected(&endpoint).await {
                Ok(mut connection) => connection.health().await,
                Err(failure) => Err(failure),
            };
            // A node on this machine may have written its key only now.
            if report.is_err() && endpoint.credential().is_none() {
                endpoint = target.endpoint()?;
                if endpoint.credential().is_some() {
                    continue;
                }
            }
            match report {
                Ok(report) if is_up(&report) => return Ok(report),
                Ok(report) => {
                    let findings = report.findings.iter();
                    for finding in findings.filter(|it| printed.insert(subject(it))) {
                        let what = tables::said(&finding.what_parts, &finding.what);
                        session.tell(format!("{}: {what}", tables::severity(finding)));
                    }
                }
                Err(failure) if failure.kind == FailureKind::Unreachable => {
                    session.tell(failure.message);
                }
                Err(failure) => return Err(failure),
            }
            tokio::time::sleep(session.look_interval).await;
        }
    };
    let report = match timeout {
        None => looking.await?,
        Some(limit) => tokio::time::timeout(limit, looking).await.map_err(|_| {
            let limit = humantime::format_duration(limit);
            Failure::new(
                FailureKind::TimedOut,
                format!("the cluster is not healthy after {limit}; see `longhaul cluster health`"),
            )
        })??,
    };
    let table = || tables::health(&report);
    session.print(target.output, table, || json::health(&report))?;
    Ok(Outcome::Done)
}

/// Returns what a finding is about. Its text changes while the problem lasts, because it has durations and lists of partitions.
fn subject(finding: &wire::Finding) -> String {
    let node = finding
        .what
        .split(' ')
        .next()
        .filter(|_| finding.kind == "node-down");
    format!(
        "{} {} {}",
        finding.kind,
        finding.hub,
        node.unwrap_or_default()
    )
}

/// Returns whether the report has no warning and no critical finding. Notes are ignored.
pub(super) fn is_healthy(report: &wire::HealthReport) -> bool {
    let mut findings = report.findings.iter();
    findings.all(|finding| finding.severity() <= wire::Severity::Note)
}

fn is_up(report: &wire::HealthReport) -> bool {
    !report.findings.iter().any(affects_availability)
}

pub(super) fn affects_availability(finding: &wire::Finding) -> bool {
    finding.affects_availability.unwrap_or_else(|| {
        let severity = match finding.severity() {
            wire::Severity::Critical => Severity::Critical,
            wire::Severity::Warning => Severity::Warning,
            wire::Severity::Note | wire::Severity::Unspecified => Severity::Note,
        };
        FindingKind::name_affects_availability(&finding.kind, severity)
    })
}

pub(super) async fn open(target: &Target) -> Result<Connection, Failure> {
    Connection::open(&target.endpoint()?).await
}
