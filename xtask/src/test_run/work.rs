//! The work of the phases that are more than one script or one call of cargo.

use std::{env, io::Write};

use anyhow::Result;

use super::{
    Run,
    counts::Counts,
    log::Log,
    rust_tests::{self, Tests},
    source_copy,
};
use crate::{
    build_env::{Profile, QUICK_SELECTION},
    chaos, dashboard,
    release::names::CRATES,
    tidy,
};

/// Seeds of each simulation in the quick tier.
const QUICK_SEEDS: &str = "2";

/// Seeds of each simulation in CI, after those of the quick tier.
const FURTHER_SEEDS: &str = "40";

/// Seeds of the soak: of a node, of a cluster, and with faults that last for minutes.
const SOAK_SEEDS_OF_NODE: usize = 10_000;
const SOAK_SEEDS_OF_CLUSTER: usize = 2_000;
const SOAK_SEEDS_OF_LONG_FAULTS: usize = 10_000;
const SOAK_SEEDS_OF_TENANTS: usize = 2_000;
const SOAK_SEEDS_OF_SCHEDULES: usize = 2_000;

/// Seeds of the soak that one process runs. Each seed leaves about 4 MB behind, because not all of its nodes are freed.
const SOAK_SEEDS_OF_PROCESS: usize = 1_000;

/// The test program of the simulation, and the parts of the names of its tests that search seeds and that plant bugs.
const SIMULATION: &str = "sim/suite";
const SEARCH: &str = "every_promise";
const PLANTED_BUGS: &str = "sabotage::";

const SIMULATION_TESTS: Tests = Tests {
    profile: Profile::Ci,
    programs: |name| name == SIMULATION,
    ..Tests::ALL
};

/// Arguments of the chaos tool that kill a single node. Five rounds kill it six times.
const KILLS: &str = "K2 --nodes 1 --sdk python --brief --plain";
/// Arguments of the chaos tool that damage and fill disks. The load is light, so that snapshots and scrubs stay short.
const DISK_FAULTS: &str = "D14 --brief --partitions 4 --drivers 2 --pulses 3";

pub(super) fn pages(run: &Run, log: &mut Log) -> Result<Counts> {
    log.check(dashboard::command(&run.root))
}

pub(super) fn typescript(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut npm = run.checkout.command("npm");
    npm.args(["--prefix=ui", "run", "check"]);
    log.check(npm)
}

pub(super) fn sources(run: &Run, _: &mut Log) -> Result<Counts> {
    if run.build.root() != run.root {
        source_copy::update(&run.root, run.build.root())?;
    }
    Ok(Counts::of_check(true))
}

pub(super) fn tidy(run: &Run, log: &mut Log) -> Result<Counts> {
    let rules = tidy::check(&run.root, log)?.into_iter();
    Ok(rules.fold(Counts::default(), |sum, holds| {
        sum + Counts::of_check(holds)
    }))
}

pub(super) fn format(run: &Run, log: &mut Log) -> Result<Counts> {
    log.check(run.checkout.cargo(&["fmt", "--all", "--check"]))
}

pub(super) fn release(run: &Run, log: &mut Log) -> Result<Counts> {
    log.check(run.build.build_server(Profile::Release))
}

pub(super) fn ci_server(run: &Run, log: &mut Log) -> Result<Counts> {
    log.check(run.build.build_server(Profile::Ci))
}

pub(super) fn ci_chaos(run: &Run, log: &mut Log) -> Result<Counts> {
    let args = ["build", "--workspace", "--bin=longhaul-chaos"];
    let mut cargo = run.build.cargo(&args);
    cargo.arg(Profile::Ci.option());
    log.check(cargo)
}

pub(super) fn ci_simulation(run: &Run, log: &mut Log) -> Result<Counts> {
    let selection = ["--package=longhaul-sim", "--test=suite"];
    rust_tests::build_selected(run, log, Profile::Ci, &selection)
}

/// Checks that the server uses jemalloc, and that jemalloc finds the settings in the binary.
pub(super) fn allocator(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut server = run.checkout.command(&run.server);
    server
        .arg("version")
        .env("_RJEM_MALLOC_CONF", "confirm_conf:true");
    let printed = String::from_utf8(server.output()?.stderr)?;
    writeln!(
        log,
        "expecting the settings of crates/server/src/allocator.c in:\n{printed}"
    )?;
    Ok(Counts::of_check(printed.lines().any(|line| {
        line.contains("global variable malloc_conf)") && line.contains("oversize_threshold")
    })))
}

pub(super) fn released_builds(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut xtask = run.checkout.in_background().command(env::current_exe()?);
    xtask.arg("released-builds");
    log.check(xtask)
}

pub(super) fn rust(run: &Run, log: &mut Log) -> Result<Counts> {
    let tests = Tests {
        programs: |name| name != SIMULATION,
        ..Tests::ALL
    };
    tests.run(run, log)
}

pub(super) fn seeds(run: &Run, log: &mut Log) -> Result<Counts> {
    let tests = Tests {
        profile: Profile::Dev,
        args: &[SEARCH],
        variables: &[("LONGHAUL_SIM_SEEDS", QUICK_SEEDS)],
        ..SIMULATION_TESTS
    };
    tests.run(run, log)
}

pub(super) fn simulation(run: &Run, log: &mut Log) -> Result<Counts> {
    let tests = Tests {
        args: &["--skip", PLANTED_BUGS],
        variables: &[
            ("LONGHAUL_SIM_FIRST", QUICK_SEEDS),
            ("LONGHAUL_SIM_SEEDS", FURTHER_SEEDS),
        ],
        in_background: true,
        ..SIMULATION_TESTS
    };
    tests.run(run, log)
}

pub(super) fn planted_bugs(run: &Run, log: &mut Log) -> Result<Counts> {
    let tests = Tests {
        args: &["--include-ignored", PLANTED_BUGS],
        in_background: true,
        ..SIMULATION_TESTS
    };
    tests.run(run, log)
}

pub(super) fn readme(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut script = run.script(&["tests/quickstart/run.sh", "README"])?;
    script.env("LONGHAUL_BIN", &run.quick_server);
    log.suite(script)
}

pub(super) fn failover(run: &Run, log: &mut Log) -> Result<Counts> {
    let args = "K1 --rounds 1 --brief --plain".split(' ');
    log.suite(chaos::command(
        &run.checkout,
        Profile::Dev,
        &run.quick_server,
        args,
    ))
}

pub(super) fn crash(run: &Run, log: &mut Log) -> Result<Counts> {
    faults(
        run,
        log,
        &format!("{KILLS} --rounds 42 --pulses 1 --drivers 4"),
    )
}

pub(super) fn soak_crash(run: &Run, log: &mut Log) -> Result<Counts> {
    faults(run, log, &format!("{KILLS} --rounds 417"))
}

pub(super) fn disk_faults(run: &Run, log: &mut Log, rounds: u32) -> Result<Counts> {
    faults(run, log, &format!("{DISK_FAULTS} --rounds {rounds}"))
}

pub(super) fn faults(run: &Run, log: &mut Log, args: &str) -> Result<Counts> {
    let args = args.split(' ');
    log.suite(chaos::command(
        &run.checkout,
        Profile::Ci,
        &run.server,
        args,
    ))
}

pub(super) fn published_docs(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut examples = run.build.cargo(&["test", "--doc", "--no-fail-fast"]);
    examples.args(QUICK_SELECTION);
    let published = CRATES.map(|name| ["--package", name]);
    Ok(rustdoc(run, log, published.as_flattened())? + log.rust_tests(examples)?)
}

pub(super) fn rustdoc(run: &Run, log: &mut Log, packages: &[&str]) -> Result<Counts> {
    let args = ["doc", "--lib", "--no-deps", "--keep-going"];
    let mut cargo = run.build.cargo(&args);
    cargo.args(packages).env("RUSTDOCFLAGS", "--deny warnings");
    log.check(cargo)
}

pub(super) fn soak_node(run: &Run, log: &mut Log) -> Result<Counts> {
    soak_seeds(run, log, "node", SOAK_SEEDS_OF_NODE)
}

pub(super) fn soak_cluster(run: &Run, log: &mut Log) -> Result<Counts> {
    soak_seeds(run, log, "cluster", SOAK_SEEDS_OF_CLUSTER)
}

pub(super) fn soak_long_faults(run: &Run, log: &mut Log) -> Result<Counts> {
    soak_seeds(run, log, "long", SOAK_SEEDS_OF_LONG_FAULTS)
}

pub(super) fn soak_tenants(run: &Run, log: &mut Log) -> Result<Counts> {
    soak_seeds(run, log, "tenants", SOAK_SEEDS_OF_TENANTS)
}

pub(super) fn soak_schedules(run: &Run, log: &mut Log) -> Result<Counts> {
    soak_seeds(run, log, "schedules", SOAK_SEEDS_OF_SCHEDULES)
}

/// Searches with an optimised build of the simulation, in which a seed takes less than a third of the time.
fn soak_seeds(run: &Run, log: &mut Log, module: &str, seeds: usize) -> Result<Counts> {
    let mut counts = Counts::default();
    for first in (0..seeds).step_by(SOAK_SEEDS_OF_PROCESS) {
        let mut cargo = run.build.cargo(&["test", "--profile=soak"]);
        cargo
            .args(["--package=longhaul-sim", "--test=suite"])
            .arg(format!("{module}::{SEARCH}"))
            .env("LONGHAUL_SIM_FIRST", first.to_string())
            .env("LONGHAUL_SIM_SEEDS", SOAK_SEEDS_OF_PROCESS.to_string());
        counts = counts + log.rust_tests(cargo)?;
    }
    Ok(counts)
}

pub(super) fn soak_properties(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut counts = Counts::default();
    // Each case on disk opens RocksDB, so 20,000 of those would take hours.
    for (filter, cases) in [("--skip=on_disk", "20000"), ("on_disk", "500")] {
        let mut cargo = run
            .build
            .cargo(&["test", "--no-fail-fast", Profile::Ci.option()]);
        cargo
            .args(["engine", "storage", "wal"].map(|it| format!("--package=longhaul-{it}")))
            .args(["--", filter])
            .env("PROPTEST_CASES", cases);
        counts = counts + log.rust_tests(cargo)?;
    }
    Ok(counts)
}

pub(super) fn soak_limiter(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut cargo = run.build.cargo(&["test", Profile::Ci.option()]);
    cargo.args([
        "--package=longhaul-limiter",
        "--test=suite",
        "--",
        "--ignored",
    ]);
    log.rust_tests(cargo)
}

pub(super) fn soak_fuzz(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut xtask = run.checkout.command(env::current_exe()?);
    xtask.args(["fuzz", "--seconds", "300"]);
    log.check(xtask)
}

pub(super) fn soak_instructions(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut count = run.script(&["benches/isolated.sh", "instructions.py", "--check"])?;
    count.arg(&run.server);
    log.check(count)
}

pub(super) fn soak_benchmarks(run: &Run, log: &mut Log) -> Result<Counts> {
    let mut benchmarks = run.script(&["benches/node.sh"])?;
    benchmarks.arg(run.logs().join("benchmarks"));
    log.check(benchmarks)
}
