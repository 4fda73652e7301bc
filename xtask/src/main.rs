//! `cargo xtask`: every command that developers and CI need.
//!
//! ```text
//! setup                   installs the requirements of the build
//!    │
//!    ├─► dev              builds the server, then runs `longhaul dev`
//!    ├─► test, soak       the phases of `test_run/phases.rs`
//!    └─► dist, image      the packages of a release
//!           └─► release   publishes them, and installs what it has published
//! ```

mod build_env;
mod cache;
mod chaos;
mod checks;
mod components;
mod dashboard;
mod dev;
mod dist;
mod elf;
mod file_tree;
mod files;
mod fuzz;
mod generate;
mod image;
mod licenses;
mod optimisation_profile;
mod prebuilt_rocksdb;
mod progress;
mod release;
mod release_binary;
mod released_builds;
mod setup;
mod steps;
mod test_run;
mod tidy;
mod toolchain;
#[cfg(test)]
mod workflows_test;

use std::{
    env, io,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context, Result, bail, ensure};

use crate::{
    steps::{Runner, Step},
    test_run::Selection,
};

const USAGE: &str = "\
usage: cargo xtask <command>

  setup               install the build's requirements, or list them
  dev [ARGS]          build the optimized server and run `longhaul dev ARGS`
  dev --quick [ARGS]  the same with an unoptimized server, which builds in a quarter of the time
  test                the quick tests: formatting, Rust tests, the README's program, a failover of real nodes
  test --rest         Clippy, the SDKs, and the suites whose inputs differ from the last complete run; .ci/run runs both
  test --all          the complete run: also browsers, packages, proxies and Kubernetes, with the optimised server,
                      or with the one that --binary PATH names
  test PHASE...       only these phases; --list names them; --optimised before them tests the optimised server
  soak [PHASE...]     the long runs, for hours: thousands of seeds, all faults, fuzzing, benchmarks
  check msrv          compile with the oldest supported Rust, which rustup installs
  check dockerfile    build the image with Docker, and run the README's program with it
  released-builds     build the previous release unless it is cached, and print the path of its archive
  generate            rewrite the generated pages and files
  tidy                only the checks on structure, style and links
  chaos FAULT... | all | short [--rounds N] [--minutes N] [--nodes N] [--sdk NAME] [--bin PATH] [--debug]
                      inject real faults into real nodes, see docs/internals/chaos.md
  fuzz [TARGET] [--seconds N] [--keep]
                      search for inputs that break a promise (default: all targets, 60 s each);
                      --keep adds inputs that reach new code to the corpus
  dist [--binary PATH] [--arch amd64|arm64] [--out DIR] [--no-nuget] [--fast]
                      write the packages of a release: tarball, .deb, NuGet, list of components, checksums
  image [--binary PATH] [--arch amd64|arm64] [--name NAME:TAG] [--fast] OUT.tar
                      write a container image with the optimised binary, or with the one at PATH;
                      with --fast, both commands build once instead of twice, for a slower server, and compress less
  release check TAG | pack DIR | publish DIR | verify amd64|arm64|libraries
                      the steps of a release, see docs/internals/releasing.md
";

fn main() -> ExitCode {
    match run() {
        Ok(code) => code,
        Err(error) => {
            eprintln!("xtask: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<ExitCode> {
    let args: Vec<String> = env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    Task::parse(&args)?.run(&root()?)
}

/// A command with its arguments.
enum Task<'a> {
    Help,
    Setup,
    Dev(dev::Options<'a>),
    Dist(dist::Options<'a>),
    Image(image::Options<'a>),
    Release(release::Task<'a>),
    ReleasedBuilds,
    ListPhases,
    Test(Selection),
    Check(Vec<Step>),
    Generate,
    Chaos(chaos::Options),
    Fuzz(fuzz::Options),
    Tidy,
}

impl<'a> Task<'a> {
    fn parse(args: &'a [&'a str]) -> Result<Self> {
        Ok(match args {
            ["dev", rest @ ..] => Self::Dev(dev::Options::parse(rest)),
            [] | ["help"] | [.., "-h" | "--help"] => Self::Help,
            ["setup"] => Self::Setup,
            ["dist", rest @ ..] => Self::Dist(dist::Options::parse(rest)?),
            ["image", rest @ ..] => Self::Image(image::Options::parse(rest)?),
            ["release", rest @ ..] => Self::Release(release::Task::parse(rest)?),
            ["released-builds"] => Self::ReleasedBuilds,
            ["test" | "soak", "--list"] => Self::ListPhases,
            ["test", rest @ ..] => Self::Test(Selection::of_test(rest)?),
            ["soak", rest @ ..] => Self::Test(Selection::of_soak(rest)?),
            ["check", name] => Self::Check(checks::named(name)?),
            ["generate"] => Self::Generate,
            ["chaos", rest @ ..] => Self::Chaos(chaos::Options::parse(rest)?),
            ["fuzz", rest @ ..] => Self::Fuzz(fuzz::Options::parse(rest)?),
            ["tidy"] => Self::Tidy,
            _ => bail!("unknown arguments: {}\n\n{USAGE}", args.join(" ")),
        })
    }

    fn run(&self, root: &Path) -> Result<ExitCode> {
        match self {
            Self::Help => print!("{USAGE}"),
            Self::Setup => {
                setup::prepare()?;
                prebuilt_rocksdb::provide();
            }
            Self::Dev(options) => dev::run(root, options)?,
            Self::Dist(options) => {
                progress::during("building the packages", || dist::run(root, options))?
            }
            Self::Image(options) => {
                progress::during("building the image", || image::run(root, options))?
            }
            Self::Release(task) => task.run(&Runner::new(root))?,
            Self::ReleasedBuilds => released_builds::run(root)?,
            Self::ListPhases => test_run::list(root)?,
            Self::Test(selection) => return test_run::run(root, selection),
            Self::Check(steps) => Runner::new(root).run(steps)?,
            Self::Generate => generate::run(root)?,
            Self::Chaos(options) => chaos::run(root, options)?,
            Self::Fuzz(options) => fuzz::run(root, options)?,
            Self::Tidy => {
                let rules = tidy::check(root, &mut io::stdout())?;
                ensure!(!rules.contains(&false), "a rule is broken");
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Returns the workspace root: the directory above this package. Scripts of the tests start this program without cargo,
/// and in the root.
fn root() -> Result<PathBuf> {
    let root = match env::var_os("CARGO_MANIFEST_DIR") {
        Some(package) => PathBuf::from(package)
            .parent()
            .context("xtask is not in a workspace")?
            .to_owned(),
        None => env::current_dir()?,
    };
    ensure!(root.join("xtask").is_dir(), "run this as `cargo xtask`");
    Ok(root)
}
