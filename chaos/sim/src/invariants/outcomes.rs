//! Every orchestration ends as its input and its client's script determine.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_engine::Status;
use longhaul_types::Timestamp;

use super::Invariant;
use crate::orchestrations;
use crate::plan::{ClientOp, Plan};
use crate::trace_event::{ClientResponse, Request, TraceEvent, View};

pub(super) struct Outcomes {
    /// Whether the script terminates the instance, by instance.
    stories: BTreeMap<String, bool>,
    terminated: BTreeSet<String>,
    ended: BTreeSet<String>,
}

impl Outcomes {
    pub(super) fn new(plan: &Plan) -> Self {
        let stories = plan
            .stories
            .iter()
            .filter(|story| story.starts_its_instance());
        Self {
            stories: stories
                .map(|story| {
                    (
                        story.instance.clone(),
                        matches!(story.deed, ClientOp::End { .. }),
                    )
                })
                .collect(),
            terminated: BTreeSet::new(),
            ended: BTreeSet::new(),
        }
    }

    /// Returns whether a termination is a valid end. Children are terminated together with their root instance.
    fn may_be_terminated(&self, instance: &str) -> bool {
        let root = instance.split('.').next().unwrap_or(instance);
        self.stories.get(root) == Some(&true) && self.terminated.contains(root)
    }

    fn ended(&mut self, instance: &str, view: &View) -> Result<(), String> {
        let (may_fail, may_succeed) = orchestrations::may_fail_and_succeed(&view.input);
        let fits = match view.status {
            Status::Failed => may_fail,
            Status::Completed if !may_succeed => false,
            Status::Completed => {
                let expected = orchestrations::expected(instance, &view.input);
                expected.is_none_or(|expected| Some(expected) == view.output)
            }
            Status::Terminated => {
                self.may_be_terminated(instance) && view.output.as_deref() == Some("ended")
            }
            _ => false,
        };
        self.ended.insert(instance.to_owned());
        match fits {
            true => Ok(()),
            false => Err(format!("{instance} ended as {view:?}")),
        }
    }
}

impl Invariant for Outcomes {
    fn name(&self) -> &'static str {
        "orchestrations end as they should"
    }

    fn judge(&mut self, moment: &TraceEvent, _high: Timestamp) -> Result<(), String> {
        match moment {
            TraceEvent::Asked {
                request: Request::Terminate { instance, .. } | Request::Force { instance },
                ..
            } => {
                self.terminated.insert(instance.clone());
                Ok(())
            }
            TraceEvent::Seen {
                instance,
                view: Some(view),
            } if view.status.is_terminal() => self.ended(instance, view),
            // Only an instance that has ended can be purged.
            TraceEvent::Responded {
                request: Request::Purge { instance },
                response: ClientResponse::Done,
                ..
            } => {
                self.ended.insert(instance.clone());
                Ok(())
            }
            TraceEvent::Rest { .. } => {
                match self.stories.keys().find(|it| !self.ended.contains(*it)) {
                    Some(missing) => Err(format!("{missing} has not been seen to end")),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}
