//! Explains why a work item waits although the workers that accept it have not used all their slots.

use std::time::Duration;

use longhaul_dispatch::Blocked;
use longhaul_http_types::{Concern, Phrase, Reason, ReasonKind, phrase};
use longhaul_limiter::{Hold, Need};
use longhaul_proto::admin::v1::{MissedWork, WaitingWork, WorkerStream};
use longhaul_types::WorkKind;
use longhaul_work_reports::streams;

use super::{Facts, format, reason};

/// A wait beside a free slot is usual up to this time, because the numbers are collected one after the other.
const BRIEF_WAIT: Duration = Duration::from_secs(5);

/// Number of failed deliveries from which an item may be a suspect, of which a worker gets only a few. The leader reports most such cases,
/// but not if the worker has suspects of other nodes.
const SUSPECT_FAILED_DELIVERIES: u32 = 2;

/// A queued work item, and the workers that accept it.
pub(super) struct Wait<'a> {
    /// The beginning of each sentence, such as `Activity Charge has waited 3 min`.
    pub(super) waited: Phrase,
    pub(super) time: Duration,
    pub(super) kind: WorkKind,
    pub(super) name: &'a str,
    pub(super) version: Option<&'a str>,
    pub(super) failed_deliveries: u32,
    pub(super) hold: Option<&'a Hold>,
    pub(super) takers: Vec<&'a WorkerStream>,
}

/// The reason why a worker gets no work at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Obstacle {
    Blocked(Blocked),
    /// It may take the work, but does not read its stream.
    Unread,
}

impl Facts<'_> {
    /// Returns the reason for a wait that no limit, pause or lack of slots explains.
    pub(super) fn beside_free_slots(&self, wait: &Wait<'_>) -> Reason {
        let (mut ready, mut held) = (Vec::new(), Vec::new());
        for worker in wait.takers.iter().filter(|it| room(it, wait.kind) > 0) {
            match self.obstacle(wait, worker) {
                Some(obstacle) => held.push((obstacle, *worker)),
                None => ready.push(*worker),
            }
        }
        if ready.is_empty() {
            return match held.into_iter().min_by_key(|(obstacle, _)| *obstacle) {
                Some((obstacle, worker)) => obstacle.reason(wait, worker),
                None => without_threads(wait),
            };
        }
        // The numbers of the limiter may be older than the item.
        let (kind, location) = match wait.hold {
            Some(hold) => (
                ReasonKind::Limited,
                Phrase::from("for a permit of task queue ") + Phrase::name(&hold.account.queue),
            ),
            None => (ReasonKind::Queued, "in the queue".into()),
        };
        let waited = phrase!("{waited} {location}", waited = &wait.waited, location);
        if self.inspection.is_sealed {
            return reason(kind, waited + ".");
        }
        if wait.time <= BRIEF_WAIT {
            return reason(kind, waited + "; a worker has a free slot for it.");
        }
        if self.queues.work.missed.iter().any(|it| wait.is_missed(it)) {
            let text =
                waited + ", although an idle worker accepts it. Offering it again has not helped.";
            let advice = "restart that worker, which `longhaul cluster health` names, and please report this as a bug";
            return attention(reason(kind, text).with_advice(advice));
        }
        let explained = self.behind_other_work(wait, &waited, &ready);
        if let Some(explained) = explained.or_else(|| self.among_ordered_starts(wait, &waited)) {
            return explained;
        }
        let text =
            waited + ", although a worker that accepts it has a free slot. The cause is unknown.";
        let advice = "if this persists, `longhaul cluster health` shows whether the nodes reach each other and the worker";
        attention(reason(kind, text).with_advice(advice))
    }

    /// Combines the reports of the worker's node, of the item's leader, and of other leaders.
    fn obstacle(&self, wait: &Wait<'_>, worker: &WorkerStream) -> Option<Obstacle> {
        let address = (worker.node, worker.number);
        let capacity = streams::capacity(self.queues.work, worker, wait.kind);
        let at_leader = self.inspection.blocked.iter().find(|it| {
            (it.stream.node.0, it.stream.stream) == address
                && (it.kind, &*it.name, it.version.as_deref())
                    == (wait.kind, wait.name, wait.version)
        });
        let blocked = capacity.check_connection().err();
        match blocked.or(at_leader.map(|it| it.reason)) {
            // A worker that does not read its stream loses its turns, and so is stalled, too.
            None | Some(Blocked::Stalled) if worker.unread_ms.is_some() => Some(Obstacle::Unread),
            blocked => blocked.map(Obstacle::Blocked),
        }
    }

    /// Returns the possible reasons if the item is a start of a tenant whose instance limit has room.
    fn among_ordered_starts(&self, wait: &Wait<'_>, waited: &Phrase) -> Option<Reason> {
        let Hold { account, .. } = wait.hold.filter(|it| it.need == Need::Start)?;
        let definition = &self.queues.queues.get(&account.queue)?.definition;
        let limit = definition.limits_of(&account.tenant).instances?;
        let stats = self.tenants.get(account)?;
        if stats.waiting <= 1 || stats.instances >= u64::from(limit) {
            return None;
        }
        let text = phrase!(
            "{waited}, although tenant {tenant} has a free slot. Its instances start oldest first.",
            waited,
            tenant = Phrase::name(&account.tenant)
        );
        let advice = "check the tenant's oldest pending instance; if this is the oldest, it may be in a backlog on disk, which the server loads faster with a higher memory.waiting";
        Some(attention(
            reason(ReasonKind::Limited, text).with_advice(advice),
        ))
    }

    /// Returns a reason if work is handed out, and the free slots are only those between two items. `waited` begins the sentence.
    fn behind_other_work(
        &self,
        wait: &Wait<'_>,
        waited: &Phrase,
        ready: &[&WorkerStream],
    ) -> Option<Reason> {
        let stats = wait
            .hold
            .and_then(|it| self.queues.stats(&it.account.queue));
        if let Some(stats) = stats.filter(|it| it.running > 0 || it.per_second > 0.0) {
            let waiting = format::count(stats.waiting, "item is waiting", "items are waiting");
            let text = phrase!(
                "{waited}, which dispatches its work in order. {waiting}.",
                waited,
                waiting
            );
            return Some(reason(ReasonKind::Limited, text));
        }
        if wait.failed_deliveries >= SUSPECT_FAILED_DELIVERIES
            && ready.iter().all(|it| used(it, wait.kind) > 0)
        {
            return Some(isolated(waited, wait.failed_deliveries));
        }
        let is_for_them = |row: &&WaitingWork| {
            let accepts = |it: &&WorkerStream| {
                streams::accepts(it, wait.kind, &row.name, row.version.as_deref())
            };
            row.kind == wait.kind as u32 && ready.iter().any(accepts)
        };
        let rows = self.queues.work.waiting.iter().filter(is_for_them);
        let queued: u64 = rows.map(|row| row.queued).sum();
        let sum = |of: fn(&WorkerStream, WorkKind) -> u32, workers: &[&WorkerStream]| {
            workers
                .iter()
                .map(|it| u64::from(of(it, wait.kind)))
                .sum::<u64>()
        };
        (queued > sum(room, ready) && sum(used, ready) > 0).then(|| {
            let text = phrase!(
                "{waited}: {queued} items are waiting for the same workers, which take them in order.",
                waited,
                queued
            );
            reason(ReasonKind::WorkersBusy, text).with_advice("if that is too slow, add workers")
        })
    }
}

impl Wait<'_> {
    fn is_missed(&self, missed: &MissedWork) -> bool {
        missed.persists
            && (missed.kind, &*missed.name, missed.version.as_deref())
                == (self.kind as u32, self.name, self.version)
    }
}

impl Obstacle {
    fn reason(self, wait: &Wait<'_>, worker: &WorkerStream) -> Reason {
        let (severity, problem, advice) = match self {
            Self::Unread => (
                Concern::Attention,
                "is not reading its stream",
                "if the worker process is stuck, kill it, or start another worker",
            ),
            Self::Blocked(Blocked::CredentialExpired) => (
                Concern::Attention,
                "its credential has expired, so it gets no new work",
                "start a worker with a valid credential",
            ),
            Self::Blocked(Blocked::Unresponsive) => (
                Concern::Attention,
                "is not responding to pings, and gets no work until it does",
                "if the worker process is frozen, kill it, or start another worker",
            ),
            Self::Blocked(Blocked::MemoryLimit) => (
                Concern::Attention,
                "the work that workers already hold has used up the server's memory for waiting work",
                "raise memory.waiting or memory.limit, or lower the workers' concurrency limit",
            ),
            Self::Blocked(Blocked::Stalled) => (
                Concern::Ok,
                "was too slow with a turn, and gets no work until it responds, for at most 40 s",
                "if this repeats, find out why the worker takes so long to process a turn",
            ),
            Self::Blocked(Blocked::RecentlyAbandoned) => (
                Concern::Ok,
                "has just abandoned it",
                "if this repeats, check the worker logs",
            ),
            Self::Blocked(Blocked::MissingExtension) => (
                Concern::Ok,
                "has not enabled the SDK feature that it needs (scheduled tasks or large payloads), so it waits for a worker that has",
                "enable that feature on all workers, or add workers that have it",
            ),
            Self::Blocked(Blocked::IncompatibleHistory) => (
                Concern::Ok,
                "cannot replay its history, so it waits for a worker of the framework that started it",
                "if that is too slow, add workers of that framework",
            ),
            Self::Blocked(Blocked::Draining) => {
                (Concern::Ok, "is shutting down", "start another worker")
            }
            Self::Blocked(Blocked::FilterMismatch) => (
                Concern::Attention,
                "does not accept it",
                "add it to the work item filters of a connected worker",
            ),
            Self::Blocked(Blocked::CrashIsolation) => {
                return isolated(&wait.waited, wait.failed_deliveries);
            }
            Self::Blocked(Blocked::NoFreeThread | Blocked::NoFreeSlot) => {
                return without_threads(wait);
            }
        };
        let text = phrase!(
            "{waited} for a worker: {worker} has a free slot for it, but {problem}.",
            waited = &wait.waited,
            worker = Phrase::name(streams::label(worker)),
            problem
        );
        Reason {
            severity,
            ..reason(ReasonKind::WorkersBusy, text).with_advice(advice)
        }
    }
}

fn isolated(waited: &Phrase, failed_deliveries: u32) -> Reason {
    let text = phrase!(
        "{waited}. It has come back {failed_deliveries} times, and a worker gets only a few items at a time that were repeatedly lost.",
        waited,
        failed_deliveries
    );
    reason(ReasonKind::Retrying, text)
        .with_advice("check the worker logs; an additional worker would take it now")
}

fn without_threads(wait: &Wait<'_>) -> Reason {
    let slots = wait
        .takers
        .iter()
        .filter_map(|it| it.slots.get(wait.kind as usize));
    let items = wait.takers.iter().map(|it| u64::from(used(it, wait.kind)));
    let is_closed = |it: &&WorkerStream| it.windows.get(wait.kind as usize) == Some(&0);
    let text = if wait.takers.iter().all(is_closed) {
        phrase!(
            "{waited} for a worker: those that accept it are running activities on all their threads.",
            waited = &wait.waited
        )
    } else {
        phrase!(
            "{waited} for a worker: those that accept it have as many items as they have threads for, {items} of the {slots} that they ask for.",
            waited = &wait.waited,
            items = items.sum::<u64>(),
            slots = slots.copied().map(u64::from).sum::<u64>()
        )
    };
    let advice = "threads are counted again after a reconnection or a leader change; if this persists, add workers, or give Python workers more threads with maximum_thread_pool_workers";
    reason(ReasonKind::WorkersBusy, text).with_advice(advice)
}

fn attention(reason: Reason) -> Reason {
    Reason {
        severity: Concern::Attention,
        ..reason
    }
}

fn used(worker: &WorkerStream, kind: WorkKind) -> u32 {
    worker.used.get(kind as usize).copied().unwrap_or(0)
}

/// Returns the number of further items that a worker may have.
fn room(worker: &WorkerStream, kind: WorkKind) -> u32 {
    let most = worker.windows.get(kind as usize);
    let most = most.or(worker.slots.get(kind as usize));
    most.map_or(0, |most| most.saturating_sub(used(worker, kind)))
}
