//! The limits of a task queue, as the workers count them.

use std::collections::BTreeSet;
use std::time::Duration;

use longhaul_limiter::Limits;
use longhaul_types::Timestamp;

use super::Invariant;
use crate::trace_event::{AtWorker, TraceEvent};

/// How long a permit is valid. The guarantee for the rate allows for that.
const PERMIT_SECONDS: f64 = 0.35;

/// Returns the promises for `limits`. The burst is 1.
pub(super) fn of(limits: Limits) -> impl Iterator<Item = Box<dyn Invariant>> {
    let promises: [Option<Box<dyn Invariant>>; 3] = [
        limits
            .concurrency
            .map(|limit| Box::new(Concurrency { limit, running: 0 }) as _),
        limits.instances.map(|limit| {
            Box::new(Instances {
                limit,
                begun: BTreeSet::new(),
                ended: BTreeSet::new(),
            }) as _
        }),
        limits.rate.map(|rate| {
            Box::new(Rate {
                per_second: rate.per_second(),
                last: Duration::ZERO,
                excess: 0.0,
            }) as _
        }),
    ];
    promises.into_iter().flatten()
}

struct Concurrency {
    limit: u32,
    running: u32,
}

impl Invariant for Concurrency {
    fn name(&self) -> &'static str {
        "the concurrency of a task queue holds"
    }

    fn judge(&mut self, moment: &TraceEvent, _: Timestamp) -> Result<(), String> {
        match moment {
            TraceEvent::AtWorker(AtWorker::ActivityBegins(_)) => self.running += 1,
            TraceEvent::AtWorker(AtWorker::ActivityEnds) => self.running -= 1,
            _ => {}
        }
        match self.running > self.limit {
            true => Err(format!("{} of {} run", self.running, self.limit)),
            false => Ok(()),
        }
    }
}

/// Counts an instance from its first activity until a worker ends it. It holds its place at least that long.
struct Instances {
    limit: u32,
    begun: BTreeSet<String>,
    ended: BTreeSet<String>,
}

impl Invariant for Instances {
    fn name(&self) -> &'static str {
        "the limit for the instances of a task queue holds"
    }

    fn judge(&mut self, moment: &TraceEvent, _: Timestamp) -> Result<(), String> {
        match moment {
            TraceEvent::AtWorker(AtWorker::ActivityBegins(instance))
                if !self.ended.contains(instance) =>
            {
                self.begun.insert(instance.clone());
            }
            TraceEvent::TurnAnswered {
                instance,
                ends: true,
                ..
            } => {
                self.begun.remove(instance);
                self.ended.insert(instance.clone());
            }
            _ => {}
        }
        match self.begun.len() > self.limit as usize {
            true => Err(format!("{:?} run, of {}", self.begun, self.limit)),
            false => Ok(()),
        }
    }
}

struct Rate {
    per_second: f64,
    /// When the last item has arrived.
    last: Duration,
    /// The most by which the items in any time that ends then exceed the rate.
    excess: f64,
}

impl Invariant for Rate {
    fn name(&self) -> &'static str {
        "the rate of a task queue holds"
    }

    fn judge(&mut self, moment: &TraceEvent, _: Timestamp) -> Result<(), String> {
        let TraceEvent::AtWorker(AtWorker::ItemArrives(at)) = moment else {
            return Ok(());
        };
        let passed = at.saturating_sub(std::mem::replace(&mut self.last, *at));
        self.excess = (self.excess - passed.as_secs_f64() * self.per_second).max(0.0) + 1.0;
        match self.excess > 1.0 + self.per_second * PERMIT_SECONDS {
            true => Err(format!(
                "{:.1} items more than {}/s",
                self.excess, self.per_second
            )),
            false => Ok(()),
        }
    }
}
