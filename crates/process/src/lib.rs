//! Reads processes and TCP sockets of this machine from Linux's `/proc`. Other systems give no readings. Starts and
//! ends child processes.

mod child;
mod process;
mod stat;
pub mod tcp_table;

pub use child::{Child, log_tail};
pub use process::Process;
