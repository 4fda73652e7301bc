//! Replays completed instances, which show the paths that open instances have yet to take, and failed ones.
//!
//! | source | result |
//! |---|---|
//! | supplied by the user | checked like an open instance just before its last turn, and then with that turn |
//! | sampled from the task hub | only ignored events, exceptions and changed inputs count, because harmless changes to later steps differ from the history too |
//! | selected because it has failed | checked up to the step that failed, or to its end if its own code failed |

use super::{Check, LOSSES_MAX, Source};
use crate::Error;
use crate::finding::{Finding, Kind, Severity};
use crate::history::{Export, Form, History};
use crate::verdict::{self, Bare, Reply, Suspicion};

impl Check {
    pub(super) async fn check_completed(
        &mut self,
        export: &Export,
        history: &History,
        source: Source,
    ) -> Result<(), Error> {
        let findings = match (source, *self.losses_of_completed(history)) {
            (Source::Supplied, LOSSES_MAX..) => vec![Finding::new(Kind::GivenUp)],
            (Source::Supplied, _) => self.check_supplied(export, history).await?,
            (Source::TaskHub | Source::Failed, 0) => self.check_sampled(export, history).await?,
            (Source::TaskHub | Source::Failed, _) => {
                self.report.ended += 1;
                return Ok(());
            }
        };
        self.report.add_completed(history, source, findings);
        Ok(())
    }

    pub(super) async fn check_failed(
        &mut self,
        export: &Export,
        history: &History,
    ) -> Result<(), Error> {
        let mut findings = match export.turns_before_failed_step() {
            _ if *self.losses_of_completed(history) >= LOSSES_MAX => {
                vec![Finding::new(Kind::GivenUp)]
            }
            // The code would only throw the step's error again.
            Some(turns) => match export.open_after(turns) {
                Some(earlier) => self.judge(&earlier).await?,
                None => Vec::new(),
            },
            None => {
                let last_turn = export.ending_with(export.turns());
                self.check_supplied(export, &last_turn).await?
            }
        };
        // The repaired code may well wait where the old one threw.
        findings.retain(|it| it.cause.kind != Kind::IgnoresEvent);
        self.report.add_failed(history, findings);
        Ok(())
    }

    async fn check_supplied(
        &mut self,
        export: &Export,
        history: &History,
    ) -> Result<Vec<Finding>, Error> {
        // The steps are compared before the last turn, because some SDKs drop their actions when an orchestration ends.
        let mut findings = match export.open_after(export.turns() - 1) {
            Some(earlier) => self.judge(&earlier).await?,
            None => Vec::new(),
        };
        let severity = |it: &Finding| it.cause.kind.severity();
        if findings.iter().all(|it| severity(it) >= Severity::Warning) {
            findings.extend(self.judge(history).await?);
        }
        findings.sort_by_key(severity);
        findings.dedup_by_key(|it| severity(it));
        Ok(findings)
    }

    async fn check_sampled(
        &mut self,
        export: &Export,
        history: &History,
    ) -> Result<Vec<Finding>, Error> {
        let reply = self.reply(history, Form::Bare).await?;
        if verdict::exception(history, &reply).is_some() {
            return Ok(Vec::from_iter(self.first_exception(export).await?));
        }
        if !matches!(reply, Reply::Actions(_)) {
            return Ok(Vec::new());
        }
        let mut findings = self.conclude(history, &reply).await?;
        findings.retain(|it| it.cause.kind == Kind::IgnoresEvent);
        if let Some(earlier) = export.open_after(export.turns() - 1) {
            let reply = self.reply(&earlier, Form::Bare).await?;
            findings.extend(verdict::changed_input(&earlier, &reply));
        }
        Ok(findings)
    }

    /// Searches for the first turn that the code does not follow, and returns its exception. Returns `None` if that turn
    /// has other steps instead, because then the exception came from a result that belongs to another step.
    async fn first_exception(&mut self, export: &Export) -> Result<Option<Finding>, Error> {
        let (mut followed, mut broken) = (0, export.turns());
        while broken - followed > 1 {
            let middle = followed.midpoint(broken);
            let follows = match export.open_after(middle) {
                Some(earlier) => {
                    let reply = self.reply(&earlier, Form::Bare).await?;
                    let judged = verdict::bare(&earlier, &reply);
                    matches!(judged, Bare::Undecided(Suspicion::None(_)))
                }
                None => true,
            };
            match follows {
                true => followed = middle,
                false => broken = middle,
            }
        }
        let history = export.ending_with(broken);
        let reply = self.reply(&history, Form::Bare).await?;
        Ok(verdict::exception(&history, &reply))
    }

    async fn judge(&mut self, history: &History) -> Result<Vec<Finding>, Error> {
        let reply = self.reply(history, Form::Bare).await?;
        self.conclude(history, &reply).await
    }

    /// Returns the findings for a reply to the bare form, and runs the whole form if they need it.
    async fn conclude(&mut self, history: &History, reply: &Reply) -> Result<Vec<Finding>, Error> {
        Ok(match verdict::bare(history, reply) {
            Bare::Decided(found) => Vec::from_iter(found),
            Bare::Differs(difference) => vec![self.consequence(history, difference).await?],
            Bare::Undecided(suspicion) => {
                verdict::whole(history, suspicion, &self.reply(history, Form::Whole).await?)
            }
        })
    }

    async fn reply(&mut self, history: &History, form: Form) -> Result<Reply, Error> {
        let reply = self.alone(history, form).await?;
        *self.losses_of_completed(history) += usize::from(matches!(reply, Reply::Lost(_)));
        Ok(reply)
    }

    fn losses_of_completed(&mut self, history: &History) -> &mut usize {
        let orchestration = history.orchestration.clone();
        self.completed_losses.entry(orchestration).or_default()
    }
}
