//! Makes commands idempotent, because they are proposed again if their outcome is unknown. Some commands take effect
//! only once by themselves. All others get a request id.

use longhaul_engine::{Command, RequestId};
use longhaul_partition::Randomness;

/// Returns the command in a form that can be repeated: with a new request id, if it needs one.
pub(crate) fn with_request_id(command: Command, randomness: &dyn Randomness) -> Command {
    if !needs_request_id(&command) {
        return command;
    }
    let mut bytes = [0; 16];
    randomness.fill(&mut bytes);
    Command::Once {
        request: RequestId(u128::from_be_bytes(bytes)),
        command: Box::new(command),
    }
}

/// Returns whether a repetition without a request id could have another effect, or another reply.
fn needs_request_id(command: &Command) -> bool {
    match command {
        // The state of the instance shows most repetitions, but not if the instance has continued, ended or been
        // replaced.
        Command::CreateInstance(_)
        | Command::RaiseEvent { .. }
        | Command::Suspend { .. }
        | Command::Resume { .. }
        | Command::Terminate { .. }
        | Command::Cancel { .. }
        | Command::ForceTerminate { .. }
        | Command::Restart { .. }
        | Command::Rewind { .. }
        | Command::RewindWith { .. }
        | Command::By { .. }
        // A repetition would force a second turn, or be rejected because the first one has ended the instance.
        | Command::ForceTurn { .. }
        // The repetition finds no timer, but the caller needs the reply to the first attempt.
        | Command::FireEarly { .. }
        // An entity remembers only a few ids of requests, and other signals may arrive between the attempts.
        | Command::SignalEntity { .. }
        | Command::Send(_)
        // A repetition could undo a later call that has switched purging or the seal on or off.
        | Command::Blobs { .. }
        | Command::Seal(_)
        // The repetition finds nothing to delete, but the caller needs the count of the first attempt.
        | Command::Purge { .. } => true,
        // These commands contain the number of a turn, batch or message, by which repetitions are recognised.
        Command::CompleteTurn(_)
        | Command::CompleteActivity { .. }
        | Command::AdvanceCancellation(_)
        | Command::CompleteBatch(_)
        | Command::Deliver { .. }
        | Command::AckOutbox { .. }
        | Command::AckOutboxes(_)
        // The repetition finds nothing to change.
        | Command::Remove { .. }
        | Command::ReleaseOperations(_)
        | Command::ExpireEntities(_)
        | Command::FireTimers(_)
        | Command::EndTerminating(_)
        | Command::RaiseFeatureLevel(_)
        | Command::NoteUpload(_)
        | Command::AdvanceHorizon { .. }
        | Command::Route(_)
        | Command::Split { .. }
        | Command::Once { .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use longhaul_engine::InstanceKey;
    use longhaul_partition::SystemRandomness;
    use longhaul_types::{HubId, InstanceId, PartitionId};

    use super::*;

    fn raise() -> Command {
        Command::RaiseEvent {
            key: InstanceKey::new(HubId(1), InstanceId::trusted("a")),
            event: bytes::Bytes::from_static(b"event"),
        }
    }

    #[test]
    fn each_command_gets_its_own_request_id_and_only_one() {
        let randomness = SystemRandomness::default();
        let named = |command| match with_request_id(command, &randomness) {
            Command::Once { request, command } => (request, *command),
            other => panic!("{other:?} has no request id"),
        };
        let (first, second) = (named(raise()), named(raise()));
        assert_ne!(first.0, second.0);
        assert_eq!((&first.1, &second.1), (&raise(), &raise()));
        let once = Command::Once {
            request: first.0,
            command: Box::new(raise()),
        };
        assert_eq!(named(once), first);
    }

    #[test]
    fn signals_get_request_ids_although_entities_remember_some() {
        let signal = Command::SignalEntity {
            key: InstanceKey::new(HubId(1), InstanceId::trusted("@counter@a")),
            request_id: "signal".into(),
            event: bytes::Bytes::from_static(b"operation"),
            due: None,
        };
        let named = with_request_id(signal, &SystemRandomness::default());
        assert!(matches!(named, Command::Once { .. }), "{named:?}");
    }

    #[test]
    fn numbered_commands_get_no_request_id() {
        let ack = Command::AckOutbox {
            target: PartitionId(1),
            through: 3,
        };
        assert_eq!(
            with_request_id(ack.clone(), &SystemRandomness::default()),
            ack
        );
    }
}
