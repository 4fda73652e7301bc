//! Creates certificates: for links between the nodes of a cluster, and for the ports that clients use.

use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use rcgen::{
    BasicConstraints, Certificate, CertificateParams, CertifiedIssuer, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, KeyUsagePurpose, SigningKey,
};

/// An authority with its private key.
pub(crate) type Authority = CertifiedIssuer<'static, KeyPair>;

/// The DNS name in the certificates of all nodes. It cannot contain a node's id, because ids are assigned only when the
/// cluster is formed.
pub(crate) const NODES_NAME: &str = "nodes.longhaul";

/// Returns the content of a certificate for nodes. It is valid for TLS clients and servers, for [`NODES_NAME`] and for
/// `names`, and does not expire.
///
/// # Errors
/// A name is not a DNS name.
pub(crate) fn of_node(
    common_name: &str,
    names: &[String],
) -> Result<CertificateParams, rcgen::Error> {
    let mut all = vec![NODES_NAME.to_owned()];
    all.extend_from_slice(names);
    let mut params = CertificateParams::new(all)?;
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    params.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ClientAuth,
        ExtendedKeyUsagePurpose::ServerAuth,
    ];
    // Python 3.13 and later reject certificates without it.
    params.use_authority_key_identifier_extension = true;
    Ok(params)
}

/// Creates an authority.
///
/// # Errors
/// The key cannot be generated.
pub(crate) fn new_authority(name: &str) -> Result<Authority, rcgen::Error> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.distinguished_name.push(DnType::CommonName, name);
    CertifiedIssuer::self_signed(params, KeyPair::generate()?)
}

/// Writes a private key that only its owner can read.
///
/// # Errors
/// The file exists, or cannot be written.
pub(crate) fn write_key(path: &Path, key: &KeyPair) -> io::Result<()> {
    write_secret(path, &key.serialize_pem())
}

/// Writes a file that only its owner can read.
///
/// # Errors
/// The file exists, or cannot be written.
pub(crate) fn write_secret(path: &Path, text: &str) -> io::Result<()> {
    let mut owners_only = OpenOptions::new();
    owners_only.write(true).create_new(true).mode(0o600);
    owners_only.open(path)?.write_all(text.as_bytes())
}

/// Issues a certificate for the ports that clients use, valid for the loopback addresses and for `names`. It does not expire.
///
/// # Errors
/// A name is not a DNS name or an IP address.
pub(crate) fn for_clients(
    names: impl IntoIterator<Item = String>,
    key: &KeyPair,
    authority: &Issuer<'_, impl SigningKey>,
) -> Result<Certificate, rcgen::Error> {
    let local = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
    let names = BTreeSet::from_iter(local.into_iter().chain(names));
    let mut params = CertificateParams::new(Vec::from_iter(names))?;
    params
        .distinguished_name
        .push(DnType::CommonName, "Longhaul server");
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    params.signed_by(key, authority)
}
