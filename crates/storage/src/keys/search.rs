//! Keys of the search index, which has an entry for the name and for each tag of an instance. Entries have no value.
//!
//! ```text
//!   x │ hub │ field │ head of the value │ hash of the value │ created_at │ id
//!           └───────────────────── term ────────────────────┴─── position ──┘
//! ```
//!
//! The field is zero for the name, or the hash of a tag's key. A term has a fixed size, so long tags do not make long keys.
//! Different values can therefore share a term, and a search must check the records that it finds.

use longhaul_engine::InstanceKey;
use longhaul_types::{HubId, InstanceId, Timestamp};
use xxhash_rust::xxh3::xxh3_64;

use super::index::{self, SortableTime};
use super::{Kind, instance, text};
use crate::records::Corrupt;

/// The key of the row that records how much of the index has been built.
pub const STATE: &[u8] = &[Kind::Search as u8];

/// Length of the prefix that all entries of a hub and term share.
pub const LANE_LEN: usize = instance::HUB_LEN + TERM_LEN;

const HASH_LEN: usize = 4;
/// Number of leading bytes of a value that a term keeps for prefix searches. Shorter values are padded with zeros.
const HEAD_LEN: usize = 16;
const TERM_LEN: usize = HASH_LEN + HEAD_LEN + HASH_LEN;

/// An indexed property of an instance.
#[derive(Clone, Copy, Debug)]
pub enum Field<'a> {
    /// The orchestration name.
    Name,
    /// The tag with this key.
    Tag(&'a str),
}

/// An encoded field and value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Term([u8; TERM_LEN]);

impl Term {
    /// Returns the term for a value of a field.
    #[must_use]
    pub fn new(field: Field<'_>, value: &str) -> Self {
        let mut bytes = [0; TERM_LEN];
        if let Field::Tag(key) = field {
            bytes[..HASH_LEN].copy_from_slice(&hash(key));
        }
        let head = &value.as_bytes()[..value.len().min(HEAD_LEN)];
        bytes[HASH_LEN..HASH_LEN + head.len()].copy_from_slice(head);
        bytes[HASH_LEN + HEAD_LEN..].copy_from_slice(&hash(value));
        Self(bytes)
    }
}

fn hash(text: &str) -> [u8; HASH_LEN] {
    (xxh3_64(text.as_bytes()) as u32).to_be_bytes()
}

/// Returns the prefix of all entries of a hub and term.
#[must_use]
pub fn lane(hub: HubId, term: Term) -> Vec<u8> {
    [&instance::hub(Kind::Search, hub)[..], &term.0[..]].concat()
}

/// Returns a key prefix that covers all values of a field that start with `prefix`.
#[must_use]
pub fn lanes_with_prefix(hub: HubId, field: Field<'_>, prefix: &str) -> Vec<u8> {
    let mut key = lane(hub, Term::new(field, prefix));
    key.truncate(instance::HUB_LEN + HASH_LEN + prefix.len().min(HEAD_LEN));
    key
}

/// Returns a lower bound for the entries of a lane that were created at or after `at`.
#[must_use]
pub fn encode_time(lane: &[u8], at: Timestamp) -> Vec<u8> {
    [lane, &SortableTime::from(at).0[..]].concat()
}

/// Returns the key of an entry.
#[must_use]
pub fn encode(owner: &InstanceKey, term: Term, created_at: Timestamp) -> Vec<u8> {
    let mut key = Vec::with_capacity(LANE_LEN + index::TIME_LEN + owner.id.as_str().len() + 2);
    key.extend_from_slice(&instance::hub(Kind::Search, owner.hub));
    key.extend_from_slice(&term.0);
    index::put_position(created_at.into(), &owner.id, &mut key);
    key
}

/// Decodes the key of an entry into the arguments of [`encode`].
///
/// # Errors
/// [`Corrupt::MalformedKey`] if it is not the key of an entry.
pub fn decode(key: &[u8]) -> Result<(InstanceKey, Term, Timestamp), Corrupt> {
    let malformed = || Corrupt::MalformedKey("search index");
    let rest = key
        .strip_prefix(&Kind::Search.prefix())
        .ok_or_else(malformed)?;
    let (hub, rest) = rest.split_first_chunk().ok_or_else(malformed)?;
    let (term, rest) = rest.split_first_chunk().ok_or_else(malformed)?;
    let (at, mut rest) = rest.split_first_chunk().ok_or_else(malformed)?;
    let id = text::take(&mut rest, "search index")?;
    if !rest.is_empty() {
        return Err(malformed());
    }
    let owner = InstanceKey::new(HubId(u32::from_be_bytes(*hub)), InstanceId::trusted(id));
    Ok((owner, Term(*term), SortableTime(*at).into()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::records::strategies::{any_instance_key, any_timestamp};

    proptest! {
        #[test]
        fn keys_round_trip_and_are_covered_by_every_prefix_of_their_value(
            owner in any_instance_key(),
            at in any_timestamp(),
            chars in prop::collection::vec(prop::sample::select(vec!['\0', 'a', 'ÿ']), 0..24),
        ) {
            let field = Field::Tag("team");
            let term = Term::new(field, &String::from_iter(&chars));
            let key = encode(&owner, term, at);
            for len in 0..=chars.len() {
                let prefix = String::from_iter(&chars[..len]);
                prop_assert!(key.starts_with(&lanes_with_prefix(owner.hub, field, &prefix)));
            }
            prop_assert!(key.starts_with(&encode_time(&lane(owner.hub, term), at)));
            prop_assert!(decode(&key[..key.len() - 1]).is_err());
            prop_assert_eq!(decode(&key), Ok((owner, term, at)));
        }
    }

    #[test]
    fn the_layout_never_changes() {
        let owner = InstanceKey::new(HubId(0x0102_0304), InstanceId::trusted("i"));
        let key = encode(&owner, Term::new(Field::Tag(""), "a"), Timestamp::EPOCH);
        let parts: [&[u8]; 6] = [
            b"x\x01\x02\x03\x04",
            b"\x38\xD3\x94\xC2",
            b"a\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0",
            b"\x1E\x96\x4E\x1F",
            b"\x80\0\0\0\0\0\0\0\0\0\0\0",
            b"i\0\x01",
        ];
        assert_eq!(key, parts.concat());
        assert_eq!(
            lanes_with_prefix(owner.hub, Field::Name, "a"),
            b"x\x01\x02\x03\x04\0\0\0\0a"
        );
    }
}
