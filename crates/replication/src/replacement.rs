//! Replaces the damaged state of a replica with that of another one, while the replica keeps its log and its vote.
//!
//! openraft installs only snapshots that are ahead of what a replica knows to be committed, and only through a machine that still
//! works. So the state is replaced while the replica is stopped. It then starts as after a crash, and applies its log from the
//! position of the new state, which may be before or after that of the old one.

use std::io;

use longhaul_wal::{Done, GroupLog, WalFault};

use crate::{
    codec,
    log_store::durable,
    machine::{Applied, StagedState},
    types::{Position, SnapshotMeta, Vote},
};

/// The complete state of another replica, which is not in use yet. Dropping it deletes it.
#[derive(Debug)]
pub struct Replacement {
    /// The vote of that replica.
    vote: Vote,
    meta: SnapshotMeta,
    state: StagedState,
}

impl Replacement {
    pub(crate) fn new(vote: Vote, meta: SnapshotMeta, state: StagedState) -> Self {
        Self { vote, meta, state }
    }

    /// Prepares the log of the stopped replica to continue from this state, and returns the state for its installation. The log
    /// loses only entries that can never be committed, so it still fits the old state if the installation fails.
    ///
    /// # Errors
    /// The log has failed, or was purged beyond this state.
    pub async fn prepare(self, log: &GroupLog) -> io::Result<(Applied, StagedState)> {
        let Self { vote, meta, state } = self;
        let last = meta.last_log_id.map(Position::of);
        let last = last.ok_or_else(|| io::Error::other("the snapshot has no position"))?;
        if log.purged().is_some_and(|(index, _)| index > last.index) {
            return Err(io::Error::other("the log was purged beyond the snapshot"));
        }
        // A replica's term is never before that of its last entry.
        let own = log.vote().map(codec::decode_vote).transpose()?;
        if own.map_or(0, |it| it.leader_id().term) < last.term {
            write(|done| log.save_vote(codec::encode_vote(&vote), done)).await?;
        }
        while let Some(index) = contradiction(log, last)? {
            write(|done| log.truncate_after(index.checked_sub(1), done)).await?;
        }
        // The state must not be ahead of the durable part of a log that reaches further.
        write(|done| log.append(Vec::new(), done)).await?;
        let membership = &meta.last_membership;
        let applied = Applied {
            position: Some(last),
            membership: membership
                .log_id()
                .map(|_| codec::encode_membership(membership)),
        };
        Ok((applied, state))
    }
}

/// Returns the index of an entry that cannot be in one log with the committed entry at `committed`.
fn contradiction(log: &GroupLog, committed: Position) -> io::Result<Option<u64>> {
    if let Some(entry) = log.read(committed.index..=committed.index)?.first() {
        return Ok((entry.term != committed.term).then_some(entry.index));
    }
    let last = log.last();
    let later = last.filter(|(term, index)| *index < committed.index && *term > committed.term);
    Ok(later.map(|(_, index)| index))
}

/// Waits until an operation of the log is durable.
async fn write(operation: impl FnOnce(Done)) -> io::Result<()> {
    let (done, written) = durable();
    operation(done);
    Ok(written.await.unwrap_or(Err(WalFault::Closed))?)
}

#[cfg(test)]
mod tests {
    use longhaul_wal::{Entry, GroupId};

    use super::*;
    use crate::testing::LogDisk;
    use crate::types::{LogId, NodeId, StoredMembership};

    /// Prepares a log whose entries have these terms, and whose vote has the last of them, for a state that ends with entry 3 of
    /// term 2. Returns the last entry and the term of the vote.
    async fn check(terms: &[u64], purged: Option<u64>) -> io::Result<(Option<(u64, u64)>, u64)> {
        let disk = LogDisk::default();
        let log = disk.open(GroupId(1));
        let entries = (0..).zip(terms).map(|(index, &term)| Entry {
            term,
            index,
            payload: bytes::Bytes::from_static(b"entry"),
        });
        write(|done| log.append(entries.collect(), done)).await?;
        let own = Vote::new(terms[terms.len() - 1], NodeId(1));
        write(|done| log.save_vote(codec::encode_vote(&own), done)).await?;
        if let Some(index) = purged {
            let upto = codec::encode_log_id(&LogId::new_term_index(2, index));
            write(|done| log.purge(index, upto, done)).await?;
        }
        let meta = SnapshotMeta {
            last_log_id: Some(LogId::new_term_index(2, 3)),
            last_membership: StoredMembership::default(),
        };
        let state = StagedState(Box::new(()));
        let replacement = Replacement::new(Vote::new(9, NodeId(2)), meta, state);
        replacement.prepare(&log).await?;
        let vote = codec::decode_vote(log.vote().expect("stored"))?;
        Ok((log.last(), vote.leader_id().term))
    }

    #[tokio::test]
    async fn the_log_loses_only_what_contradicts_the_state() {
        for (terms, last, vote) in [
            (&[1, 2, 2, 2, 3][..], (3, 4), 3),
            (&[1, 2][..], (2, 1), 2),
            (&[1, 1][..], (1, 1), 9),
            (&[1, 1, 1, 1, 1][..], (1, 2), 9),
            (&[1, 3, 3, 3, 3][..], (1, 0), 3),
        ] {
            let found = check(terms, None).await.expect("prepared");
            assert_eq!(found, (Some(last), vote), "{terms:?}");
        }
    }

    #[tokio::test]
    async fn a_state_from_before_the_log_is_rejected() {
        let found = check(&[2; 6], Some(3)).await.expect("prepared");
        assert_eq!(found, (Some((2, 5)), 2));
        check(&[2; 6], Some(4)).await.expect_err("entry 4 is lost");
    }
}
