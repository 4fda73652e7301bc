//! Handles faults of this node's storage. In production, the process aborts if the storage can no longer be trusted,
//! and restarts itself if the storage has to be reopened, or the node has to [rejoin](crate::rejoin).

use std::convert::Infallible;
use std::fmt;
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;

use longhaul_replication::RolledBack;
use longhaul_telemetry::log_queue;
use parking_lot::Mutex;

use crate::rejoin::Damage;

/// Passes damage to the process that replaces this one. A file could not be written on every damaged disk, and would outlast an
/// operator's repair. The name lacks the prefix of settings.
const DAMAGE_VARIABLE: &str = "DAMAGE_FOUND_BY_LONGHAUL";

/// Called with faults. A component that has reported a fault must not acknowledge anything afterwards.
#[derive(Clone)]
pub struct FaultHandler {
    on_fault: Handle,
    on_outdated: Handle,
    /// Whether the node has this process to itself.
    may_restart: bool,
    /// Damage that the log or the store has reported, and that only a rejoin repairs.
    damage: Arc<Mutex<Option<Damage>>>,
}

type Handle = Arc<dyn Fn(&str) + Send + Sync>;

impl FaultHandler {
    /// Creates a handler that calls `handle` with the cause of each fault.
    pub fn new(handle: impl Fn(&str) + Send + Sync + 'static) -> Self {
        let handle: Handle = Arc::new(handle);
        Self {
            on_fault: handle.clone(),
            on_outdated: handle,
            may_restart: false,
            damage: Arc::default(),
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
                    "the storage has to be reopened; restarting this process, which recovers everything acknowledged"
                );
                let Err(error) = restart_process(&[]);
                eprintln!("longhaul: cannot restart this process: {error}");
                std::process::abort();
            }),
            may_restart: true,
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
        let cause = cause.to_string();
        if let Some(damage) = self.noted_damage() {
            self.restart_with(&damage);
        }
        // The log has recorded the rollback, so the next start finds it.
        if cause.ends_with(&RolledBack.to_string()) {
            return self.restart(&cause);
        }
        (self.on_fault)(&cause);
    }

    /// Records damage, or that it is gone. While there is some, a fault restarts the process with it.
    pub(crate) fn note_damage(&self, damage: Option<Damage>) {
        *self.damage.lock() = damage;
    }

    pub(crate) fn noted_damage(&self) -> Option<Damage> {
        self.damage.lock().clone()
    }

    /// Restarts the process, which then handles `damage` before it takes part in any group. Returns if that is not possible.
    pub(crate) fn restart_with(&self, damage: &Damage) {
        if !self.may_restart {
            return;
        }
        let Damage { file, problem, .. } = damage;
        tracing::error!(
            file,
            problem,
            "the data directory is damaged; restarting this process without acknowledging anything more"
        );
        let passed = serde_json::to_string(damage).expect("plain fields have a JSON form");
        let Err(error) = restart_process(&[(DAMAGE_VARIABLE, &passed)]);
        eprintln!("longhaul: cannot restart this process: {error}");
    }

    /// Returns the damage for which this process was restarted. It may be that of a directory that has been replaced since.
    pub(crate) fn damage_before_restart(&self) -> Option<Damage> {
        let passed = std::env::var(DAMAGE_VARIABLE).ok();
        serde_json::from_str(&passed.filter(|_| self.may_restart)?).ok()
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
