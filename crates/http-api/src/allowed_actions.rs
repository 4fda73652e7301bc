//! Decides which actions an instance allows, with the reason for each that it does not. Buttons, requests and batch
//! jobs use the same rules.

use longhaul_engine::InstanceView;
use longhaul_engine::cancel::Phase;
use longhaul_http_types::{ActionPermit, Actions, BatchAction, ErrorCode, Status};
use longhaul_partition::Inspection;
use longhaul_types::Feature;

use crate::api_error::ApiError;
use crate::cancellation;
use crate::render;
use crate::state::ApiState;

pub(crate) const ALREADY_CANCELED: &str = "it has already been canceled";

/// Returns the status that decides about the actions of an instance. An instance that is suspended before its first turn
/// is `Pending` for the SDKs, but allows what a suspended one does.
pub(crate) fn status(view: &InstanceView, inspection: Option<&Inspection>) -> Status {
    let Some(record) = inspection.map(|it| &it.record) else {
        return render::status(view.status);
    };
    match render::status(record.status.unwrap_or(view.status)) {
        Status::Pending if record.suspension.is_some() => Status::Suspended,
        status => status,
    }
}

/// Returns the same as [`status`], and inspects the instance only if it is pending.
pub(crate) async fn read_status(api: &ApiState, view: &InstanceView) -> Result<Status, ApiError> {
    let inspection = match render::status(view.status) {
        Status::Pending => api.router().client(&view.key).inspect(&view.key).await?,
        _ => None,
    };
    Ok(status(view, inspection.as_ref()))
}

/// Returns the permits of all actions for an instance with this status.
pub(crate) fn of(status: Status) -> Actions {
    let name = || status.name().to_lowercase();
    let live = match status {
        Status::Completed | Status::Failed => {
            ActionPermit::no(format!("it has already {}", name()))
        }
        _ if status.is_terminal() => ActionPermit::no(format!("it has already been {}", name())),
        _ => ActionPermit::yes(),
    };
    Actions {
        suspend: match status {
            Status::Suspended => ActionPermit::no("it is already suspended"),
            _ => live.clone(),
        },
        resume: match status {
            Status::Suspended => ActionPermit::yes(),
            _ if status.is_terminal() => live.clone(),
            _ => ActionPermit::no("it is not suspended"),
        },
        cancel: live.clone(),
        terminate: live.clone(),
        retry: match status {
            Status::Suspended => ActionPermit::no("it is suspended; resume it first"),
            _ => live.clone(),
        },
        // Allowed with every status, because a restart gets a new id by default.
        restart: ActionPermit::yes(),
        rewind: match status {
            Status::Failed => ActionPermit::yes(),
            _ if status.is_terminal() => ActionPermit::no(
                "only a failed orchestration can be rewound, unless you add --reopen (\"reopen\": true in the API)",
            ),
            _ => ActionPermit::no("only a failed orchestration can be rewound"),
        },
        reopen: match status {
            _ if status.is_terminal() => ActionPermit::yes(),
            _ => ActionPermit::no("it has not finished; terminate it first"),
        },
        raise_event: live,
        purge: match status.is_terminal() {
            true => ActionPermit::yes(),
            false => ActionPermit::no("it has not finished; terminate it first"),
        },
    }
}

/// Returns the permits for an instance, which can still be canceled or terminated after it has finished if it has left work. `status` is that of
/// [`status`].
pub(crate) fn of_instance(api: &ApiState, view: &InstanceView, status: Status) -> Actions {
    let mut actions = of(status);
    if view.has_left_work() && api.router().has(Feature::Descendants) {
        actions.cancel = ActionPermit::yes();
        actions.terminate = ActionPermit::yes();
    }
    let phase = cancellation::phase(view);
    if matches!(phase, Some(Phase::Ignored | Phase::Deferred)) {
        actions.resume = ActionPermit::yes();
    }
    if actions.cancel.allowed {
        if let Err(error) = api.router().require(Feature::Cancellation) {
            actions.cancel = ActionPermit::no(error.to_string());
        } else if phase.is_some_and(|it| it != Phase::Deferred) {
            actions.cancel = ActionPermit::no(ALREADY_CANCELED);
        }
    }
    actions
}

/// Returns whether a batch job may apply `action` to an instance with this status. Unlike a single restart, a batch
/// restart needs an instance that has ended. A batch resumption withdraws no cancellations, because it may select them by accident.
pub(crate) fn in_batch(action: BatchAction, status: Status) -> ActionPermit {
    let all = of(status);
    match action {
        BatchAction::Suspend => all.suspend,
        BatchAction::Resume => all.resume,
        BatchAction::Cancel => all.cancel,
        BatchAction::Terminate => all.terminate,
        BatchAction::Restart if status.is_terminal() => ActionPermit::yes(),
        BatchAction::Restart => ActionPermit::no("it has not finished"),
        BatchAction::Rewind => all.rewind,
        BatchAction::Purge => all.purge,
        BatchAction::Retry => all.retry,
    }
}

/// Converts a permit to a result.
///
/// # Errors
/// `failed_precondition` with the reason, if the action is not allowed.
pub(crate) fn check(permit: &ActionPermit) -> Result<(), ApiError> {
    match (permit.allowed, &permit.reason) {
        (true, _) => Ok(()),
        (false, reason) => Err(ApiError::new(
            ErrorCode::FailedPrecondition,
            reason.clone().unwrap_or_default(),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_status_allows_its_actions() {
        let permitted = |status| {
            let actions = of(status);
            [
                ("suspend", actions.suspend),
                ("resume", actions.resume),
                ("terminate", actions.terminate),
                ("rewind", actions.rewind),
                ("event", actions.raise_event),
                ("purge", actions.purge),
            ]
            .into_iter()
            .filter_map(|(name, permit)| {
                assert_eq!(permit.allowed, permit.reason.is_none(), "{name}");
                permit.allowed.then_some(name)
            })
            .collect::<Vec<_>>()
        };
        for (status, expected) in [
            (Status::Pending, vec!["suspend", "terminate", "event"]),
            (Status::Running, vec!["suspend", "terminate", "event"]),
            (Status::Suspended, vec!["resume", "terminate", "event"]),
            (Status::Completed, vec!["purge"]),
            (Status::Failed, vec!["rewind", "purge"]),
            (Status::Terminated, vec!["purge"]),
        ] {
            assert_eq!(permitted(status), expected, "{status:?}");
        }
    }

    #[test]
    fn a_batch_restarts_only_ended_instances() {
        assert!(of(Status::Running).restart.allowed);
        assert!(!in_batch(BatchAction::Restart, Status::Running).allowed);
        assert!(in_batch(BatchAction::Restart, Status::Failed).allowed);
    }
}
