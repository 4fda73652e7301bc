//! Runs in which trees of sagas are canceled while leaders change, partitions split and nodes crash.
//!
//! The sagas have their own clients and [workers](worker), which check the promises. The network has no faults, because a worker that is
//! cut off counts as lost, and its steps may then overlap their compensation.

mod worker;

use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::Status;
use longhaul_engine::cancel::EVENT;
use longhaul_proto::sidecar::{CreateInstanceRequest, RaiseEventRequest};
use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tonic::Code;

use self::worker::{SAGA, Steps, Worker};
use super::nemesis::Nemesis;
use super::plan::{ClusterPlan, Trouble};
use super::simulation::{Simulation, run_with};
use crate::Outcome;
use crate::clients::key_of;
use crate::frontend::Frontend;
use crate::plan::Plan;
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::world::World;

const PROMISE: &str = "a canceled saga is compensated and terminated";

const SAGAS: u64 = 12;

/// Time for the cluster to form, and for all sagas to end after the faults. A stopped node's leases last for 50 s.
const TIMEOUT: Duration = Duration::from_secs(180);

/// The next call of a saga's client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Start,
    Cancel,
    Wait,
    Done,
}

struct Saga {
    id: String,
    cancels_at: Duration,
    stage: Arc<Mutex<Stage>>,
    call: Option<JoinHandle<()>>,
}

struct Run<'a> {
    simulation: &'a mut Simulation,
    sagas: Vec<Saga>,
    steps: Steps,
}

/// Runs the plan of a seed with canceled sagas; `echo` prints the trace.
#[must_use]
pub fn run_with_cancellations(seed: u64, sabotage: Sabotage, echo: bool) -> Outcome {
    let (plan, work) = ClusterPlan::of(seed);
    let mut troubles = vec![Trouble::Transfer, Trouble::Transfer, Trouble::Split];
    troubles.extend(seed.is_multiple_of(2).then_some(Trouble::Crash));
    let plan = ClusterPlan {
        troubles,
        between: 400,
        workers: Some(Vec::new()),
        ..plan
    };
    let work = Plan {
        stories: Vec::new(),
        entities: Vec::new(),
        records_work: false,
        ..work
    };
    run_with((plan, work), sabotage, echo, |simulation| {
        Run::new(simulation).run();
        Vec::new()
    })
}

impl<'a> Run<'a> {
    fn new(simulation: &'a mut Simulation) -> Self {
        if !simulation.until(TIMEOUT, Simulation::is_up) {
            let text = "not all nodes have started, although there were no faults".to_owned();
            simulation.world.broken("the cluster forms", text);
        }
        let troubled = u64::try_from(simulation.plan.troubled.as_millis()).expect("seconds");
        let sagas = (0..SAGAS).map(|number| Saga {
            id: format!("saga{number}."),
            cancels_at: simulation.now + simulation.rng.millis(0, troubled),
            stage: Arc::new(Mutex::new(Stage::Start)),
            call: None,
        });
        Self {
            sagas: sagas.collect(),
            steps: Steps::default(),
            simulation,
        }
    }

    fn run(mut self) {
        let world = self.simulation.world.clone();
        let Simulation { plan, now, rng, .. } = &mut *self.simulation;
        let (heals_at, mut nemesis) = (*now + plan.troubled, Nemesis::new(plan, *now, rng));
        while self.simulation.now < heals_at && world.violation().is_none() {
            self.step();
            nemesis.happen(self.simulation);
        }
        nemesis.end(self.simulation);
        while let Some(saga) = self.sagas.iter().find(|it| *it.stage.lock() != Stage::Done)
            && world.violation().is_none()
        {
            if self.simulation.now > heals_at + TIMEOUT {
                world.broken(
                    PROMISE,
                    format!("{} is at {:?}", saga.id, *saga.stage.lock()),
                );
            }
            self.step();
        }
    }

    /// Gives each new process a worker, makes the calls that are due, and advances the simulation.
    fn step(&mut self) {
        let simulation = &mut *self.simulation;
        let hosts = simulation.hosts.iter_mut();
        for running in hosts
            .filter_map(|it| it.running.as_mut())
            .filter(|it| it.workers == 0)
        {
            running.workers += 1;
            let (world, steps, booting) = (
                simulation.world.clone(),
                self.steps.clone(),
                running.booting(),
            );
            let rng = Rng::new(simulation.rng.roll(), "saga worker");
            drop(running.spawn(async move {
                if let Some(frontend) = booting.await.map(|it| it.frontend) {
                    Worker {
                        world,
                        frontend,
                        steps,
                    }
                    .live(rng)
                    .await;
                }
            }));
        }
        for saga in &mut self.sagas {
            let stage = *saga.stage.lock();
            let is_due = stage == Stage::Start
                || (stage != Stage::Done && saga.cancels_at <= simulation.now);
            if !is_due || saga.call.as_ref().is_some_and(|it| !it.is_finished()) {
                continue;
            }
            let up = Vec::from_iter(simulation.processes());
            if up.is_empty() {
                break;
            }
            let (host, process) =
                &up[usize::try_from(simulation.rng.below(up.len() as u64)).expect("an index")];
            let (world, frontend) = (simulation.world.clone(), process.frontend.clone());
            let (id, next, steps) = (saga.id.clone(), saga.stage.clone(), self.steps.clone());
            let running = simulation.hosts[*host].running.as_ref().expect("it is up");
            saga.call = Some(running.spawn(async move {
                match call(&world, &frontend, (&id, stage), &steps).await {
                    Some(stage) => *next.lock() = stage,
                    None => sleep(Duration::from_millis(200)).await,
                }
            }));
        }
        simulation.step();
    }
}

/// Makes the call of a stage. Returns the next stage if it has succeeded.
async fn call(
    world: &World,
    frontend: &Frontend,
    (id, stage): (&str, Stage),
    steps: &Steps,
) -> Option<Stage> {
    match stage {
        Stage::Start => {
            let request = CreateInstanceRequest {
                instance_id: id.to_owned(),
                name: SAGA.to_owned(),
                ..CreateInstanceRequest::default()
            };
            let failure = frontend.stub().start_instance(request).await.err();
            failure
                .is_none_or(|it| it.code() == Code::AlreadyExists)
                .then_some(Stage::Cancel)
        }
        Stage::Cancel => {
            let request = RaiseEventRequest {
                instance_id: id.to_owned(),
                name: EVENT.to_owned(),
                ..RaiseEventRequest::default()
            };
            frontend
                .stub()
                .raise_event(request)
                .await
                .ok()
                .map(|_| Stage::Wait)
        }
        Stage::Wait | Stage::Done => {
            let key = key_of(id);
            let view = frontend.router.client(&key).view(&key).await.ok()??;
            if !view.status.is_terminal() {
                return None;
            }
            if view.status != Status::Terminated || !steps.are_undone_below(id) {
                world.broken(
                    PROMISE,
                    format!("{id} is {:?} after {steps:?}", view.status),
                );
            }
            Some(Stage::Done)
        }
    }
}
