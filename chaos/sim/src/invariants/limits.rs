//! The limits and pauses of task queues hold, as the workers count them, and activities stay with their workers.
//!
//! An activity does not count if a cut link or a stalled disk may have ended its lease. While a setting changes, the more
//! generous value applies.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Invariant;
use super::situation::{Rule, Situation, checked, queue_of};
use crate::plan::Plan;
use crate::trace_event::{Arrival, AtWorker, TraceEvent};

/// How long a permit is valid. The guarantee for the rate allows for that.
const PERMIT_LIFETIME: Duration = Duration::from_millis(350);

pub(super) fn all(plan: &Plan) -> [Box<dyn Invariant>; 5] {
    [
        checked(OfArrival(
            "the concurrency of a task queue holds",
            concurrency,
        )),
        checked(OfArrival("activities stay with their workers", runs_once)),
        checked(OfArrival("a paused task queue hands out nothing", pause)),
        checked(Instances::default()),
        checked(Rate {
            slack: PERMIT_LIFETIME + plan.time_error,
            ..Rate::default()
        }),
    ]
}

/// A promise that is judged whenever an item arrives while nothing disturbs the leases.
struct OfArrival(&'static str, fn(&Situation, &Arrival) -> Result<(), String>);

impl Rule for OfArrival {
    fn name(&self) -> &'static str {
        self.0
    }

    fn judge(&mut self, situation: &Situation, moment: &TraceEvent) -> Result<(), String> {
        match moment {
            TraceEvent::AtWorker(AtWorker::Gets(item)) if !situation.is_disturbed() => {
                self.1(situation, item)
            }
            _ => Ok(()),
        }
    }
}

fn concurrency(situation: &Situation, item: &Arrival) -> Result<(), String> {
    let queue = queue_of(&item.name);
    let others = situation.activities(queue).filter(|it| it.is_counted);
    let running = others.count() + 1;
    match situation.limit(queue, |it| it.concurrency) {
        Some(limit) if item.task.is_some() && running > limit as usize => {
            Err(format!("{running} of {limit} run"))
        }
        _ => Ok(()),
    }
}

fn runs_once(situation: &Situation, item: &Arrival) -> Result<(), String> {
    let counted = situation.in_hand.values().filter(|it| it.is_counted);
    let mut others = counted.map(|it| &it.item);
    match others.find(|it| (&it.instance, it.task) == (&item.instance, item.task)) {
        Some(other) => Err(format!("{item:?} runs already as {other:?}")),
        None => Ok(()),
    }
}

fn pause(situation: &Situation, item: &Arrival) -> Result<(), String> {
    let definitions = situation.definitions(queue_of(&item.name));
    if !definitions.is_empty() && definitions.iter().all(|it| it.pause.is_some()) {
        return Err(format!("{item:?}"));
    }
    Ok(())
}

/// Counts an instance from its first activity until a worker ends it. It holds its slot at least that long. One task queue
/// of a run has such a limit.
#[derive(Default)]
struct Instances {
    /// The highest limit under which each instance can have got its slot.
    limits: BTreeMap<String, u32>,
    begun: BTreeSet<String>,
    ended: BTreeSet<String>,
}

impl Rule for Instances {
    fn name(&self) -> &'static str {
        "the limit for the instances of a task queue holds"
    }

    fn judge(&mut self, situation: &Situation, moment: &TraceEvent) -> Result<(), String> {
        match moment {
            TraceEvent::AtWorker(AtWorker::Gets(item)) if !self.ended.contains(&item.instance) => {
                let Some(limit) = situation.limit(queue_of(&item.name), |it| it.instances) else {
                    return Ok(());
                };
                self.limits.entry(item.instance.clone()).or_insert(limit);
                if item.task.is_some() {
                    self.begun.insert(item.instance.clone());
                }
            }
            TraceEvent::TaskQueue { definitions, .. } => {
                let newest = definitions.last().and_then(|it| it.limits.instances);
                for (instance, limit) in &mut self.limits {
                    if !self.begun.contains(instance) {
                        *limit = newest.unwrap_or(0).max(*limit);
                    }
                }
            }
            TraceEvent::TurnDone {
                instance,
                ends: true,
                ..
            } => {
                self.begun.remove(instance);
                self.ended.insert(instance.clone());
            }
            _ => {}
        }
        match self.begun.iter().map(|it| self.limits[it]).max() {
            Some(limit) if self.begun.len() > limit as usize => {
                Err(format!("{:?} run, of {limit}", self.begun))
            }
            _ => Ok(()),
        }
    }
}

/// One task queue of a run has a rate. Its burst is 1.
#[derive(Default)]
struct Rate {
    /// How much later than its token an item may arrive.
    slack: Duration,
    /// When the last item has arrived.
    last: Duration,
    /// The most by which the items in any time that ends then exceed the rate.
    excess: f64,
}

impl Rule for Rate {
    fn name(&self) -> &'static str {
        "the rate of a task queue holds"
    }

    fn judge(&mut self, situation: &Situation, moment: &TraceEvent) -> Result<(), String> {
        let TraceEvent::AtWorker(AtWorker::Gets(item)) = moment else {
            return Ok(());
        };
        let interval = situation.interval(queue_of(&item.name));
        let Some(interval) = interval.filter(|_| !situation.is_disturbed()) else {
            return Ok(());
        };
        let passed = situation.now - std::mem::replace(&mut self.last, situation.now);
        self.excess = (self.excess - passed.div_duration_f64(interval)).max(0.0) + 1.0;
        if self.excess > 1.0 + self.slack.div_duration_f64(interval) {
            let excess = self.excess;
            return Err(format!("{excess:.1} items more than one in {interval:?}"));
        }
        Ok(())
    }
}
