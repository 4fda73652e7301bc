//! The command line.

mod examples;
mod help;
#[cfg(test)]
mod mentions;
mod recovery;
mod reference;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, Parser, Subcommand};
use clap_complete::Shell;
use longhaul_bench::BenchArgs;
use longhaul_cli::WatchedHub;
use longhaul_cli::kubernetes;
use longhaul_cli::manage::{
    AgentCommand, AuthCommand, BatchCommand, ContextCommand, DebugCommand, EntityCommand,
    HubCommand, InstanceCommand, KeyCommand, QueueCommand, ReplayArgs, ScheduleCommand, TailArgs,
    WorkerCommand,
};
use longhaul_cli::operate::{self, BackupCommand, NodeCommand, PartitionCommand};
use longhaul_cli::probe::ProbeArgs;
use longhaul_config::{Anonymous, Config, Loaded, LogFormat, LogLevel, Peer};
use longhaul_replay::Variable;
use longhaul_types::HubName;

use crate::kubernetes_credentials::CredentialsArgs;

pub use help::command;
pub use recovery::{RecoverArgs, RestoreArgs, StandbyCommand, StandbyLocation, StandbyRunArgs};
pub use reference::reference_page;

/// The version, and the abbreviated id of the commit that this binary was built from.
pub const VERSION: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    " (",
    env!("LONGHAUL_BUILD_COMMIT"),
    ")"
);

/// A self-hosted workflow engine for the Durable Task SDKs
#[derive(Debug, Parser)]
#[command(name = "longhaul", version = VERSION, arg_required_else_help = true)]
pub struct Cli {
    /// Command to run
    #[command(subcommand)]
    pub command: Command,
}

/// The commands of `longhaul`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Start a local development server
    ///
    /// Prints a connection string for your application and creates task hubs on first use.
    ///
    /// With --ephemeral and a command after `--`, runs that command against a server on free ports, and exits with the
    /// command's exit code, or with 125 if the server fails. The command gets the address in $ENDPOINT,
    /// $DURABLE_TASK_SCHEDULER_CONNECTION_STRING and $LONGHAUL_ENDPOINT. Add --log-level to see the server's log.
    Dev(DevArgs),
    /// Start a production node
    ///
    /// Requires authentication. Unless you configure your own, the node generates an admin key, and on a network address a TLS
    /// certificate, in the `credentials` folder of its data directory.
    Server(NodeArgs),
    /// Start, inspect and manage orchestration instances
    #[command(subcommand)]
    Instance(InstanceCommand),
    /// Inspect, signal and delete durable entities
    #[command(subcommand)]
    Entity(EntityCommand),
    /// Inspect AI agent sessions and send them messages
    #[command(subcommand)]
    Agent(AgentCommand),
    /// Run orchestrations on a recurring schedule
    #[command(subcommand)]
    Schedule(ScheduleCommand),
    /// Manage task queues: rate limits, concurrency and priorities
    #[command(subcommand)]
    Queue(QueueCommand),
    /// Cancel, rewind or otherwise change instances in bulk
    #[command(subcommand)]
    Batch(BatchCommand),
    /// Inspect connected workers
    #[command(subcommand)]
    Worker(WorkerCommand),
    /// Show pending work items by name and version
    Backlog(WatchedHub),
    /// Follow instances as they start and finish
    Tail(TailArgs),
    /// Test new code against running instances before you deploy
    ///
    /// Starts your worker against a local endpoint and replays the histories of unfinished instances to detect
    /// nondeterminism. The worker must read its address from the environment. Its connections to the real server are
    /// blocked; where that is not possible, it is stopped as soon as it connects.
    Replay(ReplayArgs),
    /// Manage task hubs
    #[command(subcommand)]
    Hub(HubCommand),
    /// Set up a cluster and check its status and health
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// List, drain, decommission and replace nodes
    #[command(subcommand)]
    Node(NodeCommand),
    /// List and split partitions, or transfer leadership
    #[command(subcommand)]
    Partition(PartitionCommand),
    /// Create, list, verify and monitor backups
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Restore a cluster from a backup or to a point in time
    ///
    /// Creates the first node of a new cluster, including the API keys in the backup. Start the node with `longhaul
    /// server`, then start the other nodes so that they join it.
    Restore(RestoreArgs),
    /// Run a standby at another site and fail over to it
    #[command(subcommand)]
    Standby(StandbyCommand),
    /// Rebuild a cluster from surviving nodes after quorum loss
    ///
    /// Use this command when a majority of nodes have lost their data. Stop all nodes first. The command reports what
    /// may be missing and asks for confirmation before changing anything.
    Recover(RecoverArgs),
    /// Run Kubernetes lifecycle hooks for the Helm chart
    #[command(subcommand)]
    Kubernetes(KubernetesCommand),
    /// Check whether a node is ready, for container health checks
    ///
    /// Exits with 0 if the node is ready, or 1 if it is not.
    Probe(ProbeArgs),
    /// Measure a server's throughput and latency
    Bench(BenchArgs),
    /// Validate or print the server configuration
    Config {
        /// Command to run
        #[command(subcommand)]
        command: ConfigCommand,
    },
    /// Save connection settings and switch between servers
    #[command(subcommand)]
    Context(ContextCommand),
    /// Manage API keys
    #[command(subcommand)]
    Key(KeyCommand),
    /// Check permissions and block users
    #[command(subcommand)]
    Auth(AuthCommand),
    /// Collect diagnostics and change log levels
    #[command(subcommand)]
    Debug(DebugCommand),
    /// Generate a shell completion script
    Completions {
        /// Shell to print the script for
        shell: Shell,
    },
    /// Write man pages to a directory, for packaging
    #[command(hide = true)]
    Man {
        /// An existing directory
        dir: PathBuf,
    },
    /// Print the version and build commit
    Version,
}

/// The commands of `longhaul cluster`.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Generate configuration files and certificates for a new cluster
    Init(InitArgs),
    /// Commands for a running cluster
    #[command(flatten)]
    Running(operate::ClusterCommand),
}

/// The commands of `longhaul kubernetes`.
#[derive(Debug, Subcommand)]
pub enum KubernetesCommand {
    /// Create or renew the Secret that holds the node certificate and initial admin key
    ///
    /// An existing Secret is changed only if its certificate is due for renewal, or it has no metrics key. The Secret contains `ca.crt`,
    /// `ca.key`, `tls.crt`, `tls.key`, `admin.key` and `metrics.key`. Nodes need all of these except `ca.key`.
    Credentials(CredentialsArgs),
    /// Commands for a running node
    #[command(flatten)]
    Running(kubernetes::KubernetesCommand),
}

/// Arguments of `longhaul cluster init`.
#[derive(Debug, Args)]
pub struct InitArgs {
    /// Name of each node and the host where other nodes can reach it; append :PORT if the peer port is not 8081
    #[arg(value_name = "NAME=HOST", required = true, value_parser = Peer::with_usual_port)]
    pub nodes: Vec<Peer>,

    /// Output directory, which must not exist yet
    #[arg(long, value_name = "DIR", default_value = "longhaul-cluster")]
    pub dir: PathBuf,

    /// Additional host name or address that clients connect to, such as that of a load balancer; can be repeated. The certificate for
    /// clients always includes the hosts of the nodes
    #[arg(long = "client-host", value_name = "HOST", value_parser = checked_host)]
    pub client_hosts: Vec<String>,

    /// Accept API keys without TLS, as behind a proxy or a service mesh
    #[arg(long, conflicts_with = "client_hosts")]
    pub no_client_tls: bool,

    /// Configure the nodes to read their files in DIR instead of /etc/longhaul, as from a shared volume, and do nothing if DIR exists
    #[arg(long)]
    pub in_place: bool,

    /// Disable TLS between nodes. Anyone who can reach the peer port can then join the cluster
    #[arg(long, visible_alias = "plaintext")]
    pub plain_text: bool,

    /// Role for unauthenticated callers, or `none` to require authentication; `admin` gives everyone full access
    #[arg(long, value_name = "ROLE", default_value = "none", value_parser = Anonymous::parse)]
    pub anonymous: Anonymous,

    /// Initial number of partitions, a power of two up to 1024; the cluster splits them as it grows [default: 32, or 4
    /// per node if that is more]
    #[arg(long, value_name = "N", value_parser = partition_count)]
    pub partitions: Option<u32>,
}

fn partition_count(text: &str) -> Result<u32, &'static str> {
    let count = text
        .parse()
        .ok()
        .and_then(longhaul_types::PartitionCount::new);
    count
        .map(|count| count.get().into())
        .ok_or("write a power of two from 1 to 1024, such as 64")
}

impl InitArgs {
    /// Returns whether callers need keys.
    pub(crate) fn has_keys(&self) -> bool {
        !self.anonymous.is_open()
    }

    /// Returns whether clients connect with TLS.
    pub(crate) fn has_client_tls(&self) -> bool {
        self.has_keys() && !self.no_client_tls
    }
}

/// The commands of `longhaul config`.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Validate the configuration without starting a node
    ///
    /// Exits with 1 if the configuration is invalid. Also lists the defaults that would reject existing clients after an upgrade.
    Check(ConfigArgs),
    /// Write the access that clients had in release 0.5 into a configuration file, for packaging
    #[command(hide = true)]
    KeepAccess(ConfigArgs),
    /// Print the effective configuration as TOML
    Show {
        /// Show where each value was set
        #[arg(long)]
        origin: bool,

        /// Configuration to print
        #[command(flatten)]
        config: ConfigArgs,
    },
    /// Print a JSON Schema for editor completion and validation
    Schema,
}

/// Selects a configuration.
#[derive(Debug, Args)]
pub struct ConfigArgs {
    /// TOML configuration file
    #[arg(long, value_name = "FILE", env = "LONGHAUL_CONFIG")]
    config: Option<PathBuf>,

    /// Use the `longhaul dev` defaults instead of the `longhaul server` defaults
    #[arg(long)]
    dev: bool,
}

/// Arguments of `longhaul dev`.
#[derive(Debug, Args)]
pub struct DevArgs {
    /// Store data in a temporary directory and delete it on exit
    #[arg(long, conflicts_with = "data")]
    pub ephemeral: bool,

    /// Skip ahead to the next timer while a client waits and its task hub is idle, for tests. Requires --ephemeral
    #[arg(long, requires = "ephemeral", conflicts_with_all = ["data", "nodes", "tls"])]
    pub skip_time: bool,

    /// Number of nodes to run, each in its own process
    #[arg(long, value_name = "N", default_value_t = 1, conflicts_with = "ephemeral",
          value_parser = clap::value_parser!(u16).range(1..=9))]
    pub nodes: u16,

    /// Also accept TLS connections. Generates a certificate in the data directory and prints how to trust it
    #[arg(long, conflicts_with = "ephemeral")]
    pub tls: bool,

    /// Run a sample shop in the `demo` task hub, with waiting, failing and retrying orders to explore
    #[arg(long)]
    pub demo: bool,

    /// Arguments of every node
    #[command(flatten)]
    pub node: NodeArgs,

    /// Pass the connection string to COMMAND in an additional environment variable, or set one from a template such as
    /// `SCHEDULER=http://{address}`; can be repeated
    #[arg(long, value_name = "NAME[=TEXT]", requires = "command")]
    pub env: Vec<Variable>,

    /// Command to run against the server, such as `pytest`; requires --ephemeral
    #[arg(last = true, value_name = "COMMAND", requires = "ephemeral", conflicts_with_all = ["data", "nodes", "tls"])]
    pub command: Vec<OsString>,

    /// Run as the server for COMMAND, which the parent process runs
    #[arg(long, hide = true, requires = "command")]
    pub for_command: bool,
}

/// Arguments of every node.
#[derive(Debug, Args)]
pub struct NodeArgs {
    /// TOML configuration file. See <https://github.com/longhaul/longhaul/blob/main/docs/reference/configuration.md>
    #[arg(long, value_name = "FILE", env = "LONGHAUL_CONFIG")]
    config: Option<PathBuf>,

    /// Data directory [default: ./longhaul-data]
    #[arg(long, visible_alias = "data-dir", value_name = "DIR")]
    data: Option<PathBuf>,

    /// Host to listen on; 0.0.0.0 accepts remote connections [default: localhost, or 0.0.0.0 in the container image]
    #[arg(long)]
    host: Option<String>,

    /// gRPC port for SDKs; 0 picks a free port [default: 8080]
    #[arg(long)]
    port: Option<u16>,

    /// Dashboard port; 0 picks a free port [default: 8082]
    #[arg(long)]
    dashboard_port: Option<u16>,

    /// Separate port for health checks and metrics; 0 picks a free port [default: 9090, or off for `dev`]
    #[arg(long)]
    metrics_port: Option<u16>,

    /// Task hub to create; can be repeated [default: default]
    #[arg(short = 'H', long = "hub", visible_alias = "task-hub", value_name = "NAME", value_parser = HubName::parse)]
    hubs: Vec<HubName>,

    /// Log format [default: auto, or text for `dev`]
    #[arg(long, value_enum, ignore_case = true)]
    log_format: Option<LogFormat>,

    /// Log level, or per-module levels [default: info]
    #[arg(long, value_name = "LEVEL")]
    log_level: Option<String>,

    /// Stop when the process that started this one ends
    #[arg(long, hide = true)]
    pub with_parent: bool,
}

impl ConfigArgs {
    /// Reads and checks the configuration.
    ///
    /// # Errors
    /// It is invalid. The error lists all mistakes.
    pub fn load(&self) -> anyhow::Result<Loaded> {
        let loaded = self.read()?;
        loaded.validate()?;
        Ok(loaded)
    }

    /// Reads the configuration, without checking the relations between its values.
    pub(crate) fn read(&self) -> anyhow::Result<Loaded> {
        let loaded = Loaded::read(self.defaults()?, self.file(), environment())?;
        loaded.print_warnings();
        Ok(loaded)
    }

    /// Does the same with another text for the file.
    pub(crate) fn parse(&self, path: &Path, text: &str) -> anyhow::Result<Loaded> {
        Ok(Loaded::parse(self.defaults()?, path, text, environment())?)
    }

    pub(crate) fn file(&self) -> Option<&Path> {
        self.config.as_deref()
    }

    fn defaults(&self) -> anyhow::Result<Config> {
        with_default_host(if self.dev {
            Config::dev()
        } else {
            Config::server()
        })
    }
}

impl NodeArgs {
    /// Reads the configuration, overrides it with these flags, and checks it.
    ///
    /// # Errors
    /// It is invalid. The error lists all mistakes.
    pub fn load(&self, defaults: Config) -> anyhow::Result<Loaded> {
        let mut loaded = Loaded::read(
            with_default_host(defaults)?,
            self.config.as_deref(),
            environment(),
        )?;
        self.put_over(&mut loaded)?;
        loaded.validate()?;
        Ok(loaded)
    }

    fn put_over(&self, loaded: &mut Loaded) -> anyhow::Result<()> {
        if let Some(dir) = &self.data {
            loaded.set("node.data_dir", "--data", |config| {
                config.node.data_dir = dir.clone()
            });
        }
        if let Some(host) = &self.host {
            self.put_host(host, loaded)?;
        }
        if let Some(port) = self.port {
            loaded.set("listen.grpc", "--port", |config| {
                config.listen.grpc.port = port
            });
        }
        if let Some(port) = self.dashboard_port {
            loaded.set("listen.dashboard", "--dashboard-port", |config| {
                config.listen.dashboard.set_port(port, &config.listen.grpc);
            });
        }
        if let Some(port) = self.metrics_port {
            loaded.set("listen.metrics", "--metrics-port", |config| {
                config.listen.metrics.set_port(port, &config.listen.grpc);
            });
        }
        if !self.hubs.is_empty() {
            loaded.set("hubs.create", "--hub", |config| {
                config.hubs.create = self.hubs.clone()
            });
        }
        if let Some(format) = self.log_format {
            loaded.set("telemetry.log_format", "--log-format", |config| {
                config.telemetry.log_format = format;
            });
        }
        if let Some(level) = &self.log_level {
            let level = LogLevel::parse(level).context("--log-level")?;
            loaded.set("telemetry.log_level", "--log-level", |config| {
                config.telemetry.log_level = level;
            });
        }
        Ok(())
    }

    fn put_host(&self, host: &str, loaded: &mut Loaded) -> anyhow::Result<()> {
        let host = checked_host(host).context("--host")?;
        loaded.set("listen.grpc", "--host", |config| {
            config.listen.grpc.host.clone_from(&host)
        });
        loaded.set("listen.dashboard", "--host", |config| {
            config.listen.dashboard.set_host(&host)
        });
        loaded.set("listen.metrics", "--host", |config| {
            config.listen.metrics.set_host(&host)
        });
        Ok(())
    }
}

/// The variable with the host to listen on if no setting names one. The image sets it.
const DEFAULT_HOST: &str = "LONGHAUL_DEFAULT_HOST";

fn with_default_host(mut defaults: Config) -> anyhow::Result<Config> {
    if let Ok(host) = std::env::var(DEFAULT_HOST) {
        let listen = &mut defaults.listen;
        listen.grpc.host = checked_host(&host).context(DEFAULT_HOST)?;
        listen.dashboard.set_host(&listen.grpc.host);
        listen.metrics.set_host(&listen.grpc.host);
    }
    Ok(defaults)
}

/// Checks a host name or an IP address.
fn checked_host(host: &str) -> Result<String, longhaul_config::InvalidAddress> {
    let address = match host.contains(':') {
        true => format!("[{host}]:0"),
        false => format!("{host}:0"),
    };
    Ok(address.parse::<longhaul_config::ListenAddress>()?.host)
}

fn environment() -> impl Iterator<Item = (String, String)> {
    // Variables that are not UTF-8 cannot be settings.
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use longhaul_config::Origin;

    /// Returns the configuration of `longhaul server` or `dev` with these flags, without reading the environment.
    fn load(flags: &[&str]) -> anyhow::Result<Loaded> {
        let cli = Cli::try_parse_from(["longhaul"].iter().chain(flags))?;
        let (defaults, node) = match cli.command {
            Command::Dev(dev) => (Config::dev(), dev.node),
            Command::Server(node) => (Config::server(), node),
            other => anyhow::bail!("{other:?} runs no node"),
        };
        let mut loaded = Loaded::read(defaults, None, std::iter::empty())?;
        node.put_over(&mut loaded)?;
        loaded.validate()?;
        Ok(loaded)
    }

    #[test]
    fn command_line_is_well_formed() {
        Cli::command().debug_assert();
        command().debug_assert();
    }

    #[test]
    fn no_flags_change_nothing() {
        assert_eq!(load(&["dev"]).expect("valid").config, Config::dev());
        assert_eq!(load(&["server"]).expect("valid").config, Config::server());
    }

    #[test]
    fn flags_win_and_are_the_origin() {
        let flags = [
            "dev",
            "--data",
            "d",
            "--port",
            "0",
            "--dashboard-port",
            "1",
            "--metrics-port",
            "2",
            "--hub",
            "a",
            "--hub",
            "b",
            "--log-format",
            "json",
            "--log-level",
            "debug",
            "--host",
            "0.0.0.0",
        ];
        let loaded = load(&flags).expect("valid");
        let config = &loaded.config;
        assert_eq!(config.node.data_dir, PathBuf::from("d"));
        assert_eq!(config.listen.grpc.to_string(), "0.0.0.0:0");
        assert_eq!(config.listen.dashboard.to_string(), "0.0.0.0:1");
        assert_eq!(config.listen.metrics.to_string(), "0.0.0.0:2");
        let hubs: Vec<&str> = config.hubs.create.iter().map(HubName::as_str).collect();
        assert_eq!(hubs, ["a", "b"]);
        assert_eq!(config.telemetry.log_format, LogFormat::Json);
        assert_eq!(loaded.origin("hubs.create"), &Origin::Flag("--hub"));
        assert_eq!(loaded.origin("grpc.headers_max"), &Origin::Default);
    }

    #[test]
    fn ipv6_hosts_need_no_brackets() {
        let loaded = load(&["server", "--host", "::1"]).expect("valid");
        assert_eq!(loaded.config.listen.grpc.to_string(), "[::1]:8080");
    }

    #[test]
    fn bad_flags_are_rejected() {
        for flags in [
            ["dev", "--hub", "a b"].as_slice(),
            &["dev", "--port", "65536"],
            &["dev", "--host", "a b"],
            &["dev", "--log-level", "=loud"],
            &["dev", "--ephemeral", "--data", "d"],
            &["dev", "--port", "8082"],
            &["server", "--ephemeral"],
            &["dev", "--skip-time"],
            &["dev", "--skip-time", "--data", "d"],
            &["dev", "--skip-time", "--nodes", "3"],
            &["server", "--skip-time"],
            &["dev", "--nodes", "0"],
            &["dev", "--nodes", "3", "--ephemeral"],
            &["dev", "--", "pytest"],
            &["dev", "--data", "d", "--", "pytest"],
            &["dev", "--nodes", "3", "--", "pytest"],
            &["dev", "--tls", "--", "pytest"],
            &["dev", "--ephemeral", "pytest"],
            &["dev", "--ephemeral", "--env", "NAME"],
            &["server", "--nodes", "3"],
        ] {
            assert!(load(flags).is_err(), "{flags:?}");
        }
    }
}
