//! The past of task queues, from the statistics that the nodes keep.

use std::collections::BTreeMap;

use longhaul_http_types::{QueueSeries, Time};
use longhaul_limiter::Definition;
use longhaul_proto::admin::v1::{GetCourseRequest, QueueStep, Step};
use longhaul_types::HubId;

use crate::api_error::ApiError;
use crate::state::ApiState;

/// The measurements of a hub's task queues in the last steps.
pub(crate) struct Past {
    step_seconds: u32,
    /// The number of the step that has not ended yet.
    end: u64,
    steps: BTreeMap<u64, Step>,
}

/// Returns the unit of a task queue's rate, or else of its tenants' rate, in seconds. A rate is kept only over a whole unit.
pub(crate) fn unit_seconds(definition: &Definition) -> u32 {
    let rate = definition.limits.rate.or(definition.tenant_limits.rate);
    rate.map_or(1, |it| it.parts().1)
}

impl Past {
    pub(crate) async fn read(
        api: &ApiState,
        hub: HubId,
        step_seconds: u32,
        steps: u32,
    ) -> Result<Self, ApiError> {
        let request = GetCourseRequest {
            hub_id: hub.0,
            step_seconds,
            steps,
            names: false,
            queues: true,
        };
        let end = api.now().parts().0.unsigned_abs() / u64::from(step_seconds);
        let series = api.admin().time_series(request).await?;
        let steps = series.steps.into_iter().map(|it| (it.number, it)).collect();
        Ok(Self {
            step_seconds,
            end,
            steps,
        })
    }

    /// Returns the items per second that a task queue has handed out in the last unit of time.
    pub(crate) fn per_second(&self, queue: &str, unit_seconds: u32) -> f64 {
        self.per_second_before(self.end, queue, unit_seconds)
    }

    /// Returns the series of the last `count` steps.
    pub(crate) fn series(&self, queue: &str, unit_seconds: u32, count: u32) -> QueueSeries {
        let numbers = self.end.saturating_sub(count.into())..self.end;
        let each = |of: &dyn Fn(u64, QueueStep) -> f64| {
            numbers
                .clone()
                .map(|number| Some(of(number, self.at(number, queue)?)))
                .collect()
        };
        QueueSeries {
            from: Time::new(
                (numbers.start * u64::from(self.step_seconds)).cast_signed(),
                0,
            ),
            step_seconds: self.step_seconds,
            waiting: each(&|_, step| step.waiting as f64),
            running: each(&|_, step| step.running as f64),
            per_second: each(&|number, _| self.per_second_before(number + 1, queue, unit_seconds)),
        }
    }

    /// Returns the stats of a step; `None` if no node has measured it.
    fn at(&self, number: u64, queue: &str) -> Option<QueueStep> {
        Some(
            self.steps
                .get(&number)?
                .queues
                .get(queue)
                .copied()
                .unwrap_or_default(),
        )
    }

    fn per_second_before(&self, end: u64, queue: &str, unit_seconds: u32) -> f64 {
        let count = unit_seconds.div_ceil(self.step_seconds);
        let steps = self.steps.range(end.saturating_sub(count.into())..end);
        let items: u64 = steps
            .filter_map(|(_, it)| it.queues.get(queue))
            .map(|it| it.dispatched)
            .sum();
        items as f64 / f64::from(count * self.step_seconds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_measured_over_its_own_unit() {
        // 30 in a minute are two or three in each step of five seconds.
        let step = |number: u64| Step {
            number,
            queues: [(
                "pay".to_owned(),
                QueueStep {
                    dispatched: 2 + number % 2,
                    waiting: 7,
                    running: 1,
                },
            )]
            .into(),
            ..Step::default()
        };
        let steps = (70..100)
            .filter(|it| *it != 71)
            .map(|it| (it, step(it)))
            .collect();
        let past = Past {
            step_seconds: 5,
            end: 100,
            steps,
        };
        assert_eq!(
            (past.per_second("pay", 60), past.per_second("pay", 1)),
            (0.5, 0.6)
        );
        let series = past.series("pay", 60, 30);
        assert_eq!(series.from, Time::new(350, 0));
        assert_eq!(series.waiting[..3], [Some(7.0), None, Some(7.0)]);
        assert!(series.per_second.iter().flatten().all(|it| *it <= 0.5));
        assert_eq!(past.series("idle", 1, 1).running, [Some(0.0)]);
    }
}
