//! Mistakes in a program, as opposed to failures of an instance.

/// A mistake in the code that a worker runs. The worker gives the work item back, so that the instance continues when the
/// code is corrected or the deployment is rolled back: see [`OnFault`](crate::OnFault).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{name}` {problem}")]
pub struct Fault {
    name: String,
    problem: Problem,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Problem {
    #[error("is not registered as {kind}{}; add it to the worker or the application", of_version(version.as_deref()))]
    Unregistered {
        kind: &'static str,
        version: Option<String>,
    },
    #[error(
        "does not accept what was stored for it: {0}. Keep its types compatible, for example with `#[serde(default)]` on \
         new fields"
    )]
    Unreadable(String),
    #[error(
        "does not follow its history: step {step} was {recorded}, and is now {decided}. Either the code was changed while \
         this instance was running (keep the old code for instances that began with it), or it depends on something that \
         is not in its history: a clock, a random number, the order of a HashMap"
    )]
    Changed {
        step: i32,
        recorded: String,
        decided: String,
    },
    #[error(
        "decides differently each time it runs over the same history: first {first}, then {second}. It must not depend on \
         clocks, random numbers, the order of a HashMap, or anything else outside its history"
    )]
    Nondeterministic { first: String, second: String },
    #[error(
        "awaits something that is not a durable step, so nothing would wake it after a restart; {position}. Use I/O, \
         channels, tasks and sleeping only in activities, and `ctx.timer`, `ctx.event` and `ctx.until` here"
    )]
    ForeignFuture { position: String },
    #[error("wakes itself again and again without waiting for a step")]
    Spinning,
    #[error("panicked: {0}")]
    Panicked(String),
}

impl Problem {
    /// Returns the fault of the function with this name.
    pub(crate) fn of(self, name: &str) -> Fault {
        Fault {
            name: name.to_owned(),
            problem: self,
        }
    }
}

fn of_version(version: Option<&str>) -> String {
    version.map_or_else(String::new, |it| format!(" of version {it}"))
}
