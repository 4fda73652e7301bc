//! `longhaul auth`: who this command is signed in as, what that allows, and who is locked out.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use longhaul_http_types::{LockOut, LockOutList, Session as SignedIn, encoded};
use serde_json::json;

use super::{Api, shown};
use crate::credentials;
use crate::document::{Document, Fit};
use crate::exit_code::{Failure, FailureKind, Outcome};
use crate::session::Session;
use crate::target::Target;

const LOCK_OUTS: &str = "/api/v1/lock-outs";

/// Subcommands of `longhaul auth`.
#[derive(Debug, Subcommand)]
pub enum AuthCommand {
    /// Show your identity and permissions
    Whoami(Target),
    /// Show the identity and permissions of an API key or token
    ///
    /// Exits with 5 if the server rejects the credential.
    Check {
        /// File containing the API key or token, or `-` for standard input
        file: PathBuf,
        /// The server
        #[command(flatten)]
        target: Target,
    },
    /// Block a user or pod
    ///
    /// Rejects all of their tokens, sessions and certificates, closes their streams, and stops their batch jobs.
    LockOut(Holder),
    /// Unblock a user or pod
    ///
    /// Sessions and access tokens issued before the lockout remain invalid.
    LetIn(Holder),
    /// List blocked users and pods
    LockOuts(Target),
}

/// A person, pod or certificate.
#[derive(Debug, Args)]
pub struct Holder {
    /// Subject or name as shown in the audit log, without the issuer in parentheses. Use NAMESPACE/POD for a pod. A
    /// name only matches credentials that include that name
    subject: String,
    /// Identity provider name from `auth.issuers`, or `certificates` for client certificates
    #[arg(long)]
    issuer: String,
    /// The server
    #[command(flatten)]
    target: Target,
}

pub(super) async fn execute(
    command: AuthCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    match command {
        AuthCommand::Whoami(target) => show(&target.endpoint()?, &target, session).await?,
        AuthCommand::Check { file, target } => {
            let credential = credentials::of_file(&file)?;
            show(
                &target.endpoint()?.with_credential(credential),
                &target,
                session,
            )
            .await?;
        }
        AuthCommand::LockOut(Holder {
            subject,
            issuer,
            target,
        }) => {
            let wanted = LockOut {
                issuer,
                subject,
                since: None,
            };
            let made: LockOut = Api::open(&target)?.post(LOCK_OUTS, &wanted).await?;
            let text = || {
                format!(
                    "locked out: every credential of {} with the subject or name {:?}",
                    made.issuer, made.subject
                )
            };
            session.print(target.output, text, || json!(made))?;
        }
        AuthCommand::LetIn(Holder {
            subject,
            issuer,
            target,
        }) => {
            let path = format!("{LOCK_OUTS}/{}/{}", encoded(&issuer), encoded(&subject));
            Api::open(&target)?.delete(&path, &json!({})).await?;
            let text = || format!("{subject:?} of {issuer} can authenticate again");
            session.print(
                target.output,
                text,
                || json!({ "issuer": issuer, "subject": subject }),
            )?;
        }
        AuthCommand::LockOuts(target) => {
            let list: LockOutList = Api::open(&target)?.get(LOCK_OUTS, &[]).await?;
            let since = |it: &LockOut| it.since.map(|since| since.to_string()).unwrap_or_default();
            let rows = list
                .items
                .iter()
                .map(|it| vec![it.subject.clone(), it.issuer.clone(), since(it)]);
            let table = Document::table(
                &["SUBJECT", "ISSUER", "SINCE"],
                rows.collect(),
                Fit {
                    optional: &["SINCE"],
                    names: &[],
                    sentence: None,
                },
            );
            session.say(target.output, shown(&list, table))?;
        }
    }
    Ok(Outcome::Done)
}

/// Shows the holder of the credential in `endpoint`, and its rights.
async fn show(
    endpoint: &longhaul_client::Endpoint,
    target: &Target,
    session: &mut Session<'_>,
) -> Result<(), Failure> {
    let signed_in: SignedIn = Api::of(endpoint)?.get("/api/v1/session", &[]).await?;
    if let (None, Some(problem)) = (&signed_in.subject, &signed_in.problem) {
        return Err(Failure::new(FailureKind::Rejected, problem.clone()));
    }
    let table = described(&signed_in);
    session.say(target.output, shown(&signed_in, table))
}

fn described(signed_in: &SignedIn) -> Document {
    let list = |rights: &[String]| match rights.is_empty() {
        true => "none".to_owned(),
        false => rights.join(", "),
    };
    let hubs = signed_in.hub_rights.iter();
    let hubs: Vec<String> = hubs
        .map(|it| format!("{} in {}", list(&it.rights), it.hubs))
        .collect();
    let observes = signed_in.cluster_rights.iter().any(|it| it == "observe");
    let subject = signed_in.subject.as_deref();
    let mut known = vec![
        (
            "subject",
            subject
                .unwrap_or("a caller without a credential")
                .to_owned(),
        ),
        ("credential", signed_in.credential.clone()),
        (
            "task hubs",
            match (hubs.is_empty(), observes) {
                (true, true) => "list and diagnose instances in all, without payloads".to_owned(),
                (true, false) => "none".to_owned(),
                (false, _) => hubs.join("; "),
            },
        ),
        ("cluster", list(&signed_in.cluster_rights)),
    ];
    known.extend(signed_in.name.clone().map(|name| ("name", name)));
    if let Some(expires) = &signed_in.expires_at {
        known.push(("expires", expires.to_string()));
    }
    if let Some(problem) = &signed_in.problem {
        known.push(("problem", problem.clone()));
    }
    Document::facts(known)
}
