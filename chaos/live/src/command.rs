//! Runs system programs that the lab needs, such as `ip` and `mount`, and starts the processes of a run.

use std::{
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context, Result, bail};
use longhaul_process::Child;

/// Starts a command, and appends its output to `log`. The kernel kills it when this thread ends, if there is `setpriv`.
///
/// # Errors
/// If it cannot be started.
pub fn start(name: &str, command: &[String], log: &Path) -> Result<Child> {
    let tether = ["setpriv", "--pdeathsig", "KILL", "--"];
    let tether = exists(tether[0]).then_some(tether).into_iter().flatten();
    let mut words = tether.chain(command.iter().map(String::as_str));
    let mut command = Command::new(words.next().context("an empty command")?);
    Ok(Child::spawn_logged(name, command.args(words), log)?)
}

/// Runs a program to its end and returns what it printed.
///
/// # Errors
/// If it cannot be run or fails. The error contains the program's error output.
pub fn run(program: &str, args: &[&str]) -> Result<String> {
    let shown = || format!("{program} {}", args.join(" "));
    let output = Command::new(program)
        .args(args)
        .stdin(Stdio::null())
        .output()
        .with_context(shown)?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        bail!("{}: {}: {}", shown(), output.status, said.trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Runs a program that undoes something during clean-up, where a failure can only be reported.
pub fn undo(program: &str, args: &[&str]) {
    if let Err(failure) = run(program, args) {
        eprintln!("left behind: {failure:#}");
    }
}

/// Returns whether a program is in the PATH.
pub fn exists(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|directory| directory.join(program).is_file())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_says_what_the_program_said() {
        let failure = run("sh", &["-c", "echo why >&2; exit 3"]).expect_err("it failed");
        let shown = format!("{failure:#}");
        assert!(shown.contains("why") && shown.contains('3'), "{shown}");
        assert_eq!(run("echo", &["a"]).expect("it ran"), "a\n");
        assert!(exists("sh") && !exists("no-program-has-this-name"));
    }
}
