//! The limiter tells the partitions that keep tenants on disk when a tenant has room for that work.

use super::*;

/// Returns a cluster in which the tenant `a` has this much work, and whose partition 1 is crowded.
fn with_work(need: Need, tenant_limit: u32, items: usize) -> Cluster {
    let mut cluster = Cluster::new(NO_LIMITS, limit(need, tenant_limit));
    assert!(cluster.leaders[1].gate.set_crowded(vec![QUEUE.into()]));
    cluster.add(items, RUN.needing(need).of("a"));
    cluster.settle();
    cluster.leaders[1].vacancies.retain(|it| !it.is_lookup());
    cluster
}

fn vacancies(cluster: &mut Cluster) -> Vec<Vec<Vacancy>> {
    cluster.pass(ms(1_100), ms(100));
    cluster.settle();
    let leaders = cluster.leaders.iter_mut();
    leaders
        .map(|it| std::mem::take(&mut it.vacancies))
        .collect()
}

#[test]
fn only_crowded_partitions_learn_that_a_full_tenant_has_room() {
    for need in [Need::Start, Need::Run] {
        let mut cluster = with_work(need, 2, 2);
        for work in std::mem::take(&mut cluster.running) {
            let gate = &mut cluster.leaders[0].gate;
            gate.subtract_usage(&work.account(), usage(need));
        }
        let vacancy = Vacancy {
            account: RUN.of("a").account(),
            need,
            room: 2,
            was_full: true,
        };
        let expected = [vec![], vec![vacancy], vec![], vec![]];
        assert_eq!(vacancies(&mut cluster), expected);
    }
}

#[test]
fn there_is_no_vacancy_if_the_tenant_was_not_full_or_a_waiting_item_takes_its_slot() {
    for items in [1, 3] {
        let mut cluster = with_work(Need::Start, 2, items);
        cluster.end(1);
        assert_eq!(vacancies(&mut cluster).concat(), [], "{items} items");
    }
}

#[test]
fn a_partition_that_is_no_longer_crowded_gets_no_vacancies() {
    let mut cluster = with_work(Need::Start, 1, 1);
    assert!(cluster.leaders[1].gate.set_crowded(Vec::new()));
    cluster.end(1);
    assert_eq!(vacancies(&mut cluster).concat(), []);
}

fn drained(tenant: &'static str, need: Need, room: u32) -> Vacancy {
    Vacancy {
        account: RUN.of(tenant).account(),
        need,
        room,
        was_full: false,
    }
}

#[test]
fn a_crowded_partition_learns_that_a_tenant_has_room_left_after_its_last_item() {
    for need in [Need::Start, Need::Run] {
        let mut cluster = with_work(need, 5, 0);
        cluster.add(3, RUN.needing(need).of("a").at(1));
        let expected = [vec![], vec![drained("a", need, 2)], vec![], vec![]];
        assert_eq!(vacancies(&mut cluster), expected);
        cluster.add(2, RUN.needing(need).of("a").at(1));
        assert_eq!(vacancies(&mut cluster).concat(), [], "now it is full");
    }
}

#[test]
fn a_partition_that_evicts_the_work_of_a_tenant_learns_whether_it_has_room() {
    let mut cluster = with_work(Need::Run, 1, 1);
    cluster.slots = None;
    cluster.add(1, RUN.of("a").at(1));
    cluster.add(1, RUN.of("b").at(1));
    cluster.settle();
    for flow in [1, 2] {
        cluster.leaders[1].gate.remove(&flow, |_, _| true);
    }
    assert_eq!(vacancies(&mut cluster)[1], [drained("b", Need::Run, 1)]);
}

#[test]
fn a_raised_limit_of_one_tenant_is_a_vacancy() {
    let mut cluster = with_work(Need::Run, 1, 1);
    let mut raised = definition(NO_LIMITS, limit(Need::Run, 1));
    raised.tenants.entry("a".to_owned()).or_default().limits = limit(Need::Run, 3);
    cluster.set(raised);
    assert_eq!(vacancies(&mut cluster)[1], [drained("a", Need::Run, 2)]);
}

#[test]
fn a_free_slot_is_reported_at_once_although_no_work_waits_in_memory() {
    let mut cluster = with_work(Need::Run, 1, 1);
    cluster.end(1);
    assert_eq!(cluster.leaders[1].vacancies.len(), 1);
}
