//! An orchestrator's requests to entities.

use longhaul_proto::sidecar::orchestrator_action::OrchestratorActionType as Action;
use longhaul_proto::sidecar::send_entity_message_action::EntityMessageType as ToEntity;
use longhaul_proto::sidecar::{
    EntityLockRequestedEvent, EntityOperationCalledEvent, EntityOperationSignaledEvent,
    EntityUnlockSentEvent, SendEntityMessageAction,
};
use xxhash_rust::xxh3::xxh3_128;

use super::Replay;
use crate::history::{Operation, What};

impl Replay {
    /// Returns a GUID that belongs to this action only, and is the same in each replay.
    fn request_id(&self) -> String {
        let text = format!("{} {}", self.generation, self.next);
        guid(xxh3_128(text.as_bytes()))
    }

    /// Returns the result of an operation once there is one; the inner value is `None` if it failed.
    fn call(&mut self, target: &str, name: &str, input: &str) -> Option<Option<String>> {
        let request = self.request_id();
        self.operation(target, name, input, true);
        self.entity_results.get(&request).cloned()
    }

    pub(crate) fn call_until_it_succeeds(
        &mut self,
        target: &str,
        name: &str,
        input: &str,
    ) -> Option<()> {
        while self.call(target, name, input)?.is_none() {}
        Some(())
    }

    pub(crate) fn signal(&mut self, target: &str, name: &str, input: &str) {
        self.operation(target, name, input, false);
    }

    fn operation(&mut self, target: &str, name: &str, input: &str, call: bool) {
        let request = self.request_id();
        let expected = What::Operation(Operation {
            request: request.clone(),
            name: name.to_owned(),
            input: input.to_owned(),
            scheduled: None,
            target: target.to_owned(),
            caller: call.then(|| self.instance.clone()),
        });
        let (operation, input) = (name.to_owned(), Some(input.to_owned()));
        let target_instance_id = Some(target.to_owned());
        let message = if call {
            ToEntity::EntityOperationCalled(EntityOperationCalledEvent {
                request_id: request,
                operation,
                input,
                target_instance_id,
                ..Default::default()
            })
        } else {
            ToEntity::EntityOperationSignaled(EntityOperationSignaledEvent {
                request_id: request,
                operation,
                input,
                target_instance_id,
                scheduled_time: None,
            })
        };
        self.tell_entity(&expected, message);
    }

    fn tell_entity(&mut self, expected: &What, message: ToEntity) {
        self.ask(expected, |_| {
            Action::SendEntityMessage(SendEntityMessageAction {
                entity_message_type: Some(message),
            })
        });
    }

    /// Returns the id of the critical section once all its entities are locked.
    pub(crate) fn lock(&mut self, entities: &[&str]) -> Option<String> {
        let section = self.request_id();
        let expected = What::LockRequested {
            section: section.clone(),
        };
        let lock = EntityLockRequestedEvent {
            critical_section_id: section.clone(),
            lock_set: entities.iter().map(|&it| it.to_owned()).collect(),
            position: 0,
            parent_instance_id: Some(self.instance.clone()),
        };
        self.tell_entity(&expected, ToEntity::EntityLockRequested(lock));
        self.entity_results
            .contains_key(&section)
            .then_some(section)
    }

    pub(crate) fn unlock(&mut self, section: &str, entity: &str) {
        let expected = What::UnlockSent {
            target: entity.to_owned(),
        };
        let unlock = EntityUnlockSentEvent {
            critical_section_id: section.to_owned(),
            parent_instance_id: Some(self.instance.clone()),
            target_instance_id: Some(entity.to_owned()),
        };
        self.tell_entity(&expected, ToEntity::EntityUnlockSent(unlock));
    }
}

/// Formats a number as a GUID, because SDKs parse request ids in this form.
#[must_use]
pub(crate) fn guid(number: u128) -> String {
    let digits = format!("{number:032x}");
    let parts = [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &digits[part]);
    parts.join("-")
}
