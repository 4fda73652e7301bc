//! Names steps and commands in the texts about rewinds.

use std::collections::HashMap;

use longhaul_engine::rewind::{FromStep, Step, WorkKind};
use longhaul_http_types::{Phrase, RewoundKind, phrase};
use longhaul_types::InstanceId;

/// Maximum number of names in a sentence.
const NAMES_MAX: usize = 4;

pub(super) fn kind(kind: WorkKind) -> RewoundKind {
    match kind {
        WorkKind::Activity => RewoundKind::Activity,
        WorkKind::Child => RewoundKind::SubOrchestration,
        WorkKind::EntityCall => RewoundKind::EntityCall,
        WorkKind::Signal => RewoundKind::Signal,
        WorkKind::SentEvent => RewoundKind::Event,
    }
}

/// Returns the command for a rewind.
pub(super) fn command(hub: &str, id: &InstanceId, from: Option<&FromStep>, reopen: bool) -> Phrase {
    let step = from.map(|it| phrase!(" --from {name}", name = Phrase::name(&it.name)));
    let call = from
        .and_then(|it| it.call)
        .map(|it| phrase!(" --call {call}", call = it.get()));
    phrase!(
        "`longhaul instance rewind {id}{reopen}{step}{call} --hub {hub}`",
        id = Phrase::name(id),
        reopen = reopen.then_some(" --reopen"),
        step,
        call,
        hub = Phrase::name(hub),
    )
}

/// Returns the command for a rewind that runs only the failed steps again, although the code went on after the failure.
pub(super) fn command_for_failed(hub: &str, id: &InstanceId, reopen: bool) -> Phrase {
    phrase!(
        "`longhaul instance rewind {id}{reopen} --only-failed --hub {hub}`",
        id = Phrase::name(id),
        reopen = reopen.then_some(" --reopen"),
        hub = Phrase::name(hub),
    )
}

/// Names a step, as in `activity Pay (call 4)`.
pub(super) fn step(step: &Step) -> Phrase {
    let call = step.call.get();
    phrase!(
        "{kind} {name}",
        kind = kind(step.kind).name(),
        name = Phrase::name(&step.name)
    ) + (call > 1).then(|| phrase!(" (call {call})", call))
}

/// Lists the first few different names, as in `Pay (3 times) and Alert`.
pub(super) fn names<'a>(names: impl IntoIterator<Item = &'a str>) -> Phrase {
    let counted = count(names).into_iter();
    some(
        counted.map(|(name, times)| {
            Phrase::name(name) + (times > 1).then(|| phrase!(" ({times} times)", times))
        }),
        NAMES_MAX,
    )
}

/// Lists up to `max` items, and counts the others.
pub(super) fn some(mut items: impl ExactSizeIterator<Item = Phrase>, max: usize) -> Phrase {
    let more = items.len().saturating_sub(max);
    Phrase::list(
        items
            .by_ref()
            .take(max)
            .chain((more > 0).then(|| phrase!("{more} more", more))),
    )
}

/// Returns the names of activities and sub-orchestrations with their numbers of calls, in the order of their first calls.
pub(super) fn count_calls(steps: &[Step]) -> Vec<(&str, u32)> {
    let named = steps.iter().filter(|it| it.kind != WorkKind::EntityCall);
    count(named.map(|it| &*it.name))
}

fn count<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<(&'a str, u32)> {
    let (mut counted, mut positions) = (Vec::new(), HashMap::new());
    for name in names {
        let position = *positions.entry(name).or_insert(counted.len());
        match counted.get_mut(position) {
            Some((_, times)) => *times += 1,
            None => counted.push((name, 1)),
        }
    }
    counted
}
