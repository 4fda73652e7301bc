//! Generates the state that connects an instance to its relatives.

use longhaul_engine::lineage::{Detached, DetachedState, Lineage, Replaced};
use longhaul_engine::message::ChildReport;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::{any_execution, any_instance_id, any_parent, map_of};

pub(super) fn any_lineage() -> impl Strategy<Value = Box<Lineage>> {
    let state = prop_oneof![
        Just(DetachedState::Running),
        Just(DetachedState::Reported),
        Just(DetachedState::Closed),
    ];
    let detached =
        (any_instance_id(), any_execution(), state).prop_map(|(instance, execution, state)| {
            Detached {
                instance,
                execution,
                state,
            }
        });
    let replaced = (any_execution(), any_parent(), any::<(u64, u64, u64)>());
    let replaced = replaced.prop_map(|(origin, parent, (first, end, open))| {
        Some(Replaced {
            origin,
            parent: parent?,
            seqs: first..end,
            open,
        })
    });
    let parts = (
        option::of(any_execution()),
        map_of(detached),
        any::<(u64, bool)>(),
        vec(replaced, 0..3),
    );
    parts.prop_map(|(origin, detached, (open, is_reported_open), replaced)| {
        Box::new(Lineage {
            origin,
            detached,
            open,
            is_reported_open,
            replaced: replaced.into_iter().flatten().collect(),
        })
    })
}

pub(super) fn any_report() -> impl Strategy<Value = Box<ChildReport>> {
    let parts = (
        any_instance_id(),
        any_execution(),
        any::<u64>(),
        option::of(any_execution()),
    );
    parts.prop_map(|(child, execution, seq, open_under)| {
        Box::new(ChildReport {
            child,
            execution,
            seq,
            open_under,
        })
    })
}
