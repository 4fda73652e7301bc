//! Settings of sign-in: who may do what, and by which credentials callers are known.

use std::collections::BTreeMap;
use std::path::PathBuf;

use longhaul_auth::{Grant, Right, Role};
use serde::{Deserialize, Serialize};

use super::Auth;
use super::tables::{Collection, Table};
use super::value::{Value, quoted};

impl Auth {
    /// Returns the settings that work, but probably let in more callers than they should.
    pub(super) fn risks(&self) -> Vec<String> {
        let mut risks = Vec::new();
        for grant in &self.grants.0 {
            let Grant { role, issuer, .. } = grant;
            risks.extend(grant.risk().map(|risk| {
                format!("auth.grants: a grant of the role {role} for the issuer {issuer} {risk}")
            }));
        }
        for (name, issuer) in &self.issuers.0 {
            let url = issuer.keys.as_ref().unwrap_or(&issuer.issuer);
            if is_unprotected(url) {
                risks.push(format!("auth.issuers: the signing keys of {name} are fetched from {url} without TLS, so an attacker could replace them; use https://"));
            }
            if self
                .sign_in
                .0
                .as_ref()
                .is_some_and(|it| it.issuer == *name && issuer.audience.contains(&it.client_id))
            {
                risks.push(format!("auth.issuers: the audience of {name} includes the client ID from auth.sign_in, so dashboard tokens may be accepted as access tokens; use a separate audience for the API"));
            }
        }
        risks
    }
}

/// Returns whether a URL leads to another machine without TLS.
fn is_unprotected(url: &str) -> bool {
    url::Url::parse(url).is_ok_and(|url| {
        let is_local = match url.host() {
            Some(url::Host::Ipv4(address)) => address.is_loopback(),
            Some(url::Host::Ipv6(address)) => address.is_loopback(),
            host => host == Some(url::Host::Domain("localhost")),
        };
        url.scheme() == "http" && !is_local
    })
}

/// Rights of callers without a credential.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Anonymous {
    /// Nothing.
    Nothing,
    /// Those of this role, in all task hubs.
    As(Role),
}

impl Anonymous {
    /// Returns whether everyone may do everything, so that credentials make no difference.
    #[must_use]
    pub fn is_open(self) -> bool {
        self == Self::As(Role::Admin)
    }

    /// Returns whether everyone may read the metrics.
    #[must_use]
    pub fn observes(self) -> bool {
        matches!(self, Self::As(role) if role.rights().has(Right::Observe))
    }

    /// Parses the value of a flag.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::from_text(text).ok_or_else(|| format!("it is not {}", Self::EXPECTED))
    }
}

impl Value for Anonymous {
    const EXPECTED: &'static str = "none to require authentication, admin to give everyone full access, or one of the roles reader, worker, client, contributor, \
         maintainer and operator; the former value auto meant admin on localhost";

    fn from_text(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "none" => Some(Self::Nothing),
            role => role.parse().ok().map(Self::As),
        }
    }

    fn to_toml(&self) -> String {
        quoted(match self {
            Self::Nothing => "none",
            Self::As(role) => role.name(),
        })
    }
}

/// The path of a file, or nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OptionalFile(pub Option<PathBuf>);

impl Value for OptionalFile {
    const EXPECTED: &'static str = "a file path or an empty string";

    fn from_text(text: &str) -> Option<Self> {
        Some(Self((!text.is_empty()).then(|| text.into())))
    }

    fn to_toml(&self) -> String {
        match &self.0 {
            Some(path) => quoted(path.display()),
            None => quoted(""),
        }
    }
}

/// The issuers whose tokens are accepted, by the names that grants use.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Issuers(pub BTreeMap<String, Issuer>);

/// An issuer whose tokens are accepted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Issuer {
    /// The exact claim `iss` of its tokens.
    pub issuer: String,
    /// Accepted audiences.
    pub audience: Vec<String>,
    /// URL or file of its public keys; if absent, its discovery document names the URL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<String>,
    /// PEM file with the authorities of its HTTPS server; if absent, those of the machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authorities: Option<PathBuf>,
    /// File with the token with which this server fetches the keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
}

impl Collection for Issuers {
    const EXPECTED: &'static str = "a table of issuers; write each as corp = { issuer = \"https://…\", audience = [\"longhaul\"] }, with keys, authorities and token_file if needed";
}

/// The roles of those who sign in with tokens and certificates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Grants(pub Vec<Grant>);

impl Collection for Grants {
    const EXPECTED: &'static str = "a list of grants; write each as { role = \"worker\", hubs = [\"orders*\"], issuer = \"corp\" }, with subject, or claim and has, if needed";
}

/// How people sign in to the dashboard with an issuer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignIn {
    /// Name of the issuer in `auth.issuers`.
    pub issuer: String,
    /// The id under which this server is registered there.
    pub client_id: String,
    /// File with the secret for this id; absent for a public client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_secret_file: Option<PathBuf>,
    /// Scopes to request in addition to `openid`, such as the one with which the token gets groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scopes: Vec<String>,
}

impl Table for SignIn {
    const EXPECTED: &'static str = "off, or a table as { issuer = \"corp\", client_id = \"…\" }, with client_secret_file and scopes if needed";
}

/// Scope of the audit log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audit {
    /// Changes by operators and people, and rejections.
    Changes,
    /// Every call.
    All,
    /// Nothing.
    Off,
}

impl Value for Audit {
    const EXPECTED: &'static str = "changes, all or off";

    fn from_text(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "changes" => Some(Self::Changes),
            "all" => Some(Self::All),
            "off" => Some(Self::Off),
            _ => None,
        }
    }

    fn to_toml(&self) -> String {
        quoted(match self {
            Self::Changes => "changes",
            Self::All => "all",
            Self::Off => "off",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::OptionalTable;

    fn reread<V: Value + PartialEq + std::fmt::Debug>(value: &V) {
        let shown = format!("it = {}", value.to_toml());
        assert_eq!(shown.lines().count(), 1, "{shown}");
        let table = toml::de::DeTable::parse(&shown).expect("TOML");
        let read = V::from_toml(table.get_ref().get("it").expect("there").get_ref());
        assert_eq!(read.as_ref(), Some(value), "{shown}");
    }

    #[test]
    fn tables_are_read_as_they_are_shown() {
        let issuers = Issuers::from_text(
            "{ k8s = { issuer = \"https://k8s\", audience = [\"longhaul\"], keys = \"/a.json\" } }",
        );
        let issuers = issuers.expect("valid");
        assert_eq!(issuers.0["k8s"].keys.as_deref(), Some("/a.json"));
        reread(&issuers);
        reread(&Issuers::default());
        let grants = "[{ role = \"worker\", hubs = [\"a*\"], issuer = \"k8s\", subject = \"b*\" }]";
        let grants = Grants::from_text(grants).expect("valid");
        assert_eq!(grants.0[0].role, Role::Worker);
        reread(&grants);
        let sign_in =
            OptionalTable::<SignIn>::from_text("{ issuer = \"corp\", client_id = \"a\" }");
        reread(&sign_in.expect("valid"));
    }

    #[test]
    fn unknown_fields_are_rejected() {
        assert_eq!(
            Grants::from_text("[{ role = \"admin\", issuer = \"a\", hub = \"b\" }]"),
            None
        );
        assert_eq!(
            Grants::from_text("[{ role = \"root\", issuer = \"a\" }]"),
            None
        );
        assert_eq!(Issuers::from_text("{ a = { issuer = \"b\" } }"), None);
    }

    #[test]
    fn roles_are_known_by_name() {
        for text in ["none", "reader", "admin"] {
            let read = Anonymous::from_text(&text.to_uppercase()).expect("valid");
            assert_eq!(read.to_toml(), quoted(text));
        }
        assert_eq!(Anonymous::from_text("yes"), None);
    }
}
