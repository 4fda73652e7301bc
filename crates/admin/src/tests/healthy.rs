//! Tests of the health findings.

use std::collections::BTreeMap;

use longhaul_cluster::catalog::{Command, MemberState, Move};
use longhaul_proto::admin::v1 as wire;
use longhaul_replication::NodeId;
use longhaul_types::{PartitionId, Release};
use wire::Severity::{Critical, Note, Warning};

use super::super::health::{Report, findings, oversized, unfinished_upgrade};
use super::super::view::ClusterView;
use super::{MadeUp, of_nodes};

fn view(made_up: &MadeUp, confirmed: bool) -> wire::Cluster {
    ClusterView {
        catalog: &made_up.catalog,
        status: &made_up.status,
        leaders: &BTreeMap::new(),
        answered_by: NodeId(1),
        confirmed,
    }
    .cluster()
}

fn report(free_percent: u64, ahead_ms: i64) -> Report {
    Report {
        message: wire::NodeReport {
            backup: None,
            seal: 0,
            version: "1.0.0".to_owned(),
            disk_bytes: 100 << 30,
            disk_free_bytes: free_percent << 30,
            disk_inodes: 0,
            disk_free_inodes: 0,
            clock_ms: 0,
            findings: Vec::new(),
            schedule_findings: Vec::new(),
            last_backup_ms: 0,
            last_scrub_ms: 0,
            relays: BTreeMap::new(),
        },
        ahead_ms,
    }
}

fn check(
    cluster: &wire::Cluster,
    reports: &[(u64, Report)],
    expected: &[(wire::Severity, &str, &str)],
) {
    let reports = reports.iter().cloned().collect();
    let mut found = findings(cluster, &reports);
    // The made-up cluster has only two partitions.
    found.retain(|it| it.kind != "few-partitions");
    let shown: Vec<String> = found
        .iter()
        .map(|it| format!("{} {}", it.kind, it.what))
        .collect();
    assert_eq!(found.len(), expected.len(), "{shown:#?}");
    for (found, (severity, kind, says)) in found.iter().zip(expected) {
        assert_eq!(
            (found.severity(), &*found.kind),
            (*severity, *kind),
            "{shown:#?}"
        );
        assert!(found.what.contains(says), "{says}: {}", found.what);
        assert!(!found.advice.is_empty());
    }
}

#[test]
fn a_healthy_cluster_has_no_findings() {
    let reports = [
        (1, report(50, 0)),
        (2, report(15, 900)),
        (3, report(99, -900)),
    ];
    check(&view(&of_nodes(3), true), &reports, &[]);
    check(&view(&of_nodes(1), true), &[], &[]);
}

#[test]
fn nodes_that_are_down_put_replicas_at_risk() {
    let mut made_up = of_nodes(3);
    made_up.goes_down(3);
    let expected = [
        (Warning, "replica-down", "partitions 0, 1 are served"),
        (Warning, "node-down", "n3 has been down for 1m 30s"),
    ];
    check(&view(&made_up, true), &[], &expected);
}

#[test]
fn a_cut_link_is_named_with_its_nodes_and_their_relay() {
    let relaying = |node, relays: &[(u64, u64)]| {
        let mut report = report(50, 0);
        report.message.relays = relays.iter().copied().collect();
        (node, report)
    };
    let cut = |says| [(Warning, "link-cut", says)];
    let cluster = view(&of_nodes(3), true);
    let both = [relaying(1, &[(2, 3)]), relaying(2, &[(1, 3)])];
    let says = "n1 and n2 do not reach each other; calls, work and replication go through n3";
    check(&cluster, &both, &cut(says));
    check(&cluster, &both[1..], &cut("n2 does not reach n1; calls"));

    let zone = [1, 2, 3].map(|node| relaying(node, &[(4, 7), (5, 7), (6, 8)]));
    let found = findings(&view(&of_nodes(8), true), &zone.into());
    let found = found.iter().find(|it| it.kind == "link-cut");
    let what = &found.expect("a finding").what;
    let end = "n2 does not reach n5, and 4 more; calls, work and replication go through n7, n8";
    assert!(what.ends_with(end), "{what}");
}

#[test]
fn the_advice_is_to_start_nodes_only_if_some_are_down() {
    let mut made_up = of_nodes(3);
    made_up.status.groups.remove(&PartitionId(1));
    let advice = |made_up: &MadeUp| {
        findings(&view(made_up, true), &BTreeMap::new())
            .remove(0)
            .advice
    };
    assert!(advice(&made_up).contains("check the network"));
    made_up.goes_down(3);
    assert!(advice(&made_up).contains("start the nodes that are down"));
}

#[test]
fn a_node_is_replaced_only_when_others_can_hold_its_replicas() {
    let advice = |nodes| {
        let mut made_up = of_nodes(nodes);
        made_up.goes_down(3);
        let found = findings(&view(&made_up, true), &BTreeMap::new());
        let down = found.into_iter().find(|it| it.kind == "node-down");
        down.expect("n3 is down").advice
    };
    assert!(advice(3).contains("start a new node, and then run `longhaul node replace n3`"));
    assert!(advice(4).contains("start it again, or run `longhaul node replace n3`"));
}

#[test]
fn a_leader_without_a_majority_serves_nothing() {
    let mut made_up = of_nodes(3);
    made_up.goes_down(2);
    made_up.goes_down(3);
    let cluster = view(&made_up, true);
    let expected = [
        (
            Critical,
            "partition-without-majority",
            "partitions 0, 1 are without a majority",
        ),
        (Warning, "node-down", "n2"),
        (Warning, "node-down", "n3"),
    ];
    check(&cluster, &[], &expected);
    let found = findings(&cluster, &BTreeMap::new());
    assert!(found[0].advice.contains("start n2 and n3"));
}

#[test]
fn without_a_leader_nothing_is_served() {
    let mut made_up = of_nodes(3);
    made_up.status.groups.remove(&PartitionId(1));
    let expected = [(
        Critical,
        "partition-without-leader",
        "partition 1 is without",
    )];
    check(&view(&made_up, true), &[], &expected);

    // A node that is down does not count as a leader.
    let mut made_up = of_nodes(3);
    made_up.goes_down(1);
    let expected = [
        (Critical, "no-majority", "may be out of date"),
        (
            Critical,
            "partition-without-leader",
            "partitions 0, 1 are without",
        ),
        (Warning, "node-down", "n1"),
    ];
    check(&view(&made_up, false), &[], &expected);
}

#[test]
fn moves_to_nodes_that_are_down_are_stuck() {
    let mut made_up = of_nodes(4);
    let change = Move {
        add: Some(NodeId(4)),
        remove: Some(NodeId(3)),
    };
    made_up.moves([1, 2, 4], change);
    check(&view(&made_up, true), &[], &[]);
    made_up.goes_down(4);
    let expected = [
        (Warning, "node-down", "n4"),
        (
            Warning,
            "move-stuck",
            "a new replica of partition 1 waits for n4, which is down",
        ),
    ];
    check(&view(&made_up, true), &[], &expected);
}

#[test]
fn fewer_replicas_than_wanted_are_found() {
    let mut made_up = of_nodes(1);
    made_up.apply(Command::Want {
        replicas: vec![vec![NodeId(1), NodeId(2)], vec![NodeId(1)]],
    });
    let expected = [(Warning, "under-replicated", "partition 0 is served")];
    check(&view(&made_up, true), &[], &expected);
}

#[test]
fn disks_clocks_and_releases_are_compared() {
    let cluster = view(&of_nodes(3), true);
    let mut newer = report(50, 0);
    newer.message.version = "2.0.0".to_owned();
    let reports = [(1, newer), (2, report(4, -1_500)), (3, report(14, 61_000))];
    let expected = [
        (
            Critical,
            "disk-nearly-full",
            "the disk of n2 has 4% (4096 MiB) left",
        ),
        (Warning, "disk-nearly-full", "the disk of n3 has 14%"),
        (Warning, "clocks-apart", "n2 is 1s 500ms behind that of n1"),
        (Warning, "clocks-apart", "n3 is 1m 1s ahead of that of n1"),
        (Note, "several-releases", "1.0.0 on n2, n3; 2.0.0 on n1"),
    ];
    check(&cluster, &reports, &expected);
    let mut unknown = report(0, 0);
    unknown.message.disk_bytes = 0;
    check(&cluster, &[(2, unknown)], &[]);
}

#[test]
fn a_disk_with_free_space_can_run_out_of_inodes() {
    let with_inodes = |free, total| {
        let mut report = report(94, 0);
        report.message.disk_free_inodes = free;
        report.message.disk_inodes = total;
        report
    };
    let reports = [
        (1, with_inodes(u64::MAX - 9, u64::MAX)),
        (2, with_inodes(12, 600)),
        (3, with_inodes(84, 600)),
    ];
    let expected = [
        (Critical, "disk-nearly-full", "n2 has 2% (12) of its inodes"),
        (Warning, "disk-nearly-full", "n3 has 14% (84) of its inodes"),
    ];
    check(&view(&of_nodes(3), true), &reports, &expected);
}

#[test]
fn what_was_done_on_purpose_is_a_note() {
    let mut made_up = of_nodes(2);
    made_up.apply(Command::SetState {
        node: NodeId(2),
        state: MemberState::Draining,
    });
    let expected = [
        (Note, "few-nodes", "2 nodes cannot hold 3 replicas"),
        (Note, "node-drained", "n2 is drained"),
    ];
    check(&view(&made_up, true), &[], &expected);
}

#[test]
fn a_cluster_that_has_outgrown_its_partitions_is_told_how_to_get_more() {
    let found = |nodes, partitions| {
        let mut cluster = view(&of_nodes(nodes), true);
        cluster.partitions = vec![cluster.partitions[0].clone(); partitions];
        let found = findings(&cluster, &BTreeMap::new());
        Vec::from_iter(
            found
                .into_iter()
                .map(|it| (it.severity(), it.what, it.advice)),
        )
    };
    assert_eq!((found(3, 4), found(4, 8)), (vec![], vec![]));
    assert_eq!(found(3, 1), []);
    assert_eq!(found(5, 8)[0].0, Note);
    let (severity, what, advice) = found(12, 8).remove(0);
    assert_eq!(
        (severity, &*what),
        (
            Warning,
            "12 nodes share 8 partitions, so some nodes lead none"
        )
    );
    assert!(
        advice.ends_with("run `longhaul partition split`"),
        "{advice}"
    );
}

#[test]
fn replicas_that_are_behind_are_reported_while_their_node_is_up() {
    let mut made_up = of_nodes(3);
    for (group, snapshots) in made_up.status.groups.values_mut().zip([1, 2]) {
        group.behind.insert(NodeId(3), snapshots);
    }
    let expected = [
        (
            Warning,
            "snapshots-repeat",
            "n3 needs another snapshot of partition 1",
        ),
        (Warning, "replica-behind", "n3 is behind with partition 0"),
    ];
    check(&view(&made_up, true), &[], &expected);
    made_up.goes_down(3);
    let expected = [
        (Warning, "replica-down", "0, 1"),
        (Warning, "node-down", "n3"),
    ];
    check(&view(&made_up, true), &[], &expected);
}

#[test]
fn a_zone_without_which_a_group_has_no_majority_is_reported() {
    let in_zones = |zones: &str| {
        let mut cluster = view(&of_nodes(4), true);
        for (node, zone) in cluster.nodes.iter_mut().zip(zones.chars()) {
            node.zone = zone.into();
        }
        cluster
    };
    let text = "without zone a, the meta group and partitions 0, 1 would have no majority";
    check(
        &in_zones("aabc"),
        &[],
        &[(Warning, "zone-holds-majority", text)],
    );
    check(
        &in_zones("aabb"),
        &[],
        &[(Note, "zone-holds-majority", text)],
    );
    check(&in_zones("abca"), &[], &[]);
    check(&in_zones("aaaa"), &[], &[]);
}

#[test]
fn a_large_partition_is_reported_if_no_split_would_make_it_smaller() {
    let found = |mebibytes: [u64; 2], change: fn(&mut wire::Partition)| {
        let mut cluster = view(&of_nodes(3), true);
        for (partition, mebibytes) in cluster.partitions.iter_mut().zip(mebibytes) {
            partition.bytes = mebibytes << 20;
        }
        change(&mut cluster.partitions[0]);
        oversized(&cluster, 8 << 20)
    };
    let [finding] = &found([1, 15], |_| {})[..] else {
        panic!("one finding");
    };
    assert_eq!(
        (finding.severity(), &*finding.kind),
        (Note, "partition-oversized")
    );
    assert!(
        finding.what.starts_with("partition 1 has 15 MiB"),
        "{finding:?}"
    );
    assert_eq!(found([14, 15], |_| {}), []);
    assert_eq!(found([0, 8], |_| {}), []);
    assert_eq!(found([0, 15], |it| it.leader = None), []);
}

#[test]
fn compatible_with_is_noted_once_all_nodes_run_the_same_release() {
    let of = |version: &str, compatible_with| {
        let mut report = report(50, 0);
        report.message.version = version.to_owned();
        report.message.findings = Vec::from_iter(unfinished_upgrade(compatible_with));
        report
    };
    let cluster = view(&of_nodes(3), true);
    let mut reports = vec![
        (1, of("0.6.0", Release::V0_5)),
        (2, of("0.6.0", Release::Current)),
    ];
    check(&cluster, &reports, &[]);
    reports.push((3, of("0.5.0", Release::Current)));
    check(
        &cluster,
        &reports,
        &[(Note, "several-releases", "0.5.0 on n3")],
    );
    reports[2].1 = of("0.6.0", Release::V0_5);
    let says = "on n1, n3, node.compatible_with is 0.5";
    check(&cluster, &reports, &[(Note, "upgrade-unfinished", says)]);
}
