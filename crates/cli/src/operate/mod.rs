//! Commands for operators of a cluster: `longhaul cluster`, `node`, `partition` and `backup`.
//!
//! ```text
//! arguments ─► connection, session ─► a command ─► Outcome or Failure ─► exit code
//!                                        └─ tables, json: pure functions of the server's reply
//! ```
//!
//! All of them call the Admin service of any node (`proto/longhaul/admin/v1/admin.proto`), which replies for the whole
//! cluster. Results go to standard output, progress and errors to standard error.

mod backup;
mod cluster;
mod connection;
mod json;
mod node;
mod partition;
mod restart;
mod seal;
mod tables;
#[cfg(test)]
pub(crate) mod tests;

use std::future::Future;
use std::process::ExitCode;
use std::time::Duration;

pub use backup::{BackupChoice, BackupCommand, BucketArgs, VerifyArgs};
pub use cluster::ClusterCommand;
pub use node::NodeCommand;
pub use partition::PartitionCommand;

use crate::exit_code::{self, Failure, FailureKind, Outcome};
use crate::output::Output;
use crate::session::{Session, Shown};
use crate::target::{Target, WatchedTarget};
pub use connection::Connection;

/// Runs a subcommand on its own runtime. Must be called outside any async runtime.
///
/// # Errors
/// Fails only if the runtime cannot be created. All other failures are printed and are in the exit code.
pub fn run(command: Command) -> anyhow::Result<ExitCode> {
    exit_code::run(command.execute())
}

/// Prints the result of a command that needs no server, in the format `output`.
///
/// # Errors
/// Standard output is closed.
pub fn print(output: Output, text: String, json: serde_json::Value) -> Result<(), Failure> {
    Session::of_process().print(output, || text, || json)
}

/// A command for operators.
#[derive(Debug)]
pub enum Command {
    /// `longhaul cluster …`
    Cluster(ClusterCommand),
    /// `longhaul node …`
    Node(NodeCommand),
    /// `longhaul partition …`
    Partition(PartitionCommand),
    /// `longhaul backup …`
    Backup(BackupCommand),
}

impl Command {
    async fn execute(self) -> Result<Outcome, Failure> {
        let mut session = Session::of_process();
        match self {
            Self::Cluster(command) => cluster::execute(command, &mut session).await,
            Self::Node(command) => node::execute(command, &mut session).await,
            Self::Partition(command) => partition::execute(command, &mut session).await,
            Self::Backup(command) => backup::execute(command, &mut session).await,
        }
    }
}

/// Waits for `future`, at most for `limit` if there is one. `what` names the operation in the error message.
async fn within<T>(
    limit: Option<Duration>,
    what: &str,
    future: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let Some(limit) = limit else {
        return future.await;
    };
    let ended = tokio::time::timeout(limit, future).await;
    ended.unwrap_or_else(|_| {
        let limit = humantime::format_duration(limit);
        Err(Failure {
            kind: FailureKind::TimedOut,
            message: format!(
                "{what} did not finish within {limit}; it continues in the background"
            ),
        })
    })
}
