//! Workers whose streams end and open again, and whose handlers respond late, twice, in parts or not at all.

mod activities;
mod batches;
mod deliveries;
mod engine_worker;
mod handler;
mod mismatches;
mod recorder;
mod tokenless;
mod turns;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use longhaul_frontend::ConnectionClosed;
use longhaul_proto::sidecar::work_item::Request as Work;
use longhaul_proto::sidecar::{
    ActivityFilter, GetWorkItemsRequest, OrchestrationFilter, WorkItem, WorkItemFilters,
    WorkerCapability,
};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tonic::metadata::MetadataValue;
use tonic::{Request, Streaming};

use crate::frontend::Frontend;
use crate::orchestrations::{ACTIVITIES, ORCHESTRATIONS};
use crate::plan::Quirk;
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::trace_event::{Arrival, AtWorker, TraceEvent, WorkerMishap};
use crate::world::World;

pub(crate) use deliveries::Deliveries;
pub(crate) use engine_worker::EngineWorker;
use handler::Handler;
pub(crate) use recorder::Recorder;
pub(crate) use tokenless::WithinPromise;

/// The user agent of workers that echo their tokens.
const USER_AGENT: &str = "simulation";

/// For how long a stream with [`Sabotage::SleepyStream`] ignores its wake-ups.
const SLEEPY_FOR: Duration = Duration::from_secs(5);

/// How one worker differs from others.
#[derive(Clone, Debug, Default)]
pub(crate) struct WorkerPlan {
    /// The `workerid` under which it reconnects; `None` if it sends none.
    pub(crate) id: Option<String>,
    /// The orchestrations and activities in its filters; `None` if it has none.
    pub(crate) names: Option<Vec<&'static str>>,
    /// Whether it gives back the items of [`Quirk::Rejected`], every time.
    pub(crate) rejects: bool,
    /// For how long it does nothing after it has got an item of [`Quirk::Freezes`]. That happens once.
    pub(crate) freezes_for: Option<Duration>,
    /// How long after its node it starts.
    pub(crate) starts_after: Duration,
    /// For how long its only stream is open; `None` if it runs as long as its node.
    pub(crate) stops_after: Option<Duration>,
    /// Whether it announces that it supports schedules.
    pub(crate) has_schedules: bool,
    /// Its slots for each kind of work; `None` if each stream draws them.
    pub(crate) slots: Option<u8>,
}

/// One worker program.
pub(crate) struct Worker {
    world: World,
    frontend: Frontend,
    plan: WorkerPlan,
    rng: Rng,
    /// When it goes on after it has frozen.
    thaws: Arc<OnceLock<Instant>>,
}

impl Worker {
    pub(crate) fn new(world: World, frontend: Frontend, plan: WorkerPlan, rng: Rng) -> Self {
        Self {
            world,
            frontend,
            plan,
            rng,
            thaws: Arc::default(),
        }
    }

    /// Opens streams one after another, and handles their items.
    pub(crate) async fn live(mut self) {
        let is_tokenless = self.world.plan().without_tokens && self.rng.percent(75);
        if !self.plan.starts_after.is_zero() {
            sleep(self.plan.starts_after).await;
        }
        loop {
            if is_tokenless {
                self.serve_in_order().await;
            } else {
                self.serve(USER_AGENT, Handler::spawn).await;
            }
            if self.plan.stops_after.is_some() {
                return;
            }
            sleep(self.rng.millis(0, 500)).await;
        }
    }

    /// Opens a stream, and passes a handler for each of its items to `start`, until the stream is lost.
    async fn serve(&mut self, agent: &'static str, mut start: impl FnMut(Handler)) {
        let connection = CancellationToken::new();
        let (number, mut stream) = self.open(agent, &connection).await;
        let ends = sleep(self.lifetime());
        tokio::pin!(ends);
        loop {
            let received = tokio::select! {
                biased;
                received = stream.message() => received,
                () = &mut ends => break,
            };
            match received {
                Ok(Some(WorkItem {
                    request: Some(Work::HealthPing(_)),
                    ..
                })) => {}
                Ok(Some(item)) => self.take(number, item).into_iter().for_each(&mut start),
                Err(_) if self.frontend.router.worker_streams().is_draining() => {
                    return std::future::pending().await;
                }
                ended => self.world.broken("streams stay open", format!("{ended:?}")),
            }
            if self.world.violation().is_some() {
                return std::future::pending().await;
            }
            if self.world.sabotage() == Sabotage::SleepyStream {
                sleep(SLEEPY_FOR).await;
            }
        }
        drop(stream);
        if self.plan.stops_after.is_some() {
            self.world
                .note_at_worker(|| AtWorker::Stops { stream: number });
        }
        self.world
            .note(TraceEvent::WorkerMishap(WorkerMishap::StreamLost));
        // While the connection is open, the items that have effects stay leased.
        if self.rng.percent(30) {
            sleep(self.rng.millis(0, 1_000)).await;
        }
        connection.cancel();
    }

    /// Returns a new stream with its number.
    async fn open(
        &mut self,
        agent: &'static str,
        connection: &CancellationToken,
    ) -> (u64, Streaming<WorkItem>) {
        let announces =
            self.plan.has_schedules && self.world.sabotage() != Sabotage::HiddenCapability;
        let mut limit = || {
            let draw = || u8::try_from(self.rng.between(1, 8)).expect("small");
            i32::from(self.plan.slots.unwrap_or_else(draw))
        };
        let mut request = Request::new(GetWorkItemsRequest {
            max_concurrent_orchestration_work_items: limit(),
            max_concurrent_activity_work_items: limit(),
            max_concurrent_entity_work_items: limit(),
            work_item_filters: self.plan.names.as_deref().map(filters),
            capabilities: Vec::from_iter(
                announces.then_some(WorkerCapability::ScheduledTasks.into()),
            ),
            ..Default::default()
        });
        let agent = MetadataValue::from_static(agent);
        request.metadata_mut().insert("x-user-agent", agent);
        if let Some(id) = &self.plan.id {
            let id = id.parse().expect("a header value");
            request.metadata_mut().insert("workerid", id);
        }
        let closed = ConnectionClosed(connection.clone());
        request.extensions_mut().insert(closed);
        let opened = self.frontend.stub().get_work_items(request).await;
        let stream = self.world.number();
        self.world.note_at_worker(|| AtWorker::Opens {
            stream,
            host: self.frontend.recorder.process.node,
            names: self.plan.names.clone(),
            rejects: self.plan.rejects,
            has_schedules: self.plan.has_schedules,
        });
        (stream, opened.expect("a valid request").into_inner())
    }

    fn lifetime(&mut self) -> Duration {
        let plan = self.world.plan();
        if let Some(lifetime) = self.plan.stops_after {
            lifetime
        } else if self.world.healed() || plan.trouble == 0 {
            Duration::from_secs(1 << 30)
        } else if plan.without_tokens {
            self.rng.millis(20, 12_000)
        } else {
            self.rng.millis(20, 4_000)
        }
    }

    /// Records the arrival of an item, and returns its handler.
    fn take(&mut self, stream: u64, item: WorkItem) -> Option<Handler> {
        let arrived = self.frontend.recorder.arrived(item);
        let delivery = arrived
            .map_err(|problem| self.world.broken("work items can be read", problem))
            .ok()?;
        let item = &delivery.item;
        self.world.note_at_worker(|| {
            AtWorker::Gets(Arrival {
                stream,
                host: self.frontend.recorder.process.node,
                delivery: delivery.number,
                name: item.name().to_owned(),
                instance: item.instance.clone(),
                task: item.task(),
                is_first_turn: item.is_first_turn(),
            })
        });
        let quirk = self.world.plan().quirks.get(&item.instance).copied();
        if let (Some(Quirk::Freezes), Some(time)) = (quirk, self.plan.freezes_for)
            && self.thaws.set(Instant::now() + time).is_ok()
        {
            self.world
                .note(TraceEvent::WorkerMishap(WorkerMishap::Frozen));
        }
        Some(Handler {
            world: self.world.clone(),
            frontend: self.frontend.clone(),
            rng: Rng::new(self.rng.roll(), "handler"),
            is_rejected: self.plan.rejects && quirk == Some(Quirk::Rejected(item.kind())),
            thaws: self.thaws.clone(),
            delivery,
        })
    }
}

fn filters(names: &[&str]) -> WorkItemFilters {
    let among = |all: &[&str]| {
        let listed = names.iter().filter(|it| all.contains(it));
        Vec::from_iter(listed.map(|&it| it.to_owned())).into_iter()
    };
    WorkItemFilters {
        orchestrations: Vec::from_iter(among(&ORCHESTRATIONS).map(|name| OrchestrationFilter {
            name,
            versions: vec![],
        })),
        activities: Vec::from_iter(among(&ACTIVITIES).map(|name| ActivityFilter {
            name,
            versions: vec![],
        })),
        entities: vec![],
    }
}
