//! `longhaul standby`.

use std::process::ExitCode;

use longhaul_cli::operate::print;
use longhaul_config::Config;
use longhaul_gateway::auth::Gate;
use longhaul_gateway::standby_ports::StandbyPorts;
use longhaul_node::standby::control::{Control, Promotion, Status};
use longhaul_node::standby::{self, Origin};
use longhaul_node::{Machine, descriptors};
use longhaul_telemetry::metrics::MetricsPage;
use longhaul_telemetry::{logs, traces};
use serde_json::json;

use crate::args::{StandbyCommand, StandbyLocation, StandbyRunArgs};
use crate::generated_credentials::GeneratedCredentials;
use crate::restore_command::block_on;
use crate::service_manager::ServiceManager;
use crate::shutdown::StopSignals;
use crate::{node_file, other_clusters, run};

/// Runs `longhaul standby`. Must be called outside of any async runtime.
///
/// # Errors
/// The standby cannot start, does not run, or rejects.
pub fn run(command: &StandbyCommand) -> anyhow::Result<ExitCode> {
    match command {
        StandbyCommand::Run(args) => return follow(args),
        StandbyCommand::Status(location) => {
            show(location, &Control::of(&location.data_dir()?).status()?)?
        }
        StandbyCommand::Promote {
            force,
            yes,
            location,
        } => {
            let control = Control::of(&location.data_dir()?);
            if let Some(warning) = control
                .status()
                .ok()
                .filter(|_| *force)
                .and_then(reason_against_force)
            {
                other_clusters::agree(&warning, *yes)?;
            }
            announce(location, &control.promote(*force)?)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns what an operator has to know before a forced promotion.
fn reason_against_force(status: Status) -> Option<String> {
    let cluster = status.cluster_id?;
    let is_running = status.is_uploading && !status.is_sealed;
    let running = || {
        format!(
            "cluster {cluster} still uploads, and a forced promotion seals it for good; for a drill, use `longhaul restore` instead"
        )
    };
    status.replaced_by.or(is_running.then(running))
}

fn follow(args: &StandbyRunArgs) -> anyhow::Result<ExitCode> {
    let loaded = args.node.load(Config::server())?;
    let config = &loaded.config;
    if standby::is_promoted(&config.node.data_dir) {
        return run::server(&args.node);
    }
    let metrics = MetricsPage::of_process()?;
    // A standby has no calls to trace, so nothing is exported.
    logs::install(
        &config.telemetry,
        traces::pipeline(&config.telemetry).map(|it| it.0),
    )?;
    descriptors::raise_limit();
    for warning in &loaded.warnings {
        tracing::warn!("{warning}");
    }
    let origin = Origin {
        url: args.url.clone(),
        bucket: args.bucket.open_with(&args.url, config.backup.access()),
        cluster: args.cluster.clone(),
    };
    let is_promoted = block_on(async {
        let mut signals = StopSignals::listen()?;
        let generated = GeneratedCredentials::in_data_dir(&config.node.data_dir);
        let config = &generated.complete(config)?;
        generated.write_keys(config, None)?;
        let machine = Machine::of_process(config);
        let gate = Gate::new(config.auth.clone(), machine.clock.clone())?;
        gate.accept_generated(&generated.key_files())?;
        let served = StandbyPorts::serve(config, gate, metrics).await?;
        node_file::write(config, &served.ports.grpc, &generated.key_files().admin);
        tracing::info!(url = %args.url, grpc = %served.ports.grpc, "started as a standby");
        ServiceManager::of_process().started();
        tokio::select! {
            promoted = standby::run(origin, config, &machine) => promoted.map(|()| true),
            signal = signals.next() => {
                tracing::info!(signal, "stopped");
                Ok(false)
            }
        }
    })?;
    match is_promoted {
        // A new process has no metrics and no memory of the standby.
        true => run::start_again(),
        false => Ok(ExitCode::SUCCESS),
    }
}

fn show(location: &StandbyLocation, status: &Status) -> anyhow::Result<()> {
    let until = status.replayed_until_ms.map(|it| it.to_string());
    let mut said = match (&status.cluster_id, until.as_ref().zip(status.lag_seconds)) {
        (Some(cluster), Some((until, lag))) => {
            format!(
                "follows cluster {cluster} at {}\nreplayed until {until}, {lag:.1} s ago",
                status.url
            )
        }
        (Some(cluster), None) if until.is_some() => {
            format!("follows cluster {cluster} at {}", status.url)
        }
        (Some(cluster), None) => format!("loads cluster {cluster} from {}", status.url),
        (None, _) => format!("waits for a backup at {}", status.url),
    };
    if status.is_sealed {
        said.push_str("\nthe cluster is sealed");
    }
    if let Some(error) = &status.error {
        said = format!("{said}\nerror: {error}");
    }
    let result = json!({
        "url": status.url,
        "cluster_id": status.cluster_id,
        "replayed_until": until,
        "lag_seconds": status.lag_seconds,
        "is_sealed": status.is_sealed,
        "error": status.error,
    });
    Ok(print(location.output, said, result)?)
}

fn announce(location: &StandbyLocation, promotion: &Promotion) -> anyhow::Result<()> {
    for warning in &promotion.warnings {
        eprintln!("warning: {warning}");
    }
    let (cluster, time) = (&promotion.cluster_id, promotion.as_of_ms.to_string());
    let lost = match promotion.is_complete {
        true => "nothing is lost".to_owned(),
        false => format!("changes after {time} are lost, and their work runs again"),
    };
    let said = format!(
        "promoted to the first node of cluster {cluster}; {lost}\n\
         start the other nodes with empty data directories, run `longhaul cluster wait`, and point clients and workers here"
    );
    let result = json!({
        "cluster_id": cluster,
        "as_of": time,
        "is_complete": promotion.is_complete,
        "warnings": promotion.warnings,
    });
    Ok(print(location.output, said, result)?)
}
