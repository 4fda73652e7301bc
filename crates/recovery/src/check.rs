//! Finds the newest time that a backup can restore, while its cluster runs. It reads what a replay would, and applies nothing.
//!
//! ```text
//! this file   reads each new segment once, and checks that it continues the log, and that its bases and its catalog are there
//! chain       follows the log backwards, to find the objects that are missing
//! read_back   reads again all that a restore needs, because objects can be lost later
//! ```

mod chain;
mod read_back;

use std::collections::BTreeMap;

use longhaul_backup::in_bucket::{
    Catalogs, Damage, Dated, Gap, GrowingLog, Inventory, InventoryStep, LogEnd, Millis, ReadError,
    Segment, Segments, Source, Timeline, names,
};
use longhaul_bucket::BucketError;

use self::chain::Chain;
pub use self::read_back::read_back;
use crate::lane::Lane;

/// A part of a backup that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Flaw {
    /// A gap in the log, with the name and the damage of its last object, unless the entries were never uploaded.
    Gap(Gap, Option<(String, Damage)>),
    /// The object of a base with this name.
    Base(String, Damage),
}

/// The position at which two histories of a cluster differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Diverged {
    /// The partition.
    pub partition: u32,
    /// An entry of the backup that the other history does not have.
    pub index: u64,
}

/// The state of a backup.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Checked {
    /// The newest time that can be restored.
    pub safe: Option<Millis>,
    /// The partitions that need a new base.
    pub lacking_bases: Vec<u32>,
    /// Whether the catalog has to be uploaded again.
    pub lacks_catalog: bool,
    /// The damage that a new base or catalog has to mend.
    pub damage: Option<Damage>,
}

/// The check of one backup. Its functions can be repeated after an error.
pub struct Check {
    source: Source,
    log: GrowingLog,
    inventory: Inventory,
    lanes: BTreeMap<u32, Lane>,
    timeline: Timeline,
    catalogs: Catalogs,
    /// The number of catalogs that segments had named when they were listed.
    named_catalogs: Option<usize>,
    /// The version that was last read without damage.
    whole_catalog: Option<u64>,
    /// The flaws that are not in the timeline yet.
    found: Vec<Flaw>,
    /// The cause of the last gap of each partition.
    damage: BTreeMap<u32, Damage>,
    /// The segments that contradict each other first did so here. No later ones are read.
    pub diverged: Option<Diverged>,
}

impl Check {
    /// Reads the bases, and the log that no earlier check has read.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn begin(source: Source, now: Millis) -> Result<Self, ReadError> {
        let log = GrowingLog::open(&source, now).await?;
        let timeline = source.timeline().await?;
        let mut chain = Chain::new(&source).until_checked(log.tail.checked);
        for (partition, end) in &log.tail.ends {
            chain.add(*partition, end.clone(), timeline.first_needed(*partition));
        }
        let mut found = Vec::new();
        chain.follow(|flaw| found.push(flaw)).await?;
        let lanes = log
            .tail
            .ends
            .iter()
            .map(|(partition, end)| (*partition, Lane::after(end.next.saturating_sub(1))));
        Ok(Self {
            lanes: lanes.collect(),
            source,
            log,
            inventory: Inventory::default(),
            timeline,
            catalogs: Catalogs::default(),
            named_catalogs: None,
            whole_catalog: None,
            found,
            damage: BTreeMap::new(),
            diverged: None,
        })
    }

    /// Returns the bases and gaps, with the damage that has been found.
    #[must_use]
    pub fn timeline(&self) -> &Timeline {
        &self.timeline
    }

    /// Reads the segments that a node says it has uploaded. Returns the damage of the last one.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn read_named(
        &mut self,
        names: &[String],
        now: Millis,
    ) -> Result<Option<Damage>, ReadError> {
        let segments = self.log.named(names).await?;
        self.read(segments, now).await
    }

    /// Lists the newest segments, and reads those that no node has named. Returns whether one that was read before has disappeared.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn read_listed(&mut self, now: Millis) -> Result<bool, ReadError> {
        let segments = self.log.list(now).await?;
        self.read(segments, now).await?;
        Ok(self.log.has_lost_segments())
    }

    /// Lists the next part of the older log, if that is due. At the end of a round, it reads the description again, and lets
    /// [`Check::conclude`] read the catalog.
    ///
    /// # Errors
    /// A request has failed, or the description is damaged.
    pub async fn list_older(&mut self, now: Millis) -> Result<InventoryStep, ReadError> {
        if !self.inventory.is_due() {
            return Ok(InventoryStep::NoLoss);
        }
        let bases = self.timeline.bases_for(Millis::MAX).unwrap_or_default();
        let Some(from) = bases.iter().map(|it| Millis(it.1.began)).min() else {
            return Ok(InventoryStep::NoLoss);
        };
        let step = self.inventory.step(&self.source, from, now).await?;
        if step == InventoryStep::EndOfRound {
            Source::open_folder(self.source.bucket.clone(), &self.source.id).await?;
            self.whole_catalog = None;
        }
        Ok(step)
    }

    /// Lists the bases again.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn read_bases(&mut self) -> Result<(), ReadError> {
        self.timeline = self.source.timeline_after(&self.timeline).await?;
        Ok(())
    }

    /// Adds what [`read_back()`] has found.
    pub fn add(&mut self, flaw: Flaw) {
        self.found.push(flaw);
    }

    async fn read(
        &mut self,
        mut segments: Segments,
        now: Millis,
    ) -> Result<Option<Damage>, ReadError> {
        let mut last_damage = None;
        while self.diverged.is_none()
            && let Some((dated, segment)) = segments.read().await?
        {
            // A damaged segment is a gap only if a later one needs it.
            if let Ok(segment) = &segment {
                self.continue_lanes(segment, &dated).await?;
                self.inventory.add(&dated.name);
                self.log
                    .take(dated, self.diverged.is_none().then_some(segment), now);
            }
            last_damage = segment.err();
        }
        Ok(last_damage)
    }

    /// Reads the entries that lie between the lanes and a segment, and then moves the lanes to its end.
    async fn continue_lanes(&mut self, segment: &Segment, dated: &Dated) -> Result<(), ReadError> {
        let mut chain = Chain::new(&self.source);
        for slice in &segment.slices {
            let lane = self.lanes.entry(slice.partition).or_insert(Lane::after(0));
            chain.add(
                slice.partition,
                LogEnd {
                    next: slice.first,
                    object: slice.previous.clone(),
                },
                lane.next,
            );
        }
        chain.follow(|flaw| self.found.push(flaw)).await?;
        for slice in &segment.slices {
            let lane = self.lanes.get_mut(&slice.partition).expect("it was added");
            if slice.first > lane.next {
                *lane = Lane::after(slice.first - 1);
            }
            if let Err(index) = lane.take(slice, dated.time) {
                self.diverged = Some(Diverged {
                    partition: slice.partition,
                    index,
                });
            }
        }
        Ok(())
    }

    /// Records the flaws that were found in the bucket, for all readers. Reports those that were not known before.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn record_flaws(&mut self, mut on_new: impl FnMut(Flaw)) -> Result<(), ReadError> {
        while let Some(flaw) = self.found.last().cloned() {
            let is_new = match flaw.clone() {
                Flaw::Gap(gap, cause) => self.record_gap(gap, cause).await?,
                Flaw::Base(name, damage) => self.record_base(&name, damage).await?,
            };
            if is_new {
                on_new(flaw);
            }
            self.found.pop();
        }
        Ok(())
    }

    async fn record_gap(
        &mut self,
        gap: Gap,
        cause: Option<(String, Damage)>,
    ) -> Result<bool, ReadError> {
        let is_new = cause.is_some() && !self.timeline.has_gap(gap.partition, gap.since);
        let mut reason = "the entries were never uploaded".to_owned();
        if let Some((name, damage)) = cause {
            if self.is_back(&name).await? {
                return Ok(false);
            }
            reason = damage.to_string();
            self.damage.insert(gap.partition, damage);
        }
        self.record(&names::gap(&gap), &reason).await?;
        self.timeline.add_gap(gap);
        Ok(is_new)
    }

    async fn record_base(&mut self, name: &str, damage: Damage) -> Result<bool, ReadError> {
        if self.is_back(name).await? {
            return Ok(false);
        }
        let (folder, _) = name.rsplit_once('/').unwrap_or_default();
        self.timeline.add_damaged(folder.to_owned(), damage.clone());
        self.record(&format!("{name}{}", names::DAMAGED), &damage.to_string())
            .await?;
        Ok(true)
    }

    /// Returns whether an object was only out of sight, as on a drive that was not mounted.
    async fn is_back(&self, name: &str) -> Result<bool, ReadError> {
        match self.source.content(name).await {
            Err(ReadError::Damage(_)) => Ok(false),
            read => read.map(|_| true),
        }
    }

    async fn record(&self, name: &str, reason: &str) -> Result<(), ReadError> {
        let written = self
            .source
            .bucket
            .put(name, format!("{reason}\n").into())
            .await;
        // An earlier check may have written it, in a bucket that forbids replacing.
        Ok(written.or_else(BucketError::unless_forbidden)?)
    }

    /// Returns the state as of all that was read. Reads the catalog of the safe time if that is a new one.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn conclude(&mut self) -> Result<Checked, ReadError> {
        let unrecorded = self.found.iter().filter_map(|flaw| match flaw {
            Flaw::Gap(gap, _) => Some(gap.from),
            Flaw::Base(..) => None,
        });
        let mut safe = self
            .log
            .tail
            .safe
            .get()
            .map(|it| unrecorded.fold(it, Ord::min));
        let mut of_catalog = None;
        loop {
            safe = safe.and_then(|it| self.timeline.newest_until(it));
            let Some((damage, before)) = self.damaged_catalog(safe).await? else {
                break;
            };
            (safe, of_catalog) = (before, of_catalog.or(Some(damage)));
        }
        // Listed again next time, because the nodes upload it anew.
        self.named_catalogs.take_if(|_| of_catalog.is_some());
        let lacking_bases = Vec::from_iter(
            self.lanes
                .keys()
                .copied()
                .filter(|it| self.timeline.lacks_base(*it)),
        );
        self.damage
            .retain(|partition, _| lacking_bases.contains(partition));
        let of_bases = self
            .damage
            .values()
            .chain(self.timeline.unreplaced_damage())
            .next()
            .cloned();
        Ok(Checked {
            safe,
            lacking_bases,
            lacks_catalog: of_catalog.is_some(),
            damage: of_bases.or(of_catalog),
        })
    }

    /// Returns the damage of the catalog of `time`, with the last time before that catalog.
    async fn damaged_catalog(
        &mut self,
        time: Option<Millis>,
    ) -> Result<Option<(Damage, Option<Millis>)>, ReadError> {
        let named = &self.log.tail.catalogs;
        if self.named_catalogs != Some(named.len()) {
            self.catalogs = Catalogs::list(&self.source, named.clone()).await?;
            self.named_catalogs = Some(named.len());
        }
        let version = time.and_then(|it| self.catalogs.at(it));
        let Some(version) = version.filter(|_| version != self.whole_catalog) else {
            return Ok(None);
        };
        match self
            .catalogs
            .read(&self.source, version, &mut Vec::new())
            .await
        {
            Ok(_) => self.whole_catalog = Some(version),
            Err(ReadError::Damage(damage)) => {
                return Ok(Some((damage, self.catalogs.last_time_before(version))));
            }
            Err(error) => return Err(error),
        }
        Ok(None)
    }
}
