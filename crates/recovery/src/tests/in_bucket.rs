//! Tests that the check, a restore and a standby agree on a backup with lost and changed objects.
//!
//! The backup has one partition. Its entry `n` is uploaded at minute `n`, so a restore to that minute has to end at that index.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use bytes::Bytes;
use futures::FutureExt;
use longhaul_backup::in_bucket::{
    Base, Description, FORMAT, Millis, Segment, Slice, Source, encoding, names,
};
use longhaul_backup::rows;
use longhaul_bucket::{Bucket, MemoryObjects};
use longhaul_engine::Command;
use longhaul_engine::command::Batch;
use longhaul_engine::tables::PartitionState;
use longhaul_storage::records::{PartitionRow, Position, encode_batch, put_partition_row};
use longhaul_storage::{MemStore, keys};
use longhaul_types::{NodeId, PartitionCount, PartitionId, PartitionMap, Timestamp};
use prost::Message;

use crate::{Check, Checked, Cut, Diverged, Follow, Replay, ReplayError, read_back};

const LAST: u64 = 10;

fn minute(number: u64) -> Millis {
    Millis(number * 60_000)
}

fn at_once<T>(future: impl Future<Output = T>) -> T {
    future.now_or_never().expect("nothing waits")
}

fn segment_name(number: u64) -> String {
    names::segment(minute(number), 1, number)
}

fn base(index: u64) -> Base {
    let time = minute(index).0;
    Base {
        index,
        began: time,
        time,
        parts: 1,
        since: 2,
        ..Base::default()
    }
}

fn rows_name(index: u64) -> String {
    names::part(&names::base(&base(index)), 1)
}

fn catalog_name() -> String {
    names::catalog(1, minute(1))
}

fn slice(number: u64) -> Slice {
    Slice {
        first: number,
        entries: vec![Bytes::new()],
        previous: if number > 2 {
            segment_name(number - 1)
        } else {
            String::new()
        },
        through: minute(number).0,
        has_base: true,
        ..Slice::default()
    }
}

struct Backup(Source);

impl Backup {
    /// Returns one with these bases, and the log up to `last`.
    fn new(bases: &[u64], last: u64) -> Self {
        let objects = MemoryObjects::new(|| UNIX_EPOCH + Duration::from_secs(3_600));
        let description = Description {
            format: FORMAT,
            release: String::new(),
            rows_format: 1,
            partitions: 1,
            replicas: 1,
            interval_ms: 60_000,
        };
        let backup = Self(Source::new(
            "id",
            Bucket::over(Arc::new(objects)),
            description,
        ));
        backup.put(&catalog_name(), &[]);
        bases.iter().for_each(|it| backup.put_base(&base(*it)));
        (2..=last).for_each(|it| backup.put_slice(&segment_name(it), slice(it)));
        backup
    }

    fn put(&self, name: &str, content: &[u8]) {
        at_once(self.0.bucket.put(name, encoding::pack(content))).unwrap();
    }

    fn put_base(&self, base: &Base) {
        let row = PartitionRow {
            applied: Some(Position {
                term: 1,
                index: base.index,
            }),
            membership: None,
            state: PartitionState::new(PartitionId(0), PartitionCount::new(1).unwrap()),
            indexes_version: keys::index::VERSION,
            instance_counts: None,
        };
        let (mut value, mut part) = (Vec::new(), Vec::new());
        put_partition_row(&row, &mut value);
        rows::put(keys::PARTITION, &value, &mut part);
        self.put(&rows_name(base.index), &part);
        self.put(&names::manifest(&names::base(base)), &base.encode_to_vec());
    }

    fn put_slice(&self, name: &str, slice: Slice) {
        let segment = Segment {
            slices: vec![slice],
            catalog: catalog_name(),
            checked: Some(0),
        };
        self.put(name, &segment.encode_to_vec());
    }

    fn lose(&self, name: &str) {
        at_once(self.0.bucket.delete(name)).unwrap();
    }

    fn change(&self, name: &str) {
        at_once(self.0.bucket.put(name, "changed".into())).unwrap();
    }

    fn replay(&self) -> Replay {
        Replay::new(
            self.0.clone(),
            Cut::open(Arc::new(MemStore::new())).unwrap(),
            Millis::MAX,
            drop,
        )
    }

    /// Returns the restored index, or else the time that the error advises.
    fn restore(&self, at: u64) -> Result<u64, Option<Millis>> {
        let mut replay = self.replay();
        match at_once(replay.restore(Some(minute(at)))) {
            Ok(_) => Ok(index_of(&replay)),
            Err(ReplayError::Unreachable { newest, .. }) => Err(newest),
            Err(error) => panic!("{error}"),
        }
    }

    fn check(&self) -> Check {
        at_once(Check::begin(self.0.clone(), minute(LAST))).unwrap()
    }

    /// Reads it back twice, because the second time uses other bases in place of damaged ones.
    fn read_back(&self, check: &mut Check) -> Checked {
        for _ in 0..2 {
            at_once(read_back(&self.0, &check.timeline().clone(), |flaw| {
                check.add(flaw)
            }))
            .unwrap();
            conclude(check);
        }
        conclude(check)
    }
}

fn index_of(replay: &Replay) -> u64 {
    replay.cut.states().next().map_or(0, |it| it.1)
}

fn conclude(check: &mut Check) -> Checked {
    at_once(check.read_bases()).unwrap();
    at_once(check.record_flaws(drop)).unwrap();
    at_once(check.conclude()).unwrap()
}

#[test]
fn all_readers_find_the_same_newest_time() {
    let (log, rows) = (segment_name, rows_name);
    for (bases, damaged, newest, needs_base) in [
        (&[1][..], vec![], Some(LAST), false),
        (&[1], vec![log(6)], Some(5), true),
        (&[1], vec![log(5), log(6)], Some(4), true),
        (&[1], vec![log(4), log(8)], Some(3), true),
        (&[1], vec![rows(1)], None, true),
        (&[1, 7], vec![log(6)], Some(LAST), false),
        // A restore first tries the base that is a minute old.
        (&[1, LAST], vec![log(6)], Some(LAST), false),
        (&[1, 7], vec![rows(7)], Some(LAST), true),
        (&[1, 7], vec![rows(1)], Some(LAST), false),
        (&[1, 7], vec![rows(7), log(6)], Some(5), true),
    ] {
        for damage in [Backup::lose, Backup::change] {
            let (backup, case) = (Backup::new(bases, LAST), format!("{bases:?} {damaged:?}"));
            let mut check = backup.check();
            damaged.iter().for_each(|name| damage(&backup, name));
            let restored = newest.filter(|it| *it == LAST).ok_or(newest.map(minute));
            assert_eq!(backup.restore(LAST), restored, "{case}");
            let followed = at_once(Follow::default().step(&mut backup.replay(), minute(LAST)));
            assert_eq!(followed.ok(), restored.ok().map(minute), "{case}");

            let checked = backup.read_back(&mut check);
            assert_eq!(checked.safe, newest.map(minute), "{case}");
            assert_eq!(conclude(&mut backup.check()).safe, checked.safe, "{case}");
            assert_eq!(
                [checked.lacking_bases == [0], checked.damage.is_some()],
                [needs_base; 2],
                "{case}"
            );
            assert_eq!(
                newest.map(|it| backup.restore(it)),
                newest.map(Ok),
                "{case}"
            );
        }
    }
}

#[test]
fn an_upload_that_never_arrives_stops_the_safe_time_until_a_new_base() {
    let backup = Backup::new(&[1], 3);
    let (mut check, mut standby, mut follow) = (backup.check(), backup.replay(), Follow::default());
    for (number, safe) in [(4, 4), (5, 4), (6, 4), (7, 7), (8, 8)] {
        if number != 5 {
            backup.put_slice(&segment_name(number), slice(number));
        }
        if number == 7 {
            backup.put_base(&base(7));
        }
        let damage = at_once(check.read_named(&[segment_name(number)], minute(number))).unwrap();
        assert_eq!(damage.is_some(), number == 5);
        assert_eq!(
            at_once(follow.step(&mut standby, minute(number))).is_err(),
            number == 6
        );
        assert_eq!(index_of(&standby), safe);
        // A check that begins now knows as much.
        assert_eq!(
            [&mut backup.check(), &mut check].map(|it| conclude(it).safe),
            [Some(minute(safe)); 2]
        );
    }
    let windows = at_once(backup.0.timeline()).unwrap().windows(minute(8));
    assert_eq!(
        Vec::from_iter(windows.iter().map(|it| [it.from, it.to])),
        [[1, 4], [7, 8]].map(|it| it.map(minute))
    );
}

#[test]
fn the_copy_of_another_leader_stands_in_for_a_lost_segment() {
    let backup = Backup::new(&[1], 6);
    backup.lose(&segment_name(5));
    let copy = Slice {
        entries: vec![Bytes::new(); 2],
        through: minute(6).0,
        ..slice(5)
    };
    backup.put_slice(&names::segment(minute(6), 2, 1), copy);
    assert_eq!(backup.restore(6), Ok(6));
}

#[test]
fn a_time_before_a_new_beginning_of_the_upload_stays_restorable() {
    let backup = Backup::new(&[1], 4);
    backup.put_base(&Base {
        since: 8,
        ..base(7)
    });
    backup.put_slice(
        &segment_name(8),
        Slice {
            previous: String::new(),
            ..slice(8)
        },
    );
    assert_eq!(
        [3, 4, 6, 8].map(|at| backup.restore(at)),
        [Ok(3), Ok(4), Err(Some(minute(4))), Ok(8)]
    );
    conclude(&mut backup.check());
    assert_eq!(
        at_once(backup.0.timeline())
            .unwrap()
            .newest_until(minute(6)),
        Some(minute(4))
    );
}

#[test]
fn no_time_is_safe_without_its_catalog() {
    let backup = Backup::new(&[1], LAST);
    backup.lose(&catalog_name());
    let mut check = backup.check();
    let checked = conclude(&mut check);
    assert_eq!((checked.safe, checked.lacks_catalog), (None, true));
    backup.put(&catalog_name(), &[]);
    assert_eq!(
        conclude(&mut check),
        Checked {
            safe: Some(minute(LAST)),
            ..Checked::default()
        }
    );
}

#[test]
fn a_second_history_ends_the_safe_time() {
    let backup = Backup::new(&[1], 3);
    let mut check = backup.check();
    backup.put_slice(&segment_name(4), slice(4));
    backup.put_slice(
        &segment_name(5),
        Slice {
            first: 4,
            entries: vec!["other".into()],
            ..slice(5)
        },
    );
    at_once(check.read_named(&[4, 5].map(segment_name), minute(5))).unwrap();
    assert_eq!(
        check.diverged,
        Some(Diverged {
            partition: 0,
            index: 4
        })
    );
    assert_eq!(conclude(&mut check).safe, Some(minute(4)));
    assert_eq!(backup.restore(5), Err(Some(minute(4))));
}

#[test]
fn a_standby_goes_on_after_a_clock_was_ahead() {
    let backup = Backup::new(&[1], 3);
    backup.put_slice(
        &segment_name(14),
        Slice {
            through: minute(14).0,
            ..slice(4)
        },
    );
    let (mut standby, mut follow) = (backup.replay(), Follow::default());
    assert_eq!(
        at_once(follow.step(&mut standby, minute(4))).unwrap(),
        minute(14)
    );
    backup.put_slice(
        &segment_name(5),
        Slice {
            previous: segment_name(14),
            ..slice(5)
        },
    );
    assert_eq!(
        at_once(follow.step(&mut standby, minute(5))).unwrap(),
        minute(5)
    );
    assert_eq!(index_of(&standby), 5);
}

#[test]
fn a_standby_keeps_its_rows_if_the_base_after_a_gap_is_damaged() {
    let backup = Backup::new(&[1], 3);
    let (mut standby, mut follow) = (backup.replay(), Follow::default());
    at_once(follow.step(&mut standby, minute(3))).unwrap();
    for number in [4, 6, 7] {
        backup.put_slice(&segment_name(number), slice(number));
    }
    backup.put_base(&base(7));
    backup.change(&rows_name(7));
    at_once(follow.step(&mut standby, minute(7))).unwrap_err();
    assert_eq!(
        (index_of(&standby), follow.reached_so_far(&standby)),
        (4, Some(minute(4)))
    );
}

#[test]
fn a_base_that_is_recorded_as_damaged_is_used_if_it_is_back_and_the_only_one() {
    let backup = Backup::new(&[1], LAST);
    backup.change(&rows_name(1));
    assert_eq!(backup.read_back(&mut backup.check()).safe, None);
    backup.put_base(&base(1));
    assert_eq!(backup.restore(LAST), Ok(LAST));
}

#[test]
fn damage_just_before_the_bases_is_not_reported() {
    let backup = Backup::new(&[7], LAST);
    backup.change(&segment_name(6));
    let mut replay = backup.replay();
    at_once(replay.restore(None)).unwrap();
    assert_eq!(replay.passed, []);
}

#[test]
fn a_safe_time_needs_no_log_of_a_child_whose_split_is_dated_too_early() {
    let backup = Backup::new(&[1], 3);
    let idle = Slice {
        entries: Vec::new(),
        through: minute(5).0,
        ..slice(4)
    };
    backup.put_slice(&segment_name(5), idle);
    // The clock of the next leader is behind.
    let whole = PartitionMap::from(PartitionCount::new(1).unwrap());
    let batch = Batch {
        now: Timestamp::EPOCH.into(),
        proposer: 0,
        number: 0,
        commands: vec![Command::Split {
            map: whole.split(PartitionId(0)).unwrap(),
            voters: vec![NodeId(1)],
        }],
    };
    let split = Slice {
        entries: vec![encode_batch(&batch)],
        children: vec![1],
        ..slice(4)
    };
    backup.put_slice(&segment_name(4), split);
    assert_eq!(backup.restore(5), Ok(4));
}
