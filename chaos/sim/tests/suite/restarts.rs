//! Planned restarts repeat no activity of a live worker.

use longhaul_sim::cluster::repeats_in_restarts;

use crate::common::chosen_seed;

#[test]
fn workers_keep_their_activities() {
    for seed in chosen_seed().map_or(0..2, |it| it..it + 1) {
        for nodes in [1, 3] {
            assert_eq!(
                repeats_in_restarts(nodes, false, seed),
                0,
                "{nodes} nodes, seed {seed}"
            );
        }
    }
}

#[test]
fn new_processes_inherit_no_activities() {
    for nodes in [1, 3] {
        assert!(repeats_in_restarts(nodes, true, 0) > 0, "{nodes} nodes");
    }
}
