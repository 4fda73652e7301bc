//! Rewinds a history that has sealed runs without holding it in memory.
//!
//! ```text
//!   read each run ─► outlines ─► cut ─► restore the events of open work ─► rewrite the runs that change
//! ```
//!
//! The runs keep their rows, which the new execution finds through [`History::rows`]. A run may become short, or empty.

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use longhaul_types::{ExecutionId, Feature, Timestamp, limits};

use super::super::context::Context;
use super::super::removed::Removed;
use super::cut::Cut;
use super::past::Past;
use super::{outline, unframed, withdrawn};
use crate::blobs;
use crate::history::read::{Stored, read};
use crate::history::{History, frame, framed_len};
use crate::key::InstanceKey;
use crate::removed::RewindRecord;
use crate::tables::{TableFault, Tables};

/// The location and size of each event in a history.
pub(super) struct Layout {
    key: InstanceKey,
    rows: ExecutionId,
    history: History,
    /// The indexes of the events in each sealed run, and then in the tail.
    runs: Vec<Range<usize>>,
    /// The framed size of each event.
    sizes: Vec<usize>,
    /// Whether each event gets another action id. Set by [`Layout::survey`].
    is_renumbered: Vec<bool>,
}

/// The work of a rewind, for its estimate. Sizes are in bytes.
pub(crate) struct Effort {
    /// Number of events in the history.
    pub(crate) events: usize,
    /// Size of their outlines.
    pub(crate) outlines: usize,
    /// Size of the largest run.
    pub(crate) largest_run: usize,
    /// Size of the runs that are written, including those with the removed events.
    pub(crate) written: usize,
    /// Size of the events of open work, which is started again.
    pub(crate) resumed: usize,
    /// Number of the activities, timers, children and requests in it.
    pub(crate) open: usize,
    /// Number of the children in it, and the size of their events.
    pub(crate) children: (usize, usize),
}

/// Returns whether the history of an instance that exists is rewound in place. Otherwise it is read whole, and written anew.
pub(super) fn applies(tables: &mut dyn Tables, key: &InstanceKey) -> Result<bool, TableFault> {
    let is_allowed = tables.partition().level.has(Feature::RewindsInPlace);
    let instance = tables.instance(key)?.expect("the instance exists");
    let may_collide = RewindRecord::may_use(instance.history_rows());
    Ok(is_allowed && instance.history.sealed > 0 && !may_collide)
}

impl Layout {
    /// Reads the history of an instance that exists. Also returns the outlines of its events.
    pub(super) fn read(
        tables: &mut dyn Tables,
        key: &InstanceKey,
    ) -> Result<(Self, Vec<Bytes>), TableFault> {
        let instance = tables.instance(key)?.expect("the instance exists");
        let mut layout = Self {
            key: key.clone(),
            rows: instance.history_rows().clone(),
            history: instance.history.clone(),
            runs: Vec::new(),
            sizes: Vec::new(),
            is_renumbered: Vec::new(),
        };
        let mut outlines = Vec::new();
        for number in 0..=layout.history.sealed {
            let start = outlines.len();
            for event in layout.events(tables, number)? {
                layout.sizes.push(framed_len(event.len()));
                outlines.push(outline::of(&event));
            }
            layout.runs.push(start..outlines.len());
        }
        Ok((layout, outlines))
    }

    /// Replaces those outlines by their events from which the rewind starts work again.
    pub(super) fn restore(
        &mut self,
        tables: &mut dyn Tables,
        outlines: &mut [Bytes],
        cut: &mut Cut,
    ) -> Result<(), TableFault> {
        let (_, needed) = self.survey(outlines, cut);
        for (number, run) in (0..).zip(&self.runs) {
            if needed.range(run.clone()).next().is_some() {
                let events = self.events(tables, number)?;
                for index in needed.range(run.clone()) {
                    outlines[*index] = Bytes::copy_from_slice(&events[index - run.start]);
                }
            }
        }
        // Their limit is for whole events.
        cut.withdrawn = withdrawn::select(outlines, cut.withdrawn.iter().copied().collect());
        Ok(())
    }

    /// Returns the work of a rewind. Unless it `is_in_place`, it writes every run.
    pub(super) fn effort(mut self, outlines: &[Bytes], cut: &Cut, is_in_place: bool) -> Effort {
        let (past, needed) = self.survey(outlines, cut);
        let size = |index: usize| self.sizes[index];
        let (mut kept, mut removed) = (0, 0);
        for run in &self.runs {
            if !is_in_place || self.changes(run, &past) {
                for index in run.clone() {
                    match is_in_place && past.is_removed(index) {
                        true => removed += size(index),
                        false => kept += size(index),
                    }
                }
            }
        }
        let runs = self.runs.iter();
        let largest_run = runs.map(|it| it.clone().map(size).sum::<usize>()).max();
        let is_child = |it: &usize| matches!(read(&outlines[*it]), Stored::ChildCreated(_));
        let children = needed.iter().copied().filter(is_child).map(size).sum();
        Effort {
            events: outlines.len(),
            outlines: outlines.iter().map(Bytes::len).sum(),
            largest_run: largest_run.unwrap_or(0),
            written: kept + usize::min(removed, limits::REMOVED_BYTES_MAX as usize),
            resumed: needed.iter().copied().map(size).sum(),
            open: needed.len() + past.timers.len(),
            children: (past.children.len(), children),
        }
    }

    /// Rewrites the runs that change, and gives the instance the new history. `started` writes its ExecutionStarted.
    pub(super) fn write(
        &self,
        context: &mut Context<'_>,
        past: &Past,
        started: impl Fn(Timestamp, Option<Timestamp>) -> Bytes,
        rewound: &Bytes,
    ) -> Result<Removed, TableFault> {
        let mut history = History {
            rows: Some(self.rows.clone()),
            sealed: self.history.sealed,
            ..History::default()
        };
        let (last_dropped, mut removed) = (self.last_dropped(past), Removed::default());
        for (number, run) in (0..).zip(&self.runs) {
            let is_tail = number == self.history.sealed;
            if !is_tail && !self.changes(run, past) {
                history.events += run.len() as u64;
                history.bytes += self.sizes[run.clone()].iter().sum::<usize>() as u64;
                continue;
            }
            let events = past.renumbering.apply(self.events(context.tables, number)?);
            let mut kept = Vec::new();
            for (index, event) in run.clone().zip(&events) {
                match past.keep(index, event, &started) {
                    Some(event) => kept.push(event),
                    None if Some(index) > last_dropped => {
                        removed.recorded.push(Bytes::copy_from_slice(event));
                    }
                    // Only its references to blobs still matter.
                    None if blobs::in_event(event).is_empty() => {
                        removed.dropped.push(outline::of(event));
                    }
                    None => removed.dropped.push(Bytes::copy_from_slice(event)),
                }
            }
            kept.extend(is_tail.then(|| rewound.clone()));
            let (count, framed) = (kept.len() as u64, framed(&kept));
            let sealed = if is_tail {
                history.append(framed, count, limits::HISTORY_SEAL_BYTES)
            } else {
                history.events += count;
                history.bytes += framed.len() as u64;
                Some(framed)
            };
            if let Some(run) = sealed {
                context
                    .tables
                    .put_history(&self.key, &self.rows, number, run);
            }
        }
        let instance = context.tables.instance_mut(&self.key)?;
        instance.expect("being rewound").history = history;
        Ok(removed)
    }

    /// Returns the past that remains after a cut, and the indexes of the events that are needed whole.
    fn survey(&mut self, outlines: &[Bytes], cut: &Cut) -> (Past, BTreeSet<usize>) {
        let renumbered = cut.failures.renumbering.apply(outlines.to_vec());
        let pairs = outlines.iter().zip(&renumbered);
        self.is_renumbered = pairs.map(|(old, new)| old != new).collect();
        let past = Past::of(&renumbered, cut.indexes.clone());

        let mut needed = cut.withdrawn.clone();
        needed.extend(past.activities.values().flatten().map(|it| it.index));
        needed.extend(past.requests.values().map(|(index, _)| *index));
        // Also the earlier calls of these children, because their inputs are compared.
        let children = BTreeSet::from_iter(past.children.values().map(|(it, _)| &it.instance));
        needed.extend((0..outlines.len()).filter(|index| {
            matches!(read(&outlines[*index]), Stored::ChildCreated(it) if children.contains(&it.instance))
        }));
        (past, needed)
    }

    fn changes(&self, run: &Range<usize>, past: &Past) -> bool {
        run.clone()
            .any(|index| self.is_renumbered[index] || past.changes(index))
    }

    /// Returns the index of the last removed event that is not recorded, because later ones use up the limit.
    fn last_dropped(&self, past: &Past) -> Option<usize> {
        let mut bytes = 0;
        let backwards = (0..self.sizes.len()).rev();
        backwards.filter(|it| past.is_removed(*it)).find(|index| {
            bytes += self.sizes[*index] as u64;
            bytes > limits::REMOVED_BYTES_MAX
        })
    }

    /// Reads the events of a sealed run, or those of the tail if `number` follows the last one.
    fn events(&self, tables: &mut dyn Tables, number: u32) -> Result<Vec<Bytes>, TableFault> {
        let parts = match number < self.history.sealed {
            true => vec![tables.history(&self.key, &self.rows, number)?],
            false => self.history.tail.clone(),
        };
        unframed(&self.key, parts)
    }
}

fn framed(events: &[Bytes]) -> Bytes {
    let mut run = BytesMut::with_capacity(events.iter().map(|it| framed_len(it.len())).sum());
    for event in events {
        frame(&mut run, event);
    }
    run.freeze()
}
