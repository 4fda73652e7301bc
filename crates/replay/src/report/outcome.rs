//! The end of a report: whether the build passes, and what the check could not see.

use std::collections::BTreeSet;

use longhaul_types::excerpt;

use super::{Conclusion, Report, counted};
use crate::finding::Severity;

/// Maximum number of names in a sentence.
const NAMES_MAX: usize = 5;

/// The options that decide which results pass.
#[derive(Debug, Clone, Copy, Default)]
pub struct Policy {
    /// Whether warnings fail the check.
    pub fails_on_warnings: bool,
    /// Whether the check passes although past steps would get other inputs.
    pub allows_changed_input: bool,
    /// Whether the check passes if there is no history to replay.
    pub allows_empty: bool,
}

/// The result of a check under a [`Policy`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The check found nothing that the policy rejects.
    Passed,
    /// The build is harmful.
    Failed,
    /// Some or all histories were not checked.
    Inconclusive,
}

impl Report {
    /// Returns whether the build passes.
    pub fn verdict(&self, policy: Policy) -> Verdict {
        self.decide(policy).0
    }

    /// Returns the labelled lines that end the report.
    pub fn closing_lines(&self, policy: Policy) -> Vec<(&'static str, String)> {
        let labels = std::iter::once("Not checked").chain(std::iter::repeat(""));
        let mut lines = Vec::from_iter(labels.zip(self.blind_spots()));
        let (verdict, reason) = self.decide(policy);
        lines.push(("Verdict", format!("{verdict:?}: {reason}.")));
        lines
    }

    fn decide(&self, policy: Policy) -> (Verdict, String) {
        let instances = |count| counted(count, "instance");
        let (warnings, inputs) = (self.count(Severity::Warning), self.changed_inputs);
        let warned = format!("warnings for {}", instances(warnings));
        let changed = format!("changed inputs in {}", instances(inputs));
        match self.conclusion() {
            Conclusion::Errors => {
                let reason = format!("this build would break {}", instances(self.errors()));
                (Verdict::Failed, reason)
            }
            Conclusion::Incomplete => {
                let unchecked = instances(self.count(Severity::Unchecked));
                (
                    Verdict::Inconclusive,
                    format!("{unchecked} could not be checked"),
                )
            }
            Conclusion::NothingChecked if !policy.allows_empty => (
                Verdict::Inconclusive,
                "there was nothing to check".to_owned(),
            ),
            _ if warnings > 0 && policy.fails_on_warnings => (
                Verdict::Failed,
                format!("there are {warned}, and --strict is set"),
            ),
            _ if inputs > 0 && !policy.allows_changed_input => {
                let reason = format!(
                    "there are {changed}. If their old results are still right, use --allow-changed-input"
                );
                (Verdict::Failed, reason)
            }
            Conclusion::NothingChecked => {
                let reason = "there was nothing to check, and --allow-empty is set";
                (Verdict::Passed, reason.to_owned())
            }
            Conclusion::Warnings | Conclusion::Passed => {
                let mut reason = "no errors were found".to_owned();
                if warnings > 0 {
                    reason += &format!(". Review the {warned}, or use --strict to fail on them");
                }
                if inputs > 0 {
                    reason += &format!(". There are {changed}, and --allow-changed-input is set");
                }
                (Verdict::Passed, reason)
            }
        }
    }

    /// Returns the ways in which a build can be harmful although it passes.
    pub(super) fn blind_spots(&self) -> Vec<String> {
        let mut spots = vec![
            "Activity and entity code, and any orchestration or code path that these histories don't cover.".to_owned(),
        ];
        let totals = self.totals.iter();
        let unfinished = totals.filter(|(_, it)| it.open > 0 && it.completed == 0);
        if let Some(names) = listed(unfinished.map(|(it, _)| it.to_string()).collect()) {
            spots.push(format!(
                "Later steps and renamed events in {names}, because there was no completed instance to replay."
            ));
        }
        if self.failed > 0 {
            spots.push("Whether failed steps succeed when they run again.".to_owned());
        }
        if self.has_messages {
            spots.push(
                "The targets, operations and inputs of entity calls and sent events.".to_owned(),
            );
        }
        if let Some(names) = listed(self.unaccepted_activities.clone()) {
            spots.push(format!(
                "Whether another worker runs these activities, which this build's work item filters exclude: {names}."
            ));
        }
        spots
    }
}

fn listed(names: BTreeSet<String>) -> Option<String> {
    let more = names.len().saturating_sub(NAMES_MAX);
    let shown = names.into_iter().take(NAMES_MAX);
    let shown = Vec::from_iter(shown.map(|it| excerpt::of(&it).into_owned())).join(", ");
    match more {
        0 => Some(shown).filter(|it| !it.is_empty()),
        _ => Some(format!("{shown} and {more} more")),
    }
}
