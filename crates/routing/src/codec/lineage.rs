//! Encodes the relations between instances.

use longhaul_engine::lineage::{Ancestry, Candidate, Candidates, ReplacedCandidates, Ties};
use longhaul_proto::routing::v1 as wire;
use longhaul_types::ExecutionId;
use wire::children::{Replaced, State};

use super::Malformed;
use super::values::{execution, execution_to_wire, id, id_to_wire, required};

/// Encodes the ties of an instance whose execution is `current`.
pub(crate) fn ties_to_wire(ties: &Ties, current: &ExecutionId) -> wire::instance::Ties {
    wire::instance::Ties {
        origin_execution_id: (ties.origin != *current).then(|| execution_to_wire(&ties.origin)),
        ancestry: ties.ancestry.as_ref().map(ancestry_to_wire),
        activities: ties.activities,
        open_children: ties.open_children,
        holds_replaced: ties.holds_replaced,
    }
}

pub(crate) fn ties(ties: wire::instance::Ties, current: &ExecutionId) -> Result<Ties, Malformed> {
    let origin = ties.origin_execution_id.as_ref();
    Ok(Ties {
        origin: origin.map_or_else(|| Ok(current.clone()), execution)?,
        ancestry: ties.ancestry.map(ancestry).transpose()?,
        activities: ties.activities,
        open_children: ties.open_children,
        holds_replaced: ties.holds_replaced,
    })
}

fn ancestry_to_wire(ancestry: &Ancestry) -> wire::Ancestry {
    let (Ancestry::Origin(named) | Ancestry::Execution(named)) = ancestry;
    wire::Ancestry {
        execution_id: execution_to_wire(named),
        origin: matches!(ancestry, Ancestry::Origin(_)),
    }
}

fn ancestry(ancestry: wire::Ancestry) -> Result<Ancestry, Malformed> {
    let named = execution(&ancestry.execution_id)?;
    Ok(match ancestry.origin {
        true => Ancestry::Origin(named),
        false => Ancestry::Execution(named),
    })
}

pub(crate) fn candidates_to_wire(candidates: &Candidates) -> wire::Children {
    let states = candidates.own.values().map(|it| State {
        open: it.is_open,
        unresolved: it.is_unresolved,
    });
    let replaced = candidates.replaced.iter().map(|it| Replaced {
        origin_execution_id: execution_to_wire(&it.origin),
        parent_id: id_to_wire(&it.parent),
        ancestry: Some(ancestry_to_wire(&it.ancestry)),
        ids: it.children.iter().map(id_to_wire).collect(),
    });
    wire::Children {
        ids: candidates.own.keys().map(id_to_wire).collect(),
        states: states.collect(),
        replaced: replaced.collect(),
    }
}

pub(crate) fn candidates(children: wire::Children) -> Result<Candidates, Malformed> {
    let own = children.ids.iter().enumerate().map(|(index, child)| {
        // A node of release 0.5 sends no states, so any child may still be needed.
        let state = children.states.get(index);
        let candidate = Candidate {
            is_open: state.is_some_and(|it| it.open),
            is_unresolved: state.is_none_or(|it| it.unresolved),
        };
        Ok((id(child)?, candidate))
    });
    let replaced = children.replaced.into_iter().map(|it| {
        Ok(ReplacedCandidates {
            origin: execution(&it.origin_execution_id)?,
            parent: id(&it.parent_id)?,
            ancestry: ancestry(required(it.ancestry, "ancestry")?)?,
            children: it.ids.iter().map(id).collect::<Result<_, _>>()?,
        })
    });
    Ok(Candidates {
        own: own.collect::<Result<_, Malformed>>()?,
        replaced: replaced.collect::<Result<_, Malformed>>()?,
    })
}
