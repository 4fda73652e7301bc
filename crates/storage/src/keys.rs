//! Keys of the rows of a partition replica.
//!
//! A key is a kind byte followed by fields, which are encoded so that keys sort like their values: numbers are
//! big-endian, texts are escaped and terminated (see [`text`]). `I` stands for an instance key: the hub as 4 bytes,
//! then the instance id as a text.
//!
//! | kind | byte | after it | value | written |
//! |---|---|---|---|---|
//! | [`Kind::Partition`] | `a` | – | `PartitionRow`: applied position, membership, outbox numbers | replaced by every checkpoint |
//! | [`Kind::Entity`] | `e` | I | `Entity` | replaced when it changed; removed when it is empty |
//! | [`Kind::Finished`] | `f` | hub, status, completed, id | empty | with its instance, while that has ended |
//! | [`Kind::History`] | `h` | I, execution id, number u32 | `HistoryRun`: consecutive history events | once, and by rewinds; removed with its history or its recorded rewind |
//! | [`Kind::Instance`] | `i` | I | `Instance` | replaced when it changed; removed by a purge |
//! | [`Kind::Active`] | `l` | I | empty | while the instance or entity is active, so that a new leader reads only active ones |
//! | [`Kind::Class`] | `n` | – or a class | `WaitingIndex` or `WaitingClass` | with the rows of the [index of waiting work](waiting) |
//! | [`Kind::Outbox`] | `o` | target u16, number u64 | `Message` | once; removed when acknowledged |
//! | [`Kind::List`] | `q` | I, list u8, number u64 | `ListRow`: an entry of a long list | once; removed with the entry |
//! | [`Kind::Waiting`] | `r` | class, group, since, id, number u64 | empty | with its record or list row |
//! | [`Kind::Created`] | `s` | hub, status, created, id | empty | with its instance |
//! | [`Kind::Alarm`] | `t` | kind u8, time, I, number u64 | empty | with its record or list row |
//! | [`Kind::Search`] | `x` | – or hub, term, created, id | the build's progress, or empty | once for the [name and each tag](search); removed with its instance |
//!
//! The byte of a kind is never reused.

pub mod history;
pub mod index;
pub mod instance;
pub mod list;
pub mod outbox;
pub mod search;
pub mod text;
pub mod waiting;

use std::ops::Range;

use longhaul_engine::InstanceKey;

use crate::records::Corrupt;

/// The kind of a row, which is the first byte of its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Kind {
    /// The single row of the partition itself.
    Partition = b'a',
    /// An entity.
    Entity = b'e',
    /// An entry of the index of ended instances by status and completion time.
    Finished = b'f',
    /// A sealed run of an instance's history: consecutive events that only a rewind changes.
    History = b'h',
    /// An instance.
    Instance = b'i',
    /// Marks an active instance or entity, which is one that the leader has work for.
    Active = b'l',
    /// The state of the index of waiting work, or one of its classes.
    Class = b'n',
    /// A message to another partition.
    Outbox = b'o',
    /// An entry of a list that is too long for its record.
    List = b'q',
    /// A row of a class: a work item that is ready, or an instance that is open or marked.
    Waiting = b'r',
    /// An entry of the index of instances by status and creation time.
    Created = b's',
    /// An alarm.
    Alarm = b't',
    /// The state of the search index, or an entry for an instance's name or tag.
    Search = b'x',
}

impl Kind {
    /// Every kind, in key order.
    pub const ALL: [Self; 13] = [
        Self::Partition,
        Self::Entity,
        Self::Finished,
        Self::History,
        Self::Instance,
        Self::Active,
        Self::Class,
        Self::Outbox,
        Self::List,
        Self::Waiting,
        Self::Created,
        Self::Alarm,
        Self::Search,
    ];

    /// The kinds of the index of waiting work.
    pub const OF_WAITING_WORK: [Self; 3] = [Self::Class, Self::Waiting, Self::Alarm];

    /// Returns the range of all keys of this kind.
    #[must_use]
    pub fn range(self) -> Range<Vec<u8>> {
        vec![self as u8]..vec![self as u8 + 1]
    }

    /// Returns the prefix of all keys of this kind.
    #[must_use]
    pub fn prefix(self) -> [u8; 1] {
        [self as u8]
    }

    /// Returns the kind of a row; `None` if its key has no known kind byte.
    #[must_use]
    pub fn of(key: &[u8]) -> Option<Self> {
        let first = *key.first()?;
        Self::ALL.into_iter().find(|kind| *kind as u8 == first)
    }
}

/// The key of the partition's own row.
pub const PARTITION: &[u8] = &[Kind::Partition as u8];

/// Returns the instance or entity to which a row belongs; `None` for the rows of the partition itself, of its outbox and of
/// classes, and for the state of the search index. The rows about a task hub's blobs have an owner with an empty id.
///
/// # Errors
/// [`Corrupt`] if the key is malformed.
pub fn owner(key: &[u8]) -> Result<Option<InstanceKey>, Corrupt> {
    Ok(Some(
        match Kind::of(key).ok_or(Corrupt::MalformedKey("row"))? {
            Kind::Partition | Kind::Outbox | Kind::Class => return Ok(None),
            Kind::Search if key == search::STATE => return Ok(None),
            Kind::Search => search::decode(key)?.0,
            Kind::Waiting => {
                let (class, position) = waiting::decode_row(key)?;
                position.item(class.hub).0
            }
            Kind::Alarm => waiting::decode_alarm(key)?.key,
            kind @ (Kind::Instance | Kind::Entity | Kind::Active) => instance::decode(kind, key)?,
            kind @ (Kind::Created | Kind::Finished) => {
                let entry = index::decode(kind, key)?;
                InstanceKey::new(entry.hub, entry.id)
            }
            Kind::History => history::RunKey::decode(key)?.instance,
            Kind::List => list::decode(key)?.0,
        },
    ))
}

/// Returns the first key after all keys with this prefix; `None` if there is no such key.
#[must_use]
pub fn end_of(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_have_distinct_bytes_in_order() {
        assert!(Kind::ALL.is_sorted());
        for kind in Kind::ALL {
            assert_eq!(Kind::of(&kind.prefix()), Some(kind));
        }
        assert_eq!(Kind::of(b""), None);
        assert_eq!(Kind::of(b"z"), None);
    }

    #[test]
    fn a_prefix_ends_where_the_next_one_begins() {
        assert_eq!(end_of(b"a"), Some(b"b".to_vec()));
        assert_eq!(end_of(b"a\xFF\xFF"), Some(b"b".to_vec()));
        assert_eq!(end_of(b"\xFF"), None);
        assert_eq!(end_of(b""), None);
    }
}
