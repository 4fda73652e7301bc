//! The rights that each call needs, and whether it is audited: one table for the checks, the reference page and the tests.
//!
//! A call that is missing here is rejected, and a test finds it: `crates/server/tests/suite/node/access/calls.rs` compares
//! these lists with the services and routes of the server.

mod http;
mod rpcs;

pub use http::{HTTP, http};
pub use rpcs::{RPCS, is_of_service, rpc};

use crate::{Right, Rights};

/// The rights that a call needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// None, and no credential either.
    Nothing,
    /// Any rights.
    SignIn,
    /// One of these.
    AnyOf {
        /// Rights in the task hub of the call.
        in_hub: Rights,
        /// Rights on the cluster, which suffice as well.
        on_cluster: Rights,
        /// Whether the content of the call decides which of them it needs. The service checks that.
        by_content: bool,
    },
}

impl Needs {
    /// Returns the needs of a call that needs one of `rights` in its task hub.
    const fn hub(rights: &[Right]) -> Self {
        Self::AnyOf {
            in_hub: Rights::of(rights),
            on_cluster: Rights::NONE,
            by_content: false,
        }
    }

    /// Returns the needs of a call that needs one of `rights` on the cluster.
    const fn cluster(rights: &[Right]) -> Self {
        Self::AnyOf {
            in_hub: Rights::NONE,
            on_cluster: Rights::of(rights),
            by_content: false,
        }
    }

    /// Adds a right on the cluster that suffices as well.
    const fn or_cluster(self, right: Right) -> Self {
        match self {
            Self::AnyOf {
                in_hub, by_content, ..
            } => Self::AnyOf {
                in_hub,
                on_cluster: Rights::of(&[right]),
                by_content,
            },
            other => other,
        }
    }

    /// Lets the content of the call decide which of the rights it needs.
    const fn by_content(self) -> Self {
        match self {
            Self::AnyOf {
                in_hub, on_cluster, ..
            } => Self::AnyOf {
                in_hub,
                on_cluster,
                by_content: true,
            },
            other => other,
        }
    }

    /// Returns whether the call is about a task hub, and not about the cluster.
    #[must_use]
    pub fn is_in_hub(self) -> bool {
        matches!(self, Self::AnyOf { in_hub, .. } if !in_hub.is_empty())
    }

    /// Returns whether the call can be one that manages instances.
    #[must_use]
    pub fn may_manage(self) -> bool {
        matches!(self, Self::AnyOf { in_hub, .. } if in_hub.has(Right::Manage))
    }

    /// Returns whether the service checks rights by the content of the call.
    #[must_use]
    pub fn is_by_content(self) -> bool {
        matches!(
            self,
            Self::AnyOf {
                by_content: true,
                ..
            }
        )
    }

    /// Completes the rule of a call. The table does not compile if it leaves a call out of the audit log that can manage,
    /// configure, operate or own something.
    const fn audited(self, audit: Audited) -> Rule {
        if let (
            Self::AnyOf {
                in_hub, on_cluster, ..
            },
            Audited::IfRejected,
        ) = (self, audit)
        {
            let changing =
                Rights::of(&[Right::Manage, Right::Configure, Right::Operate, Right::Own]);
            assert!(
                !in_hub.and(on_cluster).has_any(changing),
                "such a call must be audited"
            );
        }
        Rule { needs: self, audit }
    }
}

/// The row of a call in the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The rights that it needs.
    pub needs: Needs,
    /// When it is written to the audit log.
    pub audit: Audited,
}

/// When a call is written to the audit log, unless `auth.audit` asks for all calls or for none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Audited {
    /// Only if it is rejected. Programs make such calls all the time.
    IfRejected,
    /// Also if it ends, suspends or replaces something, or if a person makes it.
    IfItChanges,
    /// Always. The line has this verb as its action, unless the service notes what the call changes.
    Always(&'static str),
}

impl Audited {
    /// Returns the action of a line for which the service has noted none.
    #[must_use]
    pub fn action(self) -> Option<&'static str> {
        match self {
            Self::Always(action) => Some(action),
            Self::IfRejected | Self::IfItChanges => None,
        }
    }
}

use Audited::{Always, IfItChanges, IfRejected};

const PUBLIC: Rule = Needs::Nothing.audited(IfRejected);
const SIGN_IN: Rule = Needs::Nothing.audited(Always("sign in"));
const SIGN_OUT: Rule = Needs::Nothing.audited(Always("sign out"));
/// The rule of calls that every role may make, and of methods that do not exist.
pub const ANY_ROLE: Rule = Needs::SignIn.audited(IfRejected);
const READ: Rule = Needs::hub(&[Right::Read]).audited(IfRejected);
const START: Rule = Needs::hub(&[Right::Start]).audited(IfItChanges);
const WORK: Rule = Needs::hub(&[Right::Work]).audited(IfRejected);
const OBSERVE: Rule = Needs::cluster(&[Right::Observe]).audited(IfRejected);

/// Events that are raised need `start`, and those that cancel, suspend, resume or terminate need `manage`.
const ADD_EVENTS: Rule = Needs::hub(&[Right::Start, Right::Manage])
    .by_content()
    .audited(IfItChanges);
/// Explanations and settings. Callers who cannot read the task hub get them without payloads and error messages.
const DIAGNOSE: Rule = READ.needs.or_cluster(Right::Observe).audited(IfRejected);
/// Numbers without payloads.
const NUMBERS: Rule = Needs::hub(&[Right::Read, Right::Work])
    .or_cluster(Right::Observe)
    .audited(IfRejected);
/// Workers need the histories of the orchestrations that they run.
const HISTORY: Rule = Needs::hub(&[Right::Read, Right::Work])
    .by_content()
    .audited(IfRejected);
/// The same, in a call that only workers make.
const HISTORY_FOR_WORK: Rule = WORK.needs.by_content().audited(IfRejected);
/// A start that replaces a running instance needs `manage`, too.
const CREATE: Rule = START.needs.by_content().audited(IfItChanges);
/// Replacing a task hub deletes the old one, and needs `own`, too.
const CREATE_HUB: Rule = Needs::cluster(&[Right::Operate])
    .by_content()
    .audited(Always("create"));

// The rules of calls that are always audited. Each takes the action of its line.

/// A start or signal that only people and their scripts make.
const fn start(action: &'static str) -> Rule {
    START.needs.audited(Always(action))
}

const fn manage(action: &'static str) -> Rule {
    Needs::hub(&[Right::Manage]).audited(Always(action))
}

/// Those who manage a task hub may stop its work, but not change its limits.
const fn pause(action: &'static str) -> Rule {
    Needs::hub(&[Right::Manage])
        .or_cluster(Right::Operate)
        .audited(Always(action))
}

const fn configure(action: &'static str) -> Rule {
    Needs::hub(&[Right::Configure])
        .or_cluster(Right::Operate)
        .audited(Always(action))
}

const fn operate(action: &'static str) -> Rule {
    Needs::cluster(&[Right::Operate]).audited(Always(action))
}

const fn own(action: &'static str) -> Rule {
    Needs::cluster(&[Right::Own]).audited(Always(action))
}
