//! Tests which changes let paused work go, and what pruning leaves to a paused task queue.

use longhaul_limiter::{Definition, Pause};
use serde_json::{Value, json};

use super::*;
use crate::queues::settings::patched;

/// Returns the change to these settings by task queue. `null` deletes one, and `paused` pauses it.
fn change(queues: &Value) -> Change {
    let definition = |settings: &Value| {
        let mut settings = settings.as_object()?.clone();
        let definition = Definition {
            pause: settings.remove("paused").map(|_| Pause::default()),
            ..Definition::default()
        };
        Some(patched(&definition, &settings.into()).expect("valid"))
    };
    let queues = queues.as_object().expect("an object").iter();
    Change {
        queues: queues
            .map(|(name, it)| (name.as_str().into(), definition(it)))
            .collect(),
        pause: None,
    }
}

fn paused_refunds() -> HubQueues {
    HubQueues::default().changed(change(&json!({
        "stop": { "activities": ["Refund*", "Credit"], "orchestrations": ["Return"], "paused": true },
        "bank": { "activities": ["Charge"] },
    })))
}

/// Returns the work that a task queue holds back. `Notify` is an activity of `Return`.
fn held_by(queue: &str) -> admin::Work {
    let row = |(name, items): (&str, u64)| admin::WaitingWork {
        kind: WorkKind::Activity as u32,
        name: name.to_owned(),
        held: vec![admin::HeldWork {
            queue: queue.to_owned(),
            need: 2,
            items,
        }],
        ..admin::WaitingWork::default()
    };
    admin::Work {
        waiting: [("RefundCard", 20), ("RefundCash", 1), ("Notify", 300)]
            .map(row)
            .into(),
        ..admin::Work::default()
    }
}

/// Returns the notes about a change, as one text.
fn releases(before: &HubQueues, change: Change, work: Option<&admin::Work>) -> String {
    if !are_concerned(before, &change) {
        return String::new();
    }
    let after = &before.changed(change);
    Phrase::join(
        Transition {
            before,
            after,
            work,
        }
        .releases(),
        " | ",
    )
    .plain()
}

#[test]
fn each_change_that_lets_paused_work_go_says_how_much() {
    let stop = |activities: Value, orchestrations: Value| json!({ "stop": { "activities": activities, "orchestrations": orchestrations, "paused": true } });
    for (queues, expected) in [
        (
            json!({ "stop": null }),
            "deleting task queue stop ends its pause, and lets up to 321 waiting work items go",
        ),
        (
            stop(json!(["RefundCard", "Credit"]), json!(["Return"])),
            ", and lets 1 waiting work item go",
        ),
        (
            stop(json!(["Refund*"]), json!(["Return"])),
            "this change ends the pause of task queue stop for Credit; no such work waits now",
        ),
        (
            stop(json!(["Refund*", "Credit"]), json!([])),
            "stop for Return, and lets up to 300 waiting work items go",
        ),
        (
            json!({ "bank": { "activities": ["refundcard"] } }),
            "stop for refundcard, and lets up to 20 waiting work items go",
        ),
        (
            json!({ "mail": { "activities": ["Notify"] } }),
            "stop for Notify, and lets up to 300 waiting work items go",
        ),
    ] {
        let said = releases(&paused_refunds(), change(&queues), Some(&held_by("stop")));
        assert!(said.ends_with(expected), "{queues}: {said}");
    }
}

#[test]
fn changes_that_keep_the_work_paused_and_a_resume_get_no_note() {
    for queues in [
        json!({ "bank": null }),
        json!({ "bank": { "activities": ["Charge", "Re*"] } }),
        json!({ "cards": { "activities": ["RefundCard"], "paused": true } }),
        json!({ "stop": { "activities": ["Re*", "Credit"], "orchestrations": ["Return"], "paused": true } }),
        json!({ "stop": { "activities": ["Refund*"], "paused": true }, "default": { "paused": true }, "bank": null,
                "mail": { "activities": ["Notify"], "paused": true } }),
        json!({ "stop": { "activities": ["Refund*", "Credit"], "orchestrations": ["Return"] } }),
    ] {
        let said = releases(&paused_refunds(), change(&queues), Some(&held_by("stop")));
        assert_eq!(said, "", "{queues}");
    }
}

#[test]
fn a_new_name_leaves_a_paused_default() {
    let before = HubQueues::default().changed(change(&json!({ "default": { "paused": true } })));
    let new = change(&json!({ "bank": { "activities": ["RefundCard"] } }));
    assert_eq!(
        releases(&before, new.clone(), None),
        "this change ends the pause of task queue default for RefundCard, and lets its waiting work go"
    );
    let in_paused_hub = Change {
        pause: Some(Some(Pause::default())),
        ..new
    };
    let said = releases(&before, in_paused_hub, Some(&held_by("default")));
    assert!(
        said.ends_with("up to 20 waiting work items go once the task hub is resumed"),
        "{said}"
    );
}

#[test]
fn pruning_leaves_a_paused_task_queue_with_all_its_work() {
    let before = paused_refunds();
    let file = |names: Value| json!({ "payments": { "activities": names }, "bank": null });
    let mut pruning = change(&file(json!(["Charge", "credit", "RefundCard"])));
    pruning.queues.insert("stop".into(), None);
    let notes = Phrase::join(spare(&before, &mut pruning), " | ").plain();
    assert_eq!(pruning, change(&file(json!(["Charge"]))));
    assert!(
        notes.starts_with("task queue stop is not deleted"),
        "{notes}"
    );
    assert!(
        notes.contains("payments does not get RefundCard, credit, which"),
        "{notes}"
    );
    before.check(&pruning).expect("no name is listed twice");
    assert_eq!(releases(&before, pruning, Some(&held_by("stop"))), "");
}
