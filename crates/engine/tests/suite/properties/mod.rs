//! Random commands for two partitions, with a worker that decides at random and a network that loses and repeats
//! messages.
//!
//! ```text
//! worker.rs         random but valid responses to turns and batches
//! world.rs          runs the steps; entities.rs those that concern entities
//! healing.rs        lets everything finish, and checks what is left
//! checks.rs         invariants after every command; entity_checks.rs those of entities
//! sections.rs       invariants of critical sections
//! hints.rs          the work that a leader knows from effects, compared with the state
//! ```

mod checks;
mod entities;
mod entity_checks;
mod healing;
mod hints;
mod sections;
mod worker;
mod world;

use std::collections::BTreeSet;

use longhaul_engine::batch::take_batch;
use longhaul_engine::lists::InlineLimit;
use longhaul_engine::{FeatureLevel, apply, outstanding};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::steps::{IDS, Step, mixes};
use crate::support::Cluster;
use world::{ENTITIES, World};

/// Returns a configuration that runs half of `PROPTEST_CASES` for each property.
fn config() -> ProptestConfig {
    let all = ProptestConfig::default().cases;
    ProptestConfig {
        failure_persistence: None,
        cases: (all / 2).max(1),
        ..ProptestConfig::default()
    }
}

/// Runs the steps and heals the network. All checks of `checks.rs`, `entity_checks.rs`, `sections.rs` and `hints.rs`
/// run after every command.
fn live_and_heal(level: FeatureLevel, steps: &[Step]) {
    let mut world = World::new();
    world.cluster.set_level(level);
    for step in steps {
        world.take(step);
    }
    world.heal();
    world.check_quiescence();
}

fn any_level() -> impl Strategy<Value = FeatureLevel> {
    prop_oneof![
        1 => Just(FeatureLevel::V0_2),
        1 => Just(FeatureLevel::V0_3),
        1 => Just(FeatureLevel::V0_4),
        1 => Just(FeatureLevel::V0_5),
        4 => Just(FeatureLevel::CURRENT),
    ]
}

fn anything() -> BoxedStrategy<Step> {
    mixes::beyond_the_model(mixes::anything())
}

fn lock_owners() -> BoxedStrategy<Step> {
    mixes::beyond_the_model(mixes::lock_owners())
}

fn rewinds() -> BoxedStrategy<Step> {
    mixes::beyond_the_model(mixes::rewinds())
}

#[test]
fn both_partitions_have_instances_and_entities() {
    let cluster = Cluster::new(2);
    for ids in [&IDS[..], &ENTITIES[..]] {
        let homes = BTreeSet::from_iter(ids.iter().map(|id| cluster.home(&Cluster::key(id))));
        assert_eq!(homes.len(), 2, "{ids:?}");
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn invariants_hold_and_healing_leaves_nothing_undone(
        level in any_level(),
        steps in vec(anything(), 1..120)
    ) {
        live_and_heal(level, &steps);
    }

    #[test]
    fn critical_sections_exclude_each_other_and_all_are_granted(
        level in any_level(),
        steps in vec(lock_owners(), 1..120)
    ) {
        live_and_heal(level, &steps);
    }

    #[test]
    fn rewound_instances_continue_from_before_their_failure(
        level in any_level(),
        steps in vec(rewinds(), 1..120)
    ) {
        live_and_heal(level, &steps);
    }

    #[test]
    fn the_same_log_gives_the_same_state_replies_and_effects(
        level in any_level(),
        steps in vec(anything(), 1..80)
    ) {
        let mut world = World::new();
        world.cluster.set_level(level);
        for step in &steps {
            world.take(step);
        }
        let mut replica = Cluster::new(2);
        replica.set_level(level);
        for (partition, log) in world.cluster.log.iter().enumerate() {
            let outcomes = &world.outcomes[partition];
            prop_assert_eq!(log.len(), outcomes.len());
            for (batch, expected) in log.iter().zip(outcomes) {
                for command in &batch.commands {
                    let tables = &mut replica.partitions[partition];
                    let outcome = apply(tables, batch.now, command.clone()).expect("memory does not fail");
                    prop_assert_eq!(&outcome, expected);
                }
            }
        }
        prop_assert_eq!(&replica.partitions, &world.cluster.partitions);
    }

    #[test]
    fn lists_that_spill_give_the_same_replies_effects_and_work(
        steps in prop_oneof![vec(anything(), 1..120), vec(lock_owners(), 1..120), vec(rewinds(), 1..120)],
        entries in 1_usize..3,
    ) {
        let mut world = World::new();
        for step in &steps {
            world.take(step);
        }
        world.heal();
        let (mut spilling, mut whole) = (Cluster::new(2), Cluster::new(2));
        for (partition, log) in world.cluster.log.iter().enumerate() {
            let (spilling, whole) = (&mut spilling.partitions[partition], &mut whole.partitions[partition]);
            spilling.inline_limit = InlineLimit { entries, ..InlineLimit::DEFAULT };
            for batch in log {
                for command in &batch.commands {
                    prop_assert_eq!(apply(spilling, batch.now, command.clone()).expect("readable"), apply(whole, batch.now, command.clone()).expect("readable"));
                }
                let now = batch.now.at;
                prop_assert_eq!(outstanding(spilling, None, 1_000, now).expect("readable").effects, outstanding(whole, None, 1_000, now).expect("readable").effects);
                for key in Vec::from_iter(whole.entities.keys().cloned()) {
                    let events = |tables| take_batch(tables, &key).expect("readable").map(|batch| batch.events);
                    prop_assert_eq!(events(spilling), events(whole));
                }
                prop_assert_eq!(&spilling.history, &whole.history);
                prop_assert_eq!(&spilling.outbox, &whole.outbox);
                for (owner, ..) in spilling.lists.keys() {
                    prop_assert!(spilling.instances.contains_key(owner) || spilling.entities.contains_key(owner), "a row outlives {owner:?}");
                }
            }
            for (key, instance) in &whole.instances {
                prop_assert_eq!(&spilling.instances[key].history, &instance.history);
                prop_assert_eq!(spilling.instances[key].inbox.counts(), instance.inbox.counts());
            }
        }
    }

    #[test]
    fn pages_of_outstanding_work_of_any_size_say_the_same(
        steps in vec(anything(), 1..60),
        limit in 1usize..5,
        level in any_level(),
    ) {
        let mut world = World::new();
        world.cluster.set_level(level);
        for step in &steps {
            world.take(step);
        }
        let now = world.cluster.now;
        for tables in &mut world.cluster.partitions {
            let all = outstanding(tables, None, 1_000, now).expect("readable");
            prop_assert_eq!(&all.next, &None);
            let (mut pages, mut after) = (Vec::new(), None);
            loop {
                let page = outstanding(tables, after.as_ref(), limit, now).expect("readable");
                pages.extend(page.effects);
                match page.next {
                    Some(next) => after = Some(next),
                    None => break,
                }
            }
            prop_assert_eq!(pages, all.effects);
        }
    }
}
