//! The event `longhaul.cancel`, with which any SDK cancels an instance.

use bytes::Bytes;
use longhaul_auth::Right;
use longhaul_engine::cancel::Request;
use longhaul_engine::{Command, InstanceKey, Reply};
use longhaul_types::Feature;
use tonic::Status;

use super::TaskHubService;
use crate::caller::{Audit, Rights};
use crate::status::{self, Repeat};

/// Cancels an instance. Like a termination, this succeeds without an effect if the instance has finished. `name` can add a request ID
/// to the command.
pub(crate) async fn call(
    service: &TaskHubService,
    (rights, audit): (Rights, &Audit),
    (key, reason): (&InstanceKey, Option<Bytes>),
    name: impl FnOnce(Command) -> Command,
) -> Result<(), Status> {
    audit.instance("cancel", key.id.as_str());
    rights.need(Right::Manage, "canceling an instance")?;
    let router = &service.dependencies.router;
    let allowed = router.require(Feature::Cancellation);
    allowed.map_err(|error| Status::failed_precondition(error.to_string()))?;
    if key.id.is_entity() {
        return status::of_reply(Reply::NotFound, &key.id);
    }
    let command = name(audit.name_caller(Command::Cancel {
        key: key.clone(),
        request: Request {
            reason,
            force: false,
        },
    }));
    let reply = router.client(key).propose(command).await;
    let reply = reply.map_err(|error| status::of_propose_error(&error, Repeat::Harmless))?;
    status::of_reply(reply, &key.id)
}
