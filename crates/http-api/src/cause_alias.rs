//! Aliases for the IDs of causes, with which callers who cannot read error messages still list the instances of a cause.
//!
//! The ID of a cause is a hash of its message, so it would let a caller test guesses. An alias is that ID, encrypted with
//! the cluster's key:
//!
//! ```text
//!   32 hexadecimal digits:  tag of the ID (48 bits) ‖ ID (80 bits) XOR the pad for that tag
//! ```
//!
//! The tag serves as a synthetic IV, as in RFC 5297. A cause therefore has the same alias on every node and in every response.

use std::fmt;

use longhaul_dispatch::TokenMac;
use longhaul_engine::cause::{CauseId, Kept};
use longhaul_http_types::{Cause, Redact};

use crate::state::ApiState;

const DIGITS: usize = 32;
const ID_BITS: u32 = 80;
const ID_MASK: u128 = (1 << ID_BITS) - 1;

/// Converts between the IDs of causes and their aliases.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct CauseAliases([u8; 32]);

impl fmt::Debug for CauseAliases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CauseAliases")
    }
}

impl CauseAliases {
    /// Returns the aliases of this node's cluster.
    pub(crate) fn of_cluster(api: &ApiState) -> Self {
        Self(*api.router().token_key())
    }

    /// Returns whether a text has the form of an alias, which no ID has.
    pub(crate) fn is_alias(text: &str) -> bool {
        text.len() == DIGITS && text.bytes().all(|it| it.is_ascii_hexdigit())
    }

    /// Removes the error messages from a cause, and replaces the ID in its filter with an alias.
    pub(crate) fn redact(&self, cause: &mut Cause) {
        let q = std::mem::take(&mut cause.q);
        cause.redact();
        let (term, scope) = q.split_at(q.find(' ').unwrap_or(q.len()));
        if let Some(id) = term.strip_prefix("cause:").and_then(|id| id.parse().ok()) {
            cause.q = format!("cause:{}{scope}", self.of(id));
        }
    }

    /// Returns the ID for an alias; `None` if this cluster has not created it.
    pub(crate) fn resolve(&self, alias: &str) -> Option<CauseId> {
        let alias = u128::from_str_radix(alias, 16).ok()?;
        let tag = alias & !ID_MASK;
        let id = (alias & ID_MASK) ^ self.pad(tag);
        (self.tag(id) == tag).then_some(CauseId {
            hash: u64::try_from(id >> u32::BITS).ok()?,
            kept: Kept(u32::try_from(id & u128::from(u32::MAX)).ok()?),
        })
    }

    fn of(&self, id: CauseId) -> String {
        let id = (u128::from(id.hash) << u32::BITS) | u128::from(id.kept.0);
        let tag = self.tag(id);
        format!("{:0DIGITS$x}", tag | (id ^ self.pad(tag)))
    }

    fn tag(&self, id: u128) -> u128 {
        self.mac("tag of a cause", id) & !ID_MASK
    }

    fn pad(&self, tag: u128) -> u128 {
        self.mac("pad of a cause", tag) & ID_MASK
    }

    fn mac(&self, purpose: &str, value: u128) -> u128 {
        u128::from_be_bytes(TokenMac::new(&self.0, purpose).tag(&[&value.to_be_bytes()]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alias_resolves_only_unchanged_and_in_its_cluster() {
        let aliases = CauseAliases([1; 32]);
        for id in ["000000000000", "1f3a9c0e77b2-5", "ffffffffffff-ffffffff"] {
            assert!(!CauseAliases::is_alias(id));
            let alias = aliases.of(id.parse().expect("an ID"));
            assert!(CauseAliases::is_alias(&alias), "{alias}");
            assert!(!alias.contains(&id[..12]), "{alias}");
            assert!(alias.parse::<CauseId>().is_err());
            assert_eq!(aliases.resolve(&alias), id.parse().ok());
            assert_eq!(CauseAliases([2; 32]).resolve(&alias), None);
            let number = u128::from_str_radix(&alias, 16).expect("a number");
            for bit in 0..u128::BITS {
                let changed = format!("{:032x}", number ^ (1 << bit));
                assert_eq!(aliases.resolve(&changed), None);
            }
        }
    }
}
