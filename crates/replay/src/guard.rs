//! Keeps a program with a hard-coded address from working for a real server.
//!
//! The program keeps the rest of the network, because it may need a database or a payload store to start. Landlock
//! (Linux 6.7) makes its connections to the ports of servers fail. It cannot tell hosts apart, so it is not used for a port
//! that the program may need elsewhere. In that case, and without Landlock, a [`Watch`] kills the program when it connects.

mod block;
mod watch;

use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};

use longhaul_process::Process;
use serde::{Deserialize, Serialize};

pub(crate) use self::watch::Watch;
use crate::Config;

/// The port of the server that commands use unless another one is selected.
const DEFAULT_PORT: u16 = 8080;
/// Ports that a server behind an ingress shares with payload stores, identity providers and package registries.
const WEB_PORTS: [u16; 2] = [80, 443];
const SERVER_PROCESS_NAME: &str = "longhaul";

/// The address of a real server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Server {
    host: String,
    port: u16,
}

/// The connections that the program must not make.
#[derive(Debug)]
pub(crate) struct Guard {
    /// Ports that the kernel blocks, on all hosts.
    blocked: BTreeSet<u16>,
    watched: Targets,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Targets {
    /// Ports on any host, because the nodes of a cluster have different addresses.
    ports: BTreeSet<u16>,
    addresses: BTreeSet<SocketAddr>,
}

impl Server {
    /// Returns the server at an HTTP or HTTPS URL.
    pub fn at(url: &str) -> Option<Self> {
        let url: http::Uri = url.parse().ok()?;
        let is_tls = url.scheme() == Some(&http::uri::Scheme::HTTPS);
        Some(Self {
            host: url.host()?.trim_matches(['[', ']']).to_owned(),
            port: url.port_u16().unwrap_or(if is_tls { 443 } else { 80 }),
        })
    }

    /// Returns whether this is the address that commands use unless another one is selected. No server may be running there.
    pub fn is_default(&self) -> bool {
        matches!(&*self.host, "localhost" | "127.0.0.1") && self.port == DEFAULT_PORT
    }

    /// Returns no address if the name is unknown, in which case the program cannot reach the server either.
    fn addresses(&self) -> Vec<SocketAddr> {
        let resolved = (&*self.host, self.port).to_socket_addrs();
        resolved.into_iter().flatten().collect()
    }
}

impl Guard {
    /// Creates the guard for a program that should connect to `own`, the addresses of the replay.
    pub(crate) fn new(config: &Config, own: &[SocketAddr]) -> Self {
        let is_server = |it: &Process| it.name().as_deref() == Some(SERVER_PROCESS_NAME);
        let local_ports = Process::listening_ports(Process::all().filter(is_server));
        let mut watched = Targets::choose(
            &config.servers,
            local_ports,
            own,
            &config.allowed_ports,
            Server::addresses,
        );
        let blocked = match block::is_supported() {
            true => std::mem::take(&mut watched.ports),
            false => BTreeSet::new(),
        };
        Self { blocked, watched }
    }

    /// Calls `spawn`, so that the processes it starts cannot connect to the blocked ports.
    pub(crate) fn confine<T: Send>(
        &self,
        spawn: impl FnOnce() -> io::Result<T> + Send,
    ) -> io::Result<T> {
        match self.blocked.is_empty() {
            true => spawn(),
            false => block::without_ports(&self.blocked, spawn),
        }
    }

    /// Starts to watch a process group, unless all connections to servers are blocked.
    pub(crate) fn watch(&self, group: u32) -> io::Result<Option<Watch>> {
        let start = || Watch::start(self.watched.clone(), group);
        (!self.watched.is_empty()).then(start).transpose()
    }

    /// Returns a warning if connections to a server are not blocked.
    pub(crate) fn warning(&self) -> Option<String> {
        let watched = &self.watched;
        let reason = match watched.ports.is_empty() {
            true => "the port is also used for other purposes",
            false => "that needs Linux 6.7 or newer with Landlock",
        };
        let consequence = match cfg!(target_os = "linux") {
            true => "the worker will be stopped as soon as it connects there",
            false => "make sure that the worker does not connect there",
        };
        (!watched.is_empty()).then(|| {
            format!("cannot block connections to {watched}, because {reason}; {consequence}")
        })
    }

    /// Returns the blocked ports, such as `ports 8080, 8082`.
    pub(crate) fn blocked(&self) -> Option<String> {
        (!self.blocked.is_empty()).then(|| listed(&self.blocked))
    }
}

impl Targets {
    fn choose(
        servers: &[Server],
        local_ports: impl IntoIterator<Item = u16>,
        own: &[SocketAddr],
        allowed_ports: &[u16],
        resolve: impl Fn(&Server) -> Vec<SocketAddr>,
    ) -> Self {
        let is_guarded = |port: &u16| !allowed_ports.contains(port);
        let is_shared =
            |port: u16| WEB_PORTS.contains(&port) || own.iter().any(|it| it.port() == port);
        let ports = servers.iter().map(|it| it.port);
        let ports = ports.chain(local_ports);
        let shared = servers
            .iter()
            .filter(|it| is_shared(it.port) && is_guarded(&it.port));
        Self {
            ports: ports
                .filter(|it| is_guarded(it) && !is_shared(*it))
                .collect(),
            addresses: shared
                .flat_map(resolve)
                .filter(|it| !own.contains(it))
                .collect(),
        }
    }

    fn is_empty(&self) -> bool {
        self.ports.is_empty() && self.addresses.is_empty()
    }

    fn contains(&self, remote: SocketAddr) -> bool {
        self.ports.contains(&remote.port()) || self.addresses.contains(&remote)
    }
}

impl fmt::Display for Targets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ports = (!self.ports.is_empty()).then(|| listed(&self.ports));
        let addresses = self.addresses.iter().map(SocketAddr::to_string);
        f.write_str(&Vec::from_iter(ports.into_iter().chain(addresses)).join(", "))
    }
}

fn listed(ports: &BTreeSet<u16>) -> String {
    let noun = if ports.len() == 1 { "port" } else { "ports" };
    let ports = Vec::from_iter(ports.iter().map(u16::to_string));
    format!("{noun} {}", ports.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn targets(url: &str, local_ports: &[u16], own_port: u16, allowed: &[u16]) -> Targets {
        let resolve = |server: &Server| {
            let ip = match &*server.host {
                "localhost" => [127, 0, 0, 1],
                _ => [192, 0, 2, 1],
            };
            vec![SocketAddr::from((ip, server.port))]
        };
        let own = [SocketAddr::from(([127, 0, 0, 1], own_port))];
        let servers = [Server::at(url).unwrap()];
        Targets::choose(&servers, local_ports.to_vec(), &own, allowed, resolve)
    }

    #[test]
    fn ports_are_guarded_on_all_hosts_unless_the_program_may_need_them() {
        #[rustfmt::skip]
        let cases = [
            ("http://localhost:8080", &[][..], 5000, &[][..], "port 8080"),
            ("http://[::1]:7000", &[5000, 7100], 5000, &[], "ports 7000, 7100"),
            ("https://node", &[], 5000, &[], "192.0.2.1:443"),
            ("http://node", &[], 5000, &[8080], "192.0.2.1:80"),
            ("https://node", &[], 5000, &[443], ""),
            ("http://node:8080", &[], 8080, &[], "192.0.2.1:8080"),
            ("http://localhost:8080", &[8080], 8080, &[], ""),
            ("http://node:7000", &[7000], 5000, &[7000, 8080], ""),
        ];
        for (url, local_ports, own_port, allowed, expected) in cases {
            let chosen = targets(url, local_ports, own_port, allowed);
            assert_eq!(chosen.to_string(), expected, "{url}");
        }
    }

    #[test]
    fn a_shared_port_is_guarded_only_on_the_server() {
        let chosen = targets("https://node", &[8080], 5000, &[]);
        for (remote, expected) in [
            ("192.0.2.1:443", true),
            ("192.0.2.2:443", false),
            ("192.0.2.2:8080", true),
            ("127.0.0.1:5000", false),
        ] {
            assert_eq!(
                chosen.contains(remote.parse().unwrap()),
                expected,
                "{remote}"
            );
        }
    }
}
