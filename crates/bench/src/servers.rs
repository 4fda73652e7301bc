//! The server to measure: one that is already running, or scratch servers that the benchmark starts.

mod own_hub;
mod scratch;

use std::{net::TcpStream, time::Duration};

use anyhow::Context;
use clap::Args;
use longhaul_client::{Client, Endpoint};
use longhaul_http_types::About;
use longhaul_process::Process;
use longhaul_types::build::FULL_SPEED_ADVICE;
use tokio::time::timeout;

use own_hub::OwnHub;
pub(super) use own_hub::Retained;
pub use scratch::{Ready, ScratchArgs, ScratchServer, Stop, free_port};

use longhaul_cli::{SignInArgs, manage::Api};

const DEFAULT_ENDPOINT: &str = "http://localhost:8080";
const HELLO_MAX: Duration = Duration::from_secs(10);
const ABOUT_MAX: Duration = Duration::from_secs(3);

/// Arguments that select the server to measure.
#[derive(Debug, Args)]
pub(super) struct TargetArgs {
    /// URL or connection string of a running server [default: http://localhost:8080, or a temporary scratch server if
    /// nothing is listening there]
    #[arg(short, long, conflicts_with_all = ["spawn", "sync_delay"])]
    endpoint: Option<Endpoint>,

    /// Task hub to use [default: from the connection string, or a temporary task hub; `default` with --no-worker or
    /// --worker-only]
    #[arg(short = 'H', long, visible_alias = "hub", value_name = "NAME")]
    task_hub: Option<String>,

    /// Start a scratch server even if a server is running at the default endpoint
    #[arg(long)]
    spawn: bool,

    /// ID of the server process whose CPU and memory to measure; repeat it for each local node of a cluster [default:
    /// the local process listening on the endpoint's port]
    #[arg(long, value_name = "PID")]
    server_pid: Vec<u32>,

    #[command(flatten)]
    sign_in: SignInArgs,

    #[command(flatten)]
    scratch: ScratchArgs,
}

/// A server that is running and has responded.
pub(super) struct Target {
    pub(super) endpoint: Endpoint,
    /// `None` for a server on another machine or of another user.
    pub(super) process: Option<Process>,
    /// Additional nodes of the same cluster to measure.
    peers: Vec<Process>,
    scratch: Option<ScratchServer>,
    own_hub: Option<OwnHub>,
}

impl Target {
    /// Connects to the server that the arguments select, or starts a scratch server.
    pub(super) async fn find(args: &TargetArgs) -> anyhow::Result<Self> {
        let endpoint = args.running_endpoint()?;
        let needs_own = args.spawn || args.scratch.sync_delay.is_some();
        if needs_own || (args.endpoint.is_none() && !is_listening(&endpoint)) {
            let mut scratch = ScratchServer::create(&args.scratch)?;
            scratch.start().await?;
            let endpoint = args.in_task_hub(scratch.endpoint()?);
            return Ok(Self {
                endpoint,
                process: scratch.process(),
                peers: Vec::new(),
                scratch: Some(scratch),
                own_hub: None,
            });
        }
        Self::attach(args).await
    }

    /// Lets the benchmark use a task hub of its own, unless the arguments name one. If the server rejects to create it, the
    /// benchmark uses the hub `default`.
    pub(super) async fn with_own_hub(mut self, args: &TargetArgs) -> Self {
        let is_named = args.task_hub.is_some() || self.endpoint.names_task_hub();
        if self.is_scratch() || is_named {
            return self;
        }
        match OwnHub::create(&self.endpoint).await {
            Ok(hub) => {
                self.endpoint = self.endpoint.with_task_hub(hub.name.clone());
                self.own_hub = Some(hub);
            }
            Err(failure) => eprintln!(
                "using the task hub {}, because none can be created: {failure}",
                self.endpoint.task_hub()
            ),
        }
        self
    }

    /// Switches to a new task hub that purges finished instances after `period`. Unlike [`Self::with_own_hub`], this
    /// never falls back to an existing task hub. Call [`Self::release`] even if it fails.
    pub(super) async fn use_expiring_hub(&mut self, period: Duration) -> anyhow::Result<()> {
        let hub = OwnHub::create(&self.endpoint).await.context(
            "cannot create the temporary task hub for --retention; use --spawn, or an API key that can manage task hubs",
        )?;
        self.endpoint = self.endpoint.clone().with_task_hub(hub.name.clone());
        let outcome = hub.set_retention(period).await;
        self.own_hub = Some(hub);
        outcome.context("cannot set the retention period of the temporary task hub")
    }

    /// Returns the state of the benchmark's own task hub, if it has one. A failure only prints a warning, so that the
    /// results of a long run are not lost.
    pub(super) async fn retained(&self) -> Option<Retained> {
        let retained = self.own_hub.as_ref()?.retained().await;
        Some(retained.unwrap_or_else(|failure| {
            eprintln!("warning: cannot count the stored instances: {failure}");
            Retained::default()
        }))
    }

    /// Connects to the server that the arguments select, which must be running.
    pub(super) async fn attach(args: &TargetArgs) -> anyhow::Result<Self> {
        let endpoint = args.running_endpoint()?;
        let client = Client::connect(&endpoint).await?;
        timeout(HELLO_MAX, client.hello())
            .await
            .map_err(anyhow::Error::from)
            .and_then(|response| response.map_err(anyhow::Error::from))
            .with_context(|| format!("{} does not respond to Hello", endpoint.url()))?;
        eprintln!("using the server at {}", endpoint.url());
        if is_unoptimized(&endpoint).await == Some(true) {
            eprintln!(
                "warning: the server is unoptimized, so the results are not representative; {FULL_SPEED_ADVICE}"
            );
        }
        let mut named = args.server_pid.iter().map(|&pid| Process { pid });
        let process = named
            .next()
            .or_else(|| local_port(endpoint.url()).and_then(Process::listening_on));
        Ok(Self {
            endpoint,
            process,
            peers: named.collect(),
            scratch: None,
            own_hub: None,
        })
    }

    /// Returns the processes of all nodes to measure.
    pub(super) fn processes(&self) -> Vec<Process> {
        self.process.iter().chain(&self.peers).copied().collect()
    }

    pub(super) fn is_scratch(&self) -> bool {
        self.scratch.is_some()
    }

    /// Deletes what the benchmark has created: its task hub, or the scratch server.
    pub(super) async fn release(self) -> anyhow::Result<()> {
        // A task hub on a scratch server is deleted with the server's directory.
        if let Some(hub) = self.own_hub
            && self.scratch.is_none()
        {
            let name = hub.name.clone();
            let deleted = hub.delete().await;
            deleted.map_err(|failure| {
                anyhow::anyhow!("the task hub {name} is still there: {failure}; delete it with `longhaul hub delete {name}`")
            })?;
        }
        match self.scratch {
            Some(mut scratch) => scratch.stop(Stop::Gracefully).await,
            None => Ok(()),
        }
    }
}

impl TargetArgs {
    /// Returns whether the user chose a task hub, with the option or in the connection string.
    pub(super) fn names_task_hub(&self) -> bool {
        self.task_hub.is_some() || self.endpoint.as_ref().is_some_and(Endpoint::names_task_hub)
    }

    fn running_endpoint(&self) -> anyhow::Result<Endpoint> {
        let endpoint = match &self.endpoint {
            Some(endpoint) => endpoint.clone(),
            None => Endpoint::new(DEFAULT_ENDPOINT)?,
        };
        Ok(self.sign_in.apply(self.in_task_hub(endpoint))?)
    }

    fn in_task_hub(&self, endpoint: Endpoint) -> Endpoint {
        let endpoint =
            endpoint.with_user_agent(concat!("longhaul-bench/", env!("CARGO_PKG_VERSION")));
        match &self.task_hub {
            Some(task_hub) => endpoint.with_task_hub(task_hub.clone()),
            None => endpoint,
        }
    }
}

/// Returns `None` if the server does not say, as other implementations of the protocol will not.
async fn is_unoptimized(endpoint: &Endpoint) -> Option<bool> {
    let api = Api::of(endpoint).ok()?;
    let about = timeout(ABOUT_MAX, api.get::<About>("/api/v1/about", &[])).await;
    about.ok()?.ok()?.unoptimized
}

fn is_listening(endpoint: &Endpoint) -> bool {
    local_port(endpoint.url()).is_some_and(|port| TcpStream::connect(("localhost", port)).is_ok())
}

/// Returns the port of a URL, or `None` if its host is not this machine.
fn local_port(url: &str) -> Option<u16> {
    let (host, port) = url.split_once("://")?.1.rsplit_once(':')?;
    let local = host == "localhost" || host == "[::1]" || host.starts_with("127.");
    local.then(|| port.parse().ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn local_ports() {
        for (url, port) in [
            ("http://localhost:8080", Some(8080)),
            ("http://127.0.0.1:1", Some(1)),
            ("http://[::1]:2", Some(2)),
            ("http://example.com:8080", None),
            ("http://localhost", None),
        ] {
            assert_eq!(local_port(url), port, "{url}");
        }
    }
}
