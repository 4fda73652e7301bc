//! Keys of the index of waiting work. Only the rows of kind `n` have values.
//!
//! ```text
//!   n                                                        the state of the index
//!   n │ hub │ hash │ grouping                                a class, and the number of its rows
//!   r │ hub │ hash │ grouping │ group │ since │ id │ number  a row of that class
//!   t │ kind │ time │ hub │ id │ number                      an alarm
//! ```

use longhaul_types::{HubId, InstanceId, Timestamp};
use longhaul_waiting::{Alarm, AlarmKind, ClassId, Position};

use super::index::SortableTime;
use super::{Kind, instance, text};
use crate::records::Corrupt;

/// The key of the row with the state of the index.
pub const STATE: &[u8] = &[Kind::Class as u8];

/// Length of a kind byte and a class id.
pub const CLASS_LEN: usize = 1 + 4 + 8 + 8;

/// Returns the key of a class for [`Kind::Class`], and the prefix of its rows for [`Kind::Waiting`].
#[must_use]
pub fn class(kind: Kind, id: ClassId) -> Vec<u8> {
    let mut out = Vec::with_capacity(96);
    out.push(kind as u8);
    out.extend(id.hub.0.to_be_bytes());
    out.extend(id.hash.to_be_bytes());
    out.extend(id.grouping.to_be_bytes());
    out
}

/// Returns the prefix of the classes that differ from this one at most in their grouping.
#[must_use]
pub fn groupings(id: ClassId) -> Vec<u8> {
    let mut key = class(Kind::Class, id);
    key.truncate(CLASS_LEN - 8);
    key
}

/// Decodes the class with which a key of [`Kind::Class`] or [`Kind::Waiting`] begins. Also returns the rest of the key.
///
/// # Errors
/// [`Corrupt::MalformedKey`] if it is not such a key.
pub fn decode_class(kind: Kind, key: &[u8]) -> Result<(ClassId, &[u8]), Corrupt> {
    let mut rest = key.strip_prefix(&kind.prefix()).ok_or(MALFORMED)?;
    let id = ClassId {
        hub: HubId(u32::from_be_bytes(take(&mut rest)?)),
        hash: u64::from_be_bytes(take(&mut rest)?),
        grouping: u64::from_be_bytes(take(&mut rest)?),
    };
    Ok((id, rest))
}

/// Returns the key of a row of a class.
#[must_use]
pub fn row(id: ClassId, position: &Position) -> Vec<u8> {
    let mut out = class(Kind::Waiting, id);
    text::put(&position.group, &mut out);
    super::index::put_position(position.since.into(), &position.id, &mut out);
    out.extend(position.number.to_be_bytes());
    out
}

/// Decodes the key of a row of a class.
///
/// # Errors
/// [`Corrupt::MalformedKey`] if it is not such a key.
pub fn decode_row(key: &[u8]) -> Result<(ClassId, Position), Corrupt> {
    let (id, mut rest) = decode_class(Kind::Waiting, key)?;
    let position = Position {
        group: text::take(&mut rest, NAME)?.into(),
        since: take_time(&mut rest)?,
        id: InstanceId::trusted(text::take(&mut rest, NAME)?),
        number: last_number(rest)?,
    };
    Ok((id, position))
}

/// Returns the prefix of all alarms of a kind.
#[must_use]
pub fn alarms(kind: AlarmKind) -> [u8; 2] {
    [Kind::Alarm as u8, kind as u8]
}

/// Returns the key of an alarm.
#[must_use]
pub fn alarm(alarm: &Alarm) -> Vec<u8> {
    let mut out = Vec::with_capacity(72);
    out.extend(alarms(alarm.kind));
    out.extend(SortableTime::from(alarm.at).0);
    instance::put(&alarm.key, &mut out);
    out.extend(alarm.number.to_be_bytes());
    out
}

/// Decodes the key of an alarm.
///
/// # Errors
/// [`Corrupt::MalformedKey`] if it is not such a key.
pub fn decode_alarm(mut key: &[u8]) -> Result<Alarm, Corrupt> {
    let prefix = take(&mut key)?;
    let mut kinds = AlarmKind::ALL.into_iter();
    Ok(Alarm {
        kind: kinds.find(|it| alarms(*it) == prefix).ok_or(MALFORMED)?,
        at: take_time(&mut key)?,
        key: instance::take(&mut key)?,
        number: last_number(key)?,
    })
}

const NAME: &str = "waiting work";
const MALFORMED: Corrupt = Corrupt::MalformedKey(NAME);

fn take<const N: usize>(key: &mut &[u8]) -> Result<[u8; N], Corrupt> {
    let (first, rest) = key.split_first_chunk().ok_or(MALFORMED)?;
    *key = rest;
    Ok(*first)
}

fn take_time(key: &mut &[u8]) -> Result<Timestamp, Corrupt> {
    take(key).map(|bytes| SortableTime(bytes).into())
}

fn last_number(rest: &[u8]) -> Result<u64, Corrupt> {
    rest.try_into()
        .map(u64::from_be_bytes)
        .map_err(|_| MALFORMED)
}

#[cfg(test)]
mod tests {
    use longhaul_engine::InstanceKey;
    use proptest::prelude::*;

    use super::*;

    fn any_time() -> impl Strategy<Value = Timestamp> {
        let seconds = prop::sample::select(vec![i64::MIN, -1, 0, 256, i64::MAX]);
        (seconds, 0..2_u32).prop_map(|(seconds, nanos)| Timestamp { seconds, nanos })
    }

    fn any_row() -> impl Strategy<Value = (ClassId, Position)> {
        let fields = (
            0..2_u32,
            0..2_u64,
            "[\\x00a]{0,2}",
            any_time(),
            "[\\x00a]{0,2}",
            255..257_u64,
        );
        fields.prop_map(|(hub, grouping, group, since, id, number)| {
            let class = ClassId {
                hub: HubId(hub),
                hash: 7,
                grouping,
            };
            let (group, id) = (group.into(), InstanceId::trusted(id));
            (
                class,
                Position {
                    group,
                    since,
                    id,
                    number,
                },
            )
        })
    }

    proptest! {
        #[test]
        fn rows_round_trip_and_sort_like_their_positions(one in any_row(), two in any_row()) {
            let keys = [&one, &two].map(|(id, position)| row(*id, position));
            prop_assert_eq!(keys[0].cmp(&keys[1]), one.cmp(&two));
            prop_assert_eq!(decode_row(&keys[0]), Ok(one));
            prop_assert!(decode_row(&keys[0][..keys[0].len() - 1]).is_err());
        }

        #[test]
        fn alarms_round_trip_and_sort_like_their_values(one in any_row(), two in any_row()) {
            let [one, two] = [one, two].map(|(class, it)| Alarm {
                at: it.since,
                key: InstanceKey::new(class.hub, it.id),
                kind: AlarmKind::Release,
                number: it.number,
            });
            prop_assert_eq!(alarm(&one).cmp(&alarm(&two)), one.cmp(&two));
            prop_assert_eq!(decode_alarm(&alarm(&one)), Ok(one));
        }
    }
}
