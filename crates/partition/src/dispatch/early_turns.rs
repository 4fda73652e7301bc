//! Turns that are handed out before the messages that they begin with are committed.
//!
//! ```text
//!   proposed ──► expected ──► claimed, answered ──► answer waits ─┐
//!       └─► committed: does the inbox begin with the messages? ───┴─► yes: the answer is proposed
//!                                                                     no:  it is dropped, and the turn offered again
//! ```
//!
//! Replaying an orchestrator has no effects, so that it may happen meanwhile. The answer has effects, and waits.

use foldhash::HashMap;
use longhaul_engine::InstanceKey;
use longhaul_engine::early::{Cause, Expected};
use longhaul_engine::instance::InboxMessage;
use tokio::sync::watch;

/// The early turns of a leader.
#[derive(Debug, Default)]
pub(super) struct EarlyTurns(HashMap<InstanceKey, EarlyTurn>);

/// A turn that begins with messages that are not committed yet.
#[derive(Debug)]
pub(super) struct EarlyTurn {
    /// Number of the proposed entry that has the messages.
    entry: u64,
    pub(super) messages: Vec<InboxMessage>,
    causes: Vec<Cause>,
    /// Exists while an answer waits.
    verdict: Option<watch::Sender<Verdict>>,
}

/// Whether the messages of an early turn were committed as the worker received them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Open,
    Committed,
    Void,
}

/// Waits until the messages of an early turn are committed.
#[derive(Clone, Debug)]
pub(crate) struct EarlyCommit(watch::Receiver<Verdict>);

/// The leader that handed out an early turn no longer leads, and it is unknown whether the messages are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LeaderGone;

impl EarlyCommit {
    /// Returns the outcome for a turn whose messages are known to differ from the committed ones.
    pub(super) fn void() -> Self {
        Self(watch::channel(Verdict::Void).1)
    }

    /// Returns whether the messages were committed as the worker received them, as soon as that is known.
    pub(crate) async fn committed_as_received(mut self) -> Result<bool, LeaderGone> {
        let verdict = self.0.wait_for(|verdict| *verdict != Verdict::Open).await;
        verdict
            .map(|verdict| *verdict == Verdict::Committed)
            .map_err(|_| LeaderGone)
    }
}

impl EarlyTurn {
    /// Ends the waiting of answers.
    pub(super) fn end(self, committed: bool) {
        if let Some(verdict) = self.verdict {
            verdict.send_replace(match committed {
                true => Verdict::Committed,
                false => Verdict::Void,
            });
        }
    }
}

impl EarlyTurns {
    /// Adds a message of an entry to the instance's early turn. Leaves it to a later turn if the early one has messages
    /// of another entry, and drops it if it repeats another one.
    pub(super) fn add(&mut self, entry: u64, expected: Expected<'_>) {
        let turn = self.0.entry(expected.key.clone());
        let turn = turn.or_insert_with(|| EarlyTurn {
            entry,
            messages: Vec::new(),
            causes: Vec::new(),
            verdict: None,
        });
        let repeats = expected
            .cause
            .is_some_and(|cause| turn.causes.contains(&cause));
        if turn.entry == entry && !repeats {
            turn.messages.push(expected.message);
            turn.causes.extend(expected.cause);
        }
    }

    pub(super) fn has(&self, key: &InstanceKey) -> bool {
        self.0.contains_key(key)
    }

    /// Returns the messages of the instance's early turn; none if it has no such turn.
    pub(super) fn messages(&self, key: &InstanceKey) -> &[InboxMessage] {
        // Most of the time there are no early turns.
        if self.0.is_empty() {
            return &[];
        }
        self.0.get(key).map_or(&[], |turn| &turn.messages)
    }

    /// Returns what an answer to the instance's turn has to wait for; `None` if the turn is not early.
    pub(super) fn commit_of(&mut self, key: &InstanceKey) -> Option<EarlyCommit> {
        let turn = self.0.get_mut(key)?;
        let verdict = turn
            .verdict
            .get_or_insert_with(|| watch::Sender::new(Verdict::Open));
        Some(EarlyCommit(verdict.subscribe()))
    }

    /// Removes the early turns with messages of this entry.
    pub(super) fn take(&mut self, entry: u64) -> Vec<(InstanceKey, EarlyTurn)> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let mut taken: Vec<(InstanceKey, EarlyTurn)> =
            self.0.extract_if(|_, turn| turn.entry == entry).collect();
        taken.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
        taken
    }
}
