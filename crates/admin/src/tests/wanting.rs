//! Tests of the preconditions for changes, and of the messages of rejections.

use std::time::Duration;

use longhaul_cluster::catalog::{Command, MemberState};
use longhaul_cluster::controller::Contact;
use longhaul_replication::NodeId;

use super::super::preconditions::{Cluster, NodeRef, Rejected};
use super::{MadeUp, of_nodes};
use MemberState::{Active, Draining, Gone, Leaving};

fn set(made_up: &mut MadeUp, node: u64, state: MemberState) {
    let node = NodeId(node);
    made_up.apply(Command::SetState { node, state });
    assert_eq!(
        made_up.catalog.members.get(node).expect("a member").state,
        state
    );
}

fn request(
    made_up: &MadeUp,
    node: u64,
    wanted: MemberState,
    only_if_down: bool,
) -> Result<(), Rejected> {
    let cluster = Cluster {
        catalog: &made_up.catalog,
        status: &made_up.status,
    };
    let node = cluster.find(&NodeRef::Id(node))?;
    cluster.check_transition(node, wanted, only_if_down)
}

fn check_rejected(made_up: &MadeUp, node: u64, wanted: MemberState, says: &str) {
    match request(made_up, node, wanted, false) {
        Err(Rejected::NotNow(text)) => assert!(text.contains(says), "{text}"),
        other => panic!("{wanted}: {other:?}"),
    }
}

#[test]
fn nodes_are_found_by_id_and_name() {
    let made_up = of_nodes(3);
    let cluster = Cluster {
        catalog: &made_up.catalog,
        status: &made_up.status,
    };
    for called in [NodeRef::Id(2), NodeRef::Name("n2".to_owned())] {
        assert_eq!(cluster.find(&called).expect("found").0, NodeId(2));
    }
    for called in [NodeRef::Id(4), NodeRef::Name("n4".to_owned())] {
        assert!(matches!(cluster.find(&called), Err(Rejected::Unknown(_))));
    }
}

#[test]
fn nodes_that_have_left_are_known_by_id_and_name() {
    let mut made_up = of_nodes(4);
    for state in [Leaving, Gone] {
        let node = NodeId(4);
        made_up.apply(Command::SetState { node, state });
    }
    let cluster = Cluster {
        catalog: &made_up.catalog,
        status: &made_up.status,
    };
    for called in [NodeRef::Id(4), NodeRef::Name("n4".to_owned())] {
        assert_eq!(cluster.gone(&called), Some(NodeId(4)));
    }
    for called in [NodeRef::Id(5), NodeRef::Name("n2".to_owned())] {
        assert_eq!(cluster.gone(&called), None);
    }
}

#[test]
fn the_present_state_is_always_allowed() {
    let mut made_up = of_nodes(1);
    assert_eq!(request(&made_up, 1, Active, false), Ok(()));
    made_up.apply(Command::SetState {
        node: NodeId(1),
        state: Leaving,
    });
    assert_eq!(request(&made_up, 1, Leaving, true), Ok(()));
}

#[test]
fn the_last_node_that_can_lead_is_not_drained() {
    let mut made_up = of_nodes(3);
    assert_eq!(request(&made_up, 1, Draining, false), Ok(()));
    set(&mut made_up, 2, Draining);
    assert_eq!(request(&made_up, 1, Draining, false), Ok(()));
    made_up.goes_down(3);
    check_rejected(&made_up, 1, Draining, "no other node is active and up");
    assert_eq!(request(&made_up, 2, Active, false), Ok(()));
}

#[test]
fn replicas_leave_only_for_nodes_that_can_hold_them() {
    let mut made_up = of_nodes(3);
    check_rejected(
        &made_up,
        3,
        Leaving,
        "1 node must join, or come back, first",
    );
    made_up.goes_down(2);
    check_rejected(
        &made_up,
        3,
        Leaving,
        "2 nodes must join, or come back, first",
    );

    let mut made_up = of_nodes(5);
    assert_eq!(request(&made_up, 3, Leaving, false), Ok(()));
    made_up.goes_down(4);
    assert_eq!(request(&made_up, 3, Leaving, false), Ok(()));
    made_up.goes_down(2);
    check_rejected(&made_up, 3, Leaving, "1 node must join");
    // A node without replicas can always leave.
    assert_eq!(request(&made_up, 5, Leaving, false), Ok(()));
}

#[test]
fn nodes_above_the_number_of_replicas_can_be_removed() {
    let removable = |made_up: &MadeUp| {
        let cluster = Cluster {
            catalog: &made_up.catalog,
            status: &made_up.status,
        };
        cluster.removable()
    };
    assert_eq!(
        [1, 3, 5].map(|nodes| removable(&of_nodes(nodes))),
        [0, 0, 2]
    );
    let mut made_up = of_nodes(5);
    made_up.goes_down(4);
    assert_eq!(removable(&made_up), 1);
    set(&mut made_up, 5, Leaving);
    assert_eq!(removable(&made_up), 0);
    made_up.goes_down(1);
    assert_eq!(removable(&made_up), 0);
}

#[test]
fn leaving_is_final() {
    let mut made_up = of_nodes(4);
    set(&mut made_up, 1, Leaving);
    check_rejected(&made_up, 1, Active, "which is final");
    check_rejected(&made_up, 1, Draining, "which is final");
}

#[test]
fn a_node_with_replicas_cannot_be_removed() {
    let mut made_up = of_nodes(4);
    check_rejected(&made_up, 1, Gone, "still holds replicas of 2 partitions");
    check_rejected(&made_up, 4, Gone, "n4 is active; decommission it");
    set(&mut made_up, 4, Leaving);
    assert_eq!(request(&made_up, 4, Gone, false), Ok(()));
}

#[test]
fn a_node_that_is_up_cannot_be_replaced() {
    let mut made_up = of_nodes(4);
    let up = request(&made_up, 1, Leaving, true).expect_err("rejected");
    assert!(
        matches!(&up, Rejected::NotNow(text) if text.contains("n1 is up")),
        "{up:?}"
    );
    made_up.status.contacts.remove(&NodeId(1));
    assert!(
        request(&made_up, 1, Leaving, true).is_err(),
        "unknown whether it is up"
    );
    made_up.goes_down(1);
    assert_eq!(request(&made_up, 1, Leaving, true), Ok(()));
}

#[test]
fn partitions_are_led_by_voters_that_may_and_can() {
    let mut made_up = of_nodes(4);
    set(&mut made_up, 2, Draining);
    made_up.goes_down(3);
    let cluster = Cluster {
        catalog: &made_up.catalog,
        status: &made_up.status,
    };
    let may_lead = |partition, node| {
        let node = cluster.find(&NodeRef::Id(node)).expect("a member");
        cluster.may_lead(partition, node)
    };
    assert!(may_lead(1, 1).is_ok());
    for (partition, node, says) in [
        (1, 4, "no voting replica"),
        (1, 2, "only active nodes lead"),
        (1, 3, "n3 is down"),
        (2, 1, "partition 2 does not exist"),
    ] {
        let (Rejected::Unknown(text) | Rejected::NotNow(text)) =
            may_lead(partition, node).expect_err("rejected");
        assert!(text.contains(says), "{text}");
    }
}

#[test]
fn a_node_that_has_just_joined_can_take_replicas() {
    let mut made_up = of_nodes(4);
    assert_eq!(made_up.catalog.held_by(NodeId(4)).count(), 0);
    let unheard = Contact::Down(Duration::from_secs(1));
    made_up.status.contacts.insert(NodeId(4), unheard);
    assert_eq!(request(&made_up, 3, Leaving, false), Ok(()));
    made_up.goes_down(4);
    check_rejected(&made_up, 3, Leaving, "1 node must join");
}
