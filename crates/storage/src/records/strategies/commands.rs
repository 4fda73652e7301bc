//! Strategies that generate commands and their batches.

use std::time::Duration;

use longhaul_engine::Now;
use longhaul_engine::blobs::{BlobChange, Disposition};
use longhaul_engine::command::{
    ActivityDraft, Batch, Command, CompleteBatch, CompleteTurn, Computed, CreateInstance,
    DueOperation, DueTimer, Ending, Outgoing, PurgeTarget, ReusePolicy, StateChange, Succession,
    TimerDraft,
};
use longhaul_engine::early::Digest;
use longhaul_engine::rewind::{FromStep, RewindOptions};

use super::*;

fn any_activity_draft() -> impl Strategy<Value = ActivityDraft> {
    (
        any::<i32>(),
        any_text(),
        version(),
        any::<u32>(),
        any::<u32>(),
    )
        .prop_map(
            |(task_id, name, version, event_offset, event_len)| ActivityDraft {
                task_id,
                name,
                version,
                event_offset,
                event_len,
            },
        )
}

fn any_timer_draft() -> impl Strategy<Value = TimerDraft> {
    (any::<i32>(), any_timestamp()).prop_map(|(timer_id, fire_at)| TimerDraft { timer_id, fire_at })
}

fn any_outgoing() -> impl Strategy<Value = Outgoing> {
    let child = (any_instance_key(), any::<i32>(), any_creation());
    prop_oneof![
        child.prop_map(|(key, task_id, creation)| {
            Outgoing::Child {
                key,
                task_id,
                creation: Box::new(creation),
            }
        }),
        any_message().prop_map(Outgoing::Message),
        payload().prop_map(|output| Outgoing::Parent(ChildEnd::Completed(output))),
        any_bytes().prop_map(|failure| Outgoing::Parent(ChildEnd::Failed(failure))),
        any_section().prop_map(Outgoing::Lock),
        (any_text(), any_instance_id())
            .prop_map(|(section, entity)| Outgoing::Unlock { section, entity }),
    ]
}

fn any_ending() -> impl Strategy<Value = Ending> {
    prop_oneof![
        (any_status(), payload(), payload()).prop_map(|(status, output, failure)| {
            Ending::Terminal {
                status,
                output,
                failure,
            }
        }),
        (
            any_execution(),
            version(),
            payload(),
            vec(any_bytes(), 0..3)
        )
            .prop_map(
                |(execution, version, input, carryover)| Ending::ContinuedAsNew {
                    execution,
                    version,
                    input,
                    carryover,
                }
            ),
    ]
}

pub(super) fn any_dialect() -> impl Strategy<Value = Dialect> {
    prop_oneof![
        Just(Dialect::Portable),
        Just(Dialect::Framework),
        Just(Dialect::ClassicFramework),
    ]
}

prop_compose! {
    fn any_succession()(
        (execution, name, version, input) in (any_execution(), any_text(), version(), payload()),
        tags in any_tags(),
        leftovers in vec(any_activity_draft(), 0..3),
    ) -> Succession {
        Succession { execution, name, version, input, tags, leftovers }
    }
}

prop_compose! {
    fn any_computed()(
        (status, history_bytes, response_id) in (any_status(), any::<u32>(), any::<u64>()),
        dialect in any_dialect(),
        succession in option::of(any_succession()),
    ) -> Box<Computed> {
        Box::new(Computed { status, history_bytes, dialect, response_id, succession })
    }
}

prop_compose! {
    fn any_turn()(
        (key, execution, turn) in (any_instance_key(), any_execution(), any::<u64>()),
        (consumed, fact_count) in any::<(u32, u32)>(),
        (started_at, facts) in (any_timestamp(), any_bytes()),
        (custom_status, trace) in (payload(), payload()),
        activities in vec(any_activity_draft(), 0..3),
        timers in vec(any_timer_draft(), 0..3),
        messages in vec(any_outgoing(), 0..3),
        own_inbox in vec(any_inbox_message(), 0..3),
        (ending, computed) in (option::of(any_ending()), option::of(any_computed())),
        early in option::of(any::<u64>().prop_map(Digest)),
    ) -> CompleteTurn {
        CompleteTurn {
            key, execution, turn, consumed, started_at, facts, fact_count, custom_status, trace,
            activities, timers, messages, own_inbox, ending, computed, early,
        }
    }
}

fn any_create() -> impl Strategy<Value = CreateInstance> {
    let reuse = prop_oneof![
        Just(ReusePolicy::Default),
        vec(any_status(), 0..3).prop_map(ReusePolicy::Replace),
    ];
    let all = (any_instance_key(), any_creation(), reuse, any::<u32>());
    all.prop_map(|(key, creation, reuse, retry_window_s)| CreateInstance {
        key,
        creation,
        reuse,
        retry_window: Duration::from_secs(retry_window_s.into()),
    })
}

fn any_due_timer() -> impl Strategy<Value = DueTimer> {
    (any_instance_key(), any_execution(), any::<u64>()).prop_map(|(key, execution, seq)| DueTimer {
        key,
        execution,
        seq,
    })
}

fn any_purge_target() -> impl Strategy<Value = PurgeTarget> {
    (any_instance_key(), option::of(any_timestamp()))
        .prop_map(|(key, completed_at)| PurgeTarget { key, completed_at })
}

fn any_due_operation() -> impl Strategy<Value = DueOperation> {
    (any_instance_key(), any::<u64>()).prop_map(|(key, seq)| DueOperation { key, seq })
}

fn any_complete_batch() -> impl Strategy<Value = CompleteBatch> {
    let state = prop_oneof![
        Just(StateChange::Keep),
        payload().prop_map(StateChange::Set),
    ];
    let parts = (
        any_instance_key(),
        any::<u64>(),
        state,
        vec(any_bytes(), 0..3),
        vec(any_message(), 0..3),
        any::<u64>(),
        any_failures(),
    );
    parts.prop_map(
        |(key, batch, state, responses, messages, response_id, failures)| CompleteBatch {
            failures,
            key,
            batch,
            state,
            responses,
            messages,
            response_id,
        },
    )
}

fn any_rewind_options() -> impl Strategy<Value = RewindOptions> {
    let from =
        (any_text(), 0..3_u32, any::<bool>()).prop_map(|(name, call, drop_events)| FromStep {
            name: name.to_string(),
            call: std::num::NonZeroU32::new(call),
            drop_events,
        });
    let parts = (
        option::of(from),
        any::<(bool, bool)>(),
        option::of(any_execution()),
    );
    parts.prop_map(|(from, (reopen, drops), if_execution)| RewindOptions {
        from,
        reopen,
        if_execution,
        drop_kept_events: drops,
    })
}

/// Generates commands on instances that have ended, and commands that manage instances from outside.
fn any_management_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        (any_instance_key(), any_execution(), payload(), any_undo()).prop_map(
            |(key, execution, reason, undo)| Command::Rewind {
                key,
                execution,
                reason,
                undo,
            }
        ),
        (
            any_instance_key(),
            any_execution(),
            payload(),
            any_rewind_options()
        )
            .prop_map(|(key, execution, reason, options)| Command::RewindWith {
                key,
                execution,
                reason,
                options: Box::new(options),
            }),
        (any_instance_key(), any_execution(), payload()).prop_map(
            |(key, execution, parent_trace)| Command::Restart {
                key,
                execution,
                parent_trace
            }
        ),
        (any_instance_key(), payload())
            .prop_map(|(key, reason)| Command::ForceTerminate { key, reason }),
        vec(any_purge_target(), 0..3).prop_map(|targets| Command::Purge { targets }),
        vec(any_instance_key(), 0..3).prop_map(|keys| Command::Remove { keys }),
        vec(any_instance_key(), 0..3).prop_map(Command::EndTerminating),
        vec(
            (
                (0..1024_u16).prop_map(longhaul_types::PartitionId),
                any::<u64>()
            ),
            0..3
        )
        .prop_map(Command::AckOutboxes),
        any_level().prop_map(Command::RaiseFeatureLevel),
        (any::<u32>(), any_blob_change()).prop_map(|(hub, change)| Command::Blobs {
            hub: HubId(hub),
            change
        }),
    ]
}

fn any_blob_change() -> impl Strategy<Value = BlobChange> {
    let disposition = select(vec![
        Disposition::Done,
        Disposition::Retry,
        Disposition::Quarantined,
        Disposition::Unshared,
    ]);
    prop_oneof![
        any::<bool>().prop_map(BlobChange::Enable),
        any_text().prop_map(BlobChange::Keep),
        vec((any::<u64>(), disposition), 0..3).prop_map(BlobChange::Resolve),
        Just(BlobChange::Forget),
    ]
}

fn any_entity_command() -> impl Strategy<Value = Command> {
    let signal = (
        any_instance_key(),
        any_text(),
        any_bytes(),
        option::of(any_timestamp()),
    );
    prop_oneof![
        signal.prop_map(|(key, request_id, event, due)| Command::SignalEntity {
            key,
            request_id,
            event,
            due,
        }),
        any_complete_batch().prop_map(|batch| Command::CompleteBatch(Box::new(batch))),
        vec(any_due_operation(), 0..3).prop_map(Command::ReleaseOperations),
        vec(any_instance_key(), 0..3).prop_map(Command::ExpireEntities),
    ]
}

fn any_command() -> impl Strategy<Value = Command> {
    (option::weighted(0.2, any::<u128>()), any_plain_command()).prop_map(|(request, command)| {
        match request {
            Some(request) => Command::Once {
                request: RequestId(request),
                command: Box::new(command),
            },
            None => command,
        }
    })
}

fn any_plain_command() -> BoxedStrategy<Command> {
    prop_oneof![
        5 => any_lifecycle_command(),
        2 => any_management_command(),
        2 => any_entity_command(),
    ]
    .boxed()
}

fn any_lifecycle_command() -> impl Strategy<Value = Command> {
    prop_oneof![
        any_create().prop_map(|create| Command::CreateInstance(Box::new(create))),
        (any_instance_key(), any_bytes())
            .prop_map(|(key, event)| Command::RaiseEvent { key, event }),
        (any_instance_key(), payload()).prop_map(|(key, reason)| Command::Suspend { key, reason }),
        (any_instance_key(), payload()).prop_map(|(key, reason)| Command::Resume { key, reason }),
        (any_instance_key(), payload(), any::<bool>()).prop_map(|(key, output, recurse)| {
            Command::Terminate {
                key,
                output,
                recurse,
            }
        }),
        any_turn().prop_map(|turn| Command::CompleteTurn(Box::new(turn))),
        (
            any_instance_key(),
            any_execution(),
            any::<u64>(),
            any_bytes()
        )
            .prop_map(|(key, execution, seq, event)| Command::CompleteActivity {
                key,
                execution,
                seq,
                event
            }),
        vec(any_due_timer(), 0..3).prop_map(Command::FireTimers),
        (any_instance_key(), any_execution(), vec(any::<i32>(), 0..3)).prop_map(
            |(key, execution, timer_ids)| Command::FireEarly {
                key,
                execution,
                timer_ids
            }
        ),
        any_instance_key().prop_map(|key| Command::ForceTurn { key }),
        (any_instance_key(), super::cancellation::any_request())
            .prop_map(|(key, request)| Command::Cancel { key, request }),
        super::cancellation::any_advance().prop_map(Command::AdvanceCancellation),
        super::any_map().prop_map(Command::Route),
        (any::<u32>(), super::any_timestamp())
            .prop_map(|(era, to)| Command::AdvanceHorizon { era, to }),
        super::any_seal().prop_map(Command::Seal),
        super::any_upload_mark().prop_map(|mark| Command::NoteUpload(Box::new(mark))),
        (
            super::any_map(),
            vec(any::<u64>().prop_map(longhaul_types::NodeId), 0..4)
        )
            .prop_map(|(map, voters)| Command::Split { map, voters }),
        (
            any_partition(),
            any::<(u8, u64)>(),
            vec(any_message(), 0..3)
        )
            .prop_map(|(source, (halvings, first), messages)| Command::Deliver {
                halvings,
                source,
                first,
                messages
            }),
        any_message().prop_map(|message| Command::Send(Box::new(message))),
        (any_partition(), any::<u64>())
            .prop_map(|(target, through)| Command::AckOutbox { target, through }),
    ]
}

pub(crate) fn any_batch() -> impl Strategy<Value = Batch> {
    (
        (any_timestamp(), any::<u32>()),
        any::<u64>(),
        any::<u64>(),
        vec(any_command(), 0..4),
    )
        .prop_map(|((at, ahead_ms), proposer, number, commands)| Batch {
            now: Now {
                at,
                ahead: Duration::from_millis(ahead_ms.into()),
            },
            proposer,
            number,
            commands,
        })
}
