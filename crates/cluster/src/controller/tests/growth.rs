//! Tests of splits, and of balancing by load and disk space.

use super::*;

const GIB: u64 = 1 << 30;

/// Returns a settled cluster of this release, whose controller splits partitions above 32 GiB and balances after five minutes.
fn cluster(nodes: usize) -> World {
    let mut world = World::new();
    grow(&mut world, nodes);
    world.config = Config {
        auto_split: true,
        split_bytes: 32 * GIB,
        balance_after: Duration::from_secs(300),
        ..Config::default()
    };
    world
}

fn grow(world: &mut World, nodes: usize) {
    (0..nodes).for_each(|_| world.join());
    run(world, 1_000);
}

fn run(world: &mut World, passes: usize) {
    (0..passes).for_each(|_| world.look());
}

/// Gives partition 1 a size of its own, and all others the same.
fn fill(world: &mut World, others: u64, own: u64) {
    for (id, group) in &mut world.groups {
        group.bytes = if *id == PartitionId(1) { own } else { others };
    }
}

fn led(world: &World, load: fn(&Group) -> u64) -> BTreeMap<NodeId, u64> {
    let mut led = BTreeMap::from_iter(world.up.keys().map(|node| (*node, 0)));
    world
        .groups
        .values()
        .for_each(|group| *led.entry(group.leader).or_default() += load(group));
    led
}

#[test]
fn twelve_nodes_get_64_equal_partitions_and_share_them() {
    let mut world = cluster(3);
    run(&mut world, 100);
    assert_eq!(world.catalog.map.count(), PARTITIONS);
    grow(&mut world, 9);
    let map = &world.catalog.map;
    assert_eq!(
        Vec::from_iter(map.all().filter_map(|id| map.range(id)).map(|it| it.bits())),
        [6; 64]
    );
    assert!(
        world
            .up
            .keys()
            .all(|node| world.catalog.held_by(*node).count() == 16)
    );
    assert!(led(&world, |_| 1).values().all(|led| (5..=6).contains(led)));
}

#[test]
fn nothing_is_split_while_that_is_off_or_a_node_is_down() {
    let changes: [fn(&mut World); 2] =
        [|it| it.config.auto_split = false, |it| it.set_up(0, false)];
    for change in changes {
        let mut world = cluster(3);
        change(&mut world);
        grow(&mut world, 3);
        assert_eq!(world.catalog.plans.len(), usize::from(PARTITIONS));
    }
}

#[test]
fn a_large_partition_is_split_once_its_nodes_have_room() {
    let mut world = cluster(3);
    fill(&mut world, 30 * GIB, 100 * GIB);
    let disk = Some(DiskSpace {
        bytes: 500 * GIB,
        free_bytes: 150 * GIB,
    });
    world.reports.insert(
        NodeId(2),
        Report {
            disk,
            ..Report::default()
        },
    );
    run(&mut world, 10);
    assert_eq!(
        obstacle(&world.catalog, &world.observed(), PartitionId(1)),
        Some(Obstacle::NoRoom(NodeId(2)))
    );
    world.reports.clear();
    run(&mut world, 100);
    assert_eq!(world.catalog.map.count(), PARTITIONS + 3);
}

#[test]
fn a_partition_is_not_split_for_one_large_entity_but_the_others_are() {
    let mut world = cluster(3);
    fill(&mut world, GIB, 200 * GIB);
    run(&mut world, 100);
    assert_eq!(world.catalog.map.parents(), []);

    fill(&mut world, 40 * GIB, 240 * GIB);
    run(&mut world, 100);
    let parents = world.catalog.map.parents();
    assert_eq!(parents.len(), usize::from(PARTITIONS) - 1);
    assert!(!parents.contains(&PartitionId(1)));
}

#[test]
fn a_split_is_repeatable_and_keeps_both_halves_from_moving() {
    let mut world = cluster(3);
    let (catalog, parent) = (&mut world.catalog, PartitionId(0));
    let (split, other) = (
        catalog.next_split(parent),
        catalog.next_split(PartitionId(1)),
    );
    let rejected = |reply| matches!(reply, Reply::Rejected(_));
    assert!(rejected(catalog.apply(Command::EndSplit(split))));
    assert!(
        !rejected(catalog.apply(Command::BeginSplit(split)))
            && !rejected(catalog.apply(Command::BeginSplit(split)))
    );
    assert!(rejected(catalog.apply(Command::BeginSplit(other))));
    for partition in [parent, split.child] {
        catalog.plans[usize::from(partition.0)]
            .wanted
            .push(NodeId(9));
        assert!(rejected(catalog.apply(Command::Move {
            partition,
            change: Move {
                add: Some(NodeId(9)),
                remove: None
            }
        })));
    }
    for command in [
        Command::EndSplit(split),
        Command::EndSplit(split),
        Command::BeginSplit(split),
    ] {
        assert_eq!(catalog.apply(command), Reply::Done);
    }
    assert_eq!(
        (catalog.map.parents(), catalog.splitting),
        (&[parent][..], None)
    );
}

#[test]
fn a_hot_partition_gets_a_node_of_its_own_and_leaders_then_stay() {
    let mut world = cluster(3);
    let (hot, load) = (PartitionId(0), |group: &Group| group.commands_per_second);
    world
        .groups
        .iter_mut()
        .for_each(|(id, group)| group.commands_per_second = if *id == hot { 5_000 } else { 200 });
    let before = led(&world, load);
    run(
        &mut world,
        (Duration::from_secs(290).as_millis() / LOOK.as_millis()) as usize,
    );
    assert_eq!(led(&world, load), before, "not before five minutes");
    run(&mut world, 100);
    assert_eq!(led(&world, load)[&world.groups[&hot].leader], 5_000);
    let settled = world.catalog.clone();
    for _ in 0..1_000 {
        world.look();
        assert_eq!(world.catalog, settled);
    }
}

#[test]
fn a_node_with_a_full_disk_gets_no_replica_and_one_that_stops_no_leadership() {
    let mut world = cluster(3);
    world.config.auto_split = false;
    world
        .groups
        .values_mut()
        .for_each(|group| group.bytes = 10 * GIB);
    let disk = Some(DiskSpace {
        bytes: 500 * GIB,
        free_bytes: 50 * GIB,
    });
    world.reports.insert(
        NodeId(4),
        Report {
            disk,
            ..Report::default()
        },
    );
    world.reports.insert(
        NodeId(1),
        Report {
            is_stopping: true,
            ..Report::default()
        },
    );
    grow(&mut world, 2);
    let held = |world: &World, node| world.catalog.held_by(NodeId(node)).count();
    assert_eq!(
        [held(&world, 4), held(&world, 5)],
        [0, usize::from(PARTITIONS) * REPLICAS / 4]
    );
    assert_eq!(led(&world, |_| 1)[&NodeId(1)], 0);
    world.reports.clear();
    run(&mut world, 1_000);
    assert!(held(&world, 4) > 0 && led(&world, |_| 1)[&NodeId(1)] > 0);
}
