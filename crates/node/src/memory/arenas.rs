//! Limits the address space that glibc's malloc, which RocksDB uses, reserves.
//!
//! It reserves 64 MiB for each of up to eight arenas per core. If the address space of the process is limited, the
//! arenas alone can use it up. glibc reads the maximum number of arenas from the environment when a process starts, so
//! this process sets the variable and restarts itself.

use std::env;

use rustix::process::{Resource, getrlimit};

use crate::fault::restart_process;

const ARENAS: &str = "MALLOC_ARENA_MAX";

/// Restarts this process with a single arena if its address space is limited. Must be called before there are threads
/// or open files.
pub fn limit() {
    let is_limited = getrlimit(Resource::As).current.is_some();
    if is_limited && env::var_os(ARENAS).is_none() {
        let Err(error) = restart_process(&[(ARENAS, "1")]);
        eprintln!(
            "longhaul: cannot restart with {ARENAS}=1, so the address space may run out early: {error}"
        );
    }
}
