//! `longhaul replay`: gives the histories of a task hub or a directory to `longhaul_replay`, and prints its report.

mod histories;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use longhaul_replay::{
    Check, Conclusion, Config, Policy, Report, Saved, Saving, Server, Source, Variable, Verdict,
    grouped,
};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use self::histories::Histories;
use super::{Api, selection};
use crate::document::Document;
use crate::exit_code::{Failure, FailureKind, Outcome};
use crate::session::Session;
use crate::target::InHub;
use crate::typed;

/// Arguments of `longhaul replay`.
#[derive(Debug, Args)]
pub struct ReplayArgs {
    /// Check only unfinished instances that match a filter, such as `name:Order -version:1.0`. Add
    /// `status:failed` to check failed instances instead, before you rewind them. See
    /// <https://github.com/longhaul/longhaul/blob/main/docs/reference/filters.md>
    #[arg(short, long, value_name = "FILTER", default_value = "", hide_default_value = true,
        allow_hyphen_values = true, value_parser = selection::filter)]
    query: String,

    /// Check every instance instead of sampling 10,000 per orchestration name and version
    #[arg(long)]
    all: bool,

    /// Save the histories, including payloads, to a new directory; makes PROGRAM optional
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,

    /// Read histories from a directory instead of a server; accepts files from --save or `longhaul instance export`
    #[arg(long, value_name = "DIR", conflicts_with_all = ["query", "all", "save", "endpoint", "context"])]
    from: Option<PathBuf>,

    /// Local port to listen on, for workers with a hard-coded address [default: any free port]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    listen: Option<u16>,

    /// Pass the connection string in an additional environment variable, or set one from a template such as
    /// `SCHEDULER=http://{address}`; can be repeated
    #[arg(long, value_name = "NAME[=TEXT]")]
    env: Vec<Variable>,

    /// Treat warnings as errors (exit with 10)
    #[arg(long)]
    strict: bool,

    /// Pass even if a past step would now get a different input. Added fields are always accepted
    #[arg(long)]
    allow_changed_input: bool,

    /// Print error messages, the output of a crashed worker, and the keys and values of changed inputs. All of
    /// these can contain real data
    #[arg(long)]
    show_data: bool,

    /// Exit with 0 if there are no histories to check or save
    #[arg(long)]
    allow_empty: bool,

    /// Let the worker connect to a port that is blocked to protect real servers; can be repeated
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    allow_port: Vec<u16>,

    /// Maximum time for the worker to connect
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = timeout)]
    connect_timeout: Duration,

    /// Maximum time for the worker to replay one history
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = timeout)]
    turn_timeout: Duration,

    /// Command that starts your worker, such as `python worker.py`
    #[arg(last = true, value_name = "PROGRAM", required_unless_present = "save")]
    program: Vec<OsString>,

    #[command(flatten)]
    target: InHub,
}

/// Shows how much is done, at most once in the session's interval.
#[derive(Default)]
struct Progress {
    told_at: Option<Instant>,
    /// Number of instances that would break, so far.
    errors: u64,
}

pub(super) async fn execute(
    args: ReplayArgs,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    // The program has a process group of its own, which gets none of these. It is killed when the check is dropped.
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let mut quit = signal(SignalKind::quit())?;
    let mut running = None;
    tokio::select! {
        outcome = Box::pin(args.run(&mut running, session)) => return outcome,
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
        _ = hangup.recv() => {}
        _ = quit.recv() => {}
    }
    let found = running.map_or_else(Vec::new, |check| check.interrupt().lines());
    if !found.is_empty() {
        // Not on standard output, where it could be taken for a whole report.
        session.tell("The check is incomplete. Results so far:");
        for (label, line) in found {
            session.tell(format!("{label:9} {line}"));
        }
    }
    Err(Failure::new(FailureKind::Interrupted, ""))
}

impl ReplayArgs {
    /// Keeps the check in `running`, so that its findings outlast an interruption.
    async fn run(
        &self,
        running: &mut Option<Check>,
        session: &mut Session<'_>,
    ) -> Result<Outcome, Failure> {
        let output = self.target.target.output;
        if let Some(dir) = &self.save {
            let count = self.save_to(dir, session).await?;
            let said = format!("Histories saved in {}: {}.", dir.display(), grouped(count));
            if self.program.is_empty() {
                session.print(output, || said, || json!({ "saved": count }))?;
                return Ok(Outcome::Done);
            }
            session.tell(said);
        }
        let (report, source) = match self.from.as_ref().or(self.save.as_ref()) {
            Some(dir) => (
                self.check_saved(dir, running, session).await?,
                Source::TaskHub,
            ),
            None => self.check_hub(running, session).await?,
        };
        // Ends the program.
        *running = None;
        let policy = Policy {
            fails_on_warnings: self.strict,
            allows_changed_input: self.allow_changed_input,
            allows_empty: self.allow_empty,
        };
        session.print(output, || document(&report, policy), || report.json(policy))?;
        match report.verdict(policy) {
            Verdict::Passed => Ok(Outcome::Done),
            Verdict::Failed => Ok(Outcome::Findings),
            Verdict::Inconclusive if report.conclusion() == Conclusion::Incomplete => {
                Err(Failure::failed(
                    "not every history could be checked; fix the errors above, or exclude these instances",
                ))
            }
            Verdict::Inconclusive if self.from.is_some() => Err(Failure::failed(
                "nothing was checked: the directory contains no histories to check; use --save to download them, or accept \
                 this with --allow-empty",
            )),
            Verdict::Inconclusive => Err(Failure::failed(format!(
                "nothing was checked: {}",
                nothing_found(source)
            ))),
        }
    }

    async fn save_to(&self, dir: &Path, session: &mut Session<'_>) -> Result<u64, Failure> {
        let api = Api::open_hub(&self.target)?;
        let histories = Histories::count(&api, self, session).await?;
        let mut saving = Saving::begin(dir)?;
        let (source, nothing) = (histories.source, nothing_found(histories.source));
        let save = async |id: &str, export: &str| saving.add(id, export).map(|()| 0);
        let omitted = histories.read("saving", session, save).await?;
        match saving.finish(api.hub(), self.server(), source, omitted)? {
            0 if !self.allow_empty => Err(Failure::failed(format!("nothing was saved: {nothing}"))),
            count => Ok(count),
        }
    }

    async fn check_hub(
        &self,
        running: &mut Option<Check>,
        session: &mut Session<'_>,
    ) -> Result<(Report, Source), Failure> {
        let api = Api::open_hub(&self.target)?;
        let histories = Histories::count(&api, self, session).await?;
        let check = running.insert(self.check(api.hub(), None, session)?);
        let source = histories.source;
        let add = async |id: &str, export: &str| {
            check.add(id, export, source).await?;
            Ok(check.report().errors())
        };
        let omitted = histories.read("checking", session, add).await?;
        Ok((check.finish(omitted).await?, source))
    }

    async fn check_saved(
        &self,
        dir: &Path,
        running: &mut Option<Check>,
        session: &mut Session<'_>,
    ) -> Result<Report, Failure> {
        let mut saved = Saved::open(dir)?;
        let hub = self.target.hub.as_deref().or(saved.hub());
        let check =
            running.insert(self.check(hub.unwrap_or("default"), saved.server(), session)?);
        let (mut progress, mut done, all) = (Progress::default(), 0, saved.count()?);
        while let Some(file) = saved.next_file()? {
            progress.tell(session, "checking files", done, all);
            match file.content {
                Ok(export) => check.add(&file.name, &export, file.source).await?,
                Err(error) => check.add_unreadable(&file.name, error),
            }
            done += 1;
            progress.errors = check.report().errors();
            // Lets signals through while files need no turn.
            tokio::task::yield_now().await;
        }
        Ok(check.finish(saved.omitted()).await?)
    }

    /// Returns the selected server. With `--from`, this is the one that other commands would use.
    fn server(&self) -> Option<Server> {
        Server::at(self.target.target.address().ok()?.url())
    }

    fn check(
        &self,
        hub: &str,
        saved_from: Option<Server>,
        session: &mut Session<'_>,
    ) -> Result<Check, Failure> {
        let (program, arguments) = self
            .program
            .split_first()
            .expect("required unless it only saves");
        // With --from, nothing shows that the default port belongs to a server, and the application may need it.
        let selected = self.server();
        let selected = selected.filter(|it| self.from.is_none() || !it.is_default());
        let check = Check::new(Config {
            program: program.clone(),
            arguments: arguments.to_vec(),
            variables: self.env.clone(),
            hub: hub.to_owned(),
            port: self.listen,
            servers: selected.into_iter().chain(saved_from).collect(),
            allowed_ports: self.allow_port.clone(),
            connect_timeout: self.connect_timeout,
            turn_timeout: self.turn_timeout,
            shows_data: self.show_data,
        })?;
        if let Some(warning) = check.warning() {
            session.tell(format!("warning: {warning}"));
        }
        Ok(check)
    }
}

impl Progress {
    fn tell(&mut self, session: &mut Session<'_>, doing: &str, done: u64, all: u64) {
        if self.is_due(session) {
            let errors = match self.errors {
                0 => String::new(),
                errors => format!("; {} would break", grouped(errors)),
            };
            let text = format!(
                "{doing}: {} of {}{errors}",
                grouped(done),
                grouped(all.max(done))
            );
            session.tell_share(done, all, text);
        }
    }

    fn is_due(&mut self, session: &Session<'_>) -> bool {
        let is_due = self
            .told_at
            .is_none_or(|at| at.elapsed() >= session.look_interval);
        if is_due {
            self.told_at = Some(Instant::now());
        }
        is_due
    }
}

impl From<longhaul_replay::Error> for Failure {
    fn from(error: longhaul_replay::Error) -> Self {
        Self::failed(error.to_string())
    }
}

fn nothing_found(source: Source) -> String {
    let what = match source {
        Source::Failed => "no failed instance matches",
        Source::TaskHub | Source::Supplied => "no open instance has a history",
    };
    format!("{what}; check --hub and --query, or accept this with --allow-empty")
}

fn timeout(text: &str) -> Result<Duration, String> {
    match typed::duration(text)? {
        Duration::ZERO => Err("use a duration greater than zero, such as 30s".to_owned()),
        duration => Ok(duration),
    }
}

fn document(report: &Report, policy: Policy) -> Document {
    let (mut document, lines) = (Document::from(report.summary()), report.lines());
    if !lines.is_empty() {
        document.push("\n");
        document.push(Document::sentences(lines));
    }
    document.push("\n");
    document.push(Document::sentences(report.closing_lines(policy)));
    document
}
