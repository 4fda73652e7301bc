//! Commands and their replies.

use super::*;

fn catalog() -> Catalog {
    Catalog::new(ClusterSpec {
        cluster_id: [1; 16],
        partitions: PartitionCount::new(2).expect("a power of two"),
        replicas: 3,
        token_key: [2; 32],
    })
}

fn join(directory: u8, name: &str) -> Join {
    Join {
        directory: [directory; 16],
        name: name.into(),
        addresses: Addresses {
            peers: format!("{name}:8083").into(),
            clients: format!("{name}:8080").into(),
        },
        zone: None,
    }
}

fn hub(name: &str) -> HubName {
    HubName::parse(name).expect("a valid name")
}

#[test]
fn a_directory_is_a_node_and_a_name_belongs_to_one_at_a_time() {
    let mut catalog = catalog();
    let mut joined = |directory, name| catalog.apply(Command::Join(join(directory, name)));
    assert_eq!(joined(1, "a"), Reply::Joined(NodeId(1)));
    assert_eq!(joined(2, "b"), Reply::Joined(NodeId(2)));
    // The same directory is the same node, at any address.
    assert_eq!(joined(1, "a"), Reply::Joined(NodeId(1)));
    assert_eq!(joined(1, "elsewhere"), Reply::Joined(NodeId(1)));
    // Another directory is another node, and needs a name of its own.
    let taken = Rejection::NameTaken {
        name: "b".into(),
        node: NodeId(2),
    };
    assert_eq!(joined(3, "b"), Reply::Rejected(taken));
    assert_eq!(joined(3, "a"), Reply::Joined(NodeId(3)));
}

#[test]
fn an_id_is_never_reused_and_a_node_that_left_cannot_join_again() {
    let mut catalog = catalog();
    let mut apply = |command| catalog.apply(command);
    let node = NodeId(1);
    let set = |state| Command::SetState { node, state };
    apply(Command::Join(join(1, "a")));
    let rejected = Rejection::State {
        node,
        from: MemberState::Active,
        to: MemberState::Gone,
    };
    assert_eq!(apply(set(MemberState::Gone)), Reply::Rejected(rejected));
    for state in [MemberState::Leaving, MemberState::Gone, MemberState::Gone] {
        assert_eq!(apply(set(state)), Reply::Done, "{state}");
    }
    let gone = Reply::Rejected(Rejection::NoMember(node));
    assert_eq!(apply(Command::Join(join(1, "a"))), gone);
    assert_eq!(apply(Command::Join(join(2, "a"))), Reply::Joined(NodeId(2)));
    let unknown = Command::SetState {
        node: NodeId(9),
        state: MemberState::Draining,
    };
    let unknown = apply(unknown);
    assert_eq!(unknown, Reply::Rejected(Rejection::NoMember(NodeId(9))));
}

#[test]
fn a_node_with_replicas_cannot_be_gone() {
    let mut catalog = catalog();
    let node = NodeId(1);
    catalog.apply(Command::Join(join(1, "a")));
    let replicas = vec![vec![node]; 2];
    catalog.apply(Command::Want { replicas });
    let set = |state| Command::SetState { node, state };
    assert_eq!(catalog.apply(set(MemberState::Leaving)), Reply::Done);
    let held = Rejection::HoldsReplicas { node, left: 2 };
    assert_eq!(catalog.apply(set(MemberState::Gone)), Reply::Rejected(held));
}

#[test]
fn a_move_takes_its_three_steps_in_order_and_each_may_be_repeated() {
    let mut catalog = catalog();
    let partition = PartitionId(0);
    let [a, b, c] = [1, 2, 3].map(NodeId);
    let want = |nodes: &[NodeId]| Command::Want {
        replicas: vec![nodes.to_vec(), vec![]],
    };
    catalog.apply(want(&[a, b]));
    assert_eq!(
        catalog.plans[0].voters,
        [a, b],
        "it begins with all of them"
    );
    catalog.apply(want(&[c, b]));
    assert_eq!(catalog.plans[0].voters, [a, b]);

    let change = catalog.plans[0].next_moves()[0];
    let (add, remove) = (Some(c), Some(a));
    assert_eq!(change, Move { add, remove });
    let switch = Command::Switch { partition, add };
    let settle = |voters: &[NodeId]| Command::Settle {
        partition,
        voters: voters.to_vec(),
    };
    let outdated = Reply::Rejected(Rejection::Outdated(partition));
    let other = Move { add, remove: None };
    let step = |change| Command::Move { partition, change };
    assert_eq!(catalog.apply(switch.clone()), outdated);
    assert_eq!(catalog.apply(step(other)), outdated);
    for command in [step(change), switch] {
        assert_eq!(catalog.apply(settle(&[b, c])), outdated);
        for _ in 0..2 {
            assert_eq!(catalog.apply(command.clone()), Reply::Done);
        }
        assert!(catalog.plans[0].holds(a) && catalog.plans[0].holds(c));
    }
    assert_eq!(catalog.apply(settle(&[a, b])), outdated);
    for _ in 0..2 {
        assert_eq!(catalog.apply(settle(&[c, b])), Reply::Done);
    }
    assert_eq!(catalog.plans[0].voters, [b, c]);
    assert_eq!(catalog.plans[0].next_moves(), []);
    assert_eq!(catalog.apply(step(change)), outdated);
    let nowhere = Command::Move {
        partition: PartitionId(2),
        change,
    };
    assert_eq!(
        catalog.apply(nowhere),
        Reply::Rejected(Rejection::Outdated(PartitionId(2)))
    );
}

#[test]
fn a_move_is_dropped_if_its_learner_is_not_wanted_any_more() {
    let [a, b, c] = [1, 2, 3].map(NodeId);
    for (switched, left) in [(false, None), (true, Some(Phase::Switching))] {
        let mut catalog = catalog();
        let partition = PartitionId(0);
        let want = |node| Command::Want {
            replicas: vec![vec![node], vec![]],
        };
        catalog.apply(want(a));
        catalog.apply(want(b));
        let change = catalog.plans[0].next_moves()[0];
        catalog.apply(Command::Move { partition, change });
        if switched {
            let add = change.add;
            catalog.apply(Command::Switch { partition, add });
        }
        catalog.apply(want(b));
        assert!(catalog.plans[0].moving.is_some(), "it is still wanted");
        catalog.apply(want(c));
        let phase = catalog.plans[0].moving.map(|(_, phase)| phase);
        assert_eq!(phase, left);
    }
}

#[test]
fn ids_of_hubs_are_never_reused() {
    let mut catalog = catalog();
    let mut apply = |command| catalog.apply(command);
    assert_eq!(
        apply(Command::CreateHub(hub("Orders"))),
        Reply::Hub(HubId(1))
    );
    assert_eq!(
        apply(Command::CreateHub(hub("orders"))),
        Reply::Hub(HubId(1))
    );
    assert_eq!(
        apply(Command::RecreateHub(hub("ORDERS"))),
        Reply::Hub(HubId(2))
    );
    assert_eq!(apply(Command::DeleteHub(hub("orders"))), Reply::Done);
    assert_eq!(apply(Command::DeleteHub(hub("orders"))), Reply::Done);
    assert_eq!(
        apply(Command::CreateHub(hub("orders"))),
        Reply::Hub(HubId(3))
    );
    assert_eq!(apply(Command::ForgetHub(HubId(1))), Reply::Done);
    let being_deleted: Vec<_> = catalog.hubs.being_deleted().collect();
    assert_eq!(being_deleted, [HubId(2)]);
    let names: Vec<_> = catalog.hubs.list().map(|hub| hub.name.as_str()).collect();
    assert_eq!(names, ["orders"]);
}

#[test]
fn hubs_are_limited_and_doomed_ones_count() {
    let mut hubs = Hubs::default();
    for number in 0..longhaul_types::limits::HUBS_MAX {
        hubs.create(hub(&format!("h{number}"))).expect("room");
    }
    let full = |result: Result<HubId, Rejection>| {
        assert!(
            matches!(result, Err(Rejection::HubsFull { .. })),
            "{result:?}"
        );
    };
    full(hubs.create(hub("more")));
    full(hubs.recreate(hub("h1")));
    hubs.delete(&hub("h1"));
    full(hubs.create(hub("more")));
    let being_deleted: Vec<_> = hubs.being_deleted().collect();
    hubs.forget(being_deleted[0]);
    hubs.create(hub("more")).expect("room again");
}

#[test]
fn a_partition_is_lost_with_the_data_of_a_majority() {
    let mut catalog = catalog();
    for (directory, name) in [(1, "a"), (2, "b"), (3, "c")] {
        catalog.apply(Command::Join(join(directory, name)));
    }
    let partition = PartitionId(0);
    assert!(!catalog.is_lost(partition), "it has not been placed yet");
    let replicas = vec![vec![NodeId(1), NodeId(2), NodeId(3)]; 2];
    catalog.apply(Command::Want { replicas });
    let mut replace = |directory, name, node| {
        let join = join(directory, name);
        let node = NodeId(node);
        catalog.apply(Command::Replace { join, node });
        catalog.is_lost(partition)
    };
    assert!(!replace(4, "a", 1), "two of three are left");
    assert!(replace(5, "b", 2));
}

/// Replicas that replay an old log must reject what its release rejected.
#[test]
fn splits_and_moves_in_any_order_are_accepted_from_the_level_of_release_0_3_on() {
    for (level, is_accepted) in [(FeatureLevel::V0_2, false), (FeatureLevel::V0_3, true)] {
        let mut catalog = catalog();
        catalog.apply(Command::RaiseProtocol(level.protocol()));
        for nodes in [[1, 2, 3], [1, 4, 5]] {
            let replicas = vec![nodes.map(NodeId).to_vec(); 2];
            catalog.apply(Command::Want { replicas });
        }
        let not_the_first_move = Command::Move {
            partition: PartitionId(0),
            change: Move {
                add: Some(NodeId(5)),
                remove: Some(NodeId(3)),
            },
        };
        let split = Command::BeginSplit(catalog.next_split(PartitionId(1)));
        let accepted = [not_the_first_move, split].map(|it| catalog.apply(it) == Reply::Done);
        assert_eq!(accepted, [is_accepted; 2], "{level:?}");
    }
}
