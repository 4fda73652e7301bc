//! Bounds the lists in a request before it is decoded, because an entry of two bytes can take hundreds once it is.
//!
//! A list with a limit of its own is cut after the first entry that exceeds it, so that the validator still reports the violation
//! in its usual way. All other lists of a request share a general limit. They are found through the descriptors of the contract, so
//! a new list is bounded without further code.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use longhaul_types::limits::INSTANCE_BATCH_MAX;
use prost::Message;
use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field,
};
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorSet, MessageOptions};
use tonic::Status;

use crate::limits::Limits;
use crate::validation::rules::{FILTERS_MAX, HUB_NAMES_MAX};

/// Requests up to this size are decoded as they are.
pub(crate) const UNCHECKED_BYTES_MAX: usize = 16 << 10;

/// Maximum number of messages, and of other entries, in the lists without a limit of their own. Larger settings raise them.
const MESSAGES_MAX: usize = 100_000;
const VALUES_MAX: usize = 1_280_000;

/// Depth below which nothing is checked, because prost rejects messages that are nested this deeply.
const DEPTH_MAX: usize = 128;

/// The request with which a client completes a turn that it has computed.
const COMPUTED_TURN: &str = ".durabletask.protos.backend.v1.CompleteOrchestrationWorkItemRequest";

static SCHEMA: LazyLock<Schema> = LazyLock::new(Schema::of_contract);

/// The messages of the contract.
struct Schema {
    /// The fields of each message that are lists or messages, by their numbers.
    messages: Vec<BTreeMap<u32, Field>>,
    /// Indexes into `messages`, by the paths of calls.
    requests: BTreeMap<String, usize>,
}

struct Field {
    /// Its type, as an index into [`Schema::messages`].
    message: Option<usize>,
    list: Option<List>,
}

#[derive(Clone, Copy)]
enum List {
    /// A list whose validator rejects more entries than this function returns.
    Limited(fn(&Limits) -> usize),
    Messages,
    /// Events that stay encoded in [`longhaul_proto::raw::CompletedTurn`], and are then decoded one at a time.
    Encoded,
    /// A map whose values are like those of [`List::Values`].
    Map,
    /// Texts, or the small messages of protobuf's own types.
    Values,
    /// Numbers, of which one field can hold many.
    Numbers,
}

/// Returns the limit of a list that has its own.
fn own_limit(message: &str, field: &str) -> Option<fn(&Limits) -> usize> {
    let limit: fn(&Limits) -> usize = match (message, field) {
        (".OrchestratorResponse" | ".EntityBatchResult", "actions") => |it| it.actions,
        (
            ".CreateInstanceRequest"
            | ".ScheduleTaskAction"
            | ".CreateSubOrchestrationAction"
            | ".StartNewOrchestrationAction",
            "tags",
        ) => |it| it.tags,
        (".InstanceBatch", "instanceIds") => |_| INSTANCE_BATCH_MAX,
        (".InstanceQuery", "taskHubNames") => |_| HUB_NAMES_MAX,
        (".WorkItemFilters", "orchestrations" | "activities" | "entities") => |_| FILTERS_MAX,
        _ => return None,
    };
    Some(limit)
}

/// Returns the encoded request of the call at `path` with its lists cut; `None` if it can be decoded as it is.
///
/// # Errors
/// `RESOURCE_EXHAUSTED` if the lists without a limit of their own are too long.
pub(crate) fn trim(path: &str, request: &[u8], limits: &Limits) -> Result<Option<Vec<u8>>, Status> {
    if request.len() <= UNCHECKED_BYTES_MAX {
        return Ok(None);
    }
    let Some(message) = SCHEMA.requests.get(path) else {
        return Ok(None);
    };
    let mut scan = Scan {
        limits,
        messages: 0,
        encoded: 0,
        values: 0,
    };
    scan.message(*message, request, &mut Lengths::new(), 0)
}

/// The lengths of lists so far, by message type and field number. They start anew only in an entry of a list, because protobuf
/// merges the occurrences of any other field.
type Lengths = BTreeMap<(usize, u32), usize>;

/// The entries of one request that count toward the general limit.
struct Scan<'a> {
    limits: &'a Limits,
    messages: usize,
    encoded: usize,
    values: usize,
}

/// The change to one occurrence of a field.
enum Edit {
    Keep,
    Remove,
    Replace(Vec<u8>),
}

impl Scan<'_> {
    fn message(
        &mut self,
        message: usize,
        encoded: &[u8],
        lengths: &mut Lengths,
        depth: usize,
    ) -> Result<Option<Vec<u8>>, Status> {
        if depth > DEPTH_MAX || SCHEMA.messages[message].is_empty() {
            return Ok(None);
        }
        let (mut rest, mut trimmed) = (encoded, None::<Vec<u8>>);
        while let Some((number, content, after)) = next_field(rest) {
            let before = &encoded[..encoded.len() - rest.len()];
            match self.field((message, number), content, lengths, depth)? {
                Edit::Keep => {
                    if let Some(out) = &mut trimmed {
                        out.extend_from_slice(&rest[..rest.len() - after.len()]);
                    }
                }
                Edit::Remove => {
                    trimmed.get_or_insert_with(|| before.to_vec());
                }
                Edit::Replace(content) => {
                    let out = trimmed.get_or_insert_with(|| before.to_vec());
                    encode_key(number, WireType::LengthDelimited, out);
                    encode_varint(content.len() as u64, out);
                    out.extend_from_slice(&content);
                }
            }
            rest = after;
        }
        // The decoder stops at a malformed field, too, and reports it.
        if let Some(out) = &mut trimmed {
            out.extend_from_slice(rest);
        }
        Ok(trimmed)
    }

    fn field(
        &mut self,
        (message, number): (usize, u32),
        content: &[u8],
        lengths: &mut Lengths,
        depth: usize,
    ) -> Result<Edit, Status> {
        let Some(field) = SCHEMA.messages[message].get(&number) else {
            return Ok(Edit::Keep);
        };
        let mut of_entry = Lengths::new();
        let lengths = match field.list {
            None => lengths,
            Some(list) => {
                let length = lengths.entry((message, number)).or_default();
                match list {
                    List::Limited(max) if *length > max(self.limits) => return Ok(Edit::Remove),
                    List::Limited(_) => {}
                    // The first entry of a map allocates room for several.
                    List::Map if *length == 0 => self.messages += 1,
                    List::Messages => self.messages += 1,
                    List::Encoded => self.encoded += 1,
                    List::Map | List::Values => self.values += 1,
                    List::Numbers => self.values += content.len().max(1),
                }
                *length += 1;
                self.check()?;
                &mut of_entry
            }
        };
        let Some(inner) = field.message else {
            return Ok(Edit::Keep);
        };
        let before = (self.messages, self.values);
        let trimmed = self.message(inner, content, lengths, depth + 1)?;
        if matches!(field.list, Some(List::Encoded)) {
            (self.messages, self.values) = before;
        }
        Ok(trimmed.map_or(Edit::Keep, Edit::Replace))
    }

    fn check(&self) -> Result<(), Status> {
        // A client that computes turns sends each action twice, and with further messages.
        let Limits { actions, tags, .. } = *self.limits;
        let messages_max = MESSAGES_MAX.max(actions.saturating_mul(10));
        let values_max = VALUES_MAX.max(actions.saturating_mul(tags).saturating_mul(2));
        // Each event of a history can be sent a second time, as an activity.
        let messages = self.messages.max(self.encoded.div_ceil(2));
        if messages <= messages_max && self.values <= values_max {
            return Ok(());
        }
        Err(Status::resource_exhausted(format!(
            "the lists in this request have more than {messages_max} messages or {values_max} other entries in total; \
             send fewer at a time, or raise limits.actions"
        )))
    }
}

/// Returns the number of the first field, its content if it has a length, and the bytes after it. Returns `None` at the end, and for
/// a malformed field.
fn next_field(mut rest: &[u8]) -> Option<(u32, &[u8], &[u8])> {
    if rest.is_empty() {
        return None;
    }
    let (number, wire_type) = decode_key(&mut rest).ok()?;
    let len = if wire_type == WireType::LengthDelimited {
        usize::try_from(decode_varint(&mut rest).ok()?).ok()?
    } else {
        skip_field(wire_type, number, &mut rest, DecodeContext::default()).ok()?;
        0
    };
    let (content, after) = rest.split_at_checked(len)?;
    Some((number, content, after))
}

impl Schema {
    fn of_contract() -> Self {
        let contract = FileDescriptorSet::decode(longhaul_proto::FILE_DESCRIPTOR_SET)
            .expect("the build has encoded it");
        let (mut types, mut calls) = (Vec::new(), Vec::new());
        for file in &contract.file {
            let package = match file.package() {
                "" => String::new(),
                package => format!("{package}."),
            };
            add_types(&format!(".{package}"), &file.message_type, &mut types);
            for service in &file.service {
                for method in &service.method {
                    let path = format!("/{package}{}/{}", service.name(), method.name());
                    calls.push((path, method.input_type()));
                }
            }
        }
        let index_of = |name: &str| types.iter().position(|(it, _)| it == name);
        let field_of = |owner: &str, field: &FieldDescriptorProto| {
            let message = index_of(field.type_name());
            let list = (field.label() == Label::Repeated)
                .then(|| List::of(owner, field, message.map(|it| types[it].1)));
            let number = field.number().cast_unsigned();
            (message.is_some() || list.is_some()).then_some((number, Field { message, list }))
        };
        let messages = types.iter().map(|(name, message)| {
            let fields = message.field.iter();
            BTreeMap::from_iter(fields.filter_map(|field| field_of(name, field)))
        });
        let requests = calls
            .into_iter()
            .filter_map(|(path, request)| Some((path, index_of(request)?)));
        Self {
            messages: messages.collect(),
            requests: requests.collect(),
        }
    }
}

impl List {
    fn of(owner: &str, field: &FieldDescriptorProto, entry: Option<&DescriptorProto>) -> Self {
        if let Some(max) = own_limit(owner, field.name()) {
            return Self::Limited(max);
        }
        if owner == COMPUTED_TURN && matches!(field.name(), "newHistory" | "newTasks") {
            return Self::Encoded;
        }
        let is_large = |it: &FieldDescriptorProto| {
            it.r#type() == Type::Message && !it.type_name().starts_with(".google.")
        };
        let map = entry.filter(|it| it.options.as_ref().is_some_and(MessageOptions::map_entry));
        match field.r#type() {
            Type::Message if map.is_some_and(|it| !it.field.iter().any(is_large)) => Self::Map,
            Type::Message if is_large(field) => Self::Messages,
            Type::Message | Type::String | Type::Bytes => Self::Values,
            _ => Self::Numbers,
        }
    }
}

/// Adds messages and those nested in them, with their full names.
fn add_types<'a>(
    prefix: &str,
    messages: &'a [DescriptorProto],
    types: &mut Vec<(String, &'a DescriptorProto)>,
) {
    for message in messages {
        let name = format!("{prefix}{}", message.name());
        add_types(&format!("{name}."), &message.nested_type, types);
        types.push((name, message));
    }
}

#[cfg(test)]
mod tests {
    use longhaul_proto::backend::v1::{AddEventsRequest, CompleteOrchestrationWorkItemRequest};
    use longhaul_proto::sidecar::history_event::EventType;
    use longhaul_proto::sidecar::orchestrator_action::OrchestratorActionType;
    use longhaul_proto::sidecar::purge_instances_request::Request;
    use longhaul_proto::sidecar::{
        CompleteOrchestrationAction, HistoryEvent, InstanceBatch, OrchestratorAction,
        OrchestratorResponse, PurgeInstancesRequest, ScheduleTaskAction, TaskScheduledEvent,
    };

    use super::*;

    const TURN: &str = "/TaskHubSidecarService/CompleteOrchestratorTask";

    fn turn(actions: Vec<OrchestratorActionType>) -> OrchestratorResponse {
        let action = |kind| OrchestratorAction {
            id: 1,
            orchestrator_action_type: Some(kind),
        };
        OrchestratorResponse {
            instance_id: "order".into(),
            actions: actions.into_iter().map(action).collect(),
            completion_token: "token".into(),
            ..Default::default()
        }
    }

    fn activity(tags: usize) -> OrchestratorActionType {
        let tags = (0..tags).map(|it| (format!("{it:05}"), "value".to_owned()));
        OrchestratorActionType::ScheduleTask(ScheduleTaskAction {
            name: "Charge".into(),
            tags: tags.collect(),
            ..Default::default()
        })
    }

    fn trimmed(turn: &OrchestratorResponse) -> Result<Option<OrchestratorResponse>, Status> {
        let trimmed = trim(TURN, &turn.encode_to_vec(), &Limits::default())?;
        Ok(trimmed.map(|it| OrchestratorResponse::decode(&it[..]).unwrap()))
    }

    #[test]
    fn lists_at_their_limits_are_left_alone() {
        for actions in [vec![activity(0); 10_000], vec![activity(64); 100]] {
            assert_eq!(trimmed(&turn(actions)).unwrap(), None);
        }
    }

    #[test]
    fn a_list_keeps_one_entry_more_than_its_limit() {
        let cases = [
            (vec![activity(0); 20_000], vec![activity(0); 10_001]),
            (
                vec![activity(1), activity(5_000), activity(64)],
                vec![activity(1), activity(65), activity(64)],
            ),
        ];
        for (sent, decoded) in cases {
            assert_eq!(trimmed(&turn(sent)).unwrap(), Some(turn(decoded)));
        }
    }

    #[test]
    fn entries_count_across_occurrences_that_are_merged() {
        let purge = |count| PurgeInstancesRequest {
            request: Some(Request::InstanceBatch(InstanceBatch {
                instance_ids: vec!["order".to_owned(); count],
            })),
            ..Default::default()
        };
        let sent = purge(1).encode_to_vec().repeat(5_000);
        let path = "/TaskHubSidecarService/PurgeInstances";
        let trimmed = trim(path, &sent, &Limits::default()).unwrap().unwrap();
        let decoded = PurgeInstancesRequest::decode(&trimmed[..]).unwrap();
        assert_eq!(decoded, purge(501));
    }

    #[test]
    fn lists_without_a_limit_share_the_general_one() {
        let carrying = |events| {
            OrchestratorActionType::CompleteOrchestration(CompleteOrchestrationAction {
                carryover_events: vec![HistoryEvent::default(); events],
                ..Default::default()
            })
        };
        let halves = |extra: usize| turn(vec![carrying(50_000), carrying(50_000 + extra)]);
        assert_eq!(trimmed(&halves(0)).unwrap(), None);
        let rejection = trimmed(&halves(1)).unwrap_err();
        assert_eq!(rejection.code(), tonic::Code::ResourceExhausted);
    }

    fn is_accepted_by_backend(call: &str, request: &[u8]) -> bool {
        let path = format!("/{}/{call}", crate::contract::SERVICES[1]);
        let trimmed = trim(&path, request, &Limits::default());
        trimmed.is_ok_and(|it| it.is_none())
    }

    #[test]
    fn a_computed_turn_can_fill_a_history_with_tagged_activities() {
        let scheduled = HistoryEvent {
            event_type: Some(EventType::TaskScheduled(TaskScheduledEvent {
                tags: [("team".to_owned(), "billing".to_owned())].into(),
                ..Default::default()
            })),
            ..Default::default()
        };
        let one = CompleteOrchestrationWorkItemRequest {
            new_history: vec![scheduled.clone()],
            new_tasks: vec![scheduled],
            ..Default::default()
        };
        let events = longhaul_types::limits::HISTORY_EVENTS_DEFAULT as usize;
        for (count, is_accepted) in [(events, true), (events + 1, false)] {
            let request = one.encode_to_vec().repeat(count);
            let call = "CompleteOrchestrationWorkItem";
            assert_eq!(is_accepted_by_backend(call, &request), is_accepted);
        }
    }

    #[test]
    fn the_events_in_a_map_count_as_messages() {
        let one = AddEventsRequest {
            events: [("order".to_owned(), HistoryEvent::default())].into(),
        };
        for (count, is_accepted) in [(MESSAGES_MAX, true), (MESSAGES_MAX + 1, false)] {
            let request = one.encode_to_vec().repeat(count);
            assert_eq!(is_accepted_by_backend("AddEvents", &request), is_accepted);
        }
    }

    #[test]
    fn a_malformed_request_stays_malformed() {
        let mut sent = turn(vec![activity(0); 20_000]).encode_to_vec();
        sent.pop();
        let trimmed = trim(TURN, &sent, &Limits::default()).unwrap().unwrap();
        assert!(OrchestratorResponse::decode(&trimmed[..]).is_err());
    }

    #[test]
    fn every_service_and_every_limit_is_found_in_the_descriptors() {
        for service in crate::contract::SERVICES {
            let prefix = format!("/{service}/");
            assert!(SCHEMA.requests.keys().any(|it| it.starts_with(&prefix)));
        }
        let fields = SCHEMA.messages.iter().flat_map(BTreeMap::values);
        let limited = fields.filter(|it| matches!(it.list, Some(List::Limited(_))));
        assert_eq!(limited.count(), 11);
    }
}
