//! Tests that records keep their encoding, because data of all earlier releases must remain readable. `testdata/` holds
//! the expected bytes.
//!
//! `LONGHAUL_REWRITE_GOLDEN=1 cargo test` writes these files. Use it only for new records: if the content of an
//! existing file changes, data of users can no longer be read.

use std::fmt::Debug;
use std::path::PathBuf;

use bytes::Bytes;
use longhaul_engine::Dialect;
use longhaul_limiter::{Priority, TenantKey};
use longhaul_types::{HubId, WorkKind};
use longhaul_waiting::{ClassKind, RowClass, Stage};

use super::*;

const BYTES_PER_LINE: usize = 32;

fn check<T: Debug + PartialEq>(
    name: &str,
    value: &T,
    encoded: &[u8],
    decode: impl FnOnce(Bytes) -> Result<T, Corrupt>,
) {
    let path = PathBuf::from("testdata").join(name);
    let path = path.with_extension("hex");
    if std::env::var_os("LONGHAUL_REWRITE_GOLDEN").is_some() {
        std::fs::write(&path, to_hex(encoded)).expect("the file can be written");
    }
    let kept = std::fs::read_to_string(&path).expect("the file can be read");
    assert_eq!(
        decode(from_hex(&kept)).as_ref(),
        Ok(value),
        "{name}: old bytes read differently"
    );
    assert_eq!(to_hex(encoded), kept, "{name}: written differently");
}

fn to_hex(bytes: &[u8]) -> String {
    let lines = bytes.chunks(BYTES_PER_LINE);
    lines
        .map(|line| {
            line.iter()
                .map(|byte| format!("{byte:02x}"))
                .collect::<String>()
                + "\n"
        })
        .collect()
}

fn from_hex(text: &str) -> Bytes {
    let digits: Vec<u32> = text.chars().filter_map(|c| c.to_digit(16)).collect();
    let bytes = digits.chunks(2).map(|pair| (pair[0] << 4 | pair[1]) as u8);
    bytes.collect()
}

fn encoded(put: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::new();
    put(&mut out);
    out
}

#[test]
fn records_keep_their_bytes() {
    for (name, instance) in [
        ("instance", samples::instance()),
        ("instance-plain", samples::plain_instance()),
        ("instance-rewound", samples::rewound_instance()),
        ("instance-rewinds", samples::instance_with_rewinds()),
        ("instance-late-events", samples::instance_with_late_events()),
        ("instance-computed", samples::computed_instance()),
        ("instance-lineage", samples::instance_with_lineage()),
        ("instance-canceled", samples::cancellation::instance()),
        ("instance-handover", samples::instance_with_handover()),
    ] {
        let record = encoded(|out| put_instance(&instance, out));
        check(name, &instance, &record, decode_instance);
    }
    for (name, entity) in [
        ("entity", samples::entity()),
        ("entity-plain", samples::plain_entity()),
        ("entity-computed", samples::computed_entity()),
        ("entity-failing", samples::failing_entity()),
    ] {
        let record = encoded(|out| put_entity(&entity, out));
        check(name, &entity, &record, decode_entity);
    }
    let run = Bytes::from_static(b"\x1A\x05event");
    check(
        "history-run",
        &run,
        &encoded(|out| put_history_run(&run, out)),
        decode_history_run,
    );
    for (name, row) in [
        ("partition-row", samples::partition_row()),
        ("partition-row-indexed", samples::indexed_partition_row()),
        (
            "partition-row-requests",
            samples::partition_row_with_requests(),
        ),
        ("partition-row-purges", samples::partition_row_with_purges()),
        ("partition-row-counts", samples::counted_partition_row()),
    ] {
        let record = encoded(|out| put_partition_row(&row, out));
        check(name, &row, &record, decode_partition_row);
    }
    for (name, message) in samples::messages() {
        let record = encoded(|out| put_message(&message, out));
        check(name, &message, &record, decode_message);
    }
    check(
        "incarnation",
        &5,
        &encode_incarnation(5),
        decode_incarnation,
    );
}

#[test]
fn the_index_of_waiting_work_keeps_its_bytes() {
    let state = IndexRow {
        version: 1,
        unbuilt_from: Some(b"l\0\0\0\x01order".to_vec()),
        alarms: 7,
    };
    let record = encoded(|out| put_index_row(&state, out));
    check("waiting-index", &state, &record, decode_index_row);
    let class = RowClass {
        version: Some("2".into()),
        dialect: Some(Dialect::Framework),
        stage: Stage::Ended,
        is_first: true,
        caller: Some("Order".into()),
        own_queue: Some("own".into()),
        instance_queue: Some("inherited".into()),
        priority: Priority::new(2),
        tenant_key: Some(TenantKey::Tag("customer".into())),
        ..RowClass::new(
            HubId(1),
            ClassKind::Work(WorkKind::Activity),
            "Charge".into(),
        )
    };
    let record = encoded(|out| put_class(&class, 300, out));
    check("waiting-class", &(class, 300), &record, |it| {
        decode_class(HubId(1), it)
    });
}

#[test]
fn commands_keep_their_bytes() {
    let mut commands = samples::commands();
    commands.extend(samples::management_commands());
    commands.extend(samples::entity_commands());
    commands.extend(samples::cancellation::commands());
    commands.extend(samples::computed_commands());
    for (name, command) in commands {
        let batch = samples::batch_of(vec![command]);
        check(name, &batch, &encode_batch(&batch), decode_batch);
    }
    let empty = samples::batch_of(Vec::new());
    check("batch-empty", &empty, &encode_batch(&empty), decode_batch);
}

#[test]
fn heads_and_chunks_keep_their_bytes() {
    let mut instance = samples::instance();
    let single = [
        &mut instance.input,
        &mut instance.output,
        &mut instance.failure,
        &mut instance.custom_status,
    ];
    let payloads = single
        .into_iter()
        .map(|it| it.insert(Bytes::new()))
        .chain(instance.history.tail.first_mut())
        .chain(instance.inbox.head.front_mut().map(|it| &mut it.event))
        .chain(
            instance
                .activities
                .inline
                .values_mut()
                .map(|it| &mut it.event),
        );
    for (fill, payload) in (1..).zip(payloads) {
        *payload = vec![fill; 50].into();
    }
    let record = Bytes::from(encoded(|out| put_instance(&instance, out)));
    let split = chunked::split(&record, None, 1).expect("large enough");
    let chunk = split.chunk.expect("all is new").encode();
    check("instance-chunk", &chunk, &chunk, Ok);
    let join = |head: Bytes| {
        chunked::Head::decode(&head)?
            .expect("a head")
            .join(&[(0, chunk)].into())
    };
    check(
        "instance-head",
        &record,
        &encoded(|out| split.head.encode(out)),
        join,
    );
}
