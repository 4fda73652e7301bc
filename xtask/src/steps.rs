//! Calls of other programs as values, so that pure code can plan them.

use std::{
    collections::BTreeMap,
    env,
    ffi::OsString,
    fmt,
    io::Write,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    thread,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};

use crate::build_env::BuildEnv;

/// The time between two attempts of a step.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

/// One call of a program. It has only the names of the variables with secrets, so it can be printed.
#[derive(Debug)]
pub(crate) struct Step {
    /// A name on `PATH`, or a path, which may be relative to the checkout.
    program: String,
    args: Vec<String>,
    variables: Vec<(&'static str, String)>,
    dir: Option<PathBuf>,
    secret: Option<Secret>,
    /// A text that the program must print.
    expected: Option<String>,
    attempts: u32,
}

/// The way in which a program gets the value of a variable.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Secret {
    StandardInput(&'static str),
    LastArgument(&'static str),
}

/// Runs steps in a checkout.
pub(crate) struct Runner {
    root: PathBuf,
    /// Variables that replace those of this process.
    variables: BTreeMap<&'static str, OsString>,
    retry_pause: Duration,
}

impl Step {
    /// Creates a step that runs once, in the root of the checkout.
    pub(crate) fn new(program: &str, args: &[&str]) -> Self {
        Self {
            program: program.to_owned(),
            args: args.iter().map(|arg| (*arg).to_owned()).collect(),
            variables: Vec::new(),
            dir: None,
            secret: None,
            expected: None,
            attempts: 1,
        }
    }

    /// Adds arguments.
    pub(crate) fn args(mut self, args: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.args.extend(args.into_iter().map(Into::into));
        self
    }

    /// Adds a path as an argument.
    pub(crate) fn path(self, path: &Path) -> Self {
        self.args([path.display().to_string()])
    }

    /// Sets a variable of the environment.
    pub(crate) fn variable(mut self, name: &'static str, value: &str) -> Self {
        self.variables.push((name, value.to_owned()));
        self
    }

    /// Sets the working directory.
    pub(crate) fn in_dir(self, dir: &Path) -> Self {
        let dir = Some(dir.to_owned());
        Self { dir, ..self }
    }

    /// Hands a secret to the program.
    pub(crate) fn secret(self, secret: Secret) -> Self {
        let secret = Some(secret);
        Self { secret, ..self }
    }

    /// Lets the step fail unless its standard output contains this text.
    pub(crate) fn expecting(self, text: &str) -> Self {
        let expected = Some(text.to_owned());
        Self { expected, ..self }
    }

    /// Repeats the step after a failure, a minute later, up to so many attempts in all.
    pub(crate) fn attempts(self, attempts: u32) -> Self {
        Self { attempts, ..self }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, value) in &self.variables {
            write!(f, "{name}={value} ")?;
        }
        f.write_str(&self.program)?;
        for arg in &self.args {
            write!(f, " {arg}")?;
        }
        match self.secret {
            Some(Secret::StandardInput(name)) => write!(f, " <<<${name}"),
            Some(Secret::LastArgument(name)) => write!(f, " ${name}"),
            None => Ok(()),
        }
    }
}

impl Runner {
    /// Creates a runner with the environment of this process.
    pub(crate) fn new(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            variables: BTreeMap::new(),
            retry_pause: RETRY_PAUSE,
        }
    }

    /// Returns the root of the checkout.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// Returns the value of a variable, and fails if it is empty. GitHub gives that value to secrets that do not exist.
    pub(crate) fn variable(&self, name: &str) -> Result<String> {
        let value = self.variables.get(name).cloned();
        let value = value.or_else(|| env::var_os(name)).unwrap_or_default();
        ensure!(!value.is_empty(), "the variable {name} is not set");
        Ok(value.to_string_lossy().into_owned())
    }

    /// Prints and runs the steps in their order, up to the first that fails.
    pub(crate) fn run(&self, steps: &[Step]) -> Result<()> {
        for step in steps {
            let mut result = self.attempt(step);
            for _ in 1..step.attempts {
                let Err(error) = &result else { break };
                eprintln!("{error:#}; trying again");
                thread::sleep(self.retry_pause);
                result = self.attempt(step);
            }
            result?;
        }
        Ok(())
    }

    /// Returns the output of a step that looks something up, or `None` if it fails with the message `not_found`. Other
    /// failures are errors, because they leave the result unknown.
    pub(crate) fn look_up(&self, step: &Step, not_found: &str) -> Result<Option<String>> {
        let output = self.output(step, Stdio::piped(), Stdio::piped())?;
        let errors = String::from_utf8_lossy(&output.stderr);
        if output.status.success() {
            Ok(Some(String::from_utf8(output.stdout)?.trim().to_owned()))
        } else if errors.contains(not_found) {
            Ok(None)
        } else {
            bail!("`{step}` failed: {}", errors.trim())
        }
    }

    fn attempt(&self, step: &Step) -> Result<()> {
        let stdout = match step.expected {
            Some(_) => Stdio::piped(),
            None => Stdio::inherit(),
        };
        let output = self.output(step, stdout, Stdio::inherit())?;
        let printed = String::from_utf8_lossy(&output.stdout);
        print!("{printed}");
        ensure!(output.status.success(), "`{step}` failed");
        if let Some(expected) = &step.expected {
            ensure!(
                printed.contains(expected),
                "`{step}` did not print {expected:?}"
            );
        }
        Ok(())
    }

    fn output(&self, step: &Step, stdout: Stdio, stderr: Stdio) -> Result<Output> {
        println!("$ {step}");
        let mut command = self.command(step);
        let mut input = String::new();
        match step.secret {
            Some(Secret::StandardInput(name)) => input = self.variable(name)?,
            Some(Secret::LastArgument(name)) => {
                command.arg(self.variable(name)?);
            }
            None => {}
        }
        command.stdin(Stdio::piped()).stdout(stdout).stderr(stderr);
        let started = command.spawn();
        let mut child = started.with_context(|| format!("cannot run {}", step.program))?;
        let mut stdin = child.stdin.take().expect("it is a pipe");
        // A program that ends without reading its input reports the reason itself.
        let _ = stdin.write_all(input.as_bytes());
        drop(stdin);
        Ok(child.wait_with_output()?)
    }

    fn command(&self, step: &Step) -> Command {
        let program = if step.program.contains('/') {
            self.root.join(&step.program)
        } else {
            PathBuf::from(&step.program)
        };
        let mut command = BuildEnv::of_checkout(&self.root).command(program);
        command.args(&step.args).envs(&self.variables);
        command.envs(step.variables.iter().cloned());
        if let Some(dir) = &step.dir {
            command.current_dir(dir);
        }
        command
    }
}

#[cfg(test)]
pub(crate) mod stand_ins;
