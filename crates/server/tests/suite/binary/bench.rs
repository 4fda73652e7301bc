//! The servers that `longhaul bench` starts for itself.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use super::dev::{Dev, longhaul};

fn bench() -> Command {
    let mut command = longhaul(&["bench", "run", "hello5", "--spawn"]);
    command.args(["--orchestrations", "20", "--unit-duration", "0s"]);
    command
}

fn run(command: &mut Command) {
    let output = command.output().expect("the binary runs");
    assert!(output.status.success(), "{output:?}");
}

fn is_empty(dir: &Path) -> bool {
    fs::read_dir(dir).expect("a directory").next().is_none()
}

#[test]
fn an_unoptimized_build_says_so_in_its_banner_version_and_benchmarks() {
    let server = Dev::start(&["--ephemeral"]);
    let mut bench = longhaul(&["bench", "run", "hello", "--orchestrations=1"]);
    bench.args(["--unit-duration=0s", "-e", server.told("Connection string")]);
    let [bench, version] = [bench, longhaul(&["version"])]
        .map(|mut command| String::from_utf8(command.output().unwrap().stderr).unwrap());
    for (text, notice) in [
        (server.told_of("Build").unwrap_or_default(), "unoptimized"),
        (&version, "this build is unoptimized"),
        (&bench, "this build is unoptimized"),
        (&bench, "the server is unoptimized"),
    ] {
        assert_eq!(text.contains(notice), cfg!(debug_assertions), "{text}");
    }
}

#[test]
fn a_benchmark_with_the_configuration_of_a_node_leaves_its_cluster_bucket_and_audit_log_alone() {
    let [config, written] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let node = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, dir) = (node.local_addr().unwrap(), written.path().display());
    let file = config.path().join("longhaul.toml");
    let settings = format!(
        "[cluster]\nname = 'b'\npeers = ['a={address}']\nadvertise = '{address}'\n\
         [listen]\npeers = '{address}'\nmetrics = '{address}'\n\
         [backup]\nurl = 'file://{dir}'\n\
         [auth]\naudit_file = '{dir}/audit.log'\n"
    );
    fs::write(&file, settings).unwrap();

    run(bench().env("LONGHAUL_CONFIG", &file));

    assert!(is_empty(written.path()));
    node.set_nonblocking(true).unwrap();
    assert!(node.accept().is_err());
}

#[test]
fn a_benchmark_uses_the_bucket_of_its_own_file_and_not_that_of_the_environment() {
    let [config, own, other] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let [own_url, other_url] = [&own, &other].map(|it| format!("file://{}", it.path().display()));
    let file = config.path().join("longhaul.toml");
    fs::write(&file, format!("[backup]\nurl = '{own_url}'\n")).unwrap();

    run(bench()
        .arg(format!("--server-arg=--config={}", file.display()))
        .env("LONGHAUL_BACKUP__URL", other_url));

    assert!(!is_empty(own.path()));
    assert!(is_empty(other.path()));
}

#[test]
fn a_realistic_benchmark_sets_retention_on_its_own_task_hub_and_reports_costs() {
    let server = Dev::start(&["--ephemeral"]);
    let endpoint = format!("http://127.0.0.1:{}", server.port());
    let json = |line: &str| -> Value {
        let mut command = longhaul(&line.split(' ').collect::<Vec<_>>());
        command.args(["--endpoint", endpoint.as_str(), "--output", "json"]);
        let output = command.output().expect("the binary runs");
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice(&output.stdout).expect("the output is JSON")
    };
    let before = json("hub get default");

    let report = json(
        "bench run hello5 --orchestrations 4 --unit-duration 0s --timeout 600s \
         --random-ids --document-bytes 1000 --activity-delay 1ms --retention 1h",
    );

    assert_eq!(report["orchestrations"], 4, "{report}");
    assert_eq!(report["retention"]["period_s"], 3_600, "{report}");
    let intervals = report["timeline"].as_array().unwrap().iter();
    let completed = intervals.map(|it| it["orchestrations"].as_u64().unwrap());
    assert_eq!(completed.sum::<u64>(), 4, "{report}");
    for kind in ["runtime", "wal"] {
        let cost = &report["nodes"][0]["threads"][kind];
        assert!(cost["cpu_us_per_orchestration"].is_number(), "{report}");
    }
    assert!(before["retention"].is_object(), "{before}");
    assert_eq!(json("hub get default")["retention"], before["retention"]);
}
