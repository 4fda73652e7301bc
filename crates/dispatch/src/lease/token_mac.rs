//! Message authentication codes for texts that leave the cluster and come back. Without the key such a text cannot be
//! created or changed.
//!
//! The algorithm is HMAC-SHA256, truncated to 128 bits. Each purpose has its own key, derived from the cluster's. So a
//! text for one purpose is not accepted for another.

use ring::hmac::{self, HMAC_SHA256, Key};
use subtle::ConstantTimeEq;

/// Size of a tag in bytes.
pub const TAG_BYTES: usize = 16;

/// Authenticates bytes for one purpose. The key schedule is done once; clones are cheap.
#[derive(Clone)]
pub struct TokenMac(Key);

impl std::fmt::Debug for TokenMac {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TokenMac")
    }
}

impl TokenMac {
    /// Creates the code for one purpose from the key of the cluster.
    #[must_use]
    pub fn new(key: &[u8; 32], purpose: &str) -> Self {
        let derived = hmac::sign(&Key::new(HMAC_SHA256, key), purpose.as_bytes());
        Self(Key::new(HMAC_SHA256, derived.as_ref()))
    }

    /// Returns the tag of the concatenated `parts`. Their layout must make clear where each of them ends.
    #[must_use]
    pub fn tag(&self, parts: &[&[u8]]) -> [u8; TAG_BYTES] {
        let mut mac = hmac::Context::with_key(&self.0);
        parts.iter().for_each(|part| mac.update(part));
        let whole = mac.sign();
        *whole
            .as_ref()
            .first_chunk()
            .expect("a digest is longer than a tag")
    }

    /// Returns whether `tag` is the tag of `parts`. Takes the same time for every tag.
    #[must_use]
    pub fn fits(&self, tag: &[u8; TAG_BYTES], parts: &[&[u8]]) -> bool {
        let [expected, given] = [self.tag(parts), *tag].map(u128::from_ne_bytes);
        expected.ct_eq(&given).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_depend_on_key_purpose_and_content() {
        let mac = TokenMac::new(&[1; 32], "a");
        let tag = mac.tag(&[b"x", b"yz"]);
        assert!(mac.fits(&tag, &[b"xy", b"z"]), "parts are concatenated");
        assert!(!mac.fits(&tag, &[b"xyz", b"!"]));
        assert!(!TokenMac::new(&[1; 32], "b").fits(&tag, &[b"xyz"]));
        assert!(!TokenMac::new(&[2; 32], "a").fits(&tag, &[b"xyz"]));
        for byte in 0..TAG_BYTES {
            let mut other = tag;
            other[byte] ^= 1;
            assert!(!mac.fits(&other, &[b"xyz"]), "byte {byte}");
        }
    }

    /// The value was computed by another implementation: `HMAC(HMAC(key, purpose), content)[..16]`.
    #[test]
    fn tags_are_hmac_sha256() {
        let tag = TokenMac::new(&[7; 32], "purpose").tag(&[b"content"]);
        let hex: String = tag.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "0457721c40178a319b3f29aa92d43d71");
    }
}
