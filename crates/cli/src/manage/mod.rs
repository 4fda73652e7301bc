//! Commands for the content of task hubs: `longhaul instance`, `entity`, `schedule`, `queue`, `hub`, `batch`,
//! `worker`, `backlog`.
//!
//! ```text
//! arguments ─► http: the dashboard's API, on the port for SDKs ─► tables: pure functions ─► session
//! ```
//!
//! The JSON of a result is that of the API (`docs/reference/http-api.md`), so a script can read both in the same way.

mod agent;
mod auth;
mod batch;
mod context;
mod debug;
mod entity;
pub(crate) mod http;
mod hub;
mod input;
mod instance;
mod key;
mod queue;
mod replay;
mod rewind;
mod schedule;
mod selection;
mod tail;
#[cfg(test)]
mod tests;
mod tree;
mod wait;
mod work;

use std::process::ExitCode;

use clap::Args;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use agent::AgentCommand;
pub use auth::AuthCommand;
pub use batch::BatchCommand;
pub use context::ContextCommand;
pub use debug::DebugCommand;
pub use entity::EntityCommand;
pub use hub::HubCommand;
pub use instance::InstanceCommand;
pub use key::KeyCommand;
pub use queue::QueueCommand;
pub use replay::ReplayArgs;
pub use schedule::ScheduleCommand;
pub use tail::TailArgs;
pub use work::WorkerCommand;

pub use self::http::Api;
use crate::clock::Clock;
use crate::document::Document;
use crate::exit_code::{self, Failure, Outcome};
use crate::session::{Session, Shown};
use crate::target::{InHub, WatchedHub};

/// A command for the content of task hubs.
#[derive(Debug)]
pub enum Command {
    /// `longhaul instance …`
    Instance(InstanceCommand),
    /// `longhaul entity …`
    Entity(EntityCommand),
    /// `longhaul agent …`
    Agent(AgentCommand),
    /// `longhaul schedule …`
    Schedule(ScheduleCommand),
    /// `longhaul queue …`
    Queue(QueueCommand),
    /// `longhaul hub …`
    Hub(HubCommand),
    /// `longhaul batch …`
    Batch(BatchCommand),
    /// `longhaul worker …`
    Worker(WorkerCommand),
    /// `longhaul backlog`
    Backlog(WatchedHub),
    /// `longhaul tail`
    Tail(TailArgs),
    /// `longhaul replay`
    Replay(ReplayArgs),
    /// `longhaul context …`
    Context(ContextCommand),
    /// `longhaul debug …`
    Debug(DebugCommand),
    /// `longhaul key …`
    Key(KeyCommand),
    /// `longhaul auth …`
    Auth(AuthCommand),
}

/// Runs a subcommand on its own runtime. Must be called outside any async runtime.
///
/// # Errors
/// Fails only if the runtime cannot be created. All other failures are printed and are in the exit code.
pub fn run(command: Command) -> anyhow::Result<ExitCode> {
    exit_code::run(async { command.execute(&mut Session::of_process()).await })
}

impl Command {
    async fn execute(self, session: &mut Session<'_>) -> Result<Outcome, Failure> {
        match self {
            Self::Instance(command) => instance::execute(command, session).await,
            Self::Entity(command) => entity::execute(command, session).await,
            Self::Agent(command) => agent::execute(command, session).await,
            Self::Schedule(command) => schedule::execute(command, session).await,
            Self::Queue(command) => queue::execute(command, session).await,
            Self::Hub(command) => hub::execute(command, session).await,
            Self::Batch(command) => batch::execute(command, session).await,
            Self::Worker(command) => work::execute(command, session).await,
            Self::Backlog(args) => work::backlog(args, session).await,
            Self::Tail(args) => tail::execute(args, session).await,
            Self::Replay(args) => replay::execute(args, session).await,
            Self::Context(command) => context::execute(command, session),
            Self::Debug(command) => debug::execute(command, session).await,
            Self::Key(command) => key::execute(command, session).await,
            Self::Auth(command) => auth::execute(command, session).await,
        }
    }
}

/// The id of an instance, entity, schedule or job, and its task hub.
#[derive(Debug, Clone, Args)]
pub struct Identified {
    /// ID, as shown by the `list` command
    #[arg(value_name = "ID")]
    id: String,

    #[command(flatten)]
    target: InHub,
}

/// The id of an instance, entity or job, and whether to watch it.
#[derive(Debug, Clone, Args)]
pub struct Watched {
    #[command(flatten)]
    named: Identified,

    /// Watch for changes until you press Ctrl-C
    #[arg(short, long)]
    watch: bool,
}

impl Watched {
    /// Prints the resource with this id in a collection of the API, or a `part` of it.
    async fn show<T: Serialize + DeserializeOwned>(
        self,
        collection: &str,
        part: Option<&str>,
        table: impl Fn(&T, &Clock) -> Document,
        session: &mut Session<'_>,
    ) -> Result<Outcome, Failure> {
        let Identified { id, target } = self.named;
        let api = Api::open_hub(&target)?;
        let path = api.in_hub(&Vec::from_iter([collection, &id].into_iter().chain(part)));
        let look = async |clock| {
            let found: T = api.get(&path, &[]).await?;
            Ok(shown(&found, table(&found, &clock)))
        };
        session.show(target.target.output, self.watch, look).await?;
        Ok(Outcome::Done)
    }
}

/// Returns a result whose JSON is the API's response.
fn shown(said: &impl Serialize, table: impl Into<Document>) -> Shown {
    Shown {
        table: table.into(),
        json: serde_json::to_value(said).expect("plain values"),
    }
}
