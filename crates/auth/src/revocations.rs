//! Credentials that have ended before their time: people and pods that are locked out, and sessions that were signed out.
//!
//! Sessions and access tokens are stored nowhere, so the cluster remembers their end instead, until they would have expired.

use std::collections::{BTreeMap, BTreeSet};

use crate::lifetime::SESSION_SECONDS;
use crate::{Identity, KeyId};

/// Maximum number of principals that are locked out, and of the other remembered ones.
pub const REVOCATIONS_MAX: usize = 10_000;

/// Signed-out sessions that are remembered for one principal. Beyond this, its older sessions end too.
const SESSIONS_MAX: usize = 16;

/// The holder of credentials.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Principal {
    /// Name of an issuer in the configuration, `certificates`, or empty for a key.
    pub issuer: String,
    /// The subject, the name of a person or pod, or the id of a key.
    pub subject: String,
}

impl Principal {
    pub(crate) fn of_key(id: &KeyId) -> Self {
        Self {
            issuer: String::new(),
            subject: id.to_string(),
        }
    }
}

/// The ended credentials of one principal. Times are in seconds since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Revocation {
    /// Since when none of its credentials is accepted.
    pub locked_out_at: Option<u64>,
    /// Sessions and access tokens that were issued before this time have ended.
    pub issued_before: u64,
    /// Sessions that were signed out, by the time at which they were issued.
    pub sessions: BTreeSet<u64>,
}

/// A change of the revocations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revoke {
    /// Whose credentials change.
    pub principal: Principal,
    /// The time of the change, in seconds since 1970.
    pub at: u64,
    /// How they change.
    pub kind: RevokeKind,
}

/// The ways in which credentials of a principal end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RevokeKind {
    /// Rejects all of them.
    LockOut,
    /// Accepts new ones again. Sessions and access tokens from before stay ended.
    LetIn,
    /// Ends the session that was issued at this time.
    SignOut(u64),
}

/// Error: [`REVOCATIONS_MAX`] is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RevocationsFull;

/// The revocations of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Revocations(pub BTreeMap<Principal, Revocation>);

impl Revocations {
    /// Applies a change, and forgets revocations whose credentials have expired.
    ///
    /// # Errors
    /// There is no room for another principal.
    pub fn apply(
        &mut self,
        Revoke {
            principal,
            at,
            kind,
        }: Revoke,
    ) -> Result<(), RevocationsFull> {
        self.0.retain(|_, it| {
            let newest = it
                .sessions
                .last()
                .map_or(it.issued_before, |last| it.issued_before.max(*last));
            it.locked_out_at.is_some() || newest.saturating_add(SESSION_SECONDS) > at
        });
        if !self.0.contains_key(&principal) {
            // Counted apart, so that people who sign out cannot prevent a lock-out.
            let alike = self
                .0
                .values()
                .filter(|it| it.locked_out_at.is_some() == (kind == RevokeKind::LockOut));
            if kind == RevokeKind::LetIn {
                return Ok(());
            } else if alike.count() >= REVOCATIONS_MAX {
                return Err(RevocationsFull);
            }
        }
        let revocation = self.0.entry(principal).or_default();
        match kind {
            RevokeKind::LockOut => drop(revocation.locked_out_at.get_or_insert(at)),
            RevokeKind::LetIn => {
                if revocation.locked_out_at.take().is_some() {
                    revocation.end_up_to(at);
                }
            }
            RevokeKind::SignOut(issued) => {
                revocation.sessions.insert(issued);
                if revocation.sessions.len() > SESSIONS_MAX
                    && let Some(oldest) = revocation.sessions.pop_first()
                {
                    revocation.end_up_to(oldest);
                }
            }
        }
        Ok(())
    }

    /// Returns the revocations of an identity: by its subject, and by its name.
    pub(crate) fn of<'a>(
        &'a self,
        identity: &Identity,
    ) -> impl Iterator<Item = &'a Revocation> + use<'a> {
        let principal = identity.principal().filter(|_| !self.0.is_empty());
        let by_name = principal.as_ref().zip(identity.name());
        let by_name = by_name.map(|(principal, name)| Principal {
            issuer: principal.issuer.clone(),
            subject: name.to_owned(),
        });
        [principal, by_name]
            .into_iter()
            .filter_map(|principal| self.0.get(&principal?))
    }
}

impl Revocation {
    fn end_up_to(&mut self, issued: u64) {
        self.issued_before = self.issued_before.max(issued.saturating_add(1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(subject: usize, at: u64, kind: RevokeKind) -> Revoke {
        let principal = Principal {
            issuer: "corp".to_owned(),
            subject: subject.to_string(),
        };
        Revoke {
            principal,
            at,
            kind,
        }
    }

    #[test]
    fn one_principal_takes_bounded_room_and_is_forgotten_after_its_sessions() {
        let mut revocations = Revocations::default();
        revocations
            .apply(change(0, 0, RevokeKind::LockOut))
            .expect("room");
        for issued in 0..100 {
            revocations
                .apply(change(1, issued, RevokeKind::SignOut(issued)))
                .expect("room");
        }
        let kept = revocations.0.values().last().expect("remembered");
        assert_eq!(
            (kept.issued_before, kept.sessions.len()),
            (84, SESSIONS_MAX)
        );
        revocations
            .apply(change(2, 99 + SESSION_SECONDS, RevokeKind::LetIn))
            .expect("room");
        assert_eq!(
            Vec::from_iter(revocations.0.keys().map(|it| &it.subject)),
            ["0"]
        );
    }

    #[test]
    fn sign_outs_cannot_prevent_a_lock_out() {
        let signed_out = |subject| {
            (
                change(subject, 0, RevokeKind::LetIn).principal,
                Revocation::default(),
            )
        };
        let mut revocations = Revocations((0..REVOCATIONS_MAX).map(signed_out).collect());
        assert_eq!(
            revocations.apply(change(REVOCATIONS_MAX, 1, RevokeKind::SignOut(1))),
            Err(RevocationsFull)
        );
        assert_eq!(
            revocations.apply(change(REVOCATIONS_MAX, 1, RevokeKind::LockOut)),
            Ok(())
        );
    }
}
