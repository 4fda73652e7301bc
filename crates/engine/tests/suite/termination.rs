//! A termination needs no worker.

use std::time::Duration;

use longhaul_engine::{Command, Effect, Status, outstanding};

use crate::support::{Cluster, kind_name};

/// Returns a cluster whose running instance `a` was asked to terminate, and the effects of that request.
fn terminating() -> (Cluster, Vec<Effect>) {
    let mut cluster = Cluster::new(1);
    cluster.create("a", "Job");
    cluster.turn("a", Vec::new());
    let terminate = Command::Terminate {
        key: Cluster::key("a"),
        output: Some("stop".into()),
        recurse: true,
    };
    let effects = cluster.apply(0, terminate).effects;
    (cluster, effects)
}

fn is_armed(effects: &[Effect]) -> bool {
    effects
        .iter()
        .any(|effect| matches!(effect, Effect::TerminationArmed { .. }))
}

#[test]
fn the_server_ends_an_instance_that_no_worker_has_ended_in_time() {
    let (mut cluster, effects) = terminating();
    assert!(is_armed(&effects));
    let end = || Command::EndTerminating(vec![Cluster::key("a")]);
    cluster.pass(Duration::from_secs(4));
    assert!(is_armed(&cluster.apply(0, end()).effects), "too early");
    assert_eq!(cluster.live("a").status, Status::Running);

    cluster.pass(Duration::from_secs(1));
    cluster.apply(0, end());
    let instance = cluster.live("a");
    assert_eq!(
        (instance.status, instance.output.as_deref()),
        (Status::Terminated, Some(&b"stop"[..]))
    );
    let history = cluster.history("a");
    let last = Vec::from_iter(history.iter().rev().take(2).map(kind_name));
    assert_eq!(last, ["ExecutionCompleted", "ExecutionTerminated"]);
}

#[test]
fn a_new_leader_knows_of_a_waiting_termination() {
    let (mut cluster, _) = terminating();
    let work = outstanding(&mut cluster.partitions[0], None, 10, cluster.now).expect("readable");
    assert!(is_armed(&work.effects));
}

#[test]
fn a_late_deadline_spares_the_next_instance_with_the_id() {
    let (mut cluster, _) = terminating();
    cluster.pass(Duration::from_secs(5));
    cluster.apply(0, Command::EndTerminating(vec![Cluster::key("a")]));
    cluster.create("a", "Job");
    cluster.turn("a", Vec::new());
    cluster.apply(0, Command::EndTerminating(vec![Cluster::key("a")]));
    assert_eq!(cluster.live("a").status, Status::Running);
}
