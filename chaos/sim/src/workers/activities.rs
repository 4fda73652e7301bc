//! Activities: how long they take, and their results.

use std::time::Duration;

use longhaul_proto::sidecar::ActivityResponse;

use super::deliveries::Activity;
use super::handler::Handler;
use crate::orchestrations::{self, CHARGE, STAY, STEP};
use crate::rng::Rng;
use crate::trace_event::TraceEvent;

/// Returns how long an activity runs, beside the time that every item takes.
pub(super) fn duration(activity: &Activity, rng: &mut Rng) -> Duration {
    match activity.name.as_str() {
        STEP => rng.millis(300, 3_000),
        CHARGE => rng.millis(3_000, 20_000),
        STAY => Duration::MAX,
        _ => Duration::ZERO,
    }
}

impl Handler {
    /// Returns the result or the failure of an activity. Both name the delivery.
    pub(super) fn run_activity(&mut self, activity: &Activity) -> ActivityResponse {
        let (plan, delivery) = (self.world.plan(), self.delivery.number);
        let is_brittle = activity.input.ends_with('!') && !self.world.healed();
        let fails = self.rng.percent(if is_brittle {
            orchestrations::BRITTLE_PERCENT
        } else {
            plan.trouble / 4
        });
        let result = (!fails)
            .then(|| orchestrations::activity_result(&activity.input, delivery, plan.padding));
        self.note(TraceEvent::ActivityDone {
            delivery,
            result: result.clone(),
        });
        ActivityResponse {
            instance_id: self.delivery.item.instance.clone(),
            task_id: activity.task_or_alias,
            result,
            failure_details: fails.then(|| orchestrations::failure(&format!("#{delivery}"))),
            completion_token: self.delivery.token.clone(),
        }
    }
}
