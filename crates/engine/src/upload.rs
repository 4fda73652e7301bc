//! How far a partition's log is in the bucket of the continuous backup. The leader notes that in the log itself, so that every
//! replica knows which entries it has to keep, and the next leader where to go on. Times are milliseconds since 1970.

use crate::tables::PartitionState;

/// The progress of the upload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UploadMark {
    /// Stands for the cluster and the URL. A mark with another one counts as none.
    pub destination: u64,
    /// Index from which on the bucket has the log without a gap.
    pub since: u64,
    /// Index of the last uploaded entry.
    pub index: u64,
    /// Name of the object with that entry; empty if it is before `since`.
    pub object: String,
    /// The partition's safe time; zero if there is none yet.
    pub safe_ms: u64,
    /// The last safe time before `since`; zero if there was no gap.
    pub gap_from_ms: u64,
    /// Whether the log goes on from the split that has made the partition, so that it needs no base.
    pub follows_split: bool,
    /// The newest base since `since`.
    pub base: Option<BaseMark>,
    /// Size of the entries that were uploaded after it.
    pub log_bytes: u64,
}

/// A complete base in the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BaseMark {
    /// Index of the last entry that its rows include.
    pub index: u64,
    /// Its time.
    pub time_ms: u64,
    /// Size of its rows.
    pub bytes: u64,
}

impl UploadMark {
    /// Returns the mark of a partition that is split off, whose log begins after index 0.
    pub(crate) fn of_child(&self) -> Self {
        Self {
            destination: self.destination,
            since: 1,
            safe_ms: self.safe_ms,
            follows_split: self.is_restorable(),
            ..Self::default()
        }
    }

    /// Returns whether the uploaded log begins at a state that the bucket has.
    #[must_use]
    pub fn is_restorable(&self) -> bool {
        self.follows_split || self.base.is_some()
    }
}

/// Takes a mark, unless it is older than the present one.
pub(crate) fn note(state: &mut PartitionState, mark: UploadMark) {
    let is_newer = |it: &UploadMark| it.destination == mark.destination && it.index > mark.index;
    if !state.upload.as_ref().is_some_and(is_newer) {
        state.upload = Some(mark);
    }
}
