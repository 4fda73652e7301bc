//! `longhaul queue`: lists, changes and pauses task queues.

mod file;
pub(super) mod tables;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use http::Method;
use longhaul_http_types::{
    KEEP_PAUSES, PauseRequest, Queue, Queues, QueuesChanged, QueuesRequest, Tenants,
};
use serde_json::{Map, Value, json};

use super::{Api, shown};
use crate::exit_code::{Failure, FailureKind, Outcome};
use crate::output::Output;
use crate::session::Session;
use crate::target::{InHub, WatchedHub};

/// The value that removes a setting.
const NONE: &str = "none";

/// Subcommands of `longhaul queue`.
#[derive(Debug, Subcommand)]
pub enum QueueCommand {
    /// List the task queues with their use of their limits
    List(WatchedHub),
    /// Show a task queue with all its settings
    Get(WatchedQueue),
    /// Create a task queue, or change the settings that are given; the value `none` removes one
    Set {
        /// The task queue
        #[command(flatten)]
        queue: NamedQueue,
        /// The settings
        #[command(flatten)]
        settings: Box<Settings>,
    },
    /// Change the settings of one tenant; with the value `none`, those for each tenant apply again
    #[command(group(clap::ArgGroup::new("own").required(true).multiple(true)))]
    Tenant {
        /// The task queue
        #[command(flatten)]
        queue: NamedQueue,
        /// Name of the tenant; "" for the work without one
        tenant: String,
        /// Number of its turns for each turn of another tenant
        #[arg(long, value_name = "N", group = "own", value_parser = number)]
        weight: Option<Value>,
        /// Its rate, such as `10/s`
        #[arg(long, value_name = "RATE", group = "own", value_parser = text)]
        rate: Option<Value>,
        /// Its activities and batches of entities at workers
        #[arg(long, value_name = "N", group = "own", value_parser = number)]
        concurrency: Option<Value>,
        /// Its instances that have begun and not ended
        #[arg(long, value_name = "N", group = "own", value_parser = number)]
        instances: Option<Value>,
    },
    /// List the tenants of a task queue, those with the most waiting work first
    Tenants(WatchedQueue),
    /// Hand out no further work of a task queue; work that is at workers continues
    Pause {
        /// The task queue
        #[command(flatten)]
        queue: NamedQueue,
        /// Explanation that `why` and the dashboard show
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
    },
    /// End the pause of a task queue
    Resume(NamedQueue),
    /// Delete a task queue; its waiting work is handed out without its limits
    Delete(NamedQueue),
    /// Give task queues exactly the settings in a TOML file: all of them, or none if one is wrong
    Apply {
        /// The file, with a table `[queues.NAME]` for each; `-` for standard input
        #[arg(short, long, value_name = "FILE")]
        file: PathBuf,
        /// Delete the task queues that the file does not have, unless they are paused
        #[arg(long)]
        prune: bool,
        /// With --prune: delete paused ones, too, which lets their work go
        #[arg(long, requires = "prune")]
        prune_paused: bool,
        /// Only check the file, and list what would change
        #[arg(long)]
        dry_run: bool,
        /// The task hub
        #[command(flatten)]
        target: InHub,
    },
}

/// A task queue and its task hub.
#[derive(Debug, Args)]
pub struct NamedQueue {
    /// Name of the task queue: 3 to 64 letters, digits and hyphens
    name: String,

    #[command(flatten)]
    target: InHub,
}

/// A task queue, and whether to watch it.
#[derive(Debug, Args)]
pub struct WatchedQueue {
    #[command(flatten)]
    queue: NamedQueue,

    /// Print the result again when it changes, until Ctrl-C
    #[arg(short, long)]
    watch: bool,
}

/// The options of `longhaul queue set`, as the fields of its request.
#[derive(Debug, Args, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    /// Activities that it takes, separated by commas; a final `*` makes a prefix
    #[arg(long, value_name = "NAMES", value_parser = names)]
    #[serde(skip_serializing_if = "Option::is_none")]
    activities: Option<Value>,
    /// Orchestrations that it takes, with their activities
    #[arg(long, value_name = "NAMES", value_parser = names)]
    #[serde(skip_serializing_if = "Option::is_none")]
    orchestrations: Option<Value>,
    /// Entities that it takes
    #[arg(long, value_name = "NAMES", value_parser = names)]
    #[serde(skip_serializing_if = "Option::is_none")]
    entities: Option<Value>,
    /// Turns, activities and operations of entities that are handed out, such as `100/s`, `30/m` or `500/h`
    #[arg(long, value_name = "RATE", value_parser = text)]
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<Value>,
    /// Items that may be handed out at once; by default the rate's worth of a tenth of a second
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    burst: Option<Value>,
    /// Activities and batches of entities at workers, in the whole cluster
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    concurrency: Option<Value>,
    /// Instances that have begun and not ended; further ones stay pending
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    instances: Option<Value>,
    /// Divide the work into tenants, which take turns: `tag:NAME`, `id-prefix:SEPARATOR` or `instance`
    #[arg(long, value_name = "KEY", value_parser = text)]
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<Value>,
    /// The rate for each tenant
    #[arg(long, value_name = "RATE", value_parser = text)]
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant_rate: Option<Value>,
    /// The concurrency for each tenant
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant_concurrency: Option<Value>,
    /// The instances for each tenant
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant_instances: Option<Value>,
    /// From 1, which goes first, to 5; by default 3
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<Value>,
    /// Fail an activity that is at a worker for longer, such as `2m`
    #[arg(long, value_name = "DURATION", value_parser = text)]
    #[serde(skip_serializing_if = "Option::is_none")]
    timeout: Option<Value>,
    /// Fail an activity that is lost or abandoned this often in a row
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    max_deliveries: Option<Value>,
}

fn text(text: &str) -> Result<Value, String> {
    Ok(if text == NONE {
        Value::Null
    } else {
        text.into()
    })
}

fn number(text: &str) -> Result<Value, String> {
    match text.parse::<u32>() {
        Ok(number) => Ok(number.into()),
        Err(_) if text == NONE => Ok(Value::Null),
        Err(_) => Err(format!(
            "use a whole number such as 5, or {NONE} to remove the setting"
        )),
    }
}

fn names(text: &str) -> Result<Value, String> {
    Ok(if text == NONE {
        Value::Null
    } else {
        text.split(',').map(str::trim).collect()
    })
}

impl NamedQueue {
    /// Returns a client, and the path of the task queue with these further parts.
    fn open(&self, parts: &[&str]) -> Result<(Api, String), Failure> {
        let api = Api::open_hub(&self.target)?;
        let path = api.in_hub(&[&["queues", &self.name], parts].concat());
        Ok((api, path))
    }

    async fn post(
        &self,
        parts: &[&str],
        body: &(impl serde::Serialize + Sync),
    ) -> Result<QueuesChanged, Failure> {
        let (api, path) = self.open(parts)?;
        api.post(&path, body).await
    }

    async fn change(
        &self,
        method: Method,
        body: &(impl serde::Serialize + Sync),
        session: &mut Session<'_>,
    ) -> Result<QueuesChanged, Failure> {
        let (api, path) = self.open(&[])?;
        change(
            &api,
            (method, &path),
            body,
            session,
            self.target.target.output,
        )
        .await
    }
}

/// Sends a change. If it lets paused work go, asks a user at a terminal first. Scripts get a note with the outcome.
async fn change(
    api: &Api,
    (method, path): (Method, &str),
    body: &(impl serde::Serialize + Sync),
    session: &mut Session<'_>,
    output: Output,
) -> Result<QueuesChanged, Failure> {
    if session.can_ask(output) {
        match api
            .change_if(KEEP_PAUSES, method.clone(), path, body)
            .await?
        {
            Ok(changed) => return Ok(changed),
            Err(reason) => session.agree(&format!("warning: {reason}"), output).await?,
        }
    }
    api.change(method, path, body).await
}

pub(super) async fn execute(
    command: QueueCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let (queue, changed, done) = match command {
        QueueCommand::List(watched) => return list(watched, session).await,
        QueueCommand::Get(watched) => return get(watched, session).await,
        QueueCommand::Tenants(watched) => return tenants(watched, session).await,
        QueueCommand::Apply {
            file,
            prune,
            prune_paused,
            dry_run,
            target,
        } => {
            let request = QueuesRequest {
                queues: file::read(&file)?,
                prune,
                prune_paused,
                dry_run,
            };
            let api = Api::open_hub(&target)?;
            let (path, output) = (api.in_hub(&["queues"]), target.target.output);
            let changed = if prune_paused {
                api.post(&path, &request).await?
            } else {
                change(&api, (Method::POST, &path), &request, session, output).await?
            };
            return report(
                session,
                output,
                &changed,
                tables::changes(&changed, dry_run),
            );
        }
        QueueCommand::Set { queue, settings } => {
            let changed = queue.change(Method::POST, &settings, session).await?;
            (queue, changed, None)
        }
        QueueCommand::Tenant {
            queue,
            tenant,
            weight,
            rate,
            concurrency,
            instances,
        } => {
            let given = [
                ("weight", weight),
                ("rate", rate),
                ("concurrency", concurrency),
                ("instances", instances),
            ];
            let given: Map<_, _> = given
                .into_iter()
                .filter_map(|(name, value)| Some((name.to_owned(), value?)))
                .collect();
            // Unlike `set`, this does not create the task queue.
            let (api, path) = queue.open(&[])?;
            api.get::<Queue>(&path, &[]).await?;
            let changed = api
                .post(&path, &json!({ "tenants": { tenant: given } }))
                .await?;
            (queue, changed, None)
        }
        QueueCommand::Pause { queue, reason } => {
            let changed = queue.post(&["pause"], &PauseRequest { reason }).await?;
            (queue, changed, Some("paused"))
        }
        QueueCommand::Resume(queue) => {
            let changed = queue.post(&["resume"], &json!({})).await?;
            (queue, changed, Some("active"))
        }
        QueueCommand::Delete(queue) => {
            let changed = queue.change(Method::DELETE, &json!({}), session).await?;
            (queue, changed, Some("deleted"))
        }
    };
    let done = done.unwrap_or(
        match (changed.created.is_empty(), changed.changed.is_empty()) {
            (false, _) => "created",
            (_, false) => "changed",
            _ => "unchanged",
        },
    );
    report(
        session,
        queue.target.target.output,
        &changed,
        format!("{}: {done}", queue.name),
    )
}

/// Prints the outcome of a change. Fails if some leaders have not confirmed it.
pub(super) fn report(
    session: &mut Session<'_>,
    output: Output,
    changed: &QueuesChanged,
    text: String,
) -> Result<Outcome, Failure> {
    if let unconfirmed @ [_, ..] = &changed.unconfirmed_partitions[..] {
        let partitions = Vec::from_iter(unconfirmed.iter().map(u32::to_string)).join(", ");
        let message = format!(
            "the change is stored, but the leaders of partitions {partitions} have not confirmed it; `longhaul cluster health` says \
             why, and the same command asks them again"
        );
        return Err(Failure::new(FailureKind::Unreachable, message));
    }
    session.say(output, shown(changed, text))?;
    for note in &changed.notes {
        session.tell(format_args!("note: {note}"));
    }
    Ok(Outcome::Done)
}

async fn list(
    WatchedHub { watch, target }: WatchedHub,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let api = Api::open_hub(&target)?;
    let path = api.in_hub(&["queues"]);
    let look = async |clock| {
        let queues: Queues = api.get(&path, &[]).await?;
        Ok(shown(&queues, tables::list(&queues, api.hub(), &clock)))
    };
    session.show(target.target.output, watch, look).await?;
    Ok(Outcome::Done)
}

async fn get(
    WatchedQueue { queue, watch }: WatchedQueue,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let (api, path) = queue.open(&[])?;
    let look = async |clock| {
        let found: Queue = api.get(&path, &[]).await?;
        Ok(shown(&found, tables::one(&found, &clock)))
    };
    session
        .show(queue.target.target.output, watch, look)
        .await?;
    Ok(Outcome::Done)
}

async fn tenants(
    WatchedQueue { queue, watch }: WatchedQueue,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let (api, path) = queue.open(&["tenants"])?;
    let look = async |_| {
        let found: Tenants = api.get(&path, &[]).await?;
        Ok(shown(&found, tables::tenants(&found)))
    };
    session
        .show(queue.target.target.output, watch, look)
        .await?;
    Ok(Outcome::Done)
}
