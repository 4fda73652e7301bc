//! Measures latency and errors while leadership is transferred between nodes.
//!
//! The benchmark transfers one partition after the other to another leader. Soon afterwards, the cluster moves the
//! leadership back to the preferred node, so there are up to twice as many transfers as requested.

use std::time::Instant;

use longhaul_bench::output::{Measured, Rows, rounded};
use longhaul_cli::operate::Connection;
use serde::Serialize;
use tokio::time::{sleep, sleep_until};

use super::{
    ClusterArgs,
    traffic::{Fared, Traffic},
};
use crate::rounds::{Ratio, Round};
use crate::servers::{leaders, nodes::Nodes};

/// The measurements of the same load without and with transfers of leadership.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Moved {
    /// The p99 latency with transfers minus that without, ms.
    added_p99_ms: f64,
    /// Orchestrations that failed while leadership was transferred.
    failed: u64,
    /// Requested transfers that succeeded.
    moves: u64,
    /// Requested transfers that failed.
    rejected: u64,
    without: Fared,
    with: Fared,
}

#[derive(Debug, Clone, Copy, Default)]
struct Moves {
    done: u64,
    rejected: u64,
}

pub(super) async fn round(args: &ClusterArgs, nodes: &Nodes) -> anyhow::Result<Moved> {
    let traffic = Traffic::start(args, nodes.servers()).await?;
    let mut admin = nodes.admin().await?;
    traffic.with_background_load(sleep(args.warmup)).await;
    let ((), without) = traffic.with_background_load(sleep(args.duration)).await;
    let (moves, with) = traffic
        .with_background_load(move_regularly(args, &mut admin))
        .await;
    traffic.stop().await;
    leaders::arrange(&mut admin, leaders::Lead::All).await?;
    Ok(Moved::of(moves, without, with))
}

async fn move_regularly(args: &ClusterArgs, admin: &mut Connection) -> Moves {
    let end = Instant::now() + args.duration;
    let mut moves = Moves::default();
    for nth in 0.. {
        let due = Instant::now() + args.move_every;
        if due > end {
            break;
        }
        match leaders::move_on(admin, nth).await {
            Ok(()) => moves.done += 1,
            Err(rejection) => {
                eprintln!("a transfer of leadership failed: {rejection:#}");
                moves.rejected += 1;
            }
        }
        sleep_until(due.into()).await;
    }
    sleep_until(end.into()).await;
    moves
}

impl Moved {
    fn of(moves: Moves, without: Fared, with: Fared) -> Self {
        Self {
            added_p99_ms: rounded(with.latency_ms.p99 - without.latency_ms.p99),
            failed: with.failed(),
            moves: moves.done,
            rejected: moves.rejected,
            without,
            with,
        }
    }
}

impl Round for Moved {
    fn ratios(&self) -> Vec<Ratio> {
        vec![
            Ratio {
                label: "moves: added to p99",
                value: Some(self.added_p99_ms),
                of: "ms",
            },
            Ratio {
                label: "  failed",
                value: Some(self.failed as f64),
                of: "hello5",
            },
        ]
    }
}

impl Measured for Moved {
    fn rows(&self) -> Rows {
        let (moves, rejected) = (self.moves, self.rejected);
        vec![
            ("  without", self.without.text()),
            ("  with", self.with.text()),
            ("  moved", format!("{moves} times, {rejected} refused")),
        ]
    }

    fn is_clean(&self) -> bool {
        self.failed + self.without.failed() == 0 && self.moves > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_is_clean_if_leadership_moved_and_nothing_failed() {
        let moved = |done, with: Fared| {
            let moves = Moves { done, rejected: 1 };
            Moved::of(moves, Fared::of_test(10.0), with)
        };
        let fine = moved(3, Fared::of_test(25.5));
        assert_eq!((fine.added_p99_ms, fine.failed), (15.5, 0));
        assert!(fine.is_clean());
        assert!(!moved(0, Fared::of_test(25.5)).is_clean());
        let mut failed = Fared::of_test(25.5);
        failed.errors.count = 2;
        assert!(!moved(3, failed).is_clean());
    }
}
