//! The rule that decides whether a worker may take a work item, and if not, why.
//!
//! Claims, wake-ups and diagnostics all use it. It has four parts, because no caller knows everything:
//!
//! | part | depends on | known to |
//! |---|---|---|
//! | [`Work::check_profile`] | the worker's filters and capabilities | every node |
//! | [`Work::check_failed_deliveries`] | the items that the stream has abandoned or may have been killed by | the leader's node |
//! | [`check_leases`] | the stream's leases in the leader's memory | the leader, under its lock |
//! | [`Capacity::free_slots`] | the state of the connection, and its slots | the stream's node |
//!
//! None of them allocates. A stream that may take a [held](crate::holds) item also has to wait for its next trial.

use std::sync::Arc;

use crate::{Capabilities, Class, Extensions, Filters, StreamAddress, StreamState, WorkKind};

/// Number of leases that a stream gets for each kind of work even if memory is full, so that the node can drain.
const STREAM_LEASES_MIN: u32 = 16;

/// The reason why a worker may not take a work item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Blocked {
    /// Its credential has expired.
    CredentialExpired,
    /// It does not respond to pings.
    Unresponsive,
    /// The leader's memory is full of leases, and the worker has some of them.
    MemoryLimit,
    /// Another worker has taken over one of its turns, and it has not responded since.
    Stalled,
    /// The item was lost repeatedly, and the worker has as many such items as it may.
    CrashIsolation,
    /// The worker has abandoned the item, and its delay is not over.
    RecentlyAbandoned,
    /// The item needs an [extension](Extensions) that the worker lacks and another one has.
    MissingExtension,
    /// The worker cannot replay the item's history, and another one can.
    IncompatibleHistory,
    /// It is about to disconnect.
    Draining,
    /// It has free slots, but no thread to run another item.
    NoFreeThread,
    /// All its slots are in use.
    NoFreeSlot,
    /// Its filters exclude the item.
    FilterMismatch,
}

/// A stream to which a leader does not give certain work, although its filters accept it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockedWork {
    /// The kind of work.
    pub kind: WorkKind,
    /// Name of the orchestration, activity or entity.
    pub name: Arc<str>,
    /// Version.
    pub version: Option<Arc<str>>,
    /// The stream.
    pub stream: StreamAddress,
    /// The reason.
    pub reason: Blocked,
}

/// Returns whether any connected worker accepts a class, can replay its histories, and has the given extensions.
pub type HasWorker<'a> = &'a dyn Fn(&Class, Extensions) -> bool;

/// Work items that the same workers may take.
#[derive(Clone, Copy)]
pub(crate) struct Work<'a> {
    pub(crate) kind: WorkKind,
    pub(crate) class: &'a Class,
    /// Only called for a worker that is a poor fit, which gets the work if there is no better one.
    pub(crate) has_worker: HasWorker<'a>,
}

impl<'a> Work<'a> {
    /// Returns the work for a check that only the workers pass that fit it in every respect.
    pub(crate) fn for_best_fit(kind: WorkKind, class: &'a Class) -> Self {
        Self {
            kind,
            class,
            has_worker: &|_, _| true,
        }
    }

    /// Returns the work for a check that ignores extensions, and that workers pass only if they can replay its histories.
    pub(crate) fn for_native_fit(kind: WorkKind, class: &'a Class) -> Self {
        Self {
            kind,
            class,
            has_worker: &|_, needed| needed == Extensions::NONE,
        }
    }

    /// Returns the work for a check that assumes that no better worker is connected.
    pub(crate) fn for_any_fit(kind: WorkKind, class: &'a Class) -> Self {
        Self {
            kind,
            class,
            has_worker: &|_, _| false,
        }
    }

    /// Checks everything that does not need the partition's lock.
    pub(crate) fn check(self, stream: &StreamState) -> Result<(), Blocked> {
        stream.capacity(self.kind).free_slots()?;
        self.check_claim(stream)
    }

    /// Checks a stream that claims, and so has a free slot.
    pub(crate) fn check_claim(self, stream: &StreamState) -> Result<(), Blocked> {
        self.check_profile(stream.spec.filters.as_ref(), stream.spec.capabilities)?;
        self.check_failed_deliveries(stream)
    }

    /// Returns why a leader does not give the work to a stream whose filters accept it.
    pub(crate) fn rejection(
        self,
        stream: &StreamState,
        is_full_of_leases: impl FnOnce() -> bool,
    ) -> Option<Blocked> {
        let checked = self.check_claim(stream);
        let checked = checked.and_then(|()| check_leases(stream, self.kind, is_full_of_leases));
        checked.err().filter(|it| *it != Blocked::FilterMismatch)
    }

    /// Checks the properties with which a worker has opened its stream.
    pub(crate) fn check_profile(
        self,
        filters: Option<&Filters>,
        worker: Capabilities,
    ) -> Result<(), Blocked> {
        let Self { kind, class, .. } = self;
        if filters.is_some_and(|it| !it.admit(kind, class)) {
            return Err(Blocked::FilterMismatch);
        }
        if !class.is_spoken_by(worker) && (self.has_worker)(class, Extensions::NONE) {
            return Err(Blocked::IncompatibleHistory);
        }
        let needed = Extensions::needed_for(kind, class);
        if !worker.extensions.include(needed) && (self.has_worker)(class, needed) {
            return Err(Blocked::MissingExtension);
        }
        Ok(())
    }

    /// Checks what has happened to the items on this and other streams.
    pub(crate) fn check_failed_deliveries(self, stream: &StreamState) -> Result<(), Blocked> {
        if self.class.is_rejected_by(stream.id) {
            Err(Blocked::RecentlyAbandoned)
        } else if !stream.suspects.admit(self.kind, self.class.suspicion) {
            Err(Blocked::CrashIsolation)
        } else {
            Ok(())
        }
    }
}

/// Checks whether a leader gives a stream any more items of a kind.
pub(crate) fn check_leases(
    stream: &StreamState,
    kind: WorkKind,
    is_full_of_leases: impl FnOnce() -> bool,
) -> Result<(), Blocked> {
    if stream.is_stalled() {
        Err(Blocked::Stalled)
    } else if stream.leased()[kind as usize] >= STREAM_LEASES_MIN && is_full_of_leases() {
        Err(Blocked::MemoryLimit)
    } else {
        Ok(())
    }
}

/// The state of a stream's connection, and its use of the slots for one kind of work.
#[derive(Clone, Copy, Debug, Default)]
pub struct Capacity {
    /// Whether its worker is about to disconnect.
    pub is_draining: bool,
    /// Whether its worker's credential has expired.
    pub is_expired: bool,
    /// Whether its worker does not respond to pings.
    pub is_unresponsive: bool,
    /// See [`Blocked::Stalled`].
    pub is_stalled: bool,
    /// Number of leased items.
    pub used: u32,
    /// Number of items that it may have now.
    pub window: u32,
    /// Number of items that its worker has asked for.
    pub slots: u32,
}

impl Capacity {
    /// Checks whether the stream gets new items at all.
    ///
    /// # Errors
    /// The reason why it does not.
    pub fn check_connection(self) -> Result<(), Blocked> {
        if self.is_expired {
            Err(Blocked::CredentialExpired)
        } else if self.is_draining {
            Err(Blocked::Draining)
        } else if self.is_unresponsive {
            Err(Blocked::Unresponsive)
        } else if self.is_stalled {
            Err(Blocked::Stalled)
        } else {
            Ok(())
        }
    }

    /// Returns the number of further items that the stream may take, which is at least one.
    ///
    /// # Errors
    /// The reason why it may take none.
    pub fn free_slots(self) -> Result<u32, Blocked> {
        if self.used < self.window {
            self.check_connection().map(|()| self.window - self.used)
        } else if self.used < self.slots {
            Err(Blocked::NoFreeThread)
        } else {
            Err(Blocked::NoFreeSlot)
        }
    }
}

#[cfg(test)]
mod tests {
    use longhaul_engine::Dialect;

    use super::*;
    use crate::NameFilter;

    type Change = fn(&mut Capacity);

    fn class(name: &str, dialect: Option<Dialect>) -> Class {
        Class::new(name.into(), None, dialect)
    }

    #[test]
    fn a_poor_fit_is_blocked_only_while_a_better_one_is_connected() {
        let (turn, batch) = (WorkKind::Orchestration, WorkKind::Entity);
        let foreign = class("A", Some(Dialect::Framework));
        let (schedule, referring) = (class("Schedule", None), class("A", None).with_references());
        for (kind, class, reason) in [
            (turn, &foreign, Blocked::IncompatibleHistory),
            (batch, &schedule, Blocked::MissingExtension),
            (turn, &referring, Blocked::MissingExtension),
        ] {
            let check = |work: Work<'_>| work.check_profile(None, Capabilities::default());
            assert_eq!(check(Work::for_best_fit(kind, class)), Err(reason));
            assert_eq!(check(Work::for_any_fit(kind, class)), Ok(()));
        }
    }

    #[test]
    fn a_missing_extension_does_not_send_a_history_to_a_worker_that_cannot_replay_it() {
        let class = class("A", Some(Dialect::Framework)).with_references();
        let work = Work::for_native_fit(WorkKind::Orchestration, &class);
        let check = |computes_turns| {
            let worker = Capabilities {
                computes_turns,
                ..Capabilities::default()
            };
            work.check_profile(None, worker)
        };
        assert_eq!(check(false), Err(Blocked::IncompatibleHistory));
        assert_eq!(check(true), Ok(()));
    }

    #[test]
    fn filters_apply_even_without_another_worker() {
        let filters = Filters {
            activities: vec![NameFilter {
                name: "A".to_owned(),
                versions: Vec::new(),
            }],
            ..Filters::default()
        };
        for (name, expected) in [("A", Ok(())), ("B", Err(Blocked::FilterMismatch))] {
            let class = class(name, None);
            let work = Work::for_any_fit(WorkKind::Activity, &class);
            let checked = work.check_profile(Some(&filters), Capabilities::default());
            assert_eq!(checked, expected);
        }
    }

    #[test]
    fn a_stream_has_free_slots_unless_a_reason_applies() {
        let open = Capacity {
            used: 1,
            window: 4,
            slots: 10,
            ..Capacity::default()
        };
        assert_eq!(open.free_slots(), Ok(3));
        let changes: [(Change, Blocked); 6] = [
            (|it| it.used = 4, Blocked::NoFreeThread),
            (|it| it.used = 10, Blocked::NoFreeSlot),
            (|it| it.is_draining = true, Blocked::Draining),
            (|it| it.is_expired = true, Blocked::CredentialExpired),
            (|it| it.is_unresponsive = true, Blocked::Unresponsive),
            (|it| it.is_stalled = true, Blocked::Stalled),
        ];
        for (change, reason) in changes {
            let mut capacity = open;
            change(&mut capacity);
            assert_eq!(capacity.free_slots(), Err(reason));
        }
    }
}
