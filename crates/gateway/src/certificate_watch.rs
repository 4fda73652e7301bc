//! Watches the certificates that a node uses, and reports in health, log and metrics when one expires or cannot serve its purpose.

mod judgement;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use longhaul_config::Config;
use longhaul_http_types::{Phrase, phrase};
use longhaul_node::findings::{FindingKind, finding};
use longhaul_node::peer_port;
use longhaul_partition::Clock;
use longhaul_peer::{TlsError, TlsFiles, WatchedFiles, authorities, certificates};
use longhaul_proto::admin::v1::{Finding, Severity};
use longhaul_types::Timestamp;
use metrics::gauge;
use parking_lot::Mutex;
use rustls::pki_types::{CertificateDer, UnixTime};
use tokio_util::task::AbortOnDropHandle;

use self::judgement::{CertificateFile, Purpose, Validity};
use crate::tls::ClientTls;

/// How often the files and the time are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// After how many seconds a problem that lasts is logged again.
const REMINDER_SECONDS: i64 = 24 * 60 * 60;

const EXPIRY: &str = "longhaul_certificate_expiry_timestamp_seconds";
const WARNING: &str = "longhaul_certificate_warning_timestamp_seconds";

/// The certificates of a node. Clones share them.
#[derive(Clone)]
pub struct CertificateWatch(Arc<[Setting]>);

/// The files of one setting. Like the ports, this keeps their last usable content.
struct Setting {
    key: &'static str,
    files: Arc<WatchedFiles<Vec<CertificateFile>, TlsError>>,
    /// Why the present content is not usable.
    rejected: Mutex<Option<String>>,
}

impl CertificateWatch {
    /// Reads the files that the configuration names.
    ///
    /// # Errors
    /// The files cannot be used at all.
    pub fn load(config: &Config) -> anyhow::Result<Self> {
        let watched = [
            ("listen.tls", for_clients(config)),
            ("cluster.tls", peer_port::tls_files(config).map(for_nodes)),
        ];
        let settings = watched.into_iter().filter_map(|(key, files)| {
            let rejected = Mutex::default();
            Some(
                files?
                    .map(|files| Setting {
                        key,
                        files,
                        rejected,
                    })
                    .context(key),
            )
        });
        Ok(Self(settings.collect::<anyhow::Result<_>>()?))
    }

    /// Returns the present problems.
    pub fn findings(&self, clock: &dyn Clock) -> Vec<Finding> {
        let now = seconds(clock);
        let mut findings = Vec::new();
        for Setting {
            key,
            files,
            rejected,
        } in self.0.iter()
        {
            findings.extend(files.current().iter().filter_map(|file| file.finding(now)));
            findings.extend(rejected.lock().as_ref().map(|reason| {
                finding(
                    Severity::Warning,
                    FindingKind::CertificateNotReloaded,
                    phrase!(
                        "the changed files of {key} cannot be used, so the old certificate is still in use: {reason}",
                        key,
                        reason = Phrase::quote(reason),
                    ),
                    "correct the files; until then, the node cannot start again",
                )
            }));
        }
        findings
    }

    /// Follows the files, sets the metrics and logs problems, until the handle is dropped.
    pub(crate) fn start(self, clock: Arc<dyn Clock>) -> AbortOnDropHandle<()> {
        AbortOnDropHandle::new(tokio::spawn(async move {
            let (mut logged, mut logged_at) = (Vec::new(), 0);
            loop {
                let (now, findings) = (seconds(&*clock), self.findings(&*clock));
                self.set_metrics(now);
                if findings != logged || now - logged_at >= REMINDER_SECONDS {
                    for Finding { what, advice, .. } in &findings {
                        tracing::warn!("{what}; {advice}");
                    }
                    (logged, logged_at) = (findings, now);
                }
                tokio::time::sleep(CHECK_INTERVAL).await;
                let watch = self.clone();
                // After a panic, the files are read again at the next check.
                drop(tokio::task::spawn_blocking(move || watch.refresh()).await);
            }
        }))
    }

    fn refresh(&self) {
        for setting in self.0.iter() {
            let rejected = setting.files.refresh().err();
            *setting.rejected.lock() = rejected.map(|error| error.to_string());
        }
    }

    fn set_metrics(&self, now: i64) {
        for setting in self.0.iter() {
            for file in setting.files.current().iter() {
                if let Some(next) = file.next_to_expire(now) {
                    let label = file.purpose.label();
                    gauge!(EXPIRY, "certificate" => label).set(next.expires as f64);
                    gauge!(WARNING, "certificate" => label).set(next.warning_from() as f64);
                }
            }
        }
    }
}

type Watched = Result<Arc<WatchedFiles<Vec<CertificateFile>, TlsError>>, TlsError>;

fn for_clients(config: &Config) -> Option<Watched> {
    let paths = ClientTls::paths(config)?;
    Some(WatchedFiles::load(paths.clone(), move |contents| {
        ClientTls::check(&paths, contents)?;
        let chain = certificates(&paths[0], &contents[0])?;
        let mut files = vec![CertificateFile {
            unfit: longhaul_auth::why_no_server_certificate(&chain[0]).map(str::to_owned),
            ..described(Purpose::Clients, &paths[0], &chain)
        }];
        if let Some((path, pem)) = paths.get(2).zip(contents.get(2)) {
            files.push(described(
                Purpose::ClientAuthorities,
                path,
                &certificates(path, pem)?,
            ));
        }
        Ok(files)
    }))
}

fn for_nodes(tls: TlsFiles) -> Watched {
    let paths: Vec<PathBuf> = [&tls.certificate, &tls.key, &tls.authorities]
        .map(Clone::clone)
        .into();
    WatchedFiles::load(paths, move |contents| {
        tls.clone().check()?;
        let chain = certificates(&tls.certificate, &contents[0])?;
        let mut own = described(Purpose::Nodes, &tls.certificate, &chain);
        // Checked for a time at which the chain is valid, because its expiry is reported apart.
        let begins = own
            .certificates
            .iter()
            .map(|it| it.begins)
            .max()
            .unwrap_or(0);
        let at = UnixTime::since_unix_epoch(Duration::from_secs(begins.try_into().unwrap_or(0)));
        own.unfit = tls.why_rejected(&chain, authorities(&tls.authorities, &contents[2])?, at);
        let trusted = certificates(&tls.authorities, &contents[2])?;
        Ok(vec![
            own,
            described(Purpose::NodeAuthorities, &tls.authorities, &trusted),
        ])
    })
}

fn described(
    purpose: Purpose,
    path: &Path,
    certificates: &[CertificateDer<'_>],
) -> CertificateFile {
    let certificates = certificates.iter().filter_map(|der| {
        Some(Validity {
            subject: longhaul_auth::distinguished_name_of(der)?,
            begins: longhaul_auth::begins_at(der)?,
            expires: longhaul_auth::expires_at(der)?,
        })
    });
    CertificateFile {
        purpose,
        path: path.to_owned(),
        certificates: certificates.collect(),
        unfit: None,
    }
}

/// Returns the time of the machine, by which TLS checks certificates, in seconds since 1970.
fn seconds(clock: &dyn Clock) -> i64 {
    i64::try_from(clock.wall().since(Timestamp::EPOCH).as_secs()).unwrap_or(i64::MAX)
}
