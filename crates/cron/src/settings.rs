//! The settings of a schedule, and their validation.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Expression, Second};

/// A run always starts slightly late, and a failover takes several seconds. A shorter window would drop such runs.
const CATCH_UP_SECONDS_MIN: u32 = 10;

/// Maximum size of the input and the tags together. Each run rewrites them with the schedule.
const CONTENT_BYTES_MAX: usize = 64 << 10;

/// The settings of a schedule. The field names are part of the data format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Settings {
    /// The cron expression.
    pub cron: String,
    /// IANA name of the expression's time zone.
    pub time_zone: String,
    /// Name of the orchestration to start.
    pub orchestration: String,
    /// Input of each run.
    pub input: Option<String>,
    /// Version of the orchestration.
    pub version: Option<String>,
    /// Tags of each run.
    pub tags: BTreeMap<String, String>,
    /// No run is due before this time.
    pub start_at: Option<Second>,
    /// No run is due after this time.
    pub end_at: Option<Second>,
    /// Whether a run starts while an earlier one is in progress.
    pub overlap: Overlap,
    /// How late a run may start, after an outage or after it has been queued.
    pub catch_up_seconds: u32,
}

/// The policy for a run that is due while an earlier one is in progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Overlap {
    /// The run does not start, and the schedule records that. The HTTP API of release 0.5 named no policy when it meant this one.
    #[default]
    Skip,
    /// The run starts.
    Allow,
    /// The run starts once the earlier ones have ended. Needs [`longhaul_types::Feature::ScheduleQueues`].
    Queue,
}

/// New values for some [`Settings`]. An empty input or version removes that setting, and `tags` replaces all tags.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[expect(missing_docs, reason = "the fields are those of `Settings`")]
pub struct Changes {
    pub cron: Option<String>,
    pub time_zone: Option<String>,
    pub orchestration: Option<String>,
    pub input: Option<String>,
    pub version: Option<String>,
    pub tags: Option<BTreeMap<String, String>>,
    pub start_at: Option<Second>,
    pub end_at: Option<Second>,
    pub overlap: Option<Overlap>,
    pub catch_up_seconds: Option<u32>,
    /// Removes the start, unless a new one is given.
    pub clear_start: bool,
    /// Removes the end, unless a new one is given.
    pub clear_end: bool,
}

/// The reason why settings are rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}; {hint}")]
pub struct Invalid {
    /// Name of the setting in the HTTP API.
    pub field: &'static str,
    /// The problem.
    pub message: String,
    /// How to fix it.
    pub hint: &'static str,
}

impl Invalid {
    pub(crate) fn new(field: &'static str, message: impl Into<String>, hint: &'static str) -> Self {
        Self {
            field,
            message: message.into(),
            hint,
        }
    }
}

impl Default for Settings {
    /// Returns the defaults. They are invalid until they have an expression and an orchestration.
    fn default() -> Self {
        Self {
            cron: String::new(),
            time_zone: "UTC".to_owned(),
            orchestration: String::new(),
            input: None,
            version: None,
            tags: BTreeMap::new(),
            start_at: None,
            end_at: None,
            overlap: Overlap::default(),
            catch_up_seconds: 24 * 3_600,
        }
    }
}

impl Settings {
    /// Returns these settings with the changes applied.
    #[must_use]
    pub fn with(self, changes: Changes) -> Self {
        let unless_empty = |text: Option<String>| text.filter(|it| !it.is_empty());
        Self {
            cron: changes.cron.unwrap_or(self.cron),
            time_zone: changes.time_zone.unwrap_or(self.time_zone),
            orchestration: changes.orchestration.unwrap_or(self.orchestration),
            input: unless_empty(changes.input.or(self.input)),
            version: unless_empty(changes.version.or(self.version)),
            tags: changes.tags.unwrap_or(self.tags),
            start_at: changes
                .start_at
                .or(self.start_at.filter(|_| !changes.clear_start)),
            end_at: changes
                .end_at
                .or(self.end_at.filter(|_| !changes.clear_end)),
            overlap: changes.overlap.unwrap_or(self.overlap),
            catch_up_seconds: changes.catch_up_seconds.unwrap_or(self.catch_up_seconds),
        }
    }

    /// Parses the expression.
    ///
    /// # Errors
    /// [`Invalid`] if the expression or the time zone is.
    pub fn expression(&self) -> Result<Expression, Invalid> {
        Expression::parse(&self.cron, &self.time_zone)
    }

    /// Returns the due times after `time` that are between the start and the end, earliest first.
    pub fn due_after<'a>(
        &self,
        expression: &'a Expression,
        time: Second,
    ) -> impl Iterator<Item = Second> + use<'a> {
        let end = self.end_at;
        let times = expression.after(self.not_before_start(time));
        times.take_while(move |it| end.is_none_or(|end| *it <= end))
    }

    /// Returns the due times after `time` and up to `now` that are between the start and the end, latest first.
    pub(crate) fn due_between<'a>(
        &self,
        expression: &'a Expression,
        time: Second,
        now: Second,
    ) -> impl Iterator<Item = Second> + use<'a> {
        let time = self.not_before_start(time);
        let times = expression.until(self.end_at.map_or(now, |end| end.min(now)));
        times.take_while(move |it| *it > time)
    }

    /// Returns the size of the input and the tags.
    pub(crate) fn content_bytes(&self) -> usize {
        let tags = self.tags.iter().map(|(key, value)| key.len() + value.len());
        self.input.as_ref().map_or(0, String::len) + tags.sum::<usize>()
    }

    fn not_before_start(&self, time: Second) -> Second {
        self.start_at.map_or(time, |start| time.max(start.plus(-1)))
    }

    /// Checks that the settings are valid and that a run will be due after `now`.
    ///
    /// # Errors
    /// [`Invalid`] names the first setting that is wrong.
    pub fn validate(&self, now: Second) -> Result<Expression, Invalid> {
        let expression = self.expression()?;
        if self.orchestration.is_empty() {
            let hint = "name the orchestration to start";
            return Err(Invalid::new(
                "orchestration",
                "the orchestration is missing",
                hint,
            ));
        }
        if self.catch_up_seconds < CATCH_UP_SECONDS_MIN {
            return Err(Invalid::new(
                "catchUpSeconds",
                format!("the catch-up window is shorter than {CATCH_UP_SECONDS_MIN} seconds"),
                "choose a longer one, because a run can start a few seconds late even without an outage",
            ));
        }
        let bytes = self.content_bytes();
        if bytes > CONTENT_BYTES_MAX {
            return Err(Invalid::new(
                "inputText",
                format!(
                    "the input and the tags have {bytes} bytes, and the limit is {CONTENT_BYTES_MAX}"
                ),
                "store the data elsewhere, and pass its location",
            ));
        }
        if self.due_after(&expression, now).next().is_none() {
            return Err(self.why_never_due(&expression, now));
        }
        Ok(expression)
    }

    fn why_never_due(&self, expression: &Expression, now: Second) -> Invalid {
        if let Some(first) = expression.after(self.not_before_start(now)).next() {
            let first = expression.local(first);
            let message = format!("the schedule would end before its next run at {first}");
            return Invalid::new("endAt", message, "choose a later end");
        }
        if self.start_at.is_some() && expression.after(now).next().is_some() {
            let message = "the start is too far in the future";
            return Invalid::new("startAt", message, "choose an earlier start");
        }
        Invalid::new(
            "cron",
            format!("the cron expression {:?} matches no future date", self.cron),
            "check that the day exists in the month; L stands for the last day of any month",
        )
    }
}
