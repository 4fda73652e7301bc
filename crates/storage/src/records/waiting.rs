//! Encoding of the state of the index of waiting work, and of its classes.

use bytes::{BufMut, Bytes};
use longhaul_limiter::Priority;
use longhaul_proto::storage::v1::{self as wire, waiting_class as w};
use longhaul_types::{HubId, WorkKind};
use longhaul_waiting::{ClassKind, RowClass, Stage};

use super::values::{self, optional_text, optional_text_to_wire, out_of_range};
use super::{Corrupt, envelope};

/// The state of the index of waiting work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexRow {
    /// The [`longhaul_waiting::VERSION`] by which it was built.
    pub version: u32,
    /// The key of the row from which on it is still to be built; `None` once it is complete.
    pub unbuilt_from: Option<Vec<u8>>,
    /// Number of its alarms.
    pub alarms: u64,
}

/// Appends the record of the state of the index.
pub fn put_index_row(row: &IndexRow, out: &mut impl BufMut) {
    let message = wire::WaitingIndex {
        version: row.version,
        unbuilt_from: row.unbuilt_from.clone().unwrap_or_default().into(),
        alarms: row.alarms,
    };
    envelope::put(&message, out);
}

/// Decodes the record of the state of the index.
///
/// # Errors
/// [`Corrupt`] says what is wrong with the record.
pub fn decode_index_row(record: Bytes) -> Result<IndexRow, Corrupt> {
    let message = envelope::open::<wire::WaitingIndex>(record)?;
    Ok(IndexRow {
        version: message.version,
        unbuilt_from: Some(message.unbuilt_from.to_vec()).filter(|it| !it.is_empty()),
        alarms: message.alarms,
    })
}

/// Appends the record of a class with this number of rows.
pub fn put_class(class: &RowClass, rows: u64, out: &mut impl BufMut) {
    let kind = match class.kind {
        ClassKind::Work(WorkKind::Orchestration) => w::Kind::Turn,
        ClassKind::Work(WorkKind::Activity) => w::Kind::Activity,
        ClassKind::Work(WorkKind::Entity) => w::Kind::Batch,
        ClassKind::Open => w::Kind::Open,
        ClassKind::Marked => w::Kind::Marked,
    };
    let stage = match class.stage {
        Stage::Begun => w::Stage::Begun,
        Stage::Pending => w::Stage::Pending,
        Stage::Ended => w::Stage::Ended,
    };
    let message = wire::WaitingClass {
        rows,
        kind: kind.into(),
        name: values::text_to_wire(&class.name),
        version: optional_text_to_wire(class.version.as_ref()),
        dialect: class.dialect.map(|it| values::dialect_to_wire(it).into()),
        stage: stage.into(),
        is_first: class.is_first,
        caller: optional_text_to_wire(class.caller.as_ref()),
        own_queue: optional_text_to_wire(class.own_queue.as_ref()),
        instance_queue: optional_text_to_wire(class.instance_queue.as_ref()),
        priority: class.priority.map_or(0, Priority::number),
        tenant_key: class.tenant_key.as_ref().map(|it| it.to_string().into()),
    };
    envelope::put(&message, out);
}

/// Decodes the record of a class in a task hub. Also returns the number of its rows.
///
/// # Errors
/// [`Corrupt`] says what is wrong with the record.
pub fn decode_class(hub: HubId, record: Bytes) -> Result<(RowClass, u64), Corrupt> {
    let it = envelope::open::<wire::WaitingClass>(record)?;
    let kind = match w::Kind::try_from(it.kind).map_err(|_| out_of_range("kind", it.kind))? {
        w::Kind::Turn => ClassKind::Work(WorkKind::Orchestration),
        w::Kind::Activity => ClassKind::Work(WorkKind::Activity),
        w::Kind::Batch => ClassKind::Work(WorkKind::Entity),
        w::Kind::Open => ClassKind::Open,
        w::Kind::Marked => ClassKind::Marked,
    };
    let stage = match w::Stage::try_from(it.stage).map_err(|_| out_of_range("stage", it.stage))? {
        w::Stage::Begun => Stage::Begun,
        w::Stage::Pending => Stage::Pending,
        w::Stage::Ended => Stage::Ended,
    };
    let priority = (it.priority > 0)
        .then(|| Priority::new(it.priority).ok_or_else(|| out_of_range("priority", it.priority)));
    let tenant_key = optional_text(it.tenant_key.as_ref(), "tenant_key")?;
    let tenant_key = tenant_key.map(|it| {
        it.parse()
            .map_err(|_| Corrupt::Missing("a valid tenant_key"))
    });
    let class = RowClass {
        hub,
        kind,
        name: values::text(&it.name, "name")?,
        version: optional_text(it.version.as_ref(), "version")?,
        dialect: it.dialect.map(values::dialect).transpose()?,
        stage,
        is_first: it.is_first,
        caller: optional_text(it.caller.as_ref(), "caller")?,
        own_queue: optional_text(it.own_queue.as_ref(), "own_queue")?,
        instance_queue: optional_text(it.instance_queue.as_ref(), "instance_queue")?,
        priority: priority.transpose()?,
        tenant_key: tenant_key.transpose()?,
    };
    Ok((class, it.rows))
}
