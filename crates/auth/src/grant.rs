//! Grants: which role the users of an issuer get, and in which task hubs.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::Role;
use crate::claims;
use crate::identity::Identity;

/// The name that grants use as the issuer of client certificates.
pub const CERTIFICATES: &str = "certificates";

/// A text, or the beginning of texts if it ends with `*`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TextPattern(pub String);

impl TextPattern {
    /// Returns whether `text` has this pattern.
    #[must_use]
    pub fn fits(&self, text: &str) -> bool {
        match self.0.strip_suffix('*') {
            Some(beginning) => text.starts_with(beginning),
            None => text == self.0,
        }
    }
}

/// The name of a task hub, or the beginning of names if it ends with `*`. Upper and lower case are the same.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct HubPattern(String);

/// The text is no pattern for task hubs.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid task hub pattern `{0}`: use a task hub name, or a prefix followed by `*`")]
pub struct InvalidHubPattern(pub String);

impl HubPattern {
    /// Returns the pattern for all task hubs.
    #[must_use]
    pub fn all() -> Self {
        Self("*".to_owned())
    }

    /// Returns the pattern as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether the task hub called `name` has this pattern.
    #[must_use]
    pub fn fits(&self, name: &str) -> bool {
        let (pattern, name) = (self.0.as_bytes(), name.as_bytes());
        match pattern.strip_suffix(b"*") {
            Some(beginning) => name
                .get(..beginning.len())
                .is_some_and(|it| it.eq_ignore_ascii_case(beginning)),
            None => name.eq_ignore_ascii_case(pattern),
        }
    }
}

impl FromStr for HubPattern {
    type Err = InvalidHubPattern;

    fn from_str(text: &str) -> Result<Self, InvalidHubPattern> {
        let name = text.strip_suffix('*').unwrap_or(text);
        let allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        match !text.is_empty() && name.chars().all(allowed) {
            true => Ok(Self(text.to_owned())),
            false => Err(InvalidHubPattern(text.to_owned())),
        }
    }
}

impl TryFrom<String> for HubPattern {
    type Error = InvalidHubPattern;

    fn try_from(text: String) -> Result<Self, InvalidHubPattern> {
        text.parse()
    }
}

impl From<HubPattern> for String {
    fn from(pattern: HubPattern) -> Self {
        pattern.0
    }
}

impl fmt::Display for HubPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Gives a role to everyone whom the conditions describe. All conditions that are set must hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Grant {
    /// The role.
    pub role: Role,
    /// The task hubs in which the role applies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hubs: Vec<HubPattern>,
    /// Name of the issuer in `auth.issuers`, or `certificates`.
    pub issuer: String,
    /// Subject of the token or certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<TextPattern>,
    /// Path of a claim that must have the value `has`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<String>,
    /// Value of the claim, or one of its values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has: Option<String>,
    /// Further claims by their paths, each with the value that it must have.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub claims: BTreeMap<String, ClaimValue>,
    /// Divides a claim that is a text into several values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub separator: Option<String>,
}

/// The value that a claim must have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ClaimValue {
    /// A text, or a number.
    Text(String),
    /// A flag, such as that of `email_verified`.
    Flag(bool),
}

/// The reason why a grant makes no sense.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidGrant {
    /// `claim` and `has` are only useful together.
    #[error("a grant with `claim` also needs `has`, and vice versa")]
    HalfOfClaim,
    /// The role applies to some task hubs only, but none are given.
    #[error(
        "the role {0} applies to task hubs, so the grant needs `hubs`, such as [\"orders*\"] or [\"*\"]"
    )]
    NoHubs(Role),
    /// The role applies to the cluster.
    #[error("the role {0} applies to the whole cluster, so the grant cannot have `hubs`")]
    HubsOfCluster(Role),
    /// An empty separator would make each character a value.
    #[error("the `separator` of a grant cannot be empty")]
    EmptySeparator,
    /// No issuer has this name.
    #[error("there is no issuer named {0} in auth.issuers")]
    UnknownIssuer(String),
}

impl Grant {
    /// Checks that the grant makes sense. `issuers` are the names of the configured issuers.
    ///
    /// # Errors
    /// [`InvalidGrant`].
    pub fn check(
        &self,
        mut issuers: impl Iterator<Item = impl AsRef<str>>,
    ) -> Result<(), InvalidGrant> {
        check_hubs(self.role, &self.hubs)?;
        if self.claim.is_some() != self.has.is_some() {
            return Err(InvalidGrant::HalfOfClaim);
        }
        if self.separator.as_deref() == Some("") {
            return Err(InvalidGrant::EmptySeparator);
        }
        let known = self.issuer == CERTIFICATES || issuers.any(|it| it.as_ref() == self.issuer);
        match known {
            true => Ok(()),
            false => Err(InvalidGrant::UnknownIssuer(self.issuer.clone())),
        }
    }

    /// Returns whether the grant applies to `identity`.
    #[must_use]
    pub fn applies_to(&self, identity: &Identity) -> bool {
        let (issuer, subject, claims) = match identity {
            Identity::Token {
                issuer,
                subject,
                claims,
                ..
            } => (issuer.as_str(), subject, Some(claims)),
            Identity::Certificate { subject } => (CERTIFICATES, subject, None),
            Identity::Anonymous | Identity::AdminKey { .. } | Identity::Key { .. } => {
                return false;
            }
        };
        let fits_subject = self.subject.as_ref().is_none_or(|it| it.fits(subject));
        let has = |(path, value): (&str, String)| {
            claims
                .is_some_and(|claims| claims::has(claims, path, &value, self.separator.as_deref()))
        };
        issuer == self.issuer && fits_subject && self.conditions().all(has)
    }

    /// Returns why the grant probably applies to more callers than it should.
    #[must_use]
    pub fn risk(&self) -> Option<&'static str> {
        let looks_at = |claim: &str| self.conditions().any(|(path, _)| path == claim);
        let has_subject = self
            .subject
            .as_ref()
            .is_some_and(|subject| subject.0 != "*");
        if self.issuer != CERTIFICATES && !has_subject && self.conditions().next().is_none() {
            Some(
                "has no condition, so it applies to everyone who has an account there; add `subject`, or `claim` and `has`",
            )
        } else if looks_at("email") && !looks_at("email_verified") {
            Some(
                "trusts the claim email, which users of some issuers choose freely; add `claims = { email_verified = true }`",
            )
        } else {
            None
        }
    }

    /// Returns the paths of the claims that the grant looks at, each with the value that it must have.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = (&str, String)> {
        let further = self.claims.iter().map(|(path, value)| match value {
            ClaimValue::Text(text) => (path.as_str(), text.clone()),
            ClaimValue::Flag(flag) => (path.as_str(), flag.to_string()),
        });
        self.claim
            .as_deref()
            .zip(self.has.clone())
            .into_iter()
            .chain(further)
    }
}

/// Checks that a role that applies to task hubs has some, and that one of the cluster has none.
pub(crate) fn check_hubs(role: Role, hubs: &[HubPattern]) -> Result<(), InvalidGrant> {
    match (role.is_of_cluster(), hubs.is_empty()) {
        (true, false) => Err(InvalidGrant::HubsOfCluster(role)),
        (false, true) => Err(InvalidGrant::NoHubs(role)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn token(issuer: &str, subject: &str) -> Identity {
        let claims = json!({ "groups": ["engineering", "oncall"] });
        Identity::Token {
            issuer: issuer.to_owned(),
            subject: subject.to_owned(),
            name: None,
            claims: claims.as_object().cloned().expect("an object"),
        }
    }

    fn grant(json: serde_json::Value) -> Grant {
        serde_json::from_value(json).expect("a grant")
    }

    #[test]
    fn hubs_are_names_or_beginnings() {
        for (pattern, hub, fits) in [
            ("orders", "Orders", true),
            ("orders", "orders-eu", false),
            ("orders*", "ORDERS-eu", true),
            ("orders*", "order", false),
            ("*", "anything", true),
        ] {
            let parsed: HubPattern = pattern.parse().expect("valid");
            assert_eq!(parsed.fits(hub), fits, "{pattern} {hub}");
        }
        for bad in ["", "a b", "a*b", "**", "ä"] {
            assert!(bad.parse::<HubPattern>().is_err(), "{bad}");
        }
    }

    #[test]
    fn all_conditions_must_hold() {
        let shop = grant(json!({
            "role": "worker", "hubs": ["orders*"], "issuer": "k8s",
            "subject": "system:serviceaccount:shop:*",
        }));
        assert!(shop.applies_to(&token("k8s", "system:serviceaccount:shop:packer")));
        assert!(!shop.applies_to(&token("k8s", "system:serviceaccount:bank:packer")));
        assert!(!shop.applies_to(&token("corp", "system:serviceaccount:shop:packer")));
        let oncall = grant(json!({
            "role": "admin", "issuer": "corp", "claim": "groups", "has": "oncall",
        }));
        assert!(oncall.applies_to(&token("corp", "ann")));
        assert!(!oncall.applies_to(&token("k8s", "ann")));
        assert!(!oncall.applies_to(&Identity::Anonymous));
    }

    #[test]
    fn further_claims_must_fit_too() {
        let verified = grant(json!({
            "role": "admin", "issuer": "corp", "claim": "email", "has": "ann@corp.example",
            "claims": { "email_verified": true },
        }));
        for (is_verified, applies) in [
            (json!(true), true),
            (json!(false), false),
            (json!(null), false),
        ] {
            let claims = json!({ "email": "ann@corp.example", "email_verified": is_verified });
            let ann = Identity::Token {
                issuer: "corp".to_owned(),
                subject: "ann".to_owned(),
                name: None,
                claims: claims.as_object().cloned().expect("an object"),
            };
            assert_eq!(verified.applies_to(&ann), applies, "{claims}");
        }
    }

    #[test]
    fn grants_that_make_no_sense_are_rejected() {
        let check = |json| grant(json).check(["corp"].into_iter());
        assert_eq!(check(json!({ "role": "admin", "issuer": "corp" })), Ok(()));
        for (json, expected) in [
            (
                json!({ "role": "reader", "issuer": "corp" }),
                InvalidGrant::NoHubs(Role::Reader),
            ),
            (
                json!({ "role": "admin", "issuer": "corp", "hubs": ["*"] }),
                InvalidGrant::HubsOfCluster(Role::Admin),
            ),
            (
                json!({ "role": "admin", "issuer": "corp", "claim": "groups" }),
                InvalidGrant::HalfOfClaim,
            ),
            (
                json!({ "role": "admin", "issuer": "crop" }),
                InvalidGrant::UnknownIssuer("crop".to_owned()),
            ),
        ] {
            assert_eq!(check(json), Err(expected));
        }
    }
}
