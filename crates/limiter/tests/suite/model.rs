//! Drives gates and limiters as partitions do, under faults, and compares the work that is handed out with plain counters.
//!
//! Messages are lost, late and reordered. Leaders and limiters are replaced, and go on for a while without knowing it. Partitions
//! are split. The counters leave out the work of a deposed leader, because its leases have ended. No partition is silent for 30 s.
//!
//! `cargo test -p longhaul-limiter --test suite -- --ignored --nocapture` runs more seeds, and prints how many exceed a limit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use longhaul_limiter::{
    Account, Gate, Grant, HubQueues, LaneKey, Limiter, Need, Priority, QueuePosition, Report,
    ReportResponse, SessionId,
};
use longhaul_types::HashRange;

use crate::common::{Item, POOL, definition, limit, ms, usage, with};

// All times are in milliseconds.
const STEP: u64 = 20;
const FAULTS_END: u64 = 10_000;
/// All work must be done by then. It is too early for a limiter to give up on a partition.
const DEADLINE: u64 = 29_000;
const REPORT_TIMEOUT: u64 = 200;
const REPORT_INTERVAL: u64 = 1_000;

/// By need: the task queue, its limit, that of each tenant, and the number of items.
const QUEUES: [(&str, u32, u32, usize); 3] = [
    ("starts", 3, 2, 40),
    ("turns", 10, 5, 70),
    ("runs", 3, 2, 40),
];
const TENANTS: [&str; 4] = ["heavy", "heavy", "light", ""];

/// A mistake of the driver. The numbers are those of the rules in the crate's documentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    /// 1: a new limiter gets an empty session for each partition.
    GrantsBeforeAllHaveOpened,
    /// 2
    LeaderSkipsBarrier,
    /// 3
    LimiterSkipsBarrier,
    /// 4: sessions are numbered in the order in which they reach the limiter.
    AcceptsOlderSession,
    /// 5: each report is rewritten as the next one of the present session.
    CountsEarlierReports,
    /// 5: an empty session replaces that of a deposed leader.
    ForgetsDeposedLeader,
    /// 5: the halves of a partition begin with empty sessions.
    ForgetsSplitPartition,
    /// 6: the permits that were unused are given to the gate again after it has opened a session.
    KeepsUnusedPermits,
    /// 6: each response counts for the present session.
    TakesEarlierResponses,
    /// The limiter has three times one of the limits. This tests the counters.
    Loosens(Need, Scope),
}

const BROKEN_RULES: [Bug; 9] = [
    Bug::GrantsBeforeAllHaveOpened,
    Bug::LeaderSkipsBarrier,
    Bug::LimiterSkipsBarrier,
    Bug::AcceptsOlderSession,
    Bug::CountsEarlierReports,
    Bug::ForgetsDeposedLeader,
    Bug::ForgetsSplitPartition,
    Bug::KeepsUnusedPermits,
    Bug::TakesEarlierResponses,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    Queue,
    Tenant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Failure {
    Exceeded(Need, Scope),
    Stuck,
}

/// SplitMix64.
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, end: u64) -> u64 {
        self.next() % end
    }

    fn one_in(&mut self, times: u64) -> bool {
        self.below(times) == 0
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize]
    }
}

/// A work item, as the present leader of its partition knows it.
struct Work {
    hash: HashRange,
    need: Need,
    account: Account,
    lane: LaneKey<u64>,
    arrives: u64,
    takes: u64,
    /// When it ends, once it is handed out.
    ends: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Closed,
    /// It has passed its barrier, and opens a session when the phase ends.
    Confirmed,
    /// It waits for the response to the report with this sequence number.
    Calling(u64),
    Open,
}

struct Leader {
    id: SessionId,
    gate: Gate<u64, Item>,
    /// When it notices that it is deposed.
    stops: Option<u64>,
    phase: Phase,
    phase_ends: u64,
    /// The id of the limiter, as far as it knows.
    limiter: u64,
    /// The index of the limiter that its calls reach.
    route: usize,
    /// The work that it has handed out, and when that ends.
    held: Vec<(usize, u64)>,
    /// Its workers have no free slot until then.
    busy_until: u64,
    /// The permits of the last response, while none of them is used.
    unused: Vec<Grant>,
}

struct Host {
    limiter: Limiter,
    /// When it notices that it is deposed.
    stops: Option<u64>,
    /// The last session of each range, with its next sequence number.
    sessions: BTreeMap<HashRange, (SessionId, u64)>,
    /// The ids that [`Bug::AcceptsOlderSession`] has given to sessions.
    renamed: BTreeMap<SessionId, SessionId>,
}

enum Message {
    /// For the limiter with this index.
    Report(usize, Report),
    /// The same, after the limiter's barrier.
    Confirmed(usize, Report),
    ReportResponse(SessionId, u64, ReportResponse),
}

struct World {
    bug: Option<Bug>,
    random: Random,
    origin: Instant,
    now: u64,
    queues: Arc<HubQueues>,
    /// In order of arrival.
    work: Vec<Work>,
    arrived: usize,
    leaders: Vec<Leader>,
    hosts: Vec<Host>,
    /// By time of arrival and a random number.
    network: BTreeMap<(u64, u64), Message>,
    /// When turns were handed out, and to which tenant.
    turns: Vec<(u64, Arc<str>)>,
}

fn queues(bug: Option<Bug>) -> Arc<HubQueues> {
    let all = Need::ALL.map(|need| {
        let (name, of_queue, of_tenant, _) = QUEUES[need as usize];
        let limits = |scope, count| match bug == Some(Bug::Loosens(need, scope)) {
            true => limit(need, 3 * count),
            false => limit(need, count),
        };
        let of_queue = limits(Scope::Queue, of_queue);
        (name, definition(of_queue, limits(Scope::Tenant, of_tenant)))
    });
    with(&HubQueues::default(), all)
}

fn workload(random: &mut Random) -> Vec<Work> {
    let mut work = Vec::new();
    for need in Need::ALL {
        let (queue, .., count) = QUEUES[need as usize];
        work.extend((0..count).map(|_| Work {
            hash: HashRange::around(random.next(), 64),
            need,
            account: Account {
                queue: queue.into(),
                tenant: random.pick(&TENANTS).into(),
            },
            lane: LaneKey {
                class: random.below(2),
                queue: queue.into(),
                need,
                priority: random.pick(&[Priority::FIRST, Priority::DEFAULT]),
                is_given_back: false,
            },
            arrives: random.below(FAULTS_END / 2),
            takes: random.pick(&[40, 200, 600, 1_500]),
            ends: None,
        }));
    }
    work.sort_by_key(|it| it.arrives);
    work
}

impl Leader {
    fn hold(&mut self, index: usize, work: &Work) {
        let position = match work.need {
            Need::Start => QueuePosition::Since(work.arrives as i64),
            Need::Turn | Need::Run => QueuePosition::InTurn,
        };
        let item = Item {
            flow: index as u64 / 4,
            ticket: index as u64,
            tokens: 1,
        };
        self.gate.hold(
            work.lane.clone(),
            work.account.tenant.clone(),
            position,
            item,
        );
    }

    fn enter(&mut self, phase: Phase, ends: u64) {
        (self.phase, self.phase_ends) = (phase, ends);
    }
}

impl World {
    fn run(seed: u64, bug: Option<Bug>) -> Result<(), Failure> {
        let mut random = Random(seed);
        let mut world = Self {
            bug,
            work: workload(&mut random),
            random,
            origin: Instant::now(),
            now: 0,
            queues: queues(None),
            arrived: 0,
            leaders: Vec::new(),
            hosts: Vec::new(),
            network: BTreeMap::new(),
            turns: Vec::new(),
        };
        world.replace_limiter();
        for range in HashRange::around(0, 0).halves() {
            world.elect(range, 1);
        }
        while world.work.iter().any(|it| it.ends.is_none()) {
            if world.now > DEADLINE {
                return Err(Failure::Stuck);
            }
            world.step()?;
        }
        Ok(())
    }

    fn instant(&self) -> Instant {
        self.origin + ms(self.now)
    }

    fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    fn fault(&mut self, one_in: u64) -> bool {
        self.now < FAULTS_END && self.random.one_in(one_in)
    }

    fn step(&mut self) -> Result<(), Failure> {
        self.now += STEP;
        let (now, instant) = (self.now, self.instant());
        self.leaders.retain(|it| it.stops.is_none_or(|at| at > now));
        if self.fault(70) {
            self.replace_limiter();
        }
        if self.fault(30) {
            self.replace_leader();
        }
        while let Some(work) = self.work.get(self.arrived).filter(|it| it.arrives <= now) {
            let leads = |it: &&mut Leader| it.stops.is_none() && it.id.range.covers(work.hash);
            let leader = self.leaders.iter_mut().find(leads).expect("it has one");
            leader.hold(self.arrived, work);
            self.arrived += 1;
        }
        for host in &mut self.hosts {
            if host.stops.is_none_or(|at| at > now) && host.limiter.next_tick() <= instant {
                host.limiter.tick(instant);
            }
        }
        while let Some(first) = self.network.first_entry().filter(|it| it.key().0 <= now) {
            let message = first.remove();
            self.deliver(message);
        }
        for index in 0..self.leaders.len() {
            self.serve_workers(index)?;
            self.keep_session(index);
        }
        Ok(())
    }

    fn replace_limiter(&mut self) {
        if let Some(last) = self.hosts.last_mut() {
            last.stops = Some(self.now + self.random.below(4_000));
        }
        let id = self.hosts.len() as u64 + 1;
        self.hosts.push(Host {
            limiter: Limiter::new(id, queues(self.bug), self.instant()),
            stops: None,
            sessions: BTreeMap::new(),
            renamed: BTreeMap::new(),
        });
        if self.has(Bug::GrantsBeforeAllHaveOpened) {
            let leading = self.leaders.iter().filter(|it| it.stops.is_none());
            for range in Vec::from_iter(leading.map(|it| it.id.range)) {
                self.open_empty_session(range, 0);
            }
        }
    }

    /// Deposes a leader, and elects one for its partition or for each half of it.
    fn replace_leader(&mut self) {
        let leading = (0..self.leaders.len()).filter(|it| self.leaders[*it].stops.is_none());
        let deposed = self.random.pick(&Vec::from_iter(leading));
        self.leaders[deposed].stops = Some(self.now + self.random.below(4_000));
        let SessionId { range, term, .. } = self.leaders[deposed].id;
        if range.bits() < 3 && self.random.one_in(6) {
            for half in range.halves() {
                // The terms of a half say nothing about those of the whole.
                self.elect(half, 1);
                if self.has(Bug::ForgetsSplitPartition) {
                    self.open_empty_session(half, 0);
                }
            }
        } else {
            self.elect(range, term + 1);
            if self.has(Bug::ForgetsDeposedLeader) {
                self.open_empty_session(range, term);
            }
        }
    }

    fn elect(&mut self, range: HashRange, term: u64) {
        let mut leader = Leader {
            id: SessionId {
                range,
                term,
                number: 0,
            },
            gate: Gate::new(self.queues.clone()),
            stops: None,
            phase: Phase::Closed,
            phase_ends: self.now + self.random.below(200),
            limiter: 0,
            route: self.route(),
            held: Vec::new(),
            busy_until: 0,
            unused: Vec::new(),
        };
        for (index, work) in self.work[..self.arrived].iter_mut().enumerate() {
            if !range.covers(work.hash) || work.ends.is_some_and(|at| at <= self.now) {
                continue;
            }
            // Some leases of activities are not taken over.
            if work.need == Need::Run && self.random.one_in(3) {
                work.ends = None;
            }
            match work.ends {
                Some(ends) => {
                    leader.gate.add_usage(&work.account, usage(work.need));
                    leader.held.push((index, ends));
                }
                None => leader.hold(index, work),
            }
        }
        self.leaders.push(leader);
    }

    /// Tells the present limiter that a partition holds nothing, in the last session of a term.
    fn open_empty_session(&mut self, range: HashRange, term: u64) {
        let now = self.instant();
        let limiter = &mut self.hosts.last_mut().expect("there is one").limiter;
        let number = u64::MAX;
        let report = Report {
            limiter: limiter.id(),
            sorted_at: self.queues.sorted_at(),
            revision: None,
            session: SessionId {
                range,
                term,
                number,
            },
            sequence: 0,
            usage: Vec::new(),
            demands: Vec::new(),
            crowded: Vec::new(),
        };
        limiter.report(report, now);
    }

    /// Returns the present limiter, or by a fault the one before it.
    fn route(&mut self) -> usize {
        let is_stale = self.fault(3);
        (self.hosts.len() - 1).saturating_sub(is_stale.into())
    }

    fn delay(&mut self) -> u64 {
        match self.fault(25) {
            true => self.random.below(1_500),
            false => self.random.below(2) * STEP,
        }
    }

    fn send(&mut self, message: Message) {
        if !self.fault(50) {
            let key = (self.now + self.delay(), self.random.next());
            self.network.insert(key, message);
        }
    }

    fn deliver(&mut self, message: Message) {
        match message {
            Message::Report(host, report) if report.sequence == 0 && report.limiter != 0 => {
                if self.hosts[host].stops.is_none() || self.has(Bug::LimiterSkipsBarrier) {
                    self.send(Message::Confirmed(host, report));
                }
            }
            Message::Report(host, report) | Message::Confirmed(host, report) => {
                if self.hosts[host].stops.is_none_or(|at| at > self.now) {
                    let (id, sequence) = (report.session, report.sequence);
                    let response = self.respond(host, report);
                    self.send(Message::ReportResponse(id, sequence, response));
                }
            }
            Message::ReportResponse(id, sequence, response) => self.receive(id, sequence, response),
        }
    }

    fn respond(&mut self, host: usize, mut report: Report) -> ReportResponse {
        let now = self.instant();
        let host = &mut self.hosts[host];
        if self.bug == Some(Bug::AcceptsOlderSession) {
            let latest = SessionId {
                term: host.renamed.len() as u64,
                ..report.session
            };
            report.session = *host.renamed.entry(report.session).or_insert(latest);
        }
        if self.bug == Some(Bug::CountsEarlierReports)
            && report.sequence > 0
            && let Some(present) = host.sessions.get(&report.session.range)
        {
            (report.session, report.sequence) = *present;
        }
        let (id, next) = (report.session, report.sequence + 1);
        let response = host.limiter.report(report, now);
        if matches!(response, ReportResponse::Permits { .. }) {
            host.sessions.insert(id.range, (id, next));
        }
        response
    }

    fn receive(&mut self, id: SessionId, sequence: u64, response: ReportResponse) {
        let (now, instant) = (self.now, self.instant());
        let is_sender = |it: &&mut Leader| (it.id.range, it.id.term) == (id.range, id.term);
        let Some(leader) = self.leaders.iter_mut().find(is_sender) else {
            return;
        };
        let is_awaited = (leader.id, leader.phase) == (id, Phase::Calling(sequence));
        match response {
            ReportResponse::Permits {
                grants,
                is_contended,
                ..
            } if is_awaited => {
                leader.unused.clone_from(&grants);
                leader.gate.receive(id, grants, is_contended, instant);
                leader.enter(Phase::Open, now + REPORT_INTERVAL);
            }
            // The gate has to ignore it.
            ReportResponse::Permits { grants, .. } if leader.id != id => {
                let is_rewritten = self.bug == Some(Bug::TakesEarlierResponses);
                let id = if is_rewritten { leader.id } else { id };
                leader.gate.receive(id, grants, true, instant);
            }
            ReportResponse::Reopen { limiter } if is_awaited => {
                leader.limiter = limiter;
                leader.enter(Phase::Closed, now);
            }
            ReportResponse::Permits { .. } | ReportResponse::Reopen { .. } => {}
        }
    }

    fn keep_session(&mut self, index: usize) {
        let (now, instant) = (self.now, self.instant());
        let is_due = self.leaders[index].phase_ends <= now;
        let report = match self.leaders[index].phase {
            Phase::Closed if is_due => {
                let (delay, skips) = (self.delay(), self.has(Bug::LeaderSkipsBarrier));
                let leader = &mut self.leaders[index];
                if leader.limiter == 0 || leader.stops.is_none() || skips {
                    leader.enter(Phase::Confirmed, now + delay);
                }
                return;
            }
            Phase::Confirmed if is_due => {
                let leader = &mut self.leaders[index];
                leader.id.number += 1;
                let report = leader.gate.open(leader.limiter, leader.id);
                let unused = std::mem::take(&mut leader.unused);
                if self.bug == Some(Bug::KeepsUnusedPermits) {
                    leader.gate.receive(leader.id, unused, true, instant);
                }
                Some(report)
            }
            Phase::Calling(_) if is_due => {
                self.leaders[index].route = self.route();
                None
            }
            Phase::Open => {
                let leader = &mut self.leaders[index];
                let host = &self.hosts[leader.route];
                let id = host.renamed.get(&leader.id).unwrap_or(&leader.id);
                let is_woken = host.stops.is_some_and(|at| at <= now) || host.limiter.has_news(*id);
                if !is_due && !is_woken && leader.gate.has_news(leader.id) == Some(false) {
                    return;
                }
                leader.gate.report(leader.id)
            }
            Phase::Closed | Phase::Confirmed | Phase::Calling(_) => return,
        };
        let leader = &mut self.leaders[index];
        let Some(report) = report else {
            return leader.enter(Phase::Closed, now);
        };
        leader.enter(Phase::Calling(report.sequence), now + REPORT_TIMEOUT);
        let route = leader.route;
        self.send(Message::Report(route, report));
    }

    fn serve_workers(&mut self, index: usize) -> Result<(), Failure> {
        let (now, instant) = (self.now, self.instant());
        if self.fault(25) {
            self.leaders[index].busy_until = now + self.random.below(600);
        }
        let leader = &mut self.leaders[index];
        for (ended, _) in leader.held.extract_if(.., |(_, ends)| *ends <= now) {
            let work = &self.work[ended];
            leader.gate.subtract_usage(&work.account, usage(work.need));
        }
        if leader.gate.next_expiry().is_some_and(|at| at <= instant) {
            leader.unused.clear();
            leader.gate.expire(instant, |class| *class == 0);
        }
        if now % 500 == 0 {
            leader.gate.sweep();
        }
        let slots = 1 + self.random.below(4) as u32;
        while let leader = &mut self.leaders[index]
            && leader.busy_until <= now
            && leader.gate.ask(POOL, |_| true, slots).is_some()
        {
            let item = leader
                .gate
                .take(|_| true, slots, instant)
                .expect("offered")
                .item;
            let taken = item.ticket as usize;
            let work = &mut self.work[taken];
            leader.gate.add_usage(&work.account, usage(work.need));
            leader.held.push((taken, now + work.takes));
            leader.unused.clear();
            if leader.stops.is_none() {
                let before = work.ends.replace(now + work.takes);
                assert_eq!(before, None, "an item was handed out twice");
                self.count(taken)?;
            }
        }
        Ok(())
    }

    /// Checks the limits after an item was handed out.
    fn count(&mut self, taken: usize) -> Result<(), Failure> {
        let Work { need, account, .. } = &self.work[taken];
        let (_, of_queue, of_tenant, _) = QUEUES[*need as usize];
        if *need == Need::Turn {
            self.turns.push((self.now, account.tenant.clone()));
        }
        for (scope, limit) in [(Scope::Queue, of_queue), (Scope::Tenant, of_tenant)] {
            let counts = |tenant: &str| scope == Scope::Queue || *tenant == *account.tenant;
            let is_exceeded = if *need == Need::Turn {
                // In thousandths of an item. The burst is 1.
                let allowed = |since| 1_000 + u64::from(limit) * (self.now - since + 350);
                let turns = self.turns.iter().rev().filter(|(_, it)| counts(it));
                (1..).zip(turns).any(|(n, (at, _))| n * 1_000 > allowed(at))
            } else {
                let running = self.work.iter().filter(|it| {
                    it.need == *need && it.ends > Some(self.now) && counts(&it.account.tenant)
                });
                running.count() > limit as usize
            };
            if is_exceeded {
                return Err(Failure::Exceeded(*need, scope));
            }
        }
        Ok(())
    }
}

fn exceeds(seed: u64, bug: Bug) -> bool {
    matches!(World::run(seed, Some(bug)), Err(Failure::Exceeded(..)))
}

#[test]
fn limits_hold_under_faults_and_all_work_is_handed_out_after_them() {
    for seed in 0..60 {
        assert_eq!(World::run(seed, None), Ok(()), "seed {seed}");
    }
}

#[test]
fn a_limit_is_exceeded_without_each_rule() {
    for bug in BROKEN_RULES {
        assert!((0..400).any(|seed| exceeds(seed, bug)), "{bug:?}");
    }
}

#[test]
fn each_counter_notices_a_limit_that_is_too_high() {
    for need in Need::ALL {
        for scope in [Scope::Queue, Scope::Tenant] {
            let (bug, expected) = (Bug::Loosens(need, scope), Failure::Exceeded(need, scope));
            let is_noticed = (0..400).any(|seed| World::run(seed, Some(bug)) == Err(expected));
            assert!(is_noticed, "{bug:?}");
        }
    }
}

#[test]
#[ignore = "takes minutes, and is part of the soak"]
fn many_seeds() {
    std::thread::scope(|scope| {
        for bug in BROKEN_RULES {
            scope.spawn(move || {
                let exceeded = (0..400).filter(|seed| exceeds(*seed, bug)).count();
                println!("{bug:?}: {exceeded} of 400 runs exceed a limit");
                assert!(exceeded > 0, "{bug:?}");
            });
        }
        for seeds in [0..500, 500..1_000, 1_000..1_500, 1_500..2_000] {
            scope.spawn(|| {
                let failed = BTreeSet::from_iter(seeds.filter(|it| World::run(*it, None).is_err()));
                assert!(failed.is_empty(), "seeds {failed:?}");
            });
        }
    });
}
