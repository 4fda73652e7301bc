//! An orchestration costs about as much in a large cluster as in a small one.

use longhaul_sim::cluster::{Costs, costs};

use crate::common::chosen_seed;

/// Work items of an orchestration: six turns and five activities.
const ITEMS: f64 = 11.0;

/// Checks the costs with a worker on one node, on half of them and on all.
fn check(nodes: u16) {
    for costs in costs(nodes, None, 24, chosen_seed().unwrap_or(0)) {
        println!("{nodes} nodes: {costs:.1?}");
        let Costs {
            with_worker,
            forward_frames,
            raft_frames,
            empty_claims,
            missed_items,
            entries,
            syncs,
            wake_ups,
            frames_at_rest,
        } = costs;
        let forward_max = if with_worker == nodes { 10.0 } else { 75.0 };
        for (name, count, max) in [
            ("forward frames", forward_frames, forward_max),
            ("Raft frames", raft_frames, 60.0),
            ("empty claims", empty_claims, ITEMS / 2.0),
            ("missed items", missed_items, 0.0),
            ("entries", entries, 11.0),
            ("syncs", syncs, 30.0),
            ("wake-ups", wake_ups, 750.0),
            ("frames at rest", frames_at_rest, 100.0),
        ] {
            assert!(
                count <= max,
                "{name} of {nodes} nodes, {with_worker} with a worker: {count:.1}"
            );
        }
        assert!(
            entries >= 7.0 && syncs >= entries && raft_frames >= entries,
            "{costs:?}"
        );
    }
}

#[test]
fn three_nodes() {
    check(3);
}

#[test]
fn sixteen_nodes() {
    check(16);
}

#[test]
fn sixty_four_nodes() {
    check(64);
}

/// With given slots, the counts hardly depend on the seed, so the bounds are narrow.
#[test]
fn sixteen_nodes_with_given_slots() {
    for (slots, empty_claims_max, frames_max) in [(1, 10.5, 66.0), (4, 1.5, 35.0)] {
        let [costs, ..] = costs(16, Some(slots), 96, chosen_seed().unwrap_or(0));
        println!("{slots} slots: {costs:.1?}");
        assert!(
            costs.empty_claims <= empty_claims_max && costs.forward_frames <= frames_max,
            "{slots} slots: {costs:.1?}"
        );
    }
}
