//! Explains why the clock of a task hub does not jump, on a development server that skips time.

use longhaul_http_types::{Concern, Phrase, Reason, ReasonKind, Why, phrase};
use longhaul_partition::{ClockStatus, JUMPS_MAX, Obstacle};
use longhaul_types::InstanceId;

use super::reason;

/// Describes an obstacle in a clause that can follow "because".
pub(crate) fn describe(obstacle: &Obstacle) -> Phrase {
    match obstacle {
        Obstacle::WorkerClock => {
            "Durable Functions and Durable Task Framework workers use their own clock".into()
        }
        Obstacle::Turn(id) => phrase!("{id} has a turn to run", id = Phrase::name(id)),
        Obstacle::Activity { instance, name } => phrase!(
            "activity {name} of {id} has not finished",
            name = Phrase::name(name),
            id = Phrase::name(instance)
        ),
        Obstacle::Operations(id) => phrase!("{id} has operations to run", id = Phrase::name(id)),
        Obstacle::Message => "a message between instances has not arrived yet".into(),
        Obstacle::Partition => "a partition is not ready".into(),
    }
}

/// Returns the instance or entity whose work is the obstacle.
pub(crate) fn owner(obstacle: &Obstacle) -> Option<&InstanceId> {
    match obstacle {
        Obstacle::Turn(id) | Obstacle::Activity { instance: id, .. } | Obstacle::Operations(id) => {
            Some(id)
        }
        Obstacle::WorkerClock | Obstacle::Message | Obstacle::Partition => None,
    }
}

/// Adds the state of the clock to the explanation of an unfinished instance. `of_owner` explains the [`owner`] of the obstacle,
/// if that is another instance or an entity.
pub(super) fn add(why: &mut Why, hub: &str, status: &ClockStatus, of_owner: Option<&Why>) {
    let advance = phrase!(
        "`longhaul hub advance {hub} --by 1h`",
        hub = Phrase::name(hub)
    );
    let mut added = match &status.obstacle {
        _ if status.is_exhausted => {
            let text = phrase!(
                "Time is no longer skipped, because the instance has not finished after {count} clock jumps.",
                count = Phrase::value(JUMPS_MAX)
            );
            let advice = phrase!("to test an eternal orchestration, use {advance}", advance);
            reason(ReasonKind::Clock, text).with_advice(advice)
        }
        Some(obstacle) => {
            let text = phrase!(
                "Time cannot be skipped, because {cause}.",
                cause = describe(obstacle)
            );
            Reason {
                instance_id: owner(obstacle).map(ToString::to_string),
                ..reason(ReasonKind::Clock, text)
            }
        }
        None if why.reasons.iter().any(has_timer) => {
            let text = "Time is skipped only while a client waits for an instance to finish.";
            let advice = phrase!(
                "wait for the instance, or move the clock with {advance}",
                advance
            );
            reason(ReasonKind::Clock, text).with_advice(advice)
        }
        None => return,
    };
    if let Some(cause) = of_owner.and_then(|it| it.reasons.first()) {
        let text = Phrase::join([&added.text_parts, &cause.text_parts], " ");
        added = Reason {
            severity: cause.severity,
            advice: cause.advice.clone(),
            advice_parts: cause.advice_parts.clone(),
            ..added.with_text(text)
        };
    }
    if added.severity == Concern::Attention && why.severity == Concern::Ok {
        why.severity = added.severity;
        (why.summary, why.summary_parts) = (added.text.clone(), added.text_parts.clone());
        why.reasons.insert(0, added);
    } else {
        why.reasons.push(added);
    }
}

fn has_timer(reason: &Reason) -> bool {
    matches!(reason.kind, ReasonKind::Timer | ReasonKind::Failing) && reason.until.is_some()
}
