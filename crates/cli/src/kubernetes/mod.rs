//! `longhaul kubernetes`: commands that pods run themselves.
//!
//! ```text
//! leave        preStop hook ─► api_server: the StatefulSet ─► stateful_set: does the pod return? (pure)
//!                                                               ├─ yes: wait until no new calls arrive
//!                                                               └─ no:  decommission the node, over the Admin service
//!              outcomes ─► standard error and container_log
//! ```

mod api_server;
mod container_log;
mod leave;
mod stateful_set;

use std::process::ExitCode;

use clap::Subcommand;

pub use api_server::{ApiError, ApiServer, ApiServerArgs, Resource};
pub use leave::LeaveArgs;

use crate::exit_code;
use crate::session::Session;

/// Subcommands of `longhaul kubernetes` that are clients of a node.
#[derive(Debug, Subcommand)]
pub enum KubernetesCommand {
    /// Move this node's data to other nodes when its pod is removed permanently
    ///
    /// Use this command as the StatefulSet's `preStop` hook. If the pod is only restarting, the command just waits for
    /// the Service to stop routing requests to it. It always exits with 0 so that the pod can stop.
    Leave(Box<LeaveArgs>),
}

/// Runs a subcommand on its own runtime. Must be called outside any async runtime.
///
/// # Errors
/// Fails only if the runtime cannot be created. All other failures are printed and are in the exit code.
pub fn run(command: KubernetesCommand) -> anyhow::Result<ExitCode> {
    exit_code::run(async {
        match command {
            KubernetesCommand::Leave(args) => {
                leave::execute(*args, &mut Session::of_process()).await
            }
        }
    })
}
