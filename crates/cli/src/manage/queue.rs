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
    /// List task queues with their limits and current usage
    List(WatchedHub),
    /// Show a task queue and its settings
    Get(WatchedQueue),
    /// Create or update a task queue
    ///
    /// Only the settings you pass are changed. Pass `none` as the value to remove a setting.
    Set {
        /// The task queue
        #[command(flatten)]
        queue: NamedQueue,
        /// The settings
        #[command(flatten)]
        settings: Box<Settings>,
        /// Skip the confirmation prompt, even if the change releases paused work
        #[arg(short, long)]
        yes: bool,
    },
    /// Override a task queue's limits for one tenant
    ///
    /// Pass `none` as the value to return to the task queue's per-tenant default.
    #[command(group(clap::ArgGroup::new("own").required(true).multiple(true)))]
    Tenant {
        /// The task queue
        #[command(flatten)]
        queue: NamedQueue,
        /// Tenant name, or "" for work that has no tenant
        tenant: String,
        /// Relative share of dispatches; a tenant with weight 3 gets three times the default share
        #[arg(long, value_name = "N", group = "own", value_parser = number)]
        weight: Option<Value>,
        /// Rate limit for this tenant, such as `10/s`
        #[arg(long, value_name = "RATE", group = "own", value_parser = text)]
        rate: Option<Value>,
        /// Maximum number of activities and entity batches running concurrently for this tenant
        #[arg(long, value_name = "N", group = "own", value_parser = number)]
        concurrency: Option<Value>,
        /// Maximum number of instances in progress for this tenant
        #[arg(long, value_name = "N", group = "own", value_parser = number)]
        instances: Option<Value>,
    },
    /// List a task queue's tenants, largest backlog first
    Tenants(WatchedQueue),
    /// Stop dispatching a task queue's work; running work continues
    Pause {
        /// The task queue
        #[command(flatten)]
        queue: NamedQueue,
        /// Reason to show in `instance why` and the dashboard
        #[arg(long, value_name = "TEXT")]
        reason: Option<String>,
    },
    /// Resume a paused task queue
    Resume(NamedQueue),
    /// Delete a task queue, releasing its backlog from the queue's limits
    Delete {
        /// The task queue
        #[command(flatten)]
        queue: NamedQueue,
        /// Skip the confirmation prompt, even if this releases paused work
        #[arg(short, long)]
        yes: bool,
    },
    /// Create or replace task queues from a TOML file
    ///
    /// Each task queue gets exactly the settings in the file. If any definition is invalid, nothing changes.
    Apply {
        /// File with a `[queues.NAME]` table for each task queue, or `-` for standard input
        #[arg(short, long, value_name = "FILE")]
        file: PathBuf,
        /// Delete task queues that are not in the file, unless they are paused
        #[arg(long)]
        prune: bool,
        /// With --prune, also delete paused task queues, which releases their work
        #[arg(long, requires = "prune")]
        prune_paused: bool,
        /// Validate the file and show the changes without applying them
        #[arg(long)]
        dry_run: bool,
        /// Skip the confirmation prompt, even if the changes release paused work
        #[arg(short, long)]
        yes: bool,
        /// The task hub
        #[command(flatten)]
        target: InHub,
    },
}

/// A task queue and its task hub.
#[derive(Debug, Args)]
pub struct NamedQueue {
    /// Task queue name; use 3 to 64 letters, digits or hyphens
    name: String,

    #[command(flatten)]
    target: InHub,
}

/// A task queue, and whether to watch it.
#[derive(Debug, Args)]
pub struct WatchedQueue {
    #[command(flatten)]
    queue: NamedQueue,

    /// Watch for changes until you press Ctrl-C
    #[arg(short, long)]
    watch: bool,
}

/// The options of `longhaul queue set`, as the fields of its request.
#[derive(Debug, Args, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    /// Comma-separated activity names to route to this queue; a trailing `*` matches a prefix
    #[arg(long, value_name = "NAMES", value_parser = names)]
    #[serde(skip_serializing_if = "Option::is_none")]
    activities: Option<Value>,
    /// Orchestrations to route to this queue, along with their activities
    #[arg(long, value_name = "NAMES", value_parser = names)]
    #[serde(skip_serializing_if = "Option::is_none")]
    orchestrations: Option<Value>,
    /// Entities to route to this queue
    #[arg(long, value_name = "NAMES", value_parser = names)]
    #[serde(skip_serializing_if = "Option::is_none")]
    entities: Option<Value>,
    /// Maximum dispatch rate for orchestration turns, activities and entity operations, such as `100/s`, `30/m` or
    /// `500/h`
    #[arg(long, value_name = "RATE", value_parser = text)]
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<Value>,
    /// Maximum burst size [default: 10% of the per-second rate]
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    burst: Option<Value>,
    /// Maximum number of activities and entity batches running concurrently across the cluster
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    concurrency: Option<Value>,
    /// Maximum number of instances in progress; additional instances stay pending
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    instances: Option<Value>,
    /// How to identify tenants for fair scheduling: `tag:NAME`, `id-prefix:SEPARATOR` or `instance`
    #[arg(long, value_name = "KEY", value_parser = text)]
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant: Option<Value>,
    /// Maximum dispatch rate per tenant
    #[arg(long, value_name = "RATE", value_parser = text)]
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant_rate: Option<Value>,
    /// Maximum number of activities and entity batches running concurrently per tenant
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant_concurrency: Option<Value>,
    /// Maximum number of instances in progress per tenant
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    tenant_instances: Option<Value>,
    /// Dispatch priority, from 1 (highest) to 5 (lowest) [default: 3]
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<Value>,
    /// Fail an activity if a worker holds it for longer than this, such as `2m`
    #[arg(long, value_name = "DURATION", value_parser = text)]
    #[serde(skip_serializing_if = "Option::is_none")]
    timeout: Option<Value>,
    /// Fail an activity if it runs for longer than this without sending a heartbeat, such as `1m`
    #[arg(long, value_name = "DURATION", value_parser = text)]
    #[serde(skip_serializing_if = "Option::is_none")]
    heartbeat_timeout: Option<Value>,
    /// Fail an activity after this many consecutive deliveries are lost or abandoned
    #[arg(long, value_name = "N", value_parser = number)]
    #[serde(skip_serializing_if = "Option::is_none")]
    max_deliveries: Option<Value>,
    /// Let activities run and keep their results even if their instance is canceled; `--uncancelable=false` turns this off
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = switch)]
    #[serde(skip_serializing_if = "Option::is_none")]
    uncancelable: Option<Value>,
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

fn switch(text: &str) -> Result<Value, String> {
    match text {
        "true" => Ok(true.into()),
        "false" | NONE => Ok(Value::Null),
        _ => Err("use true or false".to_owned()),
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
        is_agreed: bool,
        session: &mut Session<'_>,
    ) -> Result<QueuesChanged, Failure> {
        let (api, path) = self.open(&[])?;
        change(
            &api,
            (method, &path),
            body,
            is_agreed,
            session,
            self.target.target.output,
        )
        .await
    }
}

/// Sends a change. One that releases paused work needs the user's agreement, unless `is_agreed`.
async fn change(
    api: &Api,
    (method, path): (Method, &str),
    body: &(impl serde::Serialize + Sync),
    is_agreed: bool,
    session: &mut Session<'_>,
    output: Output,
) -> Result<QueuesChanged, Failure> {
    let keeping = |keeps: bool| format!("{path}?{KEEP_PAUSES}={keeps}");
    if !is_agreed {
        let conditional = keeping(true);
        let attempt = api.try_change(KEEP_PAUSES, method.clone(), &conditional, body);
        match attempt.await? {
            Ok(changed) => return Ok(changed),
            Err(reason) => session.agree(&reason, output).await?,
        }
    }
    api.change(method, &keeping(false), body).await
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
            yes,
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
            let (call, is_agreed) = ((Method::POST, &*path), yes || prune_paused || dry_run);
            let changed = change(&api, call, &request, is_agreed, session, output).await?;
            return report(
                session,
                output,
                &changed,
                tables::changes(&changed, dry_run),
            );
        }
        QueueCommand::Set {
            queue,
            settings,
            yes,
        } => {
            let changed = queue.change(Method::POST, &settings, yes, session).await?;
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
        QueueCommand::Delete { queue, yes } => {
            let changed = queue
                .change(Method::DELETE, &json!({}), yes, session)
                .await?;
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
            "the change is stored, but the leaders of partitions {partitions} have not confirmed it; check `longhaul cluster health`, then run this command again"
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
