//! Runs `longhaul dev` in a separate process.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::Path;
use std::process::{Command, ExitStatus, Stdio};

use longhaul_process::Child;
use longhaul_proto::sidecar::task_hub_sidecar_service_client::TaskHubSidecarServiceClient;
use rustix::process::Signal;
use tempfile::TempDir;
use tonic::Status;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;

/// A client for calls to one task hub.
pub(crate) type Stub = TaskHubSidecarServiceClient<InterceptedService<Channel, OfHub>>;

/// Adds the header with the task hub to every call.
#[derive(Clone)]
pub(crate) struct OfHub(&'static str);

impl Interceptor for OfHub {
    fn call(&mut self, mut request: tonic::Request<()>) -> Result<tonic::Request<()>, Status> {
        let name = self.0.parse().expect("a header value");
        request.metadata_mut().insert("taskhub", name);
        Ok(request)
    }
}

pub(crate) fn longhaul(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_longhaul"));
    // Without the variables of the machine, so that only those of the test have an effect.
    command.args(args).env_clear().env("RUST_BACKTRACE", "0");
    command
}

/// A `longhaul dev` that is ready. It is killed when this is dropped, if it still runs.
pub(crate) struct Dev {
    pub(crate) child: Child,
    banner: Vec<String>,
    /// Its directory for temporary files, because a process that is killed cannot delete its ephemeral data.
    _temporary: TempDir,
}

impl Dev {
    pub(crate) fn start(args: &[&str]) -> Self {
        let mut command = longhaul(&["dev", "--port", "0", "--dashboard-port", "0"]);
        Self::ready(command.args(args).stderr(Stdio::piped()))
    }

    /// Runs the command and reads its banner.
    pub(crate) fn ready(command: &mut Command) -> Self {
        Self::ready_after(command, |_| {})
    }

    /// Does the same, and calls `begun` with the process before the banner is read.
    pub(crate) fn ready_after(command: &mut Command, begun: impl FnOnce(&Child)) -> Self {
        let temporary = tempfile::tempdir().expect("a temporary directory");
        if command.get_envs().all(|(name, _)| name != "TMPDIR") {
            command.env("TMPDIR", temporary.path());
        }
        let child = Child::spawn("the server", command.stdout(Stdio::piped())).expect("runs");
        begun(&child);
        let mut dev = Self {
            child,
            banner: Vec::new(),
            _temporary: temporary,
        };
        let stdout = dev.child.take_stdout().expect("piped");
        for line in BufReader::new(stdout).lines() {
            dev.banner.push(line.expect("text"));
            if dev.told_of("Stop").is_some() {
                return dev;
            }
        }
        panic!("ended before it was ready:\n{}", dev.log());
    }

    pub(crate) fn told_of(&self, what: &str) -> Option<&str> {
        let mut lines = self.banner.iter();
        lines.find_map(|line| line.trim_start().strip_prefix(what))
    }

    /// Returns its logs, after waiting for their end.
    fn log(&mut self) -> String {
        let mut log = String::new();
        if let Some(mut stderr) = self.child.take_stderr() {
            stderr.read_to_string(&mut log).expect("text");
        }
        log
    }

    /// Returns the rest of the line in the banner that begins with `what`.
    pub(crate) fn told(&self, what: &str) -> &str {
        // A binary that was built without npm has no dashboard behind the same address.
        let address = || self.told_of("HTTP API").filter(|_| what == "Dashboard");
        let told = self.told_of(what).or_else(address);
        told.unwrap_or_else(|| panic!("no {what:?} in {:?}", self.banner))
            .trim()
    }

    pub(crate) fn port(&self) -> u16 {
        let endpoint = self
            .told("Connection string")
            .split(';')
            .next()
            .expect("its first part");
        let port = endpoint.rsplit(':').next().expect("after the host");
        port.parse().expect("a number")
    }

    pub(crate) async fn stub(&self, hub: &'static str) -> Stub {
        let url = format!("http://127.0.0.1:{}", self.port());
        let endpoint = Channel::from_shared(url).expect("a valid URL");
        let channel = endpoint.connect().await.expect("listening");
        TaskHubSidecarServiceClient::with_interceptor(channel, OfHub(hub))
    }

    /// Returns the sum of all samples on the metrics page whose line begins with `name`.
    pub(crate) fn metric(&self, name: &str) -> f64 {
        let address = self.told("Dashboard").trim_start_matches("http://");
        let page = http_get(address, "/metrics");
        let samples = page.lines().filter(|line| line.starts_with(name));
        samples
            .map(|line| {
                let (_, value) = line.rsplit_once(' ').expect("a sample has a value");
                value.parse::<f64>().expect("a number")
            })
            .sum()
    }

    /// Sends a signal and waits until the process has ended. Returns its exit status and its logs.
    pub(crate) fn stop(mut self, signal: Signal) -> (ExitStatus, String) {
        self.child.signal(signal).expect("it runs");
        let log = self.log();
        (self.child.wait().expect("it ends"), log)
    }
}

/// Returns the whole response to a `GET`, including the status line and the headers.
pub(crate) fn http_get(address: impl ToSocketAddrs, path: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("listening");
    let request = format!("GET {path} HTTP/1.0\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("text");
    response
}

pub(crate) fn path_text(path: &Path) -> &str {
    path.to_str().expect("text")
}
