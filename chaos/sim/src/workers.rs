//! Workers whose streams end and open again, and whose handlers respond late, twice, in parts or not at all.

mod batches;
mod tokenless;
mod worker_transport;

use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use futures::Stream;
use longhaul_dispatch::{AbandonDelay, Capabilities, Claimed, StreamSpec, WorkKind};
use longhaul_engine::history::event as history_event;
use longhaul_engine::turn::{Action, Answer};
use longhaul_partition::ActivityResult;
use longhaul_routing::{ProposeError, Router};

use crate::history::Entry;
use crate::orchestrations;
use crate::rng::Rng;
use crate::sabotage::Sabotage;
use crate::trace_event::{AtWorker, Setback, TraceEvent};
use crate::world::{HUB, World};

pub(crate) use tokenless::Leases;
use worker_transport::{Delivery, Handed, HandedTurn, Item, OrchestrationStep, Word};
pub(crate) use worker_transport::{Locked, WorkerTransport};

/// One worker program.
#[derive(Clone)]
pub(crate) struct Worker {
    pub(crate) world: World,
    pub(crate) router: Router,
    pub(crate) transport: WorkerTransport,
    pub(crate) rng: Rng,
}

/// How a handler treats its item.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Manner {
    Properly,
    Twice,
    InParts,
    GivesBack(AbandonDelay),
    Forgets,
}

impl Worker {
    /// Opens streams one after another, and handles their items.
    pub(crate) async fn live(mut self) {
        let is_tokenless = self.world.plan().without_tokens && self.rng.percent(75);
        loop {
            match is_tokenless {
                true => self.serve_in_order().await,
                false => self.serve(Capabilities::default(), Self::spawn).await,
            }
            let pause = self.rng.millis(0, 500);
            tokio::time::sleep(pause).await;
        }
    }

    /// Opens a stream, and passes each of its items to `start` with a handler, until the stream is lost.
    async fn serve(&mut self, capabilities: Capabilities, mut start: impl FnMut(Self, Handed)) {
        let mut limit = || u32::try_from(self.rng.between(1, 8)).expect("small");
        let mut stream = self.router.worker_streams().open(StreamSpec {
            hub: HUB,
            worker_id: None,
            limits: [limit(), limit(), limit()],
            filters: None,
            capabilities,
        });
        let plan = self.world.plan();
        let ends = match !self.world.healed() && plan.trouble > 0 {
            true if plan.without_tokens => self.rng.millis(20, 12_000),
            true => self.rng.millis(20, 4_000),
            false => Duration::from_secs(1 << 30),
        };
        let ends = tokio::time::sleep(ends);
        tokio::pin!(ends);
        loop {
            tokio::select! {
                biased;
                items = claim_all(&mut stream) => self.take(items, &mut start),
                () = &mut ends => break,
            }
        }
        drop(stream);
        self.world.note(TraceEvent::Setback(Setback::StreamLost));
    }

    fn take(&mut self, items: Vec<Claimed>, start: &mut impl FnMut(Self, Handed)) {
        for item in items {
            let handler = Self {
                rng: Rng::new(self.rng.roll(), "handler"),
                ..self.clone()
            };
            let handed = match self.transport.take(&item) {
                Ok(handed) => handed,
                Err(problem) => return self.world.broken("work items can be read", problem),
            };
            let now = self.world.clock().elapsed();
            count(&self.world, AtWorker::ItemArrives(now));
            start(handler, handed);
        }
    }

    /// Handles an item in a task of its own.
    fn spawn(
        self,
        Handed {
            delivery,
            token,
            item,
        }: Handed,
    ) {
        match item {
            Item::Turn(turn) => {
                tokio::spawn(self.orchestrate(Turn::new(delivery, token, turn)));
            }
            Item::Batch(batch) => {
                tokio::spawn(self.operate(delivery, token, batch));
            }
            Item::Activity(activity) => {
                let running = RunningActivity::begin(&self.world, activity.instance);
                tokio::spawn(self.act(delivery, token, activity.input, running));
            }
        }
    }

    /// Records an event about a delivery, unless the delivery is stale.
    fn note(&self, delivery: Delivery, moment: TraceEvent) {
        if !delivery.stale {
            self.world.note(moment);
        }
    }

    async fn orchestrate(mut self, turn: Turn) {
        let manner = self.manner();
        self.think().await;
        match manner {
            Manner::GivesBack(delay) => {
                return self
                    .give_back(turn.delivery, WorkKind::Orchestration, &turn.token, delay)
                    .await;
            }
            Manner::Forgets => return self.forget(),
            Manner::Properly | Manner::Twice | Manner::InParts => {}
        }
        // A worker may respond to only some of the new events, beginning with the first.
        let seen = match self.rng.percent(self.world.plan().trouble) && turn.new.len() > 1 {
            true => self.rng.between(1, turn.new.len() as u64 - 1),
            false => turn.new.len() as u64,
        };
        let mut all = turn.past.clone();
        all.push(turn.started.clone());
        all.extend(
            turn.new
                .iter()
                .take(usize::try_from(seen).expect("few"))
                .cloned(),
        );
        let mut answer = match orchestrations::answer(&all) {
            Ok(answer) => answer,
            Err(problem) => return self.world.broken("histories replay", problem),
        };
        if seen < turn.new.len() as u64 {
            answer.events_processed = Some(u32::try_from(seen).expect("few"));
        }
        self.note(turn.delivery, answered(&turn, &answer));
        if self.world.sabotage() == Sabotage::LooseLock {
            loosen(&mut answer);
        }
        if self.world.sabotage() == Sabotage::EarlyActivity {
            self.run_early(&turn, &answer);
        }
        let times = 1 + u32::from(manner == Manner::Twice);
        for time in 0..times {
            if time > 0 {
                self.world.note(TraceEvent::Setback(Setback::Repeated));
                self.think().await;
            }
            self.send_turn(&turn, answer.clone(), manner == Manner::InParts)
                .await;
        }
    }

    /// Begins the activities that the answer schedules, before it is committed.
    fn run_early(&self, turn: &Turn, answer: &Answer) {
        for decided in &answer.actions {
            let Action::ScheduleTask { input, .. } = &decided.action else {
                continue;
            };
            let input = input.as_deref().unwrap_or_default();
            let begins = TraceEvent::ActivityOut {
                late: false,
                delivery: turn.delivery.number,
                instance: turn.instance.clone(),
                execution: turn.execution.clone(),
                task: decided.id,
                input: String::from_utf8_lossy(input).into_owned(),
            };
            self.note(turn.delivery, begins);
        }
    }

    async fn send_turn(&mut self, turn: &Turn, mut answer: Answer, in_parts: bool) {
        if in_parts && answer.actions.len() > 1 {
            let half = answer.actions.len() / 2;
            let first = Answer {
                actions: answer.actions.drain(..half).collect(),
                ..answer.clone()
            };
            self.say(
                turn.delivery,
                &turn.token,
                WorkKind::Orchestration,
                OrchestrationStep::Part(first),
            )
            .await;
            tokio::time::sleep(self.rng.millis(0, 200)).await;
        }
        let whole = OrchestrationStep::Turn {
            instance: turn.instance.clone(),
            execution: turn.execution.clone(),
            past: turn.past.len(),
            answer,
        };
        self.say(turn.delivery, &turn.token, WorkKind::Orchestration, whole)
            .await;
    }

    async fn act(
        mut self,
        delivery: Delivery,
        token: String,
        input: String,
        running: RunningActivity,
    ) {
        let manner = self.manner();
        self.think().await;
        drop(running);
        match manner {
            Manner::GivesBack(delay) => {
                return self
                    .give_back(delivery, WorkKind::Activity, &token, delay)
                    .await;
            }
            Manner::Forgets => return self.forget(),
            Manner::Properly | Manner::Twice | Manner::InParts => {}
        }
        let result = self.run_activity(delivery, &input);
        let times = 1 + u32::from(manner == Manner::Twice);
        for time in 0..times {
            if time > 0 {
                self.world.note(TraceEvent::Setback(Setback::Repeated));
                self.think().await;
            }
            self.send_result(delivery, &token, result.as_deref()).await;
        }
    }

    /// Returns the result of an activity, or `None` if it fails.
    fn run_activity(&mut self, delivery: Delivery, input: &str) -> Option<String> {
        let brittle = input.ends_with('!') && !self.world.healed();
        let chance = if brittle {
            orchestrations::BRITTLE_PERCENT
        } else {
            self.world.plan().trouble / 4
        };
        let fails = self.rng.percent(chance);
        let padding = self.world.plan().padding;
        let result =
            (!fails).then(|| orchestrations::activity_result(input, delivery.number, padding));
        let done = TraceEvent::ActivityDone {
            delivery: delivery.number,
            result: result.clone(),
        };
        self.note(delivery, done);
        result
    }

    async fn send_result(&mut self, delivery: Delivery, token: &str, result: Option<&str>) {
        self.say(
            delivery,
            token,
            WorkKind::Activity,
            OrchestrationStep::Result(result_of(result)),
        )
        .await;
    }

    /// Sends a message about an item to the partition's leader, and repeats it until it has an outcome.
    async fn say(
        &mut self,
        delivery: Delivery,
        token: &str,
        kind: WorkKind,
        what: OrchestrationStep,
    ) {
        loop {
            let (client, lease) = self.router.by_token(HUB, kind, token).expect("our token");
            let partitions = self.router.partitions();
            let key = partitions.instance_of_token(HUB, token);
            let word = Word {
                delivery,
                key: key.expect("our token"),
                lease,
                what: what.clone(),
            };
            let said = match client.here() {
                Some(partition) => {
                    let judged = word.judge(&self.world, &partition).await;
                    let moved = longhaul_partition::ProposeError::Moved;
                    judged
                        .and_then(|()| client.is_at(&partition).then_some(()).ok_or(moved))
                        .map_err(ProposeError::from)
                }
                None => {
                    let told = client.complete(word.into_message(&self.world)).await;
                    told.map(drop)
                }
            };
            match said {
                // As the frontend does.
                Ok(()) => return self.router.worker_streams().leases().answered(lease),
                Err(error) => self.try_again(&error).await,
            }
        }
    }

    async fn try_again(&mut self, error: &ProposeError) {
        if matches!(error, ProposeError::Unknown(_)) {
            self.world.note(TraceEvent::Setback(Setback::NoOutcome));
        }
        tokio::time::sleep(self.rng.millis(5, 200)).await;
    }

    async fn give_back(
        &mut self,
        delivery: Delivery,
        kind: WorkKind,
        token: &str,
        delay: AbandonDelay,
    ) {
        self.world.note(TraceEvent::Setback(Setback::Abandoned));
        self.say(
            delivery,
            token,
            kind,
            OrchestrationStep::GivenBack(kind, delay),
        )
        .await;
    }

    fn forget(&self) {
        self.world.note(TraceEvent::Setback(Setback::Forgotten));
    }

    fn manner(&mut self) -> Manner {
        if self.world.healed() || !self.rng.percent(self.world.plan().trouble) {
            return Manner::Properly;
        }
        match self.rng.below(10) {
            0..3 => Manner::Twice,
            3..6 => Manner::InParts,
            6 => Manner::GivesBack(AbandonDelay::None),
            7 | 8 => Manner::GivesBack(AbandonDelay::Backoff),
            _ => Manner::Forgets,
        }
    }

    async fn think(&mut self) {
        let time = match self.rng.below(20) {
            0 if !self.world.healed() => self.rng.millis(500, 6_000),
            1..8 => self.rng.millis(1, 80),
            _ => return tokio::task::yield_now().await,
        };
        tokio::time::sleep(time).await;
    }
}

fn count(world: &World, event: AtWorker) {
    if world.plan().counted_limits.is_some() {
        world.note(TraceEvent::AtWorker(event));
    }
}

/// Counts an activity until it is dropped, which also happens at the end of its process.
struct RunningActivity(World);

impl RunningActivity {
    fn begin(world: &World, instance: String) -> Self {
        count(world, AtWorker::ActivityBegins(instance));
        Self(world.clone())
    }
}

impl Drop for RunningActivity {
    fn drop(&mut self) {
        count(&self.0, AtWorker::ActivityEnds);
    }
}

/// A turn as a worker gets it.
struct Turn {
    delivery: Delivery,
    token: String,
    instance: String,
    execution: String,
    started: Entry,
    past: Vec<Entry>,
    new: Vec<Entry>,
}

impl Turn {
    fn new(delivery: Delivery, token: String, handed: HandedTurn) -> Self {
        Self {
            delivery,
            token,
            started: handed.started(),
            instance: handed.instance,
            execution: handed.execution,
            past: handed.past,
            new: handed.new,
        }
    }
}

/// Returns the event of a turn's completion, which the invariant of critical sections needs.
fn answered(turn: &Turn, answer: &Answer) -> TraceEvent {
    let (mut locks, mut unlocks) = (vec![], vec![]);
    let mut ends = false;
    for decided in &answer.actions {
        match &decided.action {
            Action::LockEntities {
                section, lock_set, ..
            } => locks.push((section.clone(), lock_set.clone())),
            Action::UnlockEntity { target, .. } => unlocks.push(target.clone()),
            Action::Complete { .. } | Action::ContinueAsNew { .. } => ends = true,
            _ => {}
        }
    }
    TraceEvent::TurnAnswered {
        instance: turn.instance.clone(),
        execution: turn.execution.clone(),
        locks,
        unlocks,
        ends,
    }
}

fn result_of(result: Option<&str>) -> ActivityResult {
    match result {
        Some(result) => ActivityResult::Completed(Some(result.to_owned().into())),
        None => ActivityResult::Failed(history_event::failure_details(
            "Simulated",
            "random failure (seed)",
        )),
    }
}

/// Removes all but the first entity from the lock set of each critical section.
fn loosen(answer: &mut Answer) {
    for decided in &mut answer.actions {
        if let Action::LockEntities { lock_set, .. } = &mut decided.action {
            lock_set.truncate(1);
        }
    }
}

/// Waits for items, and takes all that are ready, so that the trace has them at the time they were handed out.
async fn claim_all(stream: &mut longhaul_dispatch::WorkerStream) -> Vec<Claimed> {
    futures::future::poll_fn(|cx| {
        let mut items = Vec::new();
        while let Poll::Ready(Some(item)) = Pin::new(&mut *stream).poll_next(cx) {
            items.push(item);
        }
        if items.is_empty() {
            Poll::Pending
        } else {
            Poll::Ready(items)
        }
    })
    .await
}
