//! The scenarios, and the client's side of one orchestration from start to end.

use std::{
    num::NonZeroUsize,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use clap::ValueEnum;
use futures::{FutureExt, future::BoxFuture};
use longhaul_client::{CallError, request_id};
use longhaul_proto::sidecar::{
    CreateInstanceRequest, OrchestrationState, OrchestrationStatus, SignalEntityRequest,
};
use tokio::time::timeout;

use super::{
    counts::Failure,
    entities::{Counters, Settled},
    service::Caller,
};
use crate::orchestrators::{self, Document, Plan, counter};

const EVENT: &str = "go";
const COUNT_DEFAULT: usize = 5;

/// The work that is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Scenario {
    /// `Hello` calls only, with no orchestrations
    Hello,
    /// Five activities in sequence
    Hello5,
    /// N activities in sequence
    Sequence,
    /// N activities in parallel
    Fanout,
    /// N sub-orchestrations in parallel, each with one activity
    Suborch,
    /// N timers in sequence
    Timers,
    /// N external events, raised by the client
    Events,
    /// `SignalEntity` calls only; verifies that each signal was applied exactly once
    EntitySignals,
    /// N entity calls in sequence; verifies that each call was applied exactly once
    EntityCalls,
}

impl Scenario {
    /// Returns the name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Hello => "hello",
            Self::Hello5 => "hello5",
            Self::Sequence => "sequence",
            Self::Fanout => "fanout",
            Self::Suborch => "suborch",
            Self::Timers => "timers",
            Self::Events => "events",
            Self::EntitySignals => "entity-signals",
            Self::EntityCalls => "entity-calls",
        }
    }

    /// Returns the name of the counted unit of work, in singular and plural.
    pub(super) fn nouns(self) -> (&'static str, &'static str) {
        match self {
            Self::Hello => ("call", "calls"),
            Self::EntitySignals => ("signal", "signals"),
            _ => ("orchestration", "orchestrations"),
        }
    }

    pub(super) fn needs_worker(self) -> bool {
        self != Self::Hello
    }

    /// Returns the number of steps. `asked` is the number in the arguments.
    pub(super) fn count(self, asked: Option<usize>) -> usize {
        match self {
            Self::Hello => 0,
            Self::Hello5 => 5,
            Self::EntitySignals => 1,
            Self::Sequence
            | Self::Fanout
            | Self::Suborch
            | Self::Timers
            | Self::Events
            | Self::EntityCalls => asked.unwrap_or(COUNT_DEFAULT),
        }
    }

    /// Returns how many of `count` steps run at the same time.
    pub(super) fn steps_at_once(self, count: usize) -> usize {
        match self {
            Self::Fanout | Self::Suborch => count,
            _ => 1,
        }
    }

    /// Returns the number of entities for `concurrency` runners, or 0 for a scenario without entities. `asked` is the
    /// number in the arguments.
    pub(super) fn entities(self, asked: Option<NonZeroUsize>, concurrency: NonZeroUsize) -> usize {
        match self {
            Self::EntitySignals => asked.map_or(1, NonZeroUsize::get),
            Self::EntityCalls => asked.unwrap_or(concurrency).get(),
            _ => 0,
        }
    }

    pub(super) fn orchestrator(self) -> Option<&'static str> {
        match self {
            Self::Hello | Self::EntitySignals => None,
            Self::Hello5 | Self::Sequence => Some(orchestrators::SEQUENCE),
            Self::Fanout => Some(orchestrators::FANOUT),
            Self::Suborch => Some(orchestrators::CHILDREN),
            Self::Timers => Some(orchestrators::TIMERS),
            Self::Events => Some(orchestrators::EVENTS),
            Self::EntityCalls => Some(orchestrators::ENTITY_CALLS),
        }
    }

    fn events_to_raise(self, count: usize) -> usize {
        match self {
            Self::Events => count,
            _ => 0,
        }
    }
}

/// Options that make a scenario's instances resemble those of a real application.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Realism {
    pub(super) random_ids: bool,
    /// If set, the run uses [`orchestrators::CHAIN`] with documents of this size.
    pub(super) document_bytes: Option<usize>,
}

impl Realism {
    fn instance_id(self, prefix: &str, nth: u64) -> String {
        match self.random_ids {
            true => format!("{:032x}", fastrand::u128(..)),
            false => format!("{prefix}-{nth}"),
        }
    }
}

/// One run of a scenario against a server. All runners share it.
pub struct Run {
    shared: Arc<Shared>,
}

struct Shared {
    /// Used round-robin. All calls of one orchestration use the same caller.
    callers: Vec<Caller>,
    scenario: Scenario,
    plan: Plan<'static>,
    realism: Realism,
    output: String,
    timeout: Duration,
    /// The prefix of the instance ids, which is unique to this run.
    prefix: String,
    started: AtomicU64,
    completed: AtomicU64,
    counters: Option<Counters>,
}

impl Run {
    /// Creates a run that distributes orchestrations over `callers` round-robin. `callers` must not be empty,
    /// `entities` is the number of entities to signal or call, and `timeout` applies to one orchestration, call or
    /// signal.
    pub fn new(
        callers: Vec<Caller>,
        scenario: Scenario,
        plan: Plan<'static>,
        entities: usize,
        timeout: Duration,
    ) -> Self {
        Self::with_realism(
            callers,
            scenario,
            plan,
            entities,
            timeout,
            Realism::default(),
        )
    }

    /// Creates a run like [`Self::new`], with a choice of instance IDs and payloads.
    pub(super) fn with_realism(
        callers: Vec<Caller>,
        scenario: Scenario,
        plan: Plan<'static>,
        entities: usize,
        timeout: Duration,
        realism: Realism,
    ) -> Self {
        let prefix = run_prefix(scenario.name());
        let shared = Shared {
            callers,
            scenario,
            realism,
            output: plan.count.to_string(),
            plan,
            timeout,
            counters: (entities > 0).then(|| Counters::new(&prefix, entities)),
            prefix,
            started: AtomicU64::new(0),
            completed: AtomicU64::new(0),
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// Returns the operation that a runner repeats.
    pub fn runner(&self) -> impl Fn() -> BoxFuture<'static, Result<(), Failure>> + use<> {
        let shared = Arc::clone(&self.shared);
        move || {
            let shared = Arc::clone(&shared);
            async move {
                timeout(shared.timeout, shared.once())
                    .await
                    .unwrap_or_else(|_| Err(Failure::of_kind("timeout")))
            }
            .boxed()
        }
    }

    /// Returns the number of operations that have succeeded so far, including those of the warm-up.
    pub(super) fn completed(&self) -> u64 {
        self.shared.completed.load(Ordering::Relaxed)
    }

    /// Waits until the entities, if there are any, have applied their operations, and compares their states with the
    /// requests.
    pub(super) async fn settle_entities(&self) -> anyhow::Result<Option<Settled>> {
        let shared = &self.shared;
        match &shared.counters {
            None => Ok(None),
            Some(counters) => Ok(Some(
                counters
                    .settle(shared.caller(0).client(), shared.timeout)
                    .await?,
            )),
        }
    }
}

impl Shared {
    fn caller(&self, nth: u64) -> &Caller {
        &self.callers[nth as usize % self.callers.len()]
    }

    async fn once(&self) -> Result<(), Failure> {
        let nth = self.started.fetch_add(1, Ordering::Relaxed);
        match (self.scenario.orchestrator(), &self.counters) {
            (Some(name), counters) => self.orchestrate(name, nth, counters.as_ref()).await?,
            (None, Some(counters)) => self.signal(nth, counters).await?,
            (None, None) => self.caller(nth).hello().await.map_err(called)?,
        }
        self.completed.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    async fn signal(&self, nth: u64, counters: &Counters) -> Result<(), Failure> {
        let request = SignalEntityRequest {
            instance_id: counters.id_of(nth).to_owned(),
            name: counter::ADD.to_owned(),
            input: Some(counter::ONE.to_owned()),
            request_id: request_id(&self.prefix, nth),
            ..SignalEntityRequest::default()
        };
        counters.asked(1);
        let signaled = self.caller(nth).signal_entity(request).await;
        signaled.map_err(called)?;
        counters.acknowledged(1);
        Ok(())
    }

    async fn orchestrate(
        &self,
        name: &str,
        nth: u64,
        counters: Option<&Counters>,
    ) -> Result<(), Failure> {
        let plan = match counters {
            None => self.plan.clone(),
            Some(counters) => {
                counters.asked(self.plan.count);
                Plan {
                    entity: counters.id_of(nth).into(),
                    ..self.plan.clone()
                }
            }
        };
        let caller = self.caller(nth);
        let instance_id = self.realism.instance_id(&self.prefix, nth);
        let document = self.realism.document_bytes.map(|bytes| Document {
            seed: fastrand::u64(..),
            steps_left: plan.count,
            bytes,
        });
        let (name, input) = match document {
            Some(document) => (orchestrators::CHAIN, document.to_json()),
            None => (name, plan.to_json()),
        };
        let request = CreateInstanceRequest {
            instance_id: instance_id.clone(),
            name: name.to_owned(),
            input: Some(input),
            ..CreateInstanceRequest::default()
        };
        caller.start(request).await.map_err(called)?;
        for _ in 0..self.scenario.events_to_raise(self.plan.count) {
            caller
                .raise_event(&instance_id, EVENT)
                .await
                .map_err(called)?;
        }
        let state = caller
            .wait_for_completion(&instance_id)
            .await
            .map_err(called)?;
        let state = state.ok_or_else(|| Failure::of_kind("instance no longer exists"))?;
        match document {
            Some(document) => check(&state, &document.after_all_steps().to_json())?,
            None => check(&state, &self.output)?,
        }
        if let Some(counters) = counters {
            counters.acknowledged(self.plan.count);
        }
        Ok(())
    }
}

fn check(state: &OrchestrationState, output: &str) -> Result<(), Failure> {
    match state.orchestration_status() {
        OrchestrationStatus::Completed if state.output.as_deref() == Some(output) => Ok(()),
        OrchestrationStatus::Completed => Err(Failure::of_kind("wrong output")),
        other => Err(Failure::of_kind(other.as_str_name())),
    }
}

/// Returns a prefix for instance ids that is unique to this run, from the time and the process id.
pub fn run_prefix(name: &str) -> String {
    let since_epoch = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    format!(
        "{name}-{:x}-{:x}",
        since_epoch.as_millis(),
        std::process::id()
    )
}

/// Converts the error of a call to a failure, whose kind consists of the RPC's name and the status code.
pub fn called(error: CallError) -> Failure {
    Failure {
        kind: format!("{}: {:?}", error.rpc, error.code),
        message: Some(error.message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instance_ids_are_sequential_unless_random_ones_are_requested() {
        assert_eq!(Realism::default().instance_id("run", 7), "run-7");
        let random = Realism {
            random_ids: true,
            document_bytes: None,
        };
        let ids: Vec<String> = (0..100).map(|nth| random.instance_id("run", nth)).collect();
        assert!(ids.iter().all(|id| id.len() == 32));
        assert!(!ids.is_sorted());
    }
}
