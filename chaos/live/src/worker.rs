//! A worker of the workload. It has a process of its own, so that it can be killed and stopped.

use std::{
    num::NonZeroU32,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use clap::{Args, ValueEnum};
use longhaul::{OnFault, Program, Worker, testing};
use longhaul_client::{Client, Dispatcher, Endpoint, dispatcher::Sessions, worker::Slots};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::sleep,
};

use crate::{
    lab::READY_WITHIN,
    workload::{
        ledger::Ledger,
        orchestrators::{Recorder, program},
    },
};

/// Arguments of a worker process.
#[derive(Debug, Args)]
pub struct WorkerArgs {
    /// Address of the service
    #[arg(long)]
    address: String,

    /// File to which runs of activities are written
    #[arg(long)]
    ledger: PathBuf,

    /// Name of the worker, unique in the run
    #[arg(long)]
    name: String,

    /// Complete each activity several times, with another result each time
    #[arg(long)]
    repeat: bool,

    /// The service to use, and how
    #[arg(long, value_enum, default_value_t = Way::Sidecar)]
    way: Way,
}

/// How a worker gets and completes its work items.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Way {
    /// Through the sidecar service, as the SDKs do.
    Sidecar,
    /// Through BackendService, as Durable Functions do.
    Backend,
    /// Through BackendService, with extended sessions.
    Sessions,
}

/// Idle time after which an instance's session ends: often long enough for its next messages, and short enough to let
/// other workers get the instance.
const KEPT_FOR: Duration = Duration::from_millis(500);

const CONNECT_PAUSE: Duration = Duration::from_millis(50);

/// How many work items of each kind a worker processes at a time.
const SLOTS: NonZeroU32 = NonZeroU32::new(16).expect("not 0");

impl WorkerArgs {
    /// Returns the command line that starts such a worker.
    pub fn command(
        address: &str,
        ledger: &Path,
        name: &str,
        repeat: bool,
        way: Way,
    ) -> Result<Vec<String>> {
        let program = std::env::current_exe()?;
        let text = |path: &Path| {
            path.to_str()
                .map(str::to_owned)
                .context("the path is not valid UTF-8")
        };
        let mut command = vec![
            text(&program)?,
            "worker".to_owned(),
            format!("--address={address}"),
            format!("--ledger={}", text(ledger)?),
            format!("--name={name}"),
        ];
        command.extend(repeat.then(|| "--repeat".to_owned()));
        let way = way.to_possible_value().context("a way without a name")?;
        command.push(format!("--way={}", way.get_name()));
        Ok(command)
    }
}

/// Works until SIGTERM.
///
/// # Errors
/// If it cannot start.
pub async fn run(args: WorkerArgs) -> Result<()> {
    let endpoint = Endpoint::new(&args.address)?.with_worker_id(&args.name);
    let client = connect(&endpoint).await?;
    let ledger = Arc::new(Ledger::open(&args.ledger, &args.name)?);
    let mut told_to_end = signal(SignalKind::terminate())?;
    if args.repeat {
        tokio::select! {
            outcome = crate::repeating::work(client, &args.name, &ledger) => outcome?,
            _ = told_to_end.recv() => {}
        }
        return Ok(());
    }
    let program = program(&args.name, ledger);
    work(client, program, args.way, told_to_end.recv()).await;
    Ok(())
}

/// Connects to the service, which may have no node when the worker starts.
async fn connect(endpoint: &Endpoint) -> Result<Client> {
    let deadline = Instant::now() + READY_WITHIN;
    loop {
        match Client::connect(endpoint).await {
            Err(_) if Instant::now() < deadline => sleep(CONNECT_PAUSE).await,
            connected => return Ok(connected?),
        }
    }
}

async fn work(
    client: Client,
    program: Program<Recorder>,
    way: Way,
    told_to_end: impl Future<Output = Option<()>>,
) {
    let sessions = match way {
        Way::Sidecar => {
            // A history that does not match the code fails its instance, which the checker reports.
            let worker = Worker::new(&client.into(), program)
                .concurrency(SLOTS.get())
                .on_fault(OnFault::Fail)
                .start();
            told_to_end.await;
            worker.stop().await;
            return;
        }
        Way::Backend => Sessions::Off,
        Way::Sessions => Sessions::Extended(KEPT_FOR),
    };
    let (registry, slots) = (testing::registry(program), Slots::of_each(SLOTS));
    let dispatcher = Dispatcher::start(client.backend(), registry, slots, sessions);
    told_to_end.await;
    dispatcher.stop().await;
}
