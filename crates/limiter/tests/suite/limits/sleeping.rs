//! Tenants whose instances only sleep take little memory, and keep their limits.

use longhaul_types::InstanceId;

use super::*;

const START: Work = Work {
    need: Need::Start,
    ..RUN
};

fn set_slot(cluster: &mut Cluster, partition: usize, id: &str, holds: bool) {
    let (tenant, _) = id.split_once(':').expect("a tenant");
    let account = Account {
        queue: QUEUE.into(),
        tenant: tenant.into(),
    };
    let gate = &mut cluster.leaders[partition].gate;
    gate.set_slot(&InstanceId::trusted(id), holds.then_some(&account));
}

#[test]
fn a_sleeping_tenant_takes_about_a_hundred_bytes() {
    const TENANTS: usize = 5_000;
    let mut cluster = Cluster::new(NO_LIMITS, limit(Need::Start, 1));
    cluster.settle();
    for number in 0..TENANTS {
        set_slot(&mut cluster, 0, &format!("{number:036}:1"), true);
    }
    cluster.pass(ms(1_000), ms(500));
    let bytes = cluster.leaders[0].gate.account_bytes() / TENANTS;
    assert!((80..=110).contains(&bytes), "{bytes}");
}

#[test]
fn sleeping_instances_count_after_sweeps_and_in_new_sessions() {
    let disturbances: [fn(&mut Cluster); 3] = [
        |it| it.pass(ms(25_000), ms(500)),
        |it| it.leaders[1].gate.close(),
        |it| it.limiter = Limiter::new(2, it.queues.clone(), it.now),
    ];
    // A small account has no entry in its partition's ledger, and a large one does.
    for (instances, disturb) in [2, 30]
        .into_iter()
        .flat_map(|n| disturbances.map(|it| (n, it)))
    {
        let mut cluster = Cluster::new(NO_LIMITS, limit(Need::Start, instances));
        for number in 0..instances as usize {
            set_slot(&mut cluster, number % 2, &format!("a:{number}"), true);
        }
        cluster.settle();
        cluster.add(2, START.of("a").at(2));
        cluster.settle();
        disturb(&mut cluster);
        cluster.pass(ms(2_000), ms(100));
        assert_eq!(cluster.count("a", Need::Start), 0);

        set_slot(&mut cluster, 1, "a:1", false);
        cluster.pass(ms(2_000), ms(100));
        assert_eq!(cluster.count("a", Need::Start), 1);
    }
}

#[test]
fn the_instances_of_a_silent_partition_stop_counting() {
    for (limits, tenant_limits) in [
        (limit(Need::Start, 1), NO_LIMITS),
        (NO_LIMITS, limit(Need::Start, 1)),
    ] {
        let mut cluster = Cluster::new(limits, tenant_limits);
        set_slot(&mut cluster, 1, "a:1", true);
        cluster.add(2, START.of("a"));
        cluster.settle();
        cluster.leaders[1].is_silent = true;
        cluster.pass(SILENCE_MAX - ms(1_000), ms(500));
        assert_eq!(cluster.count("a", Need::Start), 0);
        cluster.pass(ms(2_000), ms(100));
        assert_eq!(cluster.count("a", Need::Start), 1);
    }
}

#[test]
fn the_room_of_thousands_of_waiting_tenants_is_estimated_from_some_of_them() {
    let mut cluster = Cluster::new(NO_LIMITS, limit(Need::Start, 1));
    cluster.slots = None;
    for number in 0..3_000 {
        let tenant: &str = String::leak(format!("{number:04}"));
        for partition in [number % PARTITIONS, (number + 1) % PARTITIONS] {
            cluster.add(1, START.of(tenant).at(partition));
        }
        if number % 2 == 0 {
            set_slot(&mut cluster, 0, &format!("{tenant}:1"), true);
        }
    }
    cluster.settle();
    assert_eq!(cluster.status().room[Need::Start as usize], 1_500);
}
