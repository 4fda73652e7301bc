//! `longhaul restore`.

use std::io::Write;
use std::process::ExitCode;

use longhaul_backup as backup;
use longhaul_cluster::catalog::Command;
use longhaul_config::{Config, Origin};
use longhaul_node::Machine;
use longhaul_node::restore::{Backup, if_new, restore};

use crate::args::RestoreArgs;

/// Runs `longhaul restore`. Must be called outside of any async runtime.
///
/// # Errors
/// The backup is incomplete or damaged, or the data directory is not empty or cannot be written.
pub fn run(args: &RestoreArgs) -> anyhow::Result<ExitCode> {
    let loaded = args.node.load(Config::server())?;
    loaded.print_warnings();
    let machine = Machine::of_process(&loaded.config);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()?;
    if args.if_new
        && let Some(reason) = runtime.block_on(if_new::reason_against(&loaded.config))?
    {
        writeln!(std::io::stdout(), "nothing is restored: {reason}")?;
        return Ok(ExitCode::SUCCESS);
    }
    let backup = Backup::verified(&backup::chosen(&args.backup))?;
    let (has, asked) = (
        backup.manifest.cluster.partitions,
        loaded.config.cluster.partitions,
    );
    anyhow::ensure!(
        has == asked || matches!(loaded.origin("cluster.partitions"), Origin::Default),
        "the backup has {has} partitions, but cluster.partitions is {asked}; the number never changes, so correct or drop the setting"
    );
    runtime.block_on(restore(&backup, &loaded.config, &machine))?;
    std::io::stdout().write_all(summary(&backup, &loaded.config).as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

/// Returns what was restored, and what to do next.
fn summary(backup: &Backup, config: &Config) -> String {
    let manifest = &backup.manifest;
    let keys = match &backup.keys_and_settings {
        None => "this backup has no keys: create those of your programs again with `longhaul key create`".to_owned(),
        Some(commands) => {
            let count = |is_counted: fn(&&Command) -> bool| commands.iter().filter(is_counted).count();
            format!(
                "keys: {}, lock-outs: {}, as of the backup; revoke again what was revoked since",
                count(|it| matches!(it, Command::PutKey(_))),
                count(|it| matches!(it, Command::Revoke(_))),
            )
        }
    };
    format!(
        "restored {} partitions of cluster {} as of {} into {}\n{keys}\n\
         start this node with `longhaul server` and the same settings, and the others with empty data directories; they join it \
         and get replicas\n",
        manifest.partitions.len(),
        manifest.cluster.id,
        manifest.taken_at,
        config.node.data_dir.display()
    )
}
