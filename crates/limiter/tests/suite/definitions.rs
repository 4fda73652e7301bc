//! The checks of definitions, and their stored form.

use std::time::Duration;

use longhaul_limiter::{
    Change, Definition, HubQueues, Limits, Pause, QUEUES_PER_HUB_MAX, TenantKey, TenantSettings,
};

/// Puts a number into a setting.
type Set = fn(&mut Definition, u32);

fn own(definition: &mut Definition) -> &mut TenantSettings {
    definition.tenants.entry("acme".to_owned()).or_default()
}

fn valid() -> Definition {
    let mut definition = Definition {
        tenant: Some(TenantKey::Instance),
        ..Definition::default()
    };
    definition.limits.rate = "5/s".parse().ok();
    definition
}

fn rejected(change: impl FnOnce(&mut Definition)) -> Option<&'static str> {
    let mut definition = valid();
    change(&mut definition);
    definition.check().err().map(|it| it.field)
}

fn queues(numbers: std::ops::Range<usize>) -> Change {
    let queues = numbers.map(|it| (format!("queue-{it}").into(), Some(valid())));
    Change {
        queues: queues.collect(),
        pause: None,
    }
}

#[test]
fn the_first_number_beyond_each_bound_is_rejected() {
    #[rustfmt::skip]
    let cases: [(&str, u32, u32, Set); 18] = [
        ("concurrency", 1, 0, |it, n| it.limits.concurrency = Some(n)),
        ("instances", 1, 0, |it, n| it.limits.instances = Some(n)),
        ("tenantConcurrency", 1, 0, |it, n| it.tenant_limits.concurrency = Some(n)),
        ("tenantInstances", 1, 0, |it, n| it.tenant_limits.instances = Some(n)),
        ("burst", 1, 0, |it, n| it.burst = Some(n)),
        ("maxDeliveries", 1, 0, |it, n| it.max_deliveries = Some(n)),
        ("timeout", 100, 99, |it, n| it.timeout = Some(Duration::from_millis(n.into()))),
        ("heartbeatTimeout", 1_000, 999, |it, n| it.heartbeat_timeout = Some(Duration::from_millis(n.into()))),
        ("timeout", 365, 366, |it, n| it.timeout = Some(Duration::from_secs(86_400) * n)),
        ("tenants", 1, 0, |it, n| own(it).weight = Some(n)),
        ("tenants", 1_000, 1_001, |it, n| own(it).weight = Some(n)),
        ("tenants", 1, 0, |it, n| own(it).limits.concurrency = Some(n)),
        ("tenants", 1, 0, |it, n| own(it).limits.instances = Some(n)),
        ("tenants", 256, 257, |it, n| it.tenants = [("a".repeat(n as usize), *own(it))].into()),
        ("tenants", 1_000, 1_001, |it, n| it.tenants = (0..n).map(|n| (n.to_string(), *own(it))).collect()),
        ("orchestrations", 100, 101, |it, n| it.names[0] = (0..n).map(|n| n.to_string()).collect()),
        ("activities", 256, 257, |it, n| it.names[1] = vec!["a".repeat(n as usize)]),
        ("entities", 1, 0, |it, n| it.names[2] = vec!["a".repeat(n as usize)]),
    ];
    for (field, last, beyond, set) in cases {
        assert_eq!(rejected(|it| set(it, last)), None, "{field} {last}");
        assert_eq!(rejected(|it| set(it, beyond)), Some(field), "{beyond}");
    }
}

#[test]
fn a_name_has_no_spaces_at_its_ends_and_a_star_only_at_its_end() {
    let rejected = |name: &str| rejected(|it| it.names[1] = vec![name.to_owned()]);
    for name in ["*", "Import*", "Send mail"] {
        assert_eq!(rejected(name), None, "{name}");
    }
    for name in ["*Import", "Im*port", "Import**", " Import", "Import "] {
        assert_eq!(rejected(name), Some("activities"), "{name}");
    }
}

#[test]
fn a_setting_without_the_one_that_it_refines_is_rejected() {
    let without_rate = rejected(|it| (it.burst, it.limits.rate) = (Some(5), None));
    let without_key = rejected(|it| (it.tenant, it.tenant_limits) = (None, it.limits));
    let own_without_key = rejected(|it| (it.tenant, own(it).weight) = (None, Some(2)));
    assert_eq!(
        [without_rate, without_key, own_without_key],
        ["burst", "tenant", "tenant"].map(Some)
    );
}

#[test]
fn a_tenant_overrides_only_the_limits_that_it_sets() {
    let mut definition = valid();
    let limits = |concurrency, instances| Limits {
        rate: None,
        concurrency,
        instances,
    };
    definition.tenant_limits = limits(Some(2), Some(3));
    own(&mut definition).limits = limits(Some(9), None);
    assert_eq!(definition.limits_of("acme"), limits(Some(9), Some(3)));
    assert_eq!(definition.limits_of("other"), limits(Some(2), Some(3)));
}

#[test]
fn a_full_task_hub_takes_a_task_queue_only_for_another_one() {
    let full = HubQueues::default().changed(queues(0..QUEUES_PER_HUB_MAX));
    let mut change = queues(QUEUES_PER_HUB_MAX..QUEUES_PER_HUB_MAX + 1);
    assert_eq!(full.check(&change).map_err(|it| it.field), Err("name"));
    change.queues.insert("queue-0".into(), None);
    assert_eq!(full.check(&change), Ok(()));
}

#[test]
fn task_queues_come_back_from_their_stored_form() {
    let paused = Change {
        pause: Some(Some(Pause::default())),
        ..Change::default()
    };
    let queues = HubQueues::default().changed(queues(0..2)).changed(paused);
    assert_eq!(HubQueues::stored(2, 1, queues.content()), queues);
}
