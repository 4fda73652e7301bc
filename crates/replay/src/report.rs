//! Counts instances by their findings, and concludes whether a build passes.

mod outcome;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use longhaul_types::excerpt;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub use self::outcome::{Policy, Verdict};
use crate::Source;
use crate::changed_fields::ChangedInput;
use crate::detail::{Detail, SHOW_DATA};
use crate::finding::{Cause, Finding, Kind, Severity};
use crate::history::{History, Orchestration};

/// Maximum number of groups of each severity. Further findings are only counted.
const GROUPS_MAX: usize = 200;
const EXAMPLES_MAX: usize = 3;
const SUPPLIED_REMEDY: &str = "Instances that run during the deployment can break in the same way. Keep the old code as a \
     version, or replace this history once none are left.";
const FAILED_REMEDY: &str = "Fix the code before you rewind these instances, or restart them.";

/// The numbers of open instances whose histories were not read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Omitted {
    /// Instances that have had no turn yet, sorted by orchestration.
    not_begun: Vec<NotBegun>,
    /// Instances outside of the [`Sample`](crate::Sample).
    pub not_sampled: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct NotBegun {
    #[serde(flatten)]
    orchestration: Orchestration,
    count: u32,
    example: String,
}

/// The result of a check. Its size depends on the number of orchestrations, but not on that of instances.
#[derive(Debug, Default)]
pub struct Report {
    /// Whether findings show real data.
    pub(crate) shows_data: bool,
    omitted: Omitted,
    /// Names of the calls that the program has made as a client.
    pub(crate) held_calls: BTreeSet<String>,
    /// Number of histories that were not replayed because their instances have ended.
    pub(crate) ended: u64,
    /// Activities that the program calls, but that its filters exclude.
    pub(crate) unaccepted_activities: BTreeSet<String>,
    /// Number of open instances that were checked.
    checked: u64,
    /// Number of completed instances that the user has supplied, and of those that could not be checked.
    supplied: u64,
    supplied_unchecked: u64,
    /// Number of failed instances that were selected, and of those that could not be checked.
    failed: u64,
    failed_unchecked: u64,
    /// Number of instances with a changed input.
    changed_inputs: u64,
    /// Whether a history has a message to an entity or another instance.
    has_messages: bool,
    totals: BTreeMap<Orchestration, Totals>,
    sections: BTreeMap<Severity, Section>,
}

/// The most serious result of a check, regardless of the [`Policy`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conclusion {
    /// Instances would break.
    Errors,
    /// Some histories could not be checked.
    Incomplete,
    /// There was no history of an open instance, no supplied one of a completed instance, and no selected one of a failed instance.
    NothingChecked,
    /// Instances would behave differently, which may be meant.
    Warnings,
    /// There are notes at most.
    Passed,
}

#[derive(Debug, Default)]
struct Totals {
    open: u64,
    completed: u64,
    failed: u64,
}

/// The findings of one severity.
#[derive(Debug, Default)]
struct Section {
    count: u64,
    /// An unreadable history has no orchestration.
    groups: BTreeMap<(Option<Orchestration>, Population, Cause), Group>,
}

/// The instances that a finding is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Population {
    Open,
    /// Completed instances that the user has supplied.
    Supplied,
    /// Completed instances from the task hub.
    Sampled,
    /// Failed instances, which are to be rewound.
    Failed,
}

#[derive(Debug, Serialize)]
struct Group {
    #[serde(flatten)]
    orchestration: Option<Orchestration>,
    /// The finding of the first example.
    #[serde(flatten)]
    finding: Finding,
    #[serde(skip)]
    population: Population,
    count: u64,
    examples: Vec<String>,
}

impl Omitted {
    /// Counts an instance that has had no turn yet.
    pub fn add_not_begun(&mut self, orchestration: Orchestration, instance: &str) {
        let all = &mut self.not_begun;
        match all.binary_search_by(|it| it.orchestration.cmp(&orchestration)) {
            Ok(index) => all[index].count += 1,
            Err(index) => all.insert(
                index,
                NotBegun {
                    orchestration,
                    count: 1,
                    example: instance.to_owned(),
                },
            ),
        }
    }

    fn not_begun(&self) -> u64 {
        self.not_begun.iter().map(|it| u64::from(it.count)).sum()
    }
}

impl Group {
    fn remedy(&self) -> &'static str {
        let kind = self.finding.cause.kind;
        match (self.population, kind) {
            (Population::Supplied, Kind::NotTaken) => {
                "If other workers keep running them, remove this history."
            }
            (Population::Supplied, _)
                if kind.severity() == Severity::Error && kind != Kind::Hangs =>
            {
                SUPPLIED_REMEDY
            }
            (Population::Failed, _)
                if kind.severity() == Severity::Error
                    && !matches!(kind, Kind::Hangs | Kind::NotTaken) =>
            {
                FAILED_REMEDY
            }
            _ => kind.remedy(),
        }
    }
}

impl Report {
    /// Returns the most serious result.
    pub fn conclusion(&self) -> Conclusion {
        match self.sections.keys().next() {
            Some(Severity::Error) => Conclusion::Errors,
            Some(Severity::Unchecked) => Conclusion::Incomplete,
            _ if self.checked + self.supplied + self.failed == 0 => Conclusion::NothingChecked,
            Some(Severity::Warning) => Conclusion::Warnings,
            Some(Severity::Note) | None => Conclusion::Passed,
        }
    }

    /// Returns the number of instances that would break.
    pub fn errors(&self) -> u64 {
        self.count(Severity::Error)
    }

    /// Returns the lines that say how much was checked.
    pub fn summary(&self) -> String {
        let mut text = String::new();
        if self.failed == 0 || self.checked > 0 {
            let open = counted(self.open(), "open instance");
            text += &format!("Checked {} of {open}.\n", grouped(self.checked));
        }
        if self.failed > 0 {
            let checked = grouped(self.failed - self.failed_unchecked);
            let failed = counted(self.all_failed(), "failed instance");
            text += &format!("Checked {checked} of {failed}.\n");
        }
        if self.supplied > 0 {
            let checked = grouped(self.supplied - self.supplied_unchecked);
            let supplied = counted(self.supplied, "completed instance");
            text += &format!("Checked {checked} of {supplied}.\n");
        }
        #[rustfmt::skip]
        let counts = [
            (self.omitted.not_begun(), "had no turn yet, and so no history to check"),
            (self.omitted.not_sampled, "fell outside the sample of oldest and random instances; use --all to check every instance"),
            (self.completed() - self.supplied, "that had completed helped to look for renamed events, exceptions and changed inputs"),
            (self.ended, "had ended, and got no check"),
        ];
        for (count, what) in counts.into_iter().filter(|(count, _)| *count > 0) {
            text += &format!("{} {what}.\n", counted(count, "instance"));
        }
        if !self.held_calls.is_empty() {
            let calls = Vec::from_iter(self.held_calls.iter().cloned()).join(", ");
            text += &format!(
                "These calls from the application got no response and had no effect: {calls}.\n"
            );
        }
        text
    }

    /// Returns the lines of the findings, the heaviest first. The first line of each has its severity as a label.
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = Vec::new();
        for (severity, section) in &self.sections {
            for group in section.groups.values() {
                let Finding { cause, details, .. } = &group.finding;
                lines.push((severity.label(), self.headline(group)));
                lines.extend(cause.difference.iter().map(|it| ("", it.sentences())));
                // The SDK's error only repeats the difference at length. The JSON report still has it.
                let details = details
                    .iter()
                    .filter(|it| cause.difference.is_none() || !it.is_non_determinism_error());
                lines.extend(self.texts(group, details).into_iter().map(|it| ("", it)));
                let (example, remedy) = (&group.examples[0], group.remedy());
                lines.push(("", format!("For example {example}. {remedy}")));
            }
            let listed: u64 = section.groups.values().map(|it| it.count).sum();
            if section.count > listed {
                let more = counted(section.count - listed, "more instance");
                lines.push((severity.label(), format!("{more}, for other causes")));
            }
        }
        lines
    }

    /// Returns the report for programs.
    pub fn json(&self, policy: Policy) -> Value {
        let groups = self.sections.values().flat_map(|it| it.groups.values());
        let findings = groups.map(|group| {
            let (mut json, kind) = (json!(group), group.finding.cause.kind);
            json["details"] = json!(self.texts(group, &group.finding.details));
            json["severity"] = json!(kind.severity());
            json["text"] = json!(self.headline(group));
            json["remedy"] = json!(group.remedy());
            json["completed"] = json!(matches!(
                group.population,
                Population::Supplied | Population::Sampled
            ));
            json["failed"] = json!(group.population == Population::Failed);
            json
        });
        json!({
            "verdict": self.verdict(policy),
            "open": self.open(),
            "checked": self.checked,
            "unchecked": self.count(Severity::Unchecked),
            "notBegun": self.omitted.not_begun(),
            "notSampled": self.omitted.not_sampled,
            "completed": self.completed(),
            "completedChecked": self.supplied - self.supplied_unchecked,
            "failed": self.all_failed(),
            "failedChecked": self.failed - self.failed_unchecked,
            "ended": self.ended,
            "errors": self.errors(),
            "warnings": self.count(Severity::Warning),
            "notes": self.count(Severity::Note),
            "changedInputs": self.changed_inputs,
            "blindSpots": self.blind_spots(),
            "heldCalls": self.held_calls,
            "items": Vec::from_iter(findings),
        })
    }

    /// Counts an open instance, which has at most one finding of each severity.
    pub(crate) fn add(&mut self, history: &History, findings: Vec<Finding>) {
        self.checked += u64::from(!is_unchecked(&findings));
        self.add_to(Population::Open, history, findings);
    }

    /// Counts a completed instance, which has at most one finding of each severity.
    pub(crate) fn add_completed(
        &mut self,
        history: &History,
        source: Source,
        findings: Vec<Finding>,
    ) {
        let population = match source {
            Source::TaskHub | Source::Failed => Population::Sampled,
            Source::Supplied => {
                self.supplied += 1;
                self.supplied_unchecked += u64::from(is_unchecked(&findings));
                Population::Supplied
            }
        };
        self.add_to(population, history, findings);
    }

    /// Counts a failed instance, which has at most one finding of each severity.
    pub(crate) fn add_failed(&mut self, history: &History, findings: Vec<Finding>) {
        self.failed += 1;
        self.failed_unchecked += u64::from(is_unchecked(&findings));
        self.add_to(Population::Failed, history, findings);
    }

    fn add_to(&mut self, population: Population, history: &History, findings: Vec<Finding>) {
        let orchestration = &history.orchestration;
        let totals = self.totals.entry(orchestration.clone()).or_default();
        match population {
            Population::Open => totals.open += 1,
            Population::Failed => totals.failed += 1,
            Population::Supplied | Population::Sampled => totals.completed += 1,
        }
        self.has_messages |= history.has_messages();
        for finding in findings {
            self.changed_inputs += u64::from(finding.cause.kind.is_changed_input());
            let orchestration = Some(orchestration.clone());
            self.group(orchestration, population, &history.instance, 1, finding);
        }
    }

    /// Counts the instances without a history, after all others.
    pub(crate) fn add_omitted(&mut self, omitted: Omitted) {
        for NotBegun {
            orchestration,
            count,
            example,
        } in &omitted.not_begun
        {
            if self.totals.entry(orchestration.clone()).or_default().open == 0 {
                self.group(
                    Some(orchestration.clone()),
                    Population::Open,
                    example,
                    u64::from(*count),
                    Finding::new(Kind::NotBegun),
                );
            }
        }
        self.omitted = omitted;
    }

    /// Removes the findings in sampled completed instances that only repeat what open ones have shown: all of them if the
    /// orchestration has errors, and changed inputs if open instances have some too.
    pub(crate) fn drop_explained_findings(&mut self) {
        let (mut broken, mut changed) = (BTreeSet::new(), BTreeSet::new());
        let keys = self.sections.values().flat_map(|it| it.groups.keys());
        for (orchestration, population, cause) in keys {
            if cause.kind.severity() == Severity::Error {
                broken.insert(orchestration.clone());
            } else if *population == Population::Open && cause.kind.is_changed_input() {
                changed.insert(orchestration.clone());
            }
        }
        for Section { count, groups } in self.sections.values_mut() {
            groups.retain(|(orchestration, population, cause), group| {
                let is_input = cause.kind.is_changed_input();
                let is_explained = *population == Population::Sampled
                    && (broken.contains(orchestration)
                        || is_input && changed.contains(orchestration));
                if is_explained {
                    *count -= group.count;
                    self.changed_inputs -= if is_input { group.count } else { 0 };
                }
                !is_explained
            });
        }
        self.sections.retain(|_, it| it.count > 0);
    }

    /// Returns the changed inputs that the report describes.
    pub(crate) fn changes(&mut self) -> Vec<&mut ChangedInput> {
        let sections = self.sections.values_mut();
        let groups = sections.flat_map(|it| it.groups.values_mut());
        let changes = groups.filter_map(|it| it.finding.changed_input.as_deref_mut());
        changes.collect()
    }

    pub(crate) fn add_unreadable(&mut self, origin: &str, reason: &str) {
        let detail = format!("{origin}: {}", excerpt::message(reason));
        self.group(
            None,
            Population::Open,
            origin,
            1,
            Finding::new(Kind::Unreadable).with([Detail::plain(detail)]),
        );
    }

    fn group(
        &mut self,
        orchestration: Option<Orchestration>,
        population: Population,
        example: &str,
        count: u64,
        finding: Finding,
    ) {
        let section = self
            .sections
            .entry(finding.cause.kind.severity())
            .or_default();
        section.count += count;
        let key = (orchestration.clone(), population, finding.cause.clone());
        if section.groups.len() >= GROUPS_MAX && !section.groups.contains_key(&key) {
            return;
        }
        let known = section.groups.get_mut(&key);
        let first = known.and_then(|it| it.finding.changed_input.as_mut());
        if let (Some(first), Some(other)) = (first, &finding.changed_input) {
            first.compare_with(other);
        }
        let group = section.groups.entry(key).or_insert(Group {
            orchestration,
            finding,
            population,
            count: 0,
            examples: Vec::new(),
        });
        group.count += count;
        if group.examples.len() < EXAMPLES_MAX {
            group.examples.push(example.to_owned());
        }
    }

    /// Returns the details that the report shows.
    fn texts<'a>(
        &self,
        group: &Group,
        details: impl IntoIterator<Item = &'a Detail>,
    ) -> Vec<String> {
        let texts = details
            .into_iter()
            .filter_map(|it| it.text(self.shows_data));
        let mut texts = Vec::from_iter(texts.map(str::to_owned));
        if !self.shows_data {
            // Two errors may differ only in their messages.
            texts.dedup();
            if let Some(changed) = &group.finding.changed_input {
                let fields = changed.without_data();
                texts.push(format!(
                    "{fields} (add {SHOW_DATA} to see all keys and the values)"
                ));
            }
        }
        texts
    }

    fn headline(&self, group: &Group) -> String {
        let cause = &group.finding.cause;
        let Some(orchestration) = &group.orchestration else {
            return format!("{} {}", counted(group.count, "export"), cause.predicate());
        };
        let totals = &self.totals[orchestration];
        let all = match cause.kind {
            _ if group.population == Population::Failed => {
                counted(totals.failed, "failed instance")
            }
            _ if group.population != Population::Open => {
                counted(totals.completed, "completed instance")
            }
            Kind::NotBegun => counted(group.count, "instance"),
            _ => counted(totals.open, "instance"),
        };
        let count = grouped(group.count);
        let predicate = cause.predicate();
        let is_future = cause.kind.severity() == Severity::Error || cause.kind == Kind::GoesOn;
        let condition = match group.population {
            Population::Supplied if is_future => " if still open",
            Population::Failed if is_future => " after a rewind",
            _ => "",
        };
        format!("{count} of {all} of {orchestration} {predicate}{condition}")
    }

    fn count(&self, severity: Severity) -> u64 {
        self.sections.get(&severity).map_or(0, |it| it.count)
    }

    fn open(&self) -> u64 {
        let not_sampled = self.omitted.not_sampled - self.failed_not_sampled();
        let omitted = self.omitted.not_begun().saturating_add(not_sampled);
        let unchecked =
            self.count(Severity::Unchecked) - self.supplied_unchecked - self.failed_unchecked;
        omitted.saturating_add(self.checked + unchecked)
    }

    fn all_failed(&self) -> u64 {
        self.failed.saturating_add(self.failed_not_sampled())
    }

    /// Returns the number of failed instances outside of the sample. A check selects either open or failed instances.
    fn failed_not_sampled(&self) -> u64 {
        match self.failed {
            0 => 0,
            _ => self.omitted.not_sampled,
        }
    }

    fn completed(&self) -> u64 {
        self.totals.values().map(|it| it.completed).sum()
    }
}

fn is_unchecked(findings: &[Finding]) -> bool {
    let mut severities = findings.iter().map(|it| it.cause.kind.severity());
    severities.any(|it| it == Severity::Unchecked)
}

/// Returns a number with commas between its thousands.
pub fn grouped(number: u64) -> String {
    match number {
        ..1_000 => number.to_string(),
        _ => format!("{},{:03}", grouped(number / 1_000), number % 1_000),
    }
}

fn counted(count: u64, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{} {noun}{ending}", grouped(count))
}
