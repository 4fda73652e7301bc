//! Golden transcripts: scripts for one partition or several, with the changes that their commands cause.
//!
//! The files in this folder show the current rules. Each also runs at the levels of earlier releases, whose logs must keep their
//! results. Where the output of a release differs from that of the next, the folder of that release has a copy, with its own
//! script. A transcript that begins with `# Since 0.5.` does not run at levels before that release.
//!
//! `UPDATE_GOLDEN=1` rewrites the changes, and adds and removes copies. Review them before you commit them: a new rule adds a copy
//! of the old file for the previous release. If it changes a transcript without adding one, it lacks a check of the level.

mod actions;
mod batches;
mod commands;
mod difference;
mod line;
mod render;
mod rows;
mod script;
mod stage;

use std::fs;
use std::path::PathBuf;

use longhaul_types::FeatureLevel;
use script::{Part, parse};

macro_rules! transcripts {
    ($($name:ident)*) => {
        $(
            #[test]
            fn $name() {
                check(stringify!($name));
            }
        )*

        const NAMES: &[&str] = &[$(stringify!($name)),*];
    };
}

transcripts! {
    activity
    child_failures
    child_in_another_partition
    child_in_the_same_partition
    continue_as_new_when_suspended
    entities_signal_entities
    entity_batches_partly_done
    entity_calls
    events_processed
    events_sent_on_to_the_next_generation
    fan_out_fan_in
    force_terminate
    once_and_again
    outstanding_work
    owner_lane
    purge_entity
    refused_actions
    request_retries
    rewind_after_retries
    rewind_as_earlier_builds_do
    rewind_consumes_what_the_worker_counts
    rewind_inside_a_critical_section
    rewind_inside_and_ended_meanwhile
    rewind_inside_what_is_asked_for_again
    rewind_of_a_child_id_of_another_execution
    rewind_of_a_scheduled_instance
    rewind_of_the_orchestrators_own_failure
    rewind_of_what_can_never_be
    rewind_with_activities_still_running
    rewind_with_timers
    rewind_with_unanswered_requests
    scheduled_start
    signal_repeated
    stale_answers
    stale_batches
    suspended_while_pending
    terminate_beside_continue_as_new
    terminate_by_another_orchestration
    terminate_reaches_only_own_children
    terminate_running
    timer_race
    timers_due_already
    trap_02_custom_status
    trap_05_falsy_states
    trap_07_terminate_pending
    trap_08_terminate_while_suspended
    trap_09_recursive_terminate
    trap_10_suspend_and_resume_without_effect
    trap_11_suspend_and_resume
    trap_13_ended_instances_are_replaced
    trap_15_live_instance_is_replaced
    trap_18_restart
    trap_21_purge
    trap_24_twelve_events
    trap_28_timers_and_the_orchestrators_clock
    trap_30_timers_with_one_due_time
    trap_33_events_of_a_critical_section
    trap_35_events_between_orchestrations
    trap_36_undeliverable_events
    trap_37_activity_retried_under_its_action_id
    trap_38_child_retried_under_its_id
    trap_39_child_id_is_taken
    trap_40_ids_of_children
    trap_42_results_of_an_older_generation
    trap_43_events_survive_continue_as_new
    trap_44_actions_beside_continue_as_new
    trap_45_versions
    trap_47_tags
    trap_69_only_what_failed_is_rewound
    trap_70_rewind_of_a_tree
    trap_70_rewind_of_an_activitys_failure
    trap_70_rewinding_twice
    trap_72_rewind_with_children_that_live_on
    trap_74_operations_queued_before_a_lock
    trap_75_lock_waits_for_a_batch_that_is_out
    trap_76_locks_in_the_order_of_requests
    trap_77_grant_to_an_owner_that_is_gone
    trap_77_lock_requests_go_with_their_owner
    trap_77_locks_go_with_their_owner
    trap_77_release_overtakes_its_request
    trap_77_request_dropped_on_its_way
    trap_78_unlocks_and_entities_twice
    trap_79_failure_of_a_worker_keeps_the_state
    trap_80_answers_are_for_one_execution
    trap_82_case_of_entity_names
    trap_84_scheduled_signals
    trap_86_entity_starts_orchestrations
    trap_87_signals_in_order_and_entities_that_come_back
    trap_96_trace_contexts
}

/// The releases whose rules each transcript runs under, the newest first. Release 0.1 has the level of 0.2.
const RELEASES: [(&str, FeatureLevel); 5] = [
    ("0.6", FeatureLevel::V0_6),
    ("0.5", FeatureLevel::V0_5),
    ("0.4", FeatureLevel::V0_4),
    ("0.3", FeatureLevel::V0_3),
    ("0.2", FeatureLevel::V0_2),
];

#[test]
fn the_newest_release_has_the_current_level() {
    assert_eq!(RELEASES[0].1, FeatureLevel::CURRENT);
}

#[test]
fn every_transcript_is_run() {
    for (release, _) in RELEASES {
        // A level without copies has no folder.
        for file in fs::read_dir(directory(release)).into_iter().flatten() {
            let name = file.expect("readable").file_name();
            if let Some(name) = name.to_string_lossy().strip_suffix(".txt") {
                assert!(
                    NAMES.contains(&name),
                    "{name}.txt of {release} is not listed"
                );
            }
        }
    }
}

fn directory(release: &str) -> PathBuf {
    let current = PathBuf::from("tests/suite/transcripts");
    match release == RELEASES[0].0 {
        true => current,
        false => current.join(release),
    }
}

fn check(name: &str) {
    let updates = std::env::var_os("UPDATE_GOLDEN").is_some();
    let mut newer: Option<String> = None;
    for (release, level) in RELEASES {
        let path = directory(release).join(format!("{name}.txt"));
        let own = fs::read_to_string(&path).ok();
        let text = own.as_ref().or(newer.as_ref());
        let text = text.expect("the transcript exists");
        let parts = parse(text);
        let mut stage = stage::Stage::new(level);
        let actual = script::render(&parts, |command| stage.run(command));
        let needs_file = newer.as_ref() != Some(&actual);
        if !updates {
            assert!(
                actual == *text,
                "{name}.txt at the level of {release}: {}",
                first_difference(&parts, &parse(&actual))
            );
            assert!(
                needs_file || own.is_none(),
                "{release}/{name}.txt is the same as at the next level"
            );
        } else if needs_file {
            fs::create_dir_all(directory(release)).expect("writable");
            fs::write(&path, &actual).expect("writable");
        } else if own.is_some() {
            fs::remove_file(&path).expect("writable");
        }
        if actual.starts_with(&format!("# Since {release}.")) {
            return;
        }
        newer = Some(actual);
    }
}

fn first_difference(expected: &[Part], actual: &[Part]) -> String {
    let differing = expected
        .iter()
        .zip(actual)
        .find(|(one, other)| one != other);
    match differing {
        Some((
            Part::Block { commands, expected },
            Part::Block {
                expected: actual, ..
            },
        )) => {
            let commands = commands.join("\n");
            format!("after\n{commands}\nexpected\n{expected}\ngot\n{actual}")
        }
        _ => "differs in its layout".to_owned(),
    }
}
