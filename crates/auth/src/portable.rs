//! Signatures that keep access tokens valid in a cluster that is restored, promoted or recovered from the one that issued them.
//!
//! SDKs use a token until shortly before it expires, even if it is rejected. So a backup contains the public key of its
//! cluster, and the new cluster trusts that key for the lifetime of a token. Someone who reads the backup cannot create tokens.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};

use crate::lifetime::ACCESS_SECONDS;
use crate::{NewKey, Proof};

/// Signs the access tokens of a cluster.
#[derive(Debug)]
pub struct TokenSigner(Ed25519KeyPair);

/// A cluster whose access tokens another one accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Predecessor {
    /// The public key of its [`TokenSigner`].
    pub public_key: [u8; 32],
    /// When the last of its tokens expires, in seconds since 1970; `None` in its own backups.
    pub until: Option<u64>,
}

/// Derives a secret for one purpose from the secret of a cluster.
fn derived<const BYTES: usize>(secret: &[u8; 32], purpose: &str) -> [u8; BYTES] {
    let tag = hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA512, secret),
        purpose.as_bytes(),
    );
    *tag.as_ref().first_chunk().expect("the tag has 64 bytes")
}

impl NewKey {
    /// Creates the key that all nodes with this secret derive for a purpose.
    #[must_use]
    pub fn of_cluster(secret: &[u8; 32], purpose: &str) -> Self {
        Self::from_random(derived(secret, purpose))
    }
}

impl TokenSigner {
    /// Creates the signer of the cluster with this secret.
    #[must_use]
    pub fn new(secret: &[u8; 32]) -> Self {
        let seed: [u8; 32] = derived(secret, "signatures of access tokens");
        Self(Ed25519KeyPair::from_seed_unchecked(&seed).expect("any 32 bytes are a seed"))
    }

    /// Returns the signature of a token's content.
    #[must_use]
    pub fn sign(&self, proof: &Proof) -> String {
        URL_SAFE_NO_PAD.encode(self.0.sign(&signed_bytes(proof)))
    }

    /// Returns the record with which another cluster checks the signatures.
    #[must_use]
    pub fn as_predecessor(&self) -> Predecessor {
        Predecessor {
            public_key: self.0.public_key().as_ref().try_into().expect("32 bytes"),
            until: None,
        }
    }
}

impl Predecessor {
    /// Returns the record for a cluster that takes over at `now`; `None` if all its tokens have expired by then.
    #[must_use]
    pub fn replaced_at(self, now: u64) -> Option<Self> {
        let until = self.until.unwrap_or(now + ACCESS_SECONDS);
        (until > now).then_some(Self {
            until: Some(until),
            ..self
        })
    }

    /// Returns the content of a token that it has signed, with the expiration that applies in its successor.
    #[must_use]
    pub fn accept(&self, proof: &Proof, signature: &str) -> Option<Proof> {
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        let key = UnparsedPublicKey::new(&ED25519, self.public_key);
        key.verify(&signed_bytes(proof), &signature).ok()?;
        Some(Proof {
            expires: proof.expires.min(self.until?),
            ..proof.clone()
        })
    }
}

fn signed_bytes(proof: &Proof) -> Vec<u8> {
    serde_json::to_vec(proof).expect("plain values")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Identity;

    fn proof(subject: &str, expires: u64) -> Proof {
        let subject = subject.to_owned();
        Proof {
            identity: Identity::Certificate { subject },
            issued: 1,
            expires,
        }
    }

    #[test]
    fn a_successor_accepts_signed_tokens_for_one_lifetime() {
        let signer = TokenSigner::new(&[1; 32]);
        let trusted = signer.as_predecessor().replaced_at(100).expect("new");
        for (expires, accepted) in [(200, 200), (u64::MAX, 100 + ACCESS_SECONDS)] {
            let signature = signer.sign(&proof("a", expires));
            assert_eq!(
                trusted.accept(&proof("a", expires), &signature),
                Some(proof("a", accepted))
            );
            assert_eq!(trusted.accept(&proof("b", expires), &signature), None);
        }
        let foreign = TokenSigner::new(&[2; 32]).sign(&proof("a", 200));
        assert_eq!(trusted.accept(&proof("a", 200), &foreign), None);
    }

    #[test]
    fn a_second_restore_does_not_extend_the_trust() {
        let first = TokenSigner::new(&[1; 32]).as_predecessor().replaced_at(100);
        assert_eq!(first.and_then(|it| it.replaced_at(200)), first);
        assert_eq!(
            first.and_then(|it| it.replaced_at(100 + ACCESS_SECONDS)),
            None
        );
    }
}
