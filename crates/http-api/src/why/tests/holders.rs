//! Explanations that name the holders of a limit.

use longhaul_dispatch::deadlocks::Scope;
use longhaul_dispatch::{Holders, RunningItem};
use longhaul_limiter::{Change, Definition, Hold, Limits, Need, TenantKey, TenantSettings};
use longhaul_proto::admin::v1::{Deadlock, Limiter, Orphans, QueueStatus, QueueWork};

use super::*;

const ONE: Limits = Limits {
    rate: None,
    concurrency: Some(1),
    instances: Some(1),
};

fn whole() -> Definition {
    Definition {
        limits: ONE,
        ..Definition::default()
    }
}

fn by_tenant() -> Definition {
    Definition {
        tenant: Some(TenantKey::Tag("customer".to_owned())),
        tenant_limits: ONE,
        ..Definition::default()
    }
}

/// Explains an item of the tenant `acme` in the full task queue `exports`. Each limit that is looked up has these `holders`.
fn held(definition: Definition, need: Need, stats: QueueWork, holders: &Holders) -> Reason {
    held_by_flagged(definition, need, stats, holders, BTreeMap::new())
}

fn held_by_flagged(
    definition: Definition,
    need: Need,
    stats: QueueWork,
    holders: &Holders,
    flagged_holders: BTreeMap<InstanceId, Flagged>,
) -> Reason {
    let account = Account {
        queue: "exports".into(),
        tenant: "acme".into(),
    };
    let hold = Hold {
        account: account.clone(),
        need,
    };
    let wanted: Vec<(Scope, Need)> = crate::why::limits::holders::wanted(&definition, &hold);
    let queues = HubQueues::default().changed(Change {
        queues: BTreeMap::from([(account.queue.clone(), Some(definition))]),
        pause: None,
    });
    let status = QueueStatus {
        held_by: ["instances", "", "concurrency"].map(str::to_owned).into(),
        room: vec![0; 3],
    };
    let work = Work {
        queues: vec![QueueWork {
            hub_id: 1,
            name: "exports".to_owned(),
            waiting: 1,
            running: 1,
            instances: 1,
            holders: vec!["any".to_owned()],
            ..stats
        }],
        limiters: vec![Limiter {
            hub_id: 1,
            is_ready: true,
            unheard: Vec::new(),
            queues: [("exports".to_owned(), status)].into(),
        }],
        ..Work::default()
    };
    let inspection = with_work(ItemStatus {
        hold: Some(hold),
        ..queued()
    });
    let streams = [worker(0, None)];
    let full = TenantStats {
        waiting: 1,
        running: 1,
        instances: 1,
    };
    let facts = Facts {
        queues: QueueFacts {
            hub: HubId(1),
            queues: &queues,
            work: &work,
        },
        tenants: BTreeMap::from([(account, full)]),
        limit_holders: wanted.into_iter().map(|it| (it, holders.clone())).collect(),
        flagged_holders,
        ..facts(&inspection, &streams)
    };
    explain(&facts).reasons.remove(0)
}

#[track_caller]
fn assert_says(reason: &Reason, severity: Concern, end: &str, advice: &str) {
    assert_eq!(
        (reason.kind, reason.severity),
        (Kind::Limited, severity),
        "{reason:?}"
    );
    assert!(reason.text.ends_with(end), "{reason:?}");
    assert!(
        reason
            .advice
            .as_deref()
            .is_some_and(|it| it.contains(advice)),
        "{reason:?}"
    );
}

#[test]
fn the_items_that_use_a_concurrency_are_named_with_their_workers() {
    let (ended, restart) = (
        "Export of monday, which has ended, on stream-99 for 3 min.",
        "to free its slot, restart stream-99; to raise",
    );
    let hangs = "--hub default`; to free a slot held by stuck work, restart its worker";
    for definition in [whole(), by_tenant()] {
        for (id, is_orphaned, is_hanging, severity, end, advice) in [
            (
                "monday",
                false,
                false,
                Concern::Ok,
                "Running work includes: Export of monday on stream-99 for 3 min.",
                hangs,
            ),
            (
                "@export@a",
                false,
                false,
                Concern::Ok,
                "Running work includes: operations of @export@a on stream-99 for 3 min.",
                hangs,
            ),
            ("monday", true, false, Concern::Ok, ended, restart),
            ("monday", true, true, Concern::Attention, ended, restart),
        ] {
            let holders = Holders {
                instances: Vec::new(),
                running: vec![RunningItem {
                    id: InstanceId::trusted(id),
                    name: "Export".into(),
                    since: earlier(180),
                    stream: Some(StreamAddress {
                        node: NodeId(2),
                        stream: 99,
                    }),
                    is_orphaned,
                }],
            };
            let stats = QueueWork {
                orphans: is_orphaned.then(|| Orphans {
                    is_hanging,
                    ..Orphans::default()
                }),
                ..QueueWork::default()
            };
            assert_says(
                &held(definition.clone(), Need::Run, stats, &holders),
                severity,
                end,
                advice,
            );
        }
    }
}

#[test]
fn a_holder_that_needs_attention_is_pointed_out() {
    let ids = ["acme-1", "acme-2"].map(InstanceId::trusted);
    let holders = Holders {
        instances: ids.map(|id| (id, "acme".into())).into(),
        running: Vec::new(),
    };
    for (definition, id, flagged, end) in [
        (whole(), "any", Flagged::Suspended, "any (suspended)."),
        (
            by_tenant(),
            "acme-2",
            Flagged::NoWorker,
            "acme-1, acme-2 (needs attention).",
        ),
    ] {
        let flagged = BTreeMap::from([(InstanceId::trusted(id), flagged)]);
        let stats = QueueWork::default();
        let reason = held_by_flagged(definition, Need::Start, stats, &holders, flagged);
        let advice = format!(
            "instance why {id} --hub default` explains why that instance still holds its slot"
        );
        assert_says(&reason, Concern::Ok, end, &advice);
    }
}

#[test]
fn a_deadlock_needs_attention_and_names_the_limit_that_has_to_go() {
    let mut own = by_tenant();
    let settings = TenantSettings {
        limits: ONE,
        ..TenantSettings::default()
    };
    own.tenants.insert("acme".to_owned(), settings);
    let holders = Holders {
        instances: vec![(InstanceId::trusted("acme-1"), "acme".into())],
        running: Vec::new(),
    };
    for (definition, tenant, severity, end, advice) in [
        (
            whole(),
            None,
            Concern::Attention,
            "in exports and imports. Instances in progress include: any.",
            "queue set exports --instances none --hub default`",
        ),
        (
            by_tenant(),
            Some("acme"),
            Concern::Attention,
            "in exports and imports. Instances in progress include: acme-1.",
            "queue set exports --tenant-instances none",
        ),
        (
            own,
            Some("acme"),
            Concern::Attention,
            "Instances in progress include: acme-1.",
            "queue tenant exports acme --instances none",
        ),
        (
            by_tenant(),
            Some("globex"),
            Concern::Ok,
            "1 item is waiting. Instances in progress include: acme-1.",
            "queue tenant exports acme --instances 2",
        ),
    ] {
        let stats = QueueWork {
            deadlocks: vec![Deadlock {
                tenant: tenant.map(str::to_owned),
                instance: "child".to_owned(),
                queues: vec!["exports".to_owned(), "imports".to_owned()],
            }],
            ..QueueWork::default()
        };
        assert_says(
            &held(definition, Need::Start, stats, &holders),
            severity,
            end,
            advice,
        );
    }
}
