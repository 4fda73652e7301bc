//! The trace contexts of generations.

use std::collections::BTreeSet;

use longhaul_engine::command::{ReusePolicy, Undo};
use longhaul_engine::turn::Action;
use longhaul_engine::{Command, FeatureLevel, Status, trace};
use longhaul_proto::sidecar::TraceContext;
use longhaul_proto::sidecar::history_event::EventType;
use longhaul_types::TraceParent;

use crate::support::Cluster;

fn started(level: FeatureLevel, parent: TraceParent) -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.set_level(level);
    let mut creation = cluster.creation("Monitor");
    creation.parent_trace = Some(trace::encode(parent, Some(b"vendor=1")));
    cluster.create_as("m", creation, ReusePolicy::Default);
    cluster
}

/// Returns the context in the ExecutionStarted event of the current generation.
fn context(cluster: &mut Cluster) -> TraceContext {
    let mut events = cluster.history("m").into_iter().chain(cluster.inbox("m"));
    let context = events.find_map(|event| match event.event_type? {
        EventType::ExecutionStarted(started) => started.parent_trace_context,
        _ => None,
    });
    context.expect("traced")
}

fn continue_as_new(cluster: &mut Cluster) {
    let next = Action::ContinueAsNew {
        input: None,
        version: None,
        carryover: Vec::new(),
    };
    cluster.turn("m", vec![(1, next)]);
}

#[test]
fn each_generation_has_its_own_trace_with_the_same_sampling() {
    for (level, percent, expected) in [
        (FeatureLevel::CURRENT, 100, 100),
        (FeatureLevel::CURRENT, 0, 100),
        (FeatureLevel::V0_4, 100, 1),
    ] {
        let first = TraceParent::start("request", percent);
        let (mut cluster, mut traces) = (started(level, first), BTreeSet::new());
        for _ in 0..100 {
            let context = context(&mut cluster);
            let parent = TraceParent::parse(&context.trace_parent).expect("valid");
            assert_eq!(parent.flags, first.flags);
            assert_eq!(context.trace_state.as_deref(), Some("vendor=1"));
            traces.insert(parent.trace);
            continue_as_new(&mut cluster);
        }
        assert!(traces.contains(&first.trace));
        assert_eq!(traces.len(), expected, "{level:?}");
    }
}

#[test]
fn a_rewind_stays_in_the_trace_of_its_generation() {
    let mut cluster = started(FeatureLevel::CURRENT, TraceParent::start("request", 100));
    continue_as_new(&mut cluster);
    let before = context(&mut cluster);
    let failed = Action::Complete {
        status: Status::Failed,
        result: None,
        failure: None,
    };
    cluster.turn("m", vec![(1, failed)]);
    let rewind = Command::Rewind {
        key: Cluster::key("m"),
        execution: cluster.fresh(),
        reason: None,
        undo: Undo::UnhandledFailures,
    };
    cluster.apply(0, rewind);
    assert_eq!(cluster.live("m").status, Status::Running);
    assert_eq!(context(&mut cluster), before);
}
