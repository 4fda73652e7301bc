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
    /// List saved contexts
    ///
    /// The current context is marked with `*`. Commands use it unless you select another server.
    List {
        /// Output format
        #[arg(short, long, value_enum, ignore_case = true, default_value_t = Output::Table, help_heading = crate::COMMON_OPTIONS)]
        output: Output,
    },
    /// Save connection settings as a named context
    Add {
        /// Context name
        name: String,
        /// URL or connection string of any node in the cluster
        #[arg(long, value_name = "URL")]
        endpoint: String,
        /// Default task hub for this context
        #[arg(short = 'H', long, visible_alias = "task-hub", value_name = "NAME")]
        hub: Option<String>,
        /// File containing the API key or token
        #[arg(long, visible_alias = "token-file", value_name = "FILE")]
        key_file: Option<PathBuf>,
        /// Command that prints an access token; runs each time you use the context
        #[arg(long, value_name = "COMMAND", conflicts_with = "key_file")]
        token_command: Option<String>,
        /// PEM file of CA certificates to trust
        #[arg(long, value_name = "FILE")]
        ca: Option<PathBuf>,
    },
    /// Set the current context
    Use {
        /// Context name
        name: String,
    },
    /// Remove a context
    Remove {
        /// Context name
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
