//! Finds the process that listens on a port of this machine, from `/proc`.

use std::fmt;
use std::fs;
use std::path::Path;

use longhaul_node::process_name;

use crate::tcp_table;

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
        let sockets = tcp_table::sockets().into_iter();
        let listening = sockets.filter(|socket| socket.listens && socket.local_port == port);
        let inodes: Vec<u64> = listening.map(|socket| socket.inode).collect();
        let processes = fs::read_dir("/proc").ok()?.flatten();
        let mut pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let pid = pids.find(|pid| inodes.iter().any(|inode| has_socket(*pid, *inode)))?;
        Some(Self {
            pid,
            name: process_name::of(pid)?,
        })
    }
}

fn has_socket(pid: u32, inode: u64) -> bool {
    let Ok(descriptors) = fs::read_dir(format!("/proc/{pid}/fd")) else {
        return false;
    };
    let socket = format!("socket:[{inode}]");
    descriptors.flatten().any(|descriptor| {
        fs::read_link(descriptor.path()).is_ok_and(|target| target == Path::new(&socket))
    })
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn owner_of_a_port_is_found_while_it_listens() {
        for address in ["127.0.0.1:0", "[::1]:0"] {
            let Ok(listener) = TcpListener::bind(address) else {
                // A machine without IPv6.
                continue;
            };
            let port = listener.local_addr().expect("bound").port();
            let owner = PortOwner::find(port).expect("our own process");
            assert_eq!(owner.pid, std::process::id());
            assert!(!owner.name.is_empty());
        }
    }
}
