//! `longhaul agent`: reads the sessions of AI agents, and sends messages to them.

use clap::Subcommand;
use longhaul_http_types::{
    AgentMessage, AgentMessageRequest, AgentSession, InstanceRef, Page, Transcript,
};

use super::{Api, Identified, Watched, shown};
use crate::clock::Clock;
use crate::document::{Document, Fit};
use crate::exit_code::{Failure, Outcome};
use crate::session::Session;
use crate::target::InHub;
use crate::text::{bytes, cut, one_line, or_dash};

/// Maximum length of the arguments and of the result of a tool in a transcript, in characters.
const TOOL_CHARS_MAX: usize = 120;

const EXTERNAL: &str =
    "This conversation is in the worker's large payload store, which Longhaul cannot read.";

/// Subcommands of `longhaul agent`. A session's id is that of its entity, so `longhaul entity delete` deletes it.
#[derive(Debug, Subcommand)]
pub enum AgentCommand {
    /// List agent sessions with their message count, token usage and size
    List {
        /// Maximum number of sessions; 0 for all
        #[arg(long, value_name = "N", default_value_t = 50)]
        limit: usize,
        /// The task hub
        #[command(flatten)]
        target: InHub,
    },
    /// Print a session's transcript
    Get(Watched),
    /// Send a message to a session; the reply appears in the transcript
    Send {
        /// The session
        #[command(flatten)]
        named: Identified,
        /// Message to send
        #[arg(value_name = "TEXT")]
        text: String,
    },
}

pub(super) async fn execute(
    command: AgentCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    match command {
        AgentCommand::List { limit, target } => {
            let api = Api::open_hub(&target)?;
            let found: Page<AgentSession> = api.pages(&api.in_hub(&["agents"]), &[], limit).await?;
            let table = list(&found.items, &session.clock());
            session.say(target.target.output, shown(&found, table))?;
            if found.next.is_some() {
                session.tell("there may be more sessions; increase --limit to see them");
            }
        }
        AgentCommand::Get(watched) => {
            return watched.show("agents", None, transcript, session).await;
        }
        AgentCommand::Send { named, text } => {
            let api = Api::open_hub(&named.target)?;
            let sent: InstanceRef = api
                .post(
                    &api.in_hub(&["agents", &named.id, "message"]),
                    &AgentMessageRequest { text },
                )
                .await?;
            let table = format!(
                "{}: sent; a worker will answer",
                one_line(&sent.instance_id)
            );
            session.say(named.target.target.output, shown(&sent, table))?;
        }
    }
    Ok(Outcome::Done)
}

fn transcript(found: &Transcript, _: &Clock) -> Document {
    if found.session.external == Some(true) {
        return format!("{EXTERNAL}\n").into();
    }
    Document::sentences(found.messages.iter().flat_map(lines))
}

fn list(sessions: &[AgentSession], clock: &Clock) -> Document {
    let rows = sessions.iter().map(|it| {
        let contents = match it.external {
            Some(true) => ["-", "-", "-", "(stored externally)"].map(str::to_owned),
            _ => [
                it.messages.to_string(),
                it.tokens.input.saturating_add(it.tokens.output).to_string(),
                format!("{} ({}%)", bytes(it.size.bytes), it.size.percent()),
                or_dash(it.last_text.as_deref()),
            ],
        };
        let mut cells = vec![it.id.clone(), clock.age(it.modified_at)];
        cells.extend(contents);
        cells
    });
    let fit = Fit {
        optional: &["TOKENS", "MESSAGES"],
        names: &[],
        sentence: Some("LAST MESSAGE"),
    };
    Document::table(
        &[
            "SESSION",
            "CHANGED",
            "MESSAGES",
            "TOKENS",
            "SIZE",
            "LAST MESSAGE",
        ],
        rows.collect(),
        fit,
    )
}

/// Returns the labelled lines of a message.
fn lines(message: &AgentMessage) -> Vec<(&'static str, String)> {
    let role = ["user", "assistant", "system"]
        .into_iter()
        .find(|it| *it == message.role);
    let text = message
        .text
        .iter()
        .map(|text| (role.unwrap_or("other"), one_line(text)));
    let calls = message.calls.iter().map(|call| {
        let [arguments, result] = [&call.arguments, &call.result]
            .map(|it| cut(&or_dash(it.as_ref().map(|it| &*it.text)), TOOL_CHARS_MAX));
        (
            "tool",
            one_line(&format!("{} {arguments} → {result}", call.name)),
        )
    });
    text.chain(calls)
        .chain(message.error.iter().map(|it| ("error", one_line(it))))
        .collect()
}
