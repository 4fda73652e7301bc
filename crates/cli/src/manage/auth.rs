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
    /// Show who you are signed in as, and your rights
    Whoami(Target),
    /// Show whose key or token is in a file, and the rights that it has; exit with 5 if it is not accepted
    Check {
        /// File with the key or token; `-` reads it from standard input
        file: PathBuf,
        /// The server
        #[command(flatten)]
        target: Target,
    },
    /// Refuse all tokens, sessions and certificates of a person or pod, and end its streams and batch jobs
    LockOut(Holder),
    /// End a lock-out; sessions and access tokens from before it stay ended
    LetIn(Holder),
    /// List the people and pods that are locked out
    LockOuts(Target),
}

/// A person, pod or certificate.
#[derive(Debug, Args)]
pub struct Holder {
    /// Its subject or its name in the audit log, without the issuer in parentheses; a name covers only credentials that carry it; the name of a pod is NAMESPACE/POD
    subject: String,
    /// Name of its issuer in `auth.issuers`, or `certificates`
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
            let text = || format!("{subject:?} of {issuer} can sign in again");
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
        return Err(Failure::new(FailureKind::Refused, problem.clone()));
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
            if hubs.is_empty() {
                "none".to_owned()
            } else {
                hubs.join("; ")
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
