//! `cargo xtask check`: tests the ways to build Longhaul that need rustup or Docker, which the test run does not.

use anyhow::{Result, bail};

use crate::steps::Step;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The minimum supported Rust version, from `rust-version` of the workspace.
const MSRV: &str = env!("CARGO_PKG_RUST_VERSION");

/// Runs the image in `LONGHAUL_IMAGE` as if it were the program.
const IN_DOCKER: &str = "tests/install/in-docker.sh";

/// An installed server to test.
#[derive(Clone, Copy)]
pub(crate) enum Installed<'a> {
    /// A path, or a name on `PATH`.
    Program(&'a str),
    /// The name of an image.
    Image(&'a str),
}

/// Returns the steps of the check with this name.
pub(crate) fn named(name: &str) -> Result<Vec<Step>> {
    match name {
        "msrv" => Ok(msrv()),
        "dockerfile" => Ok(dockerfile()),
        _ => bail!("there is no check {name}; use msrv or dockerfile"),
    }
}

/// Returns steps that check the version of a server, and run the README's program with it.
pub(crate) fn of_server(server: Installed) -> [Step; 2] {
    let program = match server {
        Installed::Program(program) => program,
        Installed::Image(_) => IN_DOCKER,
    };
    let steps = [
        Step::new(program, &["--version"]).expecting(&format!("longhaul {VERSION} ")),
        // The script also succeeds if it has skipped the program.
        Step::new("tests/quickstart/run.sh", &["README"])
            .variable("LONGHAUL_BIN", program)
            .expecting("1 passed, 0 failed\n"),
    ];
    match server {
        Installed::Program(_) => steps,
        Installed::Image(image) => steps.map(|step| step.variable("LONGHAUL_IMAGE", image)),
    }
}

fn msrv() -> Vec<Step> {
    vec![
        Step::new("rustup", &["toolchain", "install", MSRV])
            .args(["--profile=minimal", "--no-self-update"]),
        Step::new("rustup", &["run", MSRV, "cargo", "check"]).args([
            "--locked",
            "--workspace",
            "--all-targets",
        ]),
    ]
}

fn dockerfile() -> Vec<Step> {
    let image = format!("longhaul:{VERSION}");
    let mut steps = vec![Step::new("docker", &["build", "--tag", &image, "."])];
    steps.extend(of_server(Installed::Image(&image)));
    steps
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::steps::stand_ins::StandIns;

    #[test]
    fn workspace_is_checked_with_the_rust_that_the_readme_names() {
        let readme = fs::read_to_string("../README.md").expect("read");
        assert!(readme.contains(&format!("Rust {MSRV} or newer")));
        let tools = StandIns::new();
        let steps = named("msrv").expect("a check");
        tools.runner.run(&steps).expect("passes");
        let calls = tools.take_calls();
        assert!(calls[0].starts_with(&format!("rustup toolchain install {MSRV} ")));
        assert!(calls[1].starts_with(&format!("rustup run {MSRV} cargo check ")));
    }

    #[test]
    fn built_image_runs_the_readmes_program() {
        let mut tools = StandIns::new();
        let steps = named("dockerfile").expect("a check");
        tools.runner.run(&steps).expect("passes");
        let image = format!("longhaul:{VERSION}");
        assert_eq!(
            tools.take_calls()[0],
            format!("docker build --tag {image} .")
        );
        assert_eq!(tools.read("servers"), format!("{IN_DOCKER} {image}\n"));

        tools.set("SKIP", "yes");
        let error = tools.runner.run(&steps).expect_err("a skip is no proof");
        assert!(error.to_string().contains("did not print"), "{error}");
    }

    #[test]
    fn server_of_another_version_fails() {
        let mut tools = StandIns::new();
        tools.set("VERSION", &format!("{VERSION}1"));
        let steps = of_server(Installed::Program("longhaul"));
        tools.runner.run(&steps).expect_err("another version");
    }
}
