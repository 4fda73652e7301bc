//! `longhaul restore`.

use std::io::Write;
use std::process::ExitCode;

use anyhow::bail;
use longhaul_backup as backup;
use longhaul_cluster::catalog::Command;
use longhaul_config::{Config, Loaded, Origin};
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
    check_partitions(args, &backup, &loaded)?;
    runtime.block_on(restore(&backup, args.partitions, &loaded.config, &machine))?;
    let partitions = args
        .partitions
        .unwrap_or(backup.manifest.cluster.partitions);
    std::io::stdout().write_all(summary(&backup, partitions, &loaded.config).as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

/// Checks that the configuration fits the number of partitions with which the new cluster is formed.
fn check_partitions(args: &RestoreArgs, backup: &Backup, loaded: &Loaded) -> anyhow::Result<()> {
    let (has, set) = (
        u32::from(backup.map.first().get()),
        loaded.config.cluster.partitions,
    );
    let partitions = args.partitions.unwrap_or(has);
    let before = if backup.map.parents().is_empty() {
        ""
    } else {
        " before its splits"
    };
    if partitions == set || *loaded.origin("cluster.partitions") == Origin::Default {
        return Ok(());
    }
    match args.partitions {
        Some(asked) => bail!(
            "--partitions is {asked}, but cluster.partitions is {set}; correct or drop the setting"
        ),
        None => bail!(
            "the backup has {has} partitions{before}, but cluster.partitions is {set}; drop the setting, or change the number with --partitions {set}"
        ),
    }
}

/// Returns what was restored, and what to do next.
fn summary(backup: &Backup, partitions: u32, config: &Config) -> String {
    let manifest = &backup.manifest;
    let divided = match partitions == manifest.cluster.partitions {
        true => String::new(),
        false => format!("the new cluster has {partitions} partitions\n"),
    };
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
        "restored {} partitions of cluster {} as of {} into {}\n{divided}{keys}\n\
         start this node with `longhaul server` and the same settings, and the others with empty data directories; they join it \
         and get replicas\n",
        manifest.partitions.len(),
        manifest.cluster.id,
        manifest.taken_at,
        config.node.data_dir.display()
    )
}
