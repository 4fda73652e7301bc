//! Finds the reason why a rewind would give a wrong result, unless the caller chooses where it starts.
//!
//! These rules guess at what the code meant, so they run before the command is proposed, and can change with any release.

use std::fmt;

use longhaul_engine::history::failure::ID_TAKEN;
use longhaul_engine::history::read::{Stored, read, time_of};
use longhaul_engine::rewind::{
    self, Advice, ChildOutcome, Compensation, Condition, ParentCallState, Restart, RewindOptions,
    Subject,
};
use longhaul_engine::{InstanceKey, InstanceView, Status};
use longhaul_types::{InstanceId, excerpt};

use super::{ANCESTORS_MAX, Parent, RewindPreview};
use crate::errors::ReadError;
use crate::router::Router;

/// The caller's knowledge about the steps that followed a failure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compensations {
    /// They may have undone earlier steps.
    #[default]
    Possible,
    /// They have undone nothing.
    RuledOut,
}

/// The reason why a rewind would give a wrong result. It is displayed with the alternatives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hazard {
    /// An ancestor deals with the failure itself, so the work would be done twice or never be used.
    Parent(Parent),
    /// The instance, or a descendant that is rewound with it, would continue as if undone steps were still in effect.
    Compensated(InstanceId, Compensation),
    /// The same for a descendant whose failure an ancestor has handled, so that it can only be rewound by itself from a step.
    CompensatedAndHandled(InstanceId, Compensation),
    /// An ancestor may have undone the steps on which the instance builds.
    CompensatedAbove(InstanceId, Compensation),
    /// An unrelated instance has taken the ID of this descendant, which would start over and replace that instance.
    IdTaken(InstanceId),
    /// This descendant was terminated, and would start over and repeat its steps.
    Terminated(InstanceId),
    /// The instance was canceled, so its compensation may have undone its steps.
    Canceled(InstanceId),
}

impl Hazard {
    /// Returns the instance that has reacted to the failure, or would start over.
    #[must_use]
    pub fn instance(&self) -> &InstanceId {
        match self {
            Self::Parent(parent) => &parent.instance,
            Self::Compensated(id, _)
            | Self::CompensatedAndHandled(id, _)
            | Self::CompensatedAbove(id, _)
            | Self::IdTaken(id)
            | Self::Canceled(id)
            | Self::Terminated(id) => id,
        }
    }

    /// Returns whether the hazard remains if the steps after the failure have neither undone nor replaced anything.
    fn is_certain(&self) -> bool {
        matches!(self, Self::Parent(it) if it.status != Status::Failed || it.call.state == ParentCallState::Recovered)
    }
}

impl Router {
    /// Returns the most important hazard of a rewind.
    pub(super) async fn hazard(
        &self,
        view: InstanceView,
        preview: &RewindPreview,
        (options, compensations): (&RewindOptions, Compensations),
    ) -> Result<Option<Hazard>, ReadError> {
        if view.cancellation.is_some() && options.from.is_none() {
            return Ok(Some(Hazard::Canceled(view.key.id)));
        }
        let (hub, mut above, mut own) = (view.key.hub, None, None);
        if view.status == Status::Failed && options.from.is_none() {
            let ignored = Compensation::ignored_by(&preview.subject, &preview.plan);
            own = ignored.map(|it| Hazard::Compensated(view.key.id.clone(), it));
            above = self.hazard_above(view).await?;
        }
        let hazard = match (above.or(own), preview.descendants.compensated.clone()) {
            // The step that the caller has chosen says nothing about the descendants.
            (None, Some((id, it))) => Some(self.hazard_below(InstanceKey::new(hub, id), it).await?),
            (None, None) if options.from.is_none() => taken_id(preview),
            (found, _) => found,
        };
        let hazard =
            hazard.filter(|it| compensations == Compensations::Possible || it.is_certain());
        let terminated = preview
            .descendants
            .terminated
            .clone()
            .filter(|_| !options.reopen);
        Ok(hazard.or(terminated.map(Hazard::Terminated)))
    }

    /// Returns the hazard of a descendant's compensation, so that its alternatives are not rejected in turn.
    async fn hazard_below(
        &self,
        key: InstanceKey,
        compensation: Compensation,
    ) -> Result<Hazard, ReadError> {
        let view = self.client(&key).view(&key).await?;
        let above = match view {
            Some(view) => self.hazard_above(view).await?,
            None => None,
        };
        Ok(match above.is_some_and(|it| it.is_certain()) {
            true => Hazard::CompensatedAndHandled(key.id, compensation),
            false => Hazard::Compensated(key.id, compensation),
        })
    }

    /// Follows the failure of an instance up through the ancestors that have failed too, and returns the topmost hazard.
    async fn hazard_above(&self, mut child: InstanceView) -> Result<Option<Hazard>, ReadError> {
        let mut topmost = None;
        for _ in 0..ANCESTORS_MAX {
            let Some(id) = child.parent.clone() else {
                break;
            };
            let key = InstanceKey::new(child.key.hub, id.clone());
            let found = self.rewind_subject(&key).await?;
            let Some((view, parent)) = found.filter(|(it, _)| child.may_be_child_of(it)) else {
                break;
            };
            let Some(call) = rewind::parent_call(&parent, &child.key.id) else {
                break;
            };
            match call.state {
                ParentCallState::Succeeded | ParentCallState::Abandoned => break,
                // The rewind of the parent is on its way, and does the same as this one.
                ParentCallState::Awaited if was_rewound_since(&parent, &child) => break,
                ParentCallState::Unhandled | ParentCallState::Handled
                    if parent.status == Status::Failed =>
                {
                    let found = Compensation::for_child(&parent);
                    if let Some(found) = found {
                        topmost = Some(Hazard::CompensatedAbove(id, found));
                    } else if call.state == ParentCallState::Handled
                        && let Some(Advice::FromCall {
                            is_cause: false, ..
                        }) = rewind::advise(&parent)
                    {
                        topmost = Some(Hazard::Parent(Parent {
                            instance: id,
                            status: parent.status,
                            call,
                        }));
                    }
                    child = view;
                }
                _ => {
                    return Ok(Some(Hazard::Parent(Parent {
                        instance: id,
                        status: parent.status,
                        call,
                    })));
                }
            }
        }
        Ok(topmost)
    }
}

/// Finds a descendant that starts over because another parent or a client has reused its ID.
fn taken_id(preview: &RewindPreview) -> Option<Hazard> {
    let taken = preview.descendants.found.iter().find(|it| {
        // A child whose start was rejected has never run.
        let was_rejected = it
            .child
            .failure
            .as_ref()
            .is_some_and(|it| it.kind == ID_TAKEN);
        let starts_over = it.outcome == ChildOutcome::StartsAgain(Restart::Replaced);
        it.is_id_taken && starts_over && !was_rejected && it.child.condition == Condition::Always
    });
    taken.map(|it| Hazard::IdTaken(it.child.instance.clone()))
}

/// Returns whether a parent was rewound after its child had ended.
fn was_rewound_since(parent: &Subject, child: &InstanceView) -> bool {
    let rewound = parent.events.iter().rfind(|it| read(it) == Stored::Rewound);
    rewound.is_some_and(|it| time_of(it) >= child.completed_at)
}

impl fmt::Display for Hazard {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = quoted(self.instance().as_str());
        let Compensation {
            failed,
            later,
            undoable,
        } = match self {
            Self::Parent(parent) => return describe_parent(out, &id, parent),
            Self::IdTaken(_) => {
                return write!(
                    out,
                    "the sub-orchestration {id} was replaced by an unrelated instance, so it would repeat its successful steps and \
                     delete that instance; do the remaining steps in a new orchestration, or add --only-failed to accept this"
                );
            }
            Self::Canceled(_) => {
                return write!(
                    out,
                    "{id} was canceled, so its cleanup may have undone earlier steps; add --from with the first step that must run \
                     again, or restart the orchestration"
                );
            }
            Self::Terminated(_) => {
                return write!(
                    out,
                    "the sub-orchestration {id} was terminated, so it would start over and repeat its steps; add --reopen to continue \
                     it where it stopped, or purge it to start it over"
                );
            }
            Self::Compensated(_, it)
            | Self::CompensatedAndHandled(_, it)
            | Self::CompensatedAbove(_, it) => it,
        };
        let (call, failed) = (failed.call, quoted(&failed.name));
        let later = quoted(later.first().map_or("", |it| &it.name));
        write!(
            out,
            "{id} ran {later} after {failed} failed, which may have undone earlier steps; to repeat those, "
        )?;
        match undoable.first.as_ref().filter(|_| !undoable.needs_restart) {
            Some(first) => {
                write!(out, "rewind {id} with --from {}", quoted(&first.name))?;
                first
                    .call
                    .map_or(Ok(()), |it| write!(out, " --call {it}"))?;
            }
            None => out.write_str("restart the orchestration")?,
        }
        write!(out, "; if nothing was undone, rewind {id} with ")?;
        match self {
            Self::CompensatedAndHandled(..) | Self::CompensatedAbove(..) => {
                write!(out, "--from {failed} --call {call}")
            }
            _ => out.write_str("--only-failed"),
        }
    }
}

fn describe_parent(out: &mut fmt::Formatter<'_>, id: &str, parent: &Parent) -> fmt::Result {
    let step = &parent.call.step;
    match parent.call.state {
        ParentCallState::Retrying => write!(
            out,
            "{id} is about to retry the sub-orchestration, so the work would be done twice; wait for that, or retry {id} now"
        ),
        ParentCallState::Recovered => write!(
            out,
            "{id} has handled the failure and failed later in another step, so it would not use the result; rewind {id} instead"
        ),
        _ if parent.status == Status::Failed => write!(
            out,
            "{id} has handled the failure and failed later with another error, so the work could be done twice; rewind {id} instead, \
             and add --from {} --call {} if the sub-orchestration should continue",
            quoted(&step.name),
            step.call
        ),
        _ if parent.status.is_terminal() => write!(
            out,
            "{id} has handled the failure and finished, so it would not use the result; rewind {id} with --reopen --from {} --call {}",
            quoted(&step.name),
            step.call
        ),
        _ => write!(
            out,
            "{id} is still running and handles the failure itself, so the work could be done twice; rewind {id} if it fails, or \
             choose a step with --from"
        ),
    }
}

fn quoted(name: &str) -> String {
    format!("'{}'", excerpt::of(name))
}
