//! `longhaul entity`: lists, shows, signals and deletes entities.

use std::cell::Cell;

use clap::{Args, Subcommand};
use longhaul_http_types::{
    EntitiesDeleted, Entity, EntityDeletion, FailedOperations, InstanceRef, Page, RetryRequest,
    SignalRequest, StateSize,
};

use super::input::{Input, time};
use super::instance::change::retry;
use super::instance::tables::{causes, payload_text};
use super::{Api, Identified, Watched, shown};
use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::exit_code::{Failure, Outcome};
use crate::session::Session;
use crate::target::InHub;
use crate::text::{bytes, one_line, or_dash};

/// Subcommands of `longhaul entity`. An entity's id is `@name@key`.
#[derive(Debug, Subcommand)]
pub enum EntityCommand {
    /// List entities
    List(ListArgs),
    /// Show an entity's state and failures
    Get(Watched),
    /// Explain why an entity is waiting or its operations failed
    Why(Watched),
    /// Send a one-way operation to an entity
    Signal {
        /// The entity
        #[command(flatten)]
        named: Identified,
        /// Operation name
        #[arg(value_name = "OPERATION")]
        operation: String,
        /// The operation's input
        #[command(flatten)]
        input: Input,
        /// When to run the operation: `2026-12-18T10:00:00Z`, or `10m` for ten minutes from now [default: now]
        #[arg(long, value_name = "TIME", value_parser = crate::typed::maybe_duration)]
        at: Option<String>,
    },
    /// Retry an entity's parked or held operations immediately
    Retry {
        /// The entity
        #[command(flatten)]
        named: Identified,
        /// Give up on held operations: run them once more, and let them fail if the problem persists. This drops a held signal
        #[arg(long)]
        no_hold: bool,
    },
    /// Delete an entity and its state, or all entities with a given name
    Delete(DeleteArgs),
}

/// Arguments of `longhaul entity list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// List only entities with this name
    #[arg(long, default_value = "", hide_default_value = true)]
    name: String,

    /// With --name, list only entities whose key starts with this prefix
    #[arg(
        long,
        value_name = "PREFIX",
        requires = "name",
        default_value = "",
        hide_default_value = true
    )]
    key: String,

    /// Include entities that have no state but are locked or have pending operations
    #[arg(long)]
    transient: bool,

    /// Maximum number of entities; 0 for all
    #[arg(long, value_name = "N", default_value_t = 50)]
    limit: usize,

    /// Watch for changes until you press Ctrl-C
    #[arg(short, long)]
    watch: bool,

    #[command(flatten)]
    target: InHub,
}

/// Arguments of `longhaul entity delete`.
#[derive(Debug, Args)]
pub struct DeleteArgs {
    /// Entity ID, in the form `@name@key`
    #[arg(
        value_name = "ID",
        required_unless_present = "name",
        conflicts_with = "name"
    )]
    id: Option<String>,
    /// Delete all entities with this name
    #[arg(long)]
    name: Option<String>,
    /// With --name, skip the confirmation prompt
    #[arg(short, long, requires = "name")]
    yes: bool,
    #[command(flatten)]
    target: InHub,
}

pub(super) async fn execute(
    command: EntityCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    match command {
        EntityCommand::List(args) => {
            let api = Api::open_hub(&args.target)?;
            let output = args.target.target.output;
            let more = Cell::new(false);
            let look = async |clock| {
                let found = find(&api, &args).await?;
                more.set(found.next.is_some());
                let table = list(&found, &clock);
                Ok(shown(&found, table))
            };
            session.show(output, args.watch, look).await?;
            if more.get() {
                session.tell(
                    "there are more entities; increase --limit, or filter with --name and --key",
                );
            }
        }
        EntityCommand::Get(watched) => return watched.show("entities", None, one, session).await,
        EntityCommand::Why(watched) => return super::wait::why(watched, "entities", session).await,
        EntityCommand::Signal {
            named,
            operation,
            input,
            at,
        } => {
            let request = SignalRequest {
                operation,
                input: None,
                input_text: input.text()?,
                scheduled_time: at.map(|at| time(&at, session.now())).transpose()?,
            };
            let api = Api::open_hub(&named.target)?;
            let path = api.in_hub(&["entities", &named.id, "signal"]);
            let signaled: InstanceRef = api.post(&path, &request).await?;
            let table = format!(
                "{}: signaled {}",
                one_line(&signaled.instance_id),
                request.operation
            );
            session.say(named.target.target.output, shown(&signaled, table))?;
        }
        EntityCommand::Retry { named, no_hold } => {
            let request = RetryRequest {
                no_hold: no_hold.then_some(true),
                ..RetryRequest::default()
            };
            return retry(named, "entities", request, session).await;
        }
        EntityCommand::Delete(args) => delete(args, session).await?,
    }
    Ok(Outcome::Done)
}

async fn delete(args: DeleteArgs, session: &mut Session<'_>) -> Result<(), Failure> {
    let (api, output) = (Api::open_hub(&args.target)?, args.target.target.output);
    let mut all = EntitiesDeleted::default();
    if let Some(id) = &args.id {
        all = api
            .post(
                &api.in_hub(&["entities", id, "delete"]),
                &serde_json::json!({}),
            )
            .await?;
    }
    if let Some(name) = args.name {
        if !args.yes {
            session
                .confirm(
                    &format!("delete all entities named {}", one_line(&name)),
                    api.hub(),
                    output,
                )
                .await?;
        }
        let request = EntityDeletion {
            confirm: name.clone(),
            name,
        };
        loop {
            let part: EntitiesDeleted = api
                .post(&api.in_hub(&["entities", "delete"]), &request)
                .await?;
            all.deleted += part.deleted;
            all.locked = part.locked;
            if !part.more {
                break;
            }
            session.tell(format!("deleted {} so far", all.deleted));
        }
    }
    if all.locked > 0 {
        session.tell(format!("kept {} that are locked", all.locked));
    }
    session.say(output, shown(&all, format!("deleted {}", all.deleted)))
}

async fn find(api: &Api, args: &ListArgs) -> Result<Page<Entity>, Failure> {
    let parameters = [
        ("name", args.name.as_str()),
        ("key", args.key.as_str()),
        ("transient", if args.transient { "true" } else { "" }),
    ];
    api.pages(&api.in_hub(&["entities"]), &parameters, args.limit)
        .await
}

fn list(found: &Page<Entity>, clock: &Clock) -> Document {
    let rows = found.items.iter().map(|entity| {
        vec![
            entity.id.clone(),
            clock.age(entity.modified_at),
            entity.backlog.to_string(),
            or_dash(entity.locked_by.as_deref()),
            or_dash(entity.size.map(size).as_deref()),
        ]
    });
    let heading = ["ENTITY", "CHANGED", "WAITING", "LOCKED BY", "SIZE"];
    Document::table(
        &heading,
        rows.collect(),
        Fit {
            optional: &["CHANGED", "WAITING"],
            names: &[],
            sentence: None,
        },
    )
}

fn one(entity: &Entity, clock: &Clock) -> Document {
    let size = entity.size.map(|it| ("size", size(it)));
    let failures = [("failed", &entity.failed), ("dropped", &entity.dropped)];
    let failures = failures
        .into_iter()
        .filter_map(|(label, it)| Some((label, last_failure(it.as_ref()?, clock))));
    let facts = [
        ("entity", entity.id.clone()),
        ("changed", clock.time_and_age(entity.modified_at)),
        ("waiting", format!("{} operations", entity.backlog)),
        ("locked by", or_dash(entity.locked_by.as_deref())),
        (
            "state",
            entity.state.as_ref().map_or("-".to_owned(), payload_text),
        ),
    ];
    Document::abridged(
        facts.into_iter().chain(size).chain(failures),
        &["state", "failed", "dropped"],
    )
}

fn size(size: StateSize) -> String {
    let warning = if size.near_limit { ", nearly full" } else { "" };
    format!("{} of {}{warning}", bytes(size.bytes), bytes(size.limit))
}

fn last_failure(failures: &FailedOperations, clock: &Clock) -> String {
    let error = Vec::from_iter(causes(Some(&failures.last_error)));
    format!(
        "{}, last {} {} ago: {}",
        failures.count,
        one_line(&failures.last_operation),
        clock.age(failures.last_at),
        error.join(", ")
    )
}
