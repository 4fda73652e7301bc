//! Encoding of the state that connects an instance to its relatives.

use longhaul_engine::lineage::{Detached, DetachedState, Lineage, Replaced};
use longhaul_engine::lists::Map;
use longhaul_engine::message::ChildReport;
use longhaul_proto::storage::v1 as wire;
use wire::detached_child::State;

use super::Corrupt;
use super::values::{
    execution, execution_to_wire, instance_id, instance_id_to_wire, keyed, out_of_range, parent,
    parent_to_wire, required,
};

pub(super) fn to_wire(lineage: &Lineage) -> wire::Lineage {
    let replaced = lineage.replaced.iter().map(|it| wire::lineage::Replaced {
        origin_execution_id: execution_to_wire(&it.origin),
        parent: parent_to_wire(Some(&it.parent)),
        first_seq: it.seqs.start,
        end_seq: it.seqs.end,
        open: it.open,
    });
    wire::Lineage {
        origin_execution_id: lineage.origin.as_ref().map(execution_to_wire),
        detached: lineage
            .detached
            .inline
            .iter()
            .map(detached_to_wire)
            .collect(),
        spilled_detached: lineage.detached.spilled,
        open: lineage.open,
        reported_open: lineage.is_reported_open,
        replaced: replaced.collect(),
    }
}

pub(super) fn from_wire(lineage: wire::Lineage) -> Result<Box<Lineage>, Corrupt> {
    let replaced = lineage.replaced.into_iter().map(|it| {
        Ok(Replaced {
            origin: execution(&it.origin_execution_id)?,
            parent: required(parent(it.parent)?, "parent of a replaced instance")?,
            seqs: it.first_seq..it.end_seq,
            open: it.open,
        })
    });
    Ok(Box::new(Lineage {
        origin: lineage
            .origin_execution_id
            .as_ref()
            .map(execution)
            .transpose()?,
        detached: Map {
            inline: keyed(
                lineage.detached.into_iter().map(detached),
                "detached children",
            )?,
            spilled: lineage.spilled_detached,
        },
        open: lineage.open,
        is_reported_open: lineage.reported_open,
        replaced: replaced.collect::<Result<_, Corrupt>>()?,
    }))
}

pub(super) fn detached_to_wire((seq, child): (&u64, &Detached)) -> wire::DetachedChild {
    let state = match child.state {
        DetachedState::Running => State::Running,
        DetachedState::Reported => State::Reported,
        DetachedState::Closed => State::Closed,
    };
    wire::DetachedChild {
        seq: *seq,
        instance_id: instance_id_to_wire(&child.instance),
        execution_id: execution_to_wire(&child.execution),
        state: state.into(),
    }
}

pub(super) fn detached(child: wire::DetachedChild) -> Result<(u64, Detached), Corrupt> {
    let state =
        State::try_from(child.state).map_err(|_| out_of_range("state of a child", child.state))?;
    let decoded = Detached {
        instance: instance_id(&child.instance_id)?,
        execution: execution(&child.execution_id)?,
        state: match state {
            State::Running => DetachedState::Running,
            State::Reported => DetachedState::Reported,
            State::Closed => DetachedState::Closed,
        },
    };
    Ok((child.seq, decoded))
}

pub(super) fn report_to_wire(report: &ChildReport) -> wire::message::ChildReport {
    wire::message::ChildReport {
        child_id: instance_id_to_wire(&report.child),
        execution_id: execution_to_wire(&report.execution),
        seq: report.seq,
        open_under: report.open_under.as_ref().map(execution_to_wire),
    }
}

pub(super) fn report(report: wire::message::ChildReport) -> Result<Box<ChildReport>, Corrupt> {
    Ok(Box::new(ChildReport {
        child: instance_id(&report.child_id)?,
        execution: execution(&report.execution_id)?,
        seq: report.seq,
        open_under: report.open_under.as_ref().map(execution).transpose()?,
    }))
}
