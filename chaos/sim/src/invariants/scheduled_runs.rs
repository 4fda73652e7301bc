//! Each due time of a cron schedule runs at most once. Unless the schedule allows overlaps, its runs begin in order, each after a
//! worker has ended the previous one.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_cron::Overlap;
use longhaul_types::Timestamp;

use super::Invariant;
use crate::plan::{ClientOp, Plan};
use crate::trace_event::TraceEvent;

pub(super) struct ScheduledRuns {
    schedules: BTreeMap<String, Runs>,
}

struct Runs {
    may_overlap: bool,
    /// The executions of the runs that have begun, by instance ID. That is the order of their due times.
    begun: BTreeMap<String, String>,
    ended: BTreeSet<String>,
}

impl ScheduledRuns {
    pub(super) fn new(plan: &Plan) -> Self {
        let schedules = plan.stories.iter().filter_map(|story| {
            let ClientOp::Schedule { overlap, .. } = story.deed else {
                return None;
            };
            let runs = Runs {
                may_overlap: overlap == Overlap::Allow,
                begun: BTreeMap::new(),
                ended: BTreeSet::new(),
            };
            Some((story.instance.clone(), runs))
        });
        Self {
            schedules: schedules.collect(),
        }
    }

    fn runs_of(&mut self, instance: &str) -> Option<&mut Runs> {
        self.schedules.get_mut(instance.split_once('-')?.0)
    }
}

impl Runs {
    fn gets_turn(&mut self, run: &str, execution: &str) -> Result<(), String> {
        if let Some(first) = self.begun.get(run) {
            return match first == execution {
                true => Ok(()),
                false => Err(format!("{run} runs as {first} and as {execution}")),
            };
        }
        let last = self.begun.keys().next_back().filter(|_| !self.may_overlap);
        match last {
            Some(last) if last.as_str() > run => return Err(format!("{run} begins after {last}")),
            Some(last) if !self.ended.contains(last) => {
                return Err(format!("{run} begins while {last} is in progress"));
            }
            _ => {}
        }
        self.begun.insert(run.to_owned(), execution.to_owned());
        Ok(())
    }
}

impl Invariant for ScheduledRuns {
    fn name(&self) -> &'static str {
        "scheduled runs follow their overlap policy"
    }

    fn judge(&mut self, moment: &TraceEvent, _high: Timestamp) -> Result<(), String> {
        match moment {
            TraceEvent::TurnOut {
                instance,
                execution,
                ..
            } => self
                .runs_of(instance)
                .map_or(Ok(()), |it| it.gets_turn(instance, execution)),
            TraceEvent::TurnDone {
                instance,
                ends: true,
                ..
            } => {
                if let Some(runs) = self.runs_of(instance) {
                    runs.ended.insert(instance.clone());
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}
