//! Decides which work a reported worker stream accepts.

use longhaul_dispatch::{Capacity, Filters, NameFilter};
use longhaul_proto::admin::v1::{StreamFilter, StreamFilters, Work, WorkerStream};
use longhaul_types::WorkKind;

/// Returns whether a worker accepts work of this name and version.
#[must_use]
pub fn accepts(stream: &WorkerStream, kind: WorkKind, name: &str, version: Option<&str>) -> bool {
    has_slots(stream, kind)
        && filters(stream).is_none_or(|filters| filters.admits(kind, name, version))
}

/// Returns whether a stream accepts work with this name in any version.
#[must_use]
pub fn has_name(stream: &WorkerStream, kind: WorkKind, name: &str) -> bool {
    let has = |filters: &StreamFilters| {
        let named = [
            &filters.orchestrations,
            &filters.activities,
            &filters.entities,
        ][kind as usize];
        named.iter().any(|it| it.name.eq_ignore_ascii_case(name))
    };
    has_slots(stream, kind) && stream.filters.as_ref().is_none_or(has)
}

/// Returns whether a stream accepts any work in this version. `""` stands for no version.
#[must_use]
pub fn has_version(stream: &WorkerStream, version: &str) -> bool {
    stream.filters.as_ref().is_none_or(|filters| {
        let mut named = without_placeholders(&filters.orchestrations)
            .chain(without_placeholders(&filters.activities));
        named.any(|it| it.versions.is_empty() || it.versions.iter().any(|it| it == version))
            || version.is_empty() && without_placeholders(&filters.entities).next().is_some()
    })
}

/// Returns whether a stream gets any work of this kind. That of an SDK without entities has no slots for them.
#[must_use]
pub fn has_slots(stream: &WorkerStream, kind: WorkKind) -> bool {
    stream.slots.get(kind as usize) != Some(&0)
}

/// Returns the state of a stream's connection, and its use of the slots for one kind of work.
#[must_use]
pub fn capacity(work: &Work, stream: &WorkerStream, kind: WorkKind) -> Capacity {
    let of_kind = |numbers: &[u32]| numbers.get(kind as usize).copied();
    let slots = of_kind(&stream.slots).unwrap_or(u32::MAX);
    let mut stalled = work.stalled.iter();
    Capacity {
        is_draining: stream.draining,
        is_expired: stream.credential_expired,
        is_unresponsive: stream.unresponsive,
        is_stalled: stalled.any(|it| (it.node, it.number) == (stream.node, stream.number)),
        used: of_kind(&stream.used).unwrap_or(0),
        window: of_kind(&stream.windows).unwrap_or(slots),
        slots,
    }
}

/// Returns the id under which a worker is listed: its own name, or the number of its stream.
#[must_use]
pub fn label(stream: &WorkerStream) -> String {
    if stream.worker_id.is_empty() {
        format!("stream-{}", stream.number)
    } else {
        stream.worker_id.clone()
    }
}

/// Returns the filters of a stream; `None` if it accepts all work.
#[must_use]
pub fn filters(stream: &WorkerStream) -> Option<Filters> {
    let named = |names: &[StreamFilter]| {
        let names = names.iter();
        names
            .map(|filter| NameFilter {
                name: filter.name.clone(),
                versions: filter.versions.clone(),
            })
            .collect()
    };
    stream.filters.as_ref().map(|filters| Filters {
        orchestrations: named(&filters.orchestrations),
        activities: named(&filters.activities),
        entities: named(&filters.entities),
    })
}

/// Returns the filters that name work, for people. Because filters without any name accept all work, SDKs that want none send a
/// placeholder: Go's a name that begins with a zero byte, and Rust's an empty one.
pub fn without_placeholders(filters: &[StreamFilter]) -> impl Iterator<Item = &StreamFilter> {
    filters
        .iter()
        .filter(|it| !it.name.is_empty() && !it.name.starts_with('\0'))
}
