//! Tokens that this cluster issues: access tokens, sessions of the dashboard, and the state of a sign-in in progress. They
//! are authenticated with a key of the cluster, so every node accepts them and none has to remember them.
//!
//! ```text
//!   lt_ ‖ base64url of:  tag (16) ‖ content in JSON
//! ```
//!
//! The content of an access token also has a signature, which a cluster that is restored from this one can check.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use longhaul_auth::{Derived, Predecessor, Proof, TokenSigner};
use longhaul_dispatch::TokenMac;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The beginning of every token of this cluster.
pub(super) const PREFIX: &str = "lt_";

/// The purpose of a token. A token for one purpose is not accepted for another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Access,
    Session,
    SignIn,
}

impl From<Derived> for Purpose {
    fn from(derived: Derived) -> Self {
        match derived {
            Derived::AccessToken => Self::Access,
            Derived::Session => Self::Session,
        }
    }
}

/// Creates and opens tokens.
#[derive(Debug)]
pub(super) struct Tokens {
    macs: [TokenMac; 3],
    signer: TokenSigner,
}

/// The content of an access token.
#[derive(Serialize, Deserialize)]
struct Signed {
    #[serde(flatten)]
    proof: Proof,
    sig: String,
}

const TAG_BYTES: usize = 16;

impl Tokens {
    /// `key` is the cluster's key for tokens.
    pub(super) fn new(key: &[u8; 32]) -> Self {
        let purposes = ["access token", "session", "sign-in"];
        Self {
            macs: purposes.map(|purpose| TokenMac::new(key, purpose)),
            signer: TokenSigner::new(key),
        }
    }

    /// Creates an access token or a session.
    pub(super) fn issue(&self, derived: Derived, proof: Proof) -> String {
        match derived {
            Derived::Session => self.seal(Purpose::Session, &proof),
            Derived::AccessToken => {
                let sig = self.signer.sign(&proof);
                self.seal(Purpose::Access, &Signed { proof, sig })
            }
        }
    }

    /// Returns the content of an access token that one of these clusters has created.
    pub(super) fn open_inherited(token: &str, predecessors: &[Predecessor]) -> Option<Proof> {
        let bytes = URL_SAFE_NO_PAD.decode(token.strip_prefix(PREFIX)?).ok()?;
        let Signed { proof, sig } = serde_json::from_slice(bytes.get(TAG_BYTES..)?).ok()?;
        predecessors.iter().find_map(|it| it.accept(&proof, &sig))
    }

    /// Creates a token.
    pub(super) fn seal(&self, purpose: Purpose, content: &impl Serialize) -> String {
        let content = serde_json::to_vec(content).expect("plain values");
        let tag = self.macs[purpose as usize].tag(&[&content]);
        format!(
            "{PREFIX}{}",
            URL_SAFE_NO_PAD.encode([&tag[..], &content].concat())
        )
    }

    /// Returns the content of a token that a node of this cluster has created for this purpose.
    pub(super) fn open<T: DeserializeOwned>(&self, purpose: Purpose, token: &str) -> Option<T> {
        let bytes = URL_SAFE_NO_PAD.decode(token.strip_prefix(PREFIX)?).ok()?;
        let (tag, content) = bytes.split_first_chunk::<TAG_BYTES>()?;
        match self.macs[purpose as usize].fits(tag, &[content]) {
            true => serde_json::from_slice(content).ok(),
            false => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use longhaul_auth::Identity;

    use super::*;

    #[test]
    fn a_successor_opens_access_tokens_but_no_sessions() {
        let claims = serde_json::from_str(r#"{"groups": ["b", "a"], "a": ["1"]}"#).expect("valid");
        let proof = Proof {
            identity: Identity::Token {
                issuer: "corp".to_owned(),
                subject: "ada".to_owned(),
                name: None,
                claims,
            },
            issued: 1,
            expires: 2,
        };
        let tokens = Tokens::new(&[1; 32]);
        let trusted = Vec::from_iter(tokens.signer.as_predecessor().replaced_at(1));
        let [access, session] =
            [Derived::AccessToken, Derived::Session].map(|it| tokens.issue(it, proof.clone()));
        assert_eq!(tokens.open(Purpose::Access, &access), Some(proof.clone()));
        assert_eq!(Tokens::open_inherited(&access, &trusted), Some(proof));
        assert_eq!(Tokens::open_inherited(&access, &[]), None);
        assert_eq!(Tokens::open_inherited(&session, &trusted), None);
    }

    #[test]
    fn tokens_count_for_one_purpose_and_one_cluster() {
        let tokens = Tokens::new(&[1; 32]);
        let proof = Proof {
            identity: Identity::Certificate {
                subject: "a".to_owned(),
            },
            issued: 1,
            expires: 2,
        };
        let token = tokens.seal(Purpose::Access, &proof);
        assert_eq!(tokens.open(Purpose::Access, &token), Some(proof));
        assert_eq!(tokens.open::<Proof>(Purpose::Session, &token), None);
        assert_eq!(
            Tokens::new(&[2; 32]).open::<Proof>(Purpose::Access, &token),
            None
        );
        for index in 3..token.len() {
            let mut changed = token.clone();
            let other = if &token[index..=index] == "A" {
                "B"
            } else {
                "A"
            };
            changed.replace_range(index..=index, other);
            assert_eq!(
                tokens.open::<Proof>(Purpose::Access, &changed),
                None,
                "{index}"
            );
        }
    }
}
