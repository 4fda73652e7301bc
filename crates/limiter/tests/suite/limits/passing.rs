//! Small tenants pass a large one, whose permits wait for workers in every partition.

use super::*;

/// Returns a cluster in which `tenant` has a backlog, and fills the room of every lane.
fn filled_by(tenant: &'static str, of_tenants: Limits) -> Cluster {
    let mut cluster = Cluster::new(NO_LIMITS, of_tenants);
    cluster.slots = None;
    for partition in 0..PARTITIONS {
        cluster.add(200, RUN.of(tenant).at(partition));
        cluster.leaders[partition].gate.ask(POOL, |_| true, 1);
    }
    cluster.settle();
    cluster
}

fn passing(cluster: &Cluster) -> usize {
    let lanes = cluster.leaders.iter().flat_map(|it| it.gate.passing());
    lanes.map(|(_, permits)| permits).sum()
}

/// Takes an item that passes, or else one of this partition. Returns its tenant.
fn take(cluster: &mut Cluster, partition: usize) -> &'static str {
    let (now, leaders) = (cluster.now, &mut cluster.leaders);
    let passing = leaders
        .iter_mut()
        .find_map(|it| it.gate.take_passing(|_| true, 1, now));
    let taken = passing.or_else(|| leaders[partition].gate.take(|_| true, 1, now));
    cluster.settle();
    cluster.work[taken.expect("there is a permit").item.ticket as usize].tenant
}

#[test]
fn the_permit_of_a_small_tenant_needs_no_room() {
    let mut cluster = filled_by("large", NO_LIMITS);
    assert_eq!(passing(&cluster), 0);
    cluster.add(1, RUN.of("small").at(2));
    cluster.settle();
    assert_eq!([0, 2].map(|it| take(&mut cluster, it)), ["small", "large"]);
    assert_eq!(passing(&cluster), 0);
}

#[test]
fn a_tenant_passes_with_the_share_of_its_weight() {
    for (large, share) in [("light", 100), ("heavy", 50)] {
        let mut cluster = filled_by(large, NO_LIMITS);
        cluster.add(200, RUN.of("small"));
        cluster.settle();
        let taken = (0..200).map(|it| take(&mut cluster, 1 + it % 3));
        let small = taken.filter(|it| *it == "small").count();
        assert!(
            (share..share + 10).contains(&small),
            "{small} beside {large}"
        );
    }
}

#[test]
fn a_tenant_does_not_pass_its_own_limit() {
    let mut cluster = filled_by("large", limit(Need::Run, 10));
    for _ in 0..10 {
        let account = RUN.of("small").account();
        cluster.leaders[0]
            .gate
            .add_usage(&account, usage(Need::Run));
    }
    cluster.add(1, RUN.of("small"));
    cluster.settle();
    assert_eq!(passing(&cluster), 0);
}

#[test]
fn work_that_no_worker_accepts_does_not_pass() {
    let mut cluster = filled_by("large", NO_LIMITS);
    cluster.add(
        1,
        Work {
            class: UNWANTED,
            ..RUN
        }
        .of("small"),
    );
    cluster.settle();
    assert_eq!(passing(&cluster), 0);
}

#[test]
fn many_tenants_get_few_permits_without_room() {
    let mut cluster = filled_by("large", NO_LIMITS);
    for index in 0..100 {
        cluster.add(1, RUN.of(format!("customer-{index}").leak()));
    }
    cluster.settle();
    assert_eq!(passing(&cluster), 15);
}
