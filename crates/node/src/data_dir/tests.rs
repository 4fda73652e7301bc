//! Tests of data directories across restarts, and of those that must be rejected.

use std::fs;

use tempfile::TempDir;

use super::*;

const FRESH: Fresh = Fresh {
    directory: [0xD1; 16],
    now: SystemTime::UNIX_EPOCH,
    rejoin: false,
};
const OTHER: Fresh = Fresh {
    directory: [0xFF; 16],
    now: SystemTime::UNIX_EPOCH,
    rejoin: false,
};
const MEMBERSHIP: Membership = Membership {
    cluster_id: [0xC1; 16],
    node: NodeId(3),
};

fn open(dir: &TempDir) -> Result<DataDir, OpenError> {
    DataDir::open(dir.path(), FRESH)
}

/// Checks that opening fails, with a message that contains every part.
fn check_rejected(dir: &TempDir, parts: &[&str]) {
    let error = open(dir).expect_err("must be rejected").to_string();
    for part in parts {
        assert!(error.contains(part), "{part:?} in {error:?}");
    }
}

fn new_dir() -> TempDir {
    tempfile::tempdir().expect("a directory")
}

#[test]
fn identity_is_made_once_and_kept() {
    let dir = new_dir();
    let mut first = open(&dir).expect("new");
    assert_eq!(first.identity().directory, FRESH.directory);
    assert_eq!(first.identity().created, "1970-01-01T00:00:00Z");
    assert!(!first.identity().has_log);
    assert_eq!(first.identity().membership, None);
    first.note_log().expect("written");
    first.become_member(MEMBERSHIP).expect("new");
    let identity = first.identity().clone();
    drop(first);

    let second = DataDir::open(dir.path(), OTHER).expect("ours");
    let later = Identity {
        incarnation: identity.incarnation + 1,
        ..identity
    };
    assert_eq!(second.identity(), &later);
    assert!(later.has_log);
    assert_eq!(later.membership, Some(MEMBERSHIP));
}

#[test]
fn every_start_has_a_number_of_its_own() {
    let dir = new_dir();
    for start in 1..4 {
        assert_eq!(open(&dir).expect("ours").identity().incarnation, start);
    }
}

#[test]
fn a_node_never_becomes_another_one() {
    let dir = new_dir();
    let mut data = open(&dir).expect("new");
    data.become_member(MEMBERSHIP).expect("new");
    data.become_member(MEMBERSHIP).expect("the same");
    let other = Membership {
        node: NodeId(4),
        ..MEMBERSHIP
    };
    let error = data.become_member(other).expect_err("taken").to_string();
    for part in ["node 3", "c1c1", "--data"] {
        assert!(error.contains(part), "{part:?} in {error:?}");
    }
    assert_eq!(data.identity().membership, Some(MEMBERSHIP));
}

#[test]
fn missing_directories_are_created_for_their_owner_alone() {
    use std::os::unix::fs::PermissionsExt;
    let dir = new_dir();
    let path = dir.path().join("a/b");
    let data = DataDir::open(&path, FRESH).expect("created");
    assert!(data.path().ends_with("a/b"));
    let mode = fs::metadata(&path).expect("there").permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
}

#[test]
fn a_second_process_is_rejected_with_the_name_of_the_first() {
    let dir = new_dir();
    let first = open(&dir).expect("new");
    check_rejected(&dir, &[&std::process::id().to_string(), "--data"]);
    drop(first);
    open(&dir).expect("free again");
}

#[test]
fn a_raised_format_survives_later_changes_and_never_falls() {
    let dir = TempDir::new().expect("a directory");
    let mut data = open(&dir).expect("opened");
    assert_eq!(data.identity().format, 5, "a new directory");
    data.raise_format(6).expect("written");
    data.raise_format(5).expect("written");
    data.note_log().expect("written");
    drop(data);
    assert_eq!(open(&dir).expect("reopened").identity().format, 6);
}

#[test]
fn other_formats_are_rejected() {
    let dir = new_dir();
    let new_format = r#"{"format": 7, "cluster_id": 5, "node": {"id": 1}}"#;
    fs::write(dir.path().join("identity.json"), new_format).expect("written");
    check_rejected(&dir, &["format 7", "formats 2 to 6", "identity.json"]);
}

#[test]
fn damaged_identities_are_rejected() {
    let dir = new_dir();
    let mut data = open(&dir).expect("new");
    data.become_member(MEMBERSHIP).expect("new");
    drop(data);
    let path = dir.path().join("identity.json");
    let good = fs::read_to_string(&path).expect("there");
    for bad in [
        String::new(),
        good[..good.len() / 2].to_owned(),
        good.replace("c1c1", "c1"),
        good.replace("\"node_id\": 3", "\"node_id\": null"),
        good.replace("\"node_id\": 3", "\"node_id\": -1"),
        good.replace("d1d1", "+1d1"),
        good.replace("\"has_log\"", "\"has_a_log\""),
    ] {
        assert_ne!(bad, good);
        fs::write(&path, bad).expect("written");
        check_rejected(&dir, &["damaged", "identity.json"]);
    }
    fs::write(&path, good).expect("written");
    open(&dir).expect("whole again");
}

#[test]
fn data_without_identity_is_rejected() {
    for found in ["wal", "state"] {
        let dir = new_dir();
        fs::create_dir(dir.path().join(found)).expect("created");
        check_rejected(&dir, &[found, "identity.json"]);
    }
    let volume = new_dir();
    fs::create_dir(volume.path().join("lost+found")).expect("created");
    open(&volume).expect("files of others are allowed");
}

#[test]
fn ephemeral_directories_vanish() {
    let data = DataDir::ephemeral(FRESH).expect("created");
    let path = data.path().to_owned();
    assert_eq!(data.sync(), Sync::Never);
    assert!(path.join("identity.json").exists());
    drop(data);
    assert!(!path.exists());
}

#[test]
fn the_data_of_a_removed_node_is_not_used_again() {
    let dir = new_dir();
    let day = std::time::Duration::from_secs(24 * 60 * 60);
    let mut data = open(&dir).expect("new");
    data.become_member(MEMBERSHIP).expect("new");
    fs::write(data.catalog_file().path, "old").expect("written");
    data.removal_mark().create_empty().expect("written");
    drop(data);
    check_rejected(&dir, &["was removed from its cluster", "node.rejoin"]);

    let begin = |fresh: Fresh| DataDir::open(dir.path(), fresh).expect("begins anew");
    let again = Fresh {
        rejoin: true,
        ..OTHER
    };
    let data = begin(again);
    assert_eq!(data.identity().membership, None);
    assert_eq!(data.identity().directory, OTHER.directory);
    let old = dir.path().join("gone-0/catalog");
    assert_eq!(fs::read_to_string(&old).expect("kept"), "old");
    drop(data);
    for (age, is_kept) in [(day, true), (day * 2, false)] {
        let now = OTHER.now + age;
        drop(begin(Fresh { now, ..OTHER }));
        assert_eq!(old.exists(), is_kept, "{age:?}");
    }
}

/// Begins a restore, and fills its draft.
fn drafted(dir: &TempDir) -> Restoring {
    let restoring = Restoring::begin(dir.path()).expect("no data");
    let mut draft = DataDir::open(&restoring.draft(), OTHER).expect("new");
    draft.become_member(MEMBERSHIP).expect("new");
    fs::create_dir_all(draft.state_dir().join("rows")).expect("created");
    restoring
}

#[test]
fn an_interrupted_restore_is_rejected_by_a_server_and_repeated_by_a_restore() {
    for has_moved_a_part in [false, true] {
        let dir = new_dir();
        let restoring = drafted(&dir);
        if has_moved_a_part {
            fs::rename(restoring.draft().join("state"), dir.path().join("state")).expect("moved");
        }
        check_rejected(&dir, &["in use"]);
        drop(restoring);
        check_rejected(&dir, &["interrupted", "longhaul restore"]);

        drafted(&dir).finish().expect("moved");
        assert!(matches!(
            Restoring::begin(dir.path()),
            Err(OpenError::NotEmpty { .. })
        ));
        let data = open(&dir).expect("restored");
        assert_eq!(data.identity().membership, Some(MEMBERSHIP));
        assert!(data.is_newly_restored() && data.state_dir().join("rows").exists());
    }
}

#[test]
fn a_restore_does_not_replace_data_that_has_lost_its_identity() {
    let dir = new_dir();
    fs::create_dir(dir.path().join("wal")).expect("created");
    assert!(matches!(
        Restoring::begin(dir.path()),
        Err(OpenError::NotEmpty { .. })
    ));
}
