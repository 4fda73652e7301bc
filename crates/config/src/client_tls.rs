//! The setting `listen.tls`, and what it means for a node.

use std::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use toml::de::DeValue;

use super::value::{Value, quoted};
use super::{Config, tables};

/// TLS with clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ListenTls {
    /// A generated certificate if credentials would otherwise cross the network unencrypted, and no TLS if not.
    Auto,
    /// No TLS.
    Off,
    /// A certificate that the node generates.
    Generated(Plaintext),
    /// A certificate in files.
    Files(ClientTls),
}

/// The certificate for TLS with clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientTls {
    /// PEM file with the certificate and any intermediate ones.
    pub certificate: PathBuf,
    /// PEM file with its private key.
    pub key: PathBuf,
    /// The clients that can connect to the same ports without TLS.
    pub plaintext: Plaintext,
}

/// The clients that can connect without TLS to a port that offers it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "toml::Value", into = "toml::Value")]
pub enum Plaintext {
    /// None.
    #[default]
    Rejected,
    /// Those that connect from a loopback address.
    FromLoopback,
    /// All.
    Accepted,
}

impl Plaintext {
    /// Returns whether a client with this address can connect without TLS.
    #[must_use]
    pub fn allows(self, client: IpAddr) -> bool {
        match self {
            Self::Rejected => false,
            Self::FromLoopback => client.to_canonical().is_loopback(),
            Self::Accepted => true,
        }
    }
}

impl TryFrom<toml::Value> for Plaintext {
    type Error = &'static str;

    fn try_from(value: toml::Value) -> Result<Self, Self::Error> {
        let mut all = [Self::Rejected, Self::FromLoopback, Self::Accepted].into_iter();
        let found = all.find(|it| toml::Value::from(*it) == value);
        found.ok_or(ListenTls::EXPECTED)
    }
}

impl From<Plaintext> for toml::Value {
    fn from(plaintext: Plaintext) -> Self {
        match plaintext {
            Plaintext::Rejected => false.into(),
            Plaintext::FromLoopback => "loopback".into(),
            Plaintext::Accepted => true.into(),
        }
    }
}

/// The setting as a table.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    #[serde(skip_serializing_if = "Option::is_none")]
    certificate: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<PathBuf>,
    #[serde(default)]
    plaintext: Plaintext,
}

impl ListenTls {
    /// Returns the certificate, if the setting names its files.
    #[must_use]
    pub fn files(&self) -> Option<&ClientTls> {
        match self {
            Self::Files(files) => Some(files),
            Self::Auto | Self::Off | Self::Generated(_) => None,
        }
    }

    fn of_table(
        Table {
            certificate,
            key,
            plaintext,
        }: Table,
    ) -> Option<Self> {
        match (certificate, key) {
            (Some(certificate), Some(key)) => Some(Self::Files(ClientTls {
                certificate,
                key,
                plaintext,
            })),
            (None, None) => Some(Self::Generated(plaintext)),
            _ => None,
        }
    }
}

impl Value for ListenTls {
    const EXPECTED: &'static str = "auto, off, or a table as { certificate = \"…\", key = \"…\" }, with plaintext = true or \"loopback\" if needed";

    fn from_text(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "auto" => Some(Self::Auto),
            "off" => Some(Self::Off),
            _ => Self::of_table(tables::parse(text)?),
        }
    }

    fn from_toml(value: &DeValue<'_>) -> Option<Self> {
        match value.as_str() {
            Some(text) => Self::from_text(text),
            None => Self::of_table(tables::read(value)?),
        }
    }

    fn to_toml(&self) -> String {
        let plaintext = match self {
            Self::Auto => return quoted("auto"),
            Self::Off => return quoted("off"),
            Self::Generated(plaintext) | Self::Files(ClientTls { plaintext, .. }) => *plaintext,
        };
        tables::write(&Table {
            certificate: self.files().map(|it| it.certificate.clone()),
            key: self.files().map(|it| it.key.clone()),
            plaintext,
        })
    }
}

impl Config {
    /// Returns the clients that need no TLS if the node has to generate its certificate; `None` if it does not.
    #[must_use]
    pub fn generated_tls(&self) -> Option<Plaintext> {
        match self.listen.tls {
            ListenTls::Auto if self.serves_network() && !self.auth.anonymous.is_open() => {
                Some(Plaintext::FromLoopback)
            }
            ListenTls::Generated(plaintext) => Some(plaintext),
            ListenTls::Auto | ListenTls::Off | ListenTls::Files(_) => None,
        }
    }

    /// Returns whether other machines can reach a port for clients.
    #[must_use]
    pub fn serves_network(&self) -> bool {
        let mut ports = [&self.listen.grpc]
            .into_iter()
            .chain(self.listen.dashboard.as_ref());
        ports.any(|it| !it.is_loopback())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Anonymous;

    #[test]
    fn every_form_is_read_as_it_is_shown() {
        for text in [
            "\"auto\"",
            "\"off\"",
            "{ plaintext = true }",
            "{ certificate = \"a\", key = \"b\", plaintext = false }",
            "{ certificate = \"a\", key = \"b\", plaintext = \"loopback\" }",
        ] {
            let read = ListenTls::from_text(text.trim_matches('"')).expect(text);
            assert_eq!(read.to_toml(), text);
        }
        for text in ["on", "{ certificate = \"a\" }", "{ plaintext = \"yes\" }"] {
            assert_eq!(ListenTls::from_text(text), None, "{text}");
        }
    }

    #[test]
    fn a_certificate_is_generated_where_credentials_cross_the_network() {
        for (grpc, dashboard, anonymous, is_generated) in [
            ("localhost:1", "localhost:2", "none", false),
            ("0.0.0.0:1", "localhost:2", "none", true),
            ("localhost:1", "10.0.0.1:2", "reader", true),
            ("0.0.0.0:1", "0.0.0.0:2", "admin", false),
        ] {
            let mut config = Config::server();
            config.listen.grpc = grpc.parse().expect("valid");
            config.listen.dashboard = dashboard.parse().expect("valid");
            config.auth.anonymous = Anonymous::parse(anonymous).expect("valid");
            assert_eq!(
                config.generated_tls().is_some(),
                is_generated,
                "{grpc} {anonymous}"
            );
        }
    }

    #[test]
    fn only_loopback_addresses_count_as_loopback() {
        for (client, is_allowed) in [
            ("127.0.0.2", true),
            ("::ffff:127.0.0.1", true),
            ("::1", true),
            ("172.17.0.1", false),
        ] {
            let allows = Plaintext::FromLoopback.allows(client.parse().expect("valid"));
            assert_eq!(allows, is_allowed, "{client}");
        }
    }
}
