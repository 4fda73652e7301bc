//! The log of one Raft group, as its callers use it.
//!
//! Every operation changes the group's `View` at once and queues the same change for the writer.
//! Both happen under the group's lock, so the order on disk is the order that readers see.

use std::io;
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::compression;
use crate::entry::{Entry, GroupId, PreparedEntry};
use crate::error::WalFault;
use crate::queue::{Done, Op, Queued, lock};
use crate::reader::{Form, Wanted, read_payloads};
use crate::record::RECORD_HEADER_BYTES;
use crate::view::{Group, View, check_payload};
use crate::wal::Shared;

/// Maximum attempts of a read. An attempt fails if an entry is truncated or purged before it was
/// read from disk.
const READ_ATTEMPTS: usize = 16;

/// A handle to the log of one group. Cheap to clone; all clones refer to the same log.
///
/// Operations that take a [`Done`] do not wait for the disk. Readers see the change when the call
/// returns. The callbacks are called in the order of the calls.
#[derive(Clone, Debug)]
pub struct GroupLog {
    shared: Arc<Shared>,
    group: Arc<Group>,
}

impl GroupLog {
    pub(crate) fn new(shared: Arc<Shared>, group: Arc<Group>) -> GroupLog {
        GroupLog { shared, group }
    }

    /// Returns the id of the group.
    pub fn id(&self) -> GroupId {
        self.group.id
    }

    /// Appends entries; they are readable when this returns.
    ///
    /// Indexes must be consecutive and follow the last entry, or the purge mark if there is no
    /// entry; an empty log that was never purged may begin anywhere. Otherwise nothing is appended
    /// and `done` gets [`WalFault::NotConsecutive`]. All entries become durable together, unless
    /// they exceed the size of a batch. In that case, a crash may leave only the first ones, as
    /// after a shorter append.
    pub fn append(&self, entries: Vec<Entry>, done: Done) {
        self.append_prepared(entries.into_iter().map(PreparedEntry::from).collect(), done);
    }

    /// Compresses an entry on the calling thread, without taking a lock. Leaves it uncompressed if
    /// that would save little.
    pub fn compress(&self, entry: Entry) -> PreparedEntry {
        let compressed = compression::compress(&entry.payload);
        PreparedEntry { entry, compressed }
    }

    /// Appends entries that may be compressed, with the same rules as [`GroupLog::append`]. Reads
    /// always return the original payloads.
    pub fn append_prepared(&self, entries: Vec<PreparedEntry>, done: Done) {
        let mut view = self.group.view();
        if let Err(fault) = view.check_append(self.group.id, &entries) {
            return self.queue(view, Op::Reject(fault), None, done);
        }
        let Some(last) = entries.last().map(|it| it.entry.index) else {
            return self.queue(view, Op::Nothing, None, done);
        };
        for PreparedEntry { entry, .. } in &entries {
            view.push(entry);
        }
        let mut parts = split(entries, self.shared.batch_bytes);
        let rest = parts.pop().expect("there is at least one entry");
        for part in parts {
            let reaches = part.last().map(|it| it.entry.index);
            let queued = self.queued(&view, Op::Append(part), reaches, None);
            // If the log is closed, the callback of the last part gets the error.
            let _ = self.shared.queue.push(queued);
        }
        self.queue(view, Op::Append(rest), Some(last), done);
    }

    /// Saves the vote. Visible to [`GroupLog::vote`] when this returns.
    pub fn save_vote(&self, vote: Bytes, done: Done) {
        let mut view = self.group.view();
        let op = match self.check_payload(&vote) {
            Ok(()) => {
                view.vote = Some(vote.clone());
                Op::Vote(vote)
            }
            Err(fault) => Op::Reject(fault),
        };
        self.queue(view, op, None, done);
    }

    /// Returns the latest vote.
    pub fn vote(&self) -> Option<Bytes> {
        self.group.view().vote.clone()
    }

    /// Saves the committed log id. It is written with the next batch and causes no sync of its own,
    /// so after a crash an older one may be found.
    pub fn save_committed(&self, committed: Bytes) {
        let mut view = self.group.view();
        view.committed = Some(committed.clone());
        self.shared.queue.set_committed(self.group.id, committed);
    }

    /// Returns the latest committed log id.
    pub fn committed(&self) -> Option<Bytes> {
        self.group.view().committed.clone()
    }

    /// Removes the entries after `index`, or all entries if it is `None`.
    pub fn truncate_after(&self, index: Option<u64>, done: Done) {
        let mut view = self.group.view();
        let reaches = view.truncate_after(index);
        self.queue(view, Op::TruncateAfter(index), reaches, done);
    }

    /// Removes the entries up to and including `upto_index` for good. `upto` is the log id of that
    /// entry, which [`GroupLog::purged`] returns. The index may lie beyond the last entry. Does
    /// nothing if the log was already purged up to there.
    pub fn purge(&self, upto_index: u64, upto: Bytes, done: Done) {
        let mut view = self.group.view();
        if let Err(fault) = self.check_payload(&upto) {
            return self.queue(view, Op::Reject(fault), None, done);
        }
        if view
            .purged
            .as_ref()
            .is_some_and(|(index, _)| *index >= upto_index)
        {
            return self.queue(view, Op::Nothing, None, done);
        }
        view.purge(upto_index, upto.clone());
        self.queue(
            view,
            Op::Purge {
                upto: upto_index,
                id: upto,
            },
            Some(upto_index),
            done,
        );
    }

    /// Returns the index and log id of the last purged entry.
    pub fn purged(&self) -> Option<(u64, Bytes)> {
        self.group.view().purged.clone()
    }

    /// Saves the note of the group, in place of an earlier one: opaque bytes that survive the
    /// destruction of the group. Visible to [`GroupLog::note`] when this returns.
    pub fn save_note(&self, note: Bytes, done: Done) {
        let mut view = self.group.view();
        let op = match self.check_payload(&note) {
            Ok(()) => {
                view.note = Some(note.clone());
                Op::Note(note)
            }
            Err(fault) => Op::Reject(fault),
        };
        self.queue(view, op, None, done);
    }

    /// Returns the latest note.
    pub fn note(&self) -> Option<Bytes> {
        self.group.view().note.clone()
    }

    /// Removes everything about the group except its vote and its note. After a crash, either all
    /// of that is removed or nothing. Handles stay usable: the group begins anew, with the old vote
    /// and note.
    pub fn destroy(&self, done: Done) {
        let mut view = self.group.view();
        view.destroy();
        let op = Op::Destroy {
            vote: view.vote.clone(),
            note: view.note.clone(),
        };
        self.queue(view, op, None, done);
    }

    /// Destroys the group like [`GroupLog::destroy`], and replaces its note in the same step.
    pub fn destroy_noting(&self, note: Bytes, done: Done) {
        let mut view = self.group.view();
        if let Err(fault) = self.check_payload(&note) {
            return self.queue(view, Op::Reject(fault), None, done);
        }
        view.destroy();
        view.note = Some(note.clone());
        let op = Op::Destroy {
            vote: view.vote.clone(),
            note: Some(note),
        };
        self.queue(view, op, None, done);
    }

    /// Returns the index of the first entry, if there is any.
    pub fn first_index(&self) -> Option<u64> {
        self.group.view().first()
    }

    /// Returns the term and index of the last entry, if there is any.
    pub fn last(&self) -> Option<(u64, u64)> {
        self.group.view().last_id()
    }

    /// Returns the highest index up to which all entries are durable on this node, or durably
    /// purged.
    pub fn durable_index(&self) -> Option<u64> {
        self.group.view().durable
    }

    /// Returns the uncompressed size of all entries that are durable and not purged.
    pub fn bytes(&self) -> u64 {
        self.bytes_from(0)
    }

    /// Like [`GroupLog::bytes`], but only counts the entries from `index` on.
    pub fn bytes_from(&self, index: u64) -> u64 {
        lock(&self.shared.index).bytes_of(self.group.id, index)
    }

    /// Returns for how long the node's log has completed nothing although operations are waiting.
    /// The time is measured from the first call that finds them waiting, so call this regularly.
    /// All callers must take `now` from the same clock. The time since
    /// [`crate::Wal::report_full_disk`] counts, too.
    pub fn stalled_for(&self, now: Instant) -> Duration {
        let stalled = lock(&self.shared.stall).look(self.shared.queue.progress(), now);
        stalled.max(self.shared.room.reported_for().unwrap_or_default())
    }

    /// Returns whether the log is waiting for free space, or a full disk was reported.
    pub fn lacks_room(&self) -> bool {
        self.shared.room.lacking_for().is_some()
    }

    /// Returns the directory of the log if its disk has been full for at least `time`.
    pub fn full_for(&self, time: Duration) -> Option<&Path> {
        let room = &self.shared.room;
        let is_full = room.lacking_for().is_some_and(|lacking| lacking >= time);
        is_full.then(|| room.dir())
    }

    /// Sets whether the log of the node counts as stalled. Returns whether this is a change. The
    /// flag is shared by all groups, so that only one of them reports it.
    pub fn note_stalled(&self, stalled: bool) -> bool {
        self.shared.is_stalled.swap(stalled, Ordering::AcqRel) != stalled
    }

    /// Returns the entries of `range` that exist, in order and without gaps. They are read from
    /// memory or from disk.
    ///
    /// # Errors
    /// - [`io::ErrorKind::InvalidData`] if a record on disk is corrupted
    /// - [`io::ErrorKind::Interrupted`] if entries were truncated or purged during every attempt
    /// - any error of the disk
    pub fn read(&self, range: impl RangeBounds<u64>) -> io::Result<Vec<Entry>> {
        self.read_first(range, u64::MAX)
    }

    /// Returns the first entries of `range`, limited to `bytes_max` uncompressed bytes in total but
    /// at least one entry.
    ///
    /// # Errors
    /// As [`GroupLog::read`].
    pub fn read_first(
        &self,
        range: impl RangeBounds<u64>,
        bytes_max: u64,
    ) -> io::Result<Vec<Entry>> {
        for _ in 0..READ_ATTEMPTS {
            let found = self.group.view().find(&range);
            if let Some(entries) = self.fill(found, bytes_max)? {
                return Ok(entries);
            }
        }
        Err(io::Error::new(
            io::ErrorKind::Interrupted,
            "entries were truncated or purged while they were read",
        ))
    }

    /// Reads the missing payloads from disk, limited to `bytes_max` bytes for all entries. Returns
    /// `None` if an entry was truncated or purged after it was found.
    fn fill(
        &self,
        mut found: Vec<(u64, u64, Option<Bytes>)>,
        bytes_max: u64,
    ) -> io::Result<Option<Vec<Entry>>> {
        let group = self.group.id;
        let mut wanted = vec![];
        // Locked only if a payload is not in memory.
        let mut index = None;
        let (mut bytes, mut fitting) = (0, 0);
        for (at, term, payload) in &found {
            let missing = match payload {
                Some(payload) => {
                    bytes += payload.len() as u64;
                    None
                }
                None => {
                    let index = index.get_or_insert_with(|| lock(&self.shared.index));
                    match index.locate(group, *at) {
                        Some((location, segment)) if location.term == *term => {
                            bytes += location.uncompressed_bytes();
                            Some(Wanted {
                                group,
                                index: *at,
                                location,
                                segment,
                            })
                        }
                        _ => return Ok(None),
                    }
                }
            };
            if bytes > bytes_max && fitting > 0 {
                break;
            }
            wanted.extend(missing);
            fitting += 1;
        }
        drop(index);
        found.truncate(fitting);
        let mut read = read_payloads(&wanted, Form::Uncompressed)
            .inspect_err(|fault| self.shared.report_damage(fault))
            .map_err(io::Error::from)?
            .into_iter();
        let entries = found.into_iter().map(|(index, term, payload)| {
            let payload = payload
                .or_else(|| read.next())
                .expect("one was read for each that was missing");
            Entry {
                term,
                index,
                payload,
            }
        });
        Ok(Some(entries.collect()))
    }

    fn check_payload(&self, payload: &Bytes) -> Result<(), WalFault> {
        check_payload(self.group.id, payload)
    }

    fn queued(&self, view: &View, op: Op, reaches: Option<u64>, done: Option<Done>) -> Queued {
        Queued {
            group: self.group.clone(),
            op,
            epoch: view.epoch,
            reaches,
            done,
        }
    }

    /// Queues an operation while the view is locked. If the log is closed, calls `done` after the
    /// view was unlocked.
    fn queue(&self, view: MutexGuard<'_, View>, op: Op, reaches: Option<u64>, done: Done) {
        let pushed = self
            .shared
            .queue
            .push(self.queued(&view, op, reaches, Some(done)));
        drop(view);
        if let Err(queued) = pushed {
            queued.complete(Err(WalFault::Closed));
        }
    }
}

impl From<WalFault> for io::Error {
    fn from(fault: WalFault) -> io::Error {
        let kind = match &fault {
            WalFault::File(error) => error.source.kind(),
            WalFault::Damaged { .. } => io::ErrorKind::InvalidData,
            WalFault::NotConsecutive { .. } | WalFault::TooLarge { .. } => {
                io::ErrorKind::InvalidInput
            }
            WalFault::Closed | WalFault::Panicked => io::ErrorKind::BrokenPipe,
        };
        io::Error::new(kind, fault)
    }
}

/// Splits entries into parts of about `bytes_max` bytes, so that the size of a batch is limited.
fn split(entries: Vec<PreparedEntry>, bytes_max: u64) -> Vec<Vec<PreparedEntry>> {
    let mut parts = vec![vec![]];
    let mut bytes = 0;
    for prepared in entries {
        if bytes >= bytes_max {
            parts.push(vec![]);
            bytes = 0;
        }
        bytes += (RECORD_HEADER_BYTES + prepared.entry.payload.len()) as u64;
        parts.last_mut().expect("begins with one").push(prepared);
    }
    parts
}
