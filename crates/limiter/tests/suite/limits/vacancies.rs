//! The limiter tells the partitions that keep tenants on disk when a full tenant has room again.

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
        cluster.end(2);
        let vacancy = Vacancy {
            account: RUN.of("a").account(),
            need,
            room: 2,
        };
        let expected = [vec![], vec![vacancy], vec![], vec![]];
        assert_eq!(vacancies(&mut cluster), expected);
    }
}

#[test]
fn there_is_no_vacancy_if_the_tenant_was_not_full_or_a_waiting_item_takes_its_place() {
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
