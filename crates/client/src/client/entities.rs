//! Calls of a program: signal and read entities.

use longhaul_contract::sidecar::{EntityMetadata, GetEntityRequest, SignalEntityRequest};

use super::Client;
use crate::call_error::CallError;

impl Client {
    /// Queues a one-way operation. When the call has returned, the operation is stored and will run eventually.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT` if `instance_id` is not of the form `@name@key`. Repeating the call with the same
    /// `request_id` is harmless within ten minutes.
    pub async fn signal_entity(&self, request: SignalEntityRequest) -> Result<(), CallError> {
        let (mut stub, request) = self.call(request);
        stub.signal_entity(request)
            .await
            .map_err(|status| CallError::new("SignalEntity", status))?;
        Ok(())
    }

    /// Returns the entity, with its state after the last completed batch, or `None` if it has no state.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT` if `instance_id` is not of the form `@name@key`.
    pub async fn get_entity(&self, instance_id: &str) -> Result<Option<EntityMetadata>, CallError> {
        let (mut stub, request) = self.call(GetEntityRequest {
            instance_id: instance_id.to_owned(),
            include_state: true,
        });
        let reply = stub
            .get_entity(request)
            .await
            .map_err(|status| CallError::new("GetEntity", status))?
            .into_inner();
        Ok(reply.entity.filter(|_| reply.exists))
    }
}
