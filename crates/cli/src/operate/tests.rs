//! Runs command lines against a mock of the Admin service.

mod backups;
pub(crate) mod server;

use clap::Parser;
use longhaul_proto::admin::v1 as wire;
use wire::NodeState;

use self::server::{FakeCluster, cluster, serve};
use super::*;
use crate::golden;

fn check(name: &str, output: &str) {
    golden::check(&format!("operate/{name}"), output);
}

/// The commands of this module, as a command line.
#[derive(Debug, Parser)]
#[command(name = "longhaul")]
struct Cli {
    #[command(subcommand)]
    command: Typed,
}

#[derive(Debug, clap::Subcommand)]
enum Typed {
    #[command(subcommand)]
    Cluster(ClusterCommand),
    #[command(subcommand)]
    Node(NodeCommand),
    #[command(subcommand)]
    Partition(PartitionCommand),
    #[command(subcommand)]
    Backup(BackupCommand),
}

/// The output and the outcome of a command.
#[derive(Debug)]
struct Ended {
    results: String,
    progress: String,
    outcome: Result<Outcome, Failure>,
}

impl Ended {
    fn code(&self) -> u8 {
        match &self.outcome {
            Ok(outcome) => outcome.code(),
            Err(failure) => failure.kind.code(),
        }
    }

    fn message(&self) -> &str {
        &self.outcome.as_ref().expect_err("it failed").message
    }
}

async fn typed(words: &[&str]) -> Ended {
    let cli = Cli::try_parse_from(std::iter::once(&"longhaul").chain(words)).expect("valid");
    let (mut results, mut progress) = (Vec::new(), Vec::new());
    let mut session = Session::of_test(&mut results, &mut progress);
    let outcome = match cli.command {
        Typed::Cluster(command) => cluster::execute(command, &mut session).await,
        Typed::Node(command) => node::execute(command, &mut session).await,
        Typed::Partition(command) => partition::execute(command, &mut session).await,
        Typed::Backup(command) => backup::execute(command, &mut session).await,
    };
    drop(session);
    Ended {
        results: String::from_utf8(results).expect("text"),
        progress: String::from_utf8(progress).expect("text"),
        outcome,
    }
}

/// Runs a command line against `cluster`.
async fn against(cluster: &FakeCluster, words: &[&str]) -> Ended {
    let url = serve(cluster.clone()).await;
    typed(&[words, &["--endpoint", &url]].concat()).await
}

#[test]
fn help_texts() {
    let mut root = <Cli as clap::CommandFactory>::command();
    root.build();
    check("help", &golden::help_of_all(&mut root));
}

#[tokio::test]
async fn status_shows_the_cluster() {
    let mut cluster = cluster();
    let ended = against(&cluster, &["cluster", "status"]).await;
    assert_eq!(ended.code(), 0);
    check("status", &ended.results);
    let ended = against(&cluster, &["cluster", "status", "-o", "json"]).await;
    check("status.json", &ended.results);

    cluster.change(|it| {
        it.maybe_old = true;
        it.meta_group = None;
        it.nodes[0].contact = None;
    });
    let ended = against(&cluster, &["cluster", "status"]).await;
    assert_eq!(ended.code(), 0);
    check("status-old", &ended.results);
}

#[tokio::test]
async fn status_says_whether_the_cluster_is_sealed() {
    let mut cluster = cluster();
    for (seal, expected) in [
        (wire::SealState::Open, None),
        (wire::SealState::Draining, Some("yes")),
        (wire::SealState::Sealed, Some("yes")),
        (wire::SealState::Superseded, Some("permanently")),
    ] {
        cluster.set_seal(seal);
        let text = against(&cluster, &["cluster", "status"]).await.results;
        let said = text
            .lines()
            .find_map(|it| it.strip_prefix("sealed")?.trim().split([':', ',']).next());
        assert_eq!(said, expected, "{text}");
    }
}

#[test]
fn an_abridged_table_has_wanted_replicas_only_while_some_differ() {
    cluster().change(|cluster| {
        for (partitions, is_abridged, has_column) in
            [(2, true, true), (1, false, true), (1, true, false)]
        {
            cluster.partitions.truncate(partitions);
            let text = tables::partitions(cluster, is_abridged).laid_out(&Default::default());
            assert_eq!(
                ["WANTED", "as they are"].map(|it| text.contains(it)),
                [has_column; 2],
                "{text}"
            );
        }
    });
}

#[test]
fn nodes_and_partitions_fit_80_columns_with_whole_names() {
    cluster().change(|cluster| {
        for node in &mut cluster.nodes {
            node.name = format!("longhaul-production-west-{}", node.id);
            node.clients_address = format!("{}.longhaul.svc.cluster.local:8080", node.name);
        }
        let terminal = crate::terminal::Terminal {
            width: Some(80),
            colours: false,
        };
        for table in [tables::members(cluster), tables::partitions(cluster, true)] {
            let text = table.laid_out(&terminal);
            assert!(
                text.lines().all(|line| line.chars().count() <= 80),
                "{text}"
            );
            assert!(text.contains(&cluster.nodes[0].name), "{text}");
        }
    });
}

#[tokio::test]
async fn partitions_are_listed() {
    let cluster = cluster();
    check(
        "partitions",
        &against(&cluster, &["partition", "list"]).await.results,
    );
    let json = against(&cluster, &["partition", "list", "--output", "json"]).await;
    check("partitions.json", &json.results);
}

#[tokio::test]
async fn health_is_in_the_exit_code() {
    let mut cluster = cluster();
    let ended = against(&cluster, &["cluster", "health"]).await;
    assert_eq!((ended.code(), &*ended.results), (0, "healthy\n"));
    let finding = |severity: wire::Severity, what: &str| wire::Finding {
        severity: severity.into(),
        kind: "some-kind".to_owned(),
        what: what.to_owned(),
        advice: "do this".to_owned(),
        ..wire::Finding::default()
    };
    cluster.find(vec![finding(wire::Severity::Note, "it is old")]);
    let ended = against(&cluster, &["cluster", "health"]).await;
    assert_eq!(ended.code(), 0);
    check("health-notes", &ended.results);
    cluster.find(vec![
        finding(wire::Severity::Critical, "it is broken"),
        finding(wire::Severity::Note, "it is old"),
    ]);
    let ended = against(&cluster, &["cluster", "health"]).await;
    assert_eq!(ended.code(), 10);
    check("health", &ended.results);
    let ended = against(&cluster, &["cluster", "health", "-o", "json"]).await;
    assert_eq!(ended.code(), 10);
    check("health.json", &ended.results);
}

#[tokio::test]
async fn a_restart_is_safe_while_majorities_remain() {
    let mut cluster = cluster();
    let words = ["cluster", "safe-to-restart", "n3"];
    let ended = against(&cluster, &words).await;
    let reasons = "the meta group would have no majority; no node leads partition 1; \
                   no majority would remain for partition 0";
    let expected = format!("n3 must not be restarted now: {reasons}\n");
    assert_eq!((ended.code(), &*ended.results), (10, &*expected));

    // n2 is up again, and every partition has a leader.
    cluster.change(|it| {
        it.nodes[1].contact = it.nodes[0].contact;
        it.partitions[1].leader = Some(1);
    });
    let ended = against(&cluster, &words).await;
    assert_eq!(
        (ended.code(), &*ended.results),
        (0, "n3 can be restarted\n")
    );
    // Both partitions have replicas on n1 and n2 only, so neither may go down. The node that responds is n1.
    let ended = against(&cluster, &words[..2]).await;
    let expected = "n1 must not be restarted now: no majority would remain for partitions 0, 1\n";
    assert_eq!((ended.code(), &*ended.results), (10, expected));
    let ended = against(&cluster, &["cluster", "safe-to-restart", "n9"]).await;
    assert_eq!(ended.code(), 3);

    cluster.change(|it| {
        it.partitions[0].behind = vec![wire::Behind {
            node: 2,
            snapshots: 1,
        }]
    });
    let ended = against(&cluster, &words).await;
    let expected =
        "n3 must not be restarted now: another node is still catching up with partition 0\n";
    assert_eq!((ended.code(), &*ended.results), (10, expected));

    cluster.change(|it| (it.partitions[0].behind, it.partitions[0].damaged) = (vec![], vec![2]));
    let ended = against(&cluster, &words).await;
    let expected =
        "n3 must not be restarted now: another node has a damaged replica of partition 0\n";
    assert_eq!((ended.code(), &*ended.results), (10, expected));
}

#[tokio::test]
async fn the_relay_of_a_cut_link_must_not_be_restarted() {
    let mut cluster = cluster();
    cluster.change(|it| {
        it.nodes[1].contact = it.nodes[0].contact;
        it.partitions[1].leader = Some(1);
    });
    for (relays, code, says) in [
        (
            [vec![(2, 3)], vec![(1, 3)], vec![]],
            10,
            "n3 must not be restarted now: n1 reaches n2 through it\n",
        ),
        (
            [vec![(3, 2)], vec![], vec![(1, 2)]],
            0,
            "n3 can be restarted\n",
        ),
    ] {
        let conditions = (1..).zip(relays).map(|(node, relays)| wire::NodeCondition {
            node,
            relays: relays.into_iter().collect(),
            ..wire::NodeCondition::default()
        });
        cluster.report(conditions.collect());
        let ended = against(&cluster, &["cluster", "safe-to-restart", "n3"]).await;
        assert_eq!((ended.code(), &*ended.results), (code, says));
    }
}

#[tokio::test]
async fn a_closed_port_is_reported_as_unreachable() {
    let unused = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let url = format!("http://{}", unused.local_addr().expect("bound"));
    drop(unused);
    for words in [
        ["cluster", "health"],
        ["cluster", "status"],
        ["partition", "list"],
    ] {
        let ended = typed(&[&words[..], &["--endpoint", &url]].concat()).await;
        assert_eq!(ended.code(), 4, "{words:?}");
        assert!(ended.message().contains(&url), "{}", ended.message());
        assert!(ended.results.is_empty());
    }
}

#[tokio::test]
async fn messages_of_the_server_are_printed() {
    for (status, code, says) in [
        (
            tonic::Status::failed_precondition("2 nodes must join first"),
            5,
            "2 nodes must join first",
        ),
        (
            tonic::Status::not_found("there is no node n9"),
            3,
            "there is no node n9",
        ),
        (tonic::Status::unavailable("no leader"), 4, "no leader"),
        (tonic::Status::internal("oh"), 1, "oh"),
        (tonic::Status::unimplemented(""), 1, "a different release"),
    ] {
        let mut cluster = cluster();
        cluster.reject(status);
        let ended = against(&cluster, &["node", "drain", "n1"]).await;
        assert_eq!(ended.code(), code);
        assert!(ended.message().contains(says), "{}", ended.message());
    }
}

#[tokio::test]
async fn node_commands_request_a_node_state() {
    let by_name = |name: &str| wire::set_node_state_request::Node::Name(name.to_owned());
    let by_id = wire::set_node_state_request::Node::Id;
    for (words, node, state, only_if_down) in [
        (
            ["node", "drain", "n3"],
            by_name("n3"),
            NodeState::Draining,
            false,
        ),
        (["node", "resume", "3"], by_id(3), NodeState::Active, false),
        (
            ["node", "decommission", "3"],
            by_id(3),
            NodeState::Leaving,
            false,
        ),
        (
            ["node", "replace", "n3"],
            by_name("n3"),
            NodeState::Leaving,
            true,
        ),
    ] {
        let cluster = cluster();
        let ended = against(&cluster, &words).await;
        assert_eq!(ended.code(), 0, "{words:?}");
        assert!(ended.progress.is_empty());
        let asked = cluster.asked();
        let expected = wire::SetNodeStateRequest {
            node: Some(node),
            state: state.into(),
            only_if_down,
        };
        assert_eq!(asked, [expected], "{words:?}");
    }
}

#[tokio::test]
async fn a_drain_is_watched_until_the_node_leads_nothing() {
    let mut cluster = cluster();
    cluster.then(|it| it.nodes[2].partitions_led = 2);
    cluster.then(|it| it.nodes[2].partitions_led = 1);
    cluster.then(|it| it.maybe_old = true);
    cluster.then(|it| {
        it.maybe_old = false;
        it.nodes[2].partitions_led = 0;
    });
    let ended = against(&cluster, &["node", "drain", "n3", "--wait"]).await;
    assert_eq!(ended.code(), 0);
    check(
        "drain",
        &format!("{}---\n{}", ended.progress, ended.results),
    );
}

#[tokio::test]
async fn a_departure_is_watched_until_the_node_is_gone() {
    let mut cluster = cluster();
    cluster.then(|it| {
        it.nodes[2].set_state(NodeState::Leaving);
        it.nodes[2].replicas_held = 8;
        it.nodes[2].partitions_led = 3;
    });
    cluster.then(|it| {
        it.nodes[2].replicas_held = 1;
        it.nodes[2].partitions_led = 0;
    });
    cluster.then(|_| {});
    cluster.then(|it| it.nodes[2].replicas_held = 0);
    cluster.then(|it| it.nodes[2].set_state(NodeState::Gone));
    let ended = against(
        &cluster,
        &["node", "decommission", "n3", "--wait", "-o", "json"],
    )
    .await;
    assert_eq!(ended.code(), 0);
    check(
        "decommission",
        &format!("{}---\n{}", ended.progress, ended.results),
    );
}

#[tokio::test]
async fn waiting_ends_after_the_timeout() {
    let mut cluster = cluster();
    cluster.then(|it| it.nodes[2].partitions_led = 2);
    let words = ["node", "drain", "n3", "--wait", "--timeout", "50ms"];
    let ended = against(&cluster, &words).await;
    assert_eq!(ended.code(), 6);
    assert!(
        ended.message().contains("did not finish within 50ms"),
        "{}",
        ended.message()
    );
}

#[tokio::test]
async fn leadership_is_handed_over() {
    let cluster = cluster();
    let words = ["partition", "transfer-leader", "1", "--to", "n3"];
    let ended = against(&cluster, &words).await;
    assert_eq!(
        (ended.code(), &*ended.results),
        (0, "n3 leads partition 1\n")
    );
    let ended = against(&cluster, &[&words[..], &["-o", "json"]].concat()).await;
    assert_eq!(
        ended.results,
        "{\n  \"leader\": 3,\n  \"partition\": 1\n}\n"
    );
}

#[tokio::test]
async fn single_nodes_and_partitions_are_shown() {
    let cluster = cluster();
    let listed = against(&cluster, &["node", "list"]).await;
    check("members", &listed.results);
    for (words, name) in [
        (["node", "get", "n3"], "n3\n"),
        (["node", "get", "3"], "n3\n"),
        (["partition", "get", "1"], "1\n"),
    ] {
        let ended = against(&cluster, &[&words[..], &["-o", "name"]].concat()).await;
        assert_eq!((ended.code(), &*ended.results), (0, name), "{words:?}");
        let ended = against(&cluster, &words).await;
        assert_eq!(ended.results.lines().count(), 2, "{}", ended.results);
    }
    for words in [["node", "get", "n9"], ["partition", "get", "2"]] {
        let ended = against(&cluster, &words).await;
        assert_eq!(ended.code(), 3, "{}", ended.message());
    }
}

#[tokio::test]
async fn a_cluster_is_waited_for_until_it_is_healthy() {
    let mut cluster = cluster();
    let words = ["cluster", "wait", "--timeout", "200ms"];
    let ended = against(&cluster, &words[..2]).await;
    assert_eq!((ended.code(), &*ended.results), (0, "healthy\n"));
    let warning = |kind: &str, what: &str| wire::Finding {
        severity: wire::Severity::Warning.into(),
        kind: kind.to_owned(),
        what: what.to_owned(),
        advice: "do something".to_owned(),
        ..wire::Finding::default()
    };
    let disk = warning("disk-nearly-full", "the disk of n1 has 12 % left");
    cluster.find(vec![disk.clone()]);
    let ended = against(&cluster, &words).await;
    assert_eq!(ended.code(), 0);
    assert!(ended.results.contains("12 % left"), "{}", ended.results);
    // The server decides. Only for one of release 0.5 does the CLI look at the kind.
    for (kind, affects_availability, code) in [
        ("schedule-overdue", None, 0),
        ("of-a-later-release", Some(false), 0),
        ("of-a-later-release", Some(true), 6),
    ] {
        cluster.find(vec![wire::Finding {
            affects_availability,
            ..warning(kind, "something is wrong")
        }]);
        assert_eq!(against(&cluster, &words).await.code(), code, "{kind}");
    }
    cluster.find(vec![disk, warning("node-down", "n2 is down")]);
    let ended = against(&cluster, &words).await;
    assert_eq!(ended.code(), 6);
    assert!(ended.progress.contains("n2 is down"), "{}", ended.progress);
    assert!(ended.results.is_empty());
    let unused = [&words[..], &["--endpoint", "http://127.0.0.1:1"]].concat();
    assert_eq!(typed(&unused).await.code(), 6);
}

#[test]
fn wrong_command_lines_are_rejected() {
    for words in [
        &["node", "drain"][..],
        &["node", "drain", "n1", "--timeout", "1s"],
        &["partition", "transfer-leader", "1"],
        &["partition", "transfer-leader", "x", "--to", "n1"],
        &["cluster", "status", "-o", "xml"],
        &["cluster", "status", "--endpoint", "ftp://h:1"],
        &["backup", "create"],
    ] {
        let parsed = Cli::try_parse_from(std::iter::once(&"longhaul").chain(words));
        let error = parsed.expect_err("rejected");
        assert_eq!(error.exit_code(), 2, "{words:?}");
    }
}
