//! `longhaul kubernetes leave`: the `preStop` hook of a pod.

use std::time::Duration;

use clap::Args;
use longhaul_client::Endpoint;
use longhaul_proto::admin::v1 as wire;
use tokio::time::Instant;
use wire::{NodeState, set_node_state_request as request};

use super::api_server::{ApiServer, ApiServerArgs, Resource};
use super::container_log::ContainerLog;
use super::stateful_set::{PodOutlook, StatefulSet, number_of, outlook};
use crate::exit_code::{Failure, Outcome};
use crate::operate::Connection;
use crate::session::Session;
use crate::target::Server;

/// How long a Service may send calls to a pod that stops, because its nodes learn with a delay that it does.
const SERVICE_DELAY: Duration = Duration::from_secs(4);

/// How long to wait until pods with higher numbers have begun to leave. They may have failed to.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the node may fail to respond while its replicas are moved.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// The variable with the name of the pod, for pods whose host name is another.
const POD_VARIABLE: &str = "POD_NAME";

/// Arguments of `longhaul kubernetes leave`.
#[derive(Debug, Args)]
pub struct LeaveArgs {
    /// StatefulSet that owns this pod; the pod's service account needs permission to `get` it
    #[arg(long, value_name = "NAME")]
    stateful_set: String,

    /// Maximum time to wait for the other nodes; must be shorter than the pod's `terminationGracePeriodSeconds`
    #[arg(long, value_name = "DURATION", value_parser = crate::typed::duration, default_value = "10m")]
    timeout: Duration,

    /// Pod name, which is also the node name [default: $POD_NAME, or the hostname]
    #[arg(long, value_name = "NAME")]
    pod: Option<String>,

    #[command(flatten)]
    api_server: ApiServerArgs,

    #[command(flatten)]
    server: Server,
}

/// How the hook ended.
#[derive(Debug, Clone, PartialEq, Eq)]
enum End {
    /// The node has left the cluster, with this explanation.
    Left(String),
    /// The node keeps its data, for this reason.
    Stays(String),
}

/// Runs the hook. Always succeeds, because Kubernetes stops the pod in any case.
pub(super) async fn execute(
    args: LeaveArgs,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let begun = Instant::now();
    let pod = args.pod.clone().unwrap_or_else(name_of_pod);
    let mut log = Log {
        session,
        container: ContainerLog::open(),
        pod: pod.clone(),
    };
    match leave(&args, &pod, &mut log).await {
        End::Left(how) => log.say(&how),
        End::Stays(why) => {
            log.say(&format!("stops and keeps its data: {why}"));
            tokio::time::sleep_until(begun + SERVICE_DELAY).await;
        }
    }
    Ok(Outcome::Done)
}

/// Prints lines that begin with the name of the pod.
struct Log<'a, 's> {
    session: &'a mut Session<'s>,
    container: ContainerLog,
    pod: String,
}

impl Log<'_, '_> {
    fn say(&mut self, what: &str) {
        let line = format!("{} {what}", self.pod);
        self.container.write(self.session.now(), &line);
        self.session.tell(line);
    }

    /// Prints how many replicas are left, only on standard error.
    fn progress(&mut self, held: u32) {
        let pod = &self.pod;
        self.session
            .tell(format!("{pod} leaves the cluster; replicas left: {held}"));
    }
}

async fn leave(args: &LeaveArgs, pod: &str, log: &mut Log<'_, '_>) -> End {
    let set = &args.stateful_set;
    let Some(number) = number_of(pod, set) else {
        return End::Stays(format!(
            "it is not a pod of the StatefulSet {set}; see --stateful-set and --pod"
        ));
    };
    let found = match ApiServer::of_pod(&args.api_server) {
        Ok(api) => api.get(Resource::StatefulSets, set).await,
        Err(error) => Err(error),
    };
    let found: Option<StatefulSet> = match found {
        Ok(found) => found,
        Err(error) => return End::Stays(format!("it is not known whether it returns: {error}")),
    };
    let (why, all_go) = match outlook(found.as_ref(), number) {
        PodOutlook::Returns(why) => return End::Stays(why),
        PodOutlook::ScaledDown(why) => (why, false),
        PodOutlook::Deleted(why) => (why, true),
    };
    let goes = |number: u32| all_go || found.as_ref().is_some_and(|found| found.removes(number));
    let departure = Departure { set, pod, number };
    let moving = departure.decommission(&args.server, &why, goes, log);
    match tokio::time::timeout(args.timeout, moving).await {
        Ok(Ok(end)) => end,
        Ok(Err(failure)) => End::Stays(format!("{why}, but {}", failure.message)),
        Err(_) => End::Stays(format!(
            "{why}, but other nodes have not taken over everything after {}; if the cluster misses data, scale the \
             StatefulSet up again",
            humantime::format_duration(args.timeout)
        )),
    }
}

/// A pod that does not return.
struct Departure<'a> {
    set: &'a str,
    pod: &'a str,
    number: u32,
}

impl Departure<'_> {
    /// Removes the node from the cluster after other nodes have taken over its replicas. `goes` says which numbers of
    /// the StatefulSet do not return either.
    async fn decommission(
        &self,
        server: &Server,
        why: &str,
        goes: impl Fn(u32) -> bool,
        log: &mut Log<'_, '_>,
    ) -> Result<End, Failure> {
        let endpoint = server.endpoint()?;
        let mut connection = Connection::open(&endpoint).await?;
        let deadline = Instant::now() + TURN_TIMEOUT;
        loop {
            let cluster = connection.cluster().await?;
            if !self.others_stay(&cluster, &goes) {
                return Ok(End::Stays(format!(
                    "{why}, and no node remains for its data"
                )));
            }
            // One after the other, because the cluster rejects only those without which it would be too small.
            if !self.has_to_wait(&cluster, &goes) || Instant::now() >= deadline {
                break;
            }
            tokio::time::sleep(log.session.look_interval).await;
        }
        let decided = connection
            .set_node_state(wire::SetNodeStateRequest {
                node: Some(request::Node::Name(self.pod.to_owned())),
                state: NodeState::Leaving.into(),
                only_if_down: false,
            })
            .await?;
        if !decided.gone {
            log.say(&format!("leaves the cluster: {why}"));
            self.wait_until_removed(decided.node, &endpoint, &mut connection, log)
                .await?;
        }
        Ok(End::Left("has left the cluster".to_owned()))
    }

    /// Returns whether any other node will be there to take over replicas.
    fn others_stay(&self, cluster: &wire::Cluster, goes: impl Fn(u32) -> bool) -> bool {
        let mut nodes = cluster.nodes.iter();
        nodes.any(|node| {
            let number = number_of(&node.name, self.set);
            node.name != self.pod && is_present(node) && !number.is_some_and(&goes)
        })
    }

    /// Returns whether a pod with a higher number has not begun to leave yet, but will.
    fn has_to_wait(&self, cluster: &wire::Cluster, goes: impl Fn(u32) -> bool) -> bool {
        let mut nodes = cluster.nodes.iter();
        nodes.any(|node| {
            let number = number_of(&node.name, self.set);
            is_present(node) && number.is_some_and(|it| it > self.number && goes(it))
        })
    }

    /// Waits until the node is no member any more.
    async fn wait_until_removed(
        &self,
        id: u64,
        endpoint: &Endpoint,
        connection: &mut Connection,
        log: &mut Log<'_, '_>,
    ) -> Result<(), Failure> {
        let mut held = None;
        let mut heard = Instant::now();
        loop {
            match connection.cluster().await {
                Ok(cluster) => {
                    heard = Instant::now();
                    match cluster.nodes.iter().find(|node| node.id == id) {
                        None => return Ok(()),
                        Some(node) if node.state() == NodeState::Gone => return Ok(()),
                        Some(node) if held != Some(node.replicas_held) => {
                            held = Some(node.replicas_held);
                            log.progress(node.replicas_held);
                        }
                        Some(_) => {}
                    }
                }
                // A node that was removed closes its ports. Nothing else stops it, because Kubernetes asks it to stop only
                // after this hook.
                Err(failure) => match Connection::open(endpoint).await {
                    Err(_) => return Ok(()),
                    Ok(_) if heard.elapsed() >= SILENCE_MAX => return Err(failure),
                    Ok(again) => *connection = again,
                },
            }
            tokio::time::sleep(log.session.look_interval).await;
        }
    }
}

/// Returns whether a node is up and may keep its replicas.
fn is_present(node: &wire::Node) -> bool {
    let is_down = node.contact.is_some_and(|contact| !contact.up);
    let stays = matches!(node.state(), NodeState::Active | NodeState::Draining);
    stays && !is_down
}

/// Returns the name of the pod in which this process runs.
fn name_of_pod() -> String {
    let variable = std::env::var(POD_VARIABLE).ok();
    variable.filter(|name| !name.is_empty()).unwrap_or_else(|| {
        let host = rustix::system::uname();
        host.nodename().to_string_lossy().into_owned()
    })
}

#[cfg(test)]
mod tests;
