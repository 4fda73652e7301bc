//! The orchestrators, activities and entities that a worker hosts, by name.

use std::{collections::BTreeMap, fmt, sync::Arc};

use longhaul_contract::sidecar::{
    ActivityFilter, ActivityRequest, EntityBatchResult, EntityFilter, EntityRequest,
    OrchestrationFilter, OrchestratorRequest, OrchestratorResponse, WorkItemFilters,
};

use super::{
    activity::{Activity, ActivityCall, call_guarded},
    entity::{self, Entity},
    host::{ActivityOutcome, Host},
    orchestrator::{Orchestrator, custom_status, decide},
    turn::Turn,
};

/// Maps names to orchestrators, activities and entities.
#[derive(Clone, Default)]
pub struct Registry {
    orchestrators: BTreeMap<String, Arc<dyn Orchestrator>>,
    activities: BTreeMap<String, Arc<dyn Activity>>,
    entities: BTreeMap<String, Arc<dyn Entity>>,
}

impl Registry {
    /// Adds an orchestrator. It replaces an earlier one with the same name.
    #[must_use]
    pub fn orchestrator(
        mut self,
        name: impl Into<String>,
        orchestrator: impl Orchestrator,
    ) -> Self {
        self.orchestrators
            .insert(name.into(), Arc::new(orchestrator));
        self
    }

    /// Adds an activity. It replaces an earlier one with the same name.
    #[must_use]
    pub fn activity(mut self, name: impl Into<String>, activity: impl Activity) -> Self {
        self.activities.insert(name.into(), Arc::new(activity));
        self
    }

    /// Adds an entity. It replaces an earlier one with the same name. Names of entities are case-insensitive.
    #[must_use]
    pub fn entity(mut self, name: impl Into<String>, entity: impl Entity) -> Self {
        let name = name.into().to_lowercase();
        self.entities.insert(name, Arc::new(entity));
        self
    }

    /// Returns the orchestrator called `name`.
    pub fn find_orchestrator(&self, name: &str) -> Option<&dyn Orchestrator> {
        self.orchestrators.get(name).map(Arc::as_ref)
    }

    /// Returns the activity called `name`.
    pub fn find_activity(&self, name: &str) -> Option<&dyn Activity> {
        self.activities.get(name).map(Arc::as_ref)
    }

    /// Returns the entity called `name`, which must be in lower case.
    pub fn find_entity(&self, name: &str) -> Option<&dyn Entity> {
        self.entities.get(name).map(Arc::as_ref)
    }

    /// Returns the orchestrator if the registry holds exactly one.
    fn only_orchestrator(&self) -> Option<&dyn Orchestrator> {
        let mut orchestrators = self.orchestrators.values();
        let only = orchestrators.next().filter(|_| orchestrators.len() == 0)?;
        Some(only.as_ref())
    }
}

impl Host for Registry {
    fn filters(&self) -> WorkItemFilters {
        let orchestration = |name: &String| OrchestrationFilter {
            name: name.clone(),
            ..Default::default()
        };
        let activity = |name: &String| ActivityFilter {
            name: name.clone(),
            ..Default::default()
        };
        let entity = |name: &String| EntityFilter { name: name.clone() };
        WorkItemFilters {
            orchestrations: self.orchestrators.keys().map(orchestration).collect(),
            activities: self.activities.keys().map(activity).collect(),
            entities: self.entities.keys().map(entity).collect(),
        }
    }

    async fn run_turn(&self, request: OrchestratorRequest) -> Option<OrchestratorResponse> {
        let turn = Turn {
            instance_id: &request.instance_id,
            past: &request.past_events,
            new: &request.new_events,
        };
        let orchestrator = match turn.started() {
            Some(started) => self.find_orchestrator(&started.name)?,
            None if request.requires_history_streaming => self.only_orchestrator()?,
            None => return None,
        };
        Some(OrchestratorResponse {
            actions: decide(orchestrator, &turn),
            custom_status: custom_status(orchestrator, &turn),
            instance_id: request.instance_id,
            ..OrchestratorResponse::default()
        })
    }

    async fn run_activity(&self, request: ActivityRequest) -> Option<ActivityOutcome> {
        let activity = self.find_activity(&request.name)?;
        let call = ActivityCall {
            instance_id: request
                .orchestration_instance
                .unwrap_or_default()
                .instance_id,
            task_id: request.task_id,
            name: request.name,
            input: request.input,
        };
        Some(call_guarded(activity, call).await)
    }

    async fn run_batch(&self, request: EntityRequest) -> Option<EntityBatchResult> {
        let entity = self.find_entity(&entity::name_of(&request.instance_id)?)?;
        entity::run_batch(entity, &request, String::new())
    }
}

impl fmt::Debug for Registry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registry")
            .field("orchestrators", &self.orchestrators.keys())
            .field("activities", &self.activities.keys())
            .field("entities", &self.entities.keys())
            .finish()
    }
}
