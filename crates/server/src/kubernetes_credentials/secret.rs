//! The content of the Secret, as a function of its present content, the arguments and the time.
//!
//! | key | |
//! |---|---|
//! | `ca.crt` | authority of the cluster's nodes |
//! | `ca.key` | its private key, with which certificates are renewed; nodes do not need it |
//! | `tls.crt`, `tls.key` | certificate of the nodes, and its private key |
//! | `admin.key` | first key to sign in with |
//! | `metrics.key` | key with which Prometheus reads the metrics |

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use rcgen::{Issuer, KeyPair, SigningKey, date_time_ymd};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::ring;
use rustls::pki_types::{ServerName, UnixTime};
use rustls::sign::CertifiedKey;

use crate::certificates::{NODES_NAME, new_authority, of_node};
use crate::generated_credentials::random_key;

/// The decoded values of a Secret.
pub(super) type Content = BTreeMap<String, Vec<u8>>;

const AUTHORITY: &str = "ca.crt";
const AUTHORITY_KEY: &str = "ca.key";
const CERTIFICATE: &str = "tls.crt";
const KEY: &str = "tls.key";
const ADMIN_KEY: &str = "admin.key";
const METRICS_KEY: &str = "metrics.key";
/// The keys that nodes need.
const NEEDED: [&str; 4] = [AUTHORITY, CERTIFICATE, KEY, ADMIN_KEY];

/// The name of the authority. The certificate has another one, because OpenSSL takes a certificate whose issuer has its own
/// name for self-signed.
const AUTHORITY_NAME: &str = "Longhaul nodes";

/// A certificate is renewed in the last of so many parts of its life.
const PARTS_OF_LIFE: i64 = 3;

/// A certificate begins to be valid this long before it is created, because clocks differ.
const CLOCKS_DIFFER: Duration = Duration::from_secs(60 * 60);

/// The certificate that the arguments describe.
pub(super) struct Wanted {
    /// DNS names besides [`NODES_NAME`].
    pub(super) names: Vec<String>,
    /// `None` for a certificate that does not expire.
    pub(super) life: Option<Duration>,
}

/// Whether the Secret can stay as it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SecretState {
    Complete,
    /// The certificate has to be replaced, for this reason.
    Renew(String),
}

/// Creates the content of a new Secret. `now` is the time since 1970.
///
/// # Errors
/// A name is not a DNS name.
pub(super) fn create(wanted: &Wanted, now: Duration) -> anyhow::Result<Content> {
    let authority = new_authority(AUTHORITY_NAME)?;
    let mut content = issue(wanted, now, &authority)?;
    let mut put = |key: &str, value: String| content.insert(key.to_owned(), value.into_bytes());
    put(AUTHORITY, authority.pem());
    put(AUTHORITY_KEY, authority.key().serialize_pem());
    put(ADMIN_KEY, format!("{}\n", random_key()));
    content.extend(additions(&content));
    verify(&content, now)?;
    Ok(content)
}

/// Returns the missing values that can be added without affecting any node.
pub(super) fn additions(content: &Content) -> Content {
    let key = (!content.contains_key(METRICS_KEY)).then(|| format!("{}\n", random_key()));
    Content::from_iter(key.map(|it| (METRICS_KEY.to_owned(), it.into_bytes())))
}

/// Returns a new certificate of the same authority, and its key.
///
/// # Errors
/// The authority's key is missing or does not belong to it.
pub(super) fn renew(content: &Content, wanted: &Wanted, now: Duration) -> anyhow::Result<Content> {
    let key = KeyPair::from_pem(&text(content, AUTHORITY_KEY)?).context(AUTHORITY_KEY)?;
    let authority = Issuer::from_ca_cert_pem(&text(content, AUTHORITY)?, key).context(AUTHORITY)?;
    let renewed = issue(wanted, now, &authority)?;
    let mut all = content.clone();
    all.extend(renewed.clone());
    verify(&all, now).with_context(|| format!("{AUTHORITY_KEY} does not belong to {AUTHORITY}"))?;
    Ok(renewed)
}

fn issue(
    wanted: &Wanted,
    now: Duration,
    authority: &Issuer<'_, impl SigningKey>,
) -> anyhow::Result<Content> {
    let mut params = of_node(NODES_NAME, &wanted.names)?;
    if let Some(life) = wanted.life {
        let epoch = date_time_ymd(1970, 1, 1);
        params.not_before = epoch + now.saturating_sub(CLOCKS_DIFFER);
        params.not_after = epoch + now + life;
    }
    let key = KeyPair::generate()?;
    let certificate = params.signed_by(&key, authority)?;
    Ok(
        [(CERTIFICATE, certificate.pem()), (KEY, key.serialize_pem())]
            .map(|(name, value)| (name.to_owned(), value.into_bytes()))
            .into(),
    )
}

/// Checks an existing Secret.
///
/// # Errors
/// It lacks a key that nodes need, or nodes would not accept its certificate and it cannot be renewed.
pub(super) fn check(
    content: &Content,
    wanted: &Wanted,
    now: Duration,
) -> anyhow::Result<SecretState> {
    let is_missing = |key: &&str| content.get(*key).is_none_or(Vec::is_empty);
    let missing: Vec<&str> = NEEDED.into_iter().filter(is_missing).collect();
    ensure!(
        missing.is_empty(),
        "{} missing; add what is missing, or delete the Secret so that this command creates a new one, which all nodes \
         have to use at the same time",
        match &missing[..] {
            [one] => format!("{one} is"),
            several => format!("{} are", several.join(", ")),
        }
    );
    let reason = reason_to_renew(content, wanted, now)?;
    let can_renew = !is_missing(&AUTHORITY_KEY);
    match reason {
        Some(reason) if can_renew => Ok(SecretState::Renew(reason)),
        // The certificate was issued elsewhere, and is renewed there.
        _ => match verify(content, now) {
            Ok(()) => Ok(SecretState::Complete),
            Err(error) => Err(error.context(format!(
                "nodes would refuse {CERTIFICATE}, and without {AUTHORITY_KEY} this command cannot renew it"
            ))),
        },
    }
}

fn reason_to_renew(
    content: &Content,
    wanted: &Wanted,
    now: Duration,
) -> anyhow::Result<Option<String>> {
    let chain = longhaul_peer::certificates(Path::new(CERTIFICATE), &content[CERTIFICATE])?;
    let certificate = &chain[0];
    let times = longhaul_auth::begins_at(certificate).zip(longhaul_auth::expires_at(certificate));
    let Some((begins, expires)) = times else {
        bail!("{CERTIFICATE} cannot be read");
    };
    let now = i64::try_from(now.as_secs())?;
    let life = expires - begins;
    let left = expires - now;
    if left < life / PARTS_OF_LIFE {
        let days = left / 86_400;
        return Ok(Some(match left {
            ..0 => "it has expired".to_owned(),
            _ => format!("it would expire in {days} days"),
        }));
    }
    let names = longhaul_auth::dns_names_of(certificate);
    if let Some(name) = wanted.names.iter().find(|name| !names.contains(name)) {
        return Ok(Some(format!("it lacks the name {name}")));
    }
    let longest = wanted.life.map(|life| life + CLOCKS_DIFFER);
    if longest.is_some_and(|longest| i64::try_from(longest.as_secs()).is_ok_and(|it| life > it)) {
        return Ok(Some("it is valid for longer than wanted".to_owned()));
    }
    Ok(None)
}

/// Checks that nodes accept the certificate: its key and authority match, its name is right, and it is valid now.
fn verify(content: &Content, now: Duration) -> anyhow::Result<()> {
    #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
    let provider = Arc::new(ring::default_provider());
    let pem = |key: &'static str| (Path::new(key), &content[key][..]);
    let (path, certificates) = pem(CERTIFICATE);
    let chain = longhaul_peer::certificates(path, certificates)?;
    let (path, key) = pem(KEY);
    let key = longhaul_peer::private_key(path, key)?;
    CertifiedKey::from_der(chain.clone(), key, &provider)
        .with_context(|| format!("{KEY} does not belong to {CERTIFICATE}"))?;
    let (path, authorities) = pem(AUTHORITY);
    let roots = Arc::new(longhaul_peer::authorities(path, authorities)?);
    let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider).build()?;
    verifier
        .verify_server_cert(
            &chain[0],
            &chain[1..],
            &ServerName::try_from(NODES_NAME)?,
            &[],
            UnixTime::since_unix_epoch(now),
        )
        .with_context(|| format!("{AUTHORITY} does not verify {CERTIFICATE}"))?;
    Ok(())
}

fn text(content: &Content, key: &str) -> anyhow::Result<String> {
    let value = content
        .get(key)
        .with_context(|| format!("{key} is missing"))?;
    String::from_utf8(value.clone()).with_context(|| format!("{key} is not text"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(1_800_000_000);
    const DAY: Duration = Duration::from_secs(86_400);

    fn wanted(names: &[&str], days: Option<u32>) -> Wanted {
        Wanted {
            names: names.iter().map(|&name| name.to_owned()).collect(),
            life: days.map(|days| DAY * days),
        }
    }

    /// Returns why a certificate of `before` is renewed for `after`, or an empty text if it is not.
    #[track_caller]
    fn renewed(before: &Wanted, after: &Wanted, later: Duration) -> String {
        let content = create(before, NOW).expect("created");
        match check(&content, after, NOW + later).expect("usable") {
            SecretState::Complete => String::new(),
            SecretState::Renew(reason) => {
                let fresh = renew(&content, after, NOW + later).expect("renewed");
                let keys: Vec<&str> = fresh.keys().map(String::as_str).collect();
                assert_eq!(keys, [CERTIFICATE, KEY], "the authority and the key stay");
                let mut content = content;
                content.extend(fresh);
                let again = check(&content, after, NOW + later).expect("usable");
                assert_eq!(again, SecretState::Complete);
                reason
            }
        }
    }

    #[test]
    fn certificates_are_renewed_in_the_last_third_of_their_life() {
        let year = wanted(&[], Some(360));
        assert_eq!(renewed(&year, &year, DAY * 239), "");
        assert_eq!(
            renewed(&year, &year, DAY * 250),
            "it would expire in 110 days"
        );
        assert_eq!(renewed(&year, &year, DAY * 361), "it has expired");
        let unlimited = wanted(&[], None);
        assert_eq!(renewed(&unlimited, &unlimited, DAY * 36_500), "");
    }

    #[test]
    fn certificates_follow_changed_arguments() {
        let (one, two) = (wanted(&["a.b"], None), wanted(&["a.b", "*.c.d"], None));
        assert_eq!(renewed(&one, &two, DAY), "it lacks the name *.c.d");
        assert_eq!(renewed(&two, &one, DAY), "");
        let limited = wanted(&["a.b"], Some(90));
        assert_eq!(
            renewed(&one, &limited, DAY),
            "it is valid for longer than wanted"
        );
        assert_eq!(renewed(&limited, &one, DAY), "");
    }

    #[test]
    fn an_incomplete_secret_is_named_and_kept() {
        let unlimited = wanted(&[], None);
        let whole = create(&unlimited, NOW).expect("created");
        for (without, says) in [
            (&["admin.key"][..], "admin.key is missing"),
            (&["tls.crt", "tls.key"], "tls.crt, tls.key are missing"),
        ] {
            let mut content = whole.clone();
            content.retain(|key, _| !without.contains(&&**key));
            let error = check(&content, &unlimited, NOW).expect_err("incomplete");
            assert!(format!("{error:#}").contains(says), "{error:#}");
        }
    }

    #[test]
    fn certificates_of_another_authority_are_left_to_it() {
        let year = wanted(&[], Some(360));
        let mut content = create(&year, NOW).expect("created");
        content.remove(AUTHORITY_KEY);
        let soon = check(&content, &year, NOW + DAY * 300).expect("usable");
        assert_eq!(soon, SecretState::Complete);
        let error = check(&content, &year, NOW + DAY * 361).expect_err("expired");
        assert!(format!("{error:#}").contains("ca.key"), "{error:#}");
    }

    #[test]
    fn a_wrong_authority_key_never_reaches_the_nodes() {
        let year = wanted(&[], Some(360));
        let mut content = create(&year, NOW).expect("created");
        let other = create(&year, NOW).expect("created");
        content.insert(AUTHORITY_KEY.to_owned(), other[AUTHORITY_KEY].clone());
        let error = renew(&content, &year, NOW).expect_err("rejected");
        assert!(
            format!("{error:#}").contains("does not belong"),
            "{error:#}"
        );
    }
}
