//! The server of the empty call as a child process.

use std::{path::Path, process::Stdio};

use anyhow::Context;
use longhaul_process::Process;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::{Child, Command},
};

/// A running `longhaul bench empty-server`. It ends when this process ends in any way, because that closes its standard
/// input.
#[derive(Debug)]
pub(crate) struct EmptyServer {
    child: Child,
    address: String,
}

impl EmptyServer {
    pub(crate) async fn start(program: &Path) -> anyhow::Result<Self> {
        let mut child = Command::new(program)
            .args(["bench", "empty-server"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // Keep Ctrl-C in a terminal from stopping the child, which would look like a failure of the server.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .context("cannot start the server of the empty call")?;
        let stdout = child.stdout.take().context("its output is piped")?;
        let address = BufReader::new(stdout)
            .lines()
            .next_line()
            .await?
            .context("the server of the empty call printed no address")?;
        Ok(Self { child, address })
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub(super) fn process(&self) -> Option<Process> {
        self.child.id().map(|pid| Process { pid })
    }
}
