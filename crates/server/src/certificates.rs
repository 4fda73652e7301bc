//! Creates certificates: for links between the nodes of a cluster, and for clients of `longhaul dev --tls`.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use longhaul_config::ClientTls;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};

/// An authority with its private key.
pub(crate) type Authority = CertifiedIssuer<'static, KeyPair>;

/// The files of `longhaul dev --tls`, in the data directory.
const DIRECTORY: &str = "tls";
const AUTHORITY: &str = "ca.pem";
const CERTIFICATE: &str = "server.pem";
const KEY: &str = "server.key";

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
    // Python 3.13 and later refuse certificates without it.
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

/// Returns the certificate of this machine for clients, and the file with its authority. Creates both in `data_dir` at the
/// first start. The key of the authority is not stored, so that it need not be protected.
///
/// # Errors
/// The files cannot be written.
pub(crate) fn for_development(data_dir: &Path) -> anyhow::Result<(ClientTls, PathBuf)> {
    let dir = std::path::absolute(data_dir)?.join(DIRECTORY);
    let tls = ClientTls {
        certificate: dir.join(CERTIFICATE),
        key: dir.join(KEY),
        // The SDK for JavaScript uses TLS only with a credential.
        plaintext: true,
    };
    if !dir.exists() {
        create(&dir).with_context(|| format!("cannot create certificates in {}", dir.display()))?;
    }
    Ok((tls, dir.join(AUTHORITY)))
}

/// Creates the directory with all files at once, so that a later start never finds a part of them.
fn create(dir: &Path) -> anyhow::Result<()> {
    let above = dir.parent().unwrap_or(dir);
    fs::create_dir_all(above)?;
    let draft = tempfile::tempdir_in(above)?;
    let authority = new_authority("Longhaul for development")?;
    let host = rustix::system::uname();
    let host = host.nodename().to_string_lossy().into_owned();
    let names = ["localhost", "127.0.0.1", "::1", &host].map(str::to_owned);
    let mut params = CertificateParams::new(names)?;
    params
        .distinguished_name
        .push(DnType::CommonName, "localhost");
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.use_authority_key_identifier_extension = true;
    let key = KeyPair::generate()?;
    let certificate = params.signed_by(&key, &authority)?;
    let write = |name: &str, text: String| fs::write(draft.path().join(name), text);
    write(AUTHORITY, authority.pem())?;
    write(CERTIFICATE, certificate.pem() + &authority.pem())?;
    write_key(&draft.path().join(KEY), &key)?;
    fs::rename(draft.keep(), dir)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_for_development_are_created_once() {
        let dir = tempfile::tempdir().expect("a directory");
        let (tls, authority) = for_development(dir.path()).expect("created");
        let first = fs::read(&authority).expect("there");
        let (again, _) = for_development(dir.path()).expect("there");
        assert_eq!(again, tls);
        assert_eq!(fs::read(&authority).expect("there"), first);
    }
}
