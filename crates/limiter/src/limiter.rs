//! The limiter of a task hub: keeps the sessions of all partitions, and grants permits.
//!
//! Permits travel only in the response to a report. One that is granted between two reports is put aside, and its partition is
//! told to send a report. So a call that waits for permits has no effect, and can be cancelled at any time.

mod busy_pools;
mod coverage;
mod lane;
mod lookups;
mod meter;
mod passing;
mod queue;
mod ranking;
mod slot_counts;
mod start_order;
mod tenants;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::{Duration, Instant};

use longhaul_types::HashRange;

use self::coverage::Coverage;
use self::queue::{Granted, QueueState};
use self::slot_counts::SessionNumber;
use crate::hub_queues::HubQueues;
use crate::protocol::{Account, Grant, Need, Report, ReportResponse, SessionId, Usage, Vacancy};
use crate::values::QueueName;

/// A partition that sends no report for this long counts as holding nothing.
pub const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A session ends if it does not fetch its permits within this time.
const FETCH_MAX: Duration = Duration::from_secs(1);

/// How often these two times are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How often inactive tenants are forgotten.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);

/// Maximum number of vacancies that a session has not fetched.
const VACANCIES_MAX: usize = 4_096;

/// A limit that holds work back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Limit {
    /// The instances of a tenant.
    TenantInstances,
    /// The concurrency of a tenant.
    TenantConcurrency,
    /// The rate of a tenant.
    TenantRate,
    /// The instances of the task queue.
    Instances,
    /// Its concurrency.
    Concurrency,
    /// Its rate.
    Rate,
}

impl Limit {
    /// Returns the name of its setting on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::TenantInstances => "tenant-instances",
            Self::TenantConcurrency => "tenant-concurrency",
            Self::TenantRate => "tenant-rate",
            Self::Instances => "instances",
            Self::Concurrency => "concurrency",
            Self::Rate => "rate",
        }
    }

    fn of_tenant(self) -> Self {
        match self {
            Self::Instances | Self::TenantInstances => Self::TenantInstances,
            Self::Concurrency | Self::TenantConcurrency => Self::TenantConcurrency,
            Self::Rate | Self::TenantRate => Self::TenantRate,
        }
    }
}

/// The effect of a task queue's limits on its waiting work, by [`Need`](crate::Need).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The limit that holds it back.
    pub held_by: [Option<Limit>; 3],
    /// Number of further items that the limits would let through.
    pub room: [u32; 3],
}

/// The limiter of one task hub.
#[derive(Debug)]
pub struct Limiter {
    id: u64,
    queues: Arc<HubQueues>,
    states: BTreeMap<QueueName, QueueState>,
    /// The last session for each range. That of a partition that was split stays until both halves have one.
    sessions: BTreeMap<HashRange, Session>,
    last_session: SessionNumber,
    /// Since when it has waited for the sessions of all partitions; `None` once it grants permits.
    waits_since: Option<Instant>,
    /// When it first granted permits. All buckets were empty then.
    origin: Option<Instant>,
    coverage: Coverage,
    /// The task queues in which work waits for a limit.
    contended: BTreeSet<QueueName>,
    checked: Instant,
    swept: Instant,
}

#[derive(Debug)]
struct Session {
    id: SessionId,
    number: SessionNumber,
    /// The sequence number of its next report; `None` after its end.
    next: Option<u64>,
    heard: Instant,
    /// See [`Report::revision`].
    revision: Option<NonZeroU64>,
    /// Whether it has reported all the work that waited when it opened.
    has_caught_up: bool,
    /// Its usage without the instances, which each task queue counts itself.
    usage: BTreeMap<Account, Usage>,
    /// Whether it has ever had instances.
    has_had_instances: bool,
    /// The permits that it has not fetched, each with its task queue and its usage.
    unfetched: Vec<(Grant, QueueName, Usage)>,
    unfetched_since: Instant,
    /// Whether its last response has said that limits are contended.
    knows_contention: bool,
    /// See [`Report::crowded`].
    crowded: Vec<QueueName>,
    /// The vacancies in these task queues that it has not fetched.
    vacancies: Vec<Vacancy>,
    /// The [lookups] that it has fetched, and that its next report responds to.
    lookups: Vec<Account>,
}

impl Session {
    /// Records the usage of an account, and returns the previous one without its instances.
    fn set_usage(&mut self, account: &Account, usage: Usage) -> Usage {
        self.has_had_instances |= usage.instances > 0;
        let rest = usage.minus(Usage::of_instances(usage.instances));
        let old = match rest.is_zero() {
            true => self.usage.remove(account),
            false => self.usage.insert(account.clone(), rest),
        };
        old.unwrap_or_default()
    }

    /// Keeps a vacancy for the next response. Half of the room is reserved for the tenants that were full.
    fn announce(&mut self, vacancy: Vacancy) {
        let most = match vacancy.was_full {
            true => VACANCIES_MAX,
            false => VACANCIES_MAX / 2,
        };
        if self.vacancies.len() < most {
            self.vacancies.push(vacancy);
        }
    }
}

impl Limiter {
    /// Creates a limiter. `id` must differ from 0 and from that of every earlier one.
    #[must_use]
    pub fn new(id: u64, queues: Arc<HubQueues>, now: Instant) -> Self {
        Self {
            id,
            queues,
            states: BTreeMap::new(),
            sessions: BTreeMap::new(),
            last_session: 0,
            waits_since: Some(now),
            origin: None,
            coverage: Coverage::default(),
            contended: BTreeSet::new(),
            checked: now,
            swept: now,
        }
    }

    /// Returns its id.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Uses other definitions from now on. If they sort work differently, all partitions have to open a session again.
    pub fn define(&mut self, queues: Arc<HubQueues>, now: Instant) {
        if queues.sorted_at() != self.queues.sorted_at() {
            for range in Vec::from_iter(self.sessions.keys().copied()) {
                self.remove(range, now);
            }
            self.waits_since = Some(now);
        }
        self.states.retain(|name, state| {
            queues
                .get(name)
                .map(|it| state.redefine(it.clone(), now))
                .is_some()
        });
        self.queues = queues;
        self.contended.clear();
        self.grant(self.states.keys().cloned().collect(), now);
    }

    /// Handles a report. Before one that opens a session, the caller must confirm that no later limiter exists.
    pub fn report(&mut self, report: Report, now: Instant) -> ReportResponse {
        let (range, reopen) = (
            report.session.range,
            ReportResponse::Reopen { limiter: self.id },
        );
        if (report.limiter, report.sorted_at) != (self.id, self.queues.sorted_at()) {
            return reopen;
        }
        let opens = report.sequence == 0;
        if opens && !self.open(report.session, now) {
            return reopen;
        }
        let is_next =
            |it: &&mut Session| (it.id, it.next) == (report.session, Some(report.sequence));
        let Some(session) = self.sessions.get_mut(&range).filter(is_next) else {
            return reopen;
        };
        (session.next, session.heard) = (Some(report.sequence + 1), now);
        let is_catching_up = !session.has_caught_up;
        session.has_caught_up |= !report.is_truncated();
        session.revision = report.revision;
        let was_crowded = std::mem::replace(&mut session.crowded, report.crowded.clone());
        let lookups = match report.is_truncated() {
            true => Vec::new(),
            false => std::mem::take(&mut session.lookups),
        };
        let were_full = self.full_tenants(&report);
        let mut changed = self.count(report, now);
        changed.extend(self.follow_disk(range, was_crowded, lookups, now));
        if opens {
            self.remove_split(now);
            if self.waits_since.is_some() && self.unheard().is_empty() {
                self.begin(now);
            }
            for queue in &self.sessions[&range].crowded {
                if let Some(state) = self.states.get_mut(queue) {
                    state.drain_named_tenants(range);
                }
            }
        }
        if is_catching_up {
            self.update_coverage(now);
            changed = self.states.keys().cloned().collect();
        }
        self.grant(changed, now);
        self.announce_vacancies(were_full);
        self.hand_out(range).unwrap_or(reopen)
    }

    /// Checks whether all sessions have reported their waiting work under the same definitions.
    fn update_coverage(&mut self, now: Instant) {
        let sessions = || self.sessions.values();
        let revisions = BTreeSet::from_iter(sessions().filter_map(|it| it.revision));
        let is_complete =
            revisions.len() <= 1 && sessions().all(|it| it.next.is_some() && it.has_caught_up);
        if self.coverage.update(is_complete, now) {
            let states = self.states.values_mut();
            states.for_each(QueueState::resume_all_starts);
        }
    }

    /// Records in which task queues a session is crowded, and that it has responded to its lookups. Returns the task queues whose
    /// starts may no longer have to wait.
    fn follow_disk(
        &mut self,
        range: HashRange,
        mut was_crowded: Vec<QueueName>,
        lookups: Vec<Account>,
        now: Instant,
    ) -> Vec<QueueName> {
        let crowded = self.sessions[&range].crowded.clone();
        was_crowded.retain(|it| !crowded.contains(it));
        for (queues, is_crowded) in [(&was_crowded, false), (&crowded, true)] {
            for queue in queues {
                if let Some(state) = self.state(queue, now) {
                    state.set_crowded(range, is_crowded);
                }
            }
        }
        let mut changed = was_crowded;
        for Account { queue, tenant } in lookups {
            if let Some(state) = self.states.get_mut(&queue) {
                state.note_lookup(range, &tenant);
                changed.push(queue);
            }
        }
        changed
    }

    /// Returns the accounts in a report that are at a limit of their tenant, each with the need to which that limit applies. Skips
    /// this if no vacancy would be announced.
    fn full_tenants(&self, report: &Report) -> Vec<(Account, Need)> {
        let mut full = Vec::new();
        if report.sequence == 0 || self.sessions.values().all(|it| it.crowded.is_empty()) {
            return full;
        }
        for (account, ..) in &report.usage {
            if let Some(state) = self.states.get(&account.queue) {
                let needs = [Need::Start, Need::Run].into_iter();
                let reached = needs.filter(|it| state.free_slots_of(&account.tenant, *it) == 0);
                full.extend(reached.map(|need| (account.clone(), need)));
            }
        }
        full
    }

    /// Tells the crowded partitions which of these tenants have room that no waiting item has taken.
    fn announce_vacancies(&mut self, were_full: Vec<(Account, Need)>) {
        for (account, need) in were_full {
            let room = self.states[&account.queue].free_slots_of(&account.tenant, need);
            if room == 0 {
                continue;
            }
            for session in self.sessions.values_mut() {
                if session.crowded.contains(&account.queue) {
                    session.announce(Vacancy {
                        account: account.clone(),
                        need,
                        room,
                        was_full: true,
                    });
                }
            }
        }
    }

    /// Tells each crowded partition to load more of the tenants whose items it has run out of, if their limits have room.
    fn announce_drained(&mut self, queue: &QueueName, now: Instant) {
        let Some(state) = self.states.get_mut(queue) else {
            return;
        };
        for (range, need, tenant) in state.take_drained() {
            let session = self.sessions.get_mut(&range);
            if let Some(session) = session.filter(|it| it.crowded.contains(queue))
                && let room @ 1.. = state.room_of(&tenant, need, now)
            {
                let queue = queue.clone();
                session.announce(Vacancy {
                    account: Account { queue, tenant },
                    need,
                    room,
                    was_full: false,
                });
            }
        }
    }

    /// Replaces the sessions for the same instances by an empty one, unless one of them is later.
    fn open(&mut self, id: SessionId, now: Instant) -> bool {
        let is_later =
            |it: &Session| id.range.covers(it.id.range) && (it.id.range != id.range || it.id >= id);
        if self.sessions.values().any(is_later) {
            return false;
        }
        self.remove(id.range, now);
        for whole in Vec::from_iter(
            self.sessions
                .keys()
                .copied()
                .filter(|it| it.covers(id.range)),
        ) {
            self.end(whole, now);
        }
        self.last_session = self.last_session.wrapping_add(1);
        let session = Session {
            id,
            number: self.last_session,
            next: Some(0),
            heard: now,
            revision: None,
            has_caught_up: false,
            usage: BTreeMap::new(),
            has_had_instances: false,
            unfetched: Vec::new(),
            unfetched_since: now,
            knows_contention: false,
            crowded: Vec::new(),
            vacancies: Vec::new(),
            lookups: Vec::new(),
        };
        self.sessions.insert(id.range, session);
        true
    }

    /// Records the numbers in a report. Returns their task queues.
    fn count(&mut self, report: Report, now: Instant) -> BTreeSet<QueueName> {
        let (range, mut changed) = (report.session.range, BTreeSet::new());
        for (account, usage, returned) in report.usage {
            let session = self.sessions.get_mut(&range).expect("it has reported");
            let (old, number) = (session.set_usage(&account, usage), session.number);
            if let Some(state) = self.state(&account.queue, now) {
                state.count((&account.tenant, number), [old, usage], returned, now);
                changed.insert(account.queue);
            }
        }
        for demand in report.demands {
            let unfetched = self
                .sessions
                .get(&range)
                .into_iter()
                .flat_map(|it| &it.unfetched);
            let of_lane = unfetched.filter(|(grant, ..)| grant.lane == demand.lane);
            let granted = Vec::from_iter(of_lane.map(|(grant, ..)| grant.tenant.clone()));
            changed.insert(demand.queue.clone());
            if let Some(state) = self.state(&demand.queue.clone(), now) {
                state.demand(range, demand, &granted, now);
            }
        }
        changed
    }

    fn state(&mut self, name: &QueueName, now: Instant) -> Option<&mut QueueState> {
        if !self.states.contains_key(name) {
            let queue = self.queues.get(name)?.clone();
            let state = QueueState::new(queue, self.origin.unwrap_or(now), self.id);
            self.states.insert(name.clone(), state);
        }
        self.states.get_mut(name)
    }

    fn begin(&mut self, now: Instant) {
        self.waits_since = None;
        if self.origin.is_none() {
            self.origin = Some(now);
            self.states
                .values_mut()
                .for_each(|it| it.empty_buckets(now));
        }
    }

    /// Grants all permits that the limits of these task queues allow, and puts them aside for their sessions.
    fn grant(&mut self, queues: BTreeSet<QueueName>, now: Instant) {
        if !self.is_ready() {
            return;
        }
        for queue in queues {
            let Some(state) = self.states.get_mut(&queue) else {
                continue;
            };
            while let Some(Granted {
                range,
                grant,
                usage,
            }) = state.grant(!self.coverage.holds_starts(), now)
            {
                let session = self
                    .sessions
                    .get_mut(&range)
                    .expect("lanes end with their session");
                if session.unfetched.is_empty() {
                    session.unfetched_since = now;
                }
                session.unfetched.push((grant, queue.clone(), usage));
            }
            for (range, tenant) in state.take_lookups() {
                let queue = queue.clone();
                let session = self.sessions.get_mut(&range).expect("it is crowded");
                let lookup = Vacancy::lookup(Account { queue, tenant });
                session.vacancies.push(lookup);
            }
            match state.is_contended() {
                true => self.contended.insert(queue.clone()),
                false => self.contended.remove(&queue),
            };
            self.announce_drained(&queue, now);
        }
    }

    fn hand_out(&mut self, range: HashRange) -> Option<ReportResponse> {
        let session = self.sessions.get_mut(&range)?;
        session.knows_contention = !self.contended.is_empty();
        let mut grants = Vec::new();
        for (grant, queue, permit) in std::mem::take(&mut session.unfetched) {
            if let Some(state) = self.states.get_mut(&queue).filter(|_| permit.instances > 0) {
                state.note_fetched_slot(&grant.tenant, session.number);
            }
            let tenant = grant.tenant.clone();
            let account = Account { queue, tenant };
            let usage = session.usage.get(&account).copied().unwrap_or_default();
            session.set_usage(&account, usage.plus(permit));
            grants.push(grant);
        }
        let lookups = session.vacancies.iter().filter(|it| it.is_lookup());
        session.lookups.extend(lookups.map(|it| it.account.clone()));
        Some(ReportResponse::Permits {
            grants,
            is_contended: session.knows_contention,
            vacancies: std::mem::take(&mut session.vacancies),
        })
    }

    /// Ends a session. Its usage still counts.
    fn end(&mut self, range: HashRange, now: Instant) {
        let Some(session) = self.sessions.get_mut(&range) else {
            return;
        };
        session.next = None;
        for (grant, queue, permit) in session.unfetched.drain(..) {
            if let Some(state) = self.states.get_mut(&queue) {
                state.replace(&grant.tenant, [permit, Usage::default()], grant.tokens, now);
            }
        }
        self.states.values_mut().for_each(|it| it.forget(range));
    }

    /// Ends a session, and stops counting its usage.
    fn remove(&mut self, range: HashRange, now: Instant) {
        self.end(range, now);
        let Some(session) = self.sessions.remove(&range) else {
            return;
        };
        if session.has_had_instances {
            let states = self.states.values_mut();
            states.for_each(|it| it.release_instance_slots(session.number));
        }
        for (account, usage) in session.usage {
            if let Some(state) = self.states.get_mut(&account.queue) {
                state.replace(&account.tenant, [usage, Usage::default()], 0, now);
            }
        }
    }

    /// Removes the sessions of partitions whose halves have sessions.
    fn remove_split(&mut self, now: Instant) {
        let ended = self
            .sessions
            .values()
            .filter(|it| it.next.is_none())
            .map(|it| it.id.range);
        let split = ended.filter(|range| {
            range
                .halves()
                .iter()
                .all(|half| self.gaps(*half).is_empty())
        });
        for range in Vec::from_iter(split) {
            self.remove(range, now);
        }
    }

    /// Returns the parts of a range for which there is no session within it.
    fn gaps(&self, range: HashRange) -> Vec<HashRange> {
        match self.sessions.range(range..).next() {
            Some((first, _)) if *first == range => Vec::new(),
            Some((first, _)) if range.covers(*first) => range
                .halves()
                .into_iter()
                .flat_map(|half| self.gaps(half))
                .collect(),
            _ => vec![range],
        }
    }

    /// Returns the instances for which there is no session. Their usage is unknown, and does not count.
    #[must_use]
    pub fn unheard(&self) -> Vec<HashRange> {
        self.gaps(HashRange::around(0, 0))
    }

    /// Returns whether it grants permits.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.waits_since.is_none()
    }

    /// Returns whether a session should send a report now: to fetch permits or vacancies, to respond to lookups, to return free
    /// permits, or to learn of its end.
    #[must_use]
    pub fn has_news(&self, id: SessionId) -> bool {
        let session = self
            .sessions
            .get(&id.range)
            .filter(|it| it.id == id && it.next.is_some());
        session.is_none_or(|it| {
            let may_hoard = !it.knows_contention && (it.has_had_instances || !it.usage.is_empty());
            let has_response = !it.unfetched.is_empty() || !it.vacancies.is_empty();
            has_response || !it.lookups.is_empty() || (may_hoard && !self.contended.is_empty())
        })
    }

    /// Returns when [`Limiter::tick`] has to be called.
    #[must_use]
    pub fn next_tick(&self) -> Instant {
        let tokens = self
            .contended
            .iter()
            .filter_map(|it| self.states.get(it)?.next_token());
        let times = tokens.chain(self.coverage.deadline());
        times.fold(self.checked + CHECK_INTERVAL, Instant::min)
    }

    /// Grants the permits that rates allow by now, and gives up on partitions that are silent.
    pub fn tick(&mut self, now: Instant) {
        if now < self.checked + CHECK_INTERVAL && self.coverage.deadline().is_none_or(|it| now < it)
        {
            return self.grant(self.contended.clone(), now);
        }
        self.checked = now;
        for range in Vec::from_iter(self.sessions.keys().copied()) {
            let session = &self.sessions[&range];
            if now >= session.heard + SILENCE_MAX {
                self.remove(range, now);
            } else if !session.unfetched.is_empty() && now >= session.unfetched_since + FETCH_MAX {
                self.end(range, now);
            }
        }
        if self
            .waits_since
            .is_some_and(|since| now >= since + SILENCE_MAX)
        {
            self.begin(now);
        }
        self.update_coverage(now);
        self.states
            .values_mut()
            .for_each(|it| it.expire_lookups(now));
        if now >= self.swept + SWEEP_INTERVAL {
            self.swept = now;
            self.states.values_mut().for_each(|it| it.sweep(now));
        }
        self.grant(self.states.keys().cloned().collect(), now);
    }

    /// Returns the status of the task queues that have had work.
    pub fn statuses(&mut self, now: Instant) -> impl Iterator<Item = (&QueueName, Status)> {
        self.states
            .iter_mut()
            .map(move |(name, state)| (name, state.status(now)))
    }
}
