//! Reads certificates: the name in a client's, and when a server's expires.

use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

/// Returns the subject of a client certificate: its first URI name, as SPIFFE has it, or else its first DNS name, or else
/// its common name.
#[must_use]
pub fn subject_of(der: &[u8]) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    let names = certificate.subject_alternative_name().ok().flatten();
    let names = names.map_or(&[][..], |it| &it.value.general_names);
    let uri = names.iter().find_map(|name| match name {
        GeneralName::URI(uri) => Some((*uri).to_owned()),
        _ => None,
    });
    let dns = || {
        names.iter().find_map(|name| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            _ => None,
        })
    };
    let common = || {
        let name = certificate.subject().iter_common_name().next()?;
        name.as_str().ok().map(str::to_owned)
    };
    uri.or_else(dns).or_else(common)
}

/// Returns when a certificate expires, in seconds since 1970.
#[must_use]
pub fn expires_at(der: &[u8]) -> Option<i64> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    Some(certificate.validity().not_after.timestamp())
}

/// Returns when a certificate begins to be valid, in seconds since 1970.
#[must_use]
pub fn begins_at(der: &[u8]) -> Option<i64> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    Some(certificate.validity().not_before.timestamp())
}

/// Returns the DNS names in a certificate.
#[must_use]
pub fn dns_names_of(der: &[u8]) -> Vec<String> {
    let Ok((_, certificate)) = X509Certificate::from_der(der) else {
        return Vec::new();
    };
    let names = certificate.subject_alternative_name().ok().flatten();
    let names = names.map_or(&[][..], |it| &it.value.general_names);
    let names = names.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        _ => None,
    });
    names.collect()
}

/// Returns the distinguished name of a certificate's subject, such as `CN=orders, O=Shop`.
#[must_use]
pub fn distinguished_name_of(der: &[u8]) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    Some(certificate.subject().to_string())
}

/// Returns why clients reject a certificate as that of a server, at any time and with any authority.
#[must_use]
pub fn why_no_server_certificate(der: &[u8]) -> Option<&'static str> {
    let Ok((_, certificate)) = X509Certificate::from_der(der) else {
        return Some("it is damaged");
    };
    let usage = certificate.extended_key_usage().ok().flatten();
    if usage.is_some_and(|usage| !usage.value.server_auth) {
        return Some("its extended key usage lacks serverAuth");
    }
    let names = certificate.subject_alternative_name().ok().flatten();
    let mut names = names.iter().flat_map(|it| &it.value.general_names);
    let has_host =
        names.any(|name| matches!(name, GeneralName::DNSName(_) | GeneralName::IPAddress(_)));
    (!has_host).then_some("it has no host name or address among its subject alternative names")
}

/// Returns whether a certificate is that of a root authority, which clients have to trust.
#[must_use]
pub fn is_root(der: &[u8]) -> bool {
    let parsed = X509Certificate::from_der(der);
    parsed.is_ok_and(|(_, it)| it.is_ca() && it.subject() == it.issuer())
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair, SanType};

    use super::*;

    #[test]
    fn the_most_specific_name_is_the_subject() {
        let subject = |names: &[SanType]| {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, "common");
            params.subject_alt_names = names.to_vec();
            let key = KeyPair::generate().expect("a key");
            let certificate = params.self_signed(&key).expect("signed");
            assert!(begins_at(certificate.der()) < expires_at(certificate.der()));
            let has_dns = names.iter().any(|name| matches!(name, SanType::DnsName(_)));
            assert_eq!(dns_names_of(certificate.der()).len(), usize::from(has_dns));
            subject_of(certificate.der())
        };
        let dns = SanType::DnsName("packer.shop".try_into().expect("ASCII"));
        let uri = SanType::URI("spiffe://shop/packer".try_into().expect("ASCII"));
        assert_eq!(subject(&[]).as_deref(), Some("common"));
        assert_eq!(
            subject(std::slice::from_ref(&dns)).as_deref(),
            Some("packer.shop")
        );
        assert_eq!(
            subject(&[dns, uri]).as_deref(),
            Some("spiffe://shop/packer")
        );
        assert_eq!(subject_of(b"no certificate"), None);
    }
}
