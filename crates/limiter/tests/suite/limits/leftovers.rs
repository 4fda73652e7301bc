//! Lanes whose workers are busy or give their items back get the permits that are left over, and do not hold each other up.

use longhaul_limiter::WorkerPool;

use super::*;

/// The workers for the class [`UNWANTED`]. They ask only when a test says so, and take nothing.
const BUSY: WorkerPool = WorkerPool(2);

/// A first turn that workers have given back, and for which a stream asks.
const GIVEN_BACK: Work = Work {
    partition: 1,
    need: Need::Start,
    position: QueuePosition::Since(2),
    is_given_back: true,
    ..RUN
};

/// An older first turn that no stream takes.
const UNCLAIMED: Work = Work {
    need: Need::Start,
    class: UNWANTED,
    position: QueuePosition::Since(1),
    ..RUN
};

impl Cluster {
    /// Adds an item whose workers have asked for it once, and stay connected without taking it.
    fn add_unclaimed(&mut self, work: Work) {
        self.add(1, work);
        self.leaders[work.partition].gate.ask(BUSY, |_| true, 1);
        self.pass(3 * PERMIT_LIFETIME, ms(1));
    }

    /// Lets a busy worker ask in all partitions, as it does when it has a free slot for a moment.
    fn ask_everywhere(&mut self, pool: WorkerPool) {
        for leader in &mut self.leaders {
            leader.gate.ask(pool, |class| *class == UNWANTED, 1);
        }
    }

    /// Returns a cluster with a limit of 1, whose permit is at one of the many lanes of a busy worker.
    fn with_busy(pool: WorkerPool, work: Work) -> Self {
        let mut cluster = Self::new(limit(work.need, 1), NO_LIMITS);
        for partition in 0..PARTITIONS {
            cluster.add(10, work.at(partition));
        }
        cluster.ask_everywhere(pool);
        cluster.settle();
        cluster
    }

    /// Returns whether an item of a partition gets a permit within a second.
    fn permits_soon(&mut self, partition: usize) -> bool {
        (0..1_000).any(|_| {
            self.pass(ms(1), ms(1));
            self.leaders[partition].gate.next_expiry().is_some()
        })
    }
}

#[test]
fn a_lane_for_leftovers_gets_a_rate_only_while_no_other_work_waits() {
    let mut cluster = Cluster::new(limit(Need::Turn, 10), NO_LIMITS);
    let returned = Work {
        is_given_back: true,
        ..RUN
    };
    cluster.add(
        100,
        returned
            .of("returned")
            .needing(Need::Start)
            .with(Priority::FIRST),
    );
    cluster.add(20, RUN.of("sound").at(1).with(Priority::LAST));
    let counts = |it: &Cluster| {
        (
            it.count("sound", Need::Run),
            it.count("returned", Need::Start),
        )
    };
    cluster.pass(ms(2_050), ms(1));
    assert_eq!(counts(&cluster), (20, 0));
    cluster.pass(ms(1_000), ms(1));
    assert_eq!(counts(&cluster), (20, 10));
}

#[test]
fn given_back_items_are_tried_again_oldest_first_whatever_their_priorities() {
    let mut cluster = Cluster::new(limit(Need::Turn, 1), NO_LIMITS);
    let later = Work {
        position: QueuePosition::Since(3),
        ..GIVEN_BACK
    };
    cluster.add(20, later.with(Priority::FIRST));
    cluster.add(1, GIVEN_BACK);
    cluster.pass(ms(1_100), ms(1));
    assert_eq!(cluster.handed_out[0].position, GIVEN_BACK.position);
}

#[test]
fn an_expired_permit_goes_to_an_item_for_which_a_stream_asks() {
    let rejected = Work {
        is_given_back: true,
        ..UNCLAIMED
    };
    for limits in [limit(Need::Start, 1), limit(Need::Turn, 2)] {
        for work in [UNCLAIMED, rejected] {
            for priority in [Priority::DEFAULT, Priority::FIRST] {
                let mut cluster = Cluster::new(limits, NO_LIMITS);
                for partition in 0..PARTITIONS {
                    cluster.add_unclaimed(work.with(priority).at(partition));
                }
                cluster.add(1, GIVEN_BACK);
                cluster.pass(PERMIT_LIFETIME + ms(10), ms(1));
                assert_eq!(
                    cluster.running.len(),
                    1,
                    "{limits:?}, {work:?}, {priority:?}"
                );
            }
        }
    }
}

#[test]
fn given_back_items_of_another_tenant_do_not_take_the_turn_at_an_expired_permit() {
    let mut cluster = Cluster::new(limit(Need::Start, 100), limit(Need::Start, 1));
    cluster.add_unclaimed(UNCLAIMED.of("waiting"));
    cluster.add(1, GIVEN_BACK.of("waiting"));
    for _ in 0..20 {
        cluster.add(1, GIVEN_BACK.of("other"));
        cluster.pass(ms(20), ms(1));
        cluster.end(1);
    }
    assert_eq!(cluster.count("waiting", Need::Start), 1);
}

#[test]
fn busy_workers_get_permits_beside_older_items_that_are_given_back_or_rejected() {
    for class in [GIVEN_BACK.class, UNWANTED] {
        let mut cluster = Cluster::new(limit(Need::Turn, 10), NO_LIMITS);
        let position = QueuePosition::Since(0);
        let older = Work {
            class,
            position,
            ..GIVEN_BACK
        };
        cluster.add(100, older);
        cluster.add_unclaimed(older);
        cluster.add_unclaimed(UNCLAIMED);
        assert!(cluster.permits_soon(UNCLAIMED.partition), "{older:?}");
    }
}

#[test]
fn an_idle_worker_waits_for_one_permit_of_a_busy_pool_and_not_for_one_in_each_partition() {
    let urgent = UNCLAIMED.needing(Need::Run).with(Priority::FIRST);
    let younger = Work {
        is_given_back: false,
        ..GIVEN_BACK
    };
    for (of_busy, of_idle) in [(urgent, RUN), (UNCLAIMED, younger), (UNCLAIMED, GIVEN_BACK)] {
        let mut cluster = Cluster::with_busy(BUSY, of_busy);
        cluster.add(10, of_idle);
        for _ in 0..10 {
            cluster.pass(PERMIT_LIFETIME + ms(10), ms(1));
            assert_eq!(cluster.running.len(), 1, "{of_idle:?}");
            cluster.ask_everywhere(BUSY);
            cluster.end(1);
            assert!(cluster.running.is_empty(), "{of_busy:?} goes first again");
        }
    }
}

#[test]
fn a_pool_counts_as_busy_for_two_seconds() {
    let mut cluster = Cluster::with_busy(BUSY, UNCLAIMED.needing(Need::Run).with(Priority::FIRST));
    cluster.add(100, RUN);
    cluster.pass(PERMIT_LIFETIME + ms(1_900), ms(1));
    cluster.end(50);
    cluster.pass(ms(200), ms(1));
    cluster.end(1);
    assert_eq!((cluster.handed_out.len(), cluster.running.len()), (51, 0));
}

#[test]
fn an_expiry_keeps_the_priorities_within_a_pool() {
    let mut cluster = Cluster::with_busy(POOL, UNCLAIMED.needing(Need::Run).with(Priority::FIRST));
    cluster.add(1, RUN);
    cluster.pass(3 * PERMIT_LIFETIME, ms(1));
    assert!(cluster.handed_out.is_empty());
}

#[test]
fn a_freed_slot_waits_for_the_urgent_work_of_a_worker_that_has_lately_had_a_free_slot() {
    let mut cluster = Cluster::with_busy(BUSY, UNCLAIMED.needing(Need::Run).with(Priority::FIRST));
    cluster.pass(10 * PERMIT_LIFETIME, ms(1));
    cluster.ask_everywhere(BUSY);
    cluster.pass(10 * PERMIT_LIFETIME, ms(1));
    cluster.add(100, RUN);
    for (pause, running) in [(400, 0), (400, 0), (60_000, 1)] {
        cluster.pass(ms(pause), ms(10));
        assert_eq!(
            cluster.running.len(),
            1,
            "an expired permit goes to the idle worker"
        );
        cluster.end(1);
        assert_eq!(cluster.running.len(), running, "after {pause} ms");
    }
}

#[test]
fn busy_pools_that_ask_in_turn_do_not_pass_a_permit_among_themselves() {
    let mut cluster = Cluster::with_busy(BUSY, UNCLAIMED.needing(Need::Run).with(Priority::FIRST));
    cluster.pass(10 * PERMIT_LIFETIME, ms(1));
    for round in 0..20 {
        for (number, leader) in (10..13).zip(&mut cluster.leaders) {
            leader
                .gate
                .ask(WorkerPool(number), |class| *class == UNWANTED, 1);
        }
        cluster.add((round == 0).into(), RUN);
        cluster.pass(ms(100), ms(1));
    }
    assert_eq!(cluster.running.len(), 1);
}
