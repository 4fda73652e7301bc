//! Loads the bases from which a replay begins, and those with which it passes a gap in the log.

use std::time::Duration;

use futures::{StreamExt, stream};
use longhaul_backup::in_bucket::{Base, Damage, Gap, Millis, ReadError, SafeTime, names};
use longhaul_backup::rows::RowReader;

use super::{Progress, Replay, ReplayError, id};
use crate::lane::Lane;

/// Number of the parts that are read at a time. Each has up to 16 MiB.
const PARTS_AT_ONCE: usize = 3;

impl Replay {
    /// Returns whether a partition is missing, or its log does not go on.
    pub(super) fn needs_bases(&self) -> bool {
        let mut lanes = self.needed_lanes().into_values();
        lanes.any(|lane| lane.is_none_or(|it| it.broken.is_some()))
    }

    /// Loads a base for each such partition from which the log may lead to `time`, and another one in place of a damaged one. Returns
    /// false if none is needed, or a partition has none.
    pub(super) async fn load_bases(&mut self, time: Millis) -> Result<bool, ReplayError> {
        for (id, lane) in &self.lanes {
            if let Some(broken) = lane.broken.as_ref().filter(|_| self.has(*id)) {
                // A child without a slice of its own lacks nothing before its split.
                let from = Millis::unless_zero(lane.through.0)
                    .unwrap_or(self.from - Duration::from_millis(1));
                self.timeline.add_gap(Gap {
                    partition: id.0.into(),
                    since: broken.since,
                    from,
                });
            }
        }
        let mut has_loaded = false;
        while let Some(wanted) = self.wanted_bases(time) {
            if wanted.is_empty() {
                return Ok(has_loaded);
            }
            has_loaded = true;
            let mut progress = (0, wanted.iter().map(|it| it.1.bytes).sum());
            for (folder, base) in wanted {
                if let Err(damage) = self.load(&folder, &base, &mut progress).await? {
                    self.timeline.add_damaged(folder, damage.clone());
                    self.pass(damage);
                    break;
                }
            }
        }
        Ok(false)
    }

    /// Returns those of the bases for `time` that have to be loaded.
    fn wanted_bases(&self, time: Millis) -> Option<Vec<(String, Base)>> {
        let bases = self.timeline.bases_for(time)?;
        let is_lost =
            |child| !self.has(child) && bases.iter().all(|it| id(it.1.partition) != child);
        // A child without a usable base is split off an older base of its parent.
        let parents = self
            .cut
            .states()
            .filter(|(it, _)| it.map.children(it.id).any(is_lost));
        let parents = Vec::from_iter(parents.map(|(it, _)| it.id));
        let is_wanted = |base: &Base| {
            let id = id(base.partition);
            let is_passed = |lane: &Lane| lane.broken.is_some() && base.index >= lane.next;
            !self.has(id) || parents.contains(&id) || self.lanes.get(&id).is_some_and(is_passed)
        };
        Some(
            bases
                .into_iter()
                .filter(|it| is_wanted(&it.1))
                .cloned()
                .collect(),
        )
    }

    /// Loads a base in place of what its partition had. `progress` has the loaded bytes and all bytes.
    async fn load(
        &mut self,
        folder: &str,
        base: &Base,
        progress: &mut (u64, u64),
    ) -> Result<Result<(), Damage>, ReplayError> {
        let (source, id) = (self.source.clone(), id(base.partition));
        // The rows that a standby has must not give way to a base that cannot be loaded.
        if self.keeps_together
            && self.has(id)
            && let Some((_, damage)) = source.damage_of_base(folder, base.parts).await?
        {
            return Ok(Err(damage));
        }
        let mut writer = self.cut.replace(id)?;
        self.safe = SafeTime::new(source.description.partitions);
        if let Some(damage) = self.lanes.remove(&id).and_then(|it| it.broken?.damage) {
            self.pass(damage);
        }
        let parts = (1..=base.parts).map(|number| {
            let (source, name) = (source.clone(), names::part(folder, number));
            async move { (source.content(&name).await, name) }
        });
        let mut parts = stream::iter(parts).buffered(PARTS_AT_ONCE);
        while let Some((part, name)) = parts.next().await {
            let part = match part {
                Err(ReadError::Damage(damage)) => return Ok(Err(damage)),
                part => part?,
            };
            let mut rows = RowReader::new(&part[..]);
            let damaged = |error| ReadError::from(source.damage(&name, error));
            while let Some((key, value)) = rows.next().map_err(damaged)? {
                writer.put(&key, &value)?;
            }
            progress.0 += part.len() as u64;
            (self.on_progress)(Progress::Bases(progress.0, progress.1));
        }
        self.cut.add(writer)?;
        self.lanes.insert(id, Lane::after(base.index));
        self.from = self.from.min(Millis(base.began));
        self.newest_base = self.newest_base.max(Millis(base.time));
        self.read.clear();
        Ok(Ok(()))
    }
}
