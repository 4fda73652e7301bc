//! Tests of the warnings about certificates.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use longhaul_config::{ClientTls, ListenTls, Plaintext, Tls};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use crate::node::support::{Http, dashboard_port, findings, get, new_dir, start, until};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority(name: &str) -> Authority {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("signed")
}

/// Writes a certificate for `nodes.test` and its key into one file.
fn issue(
    path: &Path,
    authority: &Authority,
    change: impl FnOnce(&mut CertificateParams),
) -> PathBuf {
    let mut params = CertificateParams::new(["nodes.test".to_owned()]).expect("a name");
    params.extended_key_usages = vec![ServerAuth, ClientAuth];
    change(&mut params);
    let key = KeyPair::generate().expect("a key");
    let certificate = params.signed_by(&key, authority).expect("signed");
    fs::write(path, certificate.pem() + &key.serialize_pem()).expect("written");
    path.to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn health_and_metrics_warn_of_each_certificate_until_it_is_replaced() {
    let (dir, ours) = (new_dir(), authority("ours"));
    let tomorrow = SystemTime::now() + DAY;
    let of_nodes = issue(&dir.path().join("nodes.pem"), &ours, |it| {
        it.not_after = tomorrow.into()
    });
    let yesterday = (SystemTime::now() - DAY).into();
    let of_clients = issue(&dir.path().join("clients.pem"), &ours, |it| {
        it.not_after = yesterday
    });
    let authorities = dir.path().join("ca.pem");
    fs::write(&authorities, ours.pem()).expect("written");
    let node = start(&dir, |config| {
        let (certificate, key) = (of_clients.clone(), of_clients.clone());
        config.listen.tls = ListenTls::Files(ClientTls {
            certificate,
            key,
            plaintext: Plaintext::Accepted,
        });
        let (certificate, key) = (of_nodes.clone(), of_nodes.clone());
        config.cluster.tls.0 = Some(Tls {
            certificate,
            key,
            authorities,
            name: "nodes.test".to_owned(),
        });
    });
    let node = node.await.expect("starts");
    for (kind, file) in [
        ("certificate-expiring", "nodes.pem"),
        ("certificate-expired", "clients.pem"),
    ] {
        let found = findings(&node, kind).await;
        assert!(
            matches!(&found[..], [only] if only.contains(file)),
            "{found:?}"
        );
    }
    let (_, page) = get(dashboard_port(&node), Http::One, "/metrics").await;
    let expiry = tomorrow
        .duration_since(UNIX_EPOCH)
        .expect("later")
        .as_secs();
    let warning = expiry - 21 * DAY.as_secs();
    for (name, value) in [("expiry", expiry), ("warning", warning)] {
        let series = format!(
            "longhaul_certificate_{name}_timestamp_seconds{{certificate=\"nodes\"}} {value}\n"
        );
        assert!(page.contains(&series), "{series} in {page}");
    }

    // A file that cannot be used does not hide that the old certificate is still in use.
    issue(&of_clients, &ours, |_| {});
    fs::write(&of_nodes, ours.pem()).expect("written");
    until(async || {
        findings(&node, "certificate-not-reloaded")
            .await
            .into_iter()
            .find(|it| it.contains("cluster.tls"))
    })
    .await;
    until(async || {
        findings(&node, "certificate-expired")
            .await
            .is_empty()
            .then_some(())
    })
    .await;
    assert_eq!(findings(&node, "certificate-expiring").await.len(), 1);
    node.stop().await;
}

#[test]
fn config_check_names_certificates_that_cannot_serve_their_purpose() {
    let (dir, ours, other) = (new_dir(), authority("ours"), authority("other"));
    fs::write(dir.path().join("ca.pem"), ours.pem()).expect("written");
    let of_nodes = (
        "CLUSTER",
        "certificate=tls.pem,key=tls.pem,authorities=ca.pem,name=nodes.test",
    );
    let of_clients = ("LISTEN", "{ certificate = \"tls.pem\", key = \"tls.pem\" }");
    type Change = fn(&mut CertificateParams);
    let cases: [(_, _, Change, _); 9] = [
        (of_nodes, &ours, |_| {}, "the configuration is valid"),
        (
            of_nodes,
            &ours,
            |it| it.not_after = (SystemTime::now() - DAY).into(),
            "expired at",
        ),
        (
            of_nodes,
            &ours,
            |it| it.not_before = (SystemTime::now() + DAY).into(),
            "is not valid before",
        ),
        (
            of_nodes,
            &ours,
            |it| it.extended_key_usages = vec![ServerAuth],
            "client authentication",
        ),
        (
            of_nodes,
            &ours,
            |it| it.subject_alt_names.clear(),
            "not valid for name \"nodes.test\"",
        ),
        (
            of_nodes,
            &other,
            |_| {},
            "none of the authorities in ca.pem has issued it",
        ),
        (of_clients, &other, |_| {}, "the configuration is valid"),
        (
            of_clients,
            &ours,
            |it| it.extended_key_usages = vec![ClientAuth],
            "lacks serverAuth",
        ),
        (
            of_clients,
            &ours,
            |it| it.subject_alt_names.clear(),
            "no host name",
        ),
    ];
    for ((section, files), authority, change, expected) in cases {
        issue(&dir.path().join("tls.pem"), authority, change);
        let mut check = std::process::Command::new(env!("CARGO_BIN_EXE_longhaul"));
        check
            .args(["config", "check"])
            .current_dir(&dir)
            .env_clear();
        let output = check
            .env(format!("LONGHAUL_{section}__TLS"), files)
            .env("LONGHAUL_AUTH__ANONYMOUS", "admin")
            .output()
            .expect("runs");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(
            output.status.success() && printed.contains(expected),
            "{expected}: {output:?}"
        );
    }
}
