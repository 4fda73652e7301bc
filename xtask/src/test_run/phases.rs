//! The table of all phases.
//!
//! Phases start in the order of the table, as far as their prerequisites and the machine allow. So long phases come first.

use std::{env, process::Command, time::Duration};

use anyhow::Result;

use super::{Run, counts::Counts, log::Log, rust_tests};
use crate::{build_env::BuildEnv, chaos, dashboard, setup, tidy};

/// One step of a test run.
pub(super) struct Phase {
    /// The name on the command line.
    pub(super) name: &'static str,
    pub(super) about: &'static str,
    pub(super) tier: Tier,
    pub(super) load: Load,
    /// Phases that must have passed before this one starts.
    pub(super) after: &'static [&'static str],
    /// The phase fails if it has fewer checks, because some of its tests were not found or did not start then.
    pub(super) checks_min: u64,
    /// Programs without which the phase is skipped.
    pub(super) needs: &'static [&'static str],
    pub(super) work: Work,
}

/// The commands that run a phase.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tier {
    /// `cargo xtask test`. Needs only the tools of the build, and Python.
    Quick,
    /// `cargo xtask test --rest`, and with the quick phases `--all`.
    Rest,
    /// `cargo xtask soak`.
    Soak,
}

/// How a phase uses the machine. It decides which phases run side by side.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Load {
    /// Runs cargo, with the lowest priority, so that tests beside it keep their time limits.
    Compiles,
    /// Keeps about two cores busy.
    Computes,
    /// Has no time limits, and runs beside all others with the lowest priority.
    Background,
    /// Waits most of the time, or is short.
    Waits,
    /// Measures, or has time limits that hold only on an idle machine.
    Alone,
}

/// The programs of a phase.
pub(super) enum Work {
    /// A cargo command whose exit status decides.
    Cargo(&'static [&'static str]),
    /// A script that tests the optimised binary, with its arguments. It ends with a line of counts.
    Suite(&'static [&'static str]),
    /// Anything else.
    Call(fn(&Run, &mut Log) -> Result<Counts>),
}

use Load::{Alone, Background, Compiles, Computes, Waits};
use Tier::{Quick, Rest, Soak};
use Work::{Call, Cargo, Suite};

/// Seeds of each simulation in the quick tier. The other tier continues after them.
const QUICK_SEEDS: &str = "2";

/// Seeds of each simulation in the other tier. Unoptimised, one of a cluster takes several seconds; the soak runs thousands.
const FURTHER_SEEDS: &str = "40";

/// The longest suite takes a quarter of this on two cores.
const SUITE_TIME_MAX: Duration = Duration::from_secs(30 * 60);

const NODE: &[&str] = dashboard::NEEDS;
const PYTHON: &[&str] = &["python3"];

#[rustfmt::skip]
pub(super) const PHASES: &[Phase] = &[
    phase(Quick, "pages", Waits, "builds the dashboard, which the server embeds", Call(pages)).needs(NODE),
    phase(Quick, "tidy", Waits, "structure, wording and links", Call(tidy)).checks(13),
    phase(Quick, "format", Waits, "rustfmt", Cargo(&["fmt", "--all", "--check"])),
    phase(Quick, "build", Compiles, "compiles the Rust tests and a server with assertions", Call(rust_tests::build)).after(&["pages"]),
    phase(Rest, "release", Compiles, "compiles the optimised server", Call(release)).after(&["pages"]),
    phase(Quick, "rust", Computes, "the Rust tests, and the corpora of the fuzz targets", Call(rust)).after(&["build"]).checks(1900),
    phase(Quick, "clippy", Compiles, "lints of Rust", Cargo(&["clippy", "--workspace", "--all-targets", "--", "--deny", "warnings"])).after(&["pages"]),
    phase(Quick, "seeds", Waits, "a few seeds of the simulations", Call(seeds)).after(&["build"]).checks(2),
    phase(Quick, "readme", Waits, "the README's program", Call(readme)).after(&["build"]).needs(PYTHON),
    phase(Quick, "failover", Waits, "three real nodes, of which one is killed", Call(failover)).after(&["build"]),

    suite("dashboard", Computes, "the dashboard in a browser, with a fake and a real server", &["ui/test/run.sh"]).needs(NODE).checks(306),
    suite("python", Waits, "the Python SDK, and the data and nodes of earlier releases", &["tests/sdk/python/run.sh"]).needs(PYTHON).checks(525),
    suite("nuget", Computes, "the NuGet packages", &["tests/dotnet/run.sh"]).checks(218),
    suite("proxies", Waits, "SDKs behind nginx and Traefik", &["tests/proxy/run.sh"]).needs(PYTHON).checks(17),
    suite("buckets", Waits, "continuous backup, restore, standby and recovery, with S3 and Azure", &["tests/buckets/run.sh"]).needs(PYTHON).checks(45),
    suite("javascript", Waits, "the JavaScript SDK", &["tests/sdk/javascript/run.sh"]).needs(NODE).checks(256),
    suite("java", Computes, "the Java SDK", &["tests/sdk/java/run.sh"]).needs(&["javac", "mvn"]).checks(120),
    suite("dotnet", Computes, "the .NET SDK", &["tests/sdk/dotnet/run.sh"]).checks(120),
    suite("go", Waits, "the Go SDK", &["tests/sdk/go/run.sh"]).needs(&["go"]).checks(52),
    suite("crate", Computes, "the Rust SDK as a package", &["tests/sdk/rust/run.sh"]).needs(PYTHON).checks(13),
    suite("quickstarts", Computes, "the programs of the manual and of the page Connect", &["tests/quickstart/run.sh", "--without", "README"]).needs(PYTHON).checks(11),
    suite("sign-in", Computes, "sign-in with Azure's libraries", &["tests/sdk/identity/run.sh"]).needs(PYTHON).checks(27),
    suite("install", Waits, "the archive, the Debian package and the image", &["tests/install/run.sh"]).needs(PYTHON).checks(15),
    suite("agents", Waits, "agents of Microsoft's Agent Framework", &["tests/sdk/agents/run.sh"]).needs(PYTHON).checks(3),
    // Not at the beginning of `python`, whose orchestrations miss their time limits while a Kubernetes starts.
    suite("kubernetes", Waits, "the chart in a real Kubernetes", &["tests/kubernetes/run.sh"]).needs(PYTHON).checks(54),
    suite("crash", Computes, "one node that is killed 50 times under load", &["tests/crash/run.sh", "--rounds", "50"]).needs(PYTHON).checks(21),
    phase(Rest, "chaos", Computes, "real nodes that are stopped, cut off and restarted", Call(short_chaos)).after(&["build", "release"]).checks(4),
    phase(Rest, "simulation", Background, "more seeds, and planted bugs that must be caught", Call(simulation)).after(&["build"]).checks(42),
    suite("contracts", Waits, "proto/ against the packages of the official SDKs", &["tests/contract/run.sh"]).after(&[]).needs(PYTHON).checks(27),
    suite("alerts", Waits, "the alert rules", &["deploy/monitoring/test.sh"]).after(&[]).checks(86),
    suite("linters", Waits, "linters of Python, shell, TypeScript, JavaScript and Go; cargo deny", &["tests/lint/run.sh"]).after(&[]).needs(PYTHON).checks(9),
    phase(Rest, "rustdoc", Compiles, "the documentation of the crates, and its examples", Call(rustdoc)).after(&["build"]).checks(12),

    phase(Soak, "soak-simulation", Alone, "10,000 seeds of a node and of a cluster", Call(soak_simulation)).after(&["pages"]).checks(2),
    phase(Soak, "soak-properties", Alone, "20,000 cases of each property of the engine and the store", Call(soak_properties)).after(&["build"]),
    phase(Soak, "soak-limiter", Alone, "2,000 seeds of the limiter's model", Cargo(&["test", "--profile=soak", "--package=longhaul-limiter", "--test=model", "--", "--ignored"])),
    phase(Soak, "soak-chaos", Alone, "every fault on real nodes, for an hour", Call(soak_chaos)).after(&["build", "release"]).checks(22),
    phase(Soak, "soak-crash", Alone, "one node that is killed 500 times", Suite(&["tests/crash/run.sh", "--rounds", "500"])).after(&["release"]).needs(PYTHON),
    phase(Soak, "soak-fuzz", Alone, "five minutes of search with each fuzz target", Call(soak_fuzz)).needs(&["cargo-fuzz"]),
    phase(Soak, "soak-benchmarks", Alone, "the benchmarks of one node", Call(soak_benchmarks)).after(&["release"]),
];

const fn phase(
    tier: Tier,
    name: &'static str,
    load: Load,
    about: &'static str,
    work: Work,
) -> Phase {
    Phase {
        name,
        about,
        tier,
        load,
        after: &[],
        checks_min: 1,
        needs: &[],
        work,
    }
}

/// Returns a phase that tests the optimised binary from outside.
const fn suite(
    name: &'static str,
    load: Load,
    about: &'static str,
    command: &'static [&'static str],
) -> Phase {
    phase(Rest, name, load, about, Suite(command)).after(&["release"])
}

impl Phase {
    const fn after(self, after: &'static [&'static str]) -> Self {
        Self { after, ..self }
    }

    const fn checks(self, checks_min: u64) -> Self {
        Self { checks_min, ..self }
    }

    const fn needs(self, needs: &'static [&'static str]) -> Self {
        Self { needs, ..self }
    }

    /// Returns after what time one of its programs counts as hanging. Compilers and soak tests may take any time.
    pub(super) fn time_limit(&self) -> Duration {
        match self.work {
            Suite(_) if self.tier != Soak => SUITE_TIME_MAX,
            _ => Duration::MAX,
        }
    }

    /// Runs the phase, and returns the counts of its checks.
    pub(super) fn run(&self, run: &Run, log: &mut Log) -> Result<Counts> {
        if let Some(program) = self
            .needs
            .iter()
            .find(|program| !setup::is_on_path(program))
        {
            return log.skip(&format!("{program} is not installed"));
        }
        match self.work {
            Cargo(args) => log.check(run.build.cargo_in_background(args)),
            Suite(command) => log.suite(script(run, command)?),
            Call(work) => work(run, log),
        }
    }
}

impl Tier {
    pub(super) fn name(self) -> &'static str {
        match self {
            Quick => "quick",
            Rest => "rest",
            Soak => "soak",
        }
    }
}

/// Returns the command that runs a script of this repository with the optimised binary.
fn script(run: &Run, command: &[&str]) -> Result<Command> {
    let mut bash = run.build.command("bash");
    // `cargo xtask` in a script would wait for the phase that compiles.
    bash.args(command)
        .env("LONGHAUL_BIN", run.build.binary())
        .env("XTASK", env::current_exe()?);
    Ok(bash)
}

fn pages(run: &Run, log: &mut Log) -> Result<Counts> {
    log.check(dashboard::command(&run.root))
}

fn tidy(run: &Run, log: &mut Log) -> Result<Counts> {
    let rules = tidy::check(&run.root, log)?.into_iter();
    Ok(rules.fold(Counts::default(), |sum, holds| {
        sum + Counts::of_check(holds)
    }))
}

fn release(run: &Run, log: &mut Log) -> Result<Counts> {
    log.check(match &run.shared {
        Some(shared) => shared.optimised_server(&run.root)?,
        None => run.build.optimised_server(),
    })
}

fn is_simulation(program: &rust_tests::Program) -> bool {
    program.name.starts_with("sim/") && program.name != "sim/longhaul_sim"
}

fn rust(run: &Run, log: &mut Log) -> Result<Counts> {
    rust_tests::run(
        run,
        log,
        BuildEnv::command,
        |program| !is_simulation(program),
        &[],
        &[],
    )
}

fn seeds(run: &Run, log: &mut Log) -> Result<Counts> {
    let variables = [("LONGHAUL_SIM_SEEDS", QUICK_SEEDS)];
    rust_tests::run(
        run,
        log,
        BuildEnv::command,
        is_simulation,
        &["every_promise"],
        &variables,
    )
}

fn simulation(run: &Run, log: &mut Log) -> Result<Counts> {
    rust_tests::run(
        run,
        log,
        BuildEnv::command_in_background,
        is_simulation,
        &[],
        &[
            ("LONGHAUL_SIM_FIRST", QUICK_SEEDS),
            ("LONGHAUL_SIM_SEEDS", FURTHER_SEEDS),
        ],
    )
}

fn readme(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut quickstart = script(run, &["tests/quickstart/run.sh", "README"])?;
    quickstart.env("LONGHAUL_BIN", run.build.debug_binary());
    log.suite(quickstart)
}

fn failover(run: &Run, log: &mut Log) -> Result<Counts> {
    let args = ["K1", "--rounds", "1", "--brief", "--plain"];
    log.suite(chaos::command(
        &run.build,
        "debug",
        &run.build.debug_binary(),
        args,
    ))
}

fn short_chaos(run: &Run, log: &mut Log) -> Result<Counts> {
    log.suite(chaos::command(
        &run.build,
        "debug",
        &run.build.binary(),
        ["short"],
    ))
}

fn rustdoc(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut doc = run.build.cargo_in_background(&[
        "doc",
        "--workspace",
        "--lib",
        "--no-deps",
        "--keep-going",
    ]);
    doc.env("RUSTDOCFLAGS", "--deny warnings");
    let examples =
        run.build
            .cargo_in_background(&["test", "--workspace", "--doc", "--no-fail-fast"]);
    Ok(log.check(doc)? + log.rust_tests(examples)?)
}

fn soak_simulation(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut cargo = run.build.cargo(&[
        "test",
        "--profile=soak",
        "--package=longhaul-sim",
        "--no-fail-fast",
        "every_promise",
    ]);
    cargo.env("LONGHAUL_SIM_SEEDS", "10000");
    log.rust_tests(cargo)
}

fn soak_properties(run: &Run, log: &mut Log) -> Result<Counts> {
    let packages = [
        "--package=longhaul-engine",
        "--package=longhaul-storage",
        "--package=longhaul-wal",
    ];
    let mut cargo = run
        .build
        .cargo(&["test", "--profile=soak", "--no-fail-fast"]);
    cargo.args(packages).env("PROPTEST_CASES", "20000");
    log.rust_tests(cargo)
}

fn soak_chaos(run: &Run, log: &mut Log) -> Result<Counts> {
    let args = ["all", "--minutes", "60"];
    log.suite(chaos::command(
        &run.build,
        "debug",
        &run.build.binary(),
        args,
    ))
}

fn soak_fuzz(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut xtask = run.build.command(env::current_exe()?);
    xtask.args(["fuzz", "--seconds", "300"]);
    log.check(xtask)
}

fn soak_benchmarks(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut benchmarks = script(run, &["benches/node.sh"])?;
    benchmarks
        .arg(run.logs().join("benchmarks"))
        .env("LONGHAUL", run.build.binary());
    log.check(benchmarks)
}

/// Returns a phase for tests, which never runs.
#[cfg(test)]
pub(super) fn example(name: &'static str) -> Phase {
    phase(Quick, name, Waits, "", Cargo(&[]))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn prerequisites_come_earlier_and_in_no_later_tier() {
        for (index, phase) in PHASES.iter().enumerate() {
            let earlier = |name: &str| PHASES[..index].iter().find(|other| other.name == name);
            assert!(earlier(phase.name).is_none(), "{} stands twice", phase.name);
            for name in phase.after {
                let needed = earlier(name).unwrap_or_else(|| panic!("{} needs {name}", phase.name));
                assert!(
                    phase.tier != Quick || needed.tier == Quick,
                    "{} needs {name}",
                    phase.name
                );
            }
        }
    }

    #[test]
    fn every_suite_of_the_repository_has_a_phase() {
        let root = Path::new("..");
        let files = crate::files::sources(&root).expect("listed");
        let suites = files
            .iter()
            .filter(|path| path.ends_with("run.sh") && !path.starts_with("benches"));
        for suite in suites {
            let runs_it = |phase: &Phase| matches!(phase.work, Suite(command) if Path::new(command[0]) == suite);
            assert!(
                PHASES.iter().any(runs_it),
                "no phase runs {}",
                suite.display()
            );
        }
    }
}
