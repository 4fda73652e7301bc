//! `longhaul kubernetes credentials`: creates the Secret with the certificate of a cluster's nodes and the first key to
//! sign in with, and renews the certificate.
//!
//! ```text
//! the Secret ─► secret: is it complete, or does its certificate need to be renewed? (pure) ─► create or patch it
//! ```
//!
//! All nodes share one certificate, because pods of a StatefulSet mount the same Secret. Nothing secret is printed.

mod secret;

use std::collections::BTreeMap;
use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use longhaul_cli::kubernetes::{ApiError, ApiServer, ApiServerArgs, Resource};
use serde::Deserialize;
use serde_json::{Value, json};

use self::secret::{Content, SecretState, Wanted};

const SECONDS_PER_DAY: u64 = 24 * 60 * 60;

/// How often to look again if another process creates or changes the Secret at the same time.
const TRIES_MAX: u32 = 5;

/// Arguments of `longhaul kubernetes credentials`.
#[derive(Debug, clap::Args)]
pub struct CredentialsArgs {
    /// Secret name; the pod's service account needs permission to `get`, `create` and `patch` it
    #[arg(long, value_name = "NAME")]
    secret: String,

    /// Additional DNS name for the certificate, for clients that connect over TLS; can be repeated
    #[arg(long = "dns", value_name = "NAME")]
    names: Vec<String>,

    /// Certificate lifetime in days. To renew the certificate, run the command again during the last third of its
    /// lifetime [default: no expiration]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    days: Option<u32>,

    #[command(flatten)]
    api_server: ApiServerArgs,
}

/// An existing Secret.
#[derive(Debug, Deserialize)]
struct Existing {
    metadata: Metadata,
    #[serde(default)]
    data: BTreeMap<String, String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    resource_version: String,
}

/// Runs `longhaul kubernetes credentials`. Must be called outside any async runtime.
///
/// # Errors
/// The API server rejects a request, or the existing Secret cannot be used.
pub fn run(args: &CredentialsArgs) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let done = runtime.block_on(ensure(args))?;
    std::io::stdout().write_all(format!("{done}\n").as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

/// Creates or renews the Secret if necessary. Returns what was done.
async fn ensure(args: &CredentialsArgs) -> anyhow::Result<String> {
    let api = ApiServer::of_pod(&args.api_server)?;
    let (name, namespace) = (&args.secret, api.namespace());
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?;
    let wanted = Wanted {
        names: args.names.clone(),
        life: args
            .days
            .map(|days| Duration::from_secs(u64::from(days) * SECONDS_PER_DAY)),
    };
    let secret = format!("the Secret {name} in the namespace {namespace}");
    for _ in 0..TRIES_MAX {
        let found: Option<Existing> = api.get(Resource::Secrets, name).await?;
        let written = match found {
            None => {
                let content = secret::create(&wanted, now).context("cannot create certificates")?;
                let object = object(name, &content);
                let created = api.create(Resource::Secrets, &object).await;
                created.map(|()| format!("created {secret}"))
            }
            Some(existing) => {
                let content = decode(&existing.data).with_context(|| secret.clone())?;
                let mut changes = secret::additions(&content);
                let done =
                    match secret::check(&content, &wanted, now).with_context(|| secret.clone())? {
                        SecretState::Complete if changes.is_empty() => {
                            return Ok(format!("{secret} is complete"));
                        }
                        SecretState::Complete => format!("added a metrics key to {secret}"),
                        SecretState::Renew(reason) => {
                            changes.extend(
                                secret::renew(&content, &wanted, now)
                                    .with_context(|| secret.clone())?,
                            );
                            format!("renewed the certificate in {secret}: {reason}")
                        }
                    };
                let patch = json!({
                    "metadata": { "resourceVersion": existing.metadata.resource_version },
                    "data": encode(&changes),
                });
                api.patch(Resource::Secrets, name, &patch)
                    .await
                    .map(|()| done)
            }
        };
        match written {
            Ok(done) => return Ok(done),
            // Another process has created or changed it: look at its result.
            Err(ApiError::Conflict(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    anyhow::bail!("{secret} is changed by other processes all the time; try again")
}

/// Returns the Secret to create.
fn object(name: &str, content: &Content) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": { "name": name, "labels": { "app.kubernetes.io/managed-by": "longhaul" } },
        "type": "Opaque",
        "data": encode(content),
    })
}

fn encode(content: &Content) -> BTreeMap<&str, String> {
    let encoded = content.iter();
    encoded
        .map(|(key, value)| (key.as_str(), STANDARD.encode(value)))
        .collect()
}

fn decode(data: &BTreeMap<String, String>) -> anyhow::Result<Content> {
    let decoded = data.iter().map(|(key, value)| {
        let value = STANDARD.decode(value);
        Ok((key.clone(), value.with_context(|| key.clone())?))
    });
    decoded.collect()
}
