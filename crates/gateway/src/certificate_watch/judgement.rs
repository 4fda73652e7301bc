//! Decides whether the certificates in a file need attention. Pure: times are arguments, in seconds since 1970.

use std::path::PathBuf;

use longhaul_http_types::{Phrase, Time, phrase};
use longhaul_node::findings::{FindingKind, finding};
use longhaul_proto::admin::v1::{Finding, Severity};

/// How long before an expiry there is a warning. Tools renew certificates of 90 days when 30 are left.
const WARNING_SECONDS: i64 = 21 * 24 * 60 * 60;

/// The purpose of a file of certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The chain that this node shows to clients.
    Clients,
    /// The chain that it shows to other nodes.
    Nodes,
    /// The authorities of clients' certificates.
    ClientAuthorities,
    /// The authorities of nodes' certificates.
    NodeAuthorities,
}

impl Purpose {
    /// Returns its name in metrics.
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Clients => "clients",
            Self::Nodes => "nodes",
            Self::ClientAuthorities => "client_authorities",
            Self::NodeAuthorities => "node_authorities",
        }
    }

    fn noun(self) -> &'static str {
        match self {
            Self::Clients => "the certificate for clients",
            Self::Nodes => "the certificate for other nodes",
            Self::ClientAuthorities => "the client CA certificate",
            Self::NodeAuthorities => "the node CA certificate",
        }
    }

    fn is_chain(self) -> bool {
        matches!(self, Self::Clients | Self::Nodes)
    }
}

/// The time in which one certificate is valid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Validity {
    pub(super) subject: String,
    pub(super) begins: i64,
    pub(super) expires: i64,
}

impl Validity {
    /// Returns when the warning begins. Tools renew short-lived certificates when a third of their lifetime is left.
    pub(super) fn warning_from(&self) -> i64 {
        self.expires - WARNING_SECONDS.min((self.expires - self.begins) / 4)
    }
}

/// The certificates in one file.
#[derive(Debug)]
pub(super) struct CertificateFile {
    pub(super) purpose: Purpose,
    pub(super) path: PathBuf,
    pub(super) certificates: Vec<Validity>,
    /// Why they cannot serve their purpose at any time.
    pub(super) unfit: Option<String>,
}

impl CertificateFile {
    /// Returns the certificate whose expiry matters next. A chain needs all of its certificates. An authority does not matter
    /// if the file has it again with a later expiry, or if it has expired and others remain.
    pub(super) fn next_to_expire(&self, now: i64) -> Option<&Validity> {
        let all = self.certificates.iter();
        if self.purpose.is_chain() {
            return all.min_by_key(|it| it.expires);
        }
        let is_renewed = |old: &Validity| {
            all.clone()
                .any(|it| it.subject == old.subject && it.expires > old.expires)
        };
        let in_use = all
            .clone()
            .filter(|it| it.expires >= now && !is_renewed(it));
        in_use
            .min_by_key(|it| it.expires)
            .or_else(|| all.max_by_key(|it| it.expires))
    }

    /// Returns the most severe problem.
    pub(super) fn finding(&self, now: i64) -> Option<Finding> {
        let next = self.next_to_expire(now)?;
        let expiry = time(next.expires);
        let early = self
            .certificates
            .iter()
            .find(|it| self.purpose.is_chain() && it.begins > now);
        let (certificate, severity, kind, problem) = if next.expires < now {
            (
                next,
                Severity::Critical,
                FindingKind::CertificateExpired,
                phrase!("expired at {expiry}", expiry),
            )
        } else if let Some(reason) = &self.unfit {
            let own = self.certificates.first()?;
            (
                own,
                Severity::Critical,
                FindingKind::CertificateUnusable,
                Phrase::from("is rejected: ") + Phrase::quote(reason),
            )
        } else if let Some(early) = early {
            let problem = phrase!(
                "is not valid before {begin}, by the clock of this machine",
                begin = time(early.begins)
            );
            (
                early,
                Severity::Critical,
                FindingKind::CertificateUnusable,
                problem,
            )
        } else if next.warning_from() <= now {
            (
                next,
                Severity::Warning,
                FindingKind::CertificateExpiring,
                phrase!("expires at {expiry}", expiry),
            )
        } else {
            return None;
        };
        let (noun, subject, path) = (
            self.purpose.noun(),
            Phrase::name(&certificate.subject),
            Phrase::name(self.path.display()),
        );
        let what = phrase!(
            "{noun} ({subject}, in {path}) {problem}",
            noun,
            subject,
            path,
            problem
        );
        Some(finding(
            severity,
            kind,
            what,
            "replace the file; the node uses the new one within a minute, without a restart",
        ))
    }
}

fn time(seconds: i64) -> Phrase {
    Phrase::value(Time::new(seconds, 0).to_string().replace(".000", ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 24 * 60 * 60;

    /// Returns a file with certificates that are valid from one day to another.
    fn file(purpose: Purpose, certificates: &[(&str, i64, i64)]) -> CertificateFile {
        let certificates = certificates
            .iter()
            .map(|(subject, begins, expires)| Validity {
                subject: (*subject).to_owned(),
                begins: begins * DAY,
                expires: expires * DAY,
            });
        CertificateFile {
            purpose,
            path: "tls.crt".into(),
            certificates: certificates.collect(),
            unfit: None,
        }
    }

    fn kind(file: &CertificateFile, day: i64) -> String {
        file.finding(day * DAY)
            .map(|it| it.kind)
            .unwrap_or_default()
    }

    #[test]
    fn the_warning_begins_three_weeks_before_the_first_expiry_in_a_chain() {
        let chain = file(
            Purpose::Clients,
            &[("CN=node", 10, 400), ("CN=issuer", 0, 365)],
        );
        let kinds = [9, 343, 344, 365, 366].map(|day| kind(&chain, day));
        let expiring = "certificate-expiring";
        assert_eq!(
            kinds,
            [
                "certificate-unusable",
                "",
                expiring,
                expiring,
                "certificate-expired"
            ]
        );
        assert_eq!(
            chain.finding(366 * DAY).expect("expired").what,
            "the certificate for clients (CN=issuer, in tls.crt) expired at 1971-01-01T00:00:00Z"
        );
    }

    #[test]
    fn a_short_lived_certificate_that_is_renewed_in_time_causes_no_warning() {
        let chain = file(Purpose::Nodes, &[("CN=node", 0, 12)]);
        assert_eq!(
            [8, 9].map(|day| kind(&chain, day)),
            ["", "certificate-expiring"]
        );
    }

    #[test]
    fn authorities_that_were_renewed_or_replaced_cause_no_lasting_warning() {
        let renewed = file(
            Purpose::NodeAuthorities,
            &[("CN=a", 0, 365), ("CN=a", 300, 900)],
        );
        assert_eq!(
            [360, 890].map(|day| kind(&renewed, day)),
            ["", "certificate-expiring"]
        );
        let replaced = file(
            Purpose::ClientAuthorities,
            &[("CN=a", 0, 365), ("CN=b", 300, 900)],
        );
        let kinds = [360, 366, 901].map(|day| kind(&replaced, day));
        assert_eq!(kinds, ["certificate-expiring", "", "certificate-expired"]);
    }
}
