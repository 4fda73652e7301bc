//! Tests of the pace against a model of a worker: a pool of threads that takes its items in order.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::probing::HOLD_MAX;
use super::*;

const ACTIVITY: WorkKind = WorkKind::Activity;
const LIMIT: u32 = 200;
const PYTHON: ThreadPool = ThreadPool {
    assumed: 6,
    runs_batches: true,
};
const JAVA: ThreadPool = ThreadPool {
    assumed: 1,
    runs_batches: false,
};

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

/// Time that a message takes between the worker and its node.
const LATENCY: Duration = MILLISECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Job {
    Activity { sent_at: Instant, takes: Duration },
    Probe { round: u64, index: u32 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Arrives(Job),
    ProbeCall { round: u64, index: u32 },
    ThreadIsFree,
    LeaseEnds { has_response: bool },
    Timer,
}

/// A stream with a backlog, and its worker.
struct Model {
    pace: Pace,
    start: Instant,
    now: Instant,
    /// By their time, and then in the order in which they were added.
    events: BinaryHeap<Reverse<(Instant, u64, Event)>>,
    last_event: u64,
    timer: Option<Instant>,
    backlog: VecDeque<Duration>,
    leased: u32,
    /// How much later the node receives a result than the worker gets its response.
    report_lag: Duration,
    timeout: Duration,
    responds_to_probes: bool,
    free_threads: u32,
    queue: VecDeque<Job>,
    /// When each activity has begun, and for how long it had waited inside the worker.
    begun: Vec<(Duration, Duration)>,
    most_leased: u32,
    probes: u32,
}

impl Model {
    fn new(pool: ThreadPool, threads: u32, spare: Spare, backlog: &[Duration]) -> Self {
        let now = Instant::now();
        let mut pace = Pace::new(pool, [LIMIT; 3], 0, now);
        pace.set_spare(spare, now);
        Self {
            pace,
            start: now,
            now,
            events: BinaryHeap::new(),
            last_event: 0,
            timer: None,
            backlog: backlog.iter().copied().collect(),
            leased: 0,
            report_lag: Duration::ZERO,
            timeout: Duration::MAX,
            responds_to_probes: true,
            free_threads: threads,
            queue: VecDeque::new(),
            begun: Vec::new(),
            most_leased: 0,
            probes: 0,
        }
    }

    fn after(&mut self, delay: Duration, event: Event) {
        self.last_event += 1;
        self.events
            .push(Reverse((self.now + delay, self.last_event, event)));
    }

    /// Runs until all activities have begun.
    fn run(mut self) -> Self {
        let total = self.backlog.len();
        self.poll();
        while self.begun.len() < total {
            let Reverse((at, _, event)) =
                self.events.pop().expect("work waits, and nothing happens");
            self.now = at;
            self.handle(event);
        }
        self
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Arrives(Job::Probe { .. }) if !self.responds_to_probes => {}
            Event::Arrives(job) => self.queue.push_back(job),
            Event::ThreadIsFree => self.free_threads += 1,
            Event::ProbeCall { round, index } => {
                match self.pace.hold(round, index, self.now) {
                    Some(until) => self.after(until - self.now, event),
                    None => self.after(LATENCY, Event::ThreadIsFree),
                }
                self.poll();
            }
            Event::LeaseEnds { has_response } => {
                self.leased -= 1;
                let ends = Ends {
                    responded: has_response.into(),
                    without_response: (!has_response).into(),
                };
                self.pace.note_ends(ACTIVITY, ends, self.now);
                self.poll();
            }
            Event::Timer if self.timer == Some(self.now) => self.poll(),
            Event::Timer => {}
        }
        while self.free_threads > 0
            && let Some(job) = self.queue.pop_front()
        {
            self.free_threads -= 1;
            self.begin(job);
        }
    }

    fn begin(&mut self, job: Job) {
        match job {
            Job::Probe { round, index } => self.after(LATENCY, Event::ProbeCall { round, index }),
            Job::Activity { sent_at, takes } => {
                self.begun.push((self.now - self.start, self.now - sent_at));
                self.after(takes + 2 * LATENCY, Event::ThreadIsFree);
                let has_response = takes < self.timeout;
                let ends_after = takes.min(self.timeout) + LATENCY + self.report_lag;
                self.after(ends_after, Event::LeaseEnds { has_response });
            }
        }
    }

    /// Does what the stream does when it is woken.
    fn poll(&mut self) {
        let now = self.now;
        self.pace.advance(now);
        while self.leased < self.pace.window(ACTIVITY, now)
            && let Some(takes) = self.backlog.pop_front()
        {
            self.leased += 1;
            let sent_at = now;
            self.after(LATENCY, Event::Arrives(Job::Activity { sent_at, takes }));
        }
        self.most_leased = self.most_leased.max(self.leased);
        let leased = [0, self.leased, 0];
        if let Some((round, indexes)) = self.pace.begin_round(leased, now) {
            assert!(self.leased + indexes.end <= LIMIT);
            for index in indexes {
                self.probes += 1;
                self.after(LATENCY, Event::Arrives(Job::Probe { round, index }));
            }
        }
        let timer = self.pace.next_step(leased, now);
        if std::mem::replace(&mut self.timer, timer) != timer
            && let Some(at) = timer
        {
            assert!(at > now, "the stream would spin");
            self.after(at - now, Event::Timer);
        }
    }

    fn last_begin(&self) -> Duration {
        self.begun.last().expect("there was work").0
    }

    fn longest_wait(&self) -> Duration {
        let waits = self.begun.iter().map(|(_, waited)| *waited);
        waits.max().expect("there was work")
    }
}

#[test]
fn a_worker_has_as_many_long_items_as_threads() {
    for (pool, threads) in [
        (PYTHON, 6),
        (PYTHON, 7),
        (PYTHON, 150),
        (JAVA, 1),
        (JAVA, 16),
    ] {
        for spare in [Spare::None, Spare::Few] {
            for takes in [SECOND, 300 * SECOND, HOUR] {
                let backlog = vec![takes; 4 * threads as usize];
                let model = Model::new(pool, threads, spare, &backlog).run();
                let case = format!("{threads} threads, {spare:?}, {takes:?}");
                assert_eq!(model.most_leased, threads, "{case}");
                assert!(model.last_begin() < 3 * takes + 3 * SECOND, "{case}");
            }
        }
    }
}

#[test]
fn a_large_pool_is_filled_within_a_second_although_nothing_ends() {
    for pool in [PYTHON, JAVA] {
        for spare in [Spare::None, Spare::Few] {
            let model = Model::new(pool, 1_000, spare, &[HOUR; LIMIT as usize]).run();
            assert!(model.last_begin() < SECOND, "{:?}", model.last_begin());
        }
    }
}

#[test]
fn a_worker_gets_what_it_asks_for_and_no_probes_without_task_queues() {
    for pool in [PYTHON, JAVA] {
        let model = Model::new(pool, pool.assumed, Spare::Any, &[SECOND; 400]).run();
        assert_eq!((model.most_leased, model.probes), (LIMIT, 0));
    }
}

#[test]
fn batches_are_not_paced_if_activities_leave_no_slot_for_probes() {
    let now = Instant::now();
    let pace = Pace::new(PYTHON, [LIMIT, 1, LIMIT], 0, now);
    let windows = WorkKind::ALL.map(|kind| pace.window(kind, now));
    assert_eq!(windows, [LIMIT, 1, LIMIT]);
}

#[test]
fn timeouts_do_not_rely_on_the_default_number_of_threads() {
    let most_leased = |spare| Model::new(PYTHON, 2, spare, &[HOUR; 20]).run().most_leased;
    assert_eq!((most_leased(Spare::None), most_leased(Spare::Few)), (2, 6));
}

#[test]
fn short_work_gets_spare_items_and_keeps_the_threads_busy() {
    let backlog = vec![MILLISECOND; 60_000];
    for (spare, most) in [(Spare::None, 6), (Spare::Few, 22), (Spare::Any, LIMIT)] {
        let model = Model::new(PYTHON, 6, spare, &backlog).run();
        assert_eq!(model.most_leased, most);
        let unpaced = (MILLISECOND + 2 * LATENCY) * 10_000;
        assert!(model.last_begin() < unpaced + unpaced / 50, "{spare:?}");
    }
}

#[test]
fn probes_are_rare_while_they_find_nothing() {
    let probes_in = |seconds: usize| {
        let backlog = vec![SECOND; 6 * seconds];
        Model::new(PYTHON, 6, Spare::Few, &backlog).run().probes
    };
    assert_eq!([10, 240, 1_200].map(probes_in), [36, 36, 60]);
    let short = Model::new(PYTHON, 6, Spare::Few, &vec![20 * MILLISECOND; 30_000]).run();
    assert_eq!(short.probes, 36);
    let few = Model::new(PYTHON, 2, Spare::None, &[SECOND; 7_200]).run();
    assert!(few.probes <= 12 * 30, "{}", few.probes);
    let blocked = Model::new(PYTHON, 6, Spare::Few, &[24 * HOUR; 7]).run();
    assert!(blocked.probes <= 12 * 13, "{}", blocked.probes);
    let with_room = Model::new(PYTHON, 6, Spare::Few, &[HOUR; 5]).run();
    assert_eq!(with_room.probes, 0);
}

#[test]
fn occupied_slots_stop_turns_only_if_a_probe_can_find_a_free_thread() {
    for (threads, occupied, windows) in [
        (2, 1, [LIMIT, 1, LIMIT]),
        (2, 2, [LIMIT, 0, LIMIT]),
        (1, 1, [0, 0, 0]),
    ] {
        let now = Instant::now();
        let mut pace = Pace::new(PYTHON, [LIMIT, 2, LIMIT], 0, now);
        assert_eq!(pace.hold(0, 0, now), None, "it responds to probes");
        pace.threads = [threads; 3];
        pace.set_occupied(occupied, now);
        pace.note_ends(ACTIVITY, Ends::of(occupied, occupied), now);
        assert_eq!(
            pace.windows(threads - occupied, now),
            windows,
            "{occupied} of {threads}"
        );
    }
}

#[test]
fn threads_that_were_occupied_when_the_stream_opened_are_found_later() {
    for (free, occupied, within) in [(2, 4, 20 * SECOND), (10, 40, 270 * SECOND)] {
        let mut model = Model::new(PYTHON, free, Spare::None, &[SECOND; 5_000]);
        for _ in 0..occupied {
            model.after(60 * SECOND, Event::ThreadIsFree);
        }
        let begun = model.run().begun;
        let period = 50 * SECOND + within..60 * SECOND + within;
        let recent = begun.iter().filter(|(at, _)| period.contains(at)).count();
        assert!(
            recent > 10 * free as usize + 10,
            "{recent} with {free} threads"
        );
    }
}

#[test]
fn threads_that_hang_beyond_a_timeout_get_no_items_until_they_return() {
    let backlog = [&[600 * SECOND; 4][..], &[10 * SECOND; 200]].concat();
    let mut model = Model::new(PYTHON, 6, Spare::None, &backlog);
    model.timeout = 15 * SECOND;
    let model = model.run();
    assert!(model.longest_wait() < SECOND, "{:?}", model.longest_wait());
    assert_eq!(model.pace.window(ACTIVITY, model.now), 6);
}

#[test]
fn a_worker_whose_threads_all_hang_has_room_for_one_item() {
    let now = Instant::now();
    let mut pace = Pace::new(PYTHON, [LIMIT; 3], 0, now);
    pace.threads = [6; 3];
    let ends = Ends {
        responded: 0,
        without_response: 6,
    };
    pace.note_ends(ACTIVITY, ends, now);
    assert_eq!(pace.window(ACTIVITY, now), 1);
}

#[test]
fn a_worker_that_ignores_probes_gets_what_it_asks_for() {
    let mut model = Model::new(PYTHON, LIMIT, Spare::None, &[SECOND; 400]);
    model.responds_to_probes = false;
    assert_eq!(model.run().most_leased, LIMIT);
}

#[test]
fn only_calls_that_are_open_together_count_and_each_once() {
    let start = Instant::now();
    let at = |milliseconds| start + milliseconds * MILLISECOND;
    let mut pace = Pace::new(PYTHON, [LIMIT; 3], 7, start);
    assert_eq!(pace.begin_round([0, 1, 0], start), Some((8, 0..12)));
    for (round, index, now, until) in [
        (7, 0, 1, None),
        (8, 0, 2, Some(52)),
        (8, 0, 30, Some(52)),
        (8, 1, 40, Some(90)),
        (8, 64, 41, None),
        (8, 2, 90, None),
    ] {
        assert_eq!(pace.hold(round, index, at(now)), until.map(at), "at {now}");
    }
    let mut windows = |now| {
        pace.advance(at(now));
        WorkKind::ALL.map(|kind| pace.window(kind, at(now)))
    };
    assert_eq!([windows(139), windows(140)], [[LIMIT, 1, 1], [LIMIT, 3, 2]]);
}

#[test]
fn batches_are_paced_only_if_they_share_the_pool() {
    let now = Instant::now();
    for (pool, window, probes) in [(PYTHON, 6, Some((1, 0..12))), (JAVA, LIMIT, None)] {
        let mut pace = Pace::new(pool, [LIMIT; 3], 0, now);
        pace.set_spare(Spare::Few, now);
        assert_eq!(pace.window(WorkKind::Entity, now), window);
        assert_eq!(pace.begin_round([0, 0, 6], now), probes);
    }
}

/// Durations from a millisecond to an hour, each order of magnitude about as often as another.
fn durations() -> impl Strategy<Value = Vec<Duration>> {
    let duration = |bits| {
        (0..=bits, 0..1_u64 << 22).prop_map(|(it, ms): (u32, u64)| {
            MILLISECOND + Duration::from_millis(ms >> (22 - it)).min(HOUR)
        })
    };
    let uneven = (0..=22_u32).prop_flat_map(move |it| prop::collection::vec(duration(it), 1..300));
    let constant = (duration(22), 1..300_usize).prop_map(|(it, items)| vec![it; items]);
    prop_oneof![uneven, constant]
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(128) })]

    #[test]
    fn no_item_waits_for_another_inside_a_worker_if_there_are_timeouts(
        pool in prop_oneof![Just(PYTHON), Just(JAVA)],
        threads in prop_oneof![1..=12_u32, 1..=LIMIT],
        backlog in durations(),
        lag in 0..50_u32,
    ) {
        let mut model = Model::new(pool, threads, Spare::None, &backlog);
        model.report_lag = lag * MILLISECOND;
        let model = model.run();
        prop_assert!(model.most_leased <= threads);
        prop_assert!(model.longest_wait() < 2 * HOLD_MAX, "{:?}", model.longest_wait());
    }

    #[test]
    fn work_begins_about_as_soon_as_without_pacing(
        threads in prop_oneof![1..=12_u32, 1..=LIMIT],
        spare in prop_oneof![Just(Spare::None), Just(Spare::Few), Just(Spare::Any)],
        backlog in durations(),
    ) {
        let model = Model::new(PYTHON, threads, spare, &backlog).run();
        let mut free_at = BinaryHeap::from(vec![Reverse(Duration::ZERO); threads as usize]);
        for (takes, (begun, _)) in backlog.iter().zip(&model.begun) {
            let Reverse(unpaced) = free_at.pop().expect("there are threads");
            free_at.push(Reverse(unpaced + *takes + 2 * LATENCY));
            prop_assert!(*begun < unpaced + unpaced / 20 + 3 * SECOND, "{begun:?}, not {unpaced:?}");
        }
    }
}
