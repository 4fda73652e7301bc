//! Cancels instances, and predicts what a cancellation would do.

use longhaul_engine::cancel::{self, Outlook, Plan, PlannedCall};
use longhaul_engine::rewind::WorkKind;
use longhaul_engine::{Command, InstanceKey, Reply};
use longhaul_proto::routing::v1::{request, response};
use longhaul_types::{Feature, NeedsUpgrade};
use response::cancellation_plan::{self as p, call::Target};

use super::{Call, Leader, Request, Response, variant};
use crate::codec::Malformed;
use crate::codec::values::{key, key_to_wire, shared, text_to_wire};
use crate::errors::{Failure, ProposeError, ReadError};
use crate::router::Router;

/// The reason why an instance was not canceled.
#[derive(Debug, thiserror::Error)]
pub enum CancelError {
    /// There is no such instance.
    #[error("no such instance")]
    NotFound,
    /// Not all nodes know cancellations.
    #[error(transparent)]
    NeedsUpgrade(#[from] NeedsUpgrade),
    /// The instance could not be read, and nothing has changed.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The request may not have been committed. Repeating it is harmless.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl Router {
    /// Returns what a cancellation of an instance would do now.
    ///
    /// # Errors
    /// [`CancelError`].
    pub async fn plan_cancellation(
        &self,
        key: &InstanceKey,
        force: bool,
    ) -> Result<Plan, CancelError> {
        self.require(Feature::Cancellation)?;
        let call = PlanCancellation {
            key: key.clone(),
            force,
        };
        let plan = self.client(key).call(call).await.map_err(ReadError::from)?;
        plan.ok_or(CancelError::NotFound)
    }

    /// Cancels an instance and its descendants, and returns the plan from just before that. `wrap` can add the caller or a request ID
    /// to the command.
    ///
    /// # Errors
    /// [`CancelError`].
    pub async fn cancel(
        &self,
        key: &InstanceKey,
        request: cancel::Request,
        wrap: impl FnOnce(Command) -> Command + Send,
    ) -> Result<Plan, CancelError> {
        let plan = self.plan_cancellation(key, request.force).await?;
        let command = wrap(Command::Cancel {
            key: key.clone(),
            request,
        });
        match self.client(key).propose(command).await? {
            Reply::NotFound => Err(CancelError::NotFound),
            _ => Ok(plan),
        }
    }
}

/// Predicts what a cancellation would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PlanCancellation {
    key: InstanceKey,
    force: bool,
}

impl Call for PlanCancellation {
    type Reply = Option<Plan>;
    type Message = request::PlanCancellation;

    async fn perform(self, leader: &Leader<'_>) -> Result<Self::Reply, Failure> {
        let diagnostics = leader.partition.diagnostics();
        Ok(diagnostics.plan_cancellation(&self.key, self.force).await?)
    }

    fn encode(&self) -> Request {
        Request::PlanCancellation(request::PlanCancellation {
            key: Some(key_to_wire(&self.key)),
            force: self.force,
        })
    }

    fn decode(message: Self::Message) -> Result<Self, Malformed> {
        let force = message.force;
        key(message.key).map(|key| Self { key, force })
    }

    fn encode_reply(plan: Self::Reply) -> Response {
        Response::CancellationPlan(plan.map(plan_to_wire).unwrap_or_default())
    }

    fn decode_reply(response: Response) -> Result<Self::Reply, Malformed> {
        plan(variant!(CancellationPlan, response)?)
    }
}

fn plan_to_wire(plan: Plan) -> response::CancellationPlan {
    let mut failed_step = "";
    let outlook = match &plan.outlook {
        Outlook::EndsAtOnce => p::Outlook::EndsAtOnce,
        Outlook::FailsCalls => p::Outlook::FailsCalls,
        Outlook::Postponed => p::Outlook::Postponed,
        Outlook::OnlyEvent => p::Outlook::OnlyEvent,
        Outlook::Deferred { failed } => {
            failed_step = failed;
            p::Outlook::Deferred
        }
        Outlook::StopsLeftWork => p::Outlook::StopsLeftWork,
        Outlook::AlreadyCanceled => p::Outlook::AlreadyCanceled,
        Outlook::AlreadyFinished => p::Outlook::AlreadyFinished,
    };
    let calls = plan.calls.into_iter().map(|it| p::Call {
        name: text_to_wire(&it.name),
        target: it.target.map(match it.kind {
            WorkKind::Child => Target::ChildId,
            _ => Target::EntityId,
        }),
        uncancelable: it.is_uncancelable,
    });
    response::CancellationPlan {
        outlook: outlook.into(),
        failed_step: text_to_wire(failed_step),
        calls: calls.collect(),
        failing: plan.failing,
        uncancelable: plan.uncancelable,
        detached_children: plan.detached_children,
    }
}

fn plan(plan: response::CancellationPlan) -> Result<Option<Plan>, Malformed> {
    let outlook = p::Outlook::try_from(plan.outlook);
    let outlook = match outlook.map_err(|_| Malformed::Value("the outlook of a cancellation"))? {
        p::Outlook::NotFound => return Ok(None),
        p::Outlook::EndsAtOnce => Outlook::EndsAtOnce,
        p::Outlook::FailsCalls => Outlook::FailsCalls,
        p::Outlook::Postponed => Outlook::Postponed,
        p::Outlook::OnlyEvent => Outlook::OnlyEvent,
        p::Outlook::Deferred => Outlook::Deferred {
            failed: shared(&plan.failed_step, "name")?,
        },
        p::Outlook::StopsLeftWork => Outlook::StopsLeftWork,
        p::Outlook::AlreadyCanceled => Outlook::AlreadyCanceled,
        p::Outlook::AlreadyFinished => Outlook::AlreadyFinished,
    };
    let calls = plan.calls.into_iter().map(|it| {
        let (kind, target) = match it.target {
            None => (WorkKind::Activity, None),
            Some(Target::ChildId(id)) => (WorkKind::Child, Some(id)),
            Some(Target::EntityId(id)) => (WorkKind::EntityCall, Some(id)),
        };
        Ok(PlannedCall {
            kind,
            name: shared(&it.name, "name")?,
            target,
            is_uncancelable: it.uncancelable,
        })
    });
    Ok(Some(Plan {
        outlook,
        calls: calls.collect::<Result<_, Malformed>>()?,
        failing: plan.failing,
        uncancelable: plan.uncancelable,
        detached_children: plan.detached_children,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_arrives_as_it_was_sent() {
        let call = |kind, target: Option<&str>| PlannedCall {
            kind,
            name: "Book".into(),
            target: target.map(str::to_owned),
            is_uncancelable: target.is_none(),
        };
        let outlooks = [
            Outlook::EndsAtOnce,
            Outlook::FailsCalls,
            Outlook::Postponed,
            Outlook::OnlyEvent,
            Outlook::Deferred {
                failed: "Pay".into(),
            },
            Outlook::StopsLeftWork,
            Outlook::AlreadyCanceled,
            Outlook::AlreadyFinished,
        ];
        let plans = outlooks.map(|outlook| Plan {
            outlook,
            calls: vec![
                call(WorkKind::Activity, None),
                call(WorkKind::Child, Some("child")),
                call(WorkKind::EntityCall, Some("@seat@1")),
            ],
            failing: 2,
            uncancelable: 1,
            detached_children: 3,
        });
        for plan in plans.into_iter().map(Some).chain([None]) {
            let sent = PlanCancellation::encode_reply(plan.clone());
            assert_eq!(PlanCancellation::decode_reply(sent).ok(), Some(plan));
        }
    }
}
