//! Longhaul's own keys: 256 random bits, of which the server stores only the hash.
//!
//! ```text
//!   lh_ ‖ id (8 characters) ‖ _ ‖ secret (43 characters of base64url)
//! ```
//!
//! The prefix is fixed, so that tools that scan for leaked secrets find keys. A fast hash is enough, because a random
//! secret of this length cannot be guessed.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use crate::grant::{InvalidGrant, check_hubs};
use crate::{HubPattern, Role};

/// The beginning of every key.
pub const PREFIX: &str = "lh_";

const ID_CHARS: usize = 8;
const SECRET_BYTES: usize = 32;
/// Length of a secret in base64url.
const SECRET_CHARS: usize = 43;
/// Characters of ids: 32 of them, without those that are easily confused.
const ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";

/// Identifies a key. It is no secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct KeyId(String);

/// The text is not a key, or not the id of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "not a Longhaul API key: API keys begin with {PREFIX} and have {len} characters",
    len = PREFIX.len() + ID_CHARS + 1 + SECRET_CHARS
)]
pub struct InvalidKey;

impl KeyId {
    /// Returns the id as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for KeyId {
    type Error = InvalidKey;

    fn try_from(text: String) -> Result<Self, InvalidKey> {
        let plain = text.bytes().all(|byte| ALPHABET.contains(&byte));
        match plain && text.len() == ID_CHARS {
            true => Ok(Self(text)),
            false => Err(InvalidKey),
        }
    }
}

impl From<KeyId> for String {
    fn from(id: KeyId) -> Self {
        id.0
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The SHA-256 of a whole key.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct KeyHash(pub [u8; 32]);

impl KeyHash {
    /// Returns the hash of a credential.
    #[must_use]
    pub fn of(credential: &[u8]) -> Self {
        Self(Sha256::digest(credential).into())
    }

    /// Compares two hashes in constant time.
    #[must_use]
    pub fn is(&self, other: &Self) -> bool {
        self.0.ct_eq(&other.0).into()
    }
}

impl fmt::Debug for KeyHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KeyHash(…)")
    }
}

impl TryFrom<String> for KeyHash {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok();
        let hash = bytes.and_then(|it| it.try_into().ok());
        hash.map(Self).ok_or("a SHA-256 has 64 hex digits")
    }
}

impl From<KeyHash> for String {
    fn from(hash: KeyHash) -> Self {
        HEXLOWER.encode(&hash.0)
    }
}

/// The record that the server stores of a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyRecord {
    /// Its id.
    pub id: KeyId,
    /// The name that people gave it. Both keys have the same name while one replaces the other.
    pub name: String,
    /// Its hash.
    #[serde(rename = "sha256")]
    pub hash: KeyHash,
    /// Its role.
    pub role: Role,
    /// The task hubs in which the role applies; empty for a role of the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hubs: Vec<HubPattern>,
    /// When it was created, in seconds since 1970.
    #[serde(default)]
    pub created: u64,
    /// When it expires, in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires: Option<u64>,
    /// Whether it comes from a backup that may be older than its revocation.
    #[serde(skip)]
    pub disabled: bool,
}

impl KeyRecord {
    /// Checks that role and task hubs belong together.
    ///
    /// # Errors
    /// [`InvalidGrant`].
    pub fn check(&self) -> Result<(), InvalidGrant> {
        check_hubs(self.role, &self.hubs)
    }
}

/// A new key with its secret, which is shown once.
pub struct NewKey {
    id: KeyId,
    /// The whole key.
    pub text: String,
}

impl NewKey {
    /// Creates a key from random bytes.
    #[must_use]
    pub fn from_random(random: [u8; ID_CHARS + SECRET_BYTES]) -> Self {
        let (id, secret) = random.split_at(ID_CHARS);
        let id = id
            .iter()
            .map(|byte| char::from(ALPHABET[usize::from(byte % 32)]));
        let id: String = id.collect();
        let text = format!("{PREFIX}{id}_{}", URL_SAFE_NO_PAD.encode(secret));
        Self {
            id: KeyId(id),
            text,
        }
    }

    /// Returns the record to store.
    #[must_use]
    pub fn record(
        &self,
        name: &str,
        role: Role,
        hubs: Vec<HubPattern>,
        created: u64,
        expires: Option<u64>,
    ) -> KeyRecord {
        KeyRecord {
            id: self.id.clone(),
            name: name.to_owned(),
            hash: KeyHash::of(self.text.as_bytes()),
            role,
            hubs,
            created,
            expires,
            disabled: false,
        }
    }
}

impl fmt::Debug for NewKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NewKey({}, …)", self.id)
    }
}

impl KeyId {
    /// Returns the id in the text of a key.
    ///
    /// # Errors
    /// The text is not a key.
    pub fn of_key(key: &str) -> Result<Self, InvalidKey> {
        let rest = key.strip_prefix(PREFIX).ok_or(InvalidKey)?;
        let (id, secret) = rest.split_at_checked(ID_CHARS).ok_or(InvalidKey)?;
        let secret = secret.strip_prefix('_').ok_or(InvalidKey)?;
        // Does not decode it, because that fails for most wrong last characters.
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        match secret.len() == SECRET_CHARS && secret.bytes().all(plain) {
            true => id.to_owned().try_into(),
            false => Err(InvalidKey),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_contains_its_id_and_is_known_by_its_hash() {
        let new = NewKey::from_random(std::array::from_fn(|nth| (nth as u8).wrapping_mul(7)));
        assert_eq!(new.text.len(), 55);
        let record = new.record("a", Role::Admin, Vec::new(), 0, None);
        assert_eq!(KeyId::of_key(&new.text), Ok(record.id.clone()));
        assert!(KeyHash::of(new.text.as_bytes()).is(&record.hash));
        let mut changed = new.text.clone().into_bytes();
        changed[30] ^= 1;
        assert!(!KeyHash::of(&changed).is(&record.hash));
        let json = serde_json::to_string(&record).expect("JSON");
        assert!(!json.contains(&new.text) && !format!("{new:?}").contains(&new.text[12..]));
        assert_eq!(serde_json::from_str::<KeyRecord>(&json).ok(), Some(record));
    }

    #[test]
    fn other_texts_are_no_keys() {
        let key = NewKey::from_random([1; 40]).text;
        let last_changed = format!("{}B", &key[..54]);
        assert!(KeyId::of_key(&last_changed).is_ok());
        for bad in [
            "",
            "lh_",
            "lh_abc",
            &key[1..],
            &key[..54],
            &format!("{key}A"),
            "lh_äöü",
        ] {
            assert_eq!(KeyId::of_key(bad), Err(InvalidKey), "{bad}");
        }
    }
}
