//! A rate counts the operations of entities.

use super::*;

const BATCH: Work = Work { tokens: 50, ..RUN };

fn sizes(cluster: &Cluster) -> Vec<u32> {
    cluster.handed_out.iter().map(|it| it.tokens).collect()
}

/// Returns clusters with this rate for the task queue, and for each tenant, whose buckets are full.
fn with_rate(rate: u32) -> [Cluster; 2] {
    let rate = limit(Need::Turn, rate);
    [(rate, NO_LIMITS), (NO_LIMITS, rate)].map(|(limits, of_tenants)| {
        let mut cluster = Cluster::new(limits, of_tenants);
        cluster.pass(ms(1_000), ms(100));
        cluster
    })
}

#[test]
fn a_rate_is_reached_and_not_exceeded_by_operations() {
    for rate in [2, 400] {
        for mut cluster in with_rate(rate) {
            (0..PARTITIONS).for_each(|it| cluster.add(250, BATCH.at(it)));
            cluster.pass(ms(2_000), ms(5));
            let (operations, burst) = (sizes(&cluster).iter().sum(), rate.div_ceil(10));
            let allowed = rate * 2 * 95 / 100..=rate * 2 + burst;
            assert!(allowed.contains(&operations), "{operations} at {rate}/s");
        }
    }
}

#[test]
fn batches_are_whole_while_the_rate_has_tokens_for_them() {
    for mut cluster in with_rate(1_200) {
        cluster.add(4, BATCH);
        cluster.settle();
        assert_eq!(sizes(&cluster), [50, 50, 20]);
    }
    let mut cluster = concurrency(2);
    cluster.add(4, BATCH);
    cluster.settle();
    assert_eq!(sizes(&cluster), [50, 50]);
}

#[test]
fn an_unused_permit_returns_all_its_tokens() {
    let mut cluster = concurrency(1);
    cluster.set(Definition {
        burst: Some(50),
        ..definition(limit(Need::Turn, 10), NO_LIMITS)
    });
    cluster.slots = None;
    cluster.pass(ms(6_000), ms(100));
    cluster.add(1, BATCH);
    cluster.leaders[0].gate.ask(POOL, |_| true, 1);
    cluster.settle();
    assert!(cluster.leaders[0].gate.next_expiry().is_some());
    cluster.pass(PERMIT_LIFETIME, ms(10));
    assert!(cluster.leaders[0].gate.next_expiry().is_none());
    cluster.slots = Some(1);
    cluster.settle();
    assert_eq!(sizes(&cluster), [50]);
}
