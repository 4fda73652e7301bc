//! Keeps pauses from ending unnoticed: spares paused task queues from pruning, and says which changes let paused work go.
//!
//! Work leaves a paused task queue if that is deleted, if it no longer lists a name, or if another task queue lists a name that goes
//! first. The tags and the orchestrations of waiting work are not known here, so its number is an upper bound.

use std::collections::BTreeSet;

use longhaul_http_types::{Phrase, phrase};
use longhaul_limiter::{Change, DEFAULT_QUEUE, HubQueues, Queue};
use longhaul_proto::admin::v1 as admin;
use longhaul_types::WorkKind;

/// Maximum number of names in a note.
const NAMES_MAX: usize = 5;

/// Takes the deletions of paused task queues out of a change, and leaves them the names that they have. Returns notes about that.
pub(crate) fn spare(before: &HubQueues, change: &mut Change) -> Vec<Phrase> {
    let mut notes = Vec::new();
    for queue in before.all().filter(|it| is_paused(it)) {
        if change.queues.get(&queue.name) != Some(&None) {
            continue;
        }
        change.queues.remove(&queue.name);
        let paused = Phrase::name(&queue.name);
        notes.push(phrase!(
            "task queue {paused} is not deleted, because it is paused; resume it first, or add `--prune-paused`",
            paused
        ));
        for (name, definition) in &mut change.queues {
            let Some(definition) = definition else {
                continue;
            };
            let mut withheld = BTreeSet::new();
            for kind in WorkKind::ALL {
                let is_its = |name: &mut String| {
                    before
                        .listing(kind, name)
                        .is_some_and(|it| it.name == queue.name)
                };
                withheld.extend(definition.names[kind as usize].extract_if(.., is_its));
            }
            if !withheld.is_empty() {
                notes.push(phrase!(
                    "task queue {name} does not get {names}, which the paused task queue {paused} has; apply the settings again \
                     after the pause",
                    name = Phrase::name(name),
                    names = listed(withheld.iter().map(String::as_str)),
                    paused
                ));
            }
        }
    }
    notes
}

/// Returns whether a change can take work out of a paused task queue. Only then is the waiting work worth asking for.
pub(super) fn are_concerned(before: &HubQueues, change: &Change) -> bool {
    let moves_work = change.queues.iter().any(|(name, after)| {
        before.get(name).map(|it| &it.definition.names) != after.as_ref().map(|it| &it.names)
    });
    moves_work && before.all().any(|it| is_paused(it))
}

/// The task queues of a task hub before and after a change, and its waiting work.
pub(super) struct Transition<'a> {
    pub(super) before: &'a HubQueues,
    pub(super) after: &'a HubQueues,
    /// `None` if not all partitions have reported it.
    pub(super) work: Option<&'a admin::Work>,
}

impl Transition<'_> {
    /// Returns a note for each paused task queue whose work the change lets go, unless it is resumed.
    pub(super) fn releases(&self) -> Vec<Phrase> {
        let paused = self.before.all().filter(|it| is_paused(it));
        paused.filter_map(|it| self.release(it)).collect()
    }

    fn release(&self, queue: &Queue) -> Option<Phrase> {
        let stays = self.after.get(&queue.name);
        if stays.is_some_and(|it| !is_paused(it)) {
            return None;
        }
        let lost = Vec::from_iter(self.lost_names(queue));
        let loses_orchestrations = lost
            .iter()
            .any(|(kind, _)| *kind == WorkKind::Orchestration);
        let may_go = |kind, name: &str| match self.after.listing(kind, name) {
            Some(next) => !is_paused(next),
            None if kind == WorkKind::Activity && loses_orchestrations => true,
            None => {
                let leaves = stays.is_none() || self.before.listing(kind, name).is_some();
                leaves
                    && !self
                        .after
                        .get(DEFAULT_QUEUE)
                        .is_some_and(|it| is_paused(it))
            }
        };
        let mut names = BTreeSet::from_iter(lost.iter().map(|(_, name)| *name));
        let mut items = 0;
        for row in self.work.iter().flat_map(|it| &it.waiting) {
            let held = row.held.iter().filter(|it| it.queue == *queue.name);
            let held: u64 = held.map(|it| it.items).sum();
            let kind = WorkKind::ALL.get(row.kind as usize);
            if held > 0 && kind.is_some_and(|kind| may_go(*kind, &row.name)) {
                items += held;
                if lost.is_empty() {
                    names.insert(&row.name);
                }
            }
        }
        let queue = Phrase::name(&queue.name);
        let what = match stays {
            None => phrase!("deleting task queue {queue} ends its pause", queue),
            Some(_) if names.is_empty() => return None,
            Some(_) => phrase!(
                "this change ends the pause of task queue {queue} for {names}",
                queue,
                names = listed(names.into_iter())
            ),
        };
        Some(what + self.effect(items))
    }

    /// Returns the listed names whose work is in this task queue before the change, and in none that is paused after it.
    fn lost_names<'a>(&'a self, queue: &'a Queue) -> impl Iterator<Item = (WorkKind, &'a str)> {
        let all = self.before.all().chain(self.after.all());
        let names = all.flat_map(|it| {
            let names = move |kind: WorkKind| it.definition.names[kind as usize].iter();
            WorkKind::ALL
                .into_iter()
                .flat_map(move |kind| names(kind).map(move |name| (kind, name.as_str())))
        });
        names.filter(move |&(kind, name)| {
            home(self.before, kind, name).is_some_and(|it| it.name == queue.name)
                && !home(self.after, kind, name).is_some_and(is_paused)
        })
    }

    fn effect(&self, items: u64) -> Phrase {
        let work = match (self.work, items) {
            (None, _) => "its waiting work".into(),
            (Some(_), 0) => return "; no such work waits now".into(),
            (Some(_), 1) => "1 waiting work item".into(),
            (Some(_), _) => phrase!("up to {items} waiting work items", items),
        };
        let later = self.after.pause().map(|_| " once the task hub is resumed");
        phrase!(", and lets {work} go{later}", work, later)
    }
}

fn is_paused(queue: &Queue) -> bool {
    queue.definition.pause.is_some()
}

/// Returns the task queue of work with this name and without tags.
fn home<'a>(queues: &'a HubQueues, kind: WorkKind, name: &str) -> Option<&'a Queue> {
    let queue = queues.listing(kind, name).or(queues.get(DEFAULT_QUEUE))?;
    Some(queue)
}

fn listed<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> Phrase {
    let more = names.len().saturating_sub(NAMES_MAX);
    Phrase::names(names.take(NAMES_MAX), ", ")
        + (more > 0).then(|| phrase!(" and {more} more", more))
}

#[cfg(test)]
mod tests;
