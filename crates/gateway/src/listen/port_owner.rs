//! Names the process that listens on a port of this machine.

use std::fmt;

use longhaul_process::Process;

/// A process that listens on a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortOwner {
    /// The process id.
    pub pid: u32,
    /// The name of its program.
    pub name: String,
}

impl fmt::Display for PortOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (process {})", self.name, self.pid)
    }
}

impl PortOwner {
    /// Returns the process that listens on `port`; `None` if it cannot be seen, for example because it belongs to
    /// another user.
    #[must_use]
    pub fn find(port: u16) -> Option<Self> {
        let process = Process::listening_on(port)?;
        Some(Self {
            pid: process.pid,
            name: process.name()?,
        })
    }
}
