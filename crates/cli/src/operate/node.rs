//! `longhaul node`: lists nodes and changes their state.

use std::time::Duration;

use clap::{Args, Subcommand};
use longhaul_proto::admin::v1 as wire;
use serde_json::json;
use wire::{NodeState, set_node_state_request as request};

use super::cluster::{open, show};
use super::{
    Connection, Failure, FailureKind, Outcome, Session, Target, WatchedTarget, json, tables, within,
};

/// `--wait` fails if the cluster has not responded for this long.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// Subcommands of `longhaul node`.
#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    /// List the nodes
    List(WatchedTarget),
    /// Show one node
    Get(Named),
    /// Move partition leadership off a node before maintenance
    ///
    /// You can then restart or stop the node without affecting clients. The node keeps its replicas.
    Drain(Watched),
    /// Let a drained node lead partitions again
    Resume(Named),
    /// Move all replicas off a node and remove it permanently
    Decommission(Watched),
    /// Remove a permanently failed node and rebuild its replicas elsewhere
    ///
    /// Fails if the node is still up.
    Replace(Watched),
}

/// A node, and its cluster.
#[derive(Debug, Args)]
pub struct Named {
    /// Node name or ID
    #[arg(value_name = "NAME|ID")]
    node: String,

    #[command(flatten)]
    target: Target,
}

/// A node whose state is changed, and whether to wait until the change is done.
#[derive(Debug, Args)]
pub struct Watched {
    #[command(flatten)]
    named: Named,

    /// Wait for the operation to finish, showing progress
    #[arg(long)]
    wait: bool,

    /// With --wait, give up and exit with 6 after this long, such as `5m`; the operation continues in the background
    /// [default: no limit]
    #[arg(long, value_name = "DURATION", requires = "wait", value_parser = crate::typed::duration)]
    timeout: Option<Duration>,
}

pub(super) async fn execute(
    command: NodeCommand,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    match command {
        NodeCommand::List(watched) => show(watched, tables::members, json::members, session).await,
        NodeCommand::Get(named) => get(named, session).await,
        NodeCommand::Drain(node) => bring_about(node, Goal::Drained, session).await,
        NodeCommand::Decommission(node) => bring_about(node, Goal::Left, session).await,
        NodeCommand::Replace(node) => bring_about(node, Goal::GivenUp, session).await,
        NodeCommand::Resume(named) => {
            let watched = Watched {
                named,
                wait: false,
                timeout: None,
            };
            bring_about(watched, Goal::Resumed, session).await
        }
    }
}

async fn get(Named { node, target }: Named, session: &mut Session<'_>) -> Result<Outcome, Failure> {
    let cluster = open(&target).await?.cluster().await?;
    let found = find(&cluster, &node)?;
    let table = || tables::nodes(std::iter::once(found));
    session.print(target.output, table, || json::node(found))?;
    Ok(Outcome::Done)
}

/// Returns the node with this name or id.
pub(super) fn find<'a>(cluster: &'a wire::Cluster, node: &str) -> Result<&'a wire::Node, Failure> {
    let called = of(node);
    let found = cluster.nodes.iter().find(|it| match &called {
        request::Node::Id(id) => it.id == *id,
        request::Node::Name(name) => it.name == *name && !tables::is_gone(it),
    });
    found.ok_or_else(|| {
        let message = format!("node {node} does not exist; run `longhaul node list`");
        Failure::new(FailureKind::NotFound, message)
    })
}

/// The state that a command requests for a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Goal {
    Resumed,
    Drained,
    Left,
    GivenUp,
}

impl Goal {
    fn state(self) -> NodeState {
        match self {
            Self::Resumed => NodeState::Active,
            Self::Drained => NodeState::Draining,
            Self::Left | Self::GivenUp => NodeState::Leaving,
        }
    }

    /// Returns the work that is left until the node has reached the state, or `None` if it has.
    fn left(self, cluster: &wire::Cluster, id: u64) -> Option<String> {
        let node = cluster.nodes.iter().find(|node| node.id == id)?;
        let (name, leads) = (tables::name_of(cluster, id), node.partitions_led);
        match self {
            Self::Resumed => None,
            Self::Drained => {
                (leads > 0).then(|| format!("{name} still leads {}", partitions(leads)))
            }
            Self::Left | Self::GivenUp if tables::is_gone(node) => None,
            Self::Left | Self::GivenUp => Some(match node.replicas_held {
                0 => format!("{name} holds no replicas any more and is about to be removed"),
                held => format!(
                    "{name} still holds replicas of {}, leads {leads}",
                    partitions(held)
                ),
            }),
        }
    }

    fn decided(self, name: &str) -> String {
        match self {
            Self::Resumed => {
                format!(
                    "{name} may lead again; it gets the leadership of its partitions back within a minute"
                )
            }
            Self::Drained => format!(
                "{name} is being drained: other nodes take over the leadership of its partitions"
            ),
            Self::Left | Self::GivenUp => {
                format!("{name} is leaving: other nodes take over its replicas, then it is removed")
            }
        }
    }

    fn reached(self, name: &str) -> String {
        match self {
            Self::Resumed => self.decided(name),
            Self::Drained => format!("{name} leads no partitions any more"),
            Self::Left | Self::GivenUp => format!("{name} has been removed"),
        }
    }
}

fn partitions(count: u32) -> String {
    match count {
        1 => "1 partition".to_owned(),
        count => format!("{count} partitions"),
    }
}

async fn bring_about(
    watched: Watched,
    goal: Goal,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let Watched {
        named: Named { node, target },
        wait,
        timeout,
    } = watched;
    let mut connection = open(&target).await?;
    let decided = connection
        .set_node_state(wire::SetNodeStateRequest {
            node: Some(of(&node)),
            state: goal.state().into(),
            only_if_down: goal == Goal::GivenUp,
        })
        .await?;
    let id = decided.node;
    let done = if decided.gone {
        true
    } else if wait {
        session.tell(goal.decided(&node));
        let watching = watch(goal, id, &mut connection, session);
        within(timeout, &format!("the change of node {node}"), watching).await?;
        true
    } else {
        goal == Goal::Resumed
    };
    let said = if done {
        goal.reached(&node)
    } else {
        goal.decided(&node)
    };
    let state = goal.state().as_str_name().trim_start_matches("NODE_STATE_");
    let result = json!({ "node": id, "wanted": state.to_ascii_lowercase(), "done": done });
    session.print(target.output, || said, || result)?;
    Ok(Outcome::Done)
}

/// Parses a number as a node's id and any other text as its name.
fn of(node: &str) -> request::Node {
    match node.parse() {
        Ok(id) => request::Node::Id(id),
        Err(_) => request::Node::Name(node.to_owned()),
    }
}

/// Waits until the node has reached the state. Retries while the connected node does not respond, because it may be the
/// one that leaves the cluster.
async fn watch(
    goal: Goal,
    id: u64,
    connection: &mut Connection,
    session: &mut Session<'_>,
) -> Result<(), Failure> {
    let mut heard = tokio::time::Instant::now();
    loop {
        match connection.cluster().await {
            Ok(cluster) if cluster.maybe_old => {
                session.tell("the cluster has no quorum; waiting for a majority of nodes");
            }
            Ok(cluster) => {
                heard = tokio::time::Instant::now();
                match goal.left(&cluster, id) {
                    None => return Ok(()),
                    Some(left) => session.tell(left),
                }
            }
            Err(failure) if failure.kind != FailureKind::Unreachable => return Err(failure),
            Err(failure) if heard.elapsed() > SILENCE_MAX => return Err(failure),
            Err(_) => session.tell(format!(
                "{} does not answer; waiting for it",
                connection.url()
            )),
        }
        tokio::time::sleep(session.look_interval).await;
    }
}
