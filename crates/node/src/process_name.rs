//! Reads the name of a process from `/proc`, for messages about ports and directories that are in use.

use std::fs;

/// Returns the name of a process's program; `None` if the process has ended.
pub fn of(pid: u32) -> Option<String> {
    let name = fs::read_to_string(format!("/proc/{pid}/comm")).ok()?;
    Some(name.trim_end().to_owned())
}
