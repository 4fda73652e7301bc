//! Tells from the calls of clients which executions a termination may have reached.

use std::collections::BTreeMap;

use super::Execution;
use crate::trace_event::{ClientResponse, Request, TraceEvent};

#[derive(Default)]
pub(super) struct Terminations {
    /// The terminations that were not rejected, by call.
    calls: BTreeMap<u64, Termination>,
    /// The first call that asked for each execution.
    requested: BTreeMap<Execution, u64>,
    /// The newest call.
    last_call: u64,
}

struct Termination {
    instance: String,
    /// The newest call at the time when this one succeeded. Until then, it may take effect at any time.
    done_after: Option<u64>,
}

impl Terminations {
    pub(super) fn observe(&mut self, moment: &TraceEvent) {
        match moment {
            TraceEvent::Asked { call, request } => self.asked(*call, request),
            TraceEvent::Responded { call, response, .. } => match response {
                ClientResponse::Done => {
                    if let Some(termination) = self.calls.get_mut(call) {
                        termination.done_after = Some(self.last_call);
                    }
                }
                ClientResponse::NotFound
                | ClientResponse::Exists
                | ClientResponse::Ended
                | ClientResponse::NotDone => {
                    self.calls.remove(call);
                }
                ClientResponse::Unknown => {}
            },
            _ => {}
        }
    }

    fn asked(&mut self, call: u64, request: &Request) {
        self.last_call = self.last_call.max(call);
        let instance = request.instance().to_owned();
        match request {
            Request::Terminate { .. } => {
                let done_after = None;
                let termination = Termination {
                    instance,
                    done_after,
                };
                self.calls.insert(call, termination);
            }
            Request::Start { execution, .. }
            | Request::Restart { execution, .. }
            | Request::Rewind { execution, .. } => {
                let execution = (instance, execution.clone());
                self.requested.entry(execution).or_insert(call);
            }
            _ => {}
        }
    }

    /// Returns false if each termination of the instance was rejected, or had succeeded before the execution was asked for.
    pub(super) fn may_have_reached(&self, execution: &Execution) -> bool {
        let requested = self.requested.get(execution).copied().unwrap_or(0);
        self.calls.values().any(|it| {
            it.instance == execution.0 && it.done_after.is_none_or(|last| requested <= last)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn restart(call: u64, execution: &str) -> TraceEvent {
        let request = Request::Restart {
            instance: "a".into(),
            execution: execution.into(),
            input: String::new(),
        };
        TraceEvent::Asked { call, request }
    }

    #[test]
    fn a_termination_reaches_only_executions_that_it_can_have_met() {
        let (call, instance) = (2, "a".to_owned());
        let request = Request::Terminate {
            instance,
            recurse: true,
        };
        for (response, expected) in [
            (ClientResponse::Done, [true, true, false]),
            (ClientResponse::Unknown, [true; 3]),
            (ClientResponse::NotDone, [false; 3]),
            (ClientResponse::NotFound, [false; 3]),
        ] {
            let mut terminations = Terminations::default();
            for moment in [
                restart(1, "before"),
                TraceEvent::Asked {
                    call,
                    request: request.clone(),
                },
                restart(3, "meanwhile"),
                TraceEvent::Responded {
                    call,
                    request: request.clone(),
                    response,
                },
                restart(4, "after"),
            ] {
                terminations.observe(&moment);
            }
            let reached = |instance: &str, execution: &str| {
                terminations.may_have_reached(&(instance.into(), execution.into()))
            };
            let found = ["before", "meanwhile", "after"].map(|it| reached("a", it));
            assert_eq!(found, expected, "{response:?}");
            assert!(!reached("b", "before"));
        }
    }
}
