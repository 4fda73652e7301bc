//! A scratch server: `longhaul dev` as a child process, with a temporary directory and free ports.

use std::{
    fs, io,
    net::TcpListener,
    ops::Range,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::Command,
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use clap::Args;
use longhaul_client::{Client, Endpoint};
use longhaul_process::{Child, Process};
use rustix::fs::{FsWord, statfs};
use tempfile::TempDir;
use tokio::time::timeout;

/// The interval between checks whether the server responds, and thus the precision of the startup time.
const READY_POLL: Duration = Duration::from_millis(2);
const HELLO_MAX: Duration = Duration::from_secs(1);
const READY_MAX: Duration = Duration::from_secs(120);
const STOP_MAX: Duration = Duration::from_secs(15);
/// The type of a tmpfs file system, see statfs(2).
const TMPFS_MAGIC: FsWord = 0x0102_1994;
/// A benchmark may run with the configuration of a real node, as in its pod. These values keep a scratch server away from that
/// node's cluster, bucket, audit log and ports. Its other settings apply.
const ISOLATION: [(&str, &str); 6] = [
    ("LONGHAUL_CLUSTER__PEERS", ""),
    ("LONGHAUL_CLUSTER__ADVERTISE", ""),
    ("LONGHAUL_BACKUP__URL", ""),
    ("LONGHAUL_AUTH__AUDIT_FILE", ""),
    ("LONGHAUL_LISTEN__PEERS", "off"),
    ("LONGHAUL_LISTEN__METRICS", "off"),
];

/// Arguments for scratch servers.
#[derive(Debug, Clone, Args)]
pub struct ScratchArgs {
    /// Where to put the scratch server's data; use the same kind of disk as in production [default: the system's
    /// temporary directory]
    #[arg(long, value_name = "DIR")]
    scratch_dir: Option<PathBuf>,

    /// Additional argument for the scratch server; can be repeated
    #[arg(long = "server-arg", value_name = "ARG", allow_hyphen_values = true)]
    server_args: Vec<String>,

    /// Extra latency for each disk sync on the scratch server, such as `1ms`
    #[arg(long, value_parser = sync_delay)]
    pub sync_delay: Option<Duration>,

    /// The `longhaul` binary to start, if it is not the running one.
    #[arg(skip)]
    pub binary: Option<PathBuf>,
}

impl ScratchArgs {
    /// Returns the path of the `longhaul` binary to start.
    pub fn program(&self) -> io::Result<PathBuf> {
        self.binary.clone().map_or_else(std::env::current_exe, Ok)
    }
}

/// Parses a value within the range of the setting `wal.sync_delay`.
fn sync_delay(text: &str) -> anyhow::Result<Duration> {
    let delay = longhaul_cli::typed::duration(text).map_err(anyhow::Error::msg)?;
    ensure!(
        delay <= Duration::from_secs(1),
        "a sync may take at most 1s longer"
    );
    Ok(delay)
}

/// The way to stop a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// SIGTERM: the server shuts down gracefully.
    Gracefully,
    /// SIGKILL: the server ends at once, as in a crash.
    AtOnce,
}

/// A client of a server that has responded, the time of its start, and how long the start took.
#[derive(Debug)]
pub struct Ready {
    /// A client that is connected to the server.
    pub client: Client,
    /// When the process was started.
    pub started: Instant,
    /// The time until it responded.
    pub after: Duration,
}

/// A scratch server with its directory and ports. Dropping it kills the process and deletes the directory.
#[derive(Debug)]
pub struct ScratchServer {
    program: PathBuf,
    child: Option<Child>,
    dir: TempDir,
    port: u16,
    dashboard_port: u16,
    server_args: Vec<String>,
    settings: Vec<(&'static str, String)>,
}

impl ScratchServer {
    /// Creates an empty directory and chooses two free ports. Does not start the server.
    pub fn create(args: &ScratchArgs) -> anyhow::Result<Self> {
        Self::with_settings(args, Vec::new())
    }

    /// Creates a scratch server like [`Self::create`], with additional environment variables that configure it.
    pub fn with_settings(
        args: &ScratchArgs,
        mut settings: Vec<(&'static str, String)>,
    ) -> anyhow::Result<Self> {
        if let Some(delay) = args.sync_delay {
            settings.push((
                "LONGHAUL_WAL__SYNC_DELAY",
                format!("{}us", delay.as_micros()),
            ));
        }
        let parent = args.scratch_dir.clone().unwrap_or_else(std::env::temp_dir);
        let dir = tempfile::Builder::new()
            .prefix("longhaul-bench-")
            .tempdir_in(&parent)
            .with_context(|| format!("cannot make a directory in {}", parent.display()))?;
        if statfs(dir.path()).is_ok_and(|file_system| file_system.f_type == TMPFS_MAGIC) {
            eprintln!(
                "{} is in memory, where fsync is free; choose a disk with --scratch-dir",
                parent.display()
            );
        }
        let (port, dashboard_port) = (free_port()?, free_port()?);
        Ok(Self {
            program: args.program()?,
            child: None,
            dir,
            port,
            dashboard_port,
            server_args: args.server_args.clone(),
            settings,
        })
    }

    /// Returns the endpoint for clients and workers.
    pub fn endpoint(&self) -> anyhow::Result<Endpoint> {
        Ok(Endpoint::new(&format!("http://127.0.0.1:{}", self.port))?)
    }

    /// Returns the port of the dashboard and the metrics on 127.0.0.1.
    pub fn dashboard_port(&self) -> u16 {
        self.dashboard_port
    }

    /// Returns the process, if it has been started.
    pub fn process(&self) -> Option<Process> {
        self.child.as_ref().map(Child::process)
    }

    /// Returns the size of the data directory.
    pub fn data_bytes(&self) -> u64 {
        bytes_below(&self.data_dir())
    }

    /// Starts the server, with the same directory and ports each time, and waits until it responds.
    pub async fn start(&mut self) -> anyhow::Result<Ready> {
        let mut command = Command::new(&self.program);
        self.isolate(&mut command);
        command
            .arg("dev")
            .arg("--data")
            .arg(self.data_dir())
            .args(["--port", &self.port.to_string()])
            .args(["--dashboard-port", &self.dashboard_port.to_string()])
            .args(&self.server_args)
            .envs(self.settings.iter().map(|(name, value)| (name, value)))
            // Ctrl-C in a terminal signals the whole process group. Only this process should stop the child.
            .process_group(0);
        let (endpoint, log) = (self.endpoint()?, self.dir.path().join("server.log"));
        let started = Instant::now();
        let child = Child::spawn_logged("the scratch server", &mut command, &log)?;
        let child = self.child.insert(child);
        let client = child
            .ready(READY_MAX, READY_POLL, || hello(&endpoint))
            .await?;
        Ok(Ready {
            client,
            started,
            after: started.elapsed(),
        })
    }

    /// Stops the server and waits until its process has ended.
    ///
    /// # Errors
    /// Fails if the server had already ended by itself. The error contains the last lines of its log.
    pub async fn stop(&mut self, how: Stop) -> anyhow::Result<()> {
        let Some(mut child) = self.child.take() else {
            return Ok(());
        };
        child.check_running()?;
        if how == Stop::AtOnce {
            return Ok(child.kill()?);
        }
        match child.terminate(STOP_MAX).await {
            Ok(status) if status.success() => {}
            Ok(status) => eprintln!("the scratch server ended with {status}"),
            Err(_) => eprintln!("the scratch server ignored SIGTERM for {STOP_MAX:?}; killing it"),
        }
        Ok(())
    }

    /// Applies [`ISOLATION`], but does not override a file that was named for this server.
    fn isolate(&self, command: &mut Command) {
        let has_own_file = self.server_args.iter().any(|it| it.starts_with("--config"));
        for (variable, value) in ISOLATION {
            if has_own_file {
                command.env_remove(variable);
            } else {
                command.env(variable, value);
            }
        }
    }

    fn data_dir(&self) -> PathBuf {
        self.dir.path().join("data")
    }
}

/// Returns a client of a server that responds.
async fn hello(endpoint: &Endpoint) -> anyhow::Result<Client> {
    let client = Client::connect(endpoint).await?;
    timeout(HELLO_MAX, client.hello()).await??;
    Ok(client)
}

/// Returns a port that nothing listens on, and that was not returned before. It is below the ports of outgoing connections, of
/// which a large cluster opens thousands before its last node listens. If another process takes it before the server does, the
/// server fails to start and reports it.
pub fn free_port() -> anyhow::Result<u16> {
    const PORTS: Range<u32> = 10_000..20_000;
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    // Benchmarks that run side by side begin at different ports.
    let first = std::process::id().wrapping_mul(397);
    let next = |_| {
        PORTS.start
            + first.wrapping_add(TAKEN.fetch_add(1, Ordering::Relaxed)) % (PORTS.end - PORTS.start)
    };
    let mut ports = PORTS.map(next).filter_map(|port| u16::try_from(port).ok());
    let free = ports.find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok());
    free.with_context(|| format!("no port of {PORTS:?} is free"))
}

fn bytes_below(path: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(path) else {
        return 0;
    };
    entries
        .flatten()
        .map(|entry| match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => bytes_below(&entry.path()),
            Ok(metadata) => metadata.len(),
            Err(_) => 0,
        })
        .sum()
}
