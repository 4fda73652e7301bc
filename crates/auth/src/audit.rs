//! Notes of a call for the audit log: the services know what a call changes, and the server knows who makes it.

use std::sync::{Arc, Mutex, PoisonError};

use crate::{Identity, Rule};

/// Collects what a call changes. It is an extension of the requests that may be logged.
#[derive(Clone, Debug, Default)]
pub struct AuditNotes(Arc<Mutex<Noted>>);

/// The notes of one call.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Noted {
    /// The row of the call in the table of rights. A request that matches none is not logged.
    pub route: Option<Route>,
    /// The changes, each of which gets a line.
    pub changes: Vec<Change>,
    /// The caller, if the call itself has signed it in.
    pub signed_in: Option<Identity>,
    /// Why the call was rejected.
    pub rejection: Option<String>,
}

/// The rule of a call, and what its path and headers name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// Its row in the table of rights.
    pub rule: Rule,
    /// The task hub; empty if there is none.
    pub hub: String,
    /// The instance or entity.
    pub instance: Option<String>,
}

/// One thing that a call does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// A verb, such as `terminate`.
    pub action: &'static str,
    /// The instance or entity.
    pub instance: Option<String>,
    /// Any other object, such as a key with its role, or a filter.
    pub object: Option<String>,
    /// Whether the change was not made, although the call succeeded.
    pub has_failed: bool,
}

impl AuditNotes {
    /// Notes the rule of the call.
    pub fn route(&self, route: Route) {
        self.edit(|noted| noted.route = Some(route));
    }

    /// Notes that the call changes an instance or entity.
    pub fn instance(&self, action: &'static str, id: &str) {
        self.push(action, Some(id.to_owned()), None);
    }

    /// Notes that the call changes something else.
    pub fn object(&self, action: &'static str, object: String) {
        self.push(action, None, Some(object));
    }

    /// Notes all objects to which the call does `action`, replacing those that an earlier attempt has noted.
    pub fn objects(&self, action: &'static str, objects: impl IntoIterator<Item = String>) {
        self.edit(|noted| noted.changes.retain(|change| change.action != action));
        for object in objects {
            self.object(action, object);
        }
    }

    /// Notes that these instances were not changed after all.
    pub fn failed(&self, ids: &[String]) {
        let ids = std::collections::BTreeSet::from_iter(ids);
        self.edit(|noted| {
            for change in &mut noted.changes {
                change.has_failed |= change.instance.as_ref().is_some_and(|id| ids.contains(id));
            }
        });
    }

    /// Notes who has signed in with this call.
    pub fn signed_in(&self, identity: &Identity) {
        self.edit(|noted| noted.signed_in = Some(identity.clone()));
    }

    /// Notes why the call is rejected.
    pub fn rejected(&self, reason: String) {
        self.edit(|noted| noted.rejection = Some(reason));
    }

    /// Returns and removes the notes.
    #[must_use]
    pub fn take(&self) -> Noted {
        self.edit(std::mem::take)
    }

    fn push(&self, action: &'static str, instance: Option<String>, object: Option<String>) {
        let change = Change {
            action,
            instance,
            object,
            has_failed: false,
        };
        self.edit(|noted| noted.changes.push(change));
    }

    fn edit<T>(&self, edit: impl FnOnce(&mut Noted) -> T) -> T {
        edit(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
