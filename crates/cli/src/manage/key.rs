//! `longhaul key`: the keys with which programs and people sign in.

use std::str::FromStr;
use std::time::Duration;

use clap::Subcommand;
use longhaul_auth::{HubPattern, Role};
use longhaul_http_types::{Key, KeyCreation, KeyList, KeyRotation, NewKey, encoded};
use longhaul_types::excerpt;
use serde_json::json;

use super::{Api, shown};
use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::exit_code::{Failure, Outcome};
use crate::output::Output;
use crate::session::Session;
use crate::target::Target;
use crate::text::or_dash;

const KEYS: &str = "/api/v1/keys";

/// Parses the value of a flag whose type quotes all of an invalid one.
fn parse_with_short_error<T>(text: &str) -> Result<T, String>
where
    T: FromStr,
    T::Err: std::error::Error,
{
    let parsed = text.parse::<T>();
    parsed.map_err(|error| excerpt::message(&error.to_string()).into_owned())
}

/// Subcommands of `longhaul key`.
#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    /// List API keys and their roles, without the secrets
    List(Target),
    /// Create an API key and print it; the key is shown only once
    Create {
        /// API key name, such as the name of the application that will use it
        name: String,
        /// Role to grant: reader, worker, client, contributor, maintainer, operator or admin. Most applications need
        /// contributor
        #[arg(long, value_parser = parse_with_short_error::<Role>)]
        role: Role,
        /// Limit the role to a task hub, or to a prefix such as `orders*`; can be repeated [default: all task hubs]
        #[arg(short = 'H', long = "hub", visible_alias = "task-hub", value_name = "NAME", value_parser = parse_with_short_error::<HubPattern>)]
        hubs: Vec<HubPattern>,
        /// How long the key is valid, such as `90days` [default: no expiration]
        #[arg(long, value_name = "DURATION", value_parser = crate::typed::duration)]
        expires: Option<Duration>,
        /// Generate the key without contacting a server, and print its `auth.keys_file` entry to standard error
        #[arg(long)]
        offline: bool,
        /// The server
        #[command(flatten)]
        target: Target,
    },
    /// Replace an API key, keeping the old one valid for a grace period
    Rotate {
        /// API key name
        name: String,
        /// How long the old key stays valid
        #[arg(long, value_name = "DURATION", value_parser = crate::typed::duration, default_value = "7days")]
        overlap: Duration,
        /// The server
        #[command(flatten)]
        target: Target,
    },
    /// Enable an API key that a restore has disabled
    Enable {
        /// API key name
        name: String,
        /// The server
        #[command(flatten)]
        target: Target,
    },
    /// Revoke an API key and immediately disconnect clients that use it
    Revoke {
        /// API key name
        name: String,
        /// The server
        #[command(flatten)]
        target: Target,
    },
}

pub(super) async fn execute(
    command: KeyCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    // Commands take the name of a key, and not its id.
    session.name_fields = &["name"];
    match command {
        KeyCommand::List(target) => {
            let keys: KeyList = Api::open(&target)?.get(KEYS, &[]).await?;
            let table = list(&keys.items, &session.clock());
            session.say(target.output, shown(&keys, table))?;
        }
        KeyCommand::Create {
            name,
            role,
            mut hubs,
            expires,
            offline,
            target,
        } => {
            if hubs.is_empty() && !role.is_of_cluster() {
                hubs.push(HubPattern::all());
            }
            if offline {
                create_offline(session, &name, role, hubs, expires)?;
                return Ok(Outcome::Done);
            }
            let creation = KeyCreation {
                name,
                role: role.to_string(),
                hubs: hubs.iter().map(ToString::to_string).collect(),
                expires_in_seconds: expires.map(|it| it.as_secs()),
            };
            let created = Api::open(&target)?.post(KEYS, &creation).await?;
            show_secret(session, target.output, &created)?;
        }
        KeyCommand::Rotate {
            name,
            overlap,
            target,
        } => {
            let rotation = KeyRotation {
                overlap_seconds: overlap.as_secs(),
            };
            let path = format!("{KEYS}/{}/rotate", encoded(&name));
            let created = Api::open(&target)?.post(&path, &rotation).await?;
            show_secret(session, target.output, &created)?;
        }
        KeyCommand::Enable { name, target } => {
            let path = format!("{KEYS}/{}/enable", encoded(&name));
            Api::open(&target)?
                .post_for_no_content(&path, &json!({}))
                .await?;
            let told = || format!("{name}: enabled");
            session.print(target.output, told, || json!({ "name": name }))?;
        }
        KeyCommand::Revoke { name, target } => {
            let path = format!("{KEYS}/{}", encoded(&name));
            Api::open(&target)?.delete(&path, &json!({})).await?;
            let told = || format!("{name}: revoked");
            session.print(target.output, told, || json!({ "name": name }))?;
        }
    }
    Ok(Outcome::Done)
}

/// Prints only the key on standard output, so that it can be written to a file.
fn show_secret(session: &mut Session<'_>, output: Output, created: &NewKey) -> Result<(), Failure> {
    session.tell(format!(
        "API key {} has the role {}; save it now, because it is not shown again",
        created.key.name, created.key.role
    ));
    session.say(output, shown(created, created.secret.clone()))
}

fn create_offline(
    session: &mut Session<'_>,
    name: &str,
    role: Role,
    hubs: Vec<HubPattern>,
    expires: Option<Duration>,
) -> Result<(), Failure> {
    let mut random = [0; 40];
    getrandom::fill(&mut random).map_err(|error| Failure::failed(error.to_string()))?;
    let (now, _) = session.now().parts();
    let now = u64::try_from(now).unwrap_or(0);
    let key = longhaul_auth::NewKey::from_random(random);
    let record = key.record(name, role, hubs, now, expires.map(|it| now + it.as_secs()));
    let checked = record.check();
    checked.map_err(|error| Failure::mistyped(error.to_string()))?;
    let entry = toml::to_string(&record).expect("plain values");
    session.tell(format!("[[keys]]\n{}", entry.trim_end()));
    session.write(&format!("{}\n", key.text))
}

fn list(keys: &[Key], clock: &Clock) -> Document {
    let rows = keys.iter().map(|key| {
        let time = |at: &Option<longhaul_http_types::Time>| {
            or_dash(at.map(|it| clock.time(it)).as_deref())
        };
        vec![
            key.name.clone(),
            key.id.clone(),
            match key.disabled {
                Some(true) => format!("{} (disabled)", key.role),
                _ => key.role.clone(),
            },
            or_dash(
                Some(key.hubs.join(", "))
                    .filter(|it| !it.is_empty())
                    .as_deref(),
            ),
            time(&key.created_at),
            time(&key.expires_at),
        ]
    });
    let heading = ["KEY", "ID", "ROLE", "HUBS", "CREATED", "EXPIRES"];
    Document::table(
        &heading,
        rows.collect(),
        Fit {
            optional: &["CREATED", "EXPIRES", "ID"],
            names: &[],
            sentence: Some("HUBS"),
        },
    )
}
