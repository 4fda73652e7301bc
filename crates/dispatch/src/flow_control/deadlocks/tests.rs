//! Searches in task hubs that are written down as trees.

use std::future::ready;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::FutureExt;
use longhaul_limiter::{Change, Definition, Limits, Pause, TenantKey};

use super::*;

/// The instances of a task hub.
#[derive(Default)]
struct Hub {
    holders: Vec<(InstanceId, Account)>,
    awaits: BTreeMap<InstanceId, Awaits>,
    reads: AtomicUsize,
}

/// Reads `queue` or `queue/tenant`.
fn account(text: &str) -> Account {
    let (queue, tenant) = text.split_once('/').unwrap_or((text, ""));
    Account {
        queue: queue.into(),
        tenant: tenant.into(),
    }
}

impl Hub {
    /// Each path is an instance and its descendants. `a=q` holds a slot in the account `q`, and `a?q` waits for one.
    fn of(paths: &[&str]) -> Self {
        let mut hub = Self::default();
        for path in paths {
            let mut parent: Option<InstanceId> = None;
            for step in path.split(' ') {
                let id = InstanceId::trusted(step.split(['=', '?']).next().expect("one at least"));
                if let Some((_, held)) = step.split_once('=') {
                    hub.holders.push((id.clone(), account(held)));
                }
                if let Some((_, wanted)) = step.split_once('?') {
                    hub.awaits.insert(id.clone(), Awaits::Slot(account(wanted)));
                }
                if let Some(parent) = parent.replace(id.clone())
                    && let Awaits::Children(children) = hub
                        .awaits
                        .entry(parent)
                        .or_insert(Awaits::Children(Vec::new()))
                    && !children.contains(&id)
                {
                    children.push(id);
                }
            }
        }
        hub
    }

    fn search(&self, queues: &HubQueues, start: &str) -> Finding {
        let found = search(self, queues, &account(start)).now_or_never();
        found.expect("nothing is waited for")
    }
}

impl Lookup for Hub {
    fn holders(
        &self,
        scope: &Scope,
        limit: usize,
    ) -> impl Future<Output = Option<Vec<(InstanceId, Tenant)>>> + Send {
        let holders = self.holders.iter().filter(|(_, it)| scope.covers(it));
        let holders = holders.map(|(id, it)| (id.clone(), it.tenant.clone()));
        ready(Some(Vec::from_iter(holders.take(limit))))
    }

    fn awaits(&self, id: &InstanceId) -> impl Future<Output = Awaits> + Send {
        self.reads.fetch_add(1, Ordering::Relaxed);
        ready(self.awaits.get(id).cloned().unwrap_or(Awaits::Other))
    }
}

fn limited(total: Option<u32>, of_tenant: Option<u32>) -> Definition {
    let limits = |instances| Limits {
        instances,
        ..Limits::default()
    };
    Definition {
        limits: limits(total),
        tenant_limits: limits(of_tenant),
        tenant: of_tenant.map(|_| TenantKey::Tag("customer".to_owned())),
        ..Definition::default()
    }
}

fn queues() -> HubQueues {
    let pause = Some(Pause {
        since: 0,
        reason: String::new(),
    });
    let all = [
        ("one", limited(Some(1), None)),
        ("uno", limited(Some(1), None)),
        ("two", limited(Some(2), None)),
        ("many", limited(Some(1_000), None)),
        ("each", limited(None, Some(1))),
        ("both", limited(Some(2), Some(1))),
        (
            "paused",
            Definition {
                pause,
                ..limited(Some(1), None)
            },
        ),
    ];
    HubQueues::default().changed(Change {
        queues: all.map(|(name, it)| (name.into(), Some(it))).into(),
        pause: None,
    })
}

#[test]
fn there_is_no_deadlock_while_any_holder_can_end() {
    for (paths, start) in [
        (&["a=two p x?two"][..], "two"),
        (&["a=two p x?two", "b=two"], "two"),
        (&["a=two p x?two", "b=two q working"], "two"),
        (&["a=one p x?one", "a working"], "one"),
        (&["a=one p x?one", "a q borrower=one"], "one"),
        (&["a=one x?uno", "b=uno"], "one"),
        (&["a=each/acme x?each/globex"], "each/globex"),
        (
            &["a=both/acme x?both/initech", "b=both/globex"],
            "both/initech",
        ),
        (&["a=paused p x?paused"], "paused"),
        (&["a=one x?paused", "b=paused y?one"], "one"),
        (&["a=one x?deleted"], "one"),
        (&["a=one b a"], "one"),
    ] {
        assert_eq!(
            Hub::of(paths).search(&queues(), start),
            Finding::Nothing,
            "{paths:?}"
        );
    }
}

#[test]
fn each_holder_lends_its_slot_to_one_descendant() {
    for (paths, start, expected) in [
        (
            &["a=two p x?two", "b=two q y?two"][..],
            "two",
            &["x", "y"][..],
        ),
        (&["a=one p x?one", "p y?one", "a q z?one"], "one", &["x"]),
        // The tenant is full, although another holder of the task queue can end.
        (
            &["a=both/acme p x?both/acme", "b=both/globex"],
            "both/acme",
            &["x"],
        ),
        (
            &["a=each/acme p x?each/acme", "b=each/globex"],
            "each/acme",
            &["x"],
        ),
        // The tenant of the descendants has room for one.
        (
            &[
                "a=both/acme p x?both/initech",
                "b=both/globex q y?both/initech",
            ],
            "both/initech",
            &["x"],
        ),
        // The borrower lends the slot on, and the first holder has none to lend.
        (&["a=one p b=one q y?one", "p x?one"], "one", &["y"]),
        (&["a=one b=uno x?one"], "one", &["x"]),
        (&["a=one x?uno", "b=uno p y?uno"], "one", &["y"]),
    ] {
        let expected = expected.iter().map(|it| InstanceId::trusted(*it)).collect();
        assert_eq!(
            Hub::of(paths).search(&queues(), start),
            Finding::Borrowers(expected),
            "{paths:?}"
        );
    }
}

#[test]
fn a_circle_through_other_trees_is_a_deadlock() {
    for (paths, start, tenant, awaited) in [
        (
            &["a=one x?uno", "b=uno y?one"][..],
            "one",
            None,
            &["one", "uno"][..],
        ),
        (
            &["a=each/acme p x?each/globex", "b=each/globex q y?each/acme"],
            "each/acme",
            Some("acme"),
            &["each"],
        ),
        (
            &["a=one x?each/acme", "b=each/acme y?one"],
            "each/acme",
            Some("acme"),
            &["each", "one"],
        ),
        // It waits behind a circle.
        (
            &["c=two z?one", "d=two w?one", "a=one x?uno", "b=uno y?one"],
            "two",
            None,
            &["one", "uno"],
        ),
    ] {
        let expected = Deadlock {
            scope: Scope {
                queue: account(start).queue,
                tenant: tenant.map(Tenant::from),
            },
            queues: awaited.iter().map(|it| QueueName::from(*it)).collect(),
        };
        assert_eq!(
            Hub::of(paths).search(&queues(), start),
            Finding::Deadlock(expected),
            "{paths:?}"
        );
    }
}

#[test]
fn a_search_reads_one_holder_that_works_and_all_that_do_not() {
    for (rest, reads, borrowers) in [("", 1, 0), (" p# x#?many", 3_000, 1_000)] {
        let path = |number: u32| format!("a#=many{rest}").replace('#', &number.to_string());
        let paths = Vec::from_iter((0..1_000).map(path));
        let hub = Hub::of(&Vec::from_iter(paths.iter().map(String::as_str)));
        let found = match hub.search(&queues(), "many") {
            Finding::Borrowers(all) => all.len(),
            Finding::Nothing | Finding::Deadlock(_) => 0,
        };
        assert_eq!((hub.reads.into_inner(), found), (reads, borrowers));
    }
}
