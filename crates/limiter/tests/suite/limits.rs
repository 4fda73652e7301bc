//! Gates and a limiter without faults between them: the order of the work, and the use of the limits.

mod batches;
mod leftovers;
mod passing;
mod sleeping;
mod start_order;
mod vacancies;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use longhaul_limiter::{
    Account, Change, Definition, Gate, HubQueues, LaneKey, Limit, Limiter, Limits, Need,
    PERMIT_LIFETIME, Pause, Priority, QueuePosition, ReportResponse, SILENCE_MAX, SessionId,
    Status, Vacancy,
};
use longhaul_types::HashRange;

use crate::common::{Item, POOL, definition, limit, ms, usage, with};

const QUEUE: &str = "work";
const PARTITIONS: usize = 4;
const NO_LIMITS: Limits = Limits {
    rate: None,
    concurrency: None,
    instances: None,
};

/// The class of the items that no worker accepts.
const UNWANTED: u8 = 9;

#[derive(Clone, Copy, Debug)]
struct Work {
    partition: usize,
    tenant: &'static str,
    need: Need,
    priority: Priority,
    class: u8,
    flow: Option<u64>,
    position: QueuePosition,
    /// The tokens that it could use; once it is handed out, those that it has used.
    tokens: u32,
    is_given_back: bool,
}

const RUN: Work = Work {
    partition: 0,
    tenant: "",
    need: Need::Run,
    priority: Priority::DEFAULT,
    class: 0,
    flow: None,
    position: QueuePosition::InTurn,
    tokens: 1,
    is_given_back: false,
};

impl Work {
    fn at(self, partition: usize) -> Self {
        Self { partition, ..self }
    }

    fn of(self, tenant: &'static str) -> Self {
        Self { tenant, ..self }
    }

    fn needing(self, need: Need) -> Self {
        Self { need, ..self }
    }

    fn with(self, priority: Priority) -> Self {
        Self { priority, ..self }
    }

    fn account(self) -> Account {
        Account {
            queue: QUEUE.into(),
            tenant: self.tenant.into(),
        }
    }
}

struct Leader {
    gate: Gate<u8, Item>,
    id: SessionId,
    reported: Instant,
    is_silent: bool,
    /// Whether streams ask this partition for work.
    is_asked: bool,
    vacancies: Vec<Vacancy>,
}

struct Cluster {
    queues: Arc<HubQueues>,
    limiter: Limiter,
    leaders: Vec<Leader>,
    now: Instant,
    /// The free slots that streams name; `None` while no stream asks.
    slots: Option<u32>,
    /// By ticket.
    work: Vec<Work>,
    handed_out: Vec<Work>,
    /// The activities and instances that have not ended.
    running: VecDeque<Work>,
}

impl Cluster {
    fn new(limits: Limits, tenant_limits: Limits) -> Self {
        let queues = with(
            &HubQueues::default(),
            [(QUEUE, definition(limits, tenant_limits))],
        );
        let now = Instant::now();
        let leaders = (0..PARTITIONS as u64).map(|index| Leader {
            gate: Gate::new(queues.clone()),
            id: SessionId {
                range: HashRange::around(index << 62, 2),
                term: 1,
                number: 0,
            },
            reported: now,
            is_silent: false,
            is_asked: true,
            vacancies: Vec::new(),
        });
        Self {
            limiter: Limiter::new(1, queues.clone(), now),
            leaders: leaders.collect(),
            queues,
            now,
            slots: Some(200),
            work: Vec::new(),
            handed_out: Vec::new(),
            running: VecDeque::new(),
        }
    }

    fn add(&mut self, count: usize, work: Work) {
        for _ in 0..count {
            let ticket = self.work.len() as u64;
            self.work.push(work);
            let key = LaneKey {
                class: work.class,
                queue: QUEUE.into(),
                need: work.need,
                priority: work.priority,
                is_given_back: work.is_given_back,
            };
            let flow = work.flow.unwrap_or(ticket);
            let gate = &mut self.leaders[work.partition].gate;
            gate.hold(
                key,
                work.tenant.into(),
                work.position,
                Item {
                    flow,
                    ticket,
                    tokens: work.tokens,
                },
            );
        }
    }

    fn define(&mut self, queues: Arc<HubQueues>) {
        self.limiter.define(queues.clone(), self.now);
        for leader in &mut self.leaders {
            leader.gate.define(queues.clone());
        }
        self.queues = queues;
        self.settle();
    }

    fn set(&mut self, definition: Definition) {
        self.define(with(&self.queues, [(QUEUE, definition)]));
    }

    /// Lets each partition hand out the items with permits, and send a report if one is due. Returns whether any was.
    fn exchange(&mut self) -> bool {
        let mut has_reported = false;
        for leader in self.leaders.iter_mut().filter(|it| !it.is_silent) {
            let (gate, accepts) = (&mut leader.gate, |class: &u8| *class != UNWANTED);
            gate.expire(self.now, |_| self.slots.is_some());
            while let Some(slots) = self.slots.filter(|_| leader.is_asked)
                && gate.ask(POOL, accepts, slots).is_some()
            {
                let taken = gate.take(accepts, slots, self.now).expect("offered");
                let mut work = self.work[taken.item.ticket as usize];
                work.tokens = taken.tokens.unwrap_or(work.tokens);
                gate.add_usage(&work.account(), usage(work.need));
                self.handed_out.push(work);
                self.running
                    .extend((work.need != Need::Turn).then_some(work));
            }
            gate.take_woken();
            let is_due =
                self.limiter.has_news(leader.id) || self.now >= leader.reported + ms(1_000);
            let report = match gate.has_news(leader.id) {
                Some(false) if !is_due => continue,
                Some(_) => gate.report(leader.id).expect("it is open"),
                None => {
                    leader.id.number += 1;
                    gate.open(self.limiter.id(), leader.id)
                }
            };
            (leader.reported, has_reported) = (self.now, true);
            match self.limiter.report(report, self.now) {
                ReportResponse::Permits {
                    grants,
                    is_contended,
                    vacancies,
                } => {
                    gate.receive(leader.id, grants, is_contended, self.now);
                    leader.vacancies.extend(vacancies);
                }
                ReportResponse::Reopen { .. } => gate.close(),
            }
        }
        has_reported
    }

    fn settle(&mut self) {
        assert!((0..100).any(|_| !self.exchange()), "reports never end");
    }

    /// Lets time pass in steps. Each message takes up to one of them.
    fn pass(&mut self, time: Duration, step: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.now += step;
            if self.limiter.next_tick() <= self.now {
                self.limiter.tick(self.now);
            }
            self.exchange();
        }
    }

    /// Ends the oldest activity or instance.
    fn end_one(&mut self) {
        let work = self.running.pop_front().expect("something runs");
        let gate = &mut self.leaders[work.partition].gate;
        gate.subtract_usage(&work.account(), usage(work.need));
        self.settle();
    }

    fn end(&mut self, count: usize) {
        self.settle();
        (0..count).for_each(|_| self.end_one());
    }

    fn count(&self, tenant: &str, need: Need) -> usize {
        let all = self.handed_out.iter();
        all.filter(|it| (it.tenant, it.need) == (tenant, need))
            .count()
    }

    fn status(&mut self) -> Status {
        let (_, status) = self.limiter.statuses(self.now).next().expect("it had work");
        status
    }

    #[track_caller]
    fn assert_shares(&self, need: Need, expected: [(&str, usize); 2]) {
        let counts = expected.map(|(tenant, _)| self.count(tenant, need));
        let is_near = (0..2).all(|it| counts[it].abs_diff(expected[it].1) <= 2);
        assert!(is_near, "{counts:?} instead of {expected:?}");
    }
}

fn concurrency(count: u32) -> Cluster {
    Cluster::new(limit(Need::Run, count), NO_LIMITS)
}

#[test]
fn priority_goes_first_across_partitions_and_tenants() {
    let mut cluster = concurrency(1);
    for (index, priority) in Priority::ALL.into_iter().rev().enumerate() {
        let work = RUN.with(priority).of(["heavy", "light"][index % 2]);
        cluster.add(3, work.at(index % PARTITIONS));
        cluster.add(3, work.at((index + 1) % PARTITIONS));
    }
    cluster.end(30);
    let order = Vec::from_iter(cluster.handed_out.iter().map(|it| it.priority));
    assert!(order.len() == 30 && order.is_sorted(), "{order:?}");
}

#[test]
fn priority_gets_all_of_a_large_limit() {
    let mut cluster = concurrency(150);
    cluster.add(200, RUN);
    cluster.add(200, RUN.at(1).with(Priority::FIRST));
    cluster.settle();
    let first = cluster.running.iter().filter(|it| it.partition == 1);
    assert_eq!(first.count(), 150);
}

#[test]
fn tenants_take_turns_by_weight_in_any_partitions() {
    for need in [Need::Run, Need::Start] {
        for (heavy, light) in [(0..1, 0..1), (0..1, 1..4), (0..4, 3..4), (0..4, 0..4)] {
            let mut cluster = Cluster::new(limit(need, 2), NO_LIMITS);
            heavy.for_each(|it| cluster.add(100, RUN.needing(need).of("heavy").at(it)));
            light.for_each(|it| cluster.add(100, RUN.needing(need).of("light").at(it)));
            cluster.end(78);
            cluster.assert_shares(need, [("heavy", 60), ("light", 20)]);
        }
    }
}

#[test]
fn a_late_tenant_neither_waits_for_a_backlog_nor_catches_up() {
    let mut cluster = concurrency(1);
    cluster.add(100, RUN.of("early"));
    cluster.end(49);
    cluster.add(100, RUN.of("late").at(1));
    cluster.end(20);
    cluster.assert_shares(Need::Run, [("early", 60), ("late", 10)]);
}

#[test]
fn the_turns_of_a_tenant_do_not_hold_back_its_activities() {
    let mut cluster = concurrency(1);
    cluster.add(100, RUN.of("busy"));
    cluster.add(100, RUN.of("calm"));
    for _ in 0..39 {
        cluster.add(1, RUN.of("busy").needing(Need::Turn));
        cluster.end(1);
    }
    cluster.assert_shares(Need::Run, [("busy", 20), ("calm", 20)]);
}

#[test]
fn weights_hold_between_items_of_a_higher_priority() {
    let mut cluster = concurrency(1);
    cluster.add(100, RUN.of("heavy"));
    cluster.add(100, RUN.of("light"));
    for _ in 0..39 {
        cluster.add(1, RUN.of("urgent").with(Priority::FIRST));
        cluster.end(2);
    }
    cluster.assert_shares(Need::Run, [("heavy", 30), ("light", 10)]);
}

#[test]
fn a_rate_is_divided_by_weight_across_needs() {
    let mut cluster = Cluster::new(limit(Need::Turn, 10), NO_LIMITS);
    cluster.add(100, RUN.of("heavy"));
    cluster.add(100, RUN.of("light").needing(Need::Turn));
    cluster.pass(ms(8_050), ms(1));
    let counts = [("heavy", Need::Run), ("light", Need::Turn)].map(|(a, b)| cluster.count(a, b));
    assert!(matches!(counts, [59..=61, 19..=21]), "{counts:?}");
}

#[test]
fn turns_and_activities_alternate_under_a_rate_and_a_concurrency() {
    let rate = limit(Need::Turn, 10);
    let mut cluster = Cluster::new(rate, NO_LIMITS);
    cluster.add(200, RUN.of("runs"));
    cluster.add(200, RUN.of("turns").needing(Need::Turn));
    cluster.pass(ms(5_000), ms(1));
    let concurrency = Some(1_000);
    let both = Limits {
        concurrency,
        ..rate
    };
    // The limiter may learn of a change after all sessions have been opened again.
    let queues = with(&cluster.queues, [(QUEUE, definition(both, NO_LIMITS))]);
    cluster.limiter.define(queues, cluster.now);
    cluster.add(200, RUN.of("late"));
    cluster.handed_out.clear();
    cluster.pass(ms(4_050), ms(1));
    cluster.assert_shares(Need::Run, [("runs", 10), ("late", 10)]);
}

#[test]
fn tenants_take_turns_under_a_slow_rate() {
    let rate = "2/m".parse().ok();
    let mut cluster = Cluster::new(Limits { rate, ..NO_LIMITS }, NO_LIMITS);
    for tenant in ["first", "second"] {
        cluster.add(20, RUN.of(tenant).needing(Need::Turn));
    }
    cluster.pass(ms(615_000), ms(200));
    cluster.assert_shares(Need::Turn, [("first", 10), ("second", 10)]);
}

#[test]
fn instances_begin_oldest_first_across_partitions() {
    let mut cluster = Cluster::new(limit(Need::Start, 1), NO_LIMITS);
    for since in (0..40).map(|it| it * 17 % 40) {
        let position = QueuePosition::Since(since);
        let start = RUN.needing(Need::Start).at(since as usize / 7 % PARTITIONS);
        cluster.add(1, Work { position, ..start });
    }
    cluster.end(40);
    let order = Vec::from_iter(cluster.handed_out.iter().map(|it| it.position));
    assert_eq!(order, Vec::from_iter((0..40).map(QueuePosition::Since)));
}

#[test]
fn a_fan_out_of_two_activities_takes_turns_with_other_instances() {
    let mut cluster = concurrency(1);
    let flow = Some(1_000);
    for class in [0, UNWANTED].repeat(20) {
        cluster.add(1, Work { flow, class, ..RUN });
    }
    cluster.add(1, RUN);
    cluster.end(21);
    let position = cluster.handed_out.iter().position(|it| it.flow.is_none());
    assert!(matches!(position, Some(1..=2)), "{position:?}");
}

#[test]
fn an_item_keeps_its_position_when_its_permit_expires() {
    let mut cluster = concurrency(1);
    let flow = Some(1_000);
    cluster.add(20, Work { flow, ..RUN });
    cluster.end(18);
    cluster.slots = None;
    cluster.end(1);
    cluster.add(5, RUN);
    cluster.pass(PERMIT_LIFETIME, ms(10));
    cluster.slots = Some(1);
    cluster.settle();
    assert_eq!(cluster.running[0].flow, flow);
}

#[test]
fn one_partition_or_all_use_exactly_the_limit() {
    for need in [Need::Run, Need::Start] {
        for (count, partitions) in [(1, 1), (1, 4), (5, 1), (5, 4), (600, 1), (600, 4)] {
            let mut cluster = Cluster::new(limit(need, count), NO_LIMITS);
            (0..partitions).for_each(|it| cluster.add(700, RUN.needing(need).at(it)));
            cluster.end(10);
            assert_eq!(cluster.running.len(), count as usize, "{need:?}");
        }
    }
}

#[test]
fn a_tenant_at_its_limit_leaves_the_rest_to_others() {
    let mut cluster = Cluster::new(limit(Need::Run, 10), limit(Need::Run, 2));
    (0..PARTITIONS).for_each(|it| cluster.add(10, RUN.of("heavy").at(it)));
    cluster.add(10, RUN.of("light").with(Priority::LAST));
    cluster.settle();
    let counts = ["heavy", "light"].map(|it| cluster.count(it, Need::Run));
    assert_eq!(counts, [2, 2]);
}

#[test]
fn the_status_names_the_limit_for_each_need() {
    let of_tenant = Limits {
        instances: Some(1),
        ..limit(Need::Run, 1)
    };
    let mut cluster = Cluster::new(NO_LIMITS, of_tenant);
    cluster.add(2, RUN);
    cluster.add(2, RUN.needing(Need::Start));
    let (need, class) = (Need::Turn, UNWANTED);
    cluster.add(1, Work { need, class, ..RUN });
    cluster.settle();
    let expected = [
        Some(Limit::TenantInstances),
        None,
        Some(Limit::TenantConcurrency),
    ];
    assert_eq!(cluster.status().held_by, expected);
}

#[test]
fn a_rate_is_reached_and_not_exceeded() {
    for (rate, seconds, partitions) in [(5, 30, 1), (5, 30, 4), (2_000, 2, 1), (2_000, 2, 4)] {
        let (limits, expected) = (limit(Need::Turn, rate), rate as usize * seconds);
        for mut cluster in [
            Cluster::new(limits, NO_LIMITS),
            Cluster::new(NO_LIMITS, limits),
        ] {
            for partition in 0..partitions {
                cluster.add(expected / partitions + 100, RUN.at(partition));
            }
            cluster.pass(ms(1_000 * seconds as u64), ms(3));
            let count = cluster.handed_out.len();
            let allowed = expected * 95 / 100..=expected;
            assert!(allowed.contains(&count), "{count} at {rate}/s");
        }
    }
}

#[test]
fn a_burst_follows_a_time_without_work_but_not_a_new_limiter() {
    let mut cluster = concurrency(1);
    cluster.set(Definition {
        burst: Some(7),
        ..definition(limit(Need::Turn, 5), NO_LIMITS)
    });
    cluster.pass(ms(5_000), ms(100));
    cluster.add(7, RUN);
    cluster.add(7, RUN.at(1));
    cluster.settle();
    assert_eq!(cluster.handed_out.len(), 7);

    cluster.now += ms(5_000);
    cluster.limiter = Limiter::new(2, cluster.queues.clone(), cluster.now);
    cluster.pass(ms(300), ms(10));
    assert_eq!(cluster.handed_out.len(), 8);
}

#[test]
fn a_changed_limit_stops_nothing_and_applies_to_waiting_work() {
    let mut cluster = concurrency(5);
    (0..PARTITIONS).for_each(|it| cluster.add(10, RUN.at(it)));
    cluster.settle();
    cluster.set(definition(limit(Need::Run, 2), NO_LIMITS));
    for expected in [5, 4, 3, 2, 2, 2] {
        assert_eq!(cluster.running.len(), expected);
        cluster.end(1);
    }
    cluster.set(definition(limit(Need::Run, 8), NO_LIMITS));
    assert_eq!(cluster.running.len(), 8);
}

#[test]
fn a_pause_takes_back_permits_and_hands_out_nothing_until_it_ends() {
    let active = definition(limit(Need::Run, 2), NO_LIMITS);
    let of_queue = |pause| Change {
        queues: [(
            QUEUE.into(),
            Some(Definition {
                pause,
                ..active.clone()
            }),
        )]
        .into(),
        pause: None,
    };
    let of_hub = |pause| Change {
        pause: Some(pause),
        ..Change::default()
    };
    for [pause, resume] in [
        [Some(Pause::default()), None].map(of_queue),
        [Some(Pause::default()), None].map(of_hub),
    ] {
        let mut cluster = concurrency(2);
        cluster.add(10, RUN);
        cluster.settle();
        cluster.slots = None;
        cluster.end(2);
        assert!(cluster.leaders[0].gate.next_expiry().is_some());
        cluster.slots = Some(10);
        cluster.define(Arc::new(cluster.queues.changed(pause)));
        cluster.add(10, RUN.at(1));
        cluster.pass(ms(3_000), ms(100));
        assert_eq!(cluster.running.len(), 0);
        cluster.define(Arc::new(cluster.queues.changed(resume)));
        cluster.end(18);
        assert_eq!(cluster.handed_out.len(), 20);
    }
}

#[test]
fn work_that_no_worker_accepts_holds_no_permit() {
    let mut cluster = concurrency(2);
    let (class, priority) = (UNWANTED, Priority::FIRST);
    cluster.add(10, Work { class, ..RUN }.with(priority));
    cluster.settle();
    cluster.add(10, RUN.at(1));
    cluster.settle();
    assert_eq!(cluster.running.len(), 2);
}

#[test]
fn permits_return_when_the_workers_have_gone() {
    let mut cluster = concurrency(2);
    cluster.add(10, RUN);
    cluster.settle();
    cluster.slots = None;
    cluster.end(2);
    assert_eq!(cluster.status().room[Need::Run as usize], 0);
    cluster.pass(PERMIT_LIFETIME, ms(10));
    assert_eq!(cluster.status().room[Need::Run as usize], 2);
}

#[test]
fn a_stream_that_names_no_slots_does_not_stop_a_lane() {
    let mut cluster = concurrency(2);
    cluster.add(10, RUN);
    cluster.slots = Some(0);
    cluster.settle();
    cluster.slots = Some(10);
    cluster.pass(ms(3_000), ms(100));
    assert_eq!(cluster.running.len(), 2);
}

#[test]
fn a_silent_partition_holds_nothing_after_30_seconds() {
    for has_new_limiter in [false, true] {
        let mut cluster = concurrency(2);
        cluster.add(2, RUN);
        cluster.settle();
        cluster.leaders[0].is_silent = true;
        if has_new_limiter {
            cluster.limiter = Limiter::new(2, cluster.queues.clone(), cluster.now);
        }
        cluster.add(10, RUN.at(1));
        cluster.pass(SILENCE_MAX - ms(100), ms(100));
        assert_eq!(cluster.running.len(), 2);
        assert_eq!(cluster.limiter.is_ready(), !has_new_limiter);
        cluster.pass(ms(1_000), ms(100));
        assert_eq!(cluster.running.len(), 4);
        assert_eq!(cluster.limiter.unheard(), [cluster.leaders[0].id.range]);

        // Once it is back, its activities count again.
        cluster.leaders[0].is_silent = false;
        cluster.running.rotate_left(2);
        cluster.end(2);
        assert_eq!(cluster.running.len(), 2);
        assert_eq!(cluster.limiter.unheard(), []);
    }
}

#[test]
fn permits_that_a_partition_does_not_fetch_go_to_others() {
    let mut cluster = concurrency(1);
    cluster.add(2, RUN);
    cluster.settle();
    cluster.add(1, RUN.at(1).with(Priority::FIRST));
    cluster.settle();
    cluster.leaders[1].is_silent = true;
    cluster.end(1);
    assert_eq!(cluster.running.len(), 0);
    cluster.pass(ms(2_000), ms(100));
    assert_eq!(cluster.running.len(), 1);
}

#[test]
fn nothing_is_kept_of_tenants_that_have_gone() {
    let of_tenant = Limits {
        concurrency: Some(1),
        ..limit(Need::Turn, 5)
    };
    let mut cluster = Cluster::new(limit(Need::Run, 20), of_tenant);
    // More than one report has room for.
    for index in 0..2_100 {
        let tenant = format!("customer-{index}").leak();
        cluster.add(1 + usize::from(index < 20), RUN.of(tenant));
    }
    cluster.pass(ms(1_000), ms(100));
    let mentions = |cluster: &Cluster| {
        let text = format!("{:?} {:?}", cluster.limiter, cluster.leaders[0].gate);
        text.matches("customer-").count()
    };
    assert!(mentions(&cluster) > 2_100);
    cluster.end(2_050);
    // The others are terminated, with a permit or without.
    cluster.slots = None;
    cluster.end(20);
    for flow in 0..2_120 {
        cluster.leaders[0].gate.remove(&flow, |_, _| true);
    }
    cluster.pass(ms(11_000), ms(100));
    assert_eq!(mentions(&cluster), 0);
    let gate = &mut cluster.leaders[0].gate;
    (0..2).for_each(|_| gate.sweep());
    assert_eq!(gate.lanes().count(), 0);
}

#[test]
fn a_tenant_without_a_backlog_passes_the_permits_of_one_with() {
    let mut cluster = Cluster::new(Limits::default(), Limits::default());
    cluster.slots = None;
    cluster.add(1_000, RUN.of("large"));
    cluster.settle();
    let report = |cluster: &mut Cluster| {
        cluster.leaders[0].gate.ask(POOL, |_| true, 8);
        cluster.settle();
    };
    let take = |cluster: &mut Cluster| {
        let taken = cluster.leaders[0]
            .gate
            .take(|_| true, 8, cluster.now)
            .expect("it has a permit");
        cluster.work[taken.item.ticket as usize].tenant
    };
    report(&mut cluster);
    cluster.add(1, RUN.of("small"));
    cluster.add(1, RUN.of("tiny"));
    assert_eq!([(); 3].map(|()| take(&mut cluster)), ["large"; 3]);
    report(&mut cluster);
    let mut next = [(); 3].map(|()| take(&mut cluster));
    assert_eq!(next[1], "large");
    next.sort_unstable();
    assert_eq!(next, ["large", "small", "tiny"]);
}
