//! Makes system calls of a running process fail or take longer, with `strace`.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use longhaul_process::Child;
use tokio::time::sleep;

use crate::command;

const ATTACHES_WITHIN: Duration = Duration::from_secs(10);
const LOOK_EVERY: Duration = Duration::from_millis(10);
const ENDS_WITHIN: Duration = Duration::from_secs(10);

/// An attached `strace`.
pub(super) struct Traced {
    tracer: Child,
    log: PathBuf,
}

impl Traced {
    /// Attaches to a process. `fault` has the syntax of strace's `--inject`.
    pub(super) async fn inject(id: u32, fault: &str, log: &Path) -> Result<Self> {
        let _ = fs::remove_file(log);
        let calls = fault.split(':').next().unwrap_or_default();
        let words = [
            "strace".to_owned(),
            "-f".to_owned(),
            "-o".to_owned(),
            log.to_string_lossy().into_owned(),
            format!("--trace={calls}"),
            format!("--inject={fault}"),
            "-p".to_owned(),
            id.to_string(),
        ];
        let said = log.with_extension("said");
        let mut traced = Self {
            tracer: command::start("strace", &words, &said)?,
            log: log.to_owned(),
        };
        let deadline = Instant::now() + ATTACHES_WITHIN;
        while !is_traced(id)? {
            let said = fs::read_to_string(&said).unwrap_or_default();
            traced.tracer.check_running()?;
            ensure!(
                Instant::now() < deadline,
                "strace did not attach in time: {said}"
            );
            sleep(LOOK_EVERY).await;
        }
        Ok(traced)
    }

    /// Checks that at least one system call was changed.
    pub(super) fn check_happened(&self) -> Result<()> {
        let log = fs::read_to_string(&self.log).context("the log of strace")?;
        let changed = log.contains("(INJECTED)") || log.contains("(DELAYED)");
        ensure!(changed, "no system call was changed");
        Ok(())
    }

    /// Detaches from the process, which continues to run.
    pub(super) async fn end(mut self) -> Result<()> {
        self.tracer.terminate(ENDS_WITHIN).await?;
        Ok(())
    }
}

fn is_traced(id: u32) -> Result<bool> {
    let status = fs::read_to_string(format!("/proc/{id}/status"))?;
    Ok(status
        .lines()
        .any(|line| line.starts_with("TracerPid:") && !line.ends_with("\t0")))
}
