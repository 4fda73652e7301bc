//! Tests of `BackendService` in the real binary, with a dispatcher that calls it as Durable Functions and the Durable
//! Task Framework do.
//!
//! Every scenario runs twice: on a single node without faults, and in a cluster whose leader is killed in the middle.
//! Both runs must have the same result. The number of attempts is checked only in the run without faults.

mod completions;
mod drain;
mod entities;
mod events;
mod gate;
mod generations;
mod load;
mod orchestrations;
mod raw;
mod sessions;
mod stage;
mod two_services;

use stage::Stage;

/// Generates a test without faults for each scenario, and one test that runs all scenarios with faults.
macro_rules! scenarios {
    ($($module:ident::$name:ident,)*) => {
        mod on_a_calm_node {
            $(
                #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
                async fn $name() {
                    let mut stage = super::Stage::calm().await;
                    stage.play(stringify!($name), super::$module::$name).await;
                }
            )*
        }

        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn with_a_leader_killed_in_each() {
            let mut stage = Stage::troubled().await;
            $(
                if is_chosen(stringify!($name)) {
                    println!("{}", stringify!($name));
                    stage.play(stringify!($name), $module::$name).await;
                }
            )*
        }
    };
}

/// Returns whether a scenario runs with faults. `LONGHAUL_SCENARIOS` can select scenarios by parts of their names,
/// separated by commas; without it, all run.
fn is_chosen(name: &str) -> bool {
    let chosen = std::env::var("LONGHAUL_SCENARIOS");
    chosen.map_or(true, |parts| {
        parts.split(',').any(|part| name.contains(part))
    })
}

scenarios! {
    orchestrations::activities_follow_each_other,
    orchestrations::a_parent_receives_the_result_of_its_child_once,
    orchestrations::a_failed_one_is_rewound,
    orchestrations::every_shape_comes_to_its_end,
    orchestrations::a_long_history_is_read_apart,
    generations::a_new_execution_replaces_the_old_one,
    generations::results_for_earlier_executions_are_dropped,
    events::they_keep_their_order,
    events::suspended_terminated_and_missing_instances,
    entities::signals_are_applied_once_and_in_order,
    entities::work_of_a_lost_worker_is_done_by_another,
    sessions::an_instance_stays_in_memory,
    sessions::messages_find_a_session_after_a_fault,
    sessions::a_released_instance_goes_to_another_host,
    completions::a_repeated_completion_changes_nothing,
    completions::one_in_parts_is_applied_as_a_whole,
    completions::a_newer_session_supersedes_the_older_one,
    drain::a_long_activity_runs_once,
    load::work_is_counted_until_it_is_taken,
    two_services::take_turns_with_one_instance,
}
