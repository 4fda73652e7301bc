//! Checks that the rules of old releases stay in `legacy.rs`, where only `apply` can reach them.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the source files that contain any of the texts, relative to `src`. Files of unit tests are left out.
fn files_with(texts: &[&str]) -> Vec<String> {
    let (mut pending, mut found) = (vec![PathBuf::from("src")], Vec::new());
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            let entries = fs::read_dir(&path).expect("readable");
            pending.extend(entries.map(|it| it.expect("readable").path()));
        } else if !path.ends_with("tests.rs") {
            let source = fs::read_to_string(&path).expect("readable");
            if texts.iter().any(|it| source.contains(it)) {
                let relative = path.strip_prefix(Path::new("src")).expect("found there");
                found.push(relative.display().to_string());
            }
        }
    }
    found.sort();
    found
}

#[test]
fn only_apply_reaches_the_old_rules() {
    // Commands get the rules from their context, which only `apply` creates.
    assert_eq!(
        files_with(&["Legacy", "legacy::", "legacy as"]),
        ["commands/context.rs", "legacy.rs", "lists.rs"]
    );
    assert_eq!(files_with(&["Context::new("]), ["apply.rs"]);

    // Lists consult them when they spill, which only commands make them do.
    let changing = files_with(&[
        "map::spill",
        "spill_awaited",
        "queue::edit_indexed",
        "queue::prepend",
        "queue::push_back",
        "queue::rebalance",
        "queue::remove_where",
    ]);
    for file in changing {
        assert!(
            file.starts_with("commands/") || file.starts_with("lists"),
            "{file} changes a list outside of a command"
        );
    }
}

#[test]
fn old_levels_appear_only_in_the_old_rules_and_the_empty_state() {
    assert_eq!(files_with(&["V0_2"]), ["tables.rs"]);
    assert_eq!(files_with(&["V0_3", "V0_4", "V0_5"]), ["legacy.rs"]);
    assert_eq!(files_with(&["of_protocol", ".protocol()"]), [""; 0]);
}
