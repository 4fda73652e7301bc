//! Tests of the health findings about the work of applications.

use std::collections::BTreeMap;

use longhaul_proto::admin::v1 as wire;
use longhaul_types::WorkKind;

use super::super::work_findings::{failing, findings};

const NOW_MS: u64 = 1_000_000_000;
const MINUTE_MS: u64 = 60_000;

/// Returns work of hub 1 whose oldest item has waited for this time.
fn waiting(minutes: u64) -> wire::WaitingWork {
    wire::WaitingWork {
        hub_id: 1,
        name: "Charge".to_owned(),
        queued: 2,
        oldest_ms: NOW_MS - minutes * MINUTE_MS,
        oldest_instance: "order-7".to_owned(),
        ..wire::WaitingWork::default()
    }
}

fn worker(draining: bool) -> wire::WorkerStream {
    wire::WorkerStream {
        hub_id: 1,
        draining,
        ..wire::WorkerStream::default()
    }
}

/// Checks the kinds of the findings. Returns their texts.
fn check(
    waiting: Vec<wire::WaitingWork>,
    streams: Vec<wire::WorkerStream>,
    kinds: &[&str],
) -> String {
    let work = wire::Work {
        waiting,
        streams,
        ..wire::Work::default()
    };
    let found = findings(&work, &BTreeMap::from([(1, "orders".to_owned())]), NOW_MS);
    let found_kinds: Vec<&str> = found.iter().map(|it| &*it.kind).collect();
    assert_eq!(found_kinds, kinds);
    assert!(
        found
            .iter()
            .all(|it| it.severity() == wire::Severity::Warning)
    );
    let texts = found.iter().map(|it| format!("{}; {}", it.what, it.advice));
    texts.collect()
}

#[test]
fn work_that_no_worker_takes_is_reported_after_a_minute() {
    check(vec![waiting(1)], vec![], &[]);
    let others = wire::WaitingWork {
        name: "Ship".to_owned(),
        ..waiting(3)
    };
    let text = check(
        vec![waiting(19), others],
        vec![worker(true)],
        &["work-without-worker"],
    );
    assert_eq!(
        text,
        "4 work items waiting in task hub orders, the oldest for 19m, and no worker is connected to it; start a worker \
         for task hub orders"
    );
}

#[test]
fn work_that_waits_long_in_spite_of_workers_is_reported() {
    check(vec![waiting(10)], vec![worker(false)], &[]);
    let text = check(vec![waiting(12)], vec![worker(false)], &["work-delayed"]);
    assert!(
        text.starts_with(
            "Charge of instance order-7 in task hub orders has waited for a worker for 12m"
        ),
        "{text}"
    );
}

#[test]
fn an_id_is_one_word_in_the_command_for_pasting() {
    let work = wire::WaitingWork {
        oldest_instance: "x;echo $HOME".to_owned(),
        ..waiting(12)
    };
    let text = check(vec![work], vec![worker(false)], &["work-delayed"]);
    assert!(
        text.contains("`longhaul instance why 'x;echo $HOME' --hub orders`"),
        "{text}"
    );
}

#[test]
fn a_name_with_backticks_is_no_command() {
    let name = "`longhaul hub delete orders`";
    let work = wire::Work {
        waiting: vec![wire::WaitingWork {
            name: name.to_owned(),
            ..waiting(2)
        }],
        streams: vec![wire::WorkerStream {
            filters: Some(wire::StreamFilters::default()),
            ..worker(false)
        }],
        ..wire::Work::default()
    };
    let found = findings(&work, &BTreeMap::from([(1, "orders".to_owned())]), NOW_MS);
    let parts = found[0].advice_parts.iter().filter(|it| it.kind != "text");
    assert_eq!(
        Vec::from_iter(parts.map(|it| (&*it.kind, &*it.text))),
        [("name", name), ("command", "longhaul backlog --hub orders")]
    );
    let plain = format!("{}; {}", found[0].what, found[0].advice);
    assert_eq!(plain.matches('`').count(), 2, "{plain}");
}

#[test]
fn work_that_came_back_too_often_is_reported() {
    let parked = wire::WaitingWork {
        queued: 0,
        parked: 1,
        ..waiting(0)
    };
    let text = check(vec![parked], vec![], &["work-parked"]);
    assert!(
        text.starts_with("1 work item of task hub orders came back"),
        "{text}"
    );
}

#[test]
fn held_work_has_one_finding_with_or_without_workers() {
    let held = |kind, name: &str, items, instance: &str| wire::WaitingWork {
        hub_id: 1,
        kind,
        name: name.to_owned(),
        held_on_mismatch: items,
        held_on_mismatch_instance: instance.to_owned(),
        ..wire::WaitingWork::default()
    };
    for streams in [vec![], vec![worker(false)]] {
        let rows = vec![
            held(1, "Ship", 2, "order-1"),
            held(0, "Order", 5, "order-7"),
        ];
        assert_eq!(
            check(rows, streams, &["work-held"]),
            "task hub orders is holding 7 work items, because the deployed code cannot run Order and Ship; roll back the \
             deployment or start a worker with matching code; `longhaul instance why order-7 --hub orders` explains \
             one of them"
        );
    }
    let entities = ["a", "b", "c", "d"].map(|it| held(2, it, 1, &format!("@{it}@1")));
    let text = check(entities.into(), vec![], &["work-held"]);
    for part in [
        "entities named a, b, c and others;",
        "`longhaul entity why @a@1 --hub orders`",
    ] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn hubs_that_are_being_deleted_are_left_out() {
    let deleted = wire::WaitingWork {
        hub_id: 2,
        ..waiting(60)
    };
    check(vec![deleted], vec![], &[]);
}

#[test]
fn activities_that_fail_more_often_than_not_are_reported() {
    let work = |name: &str, count, runs| wire::FailingWork {
        hub_id: 1,
        kind: WorkKind::Activity as u32,
        name: name.to_owned(),
        count,
        runs,
        ..wire::FailingWork::default()
    };
    // Only the runs of activities are counted.
    let other = |kind: WorkKind, name| wire::FailingWork {
        kind: kind as u32,
        ..work(name, 30, 0)
    };
    let all = [
        work("Pay", 48, 50),
        work("Mail", 20, 50),
        work("Ship", 3, 3),
        other(WorkKind::Orchestration, "Order"),
        other(WorkKind::Entity, "cart"),
    ];
    let found = failing(&all, &BTreeMap::from([(1, "orders".to_owned())]));
    let texts: Vec<&str> = found.iter().map(|it| &*it.what).collect();
    let expected =
        "activity Pay of task hub orders has failed 48 of 50 times in the last few minutes";
    assert_eq!(texts, [expected]);
}

#[test]
fn each_name_that_no_connected_worker_accepts_is_reported_after_a_minute() {
    let picky = wire::WorkerStream {
        filters: Some(wire::StreamFilters {
            orchestrations: vec![wire::StreamFilter {
                name: "Order".to_owned(),
                versions: Vec::new(),
            }],
            ..wire::StreamFilters::default()
        }),
        ..worker(false)
    };
    let named = |name: &str, minutes| wire::WaitingWork {
        name: name.to_owned(),
        ..waiting(minutes)
    };
    let work = vec![
        named("Order", 5),
        named("Ordr", 2),
        named("Refund", 12),
        named("Young", 1),
    ];
    let text = check(work, vec![picky.clone()], &["work-not-accepted"; 2]);
    assert!(
        text.starts_with(
            "no worker of task hub orders accepts Ordr: 2 work items, the oldest has waited for 2m;"
        ),
        "{text}"
    );
    assert!(text.contains("accepts Refund"), "{text}");

    let many = (1..=12).map(|queued| wire::WaitingWork {
        queued,
        ..named(&format!("Name{queued}"), 2)
    });
    let text = check(many.collect(), vec![picky], &["work-not-accepted"; 11]);
    assert!(
        text.starts_with("no worker of task hub orders accepts Name12:"),
        "{text}"
    );
    assert!(
        text.contains("accepts 3 work items with other names"),
        "{text}"
    );
}

#[test]
fn work_that_workers_have_only_in_another_version_is_not_taken_for_a_misspelling() {
    let versioned = wire::WorkerStream {
        filters: Some(wire::StreamFilters {
            orchestrations: vec![wire::StreamFilter {
                name: "Order".to_owned(),
                versions: vec!["2.0".to_owned()],
            }],
            ..wire::StreamFilters::default()
        }),
        ..worker(false)
    };
    let plain = wire::WaitingWork {
        name: "Order".to_owned(),
        ..waiting(2)
    };
    let text = check(vec![plain], vec![versioned], &["work-not-accepted"]);
    assert!(text.contains("accepts Order without a version"), "{text}");
}

#[test]
fn missed_work_is_a_warning_while_it_persists_and_then_a_note() {
    for (persists, severity, end) in [
        (
            true,
            wire::Severity::Warning,
            "offering it again has not helped",
        ),
        (false, wire::Severity::Note, "it was offered again"),
    ] {
        let work = wire::Work {
            missed: vec![wire::MissedWork {
                hub_id: 1,
                name: "Charge".to_owned(),
                instance: "order-7".to_owned(),
                node: 1,
                stream: Some(wire::StreamAddress { node: 2, number: 9 }),
                waited_ms: 7_400,
                persists,
                ..wire::MissedWork::default()
            }],
            streams: vec![wire::WorkerStream {
                node: 2,
                number: 9,
                ..worker(false)
            }],
            ..wire::Work::default()
        };
        let names = BTreeMap::from([(1, "orders".to_owned()), (2, "other".to_owned())]);
        let found = findings(&work, &names, NOW_MS);
        let what = format!(
            "Charge of order-7 in task hub orders has waited for 7s on node 1, although worker stream-9 on node 2 was idle \
             and accepts it; {end}"
        );
        let found = Vec::from_iter(found.iter().map(|it| (&*it.kind, it.severity(), &it.what)));
        assert_eq!(found, [("work-missed", severity, &what)]);
    }
}

#[test]
fn a_worker_that_does_not_read_is_named_while_work_waits_for_it() {
    let unread = |seconds: u64| wire::WorkerStream {
        node: 2,
        worker_id: "billing-1".to_owned(),
        unread_ms: Some(seconds * 1_000),
        ..worker(false)
    };
    check(vec![waiting(1)], vec![unread(29)], &[]);
    check(vec![], vec![unread(45)], &[]);
    let text = check(vec![waiting(1)], vec![unread(45)], &["worker-not-reading"]);
    assert!(
        text.contains("worker billing-1 on node 2 has not read its stream for 45s"),
        "{text}"
    );
}

#[test]
fn entities_are_not_accepted_by_a_worker_without_slots_for_them() {
    let entity = wire::WaitingWork {
        kind: 2,
        ..waiting(2)
    };
    for (slots, kinds) in [(0, &["work-not-accepted"][..]), (1, &[])] {
        let worker = wire::WorkerStream {
            slots: vec![100, 100, slots],
            ..worker(false)
        };
        check(vec![entity.clone()], vec![worker], kinds);
    }
}

#[test]
fn delayed_work_names_the_reason_only_if_no_worker_is_free() {
    let using = |used: u32, window: u32| wire::WorkerStream {
        slots: vec![10; 3],
        used: vec![used; 3],
        windows: vec![window; 3],
        ..worker(false)
    };
    for (workers, ending) in [
        (vec![using(10, 10)], "no free slot"),
        (vec![using(10, 10), using(6, 6)], "no free thread"),
        (vec![using(10, 10), using(5, 6)], "for 12m"),
    ] {
        let text = check(vec![waiting(12)], workers, &["work-delayed"]);
        assert!(text.contains(&format!("{ending}; `longhaul")), "{text}");
    }
}

#[test]
fn a_worker_whose_credential_has_expired_is_not_reported_as_absent() {
    let expired = wire::WorkerStream {
        credential_expired: true,
        ..worker(true)
    };
    let text = check(vec![waiting(2)], vec![expired], &["work-without-worker"]);
    assert!(
        text.contains("credential of its worker has expired"),
        "{text}"
    );
}

#[test]
fn a_worker_that_buffers_activities_beside_an_idle_one_is_noted() {
    for (sdk, used, [window, slots], of_other, is_noted) in [
        ("durabletask-python/1.13.0", 120, [200, 200], 0, true),
        ("grpc-java-netty/1.59.0", 100, [200, 200], 0, true),
        ("durabletask-dotnet/1.28.0", 120, [200, 200], 0, false),
        ("durabletask-python/1.13.0", 6, [200, 200], 0, false),
        ("durabletask-python/1.13.0", 50, [50, 200], 0, false),
        ("durabletask-python/1.13.0", 40, [50, 50], 0, false),
        ("durabletask-python/1.13.0", 120, [200, 200], 1, false),
    ] {
        let streams = [used, of_other].map(|used| wire::WorkerStream {
            sdk: sdk.to_owned(),
            slots: vec![200, slots, 200],
            used: vec![0, used, 0],
            windows: vec![200, window, 200],
            ..worker(false)
        });
        let work = wire::Work {
            streams: streams.to_vec(),
            ..wire::Work::default()
        };
        let found = findings(&work, &BTreeMap::from([(1, "orders".to_owned())]), NOW_MS);
        let found = Vec::from_iter(found.iter().map(|it| (&*it.kind, it.severity())));
        let note = ("worker-prefetching", wire::Severity::Note);
        assert_eq!(
            found,
            Vec::from_iter(is_noted.then_some(note)),
            "{sdk} {used}"
        );
    }
}
