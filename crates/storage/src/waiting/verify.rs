//! Compares the index of waiting work with the entries that the rows give now.

use std::collections::BTreeMap;

use bytes::Bytes;
use longhaul_engine::tables::TableFault;
use longhaul_types::Timestamp;
use longhaul_waiting::{ClassId, Entry};

use super::update::{LISTS, Update, visit_list};
use super::{damaged, read_state, reader};
use crate::fault::fault;
use crate::keys::{self, Kind};
use crate::rows::RowsView;
use crate::tables::Record;

/// Checks that each row of the index is an entry of a record, that a complete index lacks none, and that its counts are right. Reads
/// all records.
pub(crate) fn verify(view: &dyn RowsView) -> Result<(), TableFault> {
    let broken = |reason: String| Err(fault("index of waiting work", reason));
    let Some(state) = read_state(view.get(keys::waiting::STATE)?)? else {
        return Ok(());
    };
    let (mut update, mut found) = (Update::new(view, Timestamp::MIN, None), 0);
    let mut check = |entry: Entry<'_>| {
        match update.find(&entry)? {
            Some(_) => found += 1,
            None if state.unbuilt_from.is_some() => {}
            None => return broken(format!("it lacks {entry:?}")),
        }
        Ok(())
    };
    for kind in [Kind::Entity, Kind::Instance] {
        reader::visit_all(view, &kind.prefix(), |key, value| {
            let key = keys::instance::decode(kind, key).map_err(damaged)?;
            let record = Record::decode(&key, Bytes::copy_from_slice(value))?;
            let owner = record.as_owner();
            owner
                .entries(&key, None)
                .into_iter()
                .try_for_each(&mut check)?;
            LISTS.into_iter().try_for_each(|list| {
                visit_list(view, &key, list, &mut |number, row| {
                    owner
                        .spilled_entry(&key, number, &row)
                        .map_or(Ok(()), &mut check)
                })
            })
        })?;
    }
    let mut rows: BTreeMap<ClassId, u64> = BTreeMap::new();
    let all = reader::visit_all(view, &Kind::Waiting.prefix(), |key, _| {
        let (class, _) = keys::waiting::decode_row(key).map_err(damaged)?;
        *rows.entry(class).or_default() += 1;
        Ok(())
    })?;
    let alarms = reader::visit_all(view, &Kind::Alarm.prefix(), |_, _| Ok(()))?;
    let counted = reader::classes(view, ClassId::FIRST, usize::MAX)?.into_iter();
    let counted = BTreeMap::from_iter(counted.map(|(class, rows)| (class.id(), rows)));
    if (&counted, state.alarms) != (&rows, alarms) {
        return broken(format!(
            "it has counted {counted:?} and {} alarms, but has {rows:?} and {alarms} alarms",
            state.alarms
        ));
    }
    if all + alarms != found {
        return broken(format!(
            "only {found} of its {} rows belong to a record",
            all + alarms
        ));
    }
    Ok(())
}
