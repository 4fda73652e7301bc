//! Tests of the files in `.github`. `tests/lint/run.sh` also runs actionlint on them.

use std::{
    fs,
    path::{self, Path},
    process::Output,
};

use crate::{Task, steps::stand_ins::StandIns};

const WORKFLOWS: [&str; 3] = ["ci.yml", "nightly.yml", "release.yml"];

fn workflow(name: &str) -> String {
    fs::read_to_string(Path::new("../.github/workflows").join(name)).expect(name)
}

/// Returns the arguments of each `cargo xtask` in a workflow, once for each value of the matrix that it uses.
fn xtask_lines(workflow: &str) -> Vec<String> {
    let mut values = Vec::new();
    let mut found = Vec::new();
    for line in workflow.lines().map(str::trim) {
        if let Some(list) = line.strip_prefix("part: [") {
            values = list.trim_end_matches(']').split(", ").collect();
        }
        match line.split_once("cargo xtask ") {
            Some(_) if line.starts_with('#') => {}
            Some((_, args)) if args.contains("${{") => {
                assert!(!values.is_empty(), "no matrix for {line}");
                let expand = |value: &&str| args.replace("${{ matrix.part }}", value);
                found.extend(values.iter().map(expand));
            }
            Some((_, args)) => found.push(args.to_owned()),
            None => {}
        }
    }
    found
}

#[test]
fn xtask_accepts_every_command_of_the_workflows() {
    let lines = WORKFLOWS.map(|name| xtask_lines(&workflow(name))).concat();
    let phases = fs::read_to_string("src/test_run/phases.rs").expect("read");
    for line in &lines {
        assert!(!line.contains("${{"), "{line} has an unknown expression");
        let args: Vec<&str> = line.split(' ').collect();
        if let Err(error) = Task::parse(&args) {
            panic!("cargo xtask {line}: {error:#}");
        }
        if let ["soak", phase] = args[..] {
            assert!(phases.contains(&format!("{phase:?}")), "no phase {phase}");
        }
    }
    for expected in ["test --all", "soak soak-chaos", "release verify arm64"] {
        assert!(lines.iter().any(|line| line == expected), "{lines:?}");
    }
}

#[test]
fn actions_are_pinned_and_jobs_have_only_the_rights_that_they_name() {
    let files = fs::read_dir("../.github/workflows").expect("listed");
    assert_eq!(files.count(), WORKFLOWS.len());
    for name in WORKFLOWS {
        let text = workflow(name);
        for (_, action) in text.lines().filter_map(|line| line.split_once("uses: ")) {
            let (_, revision) = action.split_once('@').unwrap_or_default();
            let hash = revision.chars().take_while(char::is_ascii_hexdigit);
            assert_eq!(hash.count(), 40, "{name}: {action} is not pinned");
        }
        assert!(text.contains("\npermissions: {}\n"), "{name}");
        assert_eq!(
            text.matches("persist-credentials: false").count(),
            text.matches("actions/checkout@").count(),
            "{name}"
        );
    }
}

#[test]
fn publish_job_signs_in_to_nuget_before_the_first_upload() {
    let release = workflow("release.yml");
    let (_, job) = release.split_once("\n  publish:\n").expect("the job");
    let (job, _) = job.split_once("\n\n").expect("the next job");
    let order = [
        "environment: release",
        "id-token: write",
        "env -u ACTIONS_ID_TOKEN_REQUEST_TOKEN cargo xtask",
        "id: nuget\n        uses: NuGet/login@",
        "cargo xtask release publish",
        "NUGET_API_KEY: ${{ steps.nuget.outputs.NUGET_API_KEY }}",
    ];
    assert!(order.map(|part| job.find(part).expect(part)).is_sorted());

    let (_, timeout) = job.split_once("timeout-minutes: ").expect("a timeout");
    let minutes = timeout.lines().next().and_then(|it| it.parse::<u32>().ok());
    assert!(
        minutes.expect("a number") < 60,
        "the key must outlast the job"
    );
    let all = WORKFLOWS.map(workflow).concat();
    assert_eq!(all.matches("id-token:").count(), 1);
    assert!(!all.contains("secrets.NUGET_API_KEY"));
}

#[test]
fn nuget_advisories_fail_only_the_nightly_audit() {
    let root = Path::new("..");
    let mut strict = 0;
    for path in crate::files::sources(root).expect("listed") {
        if path
            .extension()
            .is_none_or(|it| it != "csproj" && it != "props")
        {
            continue;
        }
        let project = fs::read_to_string(root.join(&path)).expect("read");
        if project.contains("<TreatWarningsAsErrors>true") {
            // The last assignment wins.
            let exempt = project
                .lines()
                .rfind(|it| it.contains("<WarningsNotAsErrors>"));
            assert!(
                exempt.is_some_and(|it| it.contains("NU1901;NU1902;NU1903;NU1904")),
                "{}",
                path.display()
            );
            strict += 1;
        }
    }
    assert!(strict > 0);
    for name in WORKFLOWS {
        assert_eq!(
            workflow(name).contains("run: dotnet/audit.sh"),
            name == "nightly.yml"
        );
    }
}

/// Returns stand-ins with the variables of a runner that GitHub hosts.
fn hosted_runner() -> StandIns {
    let mut tools = StandIns::new();
    tools.set("RUNNER_ENVIRONMENT", "github-hosted");
    for (name, path) in [
        ("HOME", "home"),
        ("CONDA", ""),
        ("RUNNER_TEMP", "temp"),
        ("GITHUB_PATH", "path"),
    ] {
        let path = tools.path(path);
        tools.set(name, path.to_string_lossy().trim_end_matches('/'));
    }
    tools
}

fn runner_script(tools: &StandIns, args: &[&str]) -> Output {
    let script = path::absolute("../.github/runner.sh").expect("working directory");
    tools.command(&script).args(args).output().expect("started")
}

#[test]
fn runner_script_changes_no_other_machine() {
    for environment in ["", "self-hosted"] {
        let mut tools = hosted_runner();
        tools.set("RUNNER_ENVIRONMENT", environment);
        for args in [&["prepare"][..], &["rust"], &["as-root", "id"]] {
            assert!(!runner_script(&tools, args).status.success());
        }
        assert_eq!(tools.take_calls(), [""; 0]);
    }
}

#[test]
fn prepared_runner_has_micromamba_in_later_steps_unless_an_installation_fails() {
    let mut tools = hosted_runner();
    let output = runner_script(&tools, &["prepare"]);
    assert!(output.status.success(), "{output:?}");
    let directory = format!("{}\n", tools.path("temp/micromamba/bin").display());
    assert_eq!(tools.read("path"), directory);

    for call in 1..=tools.take_calls().len() {
        tools.set("FAIL_BEFORE", &call.to_string());
        let output = runner_script(&tools, &["prepare"]);
        assert!(!output.status.success(), "{:?}", tools.take_calls());
        tools.take_calls();
    }
}

#[test]
fn root_gets_the_cache_and_no_secret_and_returns_the_files_after_a_failure() {
    let mut tools = hosted_runner();
    tools.set("GH_TOKEN", "secret");
    let command = r#"echo "$CI $HOME $LONGHAUL_CACHE [$GH_TOKEN]"; exit 3"#;
    let output = runner_script(&tools, &["as-root", "bash", "-c", command]);
    assert_eq!(output.status.code(), Some(3));
    let cache = tools.path("home/.cache/longhaul");
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        format!("true /root {} []\n", cache.display())
    );
    let calls = tools.take_calls();
    let last = calls.last().expect("calls");
    assert!(last.starts_with("sudo chown "), "{calls:?}");
    assert!(last.contains("~/home/.cache/longhaul"), "{last}");
}
