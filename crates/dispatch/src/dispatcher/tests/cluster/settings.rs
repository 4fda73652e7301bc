//! The effect of each setting of a task queue on each kind of work. Without one, `queue set` has a note.

use longhaul_engine::history::entity_event::{OperationText, operation_signaled};
use longhaul_engine::history::event::INBOUND;
use longhaul_limiter::Pause;

use super::*;

const NAME: &str = "job";

/// Three tenants with two instances or entities each.
const IDS: [&str; 6] = ["a:1", "a:2", "b:1", "b:2", "c:1", "c:2"];

/// The outcome of the work within 1.2 s, at a worker that completes nothing and is then lost.
#[derive(Debug)]
struct Outcome {
    items: usize,
    /// Turns, activities and operations.
    units: usize,
    /// The priority of the items.
    priority: Option<Priority>,
    failures: Vec<FailureCause>,
}

/// Sends five operations to an entity.
fn signal(cluster: &Cluster, id: &str) {
    for request_id in ["1", "2", "3", "4", "5"] {
        let text = OperationText {
            request_id,
            operation: "run",
            scheduled: None,
            input: None,
            target: id,
        };
        let signal = Command::SignalEntity {
            key: Fixture::key(id),
            request_id: request_id.into(),
            event: operation_signaled(INBOUND, Timestamp::EPOCH, text),
            due: None,
        };
        assert_eq!(cluster.leader(id).with(|it| it.apply(signal)), Reply::Done);
    }
}

async fn outcome(kind: WorkKind, definition: Definition) -> Outcome {
    let mut cluster = Cluster::new(1, 2);
    for id in IDS {
        if kind == WorkKind::Entity {
            signal(&cluster, &format!("@{NAME}@{id}"));
            continue;
        }
        cluster.start(id, (NAME, NAME), &[1]);
        cluster.leader(id).with(|it| {
            let instance = it
                .tables
                .instances
                .get_mut(&Fixture::key(id))
                .expect("just started");
            instance.tags = Some(Arc::new(
                [("customer".to_owned(), id[..1].to_owned())].into(),
            ));
        });
    }
    if kind == WorkKind::Activity {
        cluster.run_turns().await;
    }
    cluster.define(kind, NAME, definition);
    // Buckets fill meanwhile.
    for _ in 0..2 {
        cluster.tick().await;
    }
    tokio::time::advance(Duration::from_secs(20)).await;
    let (mut worker, mut items) = (cluster.worker([10; 3]), Vec::new());
    for _ in 0..600 {
        cluster.tick().await;
        items.extend(std::iter::from_fn(|| {
            worker.stream.next().now_or_never().flatten()
        }));
    }
    let priority = items.first().map(|claimed| {
        let lease = Tokens::named_lease(claimed.token()).expect("ours");
        let leader = cluster.leader(&instance_of(claimed));
        leader.with(|it| {
            it.dispatcher
                .leases
                .get(lease)
                .expect("leased")
                .class
                .priority
        })
    });
    drop(worker);
    cluster.tick().await;
    let units = items.iter().map(|it| match it {
        Claimed::Batch { batch, .. } => batch.events.len(),
        Claimed::Turn { .. } | Claimed::Activity { .. } | Claimed::Encoded(_) => 1,
    });
    Outcome {
        items: items.len(),
        units: units.sum(),
        priority,
        failures: cluster.failed.iter().map(|it| it.cause).collect(),
    }
}

#[tokio::test(start_paused = true)]
async fn each_setting_has_the_effects_that_the_manual_lists() {
    type HasEffect = fn(&Outcome) -> bool;
    let (none, plain) = (Limits::default(), Definition::default);
    let instances = Limits {
        instances: Some(1),
        ..none
    };
    let slow = Limits {
        rate: "15/m".parse().ok(),
        ..none
    };
    let of_queue = |limits| Definition { limits, ..plain() };
    let by = |key: &str| Definition {
        tenant: key.parse().ok(),
        ..with_tenants(none, slow)
    };
    let timeout = Some(Duration::from_millis(100));
    // The effects are those on orchestrations, activities and entities.
    let table: [(&str, Definition, HasEffect, [bool; 3]); 13] = [
        (
            "concurrency",
            of_queue(concurrency(1)),
            |it| it.items == 1,
            [false, true, true],
        ),
        ("rate", of_queue(slow), |it| it.units == 1, [true; 3]),
        (
            "burst",
            Definition {
                burst: Some(3),
                ..of_queue(slow)
            },
            |it| it.units == 3,
            [true; 3],
        ),
        (
            "instances",
            of_queue(instances),
            |it| it.items == 1,
            [true, false, false],
        ),
        (
            "tenant rate",
            by("id-prefix::"),
            |it| it.units == 3,
            [true; 3],
        ),
        (
            "tenant by tag",
            by("tag:customer"),
            |it| it.units == 3,
            [true, true, false],
        ),
        (
            "tenant by instance",
            by("instance"),
            |it| it.units == 6,
            [true; 3],
        ),
        (
            "tenant concurrency",
            with_tenants(none, concurrency(1)),
            |it| it.items == 3,
            [false, true, true],
        ),
        (
            "tenant instances",
            with_tenants(none, instances),
            |it| it.items == 3,
            [true, false, false],
        ),
        (
            "priority",
            Definition {
                priority: Some(Priority::LAST),
                ..plain()
            },
            |it| it.priority == Some(Priority::LAST),
            [true; 3],
        ),
        (
            "timeout",
            Definition { timeout, ..plain() },
            |it| matches!(it.failures[..], [FailureCause::Timeout(_), ..]),
            [false, true, false],
        ),
        (
            "max deliveries",
            Definition {
                max_deliveries: Some(1),
                ..plain()
            },
            |it| it.failures.contains(&FailureCause::Deliveries(1)),
            [false, true, false],
        ),
        (
            "pause",
            Definition {
                pause: Some(Pause::default()),
                ..plain()
            },
            |it| it.items == 0,
            [true; 3],
        ),
    ];
    for (setting, definition, has_effect, effects) in table {
        for (kind, expected) in WorkKind::ALL.into_iter().zip(effects) {
            let outcome = outcome(kind, definition.clone()).await;
            assert_eq!(
                has_effect(&outcome),
                expected,
                "{setting} for {kind:?}: {outcome:?}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_rate_that_is_not_reached_leaves_batches_whole() {
    let definition = Definition {
        limits: rate(1_000),
        ..Definition::default()
    };
    let outcome = outcome(WorkKind::Entity, definition).await;
    assert_eq!((outcome.items, outcome.units), (6, 30));
}
