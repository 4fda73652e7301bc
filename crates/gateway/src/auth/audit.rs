//! The audit log: who did what, from where, and with which outcome. It contains neither payloads nor credentials.
//!
//! ```text
//!   call arrives ─► AuditedCall ─► services add notes ─► it ends, or is dropped ─► the table of rights decides ─► lines
//! ```
//!
//! Lines go to `auth.audit_file`, or else to the node's log, whose level does not affect them.

use std::collections::HashMap;
use std::fmt;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use longhaul_auth::{
    AuditNotes, Audited, Caller, Change, CredentialKind, Identity, Needs, Noted, Rule,
};
use longhaul_config::{Audit, Auth};
use longhaul_http_types::Time;
use longhaul_telemetry::log_queue::{self, Log};
use longhaul_telemetry::logs::AUDIT_TARGET;
use longhaul_types::excerpt;
use parking_lot::Mutex;
use serde::Serialize;
use tokio::time::Instant;
use tracing_appender::non_blocking::NonBlocking;

use super::Gate;
use super::requests::Origin;

/// How often the same rejection is logged.
const REJECTION_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of rejections that are remembered for that.
const REJECTIONS_MAX: usize = 1_000;
/// Maximum length of a field in the line of a call that has succeeded, in characters. The longest filter fits.
const FIELD_CHARS_MAX: usize = 100_000;

/// Writes the audit log.
pub(super) struct AuditLog {
    scope: Audit,
    file: Option<NonBlocking>,
    rejections: Mutex<HashMap<String, Instant>>,
}

/// One line. In the file, it is a JSON object with these fields.
#[derive(Clone, Copy, Serialize)]
pub(super) struct Line<'a> {
    /// `call` or `rejection`.
    pub(super) message: &'static str,
    pub(super) subject: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) name: Option<&'a str>,
    pub(super) credential: &'static str,
    pub(super) address: &'a str,
    /// The address that a proxy, or the caller itself, claims in `x-forwarded-for`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) forwarded_for: Option<&'a str>,
    /// The method, or the HTTP method and the path.
    pub(super) call: &'a str,
    pub(super) hub: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) action: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) instance: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) object: Option<&'a str>,
    pub(super) outcome: &'a str,
    /// The status code of an HTTP request that failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) http_status: Option<u16>,
}

/// How a call has ended.
pub(super) enum Outcome {
    Ok,
    /// Its credential was not accepted, or lacks a right.
    Rejected(String),
    /// It has failed for this reason.
    Failed(String),
}

impl Outcome {
    /// Returns the failure with an error code of gRPC or of the HTTP API, in words such as `not found`. The message of the error
    /// is left out, because it may quote a payload.
    pub(super) fn failed(code: impl fmt::Debug) -> Self {
        let mut words = String::new();
        for letter in format!("{code:?}").chars() {
            if letter.is_ascii_uppercase() && !words.is_empty() {
                words.push(' ');
            }
            words.push(letter.to_ascii_lowercase());
        }
        Self::Failed(words)
    }
}

/// A call in progress. If it is dropped before its end, its outcome is logged as unknown, so that a caller cannot hide a
/// change by disconnecting.
pub(super) struct AuditedCall {
    pub(super) gate: Gate,
    /// `None` if the credential was not accepted.
    pub(super) caller: Option<Arc<Caller>>,
    pub(super) origin: Origin,
    pub(super) name: String,
    pub(super) notes: AuditNotes,
}

impl AuditedCall {
    /// Logs the call if its rule asks for that.
    pub(super) fn end(self, outcome: Outcome) {
        self.log(outcome, None);
    }

    /// Logs an HTTP request like [`Self::end`], and includes its status code if it failed.
    pub(super) fn end_http(self, status: u16, outcome: Outcome) {
        self.log(outcome, (status >= 400).then_some(status));
    }

    fn log(&self, outcome: Outcome, http_status: Option<u16>) {
        let Noted {
            route: Some(route),
            mut changes,
            signed_in,
            rejection,
        } = self.notes.take()
        else {
            return;
        };
        let audit = self.gate.audit();
        let credential = self
            .caller
            .as_ref()
            .map_or(CredentialKind::None, |caller| caller.credential.kind);
        let outcome = rejection.map_or(outcome, Outcome::Rejected);
        // The values of a call that has failed may be the reason, and then have any length.
        let has_succeeded = matches!(outcome, Outcome::Ok);
        let shortened = |text: &str| match has_succeeded {
            true => excerpt::beginning(text, FIELD_CHARS_MAX).into_owned(),
            false => excerpt::of(text).into_owned(),
        };
        let (message, outcome) = match outcome {
            Outcome::Rejected(reason) => ("refusal", excerpt::message(&reason).into_owned()),
            _ if !audit.includes(route.rule, &changes, credential) => return,
            Outcome::Ok => ("call", "ok".to_owned()),
            Outcome::Failed(reason) => ("call", reason),
        };
        let identity = signed_in
            .as_ref()
            .or(self.caller.as_deref().map(Caller::identity));
        let identity = identity.unwrap_or(&Identity::Anonymous);
        let (subject, address) = (identity.to_string(), self.origin.address.to_string());
        let (call, hub) = (shortened(&self.name), shortened(&route.hub));
        if message == "refusal"
            && !audit.is_new_rejection(format!("{subject} {address} {call} {hub}"))
        {
            return;
        }
        let instance = route.instance.as_deref().map(shortened);
        for change in &mut changes {
            change.instance = change.instance.as_deref().map(shortened);
            change.object = change.object.as_deref().map(shortened);
        }
        let line = Line {
            message,
            subject: &subject,
            name: identity.name(),
            credential: credential.name(),
            address: &address,
            forwarded_for: self.origin.forwarded_for.as_deref(),
            call: &call,
            hub: &hub,
            action: route.rule.audit.action(),
            instance: instance.as_deref(),
            object: None,
            outcome: &outcome,
            http_status,
        };
        let lines = changes.iter().map(|change| Line {
            action: Some(change.action),
            instance: change.instance.as_deref().or(line.instance),
            object: change.object.as_deref(),
            outcome: if change.has_failed {
                "not changed"
            } else {
                line.outcome
            },
            ..line
        });
        audit.write(
            self.gate.time(),
            lines.chain(changes.is_empty().then_some(line)),
        );
    }
}

impl Drop for AuditedCall {
    fn drop(&mut self) {
        // After `end`, the notes are empty.
        self.log(
            Outcome::Failed("unknown, because the caller has left".to_owned()),
            None,
        );
    }
}

impl AuditLog {
    /// # Errors
    /// The file cannot be written.
    pub(super) fn new(settings: &Auth) -> io::Result<Self> {
        let file = settings
            .audit_file
            .0
            .clone()
            .filter(|_| settings.audit != Audit::Off);
        file.as_deref().map(open).transpose()?;
        Ok(Self {
            scope: settings.audit,
            file: file.map(|path| log_queue::open(Log::Audit, AuditFile(path))),
            rejections: Mutex::default(),
        })
    }

    /// Returns whether a call with this rule can get a line although the table of rights lets it through.
    pub(super) fn may_include(&self, rule: Rule) -> bool {
        match self.scope {
            Audit::Off => false,
            Audit::All => rule.needs != Needs::Nothing,
            Audit::Changes => rule.audit != Audited::IfRejected || rule.needs.is_by_content(),
        }
    }

    /// Returns whether a call that was not rejected gets a line.
    fn includes(&self, rule: Rule, changes: &[Change], credential: CredentialKind) -> bool {
        match rule.audit {
            Audited::Always(_) => true,
            Audited::IfItChanges
                if !changes.is_empty() || credential == CredentialKind::Session =>
            {
                true
            }
            Audited::IfItChanges | Audited::IfRejected => {
                self.scope == Audit::All && rule.needs != Needs::Nothing
            }
        }
    }

    fn is_new_rejection(&self, rejection: String) -> bool {
        let now = Instant::now();
        let mut rejections = self.rejections.lock();
        if rejections
            .get(&rejection)
            .is_some_and(|at| *at + REJECTION_INTERVAL > now)
        {
            return false;
        }
        if rejections.len() >= REJECTIONS_MAX {
            rejections.clear();
        }
        rejections.insert(rejection, now);
        true
    }

    /// Writes lines to the file. If there is none, they go to the node's log.
    pub(super) fn write<'a>(&self, timestamp: Time, lines: impl Iterator<Item = Line<'a>>) {
        if self.scope == Audit::Off {
            return;
        }
        if let Some(mut file) = self.file.clone() {
            // The queue takes every line or counts it as dropped.
            return lines.for_each(|line| drop(file.write_all(&json(timestamp, line))));
        }
        for Line {
            message,
            subject,
            name,
            credential,
            address,
            forwarded_for,
            call,
            hub,
            action,
            instance,
            object,
            outcome,
            http_status,
        } in lines
        {
            tracing::info!(
                target: AUDIT_TARGET,
                subject, name, credential, address, forwarded_for, call, hub, action, instance, object, outcome, http_status,
                "{message}"
            );
        }
    }
}

fn json(timestamp: Time, line: Line<'_>) -> Vec<u8> {
    #[derive(Serialize)]
    struct Stamped<'a> {
        timestamp: Time,
        #[serde(flatten)]
        line: Line<'a>,
    }
    let mut text =
        serde_json::to_vec(&Stamped { timestamp, line }).expect("texts have a JSON form");
    text.push(b'\n');
    text
}

/// Appends lines to a file. It is opened for each, so that it can be rotated without a signal. A line that cannot be written
/// goes to the node's log.
struct AuditFile(PathBuf);

impl Write for AuditFile {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if let Err(error) = open(&self.0).and_then(|mut file| file.write_all(line)) {
            let (path, line) = (self.0.display(), String::from_utf8_lossy(line));
            tracing::error!(target: AUDIT_TARGET, %error, %path, line = line.trim_end(), "cannot write auth.audit_file");
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new()
        .append(true)
        .create(true)
        .mode(0o600)
        .open(path)
}
