//! `longhaul context`: servers saved under names.

use std::path::PathBuf;

use clap::Subcommand;
use longhaul_client::Endpoint;
use serde_json::json;

use crate::contexts::{Context, Contexts};
use crate::document::{Document, Fit};
use crate::exit_code::{Failure, Outcome};
use crate::output::Output;
use crate::session::Session;
use crate::text::or_dash;

/// Subcommands of `longhaul context`.
#[derive(Debug, Subcommand)]
pub enum ContextCommand {
    /// List the saved servers; the current one, marked with `*`, is used by commands without --endpoint and --context
    List {
        /// Output format
        #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table)]
        output: Output,
    },
    /// Save a server under a name
    Add {
        /// Name for the server
        name: String,
        /// URL or connection string of any node of the cluster
        #[arg(long, value_name = "URL")]
        endpoint: String,
        /// Task hub for commands without --hub
        #[arg(short = 'H', long, value_name = "NAME")]
        hub: Option<String>,
        /// File with the key or token for this server
        #[arg(long, visible_alias = "token-file", value_name = "FILE")]
        key_file: Option<PathBuf>,
        /// Command that prints a token for this server; it runs for each command
        #[arg(long, value_name = "COMMAND", conflicts_with = "key_file")]
        token_command: Option<String>,
        /// PEM file with the authorities to trust for this server
        #[arg(long, value_name = "FILE")]
        ca: Option<PathBuf>,
    },
    /// Make a saved server the current one
    Use {
        /// Name of the saved server
        name: String,
    },
    /// Remove a saved server
    Remove {
        /// Name of the saved server
        name: String,
    },
}

pub(super) fn execute(
    command: ContextCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let mut saved = Contexts::load()?;
    match command {
        ContextCommand::List { output } => {
            let current = |name: &String| saved.current.as_ref() == Some(name);
            let table = || {
                let rows = saved.contexts.iter().map(|(name, context)| {
                    vec![
                        if current(name) { "*" } else { "" }.to_owned(),
                        name.clone(),
                        context.endpoint.clone(),
                        or_dash(context.hub.as_deref()),
                    ]
                });
                let rows: Vec<_> = rows.collect();
                Document::table(
                    &["", "CONTEXT", "ENDPOINT", "HUB"],
                    rows,
                    Fit {
                        optional: &["HUB"],
                        names: &[],
                        sentence: None,
                    },
                )
            };
            let json = || {
                let contexts = saved.contexts.iter().map(|(name, context)| {
                    json!({
                        "name": name,
                        "endpoint": context.endpoint,
                        "hub": context.hub,
                        "current": current(name),
                    })
                });
                contexts.collect()
            };
            session.print(output, table, json)?;
        }
        ContextCommand::Add {
            name,
            endpoint,
            hub,
            key_file,
            token_command,
            ca,
        } => {
            let parsed = endpoint.parse::<Endpoint>();
            parsed.map_err(|invalid| Failure::mistyped(invalid.to_string()))?;
            saved.current.get_or_insert_with(|| name.clone());
            let absolute = |file: Option<PathBuf>| file.map(std::path::absolute).transpose();
            let context = Context {
                endpoint,
                hub,
                key_file: absolute(key_file)?,
                token_command,
                ca: absolute(ca)?,
            };
            saved.contexts.insert(name, context);
            saved.save()?;
        }
        ContextCommand::Use { name } => {
            saved.named(&name)?;
            saved.current = Some(name);
            saved.save()?;
        }
        ContextCommand::Remove { name } => {
            saved.named(&name)?;
            saved.contexts.remove(&name);
            saved.current = saved.current.filter(|current| *current != name);
            saved.save()?;
        }
    }
    Ok(Outcome::Done)
}
