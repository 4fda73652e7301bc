//! Explanations of work that waits beside a worker with a free slot.

use longhaul_dispatch::{Blocked, BlockedWork, WorkKind};
use longhaul_proto::admin::v1::{MissedWork, StreamAddress as Address, WaitingWork};

use super::*;

/// Explains the wait of the activity `Charge`.
fn explained(status: ItemStatus, workers: &[WorkerStream], work: &Work) -> Reason {
    let inspection = waiting_for(vec![activity(1, "Charge", status)]);
    let mut facts = facts(&inspection, workers);
    facts.queues.work = work;
    explain(&facts).reasons.remove(0)
}

#[track_caller]
fn check(reason: &Reason, kind: Kind, severity: Concern, says: &str) {
    assert_eq!(
        (reason.kind, reason.severity),
        (kind, severity),
        "{reason:?}"
    );
    assert!(reason.text.contains(says), "{reason:?}");
}

fn with_queued(name: &str, queued: u64) -> Work {
    Work {
        waiting: vec![WaitingWork {
            kind: 1,
            name: name.to_owned(),
            queued,
            ..WaitingWork::default()
        }],
        ..Work::default()
    }
}

#[test]
fn only_a_brief_wait_beside_a_free_slot_is_fine() {
    let (idle, work) = ([worker(0, None)], Work::default());
    let brief = ItemStatus {
        since: earlier(2),
        ..queued()
    };
    let says = "in the queue; a worker has a free slot for it.";
    check(&explained(brief, &idle, &work), Kind::Queued, Fine, says);
    let says = "has waited 3 min in the queue, although a worker that accepts it has a free slot.";
    check(
        &explained(queued(), &idle, &work),
        Kind::Queued,
        Attention,
        says,
    );
}

#[test]
fn missed_work_is_named_while_it_persists() {
    for (name, persists, says) in [
        ("Charge", true, "Offering it again has not helped."),
        ("Charge", false, "The cause is unknown."),
        ("Refund", true, "The cause is unknown."),
    ] {
        let missed = MissedWork {
            kind: 1,
            name: name.to_owned(),
            persists,
            ..MissedWork::default()
        };
        let work = Work {
            missed: vec![missed],
            ..Work::default()
        };
        let reason = explained(queued(), &[worker(0, None)], &work);
        check(&reason, Kind::Queued, Attention, says);
    }
}

#[test]
fn a_backlog_explains_the_wait_only_if_its_workers_work() {
    let busy = [worker(9, Some("Charge"))];
    let reason = explained(queued(), &busy, &with_queued("Charge", 500));
    check(
        &reason,
        Kind::WorkersBusy,
        Fine,
        "500 items are waiting for the same workers",
    );
    for (used, work) in [
        (0, with_queued("Charge", 500)),
        (5, with_queued("Charge", 5)),
        (9, with_queued("Refund", 500)),
    ] {
        let reason = explained(queued(), &[worker(used, Some("Charge"))], &work);
        check(&reason, Kind::Queued, Attention, "although");
    }
}

#[test]
fn a_worker_that_gets_no_work_is_named_with_the_cause() {
    let stalled = Work {
        stalled: vec![Address { node: 2, number: 9 }],
        ..Work::default()
    };
    let (idle, none) = (worker(1, None), Work::default());
    let unresponsive = WorkerStream {
        unresponsive: true,
        ..idle.clone()
    };
    let unread = WorkerStream {
        unread_ms: Some(1_000),
        ..idle.clone()
    };
    let paced = WorkerStream {
        windows: vec![10, 1, 10],
        ..idle.clone()
    };
    for (held, work, severity, says) in [
        (
            idle,
            &stalled,
            Fine,
            "w-9 has a free slot for it, but was too slow with a turn",
        ),
        (
            unresponsive,
            &none,
            Attention,
            "w-9 has a free slot for it, but is not responding to pings",
        ),
        (unread, &none, Attention, "but is not reading its stream"),
        (paced, &none, Fine, "as many items as they have threads for"),
    ] {
        let other = |used| WorkerStream {
            number: 10,
            ..worker(used, None)
        };
        let reason = explained(queued(), &[held.clone(), other(10)], work);
        check(&reason, Kind::WorkersBusy, severity, says);
        let reason = explained(queued(), &[held, other(0)], work);
        check(&reason, Kind::Queued, Attention, "although");
    }
}

#[test]
fn the_worker_of_a_running_item_is_said_not_to_respond_to_pings() {
    for unresponsive in [false, true] {
        let holder = WorkerStream {
            unresponsive,
            ..worker(1, None)
        };
        let reason = explained(out(), &[holder], &Work::default());
        check(&reason, Kind::AtWorker, Fine, "has been running on w-9");
        assert_eq!(
            reason.text.ends_with("is not responding to pings."),
            unresponsive
        );
        assert_eq!(reason.advice.is_some(), unresponsive);
    }
}

#[test]
fn a_suspect_waits_for_a_worker_without_others() {
    let (suspect, work) = (|| at(ItemLocation::Queued, 4), Work::default());
    let reason = explained(suspect(), &[worker(1, None)], &work);
    check(&reason, Kind::Retrying, Fine, "It has come back 4 times");
    let reason = explained(suspect(), &[worker(0, None)], &work);
    check(&reason, Kind::Queued, Attention, "although");
}

#[test]
fn a_worker_without_slots_for_a_kind_does_not_accept_it() {
    let without = WorkerStream {
        slots: vec![10, 0, 10],
        ..worker(0, None)
    };
    let reason = explained(queued(), &[without], &Work::default());
    check(&reason, Kind::NotTaken, Attention, "none accepts it");
}

#[test]
fn a_worker_with_an_expired_credential_is_named_but_a_draining_one_is_not() {
    for (credential_expired, kind, says) in [
        (
            true,
            Kind::WorkersBusy,
            "w-9 has a free slot for it, but its credential has expired",
        ),
        (false, Kind::NoWorker, "none is connected"),
    ] {
        let held = WorkerStream {
            draining: true,
            credential_expired,
            ..worker(1, None)
        };
        check(
            &explained(queued(), &[held], &Work::default()),
            kind,
            Attention,
            says,
        );
    }
}

#[test]
fn the_reason_of_the_leader_is_given_for_the_work_and_the_stream_that_it_names() {
    for (name, stream, reason, kind, severity, says) in [
        (
            "Charge",
            9,
            Blocked::MemoryLimit,
            Kind::WorkersBusy,
            Attention,
            "memory for waiting work",
        ),
        (
            "Charge",
            9,
            Blocked::MissingExtension,
            Kind::WorkersBusy,
            Fine,
            "has not enabled",
        ),
        (
            "Charge",
            9,
            Blocked::CrashIsolation,
            Kind::Retrying,
            Fine,
            "repeatedly lost",
        ),
        (
            "Charge",
            8,
            Blocked::MemoryLimit,
            Kind::Queued,
            Attention,
            "although",
        ),
        (
            "Refund",
            9,
            Blocked::MemoryLimit,
            Kind::Queued,
            Attention,
            "although",
        ),
    ] {
        let blocked = BlockedWork {
            kind: WorkKind::Activity,
            name: name.into(),
            version: None,
            stream: StreamAddress {
                node: NodeId(2),
                stream,
            },
            reason,
        };
        let inspection = Inspection {
            blocked: vec![blocked],
            ..waiting_for(vec![activity(1, "Charge", queued())])
        };
        let workers = [worker(1, None)];
        check(
            &explain(&facts(&inspection, &workers)).reasons[0],
            kind,
            severity,
            says,
        );
    }
}
