//! The failures that end a check without a report.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// The reason why a check cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The port for the worker cannot be opened.
    #[error(
        "cannot listen on loopback: {0}; free the port, or choose another with --listen. If your server uses it, download the histories with --save, stop the server, and check them with --from"
    )]
    Listen(io::Error),
    /// The program cannot be started.
    #[error("{0}; put the command that runs your worker after `--`")]
    Start(io::Error),
    /// The program has not asked for work items.
    #[error("no worker has connected: {0}")]
    NoWorker(String),
    /// The program has connected to a real server, and was killed.
    #[error(
        "the application was stopped because it connected to {}, a real server; it may have received work, so check \
         `longhaul instance list --query status:failed`. Make it read its address from \
         $DURABLE_TASK_SCHEDULER_CONNECTION_STRING or $ENDPOINT. If that address is another service, add --allow-port {}",
        .0, .0.port()
    )]
    RealServer(SocketAddr),
    /// A directory or file cannot be read or written.
    #[error("cannot use {}: {}", .0.display(), .1)]
    File(PathBuf, io::Error),
    /// The directory for saved histories has other files.
    #[error("{} is not empty; remove it, or name a new directory with --save", .0.display())]
    NotEmpty(PathBuf),
    /// The directory lacks this number of the files that its manifest counts.
    #[error("the directory lacks {} of the saved histories; save them again, or remove {} to check the rest", .1, .0.display())]
    Lost(PathBuf, u64),
    /// This file has fewer events than were saved.
    #[error("{} has lost events; save the histories again, or remove {} to check them as they are", .0.display(), crate::saved::MANIFEST)]
    Truncated(PathBuf),
    /// The saving of histories did not end, or its record is damaged.
    #[error("the histories in {} were not saved completely; remove the directory, and save them again", .0.display())]
    Unfinished(PathBuf),
}
