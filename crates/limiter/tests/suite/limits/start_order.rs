//! A tenant's instances start oldest first, in any order in which streams ask partitions, and even if lanes have little room.

use super::*;

const TENANTS: [&str; 5] = ["a", "b", "c", "d", "e"];

fn start(tenant: &'static str, since: i64, partition: usize) -> Work {
    Work {
        position: QueuePosition::Since(since),
        ..RUN.needing(Need::Start).of(tenant).at(partition)
    }
}

/// Returns a cluster in which each tenant runs one instance at a time, and whose limiter knows these starts before any stream asks.
fn with_starts(starts: impl IntoIterator<Item = Work>) -> Cluster {
    let mut cluster = Cluster::new(NO_LIMITS, limit(Need::Start, 1));
    cluster.slots = None;
    starts.into_iter().for_each(|it| cluster.add(1, it));
    cluster.settle();
    cluster.slots = Some(1);
    cluster
}

fn started(cluster: &Cluster, tenant: &str) -> Vec<QueuePosition> {
    let of_tenant = cluster.handed_out.iter().filter(|it| it.tenant == tenant);
    of_tenant.map(|it| it.position).collect()
}

#[test]
fn each_tenant_keeps_its_order_while_tenants_compete_for_the_room_of_lanes() {
    for classes in [1, 2] {
        let starts = (0..40_u8).map(|number| {
            let (tenant, partition) = (usize::from(number) % 5, usize::from(number) * 7 / 3);
            Work {
                class: number / 20 % classes,
                ..start(TENANTS[tenant], number.into(), partition % PARTITIONS)
            }
        });
        let mut cluster = with_starts(starts);
        if classes > 1 {
            // The limiter learns which classes a pool accepts only from the partitions that it has asked.
            for leader in &mut cluster.leaders {
                leader.gate.ask(POOL, |_| true, 1);
                leader.gate.close();
            }
            cluster.limiter = Limiter::new(2, cluster.queues.clone(), cluster.now);
        }
        cluster.end(40);
        for (first, tenant) in (0..).zip(TENANTS) {
            let expected = Vec::from_iter((first..40).step_by(5).map(QueuePosition::Since));
            assert_eq!(started(&cluster, tenant), expected, "{classes} classes");
        }
    }
}

#[test]
fn a_start_waits_for_an_older_one_in_a_partition_that_no_stream_has_asked() {
    let mut cluster = with_starts([start("a", 1, 1), start("a", 2, 0), start("b", 3, 0)]);
    cluster.leaders[1].is_asked = false;
    cluster.pass(ms(2_000), ms(10));
    assert_eq!(started(&cluster, "a"), []);
    assert_eq!(started(&cluster, "b"), [QueuePosition::Since(3)]);
    cluster.leaders[1].is_asked = true;
    cluster.end(3);
    assert_eq!(started(&cluster, "a"), [1, 2].map(QueuePosition::Since));
}

#[test]
fn a_start_does_not_wait_for_an_older_one_that_its_workers_do_not_take() {
    let older = start("a", 1, 1);
    let unwanted = Work {
        class: UNWANTED,
        ..older
    };
    let given_back = Work {
        is_given_back: true,
        ..older
    };
    for older in [unwanted, given_back, older.with(Priority::LAST)] {
        let mut cluster = with_starts([older, start("a", 2, 0)]);
        cluster.leaders[1].is_asked = false;
        cluster.settle();
        assert_eq!(
            started(&cluster, "a"),
            [QueuePosition::Since(2)],
            "{older:?}"
        );
    }
}

#[test]
fn a_start_stops_waiting_when_the_older_one_is_removed_or_its_partition_is_silent() {
    for is_removed in [true, false] {
        let mut cluster = with_starts([start("a", 1, 1), start("a", 2, 0)]);
        cluster.leaders[1].is_asked = false;
        cluster.settle();
        if is_removed {
            cluster.leaders[1].gate.remove(&0, |_, _| true);
        } else {
            cluster.leaders[1].is_silent = true;
            cluster.pass(SILENCE_MAX + ms(1_000), ms(100));
        }
        cluster.settle();
        assert_eq!(started(&cluster, "a"), [QueuePosition::Since(2)]);
    }
}

#[test]
fn a_partition_that_workers_cannot_reach_stops_no_starts_unless_tenants_have_instance_limits() {
    let mut cluster = Cluster::new(limit(Need::Start, 1), NO_LIMITS);
    cluster.leaders[1].is_asked = false;
    cluster.add(1, start("a", 1, 1));
    cluster.add(1, start("a", 2, 0));
    cluster.settle();
    assert_eq!(started(&cluster, "a"), [QueuePosition::Since(2)]);
}

/// Returns a cluster that was paused while each partition got a start of the tenant `a`, the last partition the oldest one.
fn paused_with_starts() -> Cluster {
    let mut cluster = with_starts([]);
    cluster.define(with_pause(&cluster, Some(Pause::default())));
    for (since, partition) in (1..).zip((0..PARTITIONS).rev()) {
        cluster.add(1, start("a", since, partition));
    }
    cluster.pass(ms(5_000), ms(100));
    cluster
}

fn with_pause(cluster: &Cluster, pause: Option<Pause>) -> Arc<HubQueues> {
    let change = Change {
        pause: Some(pause),
        ..Change::default()
    };
    Arc::new(cluster.queues.changed(change))
}

#[test]
fn starts_keep_their_order_when_partitions_learn_one_by_one_that_a_pause_has_ended() {
    let mut cluster = paused_with_starts();
    let resumed = with_pause(&cluster, None);
    for partition in 0..PARTITIONS {
        cluster.leaders[partition].gate.define(resumed.clone());
        cluster.pass(ms(100), ms(10));
    }
    cluster.end(4);
    assert_eq!(
        started(&cluster, "a"),
        [1, 2, 3, 4].map(QueuePosition::Since)
    );
}

#[test]
fn a_silent_partition_delays_starts_after_a_pause_only_briefly() {
    let mut cluster = paused_with_starts();
    cluster.leaders[3].is_silent = true;
    cluster.define(with_pause(&cluster, None));
    cluster.pass(ms(900), ms(10));
    assert_eq!(started(&cluster, "a"), []);
    cluster.pass(ms(150), ms(10));
    assert_eq!(started(&cluster, "a"), [QueuePosition::Since(2)]);
}

#[test]
fn starts_keep_their_order_while_the_halves_of_a_split_open_their_sessions() {
    let mut cluster = with_starts([]);
    let [first, second] = cluster.leaders[0].id.range.halves();
    let id = SessionId {
        range: second,
        ..cluster.leaders[0].id
    };
    cluster.leaders[0].id.range = first;
    cluster.leaders.push(Leader {
        gate: Gate::new(cluster.queues.clone()),
        id,
        reported: cluster.now,
        is_silent: true,
        is_asked: true,
        vacancies: Vec::new(),
    });
    cluster.add(1, start("a", 1, PARTITIONS));
    cluster.add(1, start("a", 2, 0));
    cluster.pass(ms(300), ms(10));
    cluster.leaders[PARTITIONS].is_silent = false;
    cluster.end(2);
    assert_eq!(started(&cluster, "a"), [1, 2].map(QueuePosition::Since));
}

/// Returns a cluster whose partition 1 has work on disk, and has been asked for the oldest start of the tenant `a`.
fn with_a_lookup() -> Cluster {
    let mut cluster = with_starts([start("a", 2, 0)]);
    cluster.leaders[1].gate.set_crowded(vec![QUEUE.into()]);
    let id = cluster.leaders[1].id;
    let report = cluster.leaders[1].gate.report(id).expect("it is open");
    cluster.limiter.report(report, cluster.now);
    while cluster.leaders[1].vacancies.is_empty() {
        assert!(cluster.exchange());
    }
    assert!(cluster.leaders[1].vacancies[0].is_lookup());
    cluster
}

#[test]
fn a_start_waits_for_an_older_one_on_disk() {
    let mut cluster = with_a_lookup();
    cluster.add(1, start("a", 1, 1));
    cluster.end(1);
    assert_eq!(started(&cluster, "a"), [1, 2].map(QueuePosition::Since));
}

#[test]
fn a_partition_that_does_not_respond_to_a_lookup_delays_starts_only_once() {
    let mut cluster = with_a_lookup();
    cluster.leaders[1].is_silent = true;
    cluster.pass(ms(900), ms(10));
    assert_eq!(started(&cluster, "a"), []);
    cluster.pass(ms(700), ms(10));
    cluster.add(1, start("b", 3, 0));
    cluster.settle();
    assert_eq!(cluster.handed_out.len(), 2);
}

#[test]
fn an_urgent_start_keeps_the_next_slot_during_its_lookup() {
    let mut cluster = Cluster::new(limit(Need::Start, 1), limit(Need::Start, 1));
    cluster.leaders[1].gate.set_crowded(vec![QUEUE.into()]);
    cluster.settle();
    for (since, tenant) in (0..).zip(["a", "b", "c"]) {
        cluster.add(1, start(tenant, since, 0));
    }
    cluster.settle();
    cluster.add(1, start("d", 3, 0).with(Priority::FIRST));
    cluster.end(1);
    assert_eq!(cluster.handed_out[1].tenant, "d");
}
