//! A caller with its rights, and the rejections that callers get.

use std::sync::Arc;

use crate::{Credential, Identity, Needs, Permissions, Rights};

/// How a caller has proven its identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CredentialKind {
    /// Not at all.
    None,
    /// With one of Longhaul's own keys.
    Key,
    /// With a token of an issuer, or an access token of this server.
    Token,
    /// With a client certificate.
    Certificate,
    /// With the cookie of the dashboard.
    Session,
}

impl CredentialKind {
    /// All kinds.
    pub const ALL: [Self; 5] = [
        Self::None,
        Self::Key,
        Self::Token,
        Self::Certificate,
        Self::Session,
    ];

    /// Returns the name, as in metrics and in the audit log.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Key => "key",
            Self::Token => "token",
            Self::Certificate => "certificate",
            Self::Session => "session",
        }
    }
}

/// A caller whose credential was checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// Its credential.
    pub credential: Credential,
    /// Its rights.
    pub permissions: Permissions,
    /// Why it has no rights, or fewer than it may expect.
    pub problem: Option<String>,
}

/// The caller has not the right to make a call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Forbidden(pub String);

impl Caller {
    /// Returns who the caller is.
    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.credential.identity
    }

    /// Returns whether its credential has expired at `now`, in seconds since 1970.
    #[must_use]
    pub fn has_expired(&self, now: u64) -> bool {
        self.credential
            .expires
            .is_some_and(|expires| expires <= now)
    }

    /// Returns its rights in a task hub together with those on the cluster.
    #[must_use]
    pub fn rights(&self, hub: &str) -> Rights {
        self.permissions
            .in_hub(hub)
            .and(self.permissions.on_cluster())
    }

    /// Checks whether the caller may make a call with these needs in `hub`.
    ///
    /// # Errors
    /// [`Forbidden`], with the missing right.
    pub fn check(&self, needs: Needs, hub: &str) -> Result<(), Forbidden> {
        match self.permissions.permit(needs, hub) {
            true => Ok(()),
            false => Err(self.forbidden(needs, hub)),
        }
    }

    /// Returns the message for a call that the caller may not make.
    #[must_use]
    pub fn forbidden(&self, needs: Needs, hub: &str) -> Forbidden {
        let who = self.identity();
        if crate::is_internal_hub(hub) {
            return Forbidden(format!(
                "the task hub {hub} is internal; only the server itself uses it"
            ));
        }
        if let Some(why) = &self.problem {
            let which = if self.permissions.is_empty() {
                "no permissions here"
            } else {
                "no permission for this call"
            };
            return Forbidden(format!("{who} has {which}: {why}"));
        }
        Forbidden(match needs {
            Needs::AnyOf {
                in_hub, on_cluster, ..
            } if !in_hub.is_empty() => {
                let has = match (self.permissions.in_hub(hub), self.permissions.on_cluster()) {
                    (here, _) if !here.is_empty() => here.to_string(),
                    (_, cluster) if !cluster.is_empty() => format!("{cluster} on the cluster"),
                    _ => self.only("permissions on other task hubs"),
                };
                let otherwise = match on_cluster.is_empty() {
                    true => String::new(),
                    false => format!(", or \"{}\" on the cluster", one_of(on_cluster)),
                };
                format!(
                    "permission denied: {who} needs the \"{}\" permission on task hub \"{hub}\"{otherwise} (granted: {has})",
                    one_of(in_hub)
                )
            }
            Needs::AnyOf { on_cluster, .. } => format!(
                "permission denied: {who} needs the \"{}\" permission on the cluster (granted: {})",
                one_of(on_cluster),
                match self.permissions.on_cluster() {
                    cluster if !cluster.is_empty() => cluster.to_string(),
                    _ => self.only("permissions on task hubs"),
                }
            ),
            Needs::Nothing | Needs::SignIn => format!("{who} has no permissions here"),
        })
    }

    /// Describes the permissions of a caller who has none where the call needs them.
    fn only(&self, elsewhere: &str) -> String {
        match self.permissions.is_empty() {
            true => "none".to_owned(),
            false => format!("only {elsewhere}"),
        }
    }
}

fn one_of(rights: Rights) -> String {
    rights.to_string().replace(", ", "\" or \"")
}

/// Why a credential was not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SignInError {
    /// There is none, although the call needs one.
    #[error("{0}")]
    Missing(String),
    /// It is wrong, has expired or was revoked.
    #[error("{0}")]
    Invalid(String),
    /// It cannot be checked now.
    #[error("{0}")]
    Unavailable(String),
}

/// The caller of an HTTP request, or the reason why its credential was not accepted. It is an extension of the request.
#[derive(Clone, Debug)]
pub struct SignIn(pub Result<Arc<Caller>, SignInError>);

/// The rights of the caller in the task hub of a call, and on the cluster. It is an extension of requests whose content
/// decides which right they need, unless the caller has all rights.
#[derive(Clone, Copy, Debug)]
pub struct CallRights(pub Rights);

/// The name that an instance records of the caller that terminates, suspends, resumes or rewinds it. It is an extension of the
/// requests that can do so.
#[derive(Clone, Debug)]
pub struct CallerName(pub Arc<str>);

impl CallerName {
    /// Returns the name of the person, or else the subject; `None` for a caller without a credential.
    #[must_use]
    pub fn of(identity: &Identity) -> Option<Self> {
        (*identity != Identity::Anonymous).then(|| Self(identity.shown_name().into()))
    }
}

/// The caller that opens a worker stream. It is an extension of the request.
#[derive(Clone, Debug)]
pub struct StreamHolder {
    /// Its identity, for the lists of workers.
    pub subject: String,
    /// Number of the call within this process, by which the server pauses the stream when the credential expires.
    pub call: u64,
}

#[cfg(test)]
mod tests {
    use crate::calls;
    use crate::{Policy, Role};

    #[test]
    fn rejections_name_caller_right_and_hub() {
        let caller = |anonymous| {
            Policy {
                anonymous,
                ..Policy::default()
            }
            .anonymous_caller()
        };
        let start = calls::rpc("/TaskHubSidecarService/StartInstance")
            .expect("known")
            .needs;
        let rejected = caller(Some(Role::Reader)).check(start, "orders");
        assert_eq!(
            rejected.expect_err("rejected").0,
            "permission denied: a caller without a credential needs the \"start\" permission \
             on task hub \"orders\" (granted: read)"
        );
        assert_eq!(caller(Some(Role::Client)).check(start, "orders"), Ok(()));
        let backup = calls::rpc("/longhaul.admin.v1.Admin/Backup")
            .expect("known")
            .needs;
        let rejected = caller(Some(Role::Operator)).check(backup, "");
        assert_eq!(
            rejected.expect_err("rejected").0,
            "permission denied: a caller without a credential needs the \"own\" permission \
             on the cluster (granted: observe, operate)"
        );
        for (role, needs, granted) in [
            (
                Role::Operator,
                start,
                "(granted: observe, operate on the cluster)",
            ),
            (
                Role::Reader,
                backup,
                "(granted: only permissions on task hubs)",
            ),
        ] {
            let message = caller(Some(role)).forbidden(needs, "orders").0;
            assert!(message.ends_with(granted), "{message}");
        }
    }
}
