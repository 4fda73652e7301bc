//! Runs a program for a server.

mod faults;
mod host;
mod threads;

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;
use std::{io, mem};

use faults::Faults;
pub use faults::OnFault;
use host::ProgramHost;
use longhaul_client::ConnectError;
use longhaul_client::worker::{History, Slots};
use tokio::time::{Instant, sleep};

use crate::activity::Recipient;
use crate::{Client, Ctx, Data, Method, Program, Result, Task, client};

/// Number of work items of each kind that a worker takes at a time by default.
const CONCURRENCY: NonZeroU32 = NonZeroU32::new(100).unwrap();

/// How long [`Worker::connect`] waits for a server, and its pause between attempts.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);
const CONNECT_PAUSE: Duration = Duration::from_millis(500);

/// Runs the work items of a task hub. It gets only those whose names and versions it has, so workers of other programs and
/// languages can share the hub. It reconnects by itself. Its activities continue meanwhile, and it repeats their results for up
/// to 30 minutes until the server is back.
///
/// Activities are tasks of the tokio runtime. Orchestrations and entities run on threads without a runtime, so that a long
/// replay delays no I/O, and tokio's timers and `spawn` panic where an orchestration calls them by mistake.
#[must_use = "a worker does nothing until it is run or started"]
pub struct Worker<S = ()> {
    client: Client,
    program: Program<S>,
    slots: Slots,
    on_fault: OnFault,
}

/// A worker in the background. When it is dropped, it takes no more work items.
#[derive(Debug)]
#[must_use = "dropping this stops the worker"]
pub struct RunningWorker {
    worker: longhaul_client::Worker,
    faults: Arc<Faults>,
}

impl Worker {
    /// Connects a worker that has no functions yet. Waits up to a minute for a server that is still starting.
    ///
    /// # Errors
    /// As [`Client::connect`].
    pub async fn connect(endpoint: &str) -> Result<Self, client::Error> {
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        let mut has_warned = false;
        loop {
            match Client::connect(endpoint).await {
                Err(client::Error::Connect(error @ ConnectError::Unreachable { .. }))
                    if Instant::now() < deadline =>
                {
                    if !mem::replace(&mut has_warned, true) {
                        faults::warn(&format!("{error}; trying again for a minute"));
                    }
                    sleep(CONNECT_PAUSE).await;
                }
                connected => return Ok(Self::new(&connected?, Program::new())),
            }
        }
    }
}

impl<S: Send + Sync + 'static> Worker<S> {
    /// Creates a worker for a program. It opens a connection of its own to the client's task hub.
    pub fn new(client: &Client, program: Program<S>) -> Self {
        Self {
            client: client.clone(),
            program,
            slots: Slots::of_each(CONCURRENCY),
            on_fault: OnFault::default(),
        }
    }

    /// Adds an orchestration: see [`Program::orchestration`].
    #[track_caller]
    pub fn orchestration<F, R, I: Data, O: Data>(mut self, orchestration: F) -> Self
    where
        F: Fn(Ctx, I) -> R + Copy + Send + Sync + 'static,
        R: Future<Output = Result<O>> + 'static,
    {
        self.program = self.program.orchestration(orchestration);
        self
    }

    /// Adds an activity: see [`Program::activity`].
    #[track_caller]
    pub fn activity<F, R, I: Data, O: Data>(mut self, activity: F) -> Self
    where
        F: Fn(Task<S>, I) -> R + Copy + Send + Sync + 'static,
        R: Future<Output = Result<O>> + Send + 'static,
    {
        self.program = self.program.activity(activity);
        self
    }

    /// Adds an operation of an entity: see [`Program::operation`].
    #[track_caller]
    pub fn operation<E: Data + Default, I: Data, O: Data, Shape>(
        mut self,
        method: impl Method<E, I, O, Shape>,
    ) -> Self {
        self.program = self.program.operation(method);
        self
    }

    /// Sets how many activities run at a time, and how many orchestrations and entities may wait for a thread. Default: 100.
    ///
    /// # Panics
    /// If `limit` is 0.
    #[track_caller]
    pub fn concurrency(mut self, limit: u32) -> Self {
        self.slots =
            Slots::of_each(NonZeroU32::new(limit).expect("the concurrency must be at least 1"));
        self
    }

    /// Sets what happens to an orchestration whose code has a [`Fault`](crate::Fault).
    pub fn on_fault(mut self, on_fault: OnFault) -> Self {
        self.on_fault = on_fault;
        self
    }

    /// Starts the worker in the background.
    ///
    /// # Panics
    /// Outside of a tokio runtime, or if the system cannot start threads.
    pub fn start(self) -> RunningWorker {
        let faults = Arc::new(Faults::new(self.on_fault));
        let client = self.client.calls.with_default_worker_id();
        let recipient = Recipient::of(client.clone());
        let host = ProgramHost::new(self.program.functions, faults.clone(), recipient);
        let worker =
            longhaul_client::Worker::start_host(client, host, self.slots, History::Streamed);
        RunningWorker { worker, faults }
    }

    /// Works until Ctrl-C or SIGTERM. Then waits for the running activities, or for a second signal.
    ///
    /// # Errors
    /// If the process cannot receive signals.
    pub async fn run(self) -> Result<()> {
        let worker = self.start();
        stop_signal().await?;
        tracing::info!("stopping when the running work items have ended");
        tokio::select! {
            () = worker.stop() => Ok(()),
            again = stop_signal() => Ok(again?),
        }
    }
}

impl RunningWorker {
    /// Returns the number of work items that ran into a [`Fault`](crate::Fault), for an alert.
    pub fn faults(&self) -> u64 {
        self.faults.count()
    }

    /// Takes no more work items, and waits until the running ones have ended and their results are sent. The worker stays
    /// connected meanwhile, so that the server gives them to no other worker.
    ///
    /// If the server is down, the worker keeps trying to send a result for as long as the activity ran, and for at least 16
    /// seconds.
    pub async fn stop(self) {
        self.worker.stop().await;
    }
}

/// For programs that manage it together with workers of `longhaul-client`.
impl From<RunningWorker> for longhaul_client::Worker {
    fn from(running: RunningWorker) -> Self {
        running.worker
    }
}

#[cfg(unix)]
async fn stop_signal() -> io::Result<()> {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        interrupted = tokio::signal::ctrl_c() => interrupted,
        _ = terminate.recv() => Ok(()),
    }
}

#[cfg(not(unix))]
async fn stop_signal() -> io::Result<()> {
    tokio::signal::ctrl_c().await
}
