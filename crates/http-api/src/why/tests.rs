//! Tests of the explanations for each kind of reason.

mod cancellations;
mod code_mismatches;
mod entity_failures;
mod free_slots;
mod heartbeats;
mod holders;
mod limits;
mod names;
mod steps;
mod uncertain_leases;
mod versions;

use std::sync::LazyLock;
use std::time::Duration;

use longhaul_dispatch::{ItemLocation, ItemStatus, StreamAddress};
use longhaul_http_types::Concern::{Attention, Ok as Fine};
use longhaul_http_types::ReasonKind as Kind;
use longhaul_limiter::HubQueues;
use longhaul_partition::Recorded;
use longhaul_proto::admin::v1::{StreamFilter, StreamFilters, Work};
use longhaul_types::{HubId, NodeId};

use super::*;

static NO_QUEUES: LazyLock<(HubQueues, Work)> = LazyLock::new(Default::default);
static ORDER: LazyLock<InstanceId> = LazyLock::new(|| InstanceId::trusted("order"));

fn now() -> Timestamp {
    Timestamp {
        seconds: 1_000_000,
        nanos: 0,
    }
}

fn later(seconds: u64) -> Timestamp {
    now() + Duration::from_secs(seconds)
}

fn earlier(seconds: u64) -> Timestamp {
    now() - Duration::from_secs(seconds)
}

fn running() -> Inspection {
    Inspection {
        at: now(),
        record: Recorded {
            state_bytes: 0,
            failures: Default::default(),
            next_operations: Vec::new(),
            name: "Order".into(),
            version: None,
            status: Some(Status::Running),
            changed_at: earlier(180),
            scheduled_start: None,
            pending: 0,
            lock_requests: 0,
            suspension: None,
            locked_by: None,
            history_events: 3,
            execution: None,
        },
        rewinds: None,
        parent_trace: None,
        work: None,
        awaited: Vec::new(),
        more: 0,
        is_sealed: false,
        leftovers: Default::default(),
        late_events: Default::default(),
        blocked: Vec::new(),
        cancellation: None,
    }
}

fn with_status(status: Status) -> Inspection {
    let mut inspection = running();
    inspection.record.status = Some(status);
    inspection
}

fn at(location: ItemLocation, failed_deliveries: u32) -> ItemStatus {
    ItemStatus {
        location,
        since: earlier(180),
        is_taken_over: false,
        is_redelivered: false,
        failed_deliveries,
        parked: failed_deliveries > 20,
        overlong_bytes: None,
        abandon_reason: None,
        hold: None,
        ignored_priority: None,
        mismatch: None,
        heartbeat: None,
        uncertainty: None,
    }
}

fn queued() -> ItemStatus {
    at(ItemLocation::Queued, 0)
}

fn out() -> ItemStatus {
    let holder = StreamAddress {
        node: NodeId(2),
        stream: 9,
    };
    at(ItemLocation::Leased(Some(holder)), 1)
}

fn with_work(work: ItemStatus) -> Inspection {
    Inspection {
        work: Some(work),
        ..running()
    }
}

fn waiting_for(awaited: Vec<Awaited>) -> Inspection {
    Inspection {
        awaited,
        ..running()
    }
}

fn activity(task_id: i32, name: &str, item_status: ItemStatus) -> Awaited {
    Awaited::Activity {
        task_id,
        name: name.into(),
        version: None,
        scheduled_at: item_status.since,
        standing: Some(item_status),
    }
}

/// Creates a worker on node 2 with ten slots, of which `used` are in use. With `takes`, it accepts only this name.
fn worker(used: u32, takes: Option<&str>) -> WorkerStream {
    let filter = |name: &str| {
        vec![StreamFilter {
            name: name.to_owned(),
            versions: Vec::new(),
        }]
    };
    WorkerStream {
        node: 2,
        number: 9,
        worker_id: "w-9".to_owned(),
        slots: vec![10; 3],
        used: vec![used; 3],
        filters: takes.map(|name| StreamFilters {
            orchestrations: filter(name),
            activities: filter(name),
            entities: filter(name),
        }),
        ..WorkerStream::default()
    }
}

fn facts<'a>(inspection: &'a Inspection, streams: &'a [WorkerStream]) -> Facts<'a> {
    Facts {
        hub: "default",
        id: &ORDER,
        inspection,
        streams,
        silent_nodes: &[],
        suspended_because: None,
        terminated_because: None,
        origin: None,
        other_failures: Vec::new(),
        flag: None,
        progress: Progress::default(),
        failure: None,
        situation: Default::default(),
        calls: Vec::new(),
        holders: BTreeMap::new(),
        queues: QueueFacts {
            hub: HubId(1),
            queues: &NO_QUEUES.0,
            work: &NO_QUEUES.1,
        },
        tenants: BTreeMap::new(),
        limit_holders: BTreeMap::new(),
        flagged_holders: BTreeMap::new(),
        state_limit: Some(1_000),
        holds_mismatches: false,
    }
}

fn why(inspection: &Inspection, streams: &[WorkerStream]) -> Why {
    explain(&facts(inspection, streams))
}

#[test]
fn each_state_has_its_reason() {
    let none: &[WorkerStream] = &[];
    let idle = &[worker(0, None)][..];
    let full = &[worker(10, None)][..];
    let other = &[worker(0, Some("Other"))][..];
    let scheduled = {
        let mut inspection = with_status(Status::Pending);
        inspection.record.scheduled_start = Some(later(600));
        inspection
    };
    let child = Awaited::Child {
        task_id: 1,
        instance: InstanceId::trusted("child"),
    };
    let timer = Awaited::Timer {
        timer_id: 1,
        fire_at: later(60),
    };
    let delayed =
        |failed_deliveries| with_work(at(ItemLocation::Delayed(later(8)), failed_deliveries));
    let lost = with_work(at(ItemLocation::Leased(None), 0));
    let sealed = Inspection {
        is_sealed: true,
        ..with_work(at(ItemLocation::Queued, 0))
    };
    for (inspection, streams, kind, severity, waiting, says) in [
        (
            sealed,
            idle,
            Kind::Sealed,
            Attention,
            true,
            "The cluster is sealed",
        ),
        (
            with_status(Status::Completed),
            none,
            Kind::Ended,
            Fine,
            false,
            "completed",
        ),
        (
            scheduled,
            none,
            Kind::ScheduledStart,
            Fine,
            true,
            "in 10 min",
        ),
        (
            with_status(Status::Suspended),
            idle,
            Kind::Suspended,
            Attention,
            true,
            "suspended",
        ),
        (
            with_work(queued()),
            none,
            Kind::NoWorker,
            Attention,
            true,
            "none is connected to task hub default",
        ),
        (
            with_work(queued()),
            other,
            Kind::NotTaken,
            Attention,
            true,
            "1 worker is connected, but none accepts it",
        ),
        (
            with_work(queued()),
            full,
            Kind::WorkersBusy,
            Fine,
            true,
            "all 10 slots",
        ),
        (
            with_work(queued()),
            idle,
            Kind::Queued,
            Attention,
            true,
            "has waited 3 min in the queue, although",
        ),
        (
            with_work(out()),
            idle,
            Kind::AtWorker,
            Fine,
            false,
            "has been running on w-9 for 3 min, attempt 2",
        ),
        (
            lost,
            idle,
            Kind::AtWorker,
            Fine,
            false,
            "has been running on a worker",
        ),
        (
            delayed(3),
            idle,
            Kind::Retrying,
            Fine,
            true,
            "was dispatched to workers 3 times without a result; the next attempt is in 8 s",
        ),
        (delayed(21), idle, Kind::Parked, Attention, true, "21 times"),
        (
            waiting_for(vec![timer]),
            none,
            Kind::Timer,
            Fine,
            true,
            "due in 60 s",
        ),
        (
            waiting_for(vec![child]),
            none,
            Kind::Child,
            Fine,
            true,
            "sub-orchestration child",
        ),
        (
            running(),
            idle,
            Kind::ExternalEvent,
            Fine,
            true,
            "has waited 3 min for an external event",
        ),
        (
            with_status(Status::Pending),
            idle,
            Kind::NothingPending,
            Fine,
            false,
            "being prepared",
        ),
    ] {
        let why = why(&inspection, streams);
        let first = &why.reasons[0];
        assert_eq!(first.kind, kind, "{why:?}");
        assert_eq!((why.severity, why.waiting), (severity, waiting), "{why:?}");
        assert!(why.summary.contains(says), "{says:?} in {why:?}");
        let is_advised = first.advice.is_some();
        assert!(is_advised || severity == Fine, "no advice in {why:?}");
    }
}

#[test]
fn a_wait_with_a_timeout_names_the_timer_and_the_event() {
    let timer = |timer_id| Awaited::Timer {
        timer_id,
        fire_at: later(60),
    };
    let kinds = |why: &Why| -> Vec<Kind> { why.reasons.iter().map(|it| it.kind).collect() };
    let raced = why(&waiting_for(vec![timer(1), timer(2)]), &[]);
    assert_eq!(
        kinds(&raced),
        [Kind::Timer, Kind::ExternalEvent, Kind::Timer]
    );
    assert!(raced.summary.contains("timer"), "{}", raced.summary);
    assert!(raced.summary.contains("event"), "{}", raced.summary);

    let child = Awaited::Child {
        task_id: 2,
        instance: InstanceId::trusted("child"),
    };
    let limited = why(&waiting_for(vec![timer(1), child]), &[]);
    assert_eq!(kinds(&limited), [Kind::Timer, Kind::Child]);
}

#[test]
fn explanations_mention_nodes_that_did_not_respond() {
    let inspection = with_work(queued());
    let mut asked = facts(&inspection, &[]);
    asked.silent_nodes = &[3];
    let why = explain(&asked);
    assert_eq!(why.reasons[0].kind, Kind::NoWorker);
    assert!(why.summary.ends_with("not counted."), "{}", why.summary);
}

#[test]
fn urgent_reasons_come_first_and_equal_ones_are_grouped() {
    let many = (1..=30).map(|task| activity(task, "Charge", queued()));
    let mut awaited: Vec<Awaited> = many.collect();
    awaited.insert(0, activity(31, "Ship", out()));
    let streams = [worker(1, Some("Ship"))];
    let why = why(&waiting_for(awaited), &streams);
    let kinds: Vec<Kind> = why.reasons.iter().map(|reason| reason.kind).collect();
    assert_eq!(kinds, [Kind::NotTaken, Kind::AtWorker]);
    assert!(
        why.summary.starts_with("30 × Activity Charge have waited"),
        "{}",
        why.summary
    );
    assert_eq!(why.reasons[1].attempt, Some(2));
    let worker = why.reasons[1].worker.as_ref().expect("named");
    assert_eq!((worker.id.as_str(), worker.node), ("w-9", 2));
}

#[test]
fn waits_for_entities_name_the_entity_and_the_lock_holder() {
    let entity = InstanceId::trusted("@account@a");
    let locks = Awaited::Locks {
        entities: vec![entity.clone()],
    };
    let inspection = waiting_for(vec![locks]);
    let mut asked = facts(&inspection, &[]);
    asked.holders.insert(entity, InstanceId::trusted("other"));
    let why = explain(&asked);
    assert_eq!(why.reasons[0].kind, Kind::EntityLock);
    assert_eq!(why.reasons[0].instance_id.as_deref(), Some("other"));

    let inspection = running();
    let mut asked = facts(&inspection, &[]);
    asked.calls.push(Call {
        entity: "@account@a".to_owned(),
        operation: "add".to_owned(),
        since: Some(earlier(10)),
    });
    let why = explain(&asked);
    assert_eq!(why.reasons[0].kind, Kind::EntityCall);
    assert!(
        why.summary
            .contains("has waited 10 s for @account@a to return"),
        "{}",
        why.summary
    );
}

#[test]
fn only_locks_that_others_hold_are_waited_for() {
    let [a, b, c] = ["@a@1", "@b@1", "@c@1"].map(InstanceId::trusted);
    let locks = Awaited::Locks {
        entities: vec![a.clone(), b.clone(), c.clone()],
    };
    let inspection = waiting_for(vec![locks]);
    let waits = |holders: &[(&InstanceId, &str)]| {
        let mut asked = facts(&inspection, &[]);
        let holders = holders.iter();
        asked.holders = holders
            .map(|(entity, holder)| ((*entity).clone(), InstanceId::trusted(*holder)))
            .collect();
        explain(&asked).summary
    };
    assert_eq!(
        waits(&[(&a, "order"), (&b, "other")]),
        "Waiting for the lock on @b@1, held by other."
    );
    assert_eq!(waits(&[(&a, "order")]), "Waiting for the lock on @b@1.");
}

#[test]
fn a_pending_instance_can_be_suspended() {
    let mut inspection = with_status(Status::Pending);
    inspection.record.suspension = Some(bytes::Bytes::new());
    inspection.work = Some(queued());
    assert_eq!(
        why(&inspection, &[worker(0, None)]).reasons[0].kind,
        Kind::Suspended
    );
    inspection.record.scheduled_start = Some(later(600));
    let reasons = why(&inspection, &[worker(0, None)]).reasons;
    let kinds = Vec::from_iter(reasons.iter().map(|it| it.kind));
    assert_eq!(kinds, [Kind::Suspended, Kind::ScheduledStart]);
}

#[test]
fn entities_explain_why_their_operations_wait() {
    let entity = |pending, locked_by: Option<&str>, work| {
        let mut inspection = running();
        inspection.record = Recorded {
            name: "account".into(),
            status: None,
            pending,
            locked_by: locked_by.map(InstanceId::trusted),
            ..inspection.record
        };
        inspection.work = work;
        inspection
    };
    let idle = [worker(0, None)];
    for (inspection, kind) in [
        (entity(0, None, None), Kind::NothingPending),
        (entity(0, Some("o"), None), Kind::NothingPending),
        (entity(2, Some("o"), None), Kind::LockHeld),
        (entity(2, None, Some(queued())), Kind::Queued),
        (entity(2, None, Some(out())), Kind::AtWorker),
    ] {
        let why = why(&inspection, &idle);
        assert_eq!(why.reasons[0].kind, kind, "{why:?}");
    }
}
