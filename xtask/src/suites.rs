//! The test runs: their phases, and the commands of each phase.

use std::{path::Path, process::ExitCode};

use anyhow::{Result, ensure};

use crate::{
    build_env::{self, BuildEnv},
    cache, chaos,
    counts::Counts,
    dashboard, fuzz,
    phases::{self, Outcome, Report},
    setup,
    shared_target::SharedTarget,
    tidy,
};

/// Number of rounds of the kill -9 suite in a complete run.
pub(crate) const CRASH_ROUNDS: u32 = 50;

/// The deterministic simulation. It is a separate workspace, compiled with the flags in its cargo configuration.
const SIMULATION: &str = "chaos/sim";

/// The fuzz targets and their corpora.
const FUZZ_PACKAGE: &str = "longhaul-fuzz";

/// Replays the corpora. The arguments name the whole workspace, because cargo would otherwise choose other features of
/// dependencies and recompile them.
const FUZZ_REPLAY: [&str; 5] = ["test", "--workspace", "--no-fail-fast", "--test", "fuzz"];

/// A suite that tests the server from outside, with an official SDK or a browser.
struct OuterSuite {
    name: &'static str,
    script: &'static str,
    /// Commands that print the version of each tool that the suite needs. They fail if the tool is missing.
    needs: &'static [&'static [&'static str]],
}

const OUTER_SUITES: [OuterSuite; 16] = [
    OuterSuite {
        name: "Python SDK",
        script: "tests/sdk/python/run.sh",
        needs: &[&["python3", "--version"]],
    },
    OuterSuite {
        name: "JavaScript SDK",
        script: "tests/sdk/javascript/run.sh",
        needs: &[&["node", "--version"], &["npm", "--version"]],
    },
    OuterSuite {
        name: "Java SDK",
        script: "tests/sdk/java/run.sh",
        needs: &[&["javac", "-version"], &["mvn", "--version"]],
    },
    OuterSuite {
        name: "Go SDK",
        script: "tests/sdk/go/run.sh",
        needs: &[&["go", "version"]],
    },
    OuterSuite {
        name: ".NET SDK",
        script: "tests/sdk/dotnet/run.sh",
        needs: &[],
    },
    OuterSuite {
        name: "Rust SDK as a package",
        script: "tests/sdk/rust/run.sh",
        needs: &[&["python3", "--version"]],
    },
    OuterSuite {
        name: "NuGet packages",
        script: "tests/dotnet/run.sh",
        needs: &[],
    },
    OuterSuite {
        name: "SDKs' contracts",
        script: "tests/contract/run.sh",
        needs: &[&["python3", "--version"]],
    },
    OuterSuite {
        name: "agents",
        script: "tests/sdk/agents/run.sh",
        needs: &[&["python3", "--version"]],
    },
    OuterSuite {
        name: "sign-in with Azure's libraries",
        script: "tests/sdk/identity/run.sh",
        needs: &[&["python3", "--version"]],
    },
    OuterSuite {
        name: "quickstarts",
        script: "tests/quickstart/run.sh",
        needs: &[&["python3", "--version"]],
    },
    OuterSuite {
        name: "dashboard",
        script: "ui/test/run.sh",
        needs: &[&["node", "--version"], &["npm", "--version"]],
    },
    OuterSuite {
        name: "installation",
        script: "tests/install/run.sh",
        needs: &[&["python3", "--version"]],
    },
    OuterSuite {
        name: "proxies",
        script: "tests/proxy/run.sh",
        needs: &[&["python3", "--version"]],
    },
    OuterSuite {
        name: "Kubernetes",
        script: "tests/kubernetes/run.sh",
        needs: &[&["python3", "--version"]],
    },
    OuterSuite {
        name: "alert rules",
        script: "deploy/monitoring/test.sh",
        needs: &[],
    },
];

/// Runs all phases.
pub(crate) fn test(root: &Path) -> Result<ExitCode> {
    with_build(root, |report, build| {
        report.phase("tidy", || tidy::check(root));
        report.phase("dashboard build", || dashboard::build(root));
        static_checks(report, build);
        let all = ["test", "--workspace", "--no-fail-fast"];
        let all = [all.as_slice(), &["--exclude", FUZZ_PACKAGE]].concat();
        report.phase("tests", || phases::cargo_tests(build.cargo(&all)));
        report.phase("fuzz corpora", || {
            phases::cargo_tests(build.cargo(&FUZZ_REPLAY))
        });
        let built = release_build(report, build);
        for suite in &OUTER_SUITES {
            report.phase(suite.name, || outer_suite(root, build, built, suite));
        }
        report.phase("kill -9", || crash_suite(root, build, built, CRASH_ROUNDS));
        report.phase("chaos", || chaos::short(build, built));
        let simulation = build.of_workspace(SIMULATION, "sim");
        report.phase("simulation", || {
            phases::cargo_tests(simulation.cargo(&["test", "--no-fail-fast"]))
        });
    })
}

/// Runs only the kill -9 suite.
pub(crate) fn crash(root: &Path, rounds: u32) -> Result<ExitCode> {
    with_build(root, |report, build| {
        let built = release_build(report, build);
        report.phase("kill -9", || crash_suite(root, build, built, rounds));
    })
}

/// Searches with the fuzz targets.
pub(crate) fn fuzz(root: &Path, options: &fuzz::Options) -> Result<ExitCode> {
    setup::prepare()?;
    fuzz::run(root, &BuildEnv::of_checkout(root), options)
}

/// Runs the checks that need no build.
pub(crate) fn tidy(root: &Path) -> Result<ExitCode> {
    let mut report = Report::new();
    report.phase("tidy", || tidy::check(root));
    Ok(report.finish())
}

/// Prepares the machine, then runs `phases` in a target directory that all checkouts share.
fn with_build(root: &Path, phases: impl FnOnce(&mut Report, &BuildEnv)) -> Result<ExitCode> {
    let mut report = Report::new();
    if !report.phase("setup", || setup::prepare().map(|()| Counts::ONE_PASSED)) {
        return Ok(report.finish());
    }
    if build_env::chosen_target().is_some() {
        phases(&mut report, &BuildEnv::of_checkout(root));
        return Ok(report.finish());
    }
    let target = SharedTarget::claim(cache::dir()?.join("test-target"), root)?;
    target.make_room()?;
    phases(
        &mut report,
        &BuildEnv::with_target(root, target.dir().to_owned()),
    );
    Ok(report.finish())
}

fn static_checks(report: &mut Report, build: &BuildEnv) {
    let simulation = build.of_workspace(SIMULATION, "sim");
    for (name, build) in [("the workspace", build), ("the simulation", &simulation)] {
        let format = ["fmt", "--all", "--check"];
        report.phase(&format!("format of {name}"), || {
            phases::check(build.cargo(&format))
        });
        let lints = ["clippy", "--workspace", "--all-targets"];
        let lints = [lints.as_slice(), &["--", "--deny", "warnings"]].concat();
        report.phase(&format!("lints of {name}"), || {
            phases::check(build.cargo(&lints))
        });
    }
}

fn release_build(report: &mut Report, build: &BuildEnv) -> bool {
    report.phase("release build", || phases::check(build.optimised_server()))
}

fn outer_suite(root: &Path, build: &BuildEnv, built: bool, suite: &OuterSuite) -> Result<Outcome> {
    let missing = suite.needs.iter().find(|command| !setup::succeeds(command));
    if let Some(command) = missing {
        println!(
            "SKIPPED: `{}` fails, so the {} suite cannot run",
            command.join(" "),
            suite.name
        );
        return Ok(Counts::ONE_SKIPPED.into());
    }
    script(root, build, built, suite.script, &[])
}

fn crash_suite(root: &Path, build: &BuildEnv, built: bool, rounds: u32) -> Result<Outcome> {
    let rounds = rounds.to_string();
    script(
        root,
        build,
        built,
        "tests/crash/run.sh",
        &["--rounds", &rounds],
    )
}

/// Runs a script of this repository against the optimised binary.
fn script(
    root: &Path,
    build: &BuildEnv,
    built: bool,
    script: &str,
    args: &[&str],
) -> Result<Outcome> {
    ensure!(built, "there is no binary to test");
    let script = root.join(script);
    ensure!(script.is_file(), "{} is missing", script.display());
    let mut command = build.command("bash");
    command
        .arg(script)
        .args(args)
        .env("LONGHAUL_BIN", build.binary());
    phases::suite(command)
}
