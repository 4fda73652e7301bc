//! Reads the kernel's table of TCP sockets from `/proc`. It is empty on systems without `/proc`.

use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::RawFd;
use std::path::Path;

/// A TCP socket.
#[derive(Debug, PartialEq, Eq)]
pub struct Socket {
    /// The local port.
    pub local_port: u16,
    /// The address of the peer, which is unspecified for a listener.
    pub remote: SocketAddr,
    /// Whether it accepts connections.
    pub listens: bool,
    /// Number of consecutive retransmissions that the peer's machine has not acknowledged.
    pub unacknowledged: u32,
    /// The inode, by which the socket is found among the open files of its process.
    pub inode: u64,
}

/// The state of a listening socket.
const LISTENING: &str = "0A";

/// Returns every socket, over IPv4 and IPv6.
pub fn sockets() -> Vec<Socket> {
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(fs::read_to_string);
    let lines = tables
        .iter()
        .flatten()
        .flat_map(|table| table.lines().skip(1));
    lines.filter_map(socket).collect()
}

/// Returns the inode of a socket of this process.
pub fn inode(socket: RawFd) -> Option<u64> {
    inode_behind(Path::new(&format!("/proc/self/fd/{socket}")))
}

/// Returns the inode of the socket that an entry of `/proc/<pid>/fd` links to; `None` for other files.
pub(crate) fn inode_behind(descriptor: &Path) -> Option<u64> {
    let name = fs::read_link(descriptor).ok()?;
    let name = name.to_str()?.strip_prefix("socket:[")?;
    name.strip_suffix(']')?.parse().ok()
}

/// Returns the inodes of the sockets that listen on `port`.
pub(crate) fn listening_on(mut sockets: Vec<Socket>, port: u16) -> Vec<u64> {
    sockets.retain(|socket| socket.listens && socket.local_port == port);
    sockets.iter().map(|socket| socket.inode).collect()
}

/// Parses a line of the table: `sl local_address rem_address st tx_queue:rx_queue tr:tm->when retrnsmt uid timeout
/// inode …`
///
/// `retrnsmt` counts retransmitted segments, `timeout` the probes of a peer whose receive window is full. An
/// acknowledgement resets both.
fn socket(line: &str) -> Option<Socket> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let (_, local_port) = fields.get(1)?.rsplit_once(':')?;
    let segments = u32::from_str_radix(fields.get(6)?, 16).ok()?;
    let probes: u32 = fields.get(8)?.parse().ok()?;
    Some(Socket {
        local_port: u16::from_str_radix(local_port, 16).ok()?,
        remote: address(fields.get(2)?)?,
        listens: fields.get(3) == Some(&LISTENING),
        unacknowledged: segments.max(probes),
        inode: fields.get(9)?.parse().ok()?,
    })
}

/// Parses `ADDRESS:PORT` in hexadecimal. The address consists of 32-bit words in the machine's byte order.
fn address(field: &str) -> Option<SocketAddr> {
    let (words, port) = field.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..words.len()).step_by(8) {
        let word = u32::from_str_radix(words.get(start..start + 8)?, 16).ok()?;
        bytes.extend(word.to_ne_bytes());
    }
    let ip = match <[u8; 4]>::try_from(&*bytes) {
        Ok(v4) => IpAddr::from(v4),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(&*bytes).ok()?),
    };
    // Many runtimes reach IPv4 addresses through IPv6 sockets.
    let ip = ip.to_canonical();
    Some(SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "\
  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000  1000        0 31337 1 0000 100 0 0 10 0
   1: 00000000:1F92 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4242 1 0000 100 0 0 10 0
   2: 0100007F:1F90 0100007F:C001 01 00000000:00000000 00:00000000 00000000  1000        0 777 1 0000 20 4 30 10 -1
   3: 00000000000000000000000001000000:1F90 00000000000000000000000000000000:0000 0A 0:0 00:0 0 1000 0 31338 1
   garbage";

    #[test]
    fn only_listening_sockets_of_the_port() {
        let inodes = |port| listening_on(TABLE.lines().filter_map(socket).collect(), port);
        assert_eq!(inodes(8080), [31337, 31338]);
        assert_eq!(inodes(8082), [4242]);
        assert!(inodes(9).is_empty());
    }

    #[test]
    fn lines_of_the_table_are_read() {
        let listening = "   0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 4711 1 0";
        let expected = Socket {
            local_port: 8080,
            remote: "0.0.0.0:0".parse().unwrap(),
            listens: true,
            unacknowledged: 0,
            inode: 4711,
        };
        assert_eq!(socket(listening), Some(expected));
        let silent = "  12: 0100007F:1F90 0100007F:D5B2 01 00000011:00000000 01:00000A3C 0000000B  1000        3 99 2 0";
        let expected = Socket {
            local_port: 8080,
            remote: "127.0.0.1:54706".parse().unwrap(),
            listens: false,
            unacknowledged: 11,
            inode: 99,
        };
        assert_eq!(socket(silent), Some(expected));
        assert_eq!(socket("garbage"), None);
        assert_eq!(
            address("0000000000000000FFFF00000100007F:1F90"),
            "127.0.0.1:8080".parse().ok()
        );
    }
}
