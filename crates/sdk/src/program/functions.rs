//! Finds and runs the functions of a program. They take and return JSON here.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::SystemTime;

use futures::FutureExt;
use futures::future::{BoxFuture, LocalBoxFuture};
use tracing::Instrument;

use super::Aliases;
use crate::activity::Caller;
use crate::data::Payload;
use crate::entity::{DELETE, EntityEffect};
use crate::fault::Problem;
use crate::history::{EntityMessage, Invocation, Outcome};
use crate::{Ctx, EntityCtx, EntityId, Error, Failure, Fault};

/// The future of an orchestration.
pub(crate) type Running = LocalBoxFuture<'static, Result<Payload, Error>>;

type StartOrchestration = Box<dyn Fn(Ctx, Option<&str>) -> Result<Running, Failure> + Send + Sync>;
type RunActivity = Box<dyn Fn(Caller, Payload) -> BoxFuture<'static, Outcome> + Send + Sync>;
/// Takes the state and the input. Fails if the state cannot be read.
type RunOperation = Box<
    dyn Fn(Option<&str>, &mut EntityCtx, Option<&str>) -> Result<StateAndOutput, Failure>
        + Send
        + Sync,
>;
type StateAndOutput = Result<(Payload, Payload), Failure>;

#[derive(Default)]
pub(crate) struct Functions {
    pub(crate) orchestrations: ByName<HostedOrchestration>,
    pub(crate) activities: ByName<RunActivity>,
    pub(crate) entities: BTreeMap<String, ByName<RunOperation>>,
    pub(crate) aliases: Arc<Aliases>,
}

pub(crate) struct HostedOrchestration {
    /// Name of the Rust function, which may differ from that of the orchestration.
    pub(crate) function: &'static str,
    /// Fails if the input cannot be read.
    pub(crate) start: StartOrchestration,
}

/// The result of an operation.
pub(crate) struct Operated {
    pub(crate) outcome: Outcome,
    pub(crate) effects: Vec<EntityEffect>,
}

impl Functions {
    pub(crate) fn orchestration(&self, call: &Invocation) -> Result<&HostedOrchestration, Fault> {
        self.orchestrations.find("an orchestration", call)
    }

    /// Returns the future of an activity. A panic fails the activity.
    pub(crate) fn run_activity(
        &self,
        caller: Caller,
        call: Invocation,
    ) -> Result<impl Future<Output = Outcome> + use<>, Fault> {
        let activity = self.activities.find("an activity", &call)?;
        let span = tracing::info_span!(
            "activity",
            instance = caller.instance,
            name = &*call.name,
            step = caller.step
        );
        let running = AssertUnwindSafe(activity(caller, call.input)).catch_unwind();
        Ok(running
            .map(|ended| ended.map_err(Failure::of_panic)?)
            .instrument(span))
    }

    /// Runs an operation. If it fails or panics, it changes nothing.
    pub(crate) fn operate(
        &self,
        state: &mut Payload,
        message: &EntityMessage,
        now: SystemTime,
    ) -> Result<Operated, Fault> {
        let mut ctx = EntityCtx::new(EntityId(message.entity.clone()), now, self.aliases.clone());
        let name = ctx.id().name().to_lowercase();
        let Some(operations) = self.entities.get(&name) else {
            let (kind, version) = ("an entity", None);
            return Err(Problem::Unregistered { kind, version }.of(&name));
        };
        let operation = &*message.operation;
        let _span =
            tracing::info_span!("operation", entity = message.entity, name = operation).entered();
        let result = match operations.get(operation, None) {
            Some(run) => {
                let run = || run(state.as_deref(), &mut ctx, message.input.as_deref());
                match catch_unwind(AssertUnwindSafe(run)) {
                    Ok(result) => result.map_err(|it| Problem::Unreadable(it.message).of(&name))?,
                    Err(panic) => Err(Failure::of_panic(panic)),
                }
            }
            None if operation.eq_ignore_ascii_case(DELETE) => Ok((None, None)),
            None => Err(Failure::new(
                "UnknownOperation",
                format!("entity `{name}` has no operation `{operation}`"),
            )),
        };
        Ok(match result {
            Ok((new, output)) => {
                *state = new.filter(|_| !ctx.deletes);
                Operated {
                    outcome: Ok(output),
                    effects: ctx.effects,
                }
            }
            Err(failure) => Operated {
                outcome: Err(failure),
                effects: Vec::new(),
            },
        })
    }
}

/// Functions by name and version. Case does not matter in names, as in .NET and in the server's filters.
pub(crate) struct ByName<T>(BTreeMap<String, Versions<T>>);

struct Versions<T> {
    /// The name as it was registered.
    name: String,
    exact: BTreeMap<String, T>,
    /// The function for all other versions.
    any: Option<T>,
}

impl<T> Default for ByName<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> ByName<T> {
    #[track_caller]
    pub(super) fn insert(&mut self, name: &str, version: Option<String>, function: T) {
        let versions = self.0.entry(name.to_lowercase()).or_insert(Versions {
            name: name.to_owned(),
            exact: BTreeMap::new(),
            any: None,
        });
        let replaced = match version {
            Some(version) => versions.exact.insert(version, function),
            None => versions.any.replace(function),
        };
        assert!(
            replaced.is_none(),
            "`{name}` is registered twice; give one of the functions another name or version, as with `activity_as` or `orchestration_as`"
        );
    }

    /// Returns each name with its versions. An empty list stands for all versions.
    pub(crate) fn names(&self) -> impl Iterator<Item = (String, Vec<String>)> {
        self.0.values().map(|it| {
            let versions = it.exact.keys().filter(|_| it.any.is_none());
            (it.name.clone(), versions.cloned().collect())
        })
    }

    fn get(&self, name: &str, version: Option<&str>) -> Option<&T> {
        let versions = self
            .0
            .get(name)
            .or_else(|| self.0.get(&name.to_lowercase()))?;
        let exact = versions.exact.get(version.unwrap_or_default());
        exact.or(versions.any.as_ref())
    }

    fn find(&self, kind: &'static str, call: &Invocation) -> Result<&T, Fault> {
        self.get(&call.name, call.version.as_deref())
            .ok_or_else(|| {
                let version = call.version.clone();
                Problem::Unregistered { kind, version }.of(&call.name)
            })
    }
}
