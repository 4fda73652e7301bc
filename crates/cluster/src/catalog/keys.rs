//! The keys with which programs and people sign in. Only their hashes are stored.

use std::collections::BTreeMap;

use longhaul_auth::{KeyId, KeyRecord, Predecessor, Revocations, Revoke, RevokeKind};
use longhaul_types::limits;

use super::{Command, Rejection};

/// The keys of the cluster, and the credentials that were ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keys {
    pub(crate) by_id: BTreeMap<KeyId, KeyRecord>,
    pub(crate) sessions_since: u64,
    pub(crate) revocations: Revocations,
    pub(crate) predecessors: Vec<Predecessor>,
}

impl Keys {
    pub(super) fn put(&mut self, key: KeyRecord) -> Result<(), Rejection> {
        if self.by_id.len() >= limits::KEYS_MAX && !self.by_id.contains_key(&key.id) {
            return Err(Rejection::KeysFull {
                name: key.name.into(),
            });
        }
        self.by_id.insert(key.id.clone(), key);
        Ok(())
    }

    pub(super) fn remove(&mut self, id: &KeyId) {
        self.by_id.remove(id);
    }

    pub(super) fn end_sessions(&mut self, since: u64) {
        self.sessions_since = self.sessions_since.max(since);
    }

    pub(super) fn add_predecessor(&mut self, predecessor: Predecessor) {
        self.predecessors
            .retain(|it| it.public_key != predecessor.public_key);
        self.predecessors.push(predecessor);
    }

    /// Returns the commands that give another cluster the same keys, and end the same access tokens there.
    pub(super) fn commands(&self) -> Vec<Command> {
        let mut commands = Vec::from_iter(self.by_id.values().cloned().map(Command::PutKey));
        for (principal, revocation) in &self.revocations.0 {
            let revoke = |kind, at| {
                let principal = principal.clone();
                Command::Revoke(Revoke {
                    principal,
                    at,
                    kind,
                })
            };
            match (
                revocation.locked_out_at,
                revocation.issued_before.checked_sub(1),
            ) {
                (Some(at), _) => commands.push(revoke(RevokeKind::LockOut, at)),
                (None, Some(at)) => commands
                    .extend([RevokeKind::LockOut, RevokeKind::LetIn].map(|kind| revoke(kind, at))),
                (None, None) => {}
            }
        }
        commands
            .extend((self.sessions_since > 0).then_some(Command::EndSessions(self.sessions_since)));
        commands.extend(
            self.predecessors
                .iter()
                .copied()
                .map(Command::AddPredecessor),
        );
        commands
    }

    /// Returns the clusters that this one was restored from, as far as their access tokens had not expired by then.
    #[must_use]
    pub fn predecessors(&self) -> &[Predecessor] {
        &self.predecessors
    }

    /// Returns all keys, by id.
    #[must_use]
    pub fn all(&self) -> &BTreeMap<KeyId, KeyRecord> {
        &self.by_id
    }

    /// Returns the time before which no session and no access token may have been issued, in seconds since 1970.
    #[must_use]
    pub fn sessions_since(&self) -> u64 {
        self.sessions_since
    }

    /// Returns the lock-outs and sign-outs.
    #[must_use]
    pub fn revocations(&self) -> &Revocations {
        &self.revocations
    }

    /// Returns whether there has never been a key or a revocation.
    pub(crate) fn is_unused(&self) -> bool {
        *self == Self::default()
    }
}
