//! Reads processes and TCP sockets of this machine from Linux's `/proc`. Other systems give no readings.

mod process;
mod stat;
pub mod tcp_table;

pub use process::Process;
