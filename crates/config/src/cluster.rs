//! Settings of a node as a member of a cluster: its name, its peers, and TLS between them.

use std::fmt;
use std::path::PathBuf;

use toml::de::DeValue;

use super::value::{Value, quoted};
use crate::ListenAddress;

/// Returns a good number of partitions for a cluster of this many nodes: at least 32, and at least 4 for each node.
#[must_use]
pub fn partitions_for(nodes: usize) -> u32 {
    let partitions = nodes.saturating_mul(4).clamp(32, 1024).next_power_of_two();
    u32::try_from(partitions).unwrap_or(1024)
}

/// An optional short name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Label(pub Option<String>);

const LABEL_CHARS_MAX: usize = 253;

pub(super) fn is_label(text: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    (1..=LABEL_CHARS_MAX).contains(&text.len()) && text.chars().all(plain)
}

impl Value for Label {
    const EXPECTED: &'static str = "a name of letters, digits, '-', '_' and '.', or nothing";

    fn from_text(text: &str) -> Option<Self> {
        match text {
            "" => Some(Self(None)),
            name => is_label(name).then(|| Self(Some(name.to_owned()))),
        }
    }

    fn to_toml(&self) -> String {
        quoted(self.0.as_deref().unwrap_or(""))
    }
}

/// Default port for connections between nodes.
const USUAL_PORT: u16 = 8081;

/// One of the nodes that form the cluster: its name, and its address for other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// Its `cluster.name`.
    pub name: String,
    /// Its address for other nodes.
    pub address: ListenAddress,
}

impl Peer {
    /// Parses `name=host` or `name=host:port`, as typed on the command line; the default port is `USUAL_PORT`.
    /// Rejects names that begin with a dot, because `longhaul cluster init` makes a directory of each name.
    pub fn with_usual_port(text: &str) -> Result<Self, &'static str> {
        let peer = Self::parse(text).or_else(|| Self::parse(&format!("{text}:{USUAL_PORT}")));
        peer.filter(|peer| !peer.name.starts_with('.'))
            .ok_or("write each node as name=host, or name=host:port")
    }

    fn parse(text: &str) -> Option<Self> {
        let (name, address) = text.split_once('=')?;
        let address: ListenAddress = address.trim().parse().ok()?;
        let name = name.trim();
        (is_label(name) && address.port != 0).then(|| Self {
            name: name.to_owned(),
            address,
        })
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.address)
    }
}

impl Value for Vec<Peer> {
    const EXPECTED: &'static str = "a list of nodes; write each as name=host:port";

    /// Parses a list separated by commas.
    fn from_text(text: &str) -> Option<Self> {
        let peers = text.split(',').map(str::trim);
        peers
            .filter(|peer| !peer.is_empty())
            .map(Peer::parse)
            .collect()
    }

    fn from_toml(value: &DeValue<'_>) -> Option<Self> {
        let peers = value.as_array()?.iter();
        peers
            .map(|peer| Peer::parse(peer.as_ref().as_str()?))
            .collect()
    }

    fn to_toml(&self) -> String {
        let peers: Vec<String> = self.iter().map(quoted).collect();
        format!("[{}]", peers.join(", "))
    }
}

/// An optional address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OptionalListenAddress(pub Option<ListenAddress>);

impl Value for OptionalListenAddress {
    const EXPECTED: &'static str = "an address such as node-1.example:8081, or an empty string";

    fn from_text(text: &str) -> Option<Self> {
        match text {
            "" => Some(Self(None)),
            text => text.parse().ok().map(|address| Self(Some(address))),
        }
    }

    fn to_toml(&self) -> String {
        match &self.0 {
            Some(address) => quoted(address),
            None => quoted(""),
        }
    }
}

/// Certificates for TLS between nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tls {
    /// PEM file with the node's certificate, valid for TLS clients and servers.
    pub certificate: PathBuf,
    /// PEM file with its private key.
    pub key: PathBuf,
    /// PEM file with the authorities that have signed the certificates of nodes.
    pub authorities: PathBuf,
    /// The DNS name in the certificates of nodes; `{node}` stands for the node's id.
    pub name: String,
}

/// Certificates for TLS between nodes; `None` for connections without TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OptionalTls(pub Option<Tls>);

const TLS_FIELDS: [&str; 4] = ["certificate", "key", "authorities", "name"];

impl OptionalTls {
    /// Returns the certificates; `None` if one of the four fields is missing.
    fn from_fields<'a>(field: impl Fn(&str) -> Option<&'a str>) -> Option<Self> {
        let [certificate, key, authorities, name] = TLS_FIELDS.map(field);
        Some(Self(Some(Tls {
            certificate: certificate?.into(),
            key: key?.into(),
            authorities: authorities?.into(),
            name: name?.to_owned(),
        })))
    }
}

impl Value for OptionalTls {
    const EXPECTED: &'static str = "a table of certificate, key, authorities and name, or off";

    /// Parses `certificate=…,key=…,authorities=…,name=…`.
    fn from_text(text: &str) -> Option<Self> {
        if text.eq_ignore_ascii_case("off") {
            return Some(Self(None));
        }
        let fields: Option<Vec<(&str, &str)>> =
            text.split(',').map(|field| field.split_once('=')).collect();
        let fields = fields?;
        let known = |(name, value): &(&str, &str)| {
            TLS_FIELDS.contains(&name.trim()) && !value.trim().is_empty()
        };
        if !fields.iter().all(known) {
            return None;
        }
        Self::from_fields(|name| {
            let mut fields = fields.iter();
            fields
                .find(|(field, _)| field.trim() == name)
                .map(|(_, value)| value.trim())
        })
    }

    fn from_toml(value: &DeValue<'_>) -> Option<Self> {
        if let Some(text) = value.as_str() {
            return Self::from_text(text);
        }
        let table = value.as_table()?;
        let known = table
            .iter()
            .all(|(name, _)| TLS_FIELDS.contains(&name.as_ref().as_ref()));
        if !known {
            return None;
        }
        Self::from_fields(|name| table.get(name)?.as_ref().as_str())
    }

    fn to_toml(&self) -> String {
        let Some(tls) = &self.0 else {
            return quoted("off");
        };
        format!(
            "{{ certificate = {}, key = {}, authorities = {}, name = {} }}",
            quoted(tls.certificate.display()),
            quoted(tls.key.display()),
            quoted(tls.authorities.display()),
            quoted(&tls.name)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_are_names_with_addresses() {
        let peers = Vec::<Peer>::from_text("n1=10.0.0.1:8081, n2=[::1]:8081,").expect("valid");
        let shown: Vec<String> = peers.iter().map(ToString::to_string).collect();
        assert_eq!(shown, ["n1=10.0.0.1:8081", "n2=[::1]:8081"]);
        for bad in ["n1", "n1=host", "=host:1", "n 1=host:1", "n1=host:0"] {
            assert_eq!(Vec::<Peer>::from_text(bad), None, "{bad}");
        }
    }

    #[test]
    fn typed_peers_may_leave_out_the_port() {
        for (typed, peer) in [
            ("n1=host1", "n1=host1:8081"),
            ("n1=host1:9000", "n1=host1:9000"),
            ("n1=[::1]", "n1=[::1]:8081"),
        ] {
            let parsed = Peer::with_usual_port(typed).map(|it| it.to_string());
            assert_eq!(parsed.as_deref(), Ok(peer));
        }
        for bad in ["n1", "host1:9000", "n1=", "..=host1", "a/b=host1", "n1=::1"] {
            assert!(Peer::with_usual_port(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn an_empty_name_is_none() {
        assert_eq!(Label::from_text(""), Some(Label(None)));
        assert_eq!(
            Label::from_text("zone-a.1"),
            Some(Label(Some("zone-a.1".into())))
        );
        assert_eq!(Label::from_text("a b"), None);
    }

    #[test]
    fn certificates_are_whole_or_off() {
        let text = "certificate=a.pem,key=b.pem,authorities=c.pem,name=node.example";
        let tls = OptionalTls::from_text(text).expect("whole");
        assert!(tls.0.is_some());
        let shown = format!("tls = {}", tls.to_toml());
        let table = toml::de::DeTable::parse(&shown).expect("TOML");
        let read = OptionalTls::from_toml(table.get_ref().get("tls").expect("there").get_ref());
        assert_eq!(read, Some(tls));
        assert_eq!(OptionalTls::from_text("off"), Some(OptionalTls(None)));
        for bad in [
            "",
            "certificate=a.pem",
            "certificate=a,key=,authorities=c,name=d",
        ] {
            assert_eq!(OptionalTls::from_text(bad), None, "{bad}");
        }
    }
}
