//! The clients and workers that are busy while faults happen. They use the protocol of the SDKs.
//!
//! ```text
//! drivers ─ start orchestrations, read them through another node, wait for their end
//! probes  ─ raise one event after another; the acknowledgements show when the nodes serve
//! signals ─ add to entities                 all ──► Seen ──► record::Record, with the final states of the nodes
//! ```

pub mod calls;
pub mod drivers;
pub mod event_probes;
pub mod gather;
pub mod ledger;
pub mod orchestrators;
pub mod overdue;
pub mod shapes;
pub mod signals;
pub mod writes;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Result;
use longhaul_client::Code;
use parking_lot::Mutex;
use tokio::time::{Instant as TokioInstant, timeout_at};
use tokio_util::{
    sync::{CancellationToken, DropGuard},
    task::AbortOnDropHandle,
};

use crate::{
    record::{Observation, Raised, Signal},
    service::Service,
};
use calls::{Caller, Insisted, SharedErrors};
use event_probes::EventProbe;
use overdue::Overdue;
use shapes::Shape;
use writes::Writes;

/// A background task and its name. It ends when it is dropped.
type Job = (String, AbortOnDropHandle<()>);

/// Size of a workload.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    /// Number of orchestrations at a time.
    pub drivers: usize,
    /// Number of counters that get events.
    pub probes: usize,
    /// Number of entities.
    pub accounts: usize,
}

/// State that all parts of a workload share.
#[derive(Debug)]
pub struct Shared {
    /// Prefix of its instance ids.
    pub prefix: String,
    /// The seed of its random choices.
    pub seed: u64,
    /// Its size.
    pub size: Size,
    /// How long its work may take after all faults have ended.
    pub ends_within: Duration,
    /// Codes with which calls may be rejected, because the fault explains it.
    pub tolerates: &'static [Code],
    /// The beginning, from which all times are counted.
    pub began: Instant,
    /// The nodes.
    pub service: Arc<Service>,
    /// Errors that clients got.
    pub errors: SharedErrors,
    /// Results of reads and calls, as clients saw them.
    pub seen: Mutex<Seen>,
    /// When orchestrations completed, as clients saw it.
    pub completions: EventProbe,
    /// Orchestrations that take longer than a second.
    pub overdue: Overdue,
    /// Starts and events in flight.
    pub writes: Writes,
    /// Cancelled when nothing new may be started.
    pub stop: CancellationToken,
}

/// Results of reads and calls, as clients saw them.
#[derive(Debug, Default)]
pub struct Seen {
    /// Acknowledged starts.
    pub started: Vec<Started>,
    /// Attempts to raise events.
    pub raised: Vec<Raised>,
    /// Acknowledged signals.
    pub signals: Vec<Signal>,
    /// Histories that were read during the run.
    pub observations: Vec<Observation>,
    /// Reads that missed an acknowledged start.
    pub stale_reads: Vec<String>,
    /// Rejections of calls that the fault does not explain.
    pub rejections: Vec<String>,
    /// Work that did not end in time.
    pub unfinished: Vec<String>,
}

/// An acknowledged start.
#[derive(Debug, Clone)]
pub struct Started {
    /// The instance.
    pub id: String,
    /// Its task.
    pub shape: Shape,
    /// The requested execution id.
    pub execution_id: String,
}

impl Shared {
    /// Returns the id of an entity.
    pub fn account(&self, nth: usize) -> String {
        format!("@{}@{}-{nth}", shapes::ACCOUNT, self.prefix)
    }

    /// Connects a client that prefers a node.
    ///
    /// # Errors
    /// If it cannot connect.
    pub async fn caller(&self, preferred: usize) -> Result<Caller> {
        Caller::connect(&self.service, preferred, &self.errors, self.tolerates).await
    }

    fn note(&self, what: &str, failure: &Insisted) {
        let mut seen = self.seen.lock();
        match failure {
            Insisted::Rejected(code, why) => {
                seen.rejections.push(format!("{what}: {code:?}: {why}"))
            }
            Insisted::NoResponse(why) => seen.unfinished.push(format!("{what}: {why}")),
        }
    }
}

/// A running workload.
#[derive(Debug)]
pub struct Workload {
    /// State that its parts share.
    pub shared: Arc<Shared>,
    /// Acknowledgements of events, by counter.
    pub probes: Vec<Arc<EventProbe>>,
    jobs: Vec<Job>,
}

impl Workload {
    /// Starts all its parts.
    ///
    /// # Errors
    /// If a client cannot connect.
    pub async fn start(shared: Shared) -> Result<Self> {
        let shared = Arc::new(shared);
        let mut workload = Self {
            shared: Arc::clone(&shared),
            probes: Vec::new(),
            jobs: Vec::new(),
        };
        for nth in 0..shared.size.drivers {
            let clients = [shared.caller(nth).await?, shared.caller(nth + 1).await?];
            workload.run(
                format!("driver {nth}"),
                drivers::drive(Arc::clone(&shared), nth, clients),
            );
        }
        for nth in 0..shared.size.probes {
            let probe = Arc::<EventProbe>::default();
            workload.probes.push(Arc::clone(&probe));
            let client = shared.caller(nth).await?;
            workload.run(
                format!("pulse {nth}"),
                event_probes::beat(Arc::clone(&shared), nth, client, probe),
            );
        }
        let client = shared.caller(0).await?;
        workload.run(
            "signals".to_owned(),
            signals::send(Arc::clone(&shared), client),
        );
        Ok(workload)
    }

    /// Sends large signals until the guard is dropped. They make the nodes begin new log segments, flush a
    /// partition and purge its log, which the small calls of the workload would take minutes for.
    ///
    /// # Errors
    /// If a client cannot connect.
    pub async fn bulk(&mut self) -> Result<DropGuard> {
        let (shared, nth) = (Arc::clone(&self.shared), self.jobs.len());
        let (client, stop) = (shared.caller(nth).await?, shared.stop.child_token());
        let job = signals::send_bulk(shared, client, nth, stop.clone());
        self.run(format!("bulk {nth}"), job);
        Ok(stop.drop_guard())
    }

    fn run(&mut self, name: String, job: impl Future<Output = ()> + Send + 'static) {
        let job = AbortOnDropHandle::new(tokio::spawn(job));
        self.jobs.push((name, job));
    }

    /// Returns the number of acknowledged events so far.
    pub fn acknowledged(&self) -> usize {
        self.probes.iter().map(|probe| probe.count()).sum()
    }

    /// Starts nothing new, and waits until all work has ended. Records the work that does not end in time.
    pub async fn finish(&mut self) {
        self.shared.stop.cancel();
        let deadline = TokioInstant::now() + self.shared.ends_within;
        let jobs = std::mem::take(&mut self.jobs);
        self.end(jobs, deadline).await;
        // Taken after the jobs have ended, because they add to it.
        self.end(self.shared.overdue.take(), deadline).await;
    }

    async fn end(&self, jobs: Vec<Job>, deadline: TokioInstant) {
        for (name, job) in jobs {
            match timeout_at(deadline, job).await {
                Ok(Ok(())) => {}
                Ok(Err(failure)) => {
                    let mut seen = self.shared.seen.lock();
                    seen.unfinished.push(format!("{name}: {failure}"));
                }
                Err(_) => self.shared.seen.lock().unfinished.push(name),
            }
        }
    }
}

impl Drop for Workload {
    fn drop(&mut self) {
        // Breaks a reference cycle: these tasks hold `shared`, which holds them.
        drop(self.shared.overdue.take());
    }
}
