//! Tests of the explanations for work that its worker may no longer have.

use longhaul_dispatch::{LastHeartbeat, LeaseUncertainty};
use longhaul_engine::cancel::{CancellationView, Phase};

use super::*;

const REMEDY: &str = "`longhaul instance retry order --force --task 3 --hub default`";

fn reconnecting() -> ItemStatus {
    ItemStatus {
        uncertainty: Some(LeaseUncertainty::Reconnecting(Duration::from_secs(480))),
        ..at(ItemLocation::Leased(None), 0)
    }
}

fn first_advice(why: &Why) -> &str {
    why.reasons[0].advice.as_deref().unwrap_or_default()
}

#[test]
fn an_activity_of_an_absent_worker_has_a_deadline_and_a_remedy() {
    let why = why(
        &waiting_for(vec![activity(3, "thumb", reconnecting())]),
        &[],
    );
    for part in [
        "has not reconnected since its node stopped",
        "may still be running there",
        "dispatched again in 8 min at the latest",
    ] {
        assert!(why.summary.contains(part), "{}", why.summary);
    }
    assert!(first_advice(&why).contains(REMEDY), "{why:?}");
}

#[test]
fn a_doubt_is_mentioned_unless_there_is_a_recent_heartbeat() {
    for (age, is_mentioned) in [(None, true), (Some(90), true), (Some(3), false)] {
        let status = ItemStatus {
            uncertainty: Some(LeaseUncertainty::InDoubt),
            heartbeat: age.map(|it| {
                Box::new(LastHeartbeat {
                    at: earlier(it),
                    progress: None,
                })
            }),
            ..out()
        };
        let why = why(
            &waiting_for(vec![activity(3, "thumb", status)]),
            &[worker(1, None)],
        );
        assert_eq!(why.summary.contains("may have lost it"), is_mentioned);
        assert_eq!(first_advice(&why).contains(REMEDY), is_mentioned);
    }
}

#[test]
fn a_cancellation_that_waits_for_an_absent_worker_keeps_its_cleanup() {
    let inspection = Inspection {
        cancellation: Some(CancellationView {
            requested_at: earlier(60),
            reason: None,
            caller: None,
            phase: Phase::Stopping,
        }),
        ..waiting_for(vec![activity(3, "thumb", reconnecting())])
    };
    let overdue = Flag {
        reason: Flagged::CancelOverdue,
        name: "Order".into(),
        since: earlier(60),
    };
    for flag in [None, Some(overdue)] {
        let mut facts = facts(&inspection, &[]);
        facts.flag = flag;
        let why = explain(&facts);
        assert!(first_advice(&why).contains(REMEDY), "{why:?}");
        assert!(!first_advice(&why).contains("terminate"), "{why:?}");
        assert!(!why.summary.contains("dispatched again"), "{why:?}");
    }
}

#[test]
fn a_batch_of_an_absent_worker_gets_no_advice_for_activities() {
    let mut inspection = with_work(reconnecting());
    inspection.record.status = None;
    let why = why(&inspection, &[]);
    assert!(why.summary.contains("has not reconnected"), "{why:?}");
    assert_eq!(first_advice(&why), "");
}
