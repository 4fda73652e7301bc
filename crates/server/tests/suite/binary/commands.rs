//! Tests of the output and exit codes of the commands.

use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::Signal;

use crate::binary::dev::{Dev, http_get, longhaul, path_text};

/// Checks that the command fails, with an error that contains all of `parts`.
#[track_caller]
fn check_fails(mut command: Command, parts: &[&str]) {
    let output = command.output().expect("runs");
    let error = String::from_utf8(output.stderr).expect("text");
    assert_eq!(output.status.code(), Some(1), "{error}");
    for part in parts {
        assert!(error.contains(part), "{part:?} in {error:?}");
    }
}

#[test]
fn dev_prints_how_to_connect_and_stops_cleanly() {
    for signal in [Signal::TERM, Signal::INT] {
        let dir = tempfile::tempdir().expect("a directory");
        let data = dir.path().join("data");
        let dev = Dev::start(&["--data", path_text(&data), "--hub", "a", "--hub", "b"]);
        assert_ne!(dev.port(), 0);
        assert!(
            dev.told("Connection string")
                .ends_with(";TaskHub=a;Authentication=None")
        );
        let canonical = data.canonicalize().expect("created");
        assert_eq!(dev.told("Data"), path_text(&canonical));
        assert!(dev.told("Task hubs").starts_with("a, b"));
        assert!(dev.told("Dashboard").starts_with("http://localhost:"));
        let (status, log) = dev.stop(signal);
        assert_eq!(status.code(), Some(0), "{log}");
        assert!(log.contains("stopped"), "{log}");
    }
}

#[test]
fn the_grpc_port_tells_a_browser_where_the_dashboard_is() {
    let dev = Dev::start(&["--ephemeral"]);
    let page = http_get(("127.0.0.1", dev.port()), "/");
    let (_, port) = dev.told("Dashboard").rsplit_once(':').expect("a port");
    for part in [" 200 OK", "text/plain", &format!("is on port {port} ")] {
        assert!(page.contains(part), "{part:?} in {page:?}");
    }
}

#[test]
fn a_mistyped_command_gets_a_tip_but_never_its_opposite() {
    for (command, tip) in [
        (["schedule", "puase"], Some("'pause'")),
        (["schedule", "unpause"], None),
        (["schedule", "update"], None),
        (["node", "undrain"], None),
    ] {
        let output = longhaul(&command).output().expect("runs");
        let error = String::from_utf8(output.stderr).expect("text");
        assert_eq!(output.status.code(), Some(2), "{error}");
        let shown = error.lines().find(|line| line.contains("tip:"));
        let suggested = shown.and_then(|line| line.rsplit(' ').next());
        assert_eq!(suggested, tip, "{error}");
    }
}

#[test]
fn ambiguous_and_long_flags_get_a_short_rejection() {
    let dir = tempfile::tempdir().expect("a directory");
    let (bucket, long) = (
        format!("file://{}", path_text(dir.path())),
        "x".repeat(50_000),
    );
    let key = [
        "key",
        "create",
        "app",
        "--role",
        "reader",
        "--offline",
        "--expires",
    ];
    let verify = ["backup", "verify", &bucket, "--at"];
    for (command, value, code, says) in [
        (&key[..], "6M", 2, "write 6m for minutes, or 6months"),
        (&key, &long, 2, "such as 30s"),
        (&key[..4], &long, 2, "is not a role"),
        (
            &["key", "create", "app", "--hub"][..],
            format!("{long}!").as_str(),
            2,
            "invalid task hub pattern",
        ),
        (
            &verify,
            "2026-12-25 09:14",
            2,
            "'2026-12-25 09:14:00.000-05:00' for your local time",
        ),
    ] {
        let mut command = longhaul(&[command, &[value]].concat());
        let output = command
            .env("TZ", "America/New_York")
            .output()
            .expect("runs");
        let error = String::from_utf8(output.stderr).expect("text");
        assert_eq!(output.status.code(), Some(code), "{error}");
        assert!(error.contains(says) && error.len() < 1_000, "{error}");
    }
}

#[test]
fn ephemeral_data_is_gone_afterwards() {
    let dir = tempfile::tempdir().expect("a directory");
    let args = ["dev", "--port", "0", "--dashboard-port", "0", "--ephemeral"];
    let dev = Dev::ready(
        longhaul(&args)
            .env("TMPDIR", dir.path())
            .stderr(Stdio::piped()),
    );
    let count = || std::fs::read_dir(dir.path()).expect("listed").count();
    assert_eq!(count(), 1);
    let (status, log) = dev.stop(Signal::TERM);
    assert_eq!(status.code(), Some(0), "{log}");
    assert_eq!(count(), 0);
}

#[test]
fn errors_name_the_process_that_uses_a_port_or_directory() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("data");
    let dev = Dev::start(&["--data", path_text(&data)]);
    let (pid, port) = (dev.child.id().to_string(), dev.port().to_string());
    let other = dir.path().join("other");
    check_fails(
        longhaul(&[
            "dev",
            "--port",
            &port,
            "--dashboard-port",
            "0",
            "--data",
            path_text(&other),
        ]),
        &[&port, &pid, "longhaul", "--port"],
    );
    assert!(
        !other.exists(),
        "nothing is created before the ports are ours"
    );
    check_fails(
        longhaul(&[
            "dev",
            "--port",
            "0",
            "--dashboard-port",
            "0",
            "--data",
            path_text(&data),
        ]),
        &[
            path_text(&data.canonicalize().expect("created")),
            &pid,
            "--data",
        ],
    );
}

#[test]
fn logs_are_json_on_demand() {
    let dir = tempfile::tempdir().expect("a directory");
    let dev = Dev::start(&[
        "--data",
        path_text(&dir.path().join("data")),
        "--log-format",
        "json",
    ]);
    let (_, log) = dev.stop(Signal::TERM);
    let lines: Vec<serde_json::Value> = log
        .lines()
        .map(|line| serde_json::from_str(line).expect("JSON"))
        .collect();
    let ready = lines
        .iter()
        .find(|line| line["message"] == "ready")
        .expect("it was ready");
    assert_eq!(ready["level"], "INFO");
    assert!(ready["data"].is_string());
}

#[test]
fn configuration_is_checked_without_starting_anything() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("a.toml");
    std::fs::write(&file, "[listen]\ngrcp = \"localhost:1\"\n").expect("written");
    let check = ["config", "check", "--config", path_text(&file)];
    check_fails(
        longhaul(&check),
        &["a.toml, line 2", "listen.grcp", "listen.grpc"],
    );
    check_fails(
        longhaul(&["server", "--config", path_text(&file)]),
        &["listen.grcp"],
    );

    std::fs::write(&file, "[listen]\ngrpc = \"localhost:1\"\n").expect("written");
    assert!(longhaul(&check).output().expect("runs").status.success());
    let shown = longhaul(&["config", "show", "--origin"])
        .env("LONGHAUL_CONFIG", &file)
        .env("LONGHAUL_WAL__PREWRITE", "true")
        .output()
        .expect("runs");
    let shown = String::from_utf8(shown.stdout).expect("text");
    assert!(
        shown.contains("prewrite = true  # LONGHAUL_WAL__PREWRITE"),
        "{shown}"
    );
    assert!(shown.contains("a.toml, line 2"), "{shown}");
}

#[test]
fn certificates_are_checked_with_the_configuration() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = dir.path().join("cluster");
    let init = [
        "cluster",
        "init",
        "--dir",
        path_text(&cluster),
        "n1=a",
        "n2=b",
    ];
    assert!(longhaul(&init).output().expect("runs").status.success());
    let path_of = |node: &str, file: &str| cluster.join(node).join(file);
    let check = |key: &Path| {
        let files = [
            ("certificate", path_of("n1", "node.pem")),
            ("key", key.to_owned()),
            ("authorities", path_of("n1", "nodes.pem")),
            ("name", "nodes.longhaul".into()),
        ];
        let files = files.map(|(field, file)| format!("{field}={}", path_text(&file)));
        let mut command = longhaul(&["config", "check"]);
        command.env("LONGHAUL_CLUSTER__TLS", files.join(","));
        command
    };
    let output = check(&path_of("n1", "node.key")).output().expect("runs");
    assert!(output.status.success(), "{output:?}");
    check_fails(
        check(Path::new("/nowhere/node.key")),
        &["cluster.tls (LONGHAUL_CLUSTER__TLS)", "/nowhere/node.key"],
    );
    check_fails(check(&path_of("n2", "node.key")), &["cluster.tls"]);
}

#[test]
fn the_version_names_the_commit() {
    let said = |argument| {
        let output = longhaul(&[argument]).output().expect("runs");
        String::from_utf8(output.stdout).expect("text")
    };
    let version = said("version");
    assert_eq!(version, said("--version"));
    let commit = version
        .strip_prefix(concat!("longhaul ", env!("CARGO_PKG_VERSION"), " ("))
        .and_then(|rest| rest.strip_suffix(")\n"));
    let commit = commit.unwrap_or_else(|| panic!("{version}"));

    assert!(commit.len() >= 7, "{version}");

    // The checkout may have newer commits than the build.
    let git = |args: &[&str]| Command::new("git").args(args).output();
    let is_checkout = git(&["rev-parse", "HEAD"]).is_ok_and(|output| output.status.success());
    let is_archive = !include_str!("../../../src/commit.txt").starts_with('$');
    if let Some(named) = option_env!("LONGHAUL_COMMIT") {
        assert!(named.starts_with(commit), "{version}");
    } else if is_checkout && !is_archive {
        let ancestor = git(&["merge-base", "--is-ancestor", commit, "HEAD"]).expect("git runs");
        assert!(ancestor.status.success(), "{version}: {ancestor:?}");
    }
}

#[test]
fn a_setting_that_is_ignored_once_the_cluster_is_formed_says_so() {
    let dir = tempfile::tempdir().expect("a directory");
    for (replicas, is_ignored) in [("1", false), ("3", true)] {
        let mut command = longhaul(&[
            "dev",
            "--port=0",
            "--dashboard-port=0",
            "--data",
            path_text(dir.path()),
        ]);
        let dev = Dev::ready(
            command
                .env("LONGHAUL_CLUSTER__REPLICAS", replicas)
                .stderr(Stdio::piped()),
        );
        let endpoint = format!("--endpoint=http://127.0.0.1:{}", dev.port());
        let health = longhaul(&["cluster", "health", &endpoint])
            .output()
            .expect("runs");
        for text in [
            dev.stop(Signal::TERM).1,
            String::from_utf8(health.stdout).expect("text"),
        ] {
            assert_eq!(
                text.contains("is 3, which is ignored: the cluster was formed with 1"),
                is_ignored,
                "{text}"
            );
        }
    }
}

#[test]
fn an_upgrade_writes_the_settings_that_the_check_advises_and_keeps_comments() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("a.toml");
    let run = |command| {
        let output = longhaul(&["config", command, "--config", path_text(&file)]).output();
        let output = output.expect("runs");
        String::from_utf8([output.stdout, output.stderr].concat()).expect("text")
    };
    for (old, settings) in [
        ("", &["auth.anonymous = \"admin\""][..]),
        (
            "[auth]\nanonymous = 'auto'",
            &["auth.anonymous = \"admin\""],
        ),
        (
            "listen.grpc = '0.0.0.0:1'\nauth = { anonymous = 'none' }",
            &["listen.tls = \"off\"", "auth.anonymous_metrics = true"],
        ),
    ] {
        std::fs::write(&file, format!("# ours\n{old}\n")).expect("written");
        for said in [run("check"), run("keep-access")] {
            // The check rejects `auto` before it gives advice.
            let has_all = settings.iter().all(|it| said.contains(it));
            assert!(has_all || said.contains("\"auto\""), "{old}: {said}");
        }
        assert_eq!(run("check"), "the configuration is valid\n", "{old}");
        assert_eq!(run("keep-access"), "", "{old}");
        let written = std::fs::read_to_string(&file).expect("there");
        assert!(written.contains("# ours\n"), "{written}");
        let copy = std::fs::read_to_string(dir.path().join("a.toml.before-0.6"));
        assert_eq!(copy.expect("there"), format!("# ours\n{old}\n"));
    }
    // Its role for anonymous callers must have come from an environment that this command does not see.
    std::fs::write(&file, "listen.grpc = '0.0.0.0:1'").expect("written");
    let keep = longhaul(&["config", "keep-access", "--config", path_text(&file)]);
    check_fails(keep, &["other machines", "auth.anonymous"]);
}
