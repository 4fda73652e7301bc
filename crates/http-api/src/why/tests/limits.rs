//! Explanations of work that a task queue holds back.

use longhaul_limiter::{Change, Definition, Hold, Limits, Need, Pause, TenantKey, queue_name};
use longhaul_proto::admin::v1::{Limiter, QueueStatus, QueueWork};

use super::*;

/// Explains an activity of the tenant `acme`, which has two at workers. `held_by` is `None` without a limiter.
fn held(definition: Definition, held_by: Option<&str>) -> Reason {
    let two = TenantStats {
        running: 2,
        ..TenantStats::default()
    };
    held_as(definition, held_by, (Need::Run, two))
}

fn held_as(
    definition: Definition,
    held_by: Option<&str>,
    (need, stats): (Need, TenantStats),
) -> Reason {
    let queue = queue_name("payments").unwrap();
    let account = Account {
        queue: queue.clone(),
        tenant: "acme".into(),
    };
    let queues = HubQueues::default().changed(Change {
        queues: BTreeMap::from([(queue, Some(definition))]),
        pause: None,
    });
    let limiter = |limit: &str| {
        let status = QueueStatus {
            held_by: vec![String::new(), String::new(), limit.to_owned()],
            room: vec![0; 3],
        };
        Limiter {
            hub_id: 1,
            is_ready: true,
            unheard: Vec::new(),
            queues: [("payments".to_owned(), status)].into(),
        }
    };
    let work = Work {
        queues: vec![QueueWork {
            hub_id: 1,
            name: "payments".to_owned(),
            waiting: 1_204,
            running: stats.running,
            ..QueueWork::default()
        }],
        limiters: held_by.map(limiter).into_iter().collect(),
        ..Work::default()
    };
    let status = ItemStatus {
        hold: Some(Hold {
            account: account.clone(),
            need,
        }),
        ..queued()
    };
    let inspection = waiting_for(vec![activity(1, "Charge", status)]);
    let streams = [worker(0, None)];
    let facts = Facts {
        queues: QueueFacts {
            hub: HubId(1),
            queues: &queues,
            work: &work,
        },
        tenants: BTreeMap::from([(account, stats)]),
        ..facts(&inspection, &streams)
    };
    explain(&facts).reasons.remove(0)
}

fn at_a_time(concurrency: u32) -> Limits {
    Limits {
        concurrency: Some(concurrency),
        ..Limits::default()
    }
}

#[test]
fn a_start_of_a_tenant_with_an_instance_limit_may_wait_for_an_older_one() {
    for (limit, instances, waiting, is_named) in [
        (Some(1), 0, 3, true),
        (Some(2), 1, 3, true),
        (Some(2), 2, 3, false),
        (Some(1), 0, 1, false),
        (None, 0, 3, false),
    ] {
        let definition = Definition {
            tenant: Some(TenantKey::Instance),
            tenant_limits: Limits {
                instances: limit,
                ..Limits::default()
            },
            ..Definition::default()
        };
        let stats = TenantStats {
            waiting,
            instances,
            ..TenantStats::default()
        };
        let reason = held_as(definition, Some(""), (Need::Start, stats));
        assert_eq!(reason.text.contains("oldest first"), is_named, "{reason:?}");
    }
}

#[test]
fn held_work_names_the_limit_and_the_command_that_raises_it() {
    let twenty = Definition {
        limits: at_a_time(20),
        ..Definition::default()
    };
    let by_tenant = Definition {
        tenant: Some(TenantKey::Tag("customer".to_owned())),
        tenant_limits: at_a_time(2),
        ..twenty.clone()
    };
    let paused = Definition {
        pause: Some(Pause {
            since: 0,
            reason: "the bank is down".to_owned(),
        }),
        ..twenty.clone()
    };
    for (definition, held_by, kind, end, command) in [
        (
            &twenty,
            Some("concurrency"),
            Kind::Limited,
            "which allows 20 at a time. 1204 items are waiting.",
            "queue set payments --concurrency 40 --hub default",
        ),
        (
            &by_tenant,
            Some("tenant-concurrency"),
            Kind::Limited,
            "which allows tenant acme 2 at a time. 1204 items are waiting.",
            "queue tenant payments acme --concurrency 4 --hub default",
        ),
        (
            &twenty,
            None,
            Kind::Limited,
            "whose limiter is not ready.",
            "cluster health",
        ),
        (
            &twenty,
            Some(""),
            Kind::Limited,
            "for a permit of task queue payments, which dispatches its work in order. 1204 items are waiting.",
            "",
        ),
        (
            &paused,
            None,
            Kind::Paused,
            "is paused: the bank is down",
            "queue resume payments --hub default",
        ),
    ] {
        let reason = held(definition.clone(), held_by);
        assert_eq!(
            (reason.kind, reason.queue.as_deref()),
            (kind, Some("payments"))
        );
        assert!(reason.text.ends_with(end), "{reason:?}");
        assert!(
            reason
                .advice
                .as_deref()
                .unwrap_or_default()
                .contains(command),
            "{reason:?}"
        );
    }
}
