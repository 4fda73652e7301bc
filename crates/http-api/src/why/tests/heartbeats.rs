//! Tests of the progress of running activities, and of work that waits for hung workers.

use longhaul_dispatch::LastHeartbeat;
use longhaul_http_types::Redact;

use super::*;

#[test]
fn progress_is_shown_with_its_age_and_is_a_payload() {
    let heartbeat = LastHeartbeat {
        at: running().at - std::time::Duration::from_secs(3),
        progress: Some("row 4,000".into()),
    };
    let status = ItemStatus {
        heartbeat: Some(Box::new(heartbeat)),
        ..out()
    };
    let mut why = why(
        &waiting_for(vec![activity(1, "Import", status)]),
        &[worker(1, None)],
    );
    assert!(
        why.summary.contains(" Last heartbeat 3 s ago: "),
        "{}",
        why.summary
    );
    let json = |why: &Why| serde_json::to_value(why).expect("plain values");
    assert!(why.summary.contains("row 4,000"));
    assert_eq!(
        json(&why)["reasons"][0]["heartbeat"]["progress"],
        "row 4,000"
    );
    why.redact();
    assert!(!json(&why).to_string().contains("4,000"));
    assert!(why.reasons[0].heartbeat.is_some());
}

#[test]
fn work_needs_attention_if_all_its_workers_are_occupied() {
    let hung = WorkerStream {
        occupied: 10,
        windows: vec![10, 0, 10],
        ..worker(0, None)
    };
    let inspection = waiting_for(vec![activity(1, "Import", queued())]);
    let alone = why(&inspection, std::slice::from_ref(&hung));
    assert!(alone.summary.contains("are occupied by activities"));
    assert_eq!(alone.severity, Concern::Attention);
    let beside_busy = why(&inspection, &[hung, worker(10, None)]);
    assert_eq!(beside_busy.reasons[0].kind, ReasonKind::WorkersBusy);
    assert_eq!(beside_busy.severity, Concern::Ok);
}

#[test]
fn a_released_worker_is_named_if_no_other_one_accepts_the_work() {
    let released = WorkerStream {
        released: true,
        draining: true,
        ..worker(0, Some("Import"))
    };
    let inspection = waiting_for(vec![activity(1, "Import", queued())]);
    for (other, is_named) in [("Export", true), ("Import", false)] {
        let why = why(&inspection, &[released.clone(), worker(10, Some(other))]);
        assert_eq!(
            why.summary.contains("accepts it, but was released"),
            is_named,
            "{}",
            why.summary
        );
    }
}
