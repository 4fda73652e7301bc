//! Replays a backup in a bucket: loads bases, and reads segments in order of their times.

mod restore;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{StreamExt, stream};
use longhaul_backup::in_bucket::{
    Base, Damage, Dated, Millis, ReadError, Segment, Slice, Source, Timeline, names,
};
use longhaul_backup::rows::RowReader;
use longhaul_engine::TableFault;
use longhaul_types::PartitionId;

use crate::cut::Cut;
use crate::lane::{Break, Lane};

/// Segments are read from this long before the time at which they are expected, because the clocks of nodes differ. One that
/// is still older is read when a later one names it.
const MARGIN: Duration = Duration::from_secs(60);

/// Number of objects that are read at a time.
const OBJECTS_AT_ONCE: usize = 8;

/// The reason why a time cannot be restored.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The backup cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The local store is broken.
    #[error(transparent)]
    Store(#[from] TableFault),
    /// An entry has a command that this release does not know.
    #[error("{0} has an entry that this release cannot read; upgrade this node first ({1})")]
    NewerRelease(String, String),
    /// The bucket lacks what this time needs.
    #[error("{reason}; {}", match newest {
        Some(time) => format!("the newest time that can be restored is {time}"),
        None => "no earlier time can be restored".to_owned(),
    })]
    Unreachable {
        /// The damage or the gap.
        reason: String,
        /// The newest time before it.
        newest: Option<Millis>,
    },
}

/// A step of a replay, for people who wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// So many bytes of all bases are loaded.
    Bases(u64, u64),
    /// So many of all segments are read.
    Segments(usize, usize),
}

/// A replay in progress.
pub struct Replay {
    source: Source,
    /// The partitions so far.
    pub cut: Cut,
    /// Damage that was found, and that the replay did not depend on so far.
    pub passed: Vec<Damage>,
    lanes: BTreeMap<PartitionId, Lane>,
    /// The segments of about the last two minutes that have been read.
    read: BTreeSet<Dated>,
    /// Segments before this time are not listed.
    from: Millis,
    /// The catalogs that segments have named.
    catalogs: BTreeSet<String>,
    on_progress: Box<dyn FnMut(Progress) + Send>,
}

fn id(partition: u32) -> PartitionId {
    PartitionId(u16::try_from(partition).unwrap_or(u16::MAX))
}

impl Replay {
    /// Continues with the partitions that `cut` has, if any. They have everything that was acknowledged before `from`.
    pub fn new(
        source: Source,
        cut: Cut,
        from: Millis,
        on_progress: impl FnMut(Progress) + Send + 'static,
    ) -> Self {
        let lanes = cut.states().map(|(it, index)| (it.id, Lane::after(index)));
        Self {
            lanes: lanes.collect(),
            source,
            cut,
            passed: Vec::new(),
            read: BTreeSet::new(),
            from,
            catalogs: BTreeSet::new(),
            on_progress: Box::new(on_progress),
        }
    }

    /// Returns the backup.
    #[must_use]
    pub fn source(&self) -> &Source {
        &self.source
    }

    /// Returns the catalogs that the segments so far have named.
    #[must_use]
    pub fn catalogs(&self) -> Vec<String> {
        self.catalogs.iter().cloned().collect()
    }

    /// Loads these bases, in place of what their partitions had. Returns the first damaged one instead, with its folder.
    async fn load(
        &mut self,
        bases: &[(String, Base)],
    ) -> Result<Option<(String, Damage)>, ReplayError> {
        let (mut loaded, all) = (0, bases.iter().map(|it| it.1.bytes).sum());
        for (folder, base) in bases {
            let (source, id) = (self.source.clone(), id(base.partition));
            let mut writer = self.cut.replace(id)?;
            self.lanes.remove(&id);
            let parts = (1..=base.parts).map(|number| {
                let (source, name) = (source.clone(), names::part(folder, number));
                async move { (source.content(&name).await, name) }
            });
            let mut parts = stream::iter(parts).buffered(OBJECTS_AT_ONCE);
            while let Some((part, name)) = parts.next().await {
                let part = match part {
                    Err(ReadError::Damage(damage)) => return Ok(Some((folder.clone(), damage))),
                    part => part?,
                };
                let mut rows = RowReader::new(&part[..]);
                let damaged = |error| ReadError::from(source.damage(&name, error));
                while let Some((key, value)) = rows.next().map_err(damaged)? {
                    writer.put(&key, &value)?;
                }
                loaded += part.len() as u64;
                (self.on_progress)(Progress::Bases(loaded, all));
            }
            self.cut.add(writer)?;
            self.lanes.insert(id, Lane::after(base.index));
            self.from = self.from.min(Millis(base.began));
            self.read.clear();
        }
        Ok(None)
    }

    /// Loads the newest base of each partition whose log does not go on, or that is missing, if it is newer than what has been
    /// read. Returns whether there was any.
    ///
    /// # Errors
    /// [`ReplayError`].
    pub async fn load_after_gaps(&mut self, timeline: &Timeline) -> Result<bool, ReplayError> {
        let bases = self.needed_lanes().into_iter().filter_map(|(id, lane)| {
            let newest = timeline.newest(id.0.into())?;
            let is_passed = |it: &Lane| it.broken.is_some() && newest.1.index >= it.next;
            lane.is_none_or(is_passed).then(|| newest.clone())
        });
        let bases = Vec::from_iter(bases);
        match self.load(&bases).await? {
            Some((_, damage)) => Err(ReadError::from(damage).into()),
            None => Ok(!bases.is_empty()),
        }
    }

    fn has(&self, id: PartitionId) -> bool {
        self.cut.partitions.contains_key(&id)
    }

    /// Returns the time before which everything that was acknowledged has been read.
    #[must_use]
    pub fn through(&self) -> Millis {
        let lanes = self.needed_lanes().into_values();
        lanes
            .map(|lane| lane.map(|it| it.through))
            .min()
            .flatten()
            .unwrap_or_default()
    }

    /// Returns the partitions that the cluster has by now, each with its lane if the cut has it.
    fn needed_lanes(&self) -> BTreeMap<PartitionId, Option<&Lane>> {
        let roots = (0..self.source.description.partitions).map(id);
        let known = self
            .cut
            .states()
            .flat_map(|(it, _)| it.map.children(it.id).chain([it.id]));
        let with_lane = |id| (id, self.lanes.get(&id).filter(|_| self.has(id)));
        roots.chain(known).map(with_lane).collect()
    }

    /// Returns whether a partition is missing, or its log does not go on.
    #[must_use]
    pub fn needs_bases(&self) -> bool {
        let mut lanes = self.needed_lanes().into_values();
        lanes.any(|lane| lane.is_none_or(|it| it.broken.is_some()))
    }

    /// Returns the time from which a new replay of the applied entries has to read on.
    #[must_use]
    pub fn resume_from(&self) -> Millis {
        self.cut
            .oldest_waiting()
            .map_or(self.from, |it| it.min(self.from))
    }

    /// Lists the segments that have not been read.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn unread(&self) -> Result<Vec<Dated>, ReplayError> {
        let from = self.from - MARGIN;
        let mut listed = self.source.segments(from).await.map_err(ReadError::from)?;
        listed.retain(|it| it.time >= from && !self.read.contains(it));
        Ok(listed)
    }

    /// Reads of the `unread` segments what `time` needs, and applies the entries up to it. Returns whether all partitions have
    /// got there.
    ///
    /// # Errors
    /// [`ReplayError::Unreachable`] if one never will.
    pub async fn advance(&mut self, time: Millis, unread: Vec<Dated>) -> Result<bool, ReplayError> {
        let (source, all) = (
            self.source.clone(),
            unread.partition_point(|it| it.time <= time),
        );
        let segments = unread.into_iter().map(|dated| {
            let source = source.clone();
            async move { (source.message::<Segment>(&dated.name).await, dated) }
        });
        let mut segments = stream::iter(segments).buffered(OBJECTS_AT_ONCE).enumerate();
        loop {
            self.cut.run(time)?;
            self.from = self.from.max(self.through().min(time));
            self.read.retain(|it| it.time + 2 * MARGIN >= self.from);
            if self.through() >= time {
                return Ok(true);
            }
            self.check_lanes(time)?;
            let Some((count, (segment, dated))) = segments.next().await else {
                return Ok(false);
            };
            match segment {
                Ok(segment) => self.take_segment(segment, &dated).await?,
                Err(ReadError::Damage(damage)) => self.passed.push(damage),
                Err(error) => return Err(error.into()),
            }
            self.read.insert(dated);
            (self.on_progress)(Progress::Segments(all.min(count + 1), all));
        }
    }

    /// Fails if the log of a partition breaks off before `time`.
    fn check_lanes(&self, time: Millis) -> Result<(), ReplayError> {
        let mut needed = self
            .lanes
            .iter()
            .filter(|(id, it)| self.has(**id) && it.through < time);
        match needed.find_map(|(_, lane)| lane.broken.as_ref()) {
            Some(broken) => Err(ReplayError::Unreachable {
                reason: broken.to_string(),
                newest: Millis::unless_zero(self.through().0),
            }),
            None => Ok(()),
        }
    }

    async fn take_segment(&mut self, segment: Segment, dated: &Dated) -> Result<(), ReplayError> {
        self.catalogs.insert(segment.catalog);
        for slice in segment.slices {
            // The log of a partition that is split off begins after index 0.
            let lane = self
                .lanes
                .entry(id(slice.partition))
                .or_insert(Lane::after(0));
            if lane.broken.is_none() || slice.first <= lane.next {
                let next = lane.next;
                match self.with_earlier(slice, dated, next).await? {
                    Ok(slices) => self.take_slices(&slices)?,
                    Err((partition, broken)) => self.lane(partition).broken = Some(broken),
                }
            }
        }
        Ok(())
    }

    fn lane(&mut self, partition: u32) -> &mut Lane {
        self.lanes.get_mut(&id(partition)).expect("it was added")
    }

    /// Returns a slice after those that it names, back to the entry `next`. They are missing if a clock was wrong.
    async fn with_earlier(
        &self,
        slice: Slice,
        dated: &Dated,
        next: u64,
    ) -> Result<Result<Vec<(Slice, Dated)>, (u32, Break)>, ReplayError> {
        let (partition, through) = (slice.partition, slice.through);
        let mut slices = vec![(slice, dated.clone())];
        while let Some((later, _)) = slices.last().filter(|(it, _)| it.first > next) {
            let (name, first) = (later.previous.clone(), later.first);
            if name.is_empty() {
                return Ok(Err((partition, Break::Gap(partition))));
            }
            let segment = self.source.message::<Segment>(&name).await;
            let found = segment.and_then(|segment| {
                let mut slices = segment.slices.into_iter();
                let found = slices.find(|it| it.partition == partition && it.first < first);
                found.ok_or_else(|| self.source.damage(&name, "it lacks entries").into())
            });
            let mut earlier = match found {
                Err(ReadError::Damage(damage)) => {
                    return Ok(Err((partition, Break::Damage(damage))));
                }
                found => found?,
            };
            earlier.through = earlier.through.min(through);
            let time = dated.time;
            slices.push((earlier, Dated { time, name }));
        }
        slices.reverse();
        Ok(Ok(slices))
    }

    fn take_slices(&mut self, slices: &[(Slice, Dated)]) -> Result<(), ReplayError> {
        for (slice, Dated { time, name }) in slices {
            let (source, lane) = (self.source.clone(), self.lane(slice.partition));
            // Entries after a slice were not acknowledged before its time.
            let (next, earliest) = (lane.next, Millis(lane.through.0 + 1));
            let taken = match slice.first <= next {
                true => lane.take(slice, *time),
                false => Err(next),
            };
            let entries = match taken {
                Ok(entries) => entries,
                Err(index) => {
                    let reason = format!(
                        "it contradicts another at entry {index} of partition {}",
                        slice.partition
                    );
                    return Err(ReadError::from(source.damage(name, reason)).into());
                }
            };
            for (index, entry) in (next..).zip(entries) {
                let pushed = self.cut.push(
                    (id(slice.partition), index),
                    entry.clone(),
                    (earliest, *time),
                );
                pushed.map_err(|fault| ReplayError::NewerRelease(name.clone(), fault.reason))?;
            }
        }
        Ok(())
    }
}
