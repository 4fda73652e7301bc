//! An instance whose start was acknowledged exists until it is purged. It has the input of its start, and is the
//! execution that was started unless a later one replaced it. A start that was rejected for certain never appears, and
//! repeating a start is no conflict. An instance that has ended does not change. Restarts and rewinds count as starts.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_types::Timestamp;

use super::Invariant;
use crate::trace_event::{ClientResponse, Request, TraceEvent, View};

#[derive(Default)]
pub(super) struct AcknowledgedStarts {
    instances: BTreeMap<String, Starts>,
    /// Executions whose last attempt was rejected for certain, and that no other attempt can have started.
    rejected: BTreeSet<String>,
    inputs: BTreeMap<String, String>,
    /// Calls to instances whose start had been acknowledged before the call.
    known: BTreeSet<u64>,
}

#[derive(Default)]
struct Starts {
    /// Executions that a read may show: the last acknowledged one, and those attempted since.
    possible: BTreeSet<String>,
    acknowledged: bool,
    /// Whether a purge was requested, and perhaps done.
    purged: bool,
    /// Number of calls without a response, by execution.
    open: BTreeMap<String, u64>,
    /// Executions that were seen to have ended, with their views.
    ended: BTreeMap<String, View>,
}

impl AcknowledgedStarts {
    fn asked(&mut self, request: &Request) {
        if let Request::Purge { instance } = request
            && let Some(starts) = self.instances.get_mut(instance)
        {
            starts.purged = true;
        }
        let Some((instance, execution, input)) = started(request) else {
            return;
        };
        let starts = self.instances.entry(instance.to_owned()).or_default();
        *starts.open.entry(execution.to_owned()).or_default() += 1;
        starts.possible.insert(execution.to_owned());
        self.rejected.remove(execution);
        self.inputs.insert(execution.to_owned(), input.to_owned());
    }

    fn purged(&mut self, instance: &str, response: ClientResponse) {
        let Some(starts) = self.instances.get_mut(instance) else {
            return;
        };
        if matches!(response, ClientResponse::Done | ClientResponse::NotFound) {
            let still_open = |execution: &String| starts.open.get(execution) > Some(&0);
            starts.possible.retain(still_open);
        }
    }

    fn responded(
        &mut self,
        instance: &str,
        execution: &str,
        response: ClientResponse,
    ) -> Result<(), String> {
        let starts = self.instances.entry(instance.to_owned()).or_default();
        let sure = response != ClientResponse::Unknown;
        if sure && let Some(open) = starts.open.get_mut(execution) {
            *open -= 1;
        }
        let open = starts.open.get(execution).is_some_and(|it| *it > 0);
        match response {
            ClientResponse::Done => {
                starts.acknowledged = true;
                starts.purged = false;
                // An attempt without a response may replace this execution later, or may have done so already.
                let still_open = starts.open.iter().filter(|(_, open)| **open > 0);
                starts.possible = still_open.map(|(execution, _)| execution.clone()).collect();
                starts.possible.insert(execution.to_owned());
                self.rejected.remove(execution);
            }
            ClientResponse::Exists if starts.open.len() == 1 => {
                return Err(format!(
                    "a start of {instance} was rejected as a conflict, but only {execution} was ever started"
                ));
            }
            ClientResponse::NotDone | ClientResponse::Exists if !open => {
                if starts.possible.len() > 1 || !starts.acknowledged {
                    starts.possible.remove(execution);
                }
                if !starts.possible.contains(execution) {
                    self.rejected.insert(execution.to_owned());
                }
            }
            ClientResponse::NotFound if !starts.purged => {
                return Err(format!("a start of {instance} found no instance"));
            }
            ClientResponse::NotFound
            | ClientResponse::Ended
            | ClientResponse::NotDone
            | ClientResponse::Exists
            | ClientResponse::Unknown => {}
        }
        Ok(())
    }

    fn seen(&mut self, instance: &str, view: &View) -> Result<(), String> {
        if self.rejected.contains(&view.execution) {
            return Err(format!(
                "{instance} is execution {}, whose start was rejected",
                view.execution
            ));
        }
        let Some(starts) = self.instances.get_mut(instance) else {
            return Ok(());
        };
        let input = self.inputs.get(&view.execution);
        if input.is_some_and(|input| *input != view.input) {
            return Err(format!("{instance} has another input: {view:?}"));
        }
        let started_by_client = input.is_some();
        if started_by_client && !starts.possible.contains(&view.execution) {
            return Err(format!(
                "{instance} is execution {}, expected one of {:?}",
                view.execution, starts.possible
            ));
        }
        match starts.ended.get(&view.execution) {
            Some(end) if end != view => {
                return Err(format!("{instance} had ended as {end:?} and is {view:?}"));
            }
            None if view.status.is_terminal() => {
                starts.ended.insert(view.execution.clone(), view.clone());
            }
            _ => {}
        }
        Ok(())
    }
}

/// Returns the instance, the execution and the input that a request starts, if it starts one.
fn started(request: &Request) -> Option<(&str, &str, &str)> {
    match request {
        Request::Start {
            instance,
            execution,
            input,
            ..
        }
        | Request::Restart {
            instance,
            execution,
            input,
        }
        | Request::Rewind {
            instance,
            execution,
            input,
        } => Some((instance, execution, input)),
        _ => None,
    }
}

impl Invariant for AcknowledgedStarts {
    fn name(&self) -> &'static str {
        "acknowledged starts are never lost"
    }

    fn judge(&mut self, moment: &TraceEvent, _high: Timestamp) -> Result<(), String> {
        match moment {
            TraceEvent::Asked { call, request } => {
                if self.is_acknowledged(request.instance()) {
                    self.known.insert(*call);
                }
                self.asked(request);
                Ok(())
            }
            TraceEvent::Responded {
                request: Request::Purge { instance },
                response,
                ..
            } => {
                self.purged(instance, *response);
                Ok(())
            }
            TraceEvent::Responded {
                request, response, ..
            } if started(request).is_some() => {
                let (instance, execution, _) = started(request).expect("just seen");
                self.responded(instance, execution, *response)
            }
            TraceEvent::Aged { .. } => {
                for starts in self.instances.values_mut() {
                    starts.purged = true;
                }
                Ok(())
            }
            TraceEvent::Responded {
                call,
                request,
                response: ClientResponse::NotFound,
            } if self.known.contains(call) && self.is_acknowledged(request.instance()) => {
                Err(format!("{request:?} found no instance"))
            }
            TraceEvent::Seen {
                instance,
                view: None,
            } if self.is_acknowledged(instance) => Err(format!("{instance} is gone")),
            TraceEvent::Seen {
                instance,
                view: Some(view),
            } => self.seen(instance, view),
            _ => Ok(()),
        }
    }
}

impl AcknowledgedStarts {
    fn is_acknowledged(&self, instance: &str) -> bool {
        self.instances
            .get(instance)
            .is_some_and(|starts| starts.acknowledged && !starts.purged)
    }
}
