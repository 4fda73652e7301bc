//! Who may do what: credentials, the identities that they prove, and the rights that these have.
//!
//! ```text
//!  key ─────────┐                              grants of the configuration, roles of keys
//!  JWT ─────────┼─► Identity ─► Policy ──────► Permissions ─► permits(Needs, hub)
//!  certificate ─┘               lifetime.rs, revocations.rs     ▲
//!                                            calls.rs: the rights that each call needs
//! ```
//!
//! This crate only decides. It has no clock, no files and no network: the server fetches the keys of issuers, keeps the
//! table of Longhaul's own keys, and passes in the time.

mod audit;
mod caller;
pub mod calls;
mod certificate;
mod claims;
mod grant;
mod identity;
mod jwt;
mod key;
mod lifetime;
mod matrix;
mod permissions;
mod policy;
mod portable;
mod revocations;
mod rights;
mod signatures;

pub use audit::{AuditNotes, Change, Noted, Route};
pub use caller::{
    CallRights, Caller, CallerName, CredentialKind, Forbidden, SignIn, SignInError, StreamHolder,
};
pub use calls::{Audited, Needs, Rule};
pub use certificate::{
    begins_at, distinguished_name_of, dns_names_of, expires_at, is_root, subject_of,
    why_no_server_certificate,
};
pub use claims::Claims;
pub use grant::{
    CERTIFICATES, ClaimValue, Grant, HubPattern, InvalidGrant, InvalidHubPattern, TextPattern,
};
pub use identity::Identity;
pub use jwt::{Issuer, IssuerKeys, UnverifiedToken, Verified};
pub use key::{InvalidKey, KeyHash, KeyId, KeyRecord, NewKey, PREFIX as KEY_PREFIX};
pub use lifetime::{Credential, Derived, Ended, NotRenewable, Proof};
pub use matrix::{matrix, reference_page};
pub use permissions::{HubRights, JOBS_HUB, Permissions, is_internal_hub};
pub use policy::Policy;
pub use portable::{Predecessor, TokenSigner};
pub use revocations::{
    Principal, REVOCATIONS_MAX, Revocation, Revocations, RevocationsFull, Revoke, RevokeKind,
};
pub use rights::{InvalidRole, Right, Rights, Role};
