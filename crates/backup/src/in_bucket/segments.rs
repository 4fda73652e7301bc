//! Lists and reads many segments, in memory that does not grow with the age of the backup.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, FuturesOrdered};
use futures::{FutureExt, StreamExt, TryStreamExt};
use longhaul_bucket::BucketError;

use super::{Damage, Dated, Millis, Segment, Source, encoding, names};

/// Limits of the objects that are read ahead. Most segments of a quiet cluster are tiny, so only their number hides the store's latency.
const AHEAD_COUNT: usize = 64;
const AHEAD_BYTES: u64 = encoding::OBJECT_BYTES as u64;

/// Number of the names that are kept from the first listing. Later folders are listed again when their turn comes.
const NAMES_MAX: usize = 20_000;

/// Number of the folders that are listed at a time.
const FOLDERS_AT_ONCE: usize = 4;

/// Up to this many minutes of an hour are listed one by one.
const MINUTES_MAX: usize = 4;

type Download = BoxFuture<'static, (Dated, Result<Result<Bytes, Damage>, BucketError>)>;

/// Reads segments one after the other, and downloads the next ones meanwhile.
pub struct Segments {
    source: Source,
    queue: VecDeque<Dated>,
    /// The folders whose segments are not in the queue, each with the time of its oldest one.
    folders: BTreeSet<(Millis, String)>,
    selection: Selection,
    downloads: FuturesOrdered<Download>,
    ahead_bytes: u64,
    taken: usize,
    expected: usize,
    has_ended: bool,
}

/// The segments that a reader wants.
#[derive(Clone, Default)]
pub struct Selection {
    /// The time of the first one.
    pub from: Millis,
    /// The time at which it expects to stop. This only decides [`Segments::progress`].
    pub until: Millis,
    /// Those that it has read before.
    pub except: BTreeSet<Dated>,
}

impl Selection {
    fn has(&self, segment: &Dated) -> bool {
        segment.time >= self.from && !self.except.contains(segment)
    }
}

impl Segments {
    /// Reads these segments in this order.
    pub fn of(source: &Source, segments: impl IntoIterator<Item = Dated>) -> Self {
        let queue = VecDeque::from_iter(segments);
        Self {
            source: source.clone(),
            expected: queue.len(),
            queue,
            folders: BTreeSet::new(),
            selection: Selection::default(),
            downloads: FuturesOrdered::new(),
            ahead_bytes: 0,
            taken: 0,
            has_ended: false,
        }
    }

    /// Lists the selected segments, to read them in order of time. A wrong clock can have put one into any later folder.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn list(source: &Source, selection: Selection) -> Result<Self, BucketError> {
        let folders = folders_from(source, selection.from).await?.into_iter();
        let lists = folders.map(|it| async move { Ok((source.segments_in(&it).await?, it)) });
        let mut lists = stream::iter(lists).buffered(FOLDERS_AT_ONCE);
        let mut all = Self {
            selection,
            ..Self::of(source, [])
        };
        while let Some((mut listed, folder)) = lists.try_next().await? {
            listed.retain(|it| all.selection.has(it));
            all.expected += listed
                .iter()
                .filter(|it| it.time <= all.selection.until)
                .count();
            if all.queue.len() < NAMES_MAX {
                all.queue.extend(listed);
            } else {
                all.folders
                    .extend(listed.iter().map(|it| it.time).min().zip(Some(folder)));
            }
        }
        all.queue.make_contiguous().sort();
        Ok(all)
    }

    /// Returns how many segments were read, and how many are expected. After an outage of the bucket, later ones are needed, too.
    #[must_use]
    pub fn progress(&self) -> (usize, usize) {
        if self.taken <= self.expected {
            (self.taken, self.expected)
        } else {
            (
                self.taken,
                self.taken + self.downloads.len() + self.queue.len(),
            )
        }
    }

    /// Returns whether [`Segments::read`] has got to the end.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Returns the next segment or its damage; `None` at the end.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn read(&mut self) -> Result<Option<(Dated, Result<Segment, Damage>)>, BucketError> {
        // Few at first, because many readers stop after some segments.
        while self.downloads.len() < AHEAD_COUNT.min(1 + self.taken / 2)
            && self.ahead_bytes < AHEAD_BYTES
        {
            let Some(dated) = self.next_name().await? else {
                break;
            };
            self.ahead_bytes += dated.bytes;
            let source = self.source.clone();
            self.downloads.push_back(
                async move {
                    let object = source.download(&dated.name).await;
                    (dated, object)
                }
                .boxed(),
            );
        }
        let Some((mut dated, object)) = self.downloads.next().await else {
            self.has_ended = true;
            return Ok(None);
        };
        self.ahead_bytes -= dated.bytes;
        self.taken += 1;
        let object = object?;
        dated.bytes = object.as_ref().map_or(dated.bytes, |it| it.len() as u64);
        let segment = object.and_then(|it| self.source.decode(&dated.name, &it));
        Ok(Some((dated, segment)))
    }

    async fn next_name(&mut self) -> Result<Option<Dated>, BucketError> {
        while let Some((oldest, folder)) = self.folders.first().cloned()
            && self.queue.front().is_none_or(|next| next.time >= oldest)
        {
            let listed = self.source.segments_in(&folder).await?.into_iter();
            self.queue
                .extend(listed.filter(|it| self.selection.has(it)));
            self.queue.make_contiguous().sort();
            self.folders.pop_first();
        }
        Ok(self.queue.pop_front())
    }
}

/// Returns the folders of the hours or minutes from that of `from` on.
async fn folders_from(source: &Source, from: Millis) -> Result<Vec<String>, BucketError> {
    let (first_minute, mut folders) = (names::minute(from), Vec::new());
    let is_needed = |folder: &String| *folder >= first_minute || first_minute.starts_with(folder);
    for day in source.folders_in(names::LOG).await? {
        if is_needed(&day) {
            folders.extend(source.folders_in(&day).await?.into_iter().filter(is_needed));
        }
    }
    if let Some(first_hour) = folders.first().filter(|it| first_minute.starts_with(*it)) {
        let mut minutes = source.folders_in(first_hour).await?;
        minutes.retain(is_needed);
        if minutes.len() <= MINUTES_MAX {
            folders.splice(..1, minutes);
        }
    }
    Ok(folders)
}

#[cfg(test)]
mod tests {
    use super::super::testing::{Store, at_once, seconds};
    use super::*;

    #[test]
    fn segments_come_in_order_of_time_while_few_names_are_in_memory() {
        let (store, count) = (Store::new(1), 2 * NAMES_MAX as u64);
        for at in 0..count {
            store.put_at(at, &names::segment(seconds(at), 1, at), Bytes::new());
        }
        // Of a node whose clock was a year ahead.
        store.put_at(
            100,
            &names::segment(seconds(365 * 86_400), 2, 1),
            Bytes::new(),
        );
        let selection = Selection {
            from: seconds(90),
            ..Selection::default()
        };
        let mut segments = at_once(Segments::list(&store.source, selection));
        let mut times = Vec::new();
        while let Some((dated, _)) = at_once(segments.read()) {
            assert!(segments.queue.len() < NAMES_MAX + 3_600);
            times.push(dated.time);
        }
        assert_eq!(
            times,
            Vec::from_iter((90..=100).chain(100..count).map(seconds))
        );
    }

    #[test]
    fn many_small_segments_are_read_ahead_and_few_large_ones() {
        for (bytes, expected) in [(200, AHEAD_COUNT), (AHEAD_BYTES / 2, 2)] {
            let dated = Dated {
                time: Millis(0),
                name: String::new(),
                bytes,
            };
            let mut segments = Segments::of(&Store::new(1).source, vec![dated; 400]);
            let most = std::iter::from_fn(|| {
                at_once(segments.read()).map(|_| segments.downloads.len() + 1)
            })
            .max();
            assert_eq!(most, Some(expected));
        }
    }
}
