//! Runs a node for `longhaul dev` and `longhaul server`, from its start to the signal that stops it.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use longhaul_config::{Config, ListenTls, Loaded, Plaintext};
use longhaul_gateway::ports::PlainGrpc;
use longhaul_node::DataLocation;
use longhaul_node::descriptors;
use longhaul_node::memory::arenas;
use longhaul_telemetry::logs;
use longhaul_telemetry::metrics::MetricsPage;
use longhaul_telemetry::traces::{self, Exporter, Traces};
use longhaul_types::build::{FULL_SPEED_ADVICE, IS_UNOPTIMIZED};
use tokio::time::timeout;

use crate::args::{DevArgs, NodeArgs};
use crate::banner::Banner;
use crate::demo;
use crate::dev_cluster;
use crate::dev_command;
use crate::generated_credentials::GeneratedCredentials;
use crate::server::{LINGER, STOP_MAX, Server, ServerSetup};
use crate::service_manager::ServiceManager;
use crate::shutdown::StopSignals;

/// How long the collector may take to accept the last traces.
const TRACES_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the process waits for threads that are blocked by the disk. On a full disk, they may never end.
const THREADS_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a node that was removed from its cluster waits for a signal before it joins as a new one. A pod that is scaled
/// down gets the signal only after its node was removed.
const REJOIN_DELAY: Duration = Duration::from_secs(10);

/// Runs `longhaul dev`.
///
/// # Errors
/// The configuration is invalid, or the node cannot start.
pub fn dev(args: &DevArgs) -> anyhow::Result<ExitCode> {
    let mut loaded = if args.for_command {
        dev_command::stop_with_parent();
        dev_command::load(args)?
    } else if args.command.is_empty() {
        args.node.load(Config::dev())?
    } else {
        return Ok(dev_command::run(args));
    };
    let authority = match args.tls {
        true => {
            let generated = GeneratedCredentials::for_development(&std::path::absolute(
                &loaded.config.node.data_dir,
            )?);
            // The SDK for JavaScript uses TLS only with a credential.
            let tls = generated.certificate(&loaded.config, Plaintext::Accepted)?;
            loaded.set("listen.tls", "--tls", |config| {
                config.listen.tls = ListenTls::Files(tls)
            });
            Some(generated.authority())
        }
        false => None,
    };
    if args.demo {
        demo::add_hub(&mut loaded);
    }
    if args.nodes > 1 {
        loaded.print_warnings();
        return dev_cluster::run(&loaded, args);
    }
    let data = if args.ephemeral {
        Data::Ephemeral {
            skips_time: args.skip_time,
        }
    } else {
        Data::Configured
    };
    // With another gRPC port, this is probably a second node on the machine, which leaves the default port of SDKs to
    // the first.
    let usual_port = Config::dev().listen.grpc.port;
    let plain_grpc = if loaded.config.listen.grpc.port == usual_port {
        PlainGrpc::IfFree
    } else {
        PlainGrpc::Off
    };
    let ended = run(&loaded, data, plain_grpc, true, |node| {
        if args.for_command {
            dev_command::announce(&node.ports().grpc);
        } else {
            // Errors are ignored, because standard output may be closed.
            let banner = banner(node, &loaded.config, authority.clone());
            let _ = write!(std::io::stdout(), "{banner}");
        }
        if args.demo {
            demo::start([&node.ports().grpc]);
        }
    });
    match ended? {
        Ended::Restarting if args.ephemeral => {
            bail!(
                "the disk was full, and temporary data does not survive the restart that this requires"
            )
        }
        Ended::Restarting => start_again(),
        Ended::Stopped | Ended::Removed => Ok(ExitCode::SUCCESS),
    }
}

/// Runs `longhaul server`.
///
/// # Errors
/// The configuration is invalid, or the node cannot start.
pub fn server(args: &NodeArgs) -> anyhow::Result<ExitCode> {
    let loaded = args.load(Config::server())?;
    if args.with_parent {
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::TERM))
            .context("cannot request a signal for the end of the parent process")?;
    }
    let ended = run(
        &loaded,
        Data::Configured,
        PlainGrpc::Off,
        args.with_parent,
        |_| {},
    );
    match ended? {
        // A new process begins with a new data directory, and releases everything that this one may still hold.
        Ended::Removed if loaded.config.node.rejoin => start_again(),
        Ended::Restarting => start_again(),
        Ended::Stopped | Ended::Removed => Ok(ExitCode::SUCCESS),
    }
}

/// Replaces the process by one with the same arguments. Returns only an error.
pub(crate) fn start_again() -> anyhow::Result<ExitCode> {
    longhaul_telemetry::log_queue::flush();
    let program = std::env::current_exe().context("cannot start again")?;
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_else(|| "longhaul".into());
    Err(Command::new(program).arg0(name).args(arguments).exec()).context("cannot start again")
}

/// Where a node keeps its data. Only temporary data can skip time, because the clocks of task hubs are not stored.
#[derive(Clone, Copy)]
enum Data {
    Configured,
    Ephemeral { skips_time: bool },
}

/// Why a node has ended without an error.
enum Ended {
    /// A signal has stopped it.
    Stopped,
    /// It was removed from its cluster.
    Removed,
    /// Its database has to be reopened by a new process.
    Restarting,
}

fn run(
    loaded: &Loaded,
    data: Data,
    plain_grpc: PlainGrpc,
    is_for_development: bool,
    announce: impl FnOnce(&Server),
) -> anyhow::Result<Ended> {
    arenas::limit();
    let telemetry = &loaded.config.telemetry;
    // Installed before any metric is registered.
    let metrics = MetricsPage::of_process()?;
    let (spans, exporter) = traces::pipeline(telemetry).unzip();
    logs::install(telemetry, spans)?;
    descriptors::raise_limit();
    for warning in &loaded.warnings {
        tracing::warn!("{warning}");
    }
    if IS_UNOPTIMIZED && !is_for_development {
        tracing::info!("this build is unoptimized; {FULL_SPEED_ADVICE}");
    }
    let is_temporary = matches!(data, Data::Ephemeral { .. });
    let (data, skips_time) = match data {
        Data::Configured => (DataLocation::Configured, false),
        Data::Ephemeral { skips_time } => (DataLocation::Ephemeral, skips_time),
    };
    let mut setup = ServerSetup {
        // Nodes for development stop together, so there is no other node that clients could move to.
        linger: if is_for_development {
            Duration::ZERO
        } else {
            LINGER
        },
        expects_backup: !is_for_development,
        skips_time,
        // A temporary server on a free port runs beside the main one, as for a benchmark.
        writes_node_file: loaded.config.listen.grpc.port != 0,
        ..ServerSetup::of_process(loaded, data, plain_grpc)?
    };
    if is_temporary {
        // The results of unfinished work items would be deleted anyway.
        setup.grace = Duration::ZERO;
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let removed = setup.machine.removed.clone();
    let restart = setup.machine.restart.clone();
    let ended: anyhow::Result<Ended> = runtime.block_on(async {
        // Installed before the start, so that a signal also stops a long recovery.
        let mut signals = StopSignals::listen()?;
        tokio::spawn(metrics.fold_regularly());
        let traces = exporter.and_then(Exporter::start);
        let manager = ServiceManager::of_process();
        let node = tokio::select! {
            node = Server::start(setup) => node?,
            never = manager.started_at_last() => match never {},
            signal = signals.next() => {
                tracing::info!(signal, "stopped while starting");
                return Ok(Ended::Stopped);
            }
            () = removed.cancelled() => return Ok(Ended::Removed),
            () = restart.cancelled() => return Ok(Ended::Restarting),
        };
        manager.started();
        announce(&node);
        let ended = tokio::select! {
            signal = signals.next() => {
                tracing::info!(
                    signal,
                    "asked to stop; a second signal ends the process at once"
                );
                Ended::Stopped
            }
            () = removed.cancelled() => Ended::Removed,
            () = restart.cancelled() => {
                tracing::warn!("restarting this process to reopen the database, which recovers everything acknowledged");
                Ended::Restarting
            }
        };
        let restarts = matches!(ended, Ended::Restarting);
        // A service manager kills a process that announces its stop and then keeps running.
        if !restarts {
            manager.stopping(STOP_MAX);
        }
        let rejoins = matches!(ended, Ended::Removed) && loaded.config.node.rejoin;
        let mut stopping = std::pin::pin!(stop(node, traces));
        tokio::select! {
            () = &mut stopping => {}
            signal = signals.next() => {
                if !rejoins && !restarts {
                    tracing::warn!(signal, "second signal; exiting without a clean stop");
                    longhaul_telemetry::log_queue::flush();
                    std::process::exit(1);
                }
                stopping.await;
                return Ok(Ended::Stopped);
            }
        }
        if rejoins && timeout(REJOIN_DELAY, signals.next()).await.is_ok() {
            return Ok(Ended::Stopped);
        }
        Ok(ended)
    });
    runtime.shutdown_timeout(THREADS_TIMEOUT);
    ended
}

/// Stops the node, and then sends the remaining traces in the time that is left.
async fn stop(node: Server, traces: Option<Traces>) {
    let began = Instant::now();
    node.stop().await;
    if let Some(traces) = traces {
        let left = STOP_MAX.saturating_sub(began.elapsed());
        traces.stop(left.min(TRACES_TIMEOUT)).await;
    }
}

fn banner(node: &Server, config: &Config, authority: Option<PathBuf>) -> Banner {
    let (ports, about) = (node.ports(), node.about());
    Banner {
        connection_string: about.connection_string.clone(),
        grpc: ports.grpc.clone(),
        data_dir: about.data_dir.clone(),
        hubs: node.hubs().iter().map(ToString::to_string).collect(),
        any_hub: config.hubs.dynamic,
        has_pages: longhaul_http_api::has_pages(),
        dashboard: ports.dashboard.as_ref().map(|address| {
            let scheme = if authority.is_some() { "https" } else { "http" };
            address.client_url(scheme)
        }),
        authority,
        plain_grpc: ports.plain_grpc,
    }
}
