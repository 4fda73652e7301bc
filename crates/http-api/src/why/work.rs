//! Explains the state of a work item from the workers that are connected.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_dispatch::{
    Filters, ItemLocation, ItemStatus, LeaseUncertainty, MismatchHold, StreamAddress,
};
use longhaul_http_types::{
    Concern, Heartbeat, Phrase, Reason, ReasonKind, WorkKind, WorkerRef, is_non_determinism_error,
    phrase,
};
use longhaul_limiter::{Hold, PRIORITY_TAG};
use longhaul_partition::Awaited;
use longhaul_proto::admin::v1::WorkerStream;
use longhaul_types::Timestamp;
use longhaul_work_reports::advice::version_advice;
use longhaul_work_reports::streams;

use super::free_slots::Wait;
use super::{Facts, format, non_determinism, reason};
use crate::render;

/// Advice for a work item that is rejected or parked.
pub(super) const CAME_BACK_ADVICE: &str = "check the worker logs: each one abandoned it or lost its connection; \
                                           deploy corrected code or the previous version, or terminate the instance";

/// Maximum number of the versions of workers that a reason names.
const VERSIONS_MAX: usize = 10;

/// The workers of a task hub that still accept work. Draining workers are left out, unless they only need a new credential.
pub(crate) struct WorkerPool<'a> {
    facts: &'a Facts<'a>,
    members: Vec<Member<'a>>,
}

struct Member<'a> {
    stream: &'a WorkerStream,
    filters: Option<Filters>,
}

/// Name and version of a work item.
type Class<'a> = (&'a str, Option<&'a str>);

impl<'a> WorkerPool<'a> {
    pub(crate) fn of(facts: &'a Facts<'a>) -> Self {
        let streams = facts
            .streams
            .iter()
            .filter(|it| !it.draining || it.credential_expired);
        let members = streams.map(|stream| Member {
            stream,
            filters: streams::filters(stream),
        });
        Self {
            facts,
            members: members.collect(),
        }
    }

    /// Explains the state of one work item.
    pub(super) fn explain(
        &self,
        kind: WorkKind,
        class: Class<'_>,
        item_status: &ItemStatus,
    ) -> Vec<Reason> {
        self.reasons(&Group::of(kind, class, item_status))
    }

    /// Explains the states of all awaited activities. Queued ones of the same name and version share one reason.
    pub(super) fn explain_all(&self, awaited: &[Awaited]) -> Vec<Reason> {
        let mut groups: BTreeMap<_, Group<'_>> = BTreeMap::new();
        for awaited in awaited {
            let Awaited::Activity {
                task_id,
                name,
                version,
                scheduled_at,
                standing: item_status,
            } = awaited
            else {
                continue;
            };
            let class = (&**name, version.as_deref());
            // An activity that the dispatcher does not know yet is about to be queued.
            let offered = ItemStatus {
                location: ItemLocation::Queued,
                since: *scheduled_at,
                is_taken_over: false,
                is_redelivered: false,
                failed_deliveries: 0,
                parked: false,
                overlong_bytes: None,
                mismatch: None,
                heartbeat: None,
                uncertainty: None,
                abandon_reason: None,
                hold: None,
                ignored_priority: None,
            };
            let mut group = Group::of(
                WorkKind::Activity,
                class,
                item_status.as_ref().unwrap_or(&offered),
            );
            group.task_id = Some(*task_id);
            // Leased and delayed ones have a reason of their own.
            let alone = !matches!(group.location, ItemLocation::Queued);
            let key = (
                alone.then_some(*task_id),
                group.mismatch.is_some(),
                class,
                group.hold.as_ref().map(|it| it.account.queue.clone()),
            );
            groups
                .entry(key)
                .and_modify(|known| known.join(&group))
                .or_insert(group);
        }
        groups.values().flat_map(|it| self.reasons(it)).collect()
    }

    fn reasons(&self, group: &Group<'_>) -> Vec<Reason> {
        match &group.mismatch {
            Some(hold) => self.held(group, hold),
            None => vec![self.reason(group)],
        }
    }

    /// Explains a hold. The workers' filters and slots are left out, but a pause is not, because it outlasts a rollback.
    fn held(&self, group: &Group<'_>, hold: &MismatchHold) -> Vec<Reason> {
        let subject = group.subject("been");
        let mut held = self.facts.held(&subject, group.class.0, hold);
        if let ItemLocation::Leased(Some(holder)) = &group.location {
            let worker = worker_ref(self.facts.streams, holder);
            let trial = phrase!(
                " Worker {id} is trying it now.",
                id = Phrase::name(&worker.id)
            );
            let text = held.text_parts.clone() + trial;
            held = Reason {
                worker: Some(worker),
                ..held.with_text(text)
            };
        }
        let blocked = "A rollback alone will not release it".into();
        let paused = self.facts.paused(&blocked, group.hold.as_ref());
        let reasons = [held].into_iter().chain(paused);
        reasons.map(|it| group.describe(it)).collect()
    }

    fn reason(&self, group: &Group<'_>) -> Reason {
        let reason = match &group.location {
            ItemLocation::Queued => self.queued(group),
            ItemLocation::Delayed(until) => self.came_back(group, *until),
            ItemLocation::Leased(holder) => self.at_worker(group, holder.as_ref()),
        };
        let mut text = reason.text_parts.clone();
        let reason = match group.abandon_reason.as_ref().map(Phrase::quote) {
            Some(explanation) => {
                text += phrase!(" A worker abandoned it: {explanation}", explanation);
                let advice = "deploy corrected code or the previous version, and the instance continues; or terminate it";
                let is_mismatch = group
                    .abandon_reason
                    .as_deref()
                    .is_some_and(is_non_determinism_error);
                let advice =
                    Phrase::from(advice) + is_mismatch.then_some(non_determinism::PREVENTION);
                Reason {
                    severity: Concern::Attention,
                    ..reason.with_advice(advice)
                }
            }
            None => reason,
        };
        if let Some(value) = group.ignored_priority.as_ref().map(Phrase::name) {
            text += phrase!(
                " Its tag {tag}={value} is ignored, because it is not 1 to 5.",
                tag = PRIORITY_TAG,
                value
            );
        }
        Reason {
            since: Some(render::time(group.since)),
            attempt: (group.failed_deliveries > 0).then_some(group.failed_deliveries + 1),
            ..group.describe(reason.with_text(text))
        }
    }

    /// Returns a released worker that accepts the work, if no other worker does.
    fn released_taker(&self, group: &Group<'_>) -> Option<&'a WorkerStream> {
        let takes = |it: &Member<'_>| it.takes(group.kind, group.class);
        if self.members.iter().any(takes) {
            return None;
        }
        self.facts.streams.iter().find(|&stream| {
            stream.released
                && takes(&Member {
                    stream,
                    filters: streams::filters(stream),
                })
        })
    }

    fn queued(&self, group: &Group<'_>) -> Reason {
        let subject = group.subject("waited");
        let since = self.facts.ago(group.since);
        let (hub, unheard) = (Phrase::name(self.facts.hub), self.unheard());
        let waited = phrase!("{subject} {since}", subject, since);
        if let Some(paused) = self.facts.paused(&waited, group.hold.as_ref()) {
            return paused;
        }
        if let Some(stream) = self.released_taker(group) {
            let text = phrase!(
                "{waited} for a worker: {id} accepts it, but was released and has not returned its activities.",
                waited,
                id = Phrase::name(streams::label(stream))
            );
            let advice = "restart that worker, or start another one";
            return Reason {
                severity: Concern::Attention,
                workers: Some(1),
                ..reason(ReasonKind::WorkersBusy, text).with_advice(advice)
            };
        }
        let connected = self.members.len() as u64;
        let workers = format::count(connected, "worker is connected", "workers are connected");
        if connected == 0 {
            let text = phrase!(
                "{waited} for a worker: none is connected to task hub {hub}.{unheard}",
                waited,
                hub,
                unheard
            );
            let advice = phrase!("start a worker for task hub {hub}", hub);
            return Reason {
                severity: Concern::Attention,
                workers: Some(0),
                ..reason(ReasonKind::NoWorker, text).with_advice(advice)
            };
        }
        let takers: Vec<&Member<'_>> = self
            .members
            .iter()
            .filter(|it| it.takes(group.kind, group.class))
            .collect();
        if takers.is_empty() {
            let versions = self.other_versions(group.kind, group.class);
            let advice = match versions {
                Some(_) => version_advice(group.class),
                None => "start a worker that has registered it, or add it to the work item filters of a connected worker".into(),
            };
            let text = phrase!(
                "{waited} for a worker: {workers}, but none accepts it.",
                waited,
                workers
            ) + versions
                + unheard;
            return Reason {
                severity: Concern::Attention,
                workers: Some(connected),
                ..reason(ReasonKind::NotTaken, text).with_advice(advice)
            };
        }
        if let Some(limited) = group
            .hold
            .as_ref()
            .and_then(|hold| self.facts.limited(&waited, hold))
        {
            return limited;
        }
        let (used, total) = takers.iter().fold((0, 0), |(used, total), taker| {
            let slots = taker.slots(group.kind);
            (used + u64::from(slots.0), total + u64::from(slots.1))
        });
        let occupied = match group.kind {
            WorkKind::Activity => takers.iter().map(|it| u64::from(it.stream.occupied)).sum(),
            WorkKind::Orchestration | WorkKind::Entity => 0,
        };
        let has_none = |it: &&Member<'_>| it.stream.windows.get(group.kind as usize) == Some(&0);
        if occupied > 0 && takers.iter().all(has_none) {
            let text = phrase!(
                "{waited} for a worker: those that accept it are occupied by activities that have not returned after a timeout or termination.",
                waited
            );
            let advice = "restart those workers, or add others; `longhaul worker list` shows them";
            return Reason {
                severity: Concern::Attention,
                workers: Some(takers.len() as u64),
                ..reason(ReasonKind::WorkersBusy, text).with_advice(advice)
            };
        }
        if used + occupied >= total {
            let text = phrase!(
                "{waited} for a worker: all {total} slots of the workers that accept it are in use.",
                waited,
                total
            );
            let advice = "add workers, or raise their concurrency limit";
            return Reason {
                workers: Some(takers.len() as u64),
                ..reason(ReasonKind::WorkersBusy, text).with_advice(advice)
            };
        }
        let wait = Wait {
            waited,
            time: self.facts.inspection.at.since(group.since),
            kind: render::kind_to_engine(group.kind),
            name: group.class.0,
            version: group.class.1,
            failed_deliveries: group.failed_deliveries,
            hold: group.hold.as_ref(),
            takers: takers.iter().map(|it| it.stream).collect(),
        };
        Reason {
            workers: Some(takers.len() as u64),
            ..self.facts.beside_free_slots(&wait)
        }
    }

    /// Explains that no worker would take the next turn of the instance, if versions are in use. That needs attention only if workers
    /// have other versions, because an autoscaler may stop all workers while instances wait.
    pub(super) fn missing_version(&self) -> Option<Reason> {
        let (kind, record) = (WorkKind::Orchestration, &self.facts.inspection.record);
        let class @ (name, version) = (
            &*record.name,
            record.version.as_deref().filter(|it| !it.is_empty()),
        );
        if self.members.iter().any(|it| it.takes(kind, class)) {
            return None;
        }
        let versions = self.other_versions(kind, class);
        let severity = match (&versions, version) {
            (Some(_), _) => Concern::Attention,
            (None, Some(_)) => Concern::Ok,
            (None, None) => return None,
        };
        let text = phrase!(
            "No worker accepts orchestration {called}, and it needs one when its wait ends.",
            called = Phrase::names([name].into_iter().chain(version), " ")
        );
        let lack = if self.members.is_empty() {
            ReasonKind::NoWorker
        } else {
            ReasonKind::NotTaken
        };
        Some(Reason {
            severity,
            work: Some(kind),
            name: Some(name.to_owned()),
            version: version.map(str::to_owned),
            workers: Some(self.members.len() as u64),
            ..reason(lack, text + versions + self.unheard()).with_advice(version_advice(class))
        })
    }

    /// Returns a sentence with the versions in which workers have work that none accepts; `None` if no worker has its name.
    fn other_versions(&self, kind: WorkKind, (name, version): Class<'_>) -> Option<Phrase> {
        let kind = render::kind_to_engine(kind);
        let members = self
            .members
            .iter()
            .filter(|it| streams::has_slots(it.stream, kind));
        let filters = members.filter_map(|it| it.filters.as_ref());
        let mut versions = BTreeSet::from_iter(filters.flat_map(|it| it.versions_of(kind, name)));
        let without = versions
            .remove("")
            .then(|| Phrase::from("without a version"));
        let more = (versions.len() > VERSIONS_MAX).then(|| Phrase::from("others"));
        let listed = Phrase::list(
            versions
                .iter()
                .take(VERSIONS_MAX)
                .map(Phrase::name)
                .chain(more),
        );
        let with = match versions.len() {
            0 => None,
            1 => Some(phrase!("in version {listed}", listed)),
            _ => Some(phrase!("in versions {listed}", listed)),
        };
        let have =
            Some(Phrase::list(with.into_iter().chain(without))).filter(|it| !it.is_empty())?;
        let own = version
            .is_none_or(str::is_empty)
            .then_some("; this one has no version");
        Some(
            phrase!(
                " Workers have {name} {have}",
                name = Phrase::name(name),
                have
            ) + own
                + ".",
        )
    }

    /// Returns a remark if some nodes did not respond, because workers may be connected to them.
    fn unheard(&self) -> &'static str {
        match self.facts.silent_nodes {
            [] => "",
            _ => " Workers on nodes that did not respond are not counted.",
        }
    }

    fn came_back(&self, group: &Group<'_>, until: Timestamp) -> Reason {
        let called = group.called();
        if let Some(bytes) = group.overlong_bytes {
            let size = bytes.div_ceil(1 << 20);
            let (part, advice) = match group.kind {
                WorkKind::Orchestration => (
                    "history",
                    "raise the message limit of the workers and work_items.message_max, or memory.messages for Node.js workers; or, if \
                     the history is long, start a worker that streams histories, such as one in .NET; or terminate the instance, \
                     and use smaller payloads or continue-as-new in its code",
                ),
                WorkKind::Activity => (
                    "input",
                    "raise the message limit of the workers and work_items.message_max, or terminate the instance",
                ),
                WorkKind::Entity => (
                    "state",
                    "raise the message limit of the workers and work_items.message_max",
                ),
            };
            let text = phrase!(
                "{called} waits for a worker that can receive {size} MiB, its size with the {part}.",
                called,
                size,
                part
            );
            return Reason {
                severity: Concern::Attention,
                ..reason(ReasonKind::Parked, text).with_advice(advice)
            };
        }
        let times = format::count(group.failed_deliveries.into(), "time", "times");
        let next = self.facts.when(until);
        let (kind, severity, advice) = match group.parked {
            true => (ReasonKind::Parked, Concern::Attention, CAME_BACK_ADVICE),
            false => (
                ReasonKind::Retrying,
                Concern::Ok,
                "if this repeats, check the worker logs",
            ),
        };
        let text = phrase!(
            "{called} was dispatched to workers {times} without a result; the next attempt is {next}.",
            called,
            times,
            next
        );
        Reason {
            severity,
            until: Some(render::time(until)),
            ..reason(kind, text).with_advice(advice)
        }
    }

    fn at_worker(&self, group: &Group<'_>, holder: Option<&StreamAddress>) -> Reason {
        let since = match group.is_taken_over {
            true => Phrase::from("at least ") + self.facts.ago(group.since),
            false => self.facts.ago(group.since),
        };
        let called = group.called();
        let worker = holder.map(|holder| worker_ref(self.facts.streams, holder));
        let who = match &worker {
            Some(worker) => Phrase::name(&worker.id),
            None => "a worker".into(),
        };
        let text = match (group.uncertainty, group.failed_deliveries) {
            (Some(LeaseUncertainty::Reconnecting(left)), _) => {
                self.facts.awaits_reconnection(&called, left)
            }
            (_, 0) => phrase!(
                "{called} has been running on {who} for {since}.",
                called,
                who,
                since
            ),
            (_, failed_deliveries) => phrase!(
                "{called} has been running on {who} for {since}, attempt {attempt}.",
                called,
                who,
                since,
                attempt = failed_deliveries + 1
            ),
        };
        let text = text
            + group.heartbeat.as_ref().map(|(heartbeat, at)| {
                let progress = heartbeat
                    .progress
                    .as_ref()
                    .map(|it| Phrase::from(": ") + Phrase::quote(it));
                phrase!(
                    " Last heartbeat {age} ago{progress}.",
                    age = self.facts.ago(*at),
                    progress
                )
            });
        let heartbeat_at = group.heartbeat.as_ref().map(|(_, at)| *at);
        let may_be_lost = self.facts.may_be_lost(group.uncertainty, heartbeat_at);
        let is_in_doubt = may_be_lost && group.uncertainty == Some(LeaseUncertainty::InDoubt);
        let text = text
            + is_in_doubt
                .then_some(" The worker may have lost it during a restart or while stopping.");
        let stream = holder.and_then(|it| stream_at(self.facts.streams, it));
        let running = if stream.is_some_and(|it| it.unresponsive) {
            let advice = "if the worker process is frozen, kill it or run `longhaul worker release` to release the work item immediately; \
                          otherwise it is released after grpc.busy_timeout";
            reason(
                ReasonKind::AtWorker,
                text + " That worker is not responding to pings.",
            )
            .with_advice(advice)
        } else if let Some(task_id) = group.task_id.filter(|_| may_be_lost) {
            reason(ReasonKind::AtWorker, text).with_advice(self.facts.advice_for_lost(task_id))
        } else {
            reason(ReasonKind::AtWorker, text)
        };
        Reason {
            worker,
            heartbeat: group.heartbeat.clone().map(|(it, _)| it),
            ..running
        }
    }
}

impl Member<'_> {
    fn takes(&self, kind: WorkKind, (name, version): Class<'_>) -> bool {
        let kind = render::kind_to_engine(kind);
        let filters = self.filters.as_ref();
        streams::has_slots(self.stream, kind)
            && filters.is_none_or(|filters| filters.admits(kind, name, version))
    }

    /// Returns the number of used slots and of all slots.
    fn slots(&self, kind: WorkKind) -> (u32, u32) {
        let of = |slots: &[u32]| slots.get(kind as usize).copied().unwrap_or(0);
        (of(&self.stream.used), of(&self.stream.slots))
    }
}

/// Work items that share one reason.
struct Group<'a> {
    kind: WorkKind,
    class: Class<'a>,
    location: ItemLocation,
    since: Timestamp,
    is_taken_over: bool,
    failed_deliveries: u32,
    parked: bool,
    overlong_bytes: Option<u64>,
    abandon_reason: Option<String>,
    hold: Option<Hold>,
    ignored_priority: Option<String>,
    mismatch: Option<MismatchHold>,
    /// The latest heartbeat, and when it arrived.
    heartbeat: Option<(Heartbeat, Timestamp)>,
    uncertainty: Option<LeaseUncertainty>,
    /// The task ID of its first activity.
    task_id: Option<i32>,
    count: u64,
}

impl<'a> Group<'a> {
    fn of(kind: WorkKind, class: Class<'a>, item_status: &ItemStatus) -> Self {
        Self {
            kind,
            class,
            location: item_status.location.clone(),
            since: item_status.since,
            is_taken_over: item_status.is_taken_over,
            failed_deliveries: item_status.failed_deliveries,
            parked: item_status.parked,
            overlong_bytes: item_status.overlong_bytes,
            abandon_reason: item_status.abandon_reason.clone(),
            hold: item_status.hold.clone(),
            ignored_priority: item_status.ignored_priority.clone(),
            mismatch: item_status.mismatch.as_deref().cloned(),
            heartbeat: render::heartbeats::of_item(item_status)
                .zip(item_status.heartbeat.as_ref().map(|it| it.at)),
            uncertainty: item_status.uncertainty,
            task_id: None,
            count: 1,
        }
    }

    fn join(&mut self, other: &Self) {
        self.count += other.count;
        self.since = self.since.min(other.since);
        self.failed_deliveries = self.failed_deliveries.max(other.failed_deliveries);
        if let (Some(own), Some(other)) = (&mut self.mismatch, &other.mismatch) {
            own.since = own.since.min(other.since);
        }
    }

    /// Fills in the fields of a reason that identify the work.
    fn describe(&self, reason: Reason) -> Reason {
        Reason {
            queue: self.hold.as_ref().map(|it| it.account.queue.to_string()),
            work: Some(self.kind),
            name: Some(self.class.0.to_owned()),
            version: self.class.1.map(str::to_owned),
            ..reason
        }
    }

    /// Returns kind, name and version, such as `Activity Charge 2.0`.
    fn called(&self) -> Phrase {
        let (name, version) = self.class;
        let name = Phrase::names([name].into_iter().chain(version), " ");
        let kind = match self.kind {
            WorkKind::Orchestration => "The next turn of orchestration",
            WorkKind::Activity => "Activity",
            WorkKind::Entity => "The next batch of entity",
        };
        phrase!("{kind} {name}", kind, name)
    }

    /// Returns the beginning of a sentence about the wait, such as `Activity Charge 2.0 has waited`.
    fn subject(&self, participle: &'static str) -> Phrase {
        let called = self.called();
        match self.count {
            1 => phrase!("{called} has {participle}", called, participle),
            count => phrase!(
                "{count} × {called} have {participle}",
                count,
                called,
                participle
            ),
        }
    }
}

fn stream_at<'a>(streams: &'a [WorkerStream], address: &StreamAddress) -> Option<&'a WorkerStream> {
    let mut streams = streams.iter();
    streams.find(|it| (it.node, it.number) == (address.node.0, address.stream))
}

/// Returns the worker that holds a lease, with the id that the worker list shows.
pub(crate) fn worker_ref(streams: &[WorkerStream], holder: &StreamAddress) -> WorkerRef {
    let stream = stream_at(streams, holder);
    let text = |field: fn(&WorkerStream) -> &String| {
        let text = stream.map(field).filter(|text| !text.is_empty());
        text.cloned()
    };
    WorkerRef {
        id: text(|it| &it.worker_id).unwrap_or_else(|| format!("stream-{}", holder.stream)),
        node: holder.node.0,
        address: text(|it| &it.address),
    }
}
