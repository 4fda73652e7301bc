//! Rights that depend on the content of a call, and notes for the audit log. The server has checked all other rights before
//! the call arrives here.

use longhaul_auth::{AuditNotes, CallRights, CallerName, Right};
use longhaul_engine::Command;
use longhaul_types::excerpt;
use tonic::{Request, Status};

/// The rights of a caller; all, unless the server says otherwise.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rights(Option<longhaul_auth::Rights>);

impl Rights {
    pub(crate) fn of<M>(request: &Request<M>) -> Self {
        let rights = request.extensions().get::<CallRights>();
        Self(rights.map(|CallRights(rights)| *rights))
    }

    pub(crate) fn has(self, right: Right) -> bool {
        self.0.is_none_or(|rights| rights.has(right))
    }

    /// Returns whether the caller may know whether the task hub of the call exists.
    pub(crate) fn sees_hub(self) -> bool {
        self.0.is_none_or(|rights| !rights.is_empty())
    }

    /// Checks that the caller has a right. `what` describes for what it is needed.
    ///
    /// # Errors
    /// `PERMISSION_DENIED`.
    pub(crate) fn need(self, right: Right, what: &str) -> Result<(), Status> {
        match self.has(right) {
            true => Ok(()),
            false => Err(Status::permission_denied(format!(
                "{what} needs the \"{}\" permission",
                right.name()
            ))),
        }
    }
}

/// Records who makes a change: in the notes for the audit log, which go nowhere if the call is not logged, and in the history.
#[derive(Clone, Debug, Default)]
pub(crate) struct Audit {
    notes: Option<AuditNotes>,
    caller: Option<CallerName>,
}

impl Audit {
    pub(crate) fn of<M>(request: &Request<M>) -> Self {
        Self {
            notes: request.extensions().get().cloned(),
            caller: request.extensions().get().cloned(),
        }
    }

    /// Adds the caller to a termination, suspension, resumption or rewind, if it has signed in.
    pub(crate) fn name_caller(&self, command: Command) -> Command {
        match &self.caller {
            Some(CallerName(name)) => Command::By {
                caller: excerpt::of(name).into(),
                command: Box::new(command),
            },
            None => command,
        }
    }

    /// Notes that the call changes an instance or entity.
    pub(crate) fn instance(&self, action: &'static str, id: &str) {
        if let Some(notes) = &self.notes {
            notes.instance(action, id);
        }
    }

    /// Notes that the call changes something else.
    pub(crate) fn object(&self, action: &'static str, object: impl FnOnce() -> String) {
        if let Some(notes) = &self.notes {
            notes.object(action, object());
        }
    }

    /// Notes that these instances were not changed after all.
    pub(crate) fn failed(&self, ids: &[String]) {
        if let Some(notes) = &self.notes {
            notes.failed(ids);
        }
    }
}
