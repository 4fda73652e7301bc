//! Tests of the explanations for held work, and for failures that holding would have prevented.

use longhaul_dispatch::MismatchHold;
use longhaul_engine::code_mismatch::CodeMismatch;
use longhaul_engine::code_mismatch::MismatchKind::{
    self, FailedReplay, Nondeterminism, NotRegistered,
};
use longhaul_engine::history::event;
use longhaul_limiter::{Change, Pause};

use super::*;

fn held(kind: MismatchKind, status: ItemStatus) -> ItemStatus {
    let error = CodeMismatch {
        kind,
        error_type: "Mismatch".to_owned(),
        message: "expected Charge".to_owned(),
    };
    ItemStatus {
        mismatch: Some(Box::new(MismatchHold {
            since: earlier(600),
            error,
        })),
        ..status
    }
}

fn only_reason(why: &Why) -> &Reason {
    let [reason] = &why.reasons[..] else {
        panic!("{why:?}")
    };
    reason
}

#[test]
fn a_held_turn_has_the_same_explanation_whatever_workers_are_connected() {
    let inspection = with_work(held(Nondeterminism, queued()));
    let (idle, full, other) = (worker(0, None), worker(10, None), worker(0, Some("Other")));
    for streams in [vec![], vec![idle], vec![full], vec![other]] {
        let why = why(&inspection, &streams);
        let reason = only_reason(&why);
        assert_eq!(
            (reason.kind, why.severity, why.waiting),
            (Kind::Held, Attention, true)
        );
        assert_eq!(
            why.summary,
            "The next turn of orchestration Order has been held for 10 min, because the deployed code does not match \
             its history: Mismatch: expected Charge."
        );
        assert_eq!(
            reason.advice.as_deref().expect("advised"),
            "roll back the deployment or start a worker with matching code, and the instance continues; if it recorded \
             steps under the bad build, run that build until it finishes, or terminate and restart it; to give up, \
             `longhaul instance retry order --no-hold --hub default` lets the held work fail, and \
             `longhaul instance terminate order --hub default` ends the instance"
        );
        assert_eq!(reason.since, Some(render::time(earlier(600))));
        assert_eq!(reason.error.as_deref(), Some("Mismatch: expected Charge"));
    }
}

#[test]
fn each_kind_of_mismatch_has_its_cause_and_advice() {
    for (kind, json, cause, mentions_bad_build) in [
        (Nondeterminism, "nondeterminism", "does not match", true),
        (FailedReplay, "failed-replay", "threw an exception", true),
        (NotRegistered, "not-registered", "not registered", false),
    ] {
        let why = why(&with_work(held(kind, queued())), &[]);
        let reason = only_reason(&why);
        assert_eq!(serde_json::json!(reason.mismatch), json);
        assert!(reason.text.contains(cause), "{reason:?}");
        let advice = reason.advice_parts.plain();
        assert_eq!(advice.contains("bad build"), mentions_bad_build, "{advice}");
    }
}

#[test]
fn held_activities_share_a_reason_apart_from_the_queued_ones() {
    let awaited = vec![
        activity(1, "Ship", queued()),
        activity(2, "Ship", held(NotRegistered, queued())),
        activity(3, "Ship", held(NotRegistered, queued())),
    ];
    let why = why(&waiting_for(awaited), &[worker(10, None)]);
    let kinds = Vec::from_iter(why.reasons.iter().map(|it| it.kind));
    assert_eq!(kinds, [Kind::Held, Kind::WorkersBusy]);
    let summary = &why.summary;
    assert!(
        summary.starts_with("2 × Activity Ship have been held for 10 min"),
        "{summary}"
    );
}

#[test]
fn work_stays_held_while_a_worker_tries_it() {
    let why = why(&with_work(held(FailedReplay, out())), &[worker(1, None)]);
    let reason = only_reason(&why);
    assert_eq!(reason.kind, Kind::Held);
    assert!(reason.text.ends_with("w-9 is trying it now."), "{why:?}");
}

#[test]
fn held_work_in_a_paused_task_hub_also_needs_a_resume() {
    let pause = Pause {
        since: 0,
        reason: String::new(),
    };
    let queues = HubQueues::default().changed(Change {
        queues: BTreeMap::new(),
        pause: Some(Some(pause)),
    });
    let inspection = with_work(held(Nondeterminism, queued()));
    let mut facts = facts(&inspection, &[]);
    facts.queues.queues = &queues;
    let why = explain(&facts);
    let kinds = Vec::from_iter(why.reasons.iter().map(|it| it.kind));
    assert_eq!(kinds, [Kind::Held, Kind::Paused]);
}

#[test]
fn a_held_entity_has_its_own_command_to_give_up() {
    let mut inspection = with_work(held(NotRegistered, queued()));
    (inspection.record.status, inspection.record.name) = (None, "ledger".into());
    let why = explain(&Facts {
        id: &InstanceId::trusted("@ledger@a"),
        ..facts(&inspection, &[])
    });
    assert_eq!(
        only_reason(&why).advice_parts.plain(),
        "roll back the deployment or start a worker that has registered ledger, and the work continues; to give up, \
         `longhaul entity retry @ledger@a --no-hold --hub default` lets its waiting operations fail"
    );
}

#[test]
fn the_explanation_of_an_instance_that_is_listed_as_held_leads_to_the_hold() {
    let inspection = waiting_for(vec![Awaited::Child {
        task_id: 1,
        instance: InstanceId::trusted("child"),
    }]);
    let call = |entity: &str| Call {
        entity: entity.to_owned(),
        operation: "add".to_owned(),
        since: None,
    };
    let first_reason = |calls| {
        let flag = Flag {
            reason: Flagged::Held,
            since: now(),
            name: "ledger".into(),
        };
        let mut why = explain(&Facts {
            flag: Some(flag),
            calls,
            ..facts(&inspection, &[])
        });
        why.reasons.remove(0)
    };
    let caller = first_reason(vec![call("@cart@a"), call("@ledger@a")]);
    assert_eq!(caller.instance_id.as_deref(), Some("@ledger@a"));
    let unlisted = first_reason(Vec::new());
    assert_eq!((unlisted.kind, unlisted.severity), (Kind::Held, Attention));
}

#[test]
fn a_failure_that_holding_would_have_prevented_recommends_it() {
    let inspection = with_status(Status::Failed);
    let swapped = ("NonDeterminismError", "A previous execution called Charge");
    let unknown = (
        "OrchestratorTaskNotFound",
        "No orchestrator task named 'Order' was found.",
    );
    let ordinary = ("ValueError", "A previous execution called Charge");
    for ((error_type, message), holds_mismatches, recommends) in [
        (swapped, false, true),
        (unknown, false, true),
        (swapped, true, false),
        (ordinary, false, false),
    ] {
        let why = explain(&Facts {
            failure: Some(event::failure_details(error_type, message)),
            holds_mismatches,
            ..facts(&inspection, &[])
        });
        let advice = only_reason(&why).advice_parts.plain();
        assert!(advice.contains("instance rewind order"), "{advice}");
        let command = "`longhaul hub set default --on-code-mismatch hold`";
        assert_eq!(advice.contains(command), recommends, "{advice}");
    }
}
