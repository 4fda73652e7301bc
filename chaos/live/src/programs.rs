//! Programs that use an official SDK while faults happen. They show what users of that SDK would see.
//!
//! `tests/sdk/<name>/program.sh` gets an id and the addresses of the service, one for each node, and runs until
//! SIGTERM. It prints a line of JSON for each call that it made (`Call`). Other output is ignored.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use longhaul_process::Child;
use serde::Deserialize;
use tokio::time::sleep;

use crate::{
    command,
    service::{Front, Service},
};

/// Long enough to install packages first.
const BEGINS_WITHIN: Duration = Duration::from_secs(180);
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// A running program. Its process ends before its connections to the service are closed.
#[derive(Debug)]
pub struct Program {
    sdk: String,
    process: Child,
    log: PathBuf,
    _fronts: Vec<Front>,
}

/// Outcome of one call, as the program reports it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
struct Call {
    call: String,
    /// An error that the SDK returned to its caller.
    error: Option<String>,
    /// Why the result is wrong, if it is.
    wrong: Option<String>,
}

/// Outcomes of a program's calls.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Used {
    /// Number of successful calls.
    pub done: usize,
    /// Errors, and how often each occurred.
    pub errors: BTreeMap<String, u64>,
    /// Wrong results.
    pub wrong: Vec<String>,
}

impl Program {
    /// Starts the program of an SDK, with an address for each node, and waits for its first successful call.
    ///
    /// # Errors
    /// If there is no program for this SDK, or no call succeeds in time.
    pub async fn start(
        sdk: &str,
        sdks: &Path,
        service: &Arc<Service>,
        id: &str,
        log: PathBuf,
    ) -> Result<Self> {
        let script = sdks.join(sdk).join("program.sh");
        ensure!(script.is_file(), "there is no {}", script.display());
        let script = script.to_str().context("the path is not valid UTF-8")?;
        let mut command = vec!["bash".to_owned(), script.to_owned(), id.to_owned()];
        let mut fronts = Vec::new();
        for node in 0..service.count() {
            let front = Front::open(Arc::clone(service), node).await?;
            command.push(front.address().to_string());
            fronts.push(front);
        }
        let mut program = Self {
            sdk: sdk.to_owned(),
            process: command::start(sdk, &command, &log)?,
            log,
            _fronts: fronts,
        };
        let deadline = Instant::now() + BEGINS_WITHIN;
        while program.used()?.done == 0 {
            let ended = program.process.ended();
            ensure!(
                ended.is_none() && Instant::now() < deadline,
                "no call of the {sdk} program has succeeded (exit status {ended:?}): {}",
                program.tail()
            );
            sleep(LOOK_EVERY).await;
        }
        Ok(program)
    }

    /// Returns the name of its SDK.
    pub fn sdk(&self) -> &str {
        &self.sdk
    }

    /// Ends it with SIGTERM. Returns the outcomes of its calls.
    ///
    /// # Errors
    /// If it does not end in time, or ends with an error.
    pub async fn finish(mut self, within: Duration) -> Result<Used> {
        let status = self.process.terminate(within).await?;
        ensure!(status.success(), "it ended with {status}: {}", self.tail());
        self.used()
    }

    fn used(&self) -> Result<Used> {
        let log = fs::read(&self.log)?;
        Ok(Used::of(&String::from_utf8_lossy(&log)))
    }

    fn tail(&self) -> String {
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let mut said = log.lines().filter(|line| Call::parse(line).is_none());
        said.next_back().unwrap_or_default().to_owned()
    }
}

impl Call {
    fn parse(line: &str) -> Option<Self> {
        serde_json::from_str(line).ok()
    }
}

impl Used {
    fn of(log: &str) -> Self {
        let mut used = Self::default();
        for Call { call, error, wrong } in log.lines().filter_map(Call::parse) {
            match (error, wrong) {
                (None, None) => used.done += 1,
                (error, wrong) => {
                    if let Some(error) = error {
                        *used.errors.entry(format!("{call}: {error}")).or_default() += 1;
                    }
                    used.wrong
                        .extend(wrong.map(|wrong| format!("{call}: {wrong}")));
                }
            }
        }
        used
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_counted_and_other_lines_are_for_people() {
        let log = r#"{"call":"start"}
            Debugger attached.
            {"call":"start","error":"14 UNAVAILABLE"}
            {"call":"start","error":"14 UNAVAILABLE"}
            {"call":"wait","wrong":"6 instead of 7"}
            {"call":"wait"}
            {"call":"wa"#;
        let used = Used::of(log);
        assert_eq!(used.done, 2);
        let error = ("start: 14 UNAVAILABLE".to_owned(), 2);
        assert_eq!(used.errors, BTreeMap::from([error]));
        assert_eq!(used.wrong, ["wait: 6 instead of 7"]);
    }
}
