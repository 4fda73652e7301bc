//! Takes histories in batches through both forms, and finds the instance that is to blame for a crash or a silence.

mod completed;
mod naming;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::mem;

use crate::endpoint::TURNS_MAX;
use crate::finding::{Difference, Finding, Kind};
use crate::history::{Export, Form, History, Orchestration, State};
use crate::verdict::{self, Bare, Reply};
use crate::worker::Worker;
use crate::{Config, Error, Omitted, Report};

/// Size of the exports at which a batch is full.
const BATCH_BYTES_MAX: usize = 16 << 20;
/// Number of instances of an orchestration that may crash or block the program before the others are given up. Each costs
/// a start of the program, so thousands would take hours to tell the same.
const LOSSES_MAX: usize = 5;
const CONSEQUENCES_MAX: usize = 1_000;

/// How a history came to be checked, which decides how strictly a completed one is judged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// The command has selected it from a task hub, now or for `--save`.
    TaskHub,
    /// The command has selected it from a task hub because it has failed, to check the code before a rewind.
    Failed,
    /// The user has put it into the directory.
    Supplied,
}

/// A check of one program. Dropping it kills the program.
pub struct Check {
    worker: Worker,
    report: Report,
    batch: Vec<History>,
    batch_bytes: usize,
    losses: BTreeMap<Orchestration, usize>,
    /// Counted separately, so that completed instances never keep an open one from being checked.
    completed_losses: BTreeMap<Orchestration, usize>,
    /// The outcome of the whole form for each difference. It runs only once, because Go crashes at it.
    consequences: BTreeMap<(Orchestration, Difference), Finding>,
}

impl Check {
    /// Opens the port for the program, which starts when there is a turn for it.
    ///
    /// # Errors
    /// If the port is taken.
    pub fn new(config: Config) -> Result<Self, Error> {
        let mut report = Report::default();
        report.shows_data = config.shows_data;
        Ok(Self {
            worker: Worker::new(config)?,
            report,
            batch: Vec::new(),
            batch_bytes: 0,
            losses: BTreeMap::new(),
            completed_losses: BTreeMap::new(),
            consequences: BTreeMap::new(),
        })
    }

    /// Returns a warning if the program's connections to real servers cannot be blocked.
    pub fn warning(&self) -> Option<String> {
        self.worker.guard().warning()
    }

    /// Checks a history in the format of `longhaul instance export`, now or with later ones. `origin` names it if it is
    /// unreadable.
    ///
    /// # Errors
    /// If the program does not start or connect, or connects to a real server.
    pub async fn add(&mut self, origin: &str, text: &str, source: Source) -> Result<(), Error> {
        let export = match Export::parse(text) {
            Ok(export) => export,
            Err(reason) => {
                self.add_unreadable(origin, reason);
                return Ok(());
            }
        };
        let history = export.history();
        match history.state {
            State::Ended if source == Source::Failed && export.has_failed() => {
                self.check_failed(&export, &history).await?;
            }
            State::Ended => self.report.ended += 1,
            State::Completed => self.check_completed(&export, &history, source).await?,
            State::Settled | State::Unsettled => {
                // A completion without a token names only its instance.
                let is_twin = self.batch.iter().any(|it| it.instance == history.instance);
                if is_twin || self.batch.len() == TURNS_MAX || self.batch_bytes >= BATCH_BYTES_MAX {
                    self.run_batch().await?;
                }
                self.batch.push(history);
                self.batch_bytes += text.len();
            }
        }
        Ok(())
    }

    /// Records a history that cannot be read, so that the check does not pass.
    pub fn add_unreadable(&mut self, origin: &str, reason: impl Display) {
        self.report.add_unreadable(origin, &reason.to_string());
    }

    /// Returns what has been found so far.
    pub fn report(&self) -> &Report {
        &self.report
    }

    /// Checks the remaining histories, and takes the report.
    ///
    /// # Errors
    /// If the program does not start or connect, or connects to a real server.
    pub async fn finish(&mut self, omitted: Omitted) -> Result<Report, Error> {
        self.run_batch().await?;
        self.worker.check_connections()?;
        self.report.add_omitted(omitted);
        self.report.drop_explained_findings();
        self.report.held_calls = self.worker.held_calls();
        self.report.unaccepted_activities = self.worker.unaccepted_activities();
        if !self.report.shows_data {
            self.name_changed_fields().await?;
        }
        Ok(mem::take(&mut self.report))
    }

    /// Ends the program, and returns what has been found so far.
    pub fn interrupt(mut self) -> Report {
        self.report.drop_explained_findings();
        self.report
    }

    async fn run_batch(&mut self) -> Result<(), Error> {
        let batch = mem::take(&mut self.batch);
        self.batch_bytes = 0;
        let mut undecided = Vec::new();
        let turns = batch.iter().map(|history| (history, ())).collect();
        for (history, (), reply) in self.replies(turns, Form::Bare).await? {
            match verdict::bare(history, &reply) {
                Bare::Decided(found) => self.report.add(history, Vec::from_iter(found)),
                Bare::Differs(difference) => {
                    let found = self.consequence(history, difference).await?;
                    self.report.add(history, vec![found]);
                }
                Bare::Undecided(suspicion) => undecided.push((history, suspicion)),
            }
        }
        for (history, suspicion, reply) in self.replies(undecided, Form::Whole).await? {
            self.report
                .add(history, verdict::whole(history, suspicion, &reply));
        }
        Ok(())
    }

    /// Runs turns at once, and repeats the lost ones singly. Returns each with its reply, unless it was given up.
    async fn replies<'a, T>(
        &mut self,
        mut turns: Vec<(&'a History, T)>,
        form: Form,
    ) -> Result<Vec<(&'a History, T, Reply)>, Error> {
        turns.retain(|(history, _)| !self.gives_up(history));
        let histories = Vec::from_iter(turns.iter().map(|(history, _)| *history));
        let replies = self.worker.run(&histories, form).await?;
        let mut replayed = Vec::new();
        for ((history, known), mut reply) in turns.into_iter().zip(replies) {
            if matches!(reply, Reply::Lost(_)) {
                if self.gives_up(history) {
                    continue;
                }
                reply = self.alone(history, form).await?;
                *self.losses_like(history) += usize::from(matches!(reply, Reply::Lost(_)));
            }
            replayed.push((history, known, reply));
        }
        Ok(replayed)
    }

    async fn alone(&mut self, history: &History, form: Form) -> Result<Reply, Error> {
        Ok(self.worker.run(&[history], form).await?.remove(0))
    }

    async fn consequence(
        &mut self,
        history: &History,
        difference: Difference,
    ) -> Result<Finding, Error> {
        let key = (history.orchestration.clone(), difference.clone());
        if let Some(known) = self.consequences.get(&key) {
            return Ok(known.clone());
        }
        let known = self.consequences.iter().filter(|(it, _)| it.0 == key.0);
        let lost = known.filter(|(_, it)| matches!(it.cause.kind, Kind::Crashes | Kind::Hangs));
        if lost.count() >= LOSSES_MAX || self.consequences.len() >= CONSEQUENCES_MAX {
            return Ok(Finding::new(Kind::Differs).at(difference));
        }
        let reply = self.alone(history, Form::Whole).await?;
        let found = verdict::consequence(history, &reply).at(difference);
        self.consequences.insert(key, found.clone());
        Ok(found)
    }

    /// Returns whether the instance gets no more turns, and reports it if so.
    fn gives_up(&mut self, history: &History) -> bool {
        let gives_up = *self.losses_like(history) >= LOSSES_MAX;
        if gives_up {
            self.report.add(history, vec![Finding::new(Kind::GivenUp)]);
        }
        gives_up
    }

    fn losses_like(&mut self, history: &History) -> &mut usize {
        self.losses
            .entry(history.orchestration.clone())
            .or_default()
    }
}
