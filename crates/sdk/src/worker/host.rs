//! Completes work items with the functions of a program.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use longhaul_client::worker::{ActivityOutcome, Host};
use longhaul_contract::sidecar as proto;
use longhaul_contract::sidecar::history_event::EventType;

use super::faults::{Faults, OnFault};
use super::threads::Threads;
use crate::Failure;
use crate::activity::{Caller, Heartbeats, Recipient};
use crate::executor::Execution;
use crate::history::{Decision, Ending};
use crate::program::Functions;
use crate::wire::to_proto::{NO_ACTION, Sender};
use crate::wire::{from_proto, tags, to_proto};

/// Pause before a work item is given back, in case the server delivers it again at once.
const GIVE_BACK_PAUSE: Duration = Duration::from_millis(250);

pub(super) struct ProgramHost {
    runner: Runner,
    threads: Threads,
    recipient: Arc<Recipient>,
}

/// Runs turns and batches on the calling thread.
#[derive(Clone)]
struct Runner {
    functions: Arc<Functions>,
    faults: Arc<Faults>,
}

impl ProgramHost {
    pub(super) fn new(functions: Functions, faults: Arc<Faults>, recipient: Recipient) -> Self {
        let functions = Arc::new(functions);
        Self {
            runner: Runner { functions, faults },
            threads: Threads::start(),
            recipient: Arc::new(recipient),
        }
    }

    async fn on_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce(Runner) -> Option<T> + Send + 'static,
    ) -> Option<T> {
        let runner = self.runner.clone();
        match self.threads.run(move || work(runner)).await.flatten() {
            Some(result) => Some(result),
            None => give_back().await,
        }
    }
}

async fn give_back<T>() -> Option<T> {
    tokio::time::sleep(GIVE_BACK_PAUSE).await;
    None
}

impl Host for ProgramHost {
    fn filters(&self) -> proto::WorkItemFilters {
        let Functions {
            orchestrations,
            activities,
            entities,
            ..
        } = &*self.runner.functions;
        proto::WorkItemFilters {
            orchestrations: orchestrations
                .names()
                .map(|(name, versions)| proto::OrchestrationFilter { name, versions })
                .collect(),
            activities: activities
                .names()
                .map(|(name, versions)| proto::ActivityFilter { name, versions })
                .collect(),
            entities: entities
                .keys()
                .cloned()
                .map(|name| proto::EntityFilter { name })
                .collect(),
        }
    }

    async fn run_turn(
        &self,
        request: proto::OrchestratorRequest,
    ) -> Option<proto::OrchestratorResponse> {
        self.on_thread(|runner| runner.turn(request)).await
    }

    async fn run_activity(&self, request: proto::ActivityRequest) -> Option<ActivityOutcome> {
        self.run_activity_with_token(request, "").await
    }

    async fn run_activity_with_token(
        &self,
        request: proto::ActivityRequest,
        completion_token: &str,
    ) -> Option<ActivityOutcome> {
        let proto::OrchestrationInstance {
            instance_id: instance,
            execution_id,
        } = request.orchestration_instance.unwrap_or_default();
        let caller = Caller {
            instance: instance.clone(),
            execution: execution_id.unwrap_or_default(),
            step: request.task_id,
            repeat: tags::repeat(&request.tags),
            trace_parent: request.parent_trace_context.map(|it| it.trace_parent),
            heartbeats: Heartbeats::to(self.recipient.clone(), completion_token.to_owned()),
        };
        let call = from_proto::invocation(request.name, request.version, request.input);
        match self.runner.functions.run_activity(caller, call) {
            Ok(running) => Some(running.await.map_err(to_proto::failure)),
            Err(fault) => {
                self.runner.faults.report(&instance, &fault);
                give_back().await
            }
        }
    }

    async fn run_batch(&self, request: proto::EntityRequest) -> Option<proto::EntityBatchResult> {
        self.on_thread(|runner| runner.batch(request)).await
    }

    fn reason_for_giving_back(&self, instance_id: &str) -> Option<String> {
        self.runner.faults.take_latest(instance_id)
    }
}

impl Runner {
    fn turn(self, request: proto::OrchestratorRequest) -> Option<proto::OrchestratorResponse> {
        let (past, new) = (request.past_events, request.new_events);
        let started = past
            .iter()
            .chain(&new)
            .find_map(|event| match &event.event_type {
                Some(EventType::ExecutionStarted(started)) => Some(started),
                _ => None,
            });
        let termination = new.iter().find_map(|event| match &event.event_type {
            Some(EventType::ExecutionTerminated(it)) => Some(Ending::Terminated(it.input.clone())),
            _ => None,
        });
        let sender = Sender {
            instance: request.instance_id,
            execution: request.execution_id,
            trace: started.and_then(|it| it.parent_trace_context.clone()),
        };
        let span = tracing::info_span!(
            "orchestration",
            instance = sender.instance,
            name = started.map(|it| &*it.name),
            version = started.and_then(|it| it.version.as_deref()),
        );
        let decided = span.in_scope(|| {
            let mut execution = Execution::new(self.functions, sender.instance.clone());
            execution.replay(from_proto::events(past))?;
            execution.turn(from_proto::events(new))
        });
        let fault = match decided {
            Ok(decision) => return Some(sender.response(decision)),
            Err(fault) => fault,
        };
        self.faults.report(&sender.instance, &fault);
        let ending = match (termination, self.faults.reaction) {
            (Some(termination), _) => termination,
            (None, OnFault::Fail) => {
                Ending::Returned(Err(Failure::new("Fault", fault.to_string())))
            }
            (None, OnFault::GiveBack) => return None,
        };
        Some(sender.response(Decision {
            actions: Vec::new(),
            status: None,
            ending: Some((NO_ACTION, ending)),
        }))
    }

    fn batch(self, request: proto::EntityRequest) -> Option<proto::EntityBatchResult> {
        let entity = request.instance_id;
        let mut batch = proto::EntityBatchResult {
            entity_state: request.entity_state,
            ..Default::default()
        };
        let mut effects = Vec::new();
        for event in request.operation_requests {
            let (message, info) = from_proto::operation(&entity, event)?;
            let operated =
                self.functions
                    .operate(&mut batch.entity_state, &message, SystemTime::now());
            let operated = operated
                .inspect_err(|fault| self.faults.report(&entity, fault))
                .ok()?;
            if let (Err(failure), None) = (&operated.outcome, &info.response_destination) {
                tracing::warn!(entity, operation = &*message.operation, %failure, "a signal failed and has no effect");
            }
            batch
                .results
                .push(to_proto::operation_result(operated.outcome));
            batch.operation_infos.push(info);
            effects.extend(operated.effects);
        }
        batch.actions = (0..).zip(effects).map(to_proto::operation_action).collect();
        Some(batch)
    }
}
