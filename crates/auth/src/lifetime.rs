//! How long credentials count, and what can be derived from them.
//!
//! ```text
//!   key, token of an issuer ─► access token (1 hour), session (8 hours) ─► nothing
//! ```
//!
//! The rule: a derived credential ends no later than it said when it was issued, and gives no further one. It ends earlier
//! with its key, with a lock-out of its holder, and with a sign-out. Streams, waiting calls and batch jobs ask
//! [`Policy::caller`] again whenever the policy changes.

use serde::{Deserialize, Serialize};

use crate::{Caller, CredentialKind, Identity, Policy, claims};

/// How long an access token counts.
pub(crate) const ACCESS_SECONDS: u64 = 3600;

/// How long a session of the dashboard lasts.
pub(crate) const SESSION_SECONDS: u64 = 8 * 3600;

/// A credential that is authentic. Times are in seconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credential {
    /// Its holder.
    pub identity: Identity,
    /// Its kind.
    pub kind: CredentialKind,
    /// When this cluster has issued it, if it is an access token or a session.
    pub issued: Option<u64>,
    /// When it expires by itself.
    pub expires: Option<u64>,
}

/// The content of an access token or a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// The holder.
    #[serde(rename = "id")]
    pub identity: Identity,
    /// When it was issued, in seconds since 1970.
    #[serde(rename = "iat")]
    pub issued: u64,
    /// When it expires.
    #[serde(rename = "exp")]
    pub expires: u64,
}

/// The credentials that this cluster derives from others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Derived {
    /// An access token for a program.
    AccessToken,
    /// A session of the dashboard.
    Session,
}

/// The reason why a credential no longer counts, although it may not have expired.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Ended(pub String);

/// Error: an access token or a session was presented to get another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "an access token or a session of this server cannot be exchanged for another one; use an API key or a token from \
     the identity provider"
)]
pub struct NotRenewable;

impl Credential {
    /// Returns a credential that this cluster has not derived from another one.
    #[must_use]
    pub fn original(identity: Identity, kind: CredentialKind, expires: Option<u64>) -> Self {
        Self {
            identity,
            kind,
            issued: None,
            expires,
        }
    }
}

impl Proof {
    /// Returns the credential that the proof is, if it is presented as `derived`.
    #[must_use]
    pub fn credential(self, derived: Derived) -> Credential {
        Credential {
            identity: self.identity,
            kind: match derived {
                Derived::AccessToken => CredentialKind::Token,
                Derived::Session => CredentialKind::Session,
            },
            issued: Some(self.issued),
            expires: Some(self.expires),
        }
    }
}

impl Policy {
    /// Returns the holder of a credential with its rights. [`Credential::expires`] of the caller may have passed; it is
    /// the earlier of the credential's own end and that of its key.
    ///
    /// # Errors
    /// The credential was revoked, locked out or signed out.
    pub fn caller(&self, mut credential: Credential) -> Result<Caller, Ended> {
        let identity = &credential.identity;
        let revoked = || Ended(format!("{identity} was revoked"));
        let key_expires = match identity {
            Identity::Key { id, .. } => match self.keys.get(id).ok_or_else(revoked)? {
                key if key.disabled => {
                    return Err(Ended(format!(
                        "{identity} is disabled, because it was restored from a backup; an administrator can enable it with \
                         `longhaul key enable`"
                    )));
                }
                key => key.expires,
            },
            Identity::AdminKey { id } if self.admin_key.as_ref() != Some(id) => {
                return Err(revoked());
            }
            Identity::Token { issuer, .. } if !self.issuers.contains(issuer) => {
                return Err(revoked());
            }
            _ => None,
        };
        if self
            .revocations
            .of(identity)
            .any(|it| it.locked_out_at.is_some())
        {
            return Err(Ended(format!(
                "{identity} is locked out; ask an administrator"
            )));
        }
        let is_session = credential.kind == CredentialKind::Session;
        if credential
            .issued
            .is_some_and(|issued| self.has_ended(identity, issued, is_session))
        {
            return Err(Ended(
                "this session or access token was ended; sign in again".to_owned(),
            ));
        }
        let permissions = self.permissions(identity);
        let problem = self.problem_of(identity, permissions.is_empty());
        credential.expires = credential.expires.into_iter().chain(key_expires).min();
        Ok(Caller {
            credential,
            permissions,
            problem,
        })
    }

    /// Derives an access token or a session from the credential of a caller at `now`.
    ///
    /// An access token lasts its hour even if the issuer's token ends sooner, as it does with Entra: Azure's libraries
    /// read a pod's token only every ten minutes, and would present an expired one otherwise.
    ///
    /// # Errors
    /// The credential is derived itself.
    pub fn derive(
        &self,
        caller: &Caller,
        derived: Derived,
        now: u64,
    ) -> Result<Proof, NotRenewable> {
        let Credential {
            identity,
            issued: None,
            expires,
            ..
        } = &caller.credential
        else {
            return Err(NotRenewable);
        };
        let (seconds, limit) = match (derived, identity) {
            (Derived::AccessToken, Identity::Token { .. }) => (ACCESS_SECONDS, None),
            (Derived::AccessToken, _) => (ACCESS_SECONDS, *expires),
            (Derived::Session, _) => (SESSION_SECONDS, *expires),
        };
        // Times have whole seconds, so the present one may be that of a credential that has just been ended.
        let ended_before = self.revocations.of(identity).map(|it| it.issued_before);
        let mut issued = ended_before.fold(now.max(self.sessions_since), u64::max);
        while self.has_ended(identity, issued, derived == Derived::Session) {
            issued += 1;
        }
        Ok(Proof {
            identity: identity.clone(),
            issued,
            expires: limit.unwrap_or(u64::MAX).min(now + seconds),
        })
    }

    /// Returns the latest time of issue that a credential can have at `now`. [`Self::derive`] may choose one that is a
    /// little ahead.
    #[must_use]
    pub fn newest_issue_time(&self, now: u64) -> u64 {
        let ended = self.revocations.0.values().flat_map(|it| {
            [
                it.issued_before,
                it.sessions.last().map_or(0, |last| last + 1),
            ]
        });
        ended.fold(now.max(self.sessions_since), u64::max)
    }

    fn has_ended(&self, identity: &Identity, issued: u64, is_session: bool) -> bool {
        let mut revocations = self.revocations.of(identity);
        issued < self.sessions_since
            || revocations
                .any(|it| issued < it.issued_before || is_session && it.sessions.contains(&issued))
    }

    /// Returns why an identity has no rights, or may have fewer than it expects.
    fn problem_of(&self, identity: &Identity, has_no_rights: bool) -> Option<String> {
        let claims = match identity {
            Identity::Token { claims, .. } => Some(claims),
            Identity::Certificate { .. } => None,
            _ => return None,
        };
        let paths = Vec::from_iter(self.claims_of(&identity.principal()?.issuer));
        if paths.contains(&"groups") && claims.is_some_and(claims::lacks_groups) {
            return Some(
                "the issuer has left the groups out of the token, because there are too many; in Entra, send only the \
                 groups that are assigned to the application, or grant by app roles"
                    .to_owned(),
            );
        }
        has_no_rights.then(|| match paths.as_slice() {
            [] => "no grant in auth.grants applies".to_owned(),
            paths => format!(
                "no grant in auth.grants applies; they look at the claims {}",
                paths.join(", ")
            ),
        })
    }
}

#[cfg(test)]
mod tests;
