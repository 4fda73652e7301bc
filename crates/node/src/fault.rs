//! Handles faults of this node's storage. In production, the process aborts if the storage can no longer be trusted,
//! and restarts itself if the storage has to be reopened.

use std::convert::Infallible;
use std::fmt;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;

use longhaul_telemetry::log_queue;

/// Called with faults. A component that has reported a fault must not acknowledge anything afterwards.
#[derive(Clone)]
pub struct FaultHandler {
    on_fault: Handle,
    on_outdated: Handle,
}

type Handle = Arc<dyn Fn(&str) + Send + Sync>;

impl FaultHandler {
    /// Creates a handler that calls `handle` with the cause of each fault.
    pub fn new(handle: impl Fn(&str) + Send + Sync + 'static) -> Self {
        let handle: Handle = Arc::new(handle);
        Self {
            on_fault: handle.clone(),
            on_outdated: handle,
        }
    }

    /// Creates the handler for production: it logs the cause and aborts the process, or restarts it. The next start
    /// recovers everything that was acknowledged.
    #[must_use]
    pub fn abort() -> Self {
        Self {
            on_outdated: Arc::new(|cause| {
                tracing::warn!(
                    cause,
                    "the database has to be reopened; restarting this process, which recovers everything acknowledged"
                );
                let Err(error) = restart_process(&[]);
                eprintln!("longhaul: cannot restart this process: {error}");
                std::process::abort();
            }),
            ..Self::new(|cause| {
                tracing::error!(
                    cause,
                    "storage fault; aborting without acknowledging anything more"
                );
                log_queue::flush();
                std::process::abort();
            })
        }
    }

    /// Reports that the storage can no longer be trusted.
    pub fn raise(&self, cause: &dyn fmt::Display) {
        (self.on_fault)(&cause.to_string());
    }

    /// Reports that the storage is intact, but has to be reopened by a restart.
    pub fn restart(&self, cause: &dyn fmt::Display) {
        (self.on_outdated)(&cause.to_string());
    }
}

/// Restarts this program with the same arguments and additional environment variables. It uses `exec`, so the process
/// id stays the same and service managers do not notice. Returns only if that fails.
pub(crate) fn restart_process(variables: &[(&str, &str)]) -> io::Result<Infallible> {
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_default();
    let mut program = Command::new(std::env::current_exe()?);
    let variables = variables.iter().copied();
    log_queue::flush();
    Err(program.arg0(name).args(arguments).envs(variables).exec())
}

impl fmt::Debug for FaultHandler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FaultHandler")
    }
}
