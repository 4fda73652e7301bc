//! Reads processes and TCP sockets of this machine from Linux's `/proc`. Other systems give no readings. Starts and
//! ends child processes.

mod child;
mod file_access;
mod process;
mod stat;
pub mod tcp_table;

pub use child::{Child, log_tail};
pub use file_access::explain_file_error;
pub use process::Process;
