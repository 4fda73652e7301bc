//! `longhaul recover`.

use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use anyhow::ensure;
use longhaul_bucket::Bucket;
use longhaul_config::Config;
use longhaul_node::Machine;
use longhaul_node::data_dir::BEFORE_RECOVERY;
use longhaul_node::recover::{Losses, Recovery};
use longhaul_types::{PartitionId, Release};

use crate::args::RecoverArgs;
use crate::other_clusters;
use crate::restore_command::{NEXT_STEPS, block_on};

/// Runs `longhaul recover`. Must be called outside of any async runtime.
///
/// # Errors
/// A data directory cannot be used, or the operator does not agree.
pub fn run(args: &RecoverArgs) -> anyhow::Result<ExitCode> {
    let loaded = args.node.load(Config::server())?;
    loaded.print_warnings();
    let (config, machine) = (&loaded.config, &Machine::of_process(&loaded.config));
    let mut has_converted = false;
    let recovery = Recovery::prepare(&args.others, config, machine, || {
        let effect = format!(
            "reading this data converts it, so that releases older than {} can no longer open it",
            Release::V0_5
        );
        ensure!(
            args.yes || has_converted || agrees(&format!("Warning: {effect}. Continue?"))?,
            "nothing was changed: {effect}; to preview the recovery, use the release that wrote it, or else answer yes or repeat \
             the command with --yes"
        );
        has_converted = true;
        Ok(())
    })?;
    let (mut out, partitions) = (std::io::stdout(), recovery.contents.map.count());
    writeln!(
        out,
        "cluster {} has {partitions} partitions",
        recovery.old_cluster
    )?;
    for line in describe(&recovery.losses) {
        writeln!(out, "{line}")?;
    }
    ensure!(
        args.drop_damaged || recovery.losses.damaged.is_empty(),
        "some instances are damaged; restore a backup to get them back, or repeat the command with --drop-damaged to continue \
         without them"
    );
    if let Some(url) = &config.backup.url.0 {
        let safe = block_on(async { Ok(recovery.safe_time_of_backup(config).await) })?;
        let state = safe.map_or("cannot be read".to_owned(), |safe| {
            format!(
                "has everything until {safe}; if that is later, `longhaul restore` may lose less"
            )
        });
        writeln!(out, "the backup in {url} {state}")?;
        writeln!(
            out,
            "the new cluster is named there as the successor unless there is one, so that old nodes seal themselves"
        )?;
        let bucket = Bucket::open(url, &config.backup.access());
        if let Some(warning) =
            block_on(async { Ok(other_clusters::warning(&bucket, &recovery.old_cluster).await) })?
        {
            eprintln!("warning: {warning}");
        }
    }
    ensure!(
        args.yes || agrees("Create a new cluster from this data?")?,
        "nothing {}was changed; to create the new cluster, answer yes, or repeat the command with --yes",
        if has_converted { "else " } else { "" }
    );
    let dir = &config.node.data_dir;
    if let Some(error) = block_on(recovery.finish(config, machine))? {
        eprintln!(
            "warning: old nodes that come back do not seal themselves until this node can write to the bucket: {error}"
        );
    }
    writeln!(
        out,
        "recovered {partitions} partitions into a new cluster in {}",
        dir.display()
    )?;
    if dir.join(BEFORE_RECOVERY).exists() {
        writeln!(
            out,
            "the old data is in {}; delete it when all is well",
            dir.join(BEFORE_RECOVERY).display()
        )?;
    }
    writeln!(out, "{NEXT_STEPS}")?;
    Ok(ExitCode::SUCCESS)
}

fn agrees(question: &str) -> std::io::Result<bool> {
    if !std::io::stdin().is_terminal() {
        return Ok(false);
    }
    eprint!("{question} [y/N] ");
    let mut typed = String::new();
    std::io::stdin().read_line(&mut typed)?;
    Ok(matches!(&*typed.trim().to_lowercase(), "y" | "yes"))
}

/// Says what may be missing.
fn describe(losses: &Losses) -> Vec<String> {
    let list = |ids: &[PartitionId]| Vec::from_iter(ids.iter().map(ToString::to_string)).join(", ");
    let mut lines = vec![format!(
        "the newest change here is from {}; changes that only the other nodes had may be missing, although they were \
         acknowledged: those of the last moments, or more if this node was behind or down. Their work runs again",
        losses.newest
    )];
    if !losses.incomplete.is_empty() {
        let ids = list(&losses.incomplete);
        lines.push(format!(
            "partitions that may be far behind, because their replicas were being moved: {ids}"
        ));
    }
    if let Some((count, from)) = losses.left_out {
        lines.push(format!(
            "{count} log entries from {from} on are left out, because they depend on missing ones"
        ));
    }
    if let Some(repaired) = &losses.repaired {
        if !repaired.empty.is_empty() {
            lines.push(format!(
                "partitions that are LOST with all their instances: {}; add the data directories of other nodes, or restore a backup instead",
                list(&repaired.empty)
            ));
        }
        lines.push(format!(
            "the partitions do not fit together: {} messages between them are lost, and {} may take effect twice; \
             instances may wait for ever, and entities may stay locked",
            repaired.lost_messages, repaired.repeated_messages
        ));
    }
    lines.extend(losses.damaged.iter().map(|it| format!("damaged: {it}")));
    lines.push("the other nodes must never start with their old data again".to_owned());
    lines
}
