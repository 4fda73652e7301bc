//! Gives turns to the program, and starts it again after it has crashed or fallen silent.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::mem;
use std::process::ExitStatus;
use std::time::Duration;

use longhaul_contract::sidecar::work_item::Request;
use longhaul_contract::sidecar::{OrchestratorAction, WorkItem, WorkItemFilters, WorkerCapability};
use prost::Message;
use tokio::time::{Instant, timeout};

use crate::detail::SHOW_DATA;
use crate::endpoint::{Call, Calls, Endpoint, Stream};
use crate::guard::Guard;
use crate::history::{Form, History, Orchestration, Step};
use crate::program::Program;
use crate::verdict::{Loss, Reply};
use crate::{Error, Server, Variable};

/// Interval at which the process and its streams are looked at while no call arrives.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);
/// Time after its first worker in which a program may connect others, for other task hubs, names or versions.
const FURTHER_WORKERS_WAIT: Duration = Duration::from_secs(5);
/// Time for which a program that has closed its stream may take to print its error and end.
const EXIT_WAIT: Duration = Duration::from_secs(2);
/// Size of a turn from which a worker that can do so fetches the history separately.
const STREAMED_FROM_BYTES: usize = 1 << 20;
/// The largest message that gRPC accepts by default.
const GRPC_DEFAULT_BYTES_MAX: usize = 4 << 20;
/// Maximum number of activity names that are compared with the filters.
const ACTIVITY_NAMES_MAX: usize = 1_000;

/// The program to check, and how it finds its server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The executable.
    pub program: OsString,
    /// Its arguments.
    pub arguments: Vec<OsString>,
    /// Variables to set besides the usual ones.
    pub variables: Vec<Variable>,
    /// The name of the task hub in these variables.
    pub hub: String,
    /// The port on loopback; any free one if `None`.
    pub port: Option<u16>,
    /// The real servers that the program must not reach, besides those on this machine.
    pub servers: Vec<Server>,
    /// Ports that it may connect to nevertheless.
    pub allowed_ports: Vec<u16>,
    /// Time in which a worker must ask for work items.
    pub connect_timeout: Duration,
    /// Time in which it must complete one of its turns.
    pub turn_timeout: Duration,
    /// Whether reports and errors may contain real data: payloads, keys of maps, error messages and the program's output.
    pub shows_data: bool,
}

/// The program as a worker. It starts with the first turn.
pub(crate) struct Worker {
    config: Config,
    endpoint: Endpoint,
    guard: Guard,
    running: Option<Running>,
    /// Whether any start of the program has received a history.
    has_seen_data: bool,
    /// Names of the activities that its orchestrations have called.
    activities: BTreeSet<String>,
}

/// One start of the program.
struct Running {
    hub: String,
    program: Program,
    calls: Calls,
    streams: Vec<Stream>,
    connected_at: Instant,
    sent: u64,
}

struct Turn<'a> {
    history: &'a History,
    /// Index of the stream that has it, or that is to be tried next.
    stream: usize,
    /// The completion token, while a worker has it.
    token: Option<String>,
    bytes: usize,
    /// The parts of the completion so far. .NET and Java divide large ones.
    actions: Vec<OrchestratorAction>,
    reply: Option<Reply>,
}

/// The reason why the remaining turns get no reply.
enum Interruption {
    Ended(ExitStatus),
    StreamClosed,
    Silence,
}

impl Worker {
    pub(crate) fn new(config: Config) -> Result<Self, Error> {
        let endpoint = Endpoint::bind(config.port).map_err(Error::Listen)?;
        let own = endpoint.local_addresses().map_err(Error::Listen)?;
        Ok(Self {
            guard: Guard::new(&config, &own),
            config,
            endpoint,
            running: None,
            has_seen_data: false,
            activities: BTreeSet::new(),
        })
    }

    pub(crate) fn guard(&self) -> &Guard {
        &self.guard
    }

    /// Returns an error if the program was killed for connecting to a real server.
    pub(crate) fn check_connections(&self) -> Result<(), Error> {
        let running = self.running.as_ref();
        running.map_or(Ok(()), |it| it.program.check_connections())
    }

    /// Returns the activities that the program calls, but that the filters of all its workers exclude.
    pub(crate) fn unaccepted_activities(&self) -> BTreeSet<String> {
        let Some(Running { streams, .. }) = &self.running else {
            return BTreeSet::new();
        };
        let is_accepted = |name: &str| {
            let mut filters = streams.iter().map(|it| it.wants.work_item_filters.as_ref());
            filters.any(|it| admits_activity(it, name))
        };
        let names = self.activities.iter();
        names.filter(|it| !is_accepted(it)).cloned().collect()
    }

    pub(crate) fn held_calls(&self) -> BTreeSet<String> {
        self.endpoint.held()
    }

    /// Kills the program, so that the next turn starts it again.
    pub(crate) async fn stop(&mut self) {
        if let Some(running) = self.running.take() {
            running.program.kill().await;
        }
    }

    /// Runs turns of different instances at once. If one of them crashes or blocks the program, all pending ones are lost.
    pub(crate) async fn run(
        &mut self,
        histories: &[&History],
        form: Form,
    ) -> Result<Vec<Reply>, Error> {
        if histories.is_empty() {
            return Ok(Vec::new());
        }
        let mut running = match self.running.take() {
            Some(running) => running,
            None => self.start().await?,
        };
        self.has_seen_data = true;
        let mut turns = Vec::from_iter(histories.iter().map(|history| Turn {
            history,
            stream: 0,
            token: None,
            bytes: 0,
            actions: Vec::new(),
            reply: None,
        }));
        let exchanged = running
            .exchange(&mut turns, form, self.config.turn_timeout)
            .await;
        running.program.check_connections()?;
        self.note_activities(&turns);
        let missing = match exchanged {
            Ok(()) => {
                self.running = Some(running);
                for turn in turns.iter_mut().filter(|it| it.stream == 0) {
                    turn.reply.get_or_insert(Reply::Excluded);
                }
                Reply::Rejected
            }
            Err(Interruption::Silence) => Reply::Lost(Loss::Silence),
            Err(Interruption::StreamClosed)
                if turns.iter().all(|it| it.bytes > GRPC_DEFAULT_BYTES_MAX) =>
            {
                Reply::TooLarge
            }
            Err(Interruption::StreamClosed) => {
                running.crash("closed its stream of work items").await
            }
            Err(Interruption::Ended(status)) => {
                running.crash(&format!("ended with {status}")).await
            }
        };
        let replies = turns.into_iter().map(|turn| turn.reply);
        Ok(replies
            .map(|it| it.unwrap_or_else(|| missing.clone()))
            .collect())
    }

    fn note_activities(&mut self, turns: &[Turn<'_>]) {
        for turn in turns {
            let Some(Reply::Actions(actions)) = &turn.reply else {
                continue;
            };
            for step in Step::asked(actions).into_values() {
                if let Step::Activity(call) = step
                    && self.activities.len() < ACTIVITY_NAMES_MAX
                {
                    self.activities.insert(call.name.to_owned());
                }
            }
        }
    }

    async fn start(&self) -> Result<Running, Error> {
        let mut calls = self.endpoint.serve().map_err(Error::Listen)?;
        let mut program = Program::start(&self.config, &self.endpoint.address, &self.guard)
            .map_err(Error::Start)?;
        let (began, limit) = (Instant::now(), self.config.connect_timeout);
        let mut reason = loop {
            if let Ok(Some(Call::Connected(stream))) =
                timeout(LOOK_INTERVAL, calls.received.recv()).await
            {
                return Ok(Running {
                    hub: self.config.hub.clone(),
                    program,
                    calls,
                    streams: vec![stream],
                    connected_at: Instant::now(),
                    sent: 0,
                });
            }
            if let Some(status) = program.ended() {
                break format!("the application ended with {status}");
            }
            if began.elapsed() > limit {
                break format!(
                    "the application was stopped after the --connect-timeout of {limit:?}"
                );
            }
        };
        program.check_connections()?;
        let held = Vec::from_iter(self.held_calls()).join(", ");
        reason += &if held.is_empty() {
            "; make it connect without TLS to $DURABLE_TASK_SCHEDULER_CONNECTION_STRING or $ENDPOINT, or name its \
             variable with --env, or its port with --listen".to_owned()
        } else if held.contains("BackendService") {
            "; Durable Functions and other hosts of the Durable Task Framework cannot be checked"
                .to_owned()
        } else {
            format!(
                "; make it start its worker before it calls {held}, which a replay does not answer"
            )
        };
        if let Some(ports) = self.guard.blocked().filter(|_| held.is_empty()) {
            reason += &format!(
                ". Connections to {ports} were blocked to protect real servers; if the application needs another \
                 service there, add --allow-port"
            );
        }
        let output = program.kill().await;
        if self.config.shows_data || !self.has_seen_data {
            reason.extend(output.lines().map(|line| format!("\n| {line}")));
        } else if !output.is_empty() {
            reason += &format!(". Add {SHOW_DATA} to see its output");
        }
        Err(Error::NoWorker(reason))
    }
}

impl Running {
    /// Sends the turns and collects their replies. A turn that no stream takes keeps none.
    async fn exchange(
        &mut self,
        turns: &mut [Turn<'_>],
        form: Form,
        stall_timeout: Duration,
    ) -> Result<(), Interruption> {
        self.calls.streamed.lock().clear();
        // Time counts from the last progress, because some SDKs run their turns one after another.
        let (mut progress_at, mut closed_at) = (Instant::now(), None);
        loop {
            let has_all_workers = self.connected_at.elapsed() > FURTHER_WORKERS_WAIT
                && self.calls.received.is_empty();
            for turn in turns
                .iter_mut()
                .filter(|it| it.reply.is_none() && it.token.is_none())
            {
                self.offer(turn, form, has_all_workers);
                if turn.token.is_some() {
                    progress_at = Instant::now();
                }
            }
            let is_idle = turns.iter().all(|it| it.token.is_none());
            if is_idle && (has_all_workers || turns.iter().all(|it| it.reply.is_some())) {
                return Ok(());
            }
            if let Ok(Some(call)) = timeout(LOOK_INTERVAL, self.calls.received.recv()).await
                && self.receive(call, turns).is_some()
            {
                progress_at = Instant::now();
                continue;
            }
            if let Some(status) = self.program.ended() {
                return Err(Interruption::Ended(status));
            }
            let is_cut_off =
                |it: &Turn<'_>| it.token.is_some() && self.streams[it.stream].items.is_closed();
            if turns.iter().any(is_cut_off) {
                if closed_at.get_or_insert_with(Instant::now).elapsed() > EXIT_WAIT {
                    return Err(Interruption::StreamClosed);
                }
            } else if !is_idle && progress_at.elapsed() > stall_timeout {
                return Err(Interruption::Silence);
            }
        }
    }

    /// Sends a turn on the next stream whose filters admit it, if there is one. Workers of other task hubs get it only
    /// if the program has none for ours.
    fn offer(&mut self, turn: &mut Turn<'_>, form: Form, has_all_workers: bool) {
        let history = turn.history;
        let is_ours = |it: &Stream| {
            it.hub
                .as_ref()
                .is_none_or(|it| it.eq_ignore_ascii_case(&self.hub))
        };
        let takes_any = has_all_workers && !self.streams.iter().any(is_ours);
        let streams = self.streams.iter().enumerate().skip(turn.stream);
        let mut streams = streams.filter(|(_, it)| takes_any || is_ours(it));
        let Some((index, stream)) = streams
            .find(|(_, it)| admits(it.wants.work_item_filters.as_ref(), &history.orchestration))
        else {
            return;
        };
        let can = |capability| stream.wants.capabilities().any(|it| it == capability);
        if history.has_blobs && !can(WorkerCapability::LargePayloads) {
            turn.reply = Some(Reply::NoBlobStore);
            return;
        }
        let mut request = history.turn(form);
        if can(WorkerCapability::HistoryStreaming) && request.encoded_len() >= STREAMED_FROM_BYTES {
            request.requires_history_streaming = true;
            let past = mem::take(&mut request.past_events);
            self.calls
                .streamed
                .lock()
                .insert(history.instance.clone(), past);
        }
        self.sent += 1;
        let item = WorkItem {
            completion_token: self.sent.to_string(),
            request: Some(Request::OrchestratorRequest(request)),
        };
        (turn.stream, turn.bytes) = (index, item.encoded_len());
        turn.token = Some(item.completion_token.clone());
        // The stream has room for all turns, and the caller notices if it is closed.
        let _ = stream.items.try_send(item);
    }

    /// Takes a call of the program. Returns `None` unless the worker is done with a turn.
    fn receive(&mut self, call: Call, turns: &mut [Turn<'_>]) -> Option<()> {
        let mut turns = turns.iter_mut().filter(|it| it.token.is_some());
        let turn = match call {
            Call::Connected(stream) => {
                self.streams.push(stream);
                return None;
            }
            Call::Completed(mut response) => {
                let turn = turns.find(|it| match &*response.completion_token {
                    // Go sends no tokens.
                    "" => it.history.instance == response.instance_id,
                    token => it.token.as_deref() == Some(token),
                })?;
                turn.actions.append(&mut response.actions);
                #[expect(deprecated, reason = "released SDKs send it")]
                if response.is_partial {
                    return None;
                }
                turn.reply = Some(Reply::Actions(mem::take(&mut turn.actions)));
                turn
            }
            Call::Abandoned { token, reason } => {
                let turn = turns.find(|it| it.token.as_ref() == Some(&token))?;
                turn.reply = reason.map(Reply::GivenBack);
                turn.actions.clear();
                turn.stream += 1;
                turn
            }
        };
        turn.token = None;
        Some(())
    }

    async fn crash(self, how: &str) -> Reply {
        let (how, output) = (how.to_owned(), self.program.kill().await);
        Reply::Lost(Loss::Crash { how, output })
    }
}

/// Returns whether a server would give the orchestration to a worker with these filters. Empty ones admit everything.
fn admits(
    filters: Option<&WorkItemFilters>,
    Orchestration { name, version }: &Orchestration,
) -> bool {
    let filters = filters.filter(|it| **it != WorkItemFilters::default());
    filters.is_none_or(|filters| {
        filters.orchestrations.iter().any(|it| {
            it.name.to_lowercase() == name.to_lowercase()
                && (it.versions.is_empty() || it.versions.contains(version))
        })
    })
}

fn admits_activity(filters: Option<&WorkItemFilters>, name: &str) -> bool {
    let filters = filters.filter(|it| **it != WorkItemFilters::default());
    filters.is_none_or(|filters| {
        let mut accepted = filters.activities.iter();
        accepted.any(|it| it.name.to_lowercase() == name.to_lowercase())
    })
}

#[cfg(test)]
mod tests {
    use longhaul_contract::sidecar::{ActivityFilter, OrchestrationFilter};

    use super::*;

    #[test]
    fn filters_admit_what_a_server_would_send() {
        let only = |name: &str, versions: &[&str]| WorkItemFilters {
            orchestrations: vec![OrchestrationFilter {
                name: name.to_owned(),
                versions: versions.iter().map(|it| (*it).to_owned()).collect(),
            }],
            ..WorkItemFilters::default()
        };
        let activities = WorkItemFilters {
            activities: vec![ActivityFilter::default()],
            ..WorkItemFilters::default()
        };
        for (filters, version, expected) in [
            (WorkItemFilters::default(), "1", true),
            (activities, "1", false),
            (only("order", &[]), "1", true),
            (only("Refund", &[]), "1", false),
            (only("Order", &["", "2"]), "", true),
            (only("Order", &["", "2"]), "1", false),
        ] {
            let order = Orchestration {
                name: "Order".to_owned(),
                version: version.to_owned(),
            };
            assert_eq!(admits(Some(&filters), &order), expected, "{filters:?}");
        }
    }
}
