//! Listening sockets: binding, and the error message when a port is in use.

mod port_owner;

use std::fmt;
use std::io;
use std::net::SocketAddr;

use longhaul_config::ListenAddress;
use tokio::net::{TcpListener, TcpSocket};

pub use port_owner::PortOwner;

/// Maximum number of connections that wait to be accepted.
const BACKLOG: u32 = 1_024;

/// Number of ports after one that is in use among which a free one is looked for.
const PORTS_TRIED: usize = 50;

/// The sockets of one configured address; all have the same port.
#[derive(Debug)]
pub struct Listeners {
    /// At least one.
    pub sockets: Vec<TcpListener>,
    /// The address, with the port that was bound if the configured one is 0.
    pub address: ListenAddress,
}

/// The reason why an address cannot be listened on.
#[derive(Debug, thiserror::Error)]
pub enum ListenError {
    /// The host name has no address.
    #[error("cannot resolve {host} of {key}: {cause}")]
    Resolve {
        /// The configuration key.
        key: &'static str,
        /// The host name.
        host: String,
        /// The resolver's error.
        cause: io::Error,
    },
    /// Another process listens on the port.
    #[error("port {} is in use by {}; stop it, or choose another port with {hint}{}", .address.port(), known(.owner.as_ref()), suggested(*.free, .flags))]
    InUse {
        /// The address that is in use.
        address: SocketAddr,
        /// The process that uses it, if it can be found.
        owner: Option<PortOwner>,
        /// The flag that chooses another port.
        hint: &'static str,
        /// A free port near this one.
        free: Option<u16>,
        /// Flags with free ports for all listeners of the node whose ports are in use; may be empty.
        flags: String,
    },
    /// Binding or listening failed for another reason.
    #[error("cannot listen on {address} ({key}): {cause}")]
    Bind {
        /// The configuration key.
        key: &'static str,
        /// The address.
        address: SocketAddr,
        /// The system's error.
        cause: io::Error,
    },
}

/// The configuration key of a listener, and the flag that changes its port; for error messages.
#[derive(Debug, Clone, Copy)]
pub struct Purpose {
    /// The configuration key.
    pub key: &'static str,
    /// The flag.
    pub hint: &'static str,
}

/// Sockets that are bound but do not listen yet: the port is reserved for this process, and connections are refused.
#[derive(Debug)]
pub struct Reserved {
    sockets: Vec<TcpSocket>,
    /// The address, with the port that was bound if the configured one is 0.
    pub address: ListenAddress,
    purpose: Purpose,
}

impl Listeners {
    /// Listens on every address that `address` stands for. Skips IPv6 or IPv4 if this machine does not support it.
    ///
    /// # Errors
    /// One of them is in use, or none can be bound.
    pub async fn bind(address: &ListenAddress, purpose: Purpose) -> Result<Self, ListenError> {
        Reserved::bind(address, purpose)?.listen()
    }
}

impl Reserved {
    /// Binds every address that `address` stands for. Skips IPv6 or IPv4 if this machine does not support it.
    ///
    /// # Errors
    /// One of them is in use, or none can be bound.
    pub fn bind(address: &ListenAddress, purpose: Purpose) -> Result<Self, ListenError> {
        let key = purpose.key;
        let resolved = address.resolve().map_err(|cause| ListenError::Resolve {
            key,
            host: address.host.clone(),
            cause,
        })?;
        let mut reserved = Self {
            sockets: Vec::new(),
            address: address.clone(),
            purpose,
        };
        let mut absent = None;
        for mut socket_address in resolved {
            // With port 0, the port that the first address gets is used for all.
            socket_address.set_port(reserved.address.port);
            let must_have = address.port != 0 || reserved.sockets.is_empty();
            match bound(socket_address) {
                Ok(socket) => {
                    reserved.address.port = socket
                        .local_addr()
                        .map_or(address.port, |bound| bound.port());
                    reserved.sockets.push(socket);
                }
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && must_have => {
                    return Err(purpose.in_use(socket_address));
                }
                Err(error) => absent = Some((socket_address, error)),
            }
        }
        match absent {
            Some((address, cause)) if reserved.sockets.is_empty() => Err(ListenError::Bind {
                key,
                address,
                cause,
            }),
            _ => Ok(reserved),
        }
    }

    /// Begins to accept connections.
    ///
    /// # Errors
    /// Another process has begun to listen on the same port.
    pub fn listen(self) -> Result<Listeners, ListenError> {
        let purpose = self.purpose;
        let listening = self.sockets.into_iter().map(|socket| {
            let address = socket.local_addr();
            socket.listen(BACKLOG).map_err(|cause| match address {
                Ok(address) if cause.kind() == io::ErrorKind::AddrInUse => purpose.in_use(address),
                address => ListenError::Bind {
                    key: purpose.key,
                    address: address.unwrap_or_else(|_| ([0, 0, 0, 0], self.address.port).into()),
                    cause,
                },
            })
        });
        Ok(Listeners {
            sockets: listening.collect::<Result<_, _>>()?,
            address: self.address,
        })
    }
}

fn bound(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    // Otherwise the port would stay in use for a while after a restart.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

impl Purpose {
    fn in_use(self, address: SocketAddr) -> ListenError {
        ListenError::InUse {
            address,
            owner: PortOwner::find(address.port()),
            hint: self.hint,
            free: next_free(address, &[]),
            flags: String::new(),
        }
    }
}

/// Returns flags that move all listeners whose ports are in use to free ports, which differ from each other and from the other
/// listeners' ports. A listener without a flag stays where it is.
pub(crate) fn free_flags(listeners: &[(Option<&str>, &ListenAddress)]) -> String {
    let mut taken = Vec::from_iter(listeners.iter().map(|(_, address)| address.port));
    let is_in_use =
        |it: &SocketAddr| bound(*it).is_err_and(|it| it.kind() == io::ErrorKind::AddrInUse);
    let flags = listeners.iter().filter_map(|(flag, address)| {
        let busy = address.resolve().ok()?.into_iter().find(is_in_use)?;
        let (flag, port) = ((*flag)?, next_free(busy, &taken)?);
        taken.push(port);
        Some(format!("{flag} {port}"))
    });
    Vec::from_iter(flags).join(" ")
}

/// Returns the next port on which this process could listen, and which is not `taken`.
fn next_free(address: SocketAddr, taken: &[u16]) -> Option<u16> {
    let following = (address.port()..=u16::MAX).skip(1).take(PORTS_TRIED);
    let following = following.filter(|port| !taken.contains(port));
    let mut free = following.filter(|port| bound(SocketAddr::new(address.ip(), *port)).is_ok());
    free.next()
}

/// Returns the end of an error message that names a free port.
fn suggested(free: Option<u16>, flags: &str) -> String {
    if !flags.is_empty() {
        return format!("; this would work: {flags}");
    }
    free.map_or_else(String::new, |port| format!("; {port} is free"))
}

/// Returns the owner for an error message, also if it could not be found.
fn known(owner: Option<&PortOwner>) -> impl fmt::Display {
    owner.map_or_else(
        || "a process that is still ending or cannot be inspected".to_owned(),
        PortOwner::to_string,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const PURPOSE: Purpose = Purpose {
        key: "listen.grpc",
        hint: "--port",
    };

    #[tokio::test]
    async fn port_zero_is_one_free_port_for_all_addresses() {
        let listeners = Listeners::bind(&ListenAddress::localhost(0), PURPOSE)
            .await
            .expect("free");
        assert_ne!(listeners.address.port, 0);
        for socket in &listeners.sockets {
            let bound = socket.local_addr().expect("bound");
            assert_eq!(bound.port(), listeners.address.port);
        }
    }

    #[tokio::test]
    async fn taken_port_names_its_owner_and_the_way_out() {
        let taken = Listeners::bind(&ListenAddress::localhost(0), PURPOSE)
            .await
            .expect("free");
        let error = Listeners::bind(&taken.address, PURPOSE)
            .await
            .expect_err("taken")
            .to_string();
        let pid = std::process::id().to_string();
        for part in [&taken.address.port.to_string(), &pid, "--port"] {
            assert!(error.contains(part), "{part} in {error}");
        }
        let suggested = error
            .strip_suffix(" is free")
            .and_then(|text| text.rsplit(' ').next());
        let port = suggested.and_then(|port| port.parse().ok());
        let port = port.unwrap_or_else(|| panic!("no port in {error}"));
        Listeners::bind(&ListenAddress::localhost(port), PURPOSE)
            .await
            .expect("the suggested port is free");
    }

    #[tokio::test]
    async fn the_suggested_flags_work_together() {
        let any = ListenAddress::localhost(0);
        let first = Listeners::bind(&any, PURPOSE).await.expect("free");
        let second = Listeners::bind(&any, PURPOSE).await.expect("free");
        let next = ListenAddress::localhost(first.address.port + 1);
        let flags = free_flags(&[
            (Some("--a"), &first.address),
            (None, &next),
            (Some("--b"), &second.address),
            (Some("--c"), &any),
        ]);
        let ["--a", a, "--b", b] = Vec::from_iter(flags.split(' '))[..] else {
            panic!("{flags}");
        };
        assert!(
            a != b && ![a, b].contains(&next.port.to_string().as_str()),
            "{flags}"
        );
    }

    #[tokio::test]
    async fn a_reserved_port_rejects_connections_until_it_listens() {
        let reserved = Reserved::bind(&ListenAddress::localhost(0), PURPOSE).expect("free");
        let port = reserved.address.port;
        let connect = || tokio::net::TcpStream::connect(("127.0.0.1", port));
        let rejected = connect().await.expect_err("no listener");
        assert_eq!(rejected.kind(), io::ErrorKind::ConnectionRefused);
        let _listeners = reserved.listen().expect("ours");
        connect().await.expect("waits to be accepted");
    }

    #[tokio::test]
    async fn addresses_of_other_machines_are_rejected() {
        let elsewhere: ListenAddress = "192.0.2.1:0".parse().expect("valid");
        let error = Listeners::bind(&elsewhere, PURPOSE)
            .await
            .expect_err("not ours");
        assert!(matches!(error, ListenError::Bind { .. }), "{error}");
    }
}
