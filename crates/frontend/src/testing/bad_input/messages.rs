//! Malformed messages: wrong frames, wrong sizes, and all kinds of wrong encodings.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use http::HeaderValue;
use tonic::Code;

use super::requests::good;
use super::world::MESSAGE_BYTES_MAX;
use super::{Case, Expected, title};
use crate::rpc::Rpc;
use crate::testing::connection::{framed, request};
use crate::testing::wire::{Field, Value, at, fields_of, put, put_bytes, put_varint, texts};
use crate::validation::fields;
use crate::validation::rules::{self, Rule};

/// Number of a field that no message has.
pub(super) const UNKNOWN: u32 = 1000;

/// Number of nested messages in which text fields are tested.
const TEXTS_DEPTH: usize = 2;

/// Nesting depth that exceeds the decoder's limit.
const TOO_DEEP: usize = 120;

/// Returns the cases that break a rule about the message as a whole.
pub(super) fn breaking(rule: &Rule, rpc: Rpc) -> Vec<Case> {
    let bodies = if *rule == rules::MESSAGE_SIZE {
        oversized(rpc)
    } else if *rule == rules::MESSAGE_UNDECODABLE {
        [unframed(rpc), undecodable(rpc)].concat()
    } else {
        vec![
            ("deflate", compressed(rpc)),
            ("not even that", framed(&good(rpc))),
        ]
    };
    bodies
        .into_iter()
        .map(|(what, body)| {
            let mut request = request(rpc, body);
            let encoding = match rule {
                _ if *rule == rules::MESSAGE_COMPRESSED => Some("deflate"),
                _ if *rule == rules::MESSAGE_SIZE => Some("gzip"),
                _ => None,
            };
            if let Some(encoding) = encoding {
                let encoding = HeaderValue::from_static(encoding);
                request.headers_mut().insert("grpc-encoding", encoding);
            }
            Case {
                name: format!("{}{what}", title(rpc, fields::MESSAGE.field, rule)),
                request,
                expected: Expected::Rejected(rule.code, vec![]),
            }
        })
        .collect()
}

type Named = (&'static str, Vec<u8>);

fn oversized(rpc: Rpc) -> Vec<Named> {
    let mut long = good(rpc);
    put_bytes(&mut long, UNKNOWN, &vec![b'x'; MESSAGE_BYTES_MAX]);
    let mut promised = vec![0];
    promised.extend(u32::MAX.to_be_bytes());
    promised.extend(good(rpc));
    vec![
        ("sent", framed(&long)),
        ("only promised", promised),
        ("only once it is unpacked", packed(&long)),
    ]
}

/// Returns a framed message that is compressed with gzip.
pub(super) fn packed(message: &[u8]) -> Vec<u8> {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
    gzip.write_all(message).expect("memory takes everything");
    let mut body = framed(&gzip.finish().expect("memory takes everything"));
    body[0] = 1;
    body
}

/// Returns a framed message that is not compressed, although its flag says that it is.
fn compressed(rpc: Rpc) -> Vec<u8> {
    let mut body = framed(&good(rpc));
    body[0] = 1;
    body
}

fn unframed(rpc: Rpc) -> Vec<Named> {
    let whole = framed(&good(rpc));
    let mut promised = whole.clone();
    promised[4] = promised[4].wrapping_add(9);
    let mut flag = whole.clone();
    flag[0] = 9;
    vec![
        ("nothing", vec![]),
        ("half a head", whole[..3].to_vec()),
        ("less than promised", promised),
        ("an unknown flag", flag),
        ("compressed without an encoding", compressed(rpc)),
        ("plain text", b"GET / HTTP/1.1\r\n\r\n".to_vec()),
    ]
}

fn undecodable(rpc: Rpc) -> Vec<Named> {
    let tag = |wire_type: u32| {
        let mut out = good(rpc);
        put_varint(&mut out, u64::from(UNKNOWN << 3 | wire_type));
        out
    };
    let with = |mut message: Vec<u8>, more: &[u8]| {
        message.extend_from_slice(more);
        framed(&message)
    };
    let groups = [
        [tag_of_group(3); TOO_DEEP].concat(),
        [tag_of_group(4); TOO_DEEP].concat(),
    ]
    .concat();
    vec![
        ("a tag cut off", with(good(rpc), &[0x80])),
        ("a number cut off", with(tag(0), &[0xFF, 0xFF])),
        ("a number without end", with(tag(0), &[0xFF; 11])),
        ("a length beyond the end", with(tag(2), &[50, b'x'])),
        (
            "a length beyond everything",
            with(
                tag(2),
                &[0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 1],
            ),
        ),
        ("eight bytes cut off", with(tag(1), &[1, 2, 3])),
        ("four bytes cut off", with(tag(5), &[1])),
        ("field number zero", with(good(rpc), &[0, 0])),
        ("a group without end", with(good(rpc), &tag_of_group(3))),
        ("an end without group", with(good(rpc), &tag_of_group(4))),
        ("wire type six", with(tag(6), &[])),
        ("wire type seven", with(tag(7), &[])),
        ("groups too deep", with(good(rpc), &groups)),
    ]
}

/// Returns the tag with which a group in field 100 starts or ends.
fn tag_of_group(wire_type: u8) -> [u8; 2] {
    [0xA0 | wire_type, 0x06]
}

/// Returns the cases with one malformed field.
pub(super) fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for rpc in Rpc::ALL {
        for field in fields_of(*rpc) {
            let mut message = good(*rpc);
            put_varint(&mut message, u64::from(field.number << 3 | 5));
            message.extend([0; 4]);
            cases.push(undecoded(
                *rpc,
                format!("{} has another type", field.name),
                &message,
            ));
        }
        for way in texts(*rpc, TEXTS_DEPTH) {
            let path: Vec<&str> = way.iter().map(|field| field.name.as_str()).collect();
            let bad = Value::Bytes(vec![b'a', 0xC3, 0x28]);
            let message = [good(*rpc), put(&way, &bad)].concat();
            let what = format!("{} is not UTF-8", path.join("."));
            let mut case = undecoded(*rpc, what, &message);
            if is_event_of_a_turn(*rpc, path[0]) {
                case.expected = Expected::Rejected(rules::NO_WORK_ITEM.code, vec![]);
            }
            cases.push(case);
        }
    }
    for (rpc, path) in [
        (Rpc::CompleteActivityTask, "failureDetails"),
        (Rpc::CompleteEntityTask, "failureDetails"),
        (
            Rpc::CompleteOrchestratorTask,
            "actions.completeOrchestration.failureDetails",
        ),
    ] {
        let message = [good(rpc), nested_failure(rpc, path)].concat();
        cases.push(undecoded(rpc, "failures too deep".to_owned(), &message));
    }
    cases
}

/// Returns whether a field contains events of a computed turn. These are only decoded if the turn is leased, because
/// invalid ones make the turn fail, and not the call.
fn is_event_of_a_turn(rpc: Rpc, field: &str) -> bool {
    let turn = [
        Rpc::CompleteOrchestrationWorkItem,
        Rpc::CompleteOrchestrationWorkItemWithExtendedSession,
    ];
    turn.contains(&rpc) && ["newHistory", "newTasks"].contains(&field)
}

fn undecoded(rpc: Rpc, what: String, message: &[u8]) -> Case {
    Case {
        name: format!("{}: {what}", rpc.name()),
        request: request(rpc, framed(message)),
        expected: Expected::Rejected(Code::InvalidArgument, vec![]),
    }
}

/// Returns a failure with [`TOO_DEEP`] nested causes.
fn nested_failure(rpc: Rpc, path: &str) -> Vec<u8> {
    let way = at(rpc, path).expect("a field");
    let inner = at(rpc, &format!("{path}.innerFailure")).and_then(|mut way| way.pop());
    let inner: &Field = inner.expect("a field");
    let failure = (0..TOO_DEEP).fold(Vec::new(), |failure, _| {
        put(&[inner], &Value::Message(failure))
    });
    put(&way, &Value::Message(failure))
}
