//! The table of all phases.
//!
//! Phases start in the order of the table, as far as their prerequisites and the machine allow. So long phases come first.

use super::{
    features,
    phase::{
        Load::{self, Alone, Background, Compiles, Computes, Waits},
        Phase, SERVER,
        Tier::{Always, Optional, Prerequisite, Quick, Soak},
        Work::{Call, Cargo, Suite},
    },
    rust_tests, work,
};
use crate::{build_env::QUICK_SELECTION, dashboard};

const NODE: &[&str] = dashboard::NEEDS;
const PYTHON: &[&str] = &["python3"];

/// The fixtures that all suites in Python share.
const PYTHON_SUPPORT: &str = "tests/sdk/python/support/";

#[rustfmt::skip]
pub(super) const PHASES: &[Phase] = &[
    Phase::new(Quick, "pages", Waits, "builds the dashboard, which the server embeds", Call(work::pages)).needs(NODE),
    Phase::new(Quick, "typescript", Waits, "type-checks the dashboard", Call(work::typescript)).after(&["pages"]).needs(NODE),
    Phase::new(Quick, "tidy", Waits, "structure, wording and links", Call(work::tidy)).checks(13),
    Phase::new(Quick, "format", Waits, "rustfmt", Call(work::format)),
    Phase::new(Quick, "sources", Waits, "in CI, copies the changed sources to the build cache", Call(work::sources)).after(&["pages"]),
    Phase::new(Quick, "build", Compiles, "compiles the Rust tests and an unoptimized server", Call(rust_tests::build)).after(&["sources"]),
    Phase::new(Prerequisite, "ci-server", Compiles, "compiles a lightly optimized server with assertions", Call(work::ci_server)).after(&["sources"]),
    Phase::new(Prerequisite, "release", Compiles, "compiles the optimised server", Call(work::release)).after(&["sources"]),
    Phase::new(Prerequisite, "released-builds", Compiles, "finds or compiles the server of the previous release", Call(work::released_builds)),
    Phase::new(Prerequisite, "ci-chaos", Compiles, "compiles the chaos tool with light optimization", Call(work::ci_chaos)).after(&["sources"]),
    Phase::new(Prerequisite, "ci-simulation", Compiles, "compiles the simulation with light optimization", Call(work::ci_simulation)).after(&["sources"]),
    Phase::new(Quick, "rust", Computes, "the Rust tests, and the corpora of the fuzz targets", Call(work::rust)).after(&["build"]).checks(2590),
    Phase::new(Quick, "seeds", Waits, "a few seeds of the simulations", Call(work::seeds)).after(&["build"]).checks(8),
    Phase::new(Quick, "readme", Waits, "the README's program", Call(work::readme)).after(&[SERVER]).needs(PYTHON),
    Phase::new(Quick, "failover", Waits, "three real nodes, of which one is killed", Call(work::failover)).after(&["build", SERVER]),

    suite("dashboard", Computes, "the dashboard in a browser, with a fake and a real server", &["ui/test/run.sh"]).needs(NODE).checks(348)
        .inputs(&["ui/", "crates/http-api/", "crates/http-types/", "crates/work-reports/", "crates/demo/", "docs/reference/openapi.json"]),
    // Its workers miss their time limits beside a browser.
    suite("python", Computes, "the Python SDK, the data of all releases, and upgrades from the previous one", &["tests/sdk/python/run.sh"]).after(&[SERVER, "released-builds"]).needs(PYTHON).checks(756),
    suite("previous-release", Computes, "the SDK scenarios of the previous release", &["tests/releases/previous/run.sh"]).after(&[SERVER, "released-builds"])
        .needs(&["python3", "node", "javac", "mvn", "go"]).checks(1_097).only_in_complete_run(),
    suite("nuget", Computes, "the NuGet packages", &["tests/dotnet/run.sh"]).checks(242)
        .inputs(&["dotnet/", "proto/", "tests/sdk/dotnet/", "tests/quickstart/", "crates/frontend/src/backend_service/",
            "tests/sdk/java/pom.xml"]),
    suite("proxies", Waits, "SDKs behind nginx and Traefik", &["tests/proxy/run.sh"]).needs(PYTHON).checks(17)
        .inputs(&["deploy/proxy/", "crates/gateway/", "tests/sdk/identity/", PYTHON_SUPPORT]),
    suite("buckets", Waits, "continuous backup, restore, standby and recovery, with S3 and Azure", &["tests/buckets/run.sh"]).needs(PYTHON).checks(76)
        .inputs(&["crates/backup/", "crates/bucket/", "crates/cron/", "crates/recovery/", "crates/admin/src/backup", "crates/cli/src/operate/backup/",
            "crates/node/src/backup", "crates/node/src/recover", "crates/node/src/restore", "crates/node/src/standby", "crates/node/src/seal.rs",
            "crates/server/src/other_clusters.rs", "crates/server/src/recover_command.rs", "crates/server/src/restore_command.rs", "crates/server/src/standby_command.rs",
            "crates/server/src/args/recovery.rs", "crates/gateway/src/standby_ports.rs", "crates/config/src/backup.rs", "crates/partition/src/backup.rs", "crates/replication/src/group/backup.rs",
            "crates/storage/src/records/", "docs/operate/backups.md", "docs/operate/restoring.md", "tests/releases/", "tests/sdk/identity/", PYTHON_SUPPORT]),
    suite("javascript", Waits, "the JavaScript SDK", &["tests/sdk/javascript/run.sh"]).needs(NODE).checks(256),
    suite("java", Computes, "the Java SDK", &["tests/sdk/java/run.sh"]).needs(&["javac", "mvn"]).checks(121),
    suite("dotnet", Computes, "the .NET SDK", &["tests/sdk/dotnet/run.sh"]).checks(120),
    suite("go", Waits, "the Go SDK", &["tests/sdk/go/run.sh"]).needs(&["go"]).checks(55),
    suite("crate", Computes, "the Rust SDK as a package", &["tests/sdk/rust/run.sh"]).needs(PYTHON).checks(13)
        .inputs(&["crates/sdk/", "crates/client/", "crates/contract/", PYTHON_SUPPORT]),
    suite("replay", Computes, "`longhaul replay` with changed code in each SDK", &["tests/replay/run.sh"]).after(&["build", SERVER]).needs(PYTHON).checks(233)
        .inputs(&["crates/replay/", "crates/process/", "crates/cli/src/manage/replay", "crates/sdk/", "crates/http-api/src/history/", "crates/http-api/src/routes/history.rs",
            "crates/http-types/src/history.rs", "docs/develop/replay.md", "tests/sdk/javascript/package", "tests/sdk/java/pom.xml", "tests/sdk/go/go.mod",
            "tests/sdk/go/replay_worker/", "tests/sdk/javascript/support/sdk.mjs", "tests/sdk/dotnet/Scenarios.csproj", PYTHON_SUPPORT]),
    suite("long-running", Computes, "cancellation, heartbeats, deployments and restarts with each SDK", &["tests/long-running/run.sh"]).needs(PYTHON).checks(142),
    suite("quickstarts", Computes, "the programs of the manual and of the page Connect", &["tests/quickstart/run.sh", "--without", "README"]).needs(PYTHON).checks(32)
        .inputs(&["docs/start/quickstart.md", "docs/develop/", "crates/cli/src/manage/", "crates/sdk/", "crates/http-api/src/routes/connect", "crates/http-api/src/connecting.rs", "dotnet/", PYTHON_SUPPORT]),
    suite("sign-in", Computes, "sign-in with Azure's libraries", &["tests/sdk/identity/run.sh"]).needs(PYTHON).checks(31)
        .inputs(&["crates/auth/", "crates/gateway/", "crates/http-client/", "docs/operate/issuers.md", "docs/operate/security.md", PYTHON_SUPPORT]),
    suite("install", Waits, "the archive, the Debian package and the image", &["tests/install/run.sh"]).needs(PYTHON).checks(22)
        .inputs(&["xtask/src/", "xtask/licenses/", "deploy/package/", "deploy/compose", "config/", "crates/server/src/", "Dockerfile", "docs/start/install.md",
            "docs/operate/audit.md", "docs/operate/cluster.md", "docs/operate/backups.md", "docs/operate/restoring.md", PYTHON_SUPPORT]),
    suite("agents", Waits, "agents of Microsoft's Agent Framework", &["tests/sdk/agents/run.sh"]).needs(PYTHON).checks(4)
        .inputs(&["crates/http-api/src/agent.rs", "crates/engine/src/entity", "crates/engine/src/commands/entity", PYTHON_SUPPORT]),
    // Its many nodes make other suites miss their time limits. So it runs late, and beside none that computes.
    suite("kubernetes", Computes, "the chart in a real Kubernetes", &["tests/kubernetes/run.sh"]).after(&[SERVER, "released-builds"]).needs(PYTHON).checks(110)
        .inputs(&["deploy/chart/", "tests/install/binary.sh", "xtask/src/image/", "xtask/src/file_tree.rs", "crates/cli/src/kubernetes/", "crates/server/src/kubernetes_", "crates/admin/src/external_scaler",
            "docs/operate/kubernetes", "docs/operate/autoscaling.md", "crates/work-reports/", "crates/gateway/src/auth/issuers.rs", "proto/keda/", "tests/sdk/identity/program.py", PYTHON_SUPPORT]),
    Phase::new(Always, "crash", Computes, "one node that is killed 50 times under load", Call(work::crash)).after(&["ci-chaos", SERVER]).needs(PYTHON),
    Phase::new(Always, "chaos", Computes, "real nodes that are stopped, cut off and restarted", Call(|run, log| work::faults(run, log, "short"))).after(&["ci-chaos", SERVER]).checks(4),
    Phase::new(Always, "simulation", Background, "more seeds, and the costs of clusters", Call(work::simulation)).after(&["ci-simulation"]).checks(18),
    Phase::new(Optional, "planted-bugs", Background, "bugs that the simulation must catch", Call(work::planted_bugs)).after(&["ci-simulation"]).checks(61)
        .inputs(&["chaos/sim/"]),
    suite("contracts", Waits, "proto/ against the packages of the official SDKs", &["tests/contract/run.sh"]).after(&[]).needs(PYTHON).checks(27)
        .inputs(&["proto/", "tests/sdk/javascript/package", "tests/sdk/java/pom.xml", "tests/sdk/go/go.mod", "tests/sdk/dotnet/Scenarios.csproj"]),
    suite("alerts", Waits, "the alert rules", &["deploy/monitoring/test.sh"]).after(&[]).checks(89).inputs(&["deploy/chart/monitoring/"]),
    suite("linters", Waits, "linters of Python, shell, TypeScript, JavaScript, Go and workflows; cargo deny", &["tests/lint/run.sh"]).after(&[]).needs(PYTHON).checks(11),
    Phase::new(Always, "allocator", Waits, "the server uses jemalloc with its settings", Call(work::allocator)).after(&[SERVER]),
    Phase::new(Always, "features", Waits, "all test builds share their compiled crates", Call(features::check)).checks(43),
    Phase::new(Always, "clippy", Compiles, "lints of Rust", Cargo(&["clippy", "--workspace", "--no-default-features", "--all-targets", "--", "--deny", "warnings"])).after(&["sources"]),
    Phase::new(Always, "server-alone", Compiles, "lints the server as users build it, without the features for tests", Cargo(&["clippy", "--package=longhaul-server", "--", "--deny", "warnings"])).after(&["sources"]),
    Phase::new(Always, "published-docs", Compiles, "the documentation of the published crates, and its examples", Call(work::published_docs)).after(&["build"]).checks(12),
    Phase::new(Optional, "rustdoc", Compiles, "the documentation of all crates", Call(|run, log| work::rustdoc(run, log, &QUICK_SELECTION))).after(&["sources"]),

    Phase::new(Soak, "soak-simulation", Alone, "10,000 seeds of a node", Call(work::soak_node)).after(&["sources"]).checks(20),
    Phase::new(Soak, "soak-cluster", Alone, "2,000 seeds of a cluster, and further ones with task queues, backups and workers without tokens", Call(work::soak_cluster)).after(&["sources"]).checks(8),
    Phase::new(Soak, "soak-long-faults", Alone, "10,000 seeds with faults that last for minutes", Call(work::soak_long_faults)).after(&["sources"]).checks(10),
    Phase::new(Soak, "soak-tenants", Alone, "2,000 seeds with tenant limits, mixed workers and seals", Call(work::soak_tenants)).after(&["sources"]).checks(2),
    Phase::new(Soak, "soak-schedules", Alone, "2,000 seeds with cron schedules", Call(work::soak_schedules)).after(&["sources"]).checks(2),
    Phase::new(Soak, "soak-properties", Alone, "20,000 cases of each property of the engine, the store and the log; 500 with RocksDB", Call(work::soak_properties)).after(&["sources"]).checks(470),
    Phase::new(Soak, "soak-limiter", Alone, "2,000 seeds of the limiter's model", Call(work::soak_limiter)).after(&["sources"]),
    Phase::new(Soak, "soak-chaos", Alone, "every fault on real nodes, for an hour", Call(|run, log| work::faults(run, log, "all --minutes 60"))).after(&["ci-chaos", SERVER]).checks(25),
    Phase::new(Soak, "soak-disks", Alone, "200 damaged files, full disks and forced snapshots on three nodes", Call(|run, log| work::disk_faults(run, log, 200))).after(&["ci-chaos", SERVER]),
    Phase::new(Soak, "soak-crash", Alone, "one node that is killed 500 times", Call(work::soak_crash)).after(&["ci-chaos", SERVER]).needs(PYTHON),
    Phase::new(Soak, "soak-fuzz", Alone, "five minutes of search with each fuzz target", Call(work::soak_fuzz)).needs(&["cargo-fuzz"]),
    Phase::new(Soak, "soak-instructions", Alone, "the instructions of a hello5, on one node and on three", Call(work::soak_instructions)).after(&[SERVER]).needs(&["valgrind"]),
    Phase::new(Soak, "soak-benchmarks", Alone, "the benchmarks of one node", Call(work::soak_benchmarks)).after(&[SERVER]),
];

/// Returns a phase that tests the server from outside.
const fn suite(
    name: &'static str,
    load: Load,
    about: &'static str,
    command: &'static [&'static str],
) -> Phase {
    Phase::new(Always, name, load, about, Suite(command)).after(&[SERVER])
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use super::{
        super::{changes::INPUTS_OF_ALL, phase::Server},
        *,
    };

    fn files() -> Vec<PathBuf> {
        crate::files::sources(Path::new("..")).expect("listed")
    }

    #[test]
    fn prerequisites_come_earlier_and_those_of_quick_phases_are_quick() {
        for (index, phase) in PHASES.iter().enumerate() {
            let earlier = |name: &str| PHASES[..index].iter().find(|other| other.name == name);
            assert!(earlier(phase.name).is_none(), "{} stands twice", phase.name);
            for name in phase.prerequisites(Server::WithAssertions) {
                let needed = earlier(name).unwrap_or_else(|| panic!("{} needs {name}", phase.name));
                assert!(
                    phase.tier != Quick || needed.tier == Quick,
                    "{} needs {name}",
                    phase.name
                );
                assert_ne!(name, "release", "{} must name SERVER", phase.name);
            }
        }
    }

    #[test]
    fn every_suite_of_the_repository_has_a_phase() {
        let files = files();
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

    /// An input that has been renamed would never make its phase run again.
    #[test]
    fn every_input_exists() {
        let files = files();
        let of_phases = PHASES.iter().flat_map(Phase::all_inputs);
        for input in of_phases.chain(INPUTS_OF_ALL.iter().copied()) {
            let matches = |file: &PathBuf| file.to_string_lossy().starts_with(input);
            assert!(files.iter().any(matches), "no file begins with {input}");
        }
    }
}
