//! D6: the disks of one node, of most nodes or of all run out of bytes or inodes for a while.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::{Fault, NOTHING};
use crate::{
    fault_context::{FaultContext, Round},
    lab::{disk::Resource, network::NodeIndex},
};

pub(super) const FAULT: Fault =
    Fault::of_nodes("D6", "disk full", |context| Box::pin(round(context)))
        .needing(DISKS)
        .tolerating(&[longhaul_client::Code::ResourceExhausted]);

const DISKS: super::Needs = super::Needs {
    disks: true,
    ..NOTHING
};

const TOP_UP_EVERY: Duration = Duration::from_millis(200);
const NOTICED_WITHIN: Duration = Duration::from_secs(60);

async fn round(context: &mut FaultContext) -> Result<Round> {
    let all = context.count();
    let count = context.rng.pick(&[1, all / 2 + 1, all]);
    let resource = context.in_turn(&[Resource::Bytes, Resource::Inodes]);
    strike(context, count, resource).await
}

/// Keeps the disks of `count` nodes full until a write has failed and for some time after that, and then frees them.
pub(super) async fn strike(
    context: &mut FaultContext,
    count: usize,
    resource: Resource,
) -> Result<Round> {
    let (all, first) = (context.count(), context.any());
    let victims: Vec<NodeIndex> = (0..count).map(|nth| (first + nth) % all).collect();
    // A node writes into reserved space until it needs another log segment or flushes.
    let bulk = context.workload.bulk().await?;
    let began = context.now();
    loop {
        top_up(context, &victims, resource).await?;
        let findings = context.node(first).findings();
        if findings.iter().flatten().any(|it| it.kind == "disk-full") {
            break;
        }
        ensure!(
            context.now() < began + NOTICED_WITHIN,
            "after {NOTICED_WITHIN:?} without {resource:?}, health reports only {findings:?}"
        );
    }
    drop(bulk);
    let millis = if context.brief {
        2_000..=3_000
    } else {
        5_000..=15_000
    };
    let until = context.now() + context.rng.millis(millis);
    while context.now() < until {
        top_up(context, &victims, resource).await?;
    }
    for victim in &victims {
        context.node(*victim).disk().free(resource)?;
    }
    context.lab.healthy().await?;
    let what = format!("{count} of {all} without {resource:?}").to_lowercase();
    Ok(context.over(began, victims, what))
}

/// Fills the disks, including what their nodes have freed, and pauses.
async fn top_up(context: &FaultContext, victims: &[NodeIndex], resource: Resource) -> Result<()> {
    for victim in victims {
        context.lab.nodes[*victim].disk().fill(resource)?;
    }
    tokio::time::sleep(TOP_UP_EVERY).await;
    Ok(())
}
