//! Delays the messages between scratch servers.
//!
//! It uses threads, because tokio's timers cannot wait for less than a millisecond.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::sync_channel;
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

const READ_BYTES: usize = 64 << 10;

/// Maximum number of reads that are on their way in one direction of a connection.
const CHUNKS_MAX: usize = 4_096;

/// Returns a port whose connections lead to `port` of this machine, with `delay` in each direction. It stays open until the
/// process ends.
pub(super) fn open(port: u16, delay: Duration) -> io::Result<u16> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let entrance = listener.local_addr()?.port();
    spawn(move || {
        for caller in listener.incoming().flatten() {
            // The caller sees that its connection is closed, for example while the node is down.
            let _ = connect(caller, port, delay);
        }
    });
    Ok(entrance)
}

fn connect(caller: TcpStream, port: u16, delay: Duration) -> io::Result<()> {
    let node = TcpStream::connect(("127.0.0.1", port))?;
    node.set_nodelay(true)?;
    caller.set_nodelay(true)?;
    forward(caller.try_clone()?, node.try_clone()?, delay);
    forward(node, caller, delay);
    Ok(())
}

/// Writes what it reads `delay` later, until either connection ends.
fn forward(mut from: TcpStream, mut to: TcpStream, delay: Duration) {
    let (sender, chunks) = sync_channel(CHUNKS_MAX);
    spawn(move || {
        let mut buffer = vec![0; READ_BYTES];
        while let Ok(read @ 1..) = from.read(&mut buffer)
            && sender
                .send((Instant::now() + delay, buffer[..read].to_vec()))
                .is_ok()
        {}
    });
    spawn(move || {
        for (due, chunk) in chunks {
            sleep(due.saturating_duration_since(Instant::now()));
            if to.write_all(&chunk).is_err() {
                break;
            }
        }
        // Fails if the other end has closed it.
        let _ = to.shutdown(Shutdown::Both);
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_and_the_end_of_a_connection_arrive_in_order() {
        let node = TcpListener::bind("127.0.0.1:0").expect("a port");
        let port = node.local_addr().expect("bound").port();
        let entrance = open(port, Duration::from_millis(5)).expect("a port");
        let mut caller = TcpStream::connect(("127.0.0.1", entrance)).expect("open");
        let sent: Vec<u8> = (0..200_000_u32).flat_map(u32::to_be_bytes).collect();
        caller.write_all(&sent).expect("forwarded");
        drop(caller);
        let mut received = Vec::new();
        node.accept()
            .expect("forwarded")
            .0
            .read_to_end(&mut received)
            .expect("ends");
        assert!(received == sent);
    }
}
