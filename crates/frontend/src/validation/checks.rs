//! Checks for the validators. Each check applies rules of the row on which it is called.

use bytes::Bytes;
use longhaul_engine::instance::Tags;
use longhaul_engine::query::{Span, StatusSet};
use longhaul_engine::{InstanceKey, Status};
use longhaul_proto::sidecar::OrchestrationStatus;
use longhaul_types::excerpt::quoted;
use longhaul_types::{HubId, HubName, InstanceId, InvalidHubName, InvalidInstanceId, Timestamp};
use prost::Message;
use std::time::Duration;

use super::rules::*;
use super::{Row, RuleViolation};
use crate::limits::Limits;

/// Range of the seconds in a protobuf timestamp: years 1 to 9999.
const TIMESTAMP_SECONDS: std::ops::RangeInclusive<i64> = -62_135_596_800..=253_402_300_799;

/// Maximum seconds in a protobuf duration: about 10,000 years.
const DURATION_SECONDS_MAX: u64 = 315_576_000_000;

const NANOS_PER_SECOND: u32 = 1_000_000_000;

// === Task hubs and ids ===

impl Row {
    pub(crate) fn hub_name(&'static self, name: &str) -> Result<HubName, RuleViolation> {
        HubName::parse(name).map_err(|invalid| match invalid {
            InvalidHubName::Empty => self.reject(&HUB_EMPTY, ""),
            InvalidHubName::TooLong(chars) => self.reject(&HUB_LENGTH, chars),
            InvalidHubName::Character(bad) => self.reject(&HUB_CHARACTER, format_args!("{bad:?}")),
        })
    }

    /// Returns the key of an orchestration.
    pub(crate) fn orchestration(
        &'static self,
        hub: HubId,
        id: &str,
    ) -> Result<InstanceKey, RuleViolation> {
        self.key(hub, InstanceId::parse(id))
    }

    /// Returns the key of an orchestration or an entity, for calls that accept both.
    pub(crate) fn instance(
        &'static self,
        hub: HubId,
        id: &str,
    ) -> Result<InstanceKey, RuleViolation> {
        self.key(hub, InstanceId::parse_any(id))
    }

    /// Returns the key of an entity.
    pub(crate) fn entity(
        &'static self,
        hub: HubId,
        id: &str,
    ) -> Result<InstanceKey, RuleViolation> {
        if id.is_empty() {
            return Err(self.reject(&REQUIRED, ""));
        }
        self.key(hub, InstanceId::parse_entity(id))
    }

    fn key(
        &'static self,
        hub: HubId,
        parsed: Result<InstanceId, InvalidInstanceId>,
    ) -> Result<InstanceKey, RuleViolation> {
        match parsed {
            Ok(id) => Ok(InstanceKey::new(hub, id)),
            Err(InvalidInstanceId::Empty) => Err(self.reject(&REQUIRED, "")),
            Err(InvalidInstanceId::TooLong(chars)) => Err(self.reject(&ID_LENGTH, chars)),
            Err(InvalidInstanceId::ControlCharacter) => Err(self.reject(&ID_CONTROL, "")),
            Err(InvalidInstanceId::ReservedForEntities(id)) => {
                Err(self.reject(&ID_RESERVED, quoted(&id)))
            }
            Err(InvalidInstanceId::NotAnEntity(id)) => {
                Err(self.reject(&ID_NOT_ENTITY, quoted(&id)))
            }
        }
    }
}

// === Texts and opaque parts ===

impl Row {
    /// Checks that a text is not empty. Its length has no limit here.
    pub(crate) fn required(&'static self, text: &str) -> Result<(), RuleViolation> {
        if text.is_empty() {
            return Err(self.reject(&REQUIRED, ""));
        }
        Ok(())
    }

    /// Returns a part that is required.
    pub(crate) fn present<T>(&'static self, part: Option<T>) -> Result<T, RuleViolation> {
        part.ok_or_else(|| self.reject(&REQUIRED, ""))
    }

    /// Checks a name that is required.
    pub(crate) fn name(
        &'static self,
        text: String,
        limits: &Limits,
    ) -> Result<String, RuleViolation> {
        self.required(&text)?;
        self.name_if_any(text, limits)
    }

    /// Checks a name that may be empty.
    pub(crate) fn name_if_any(
        &'static self,
        text: String,
        limits: &Limits,
    ) -> Result<String, RuleViolation> {
        self.at_most(&NAME_LENGTH, text.len(), limits.name_bytes)?;
        Ok(text)
    }

    /// Checks a version.
    pub(crate) fn version(
        &'static self,
        text: Option<String>,
        limits: &Limits,
    ) -> Result<Option<String>, RuleViolation> {
        let bytes = text.as_ref().map_or(0, String::len);
        self.at_most(&VERSION_LENGTH, bytes, limits.version_bytes)?;
        Ok(text)
    }

    /// Checks the length of a text that is not a name, such as an id or a prefix.
    pub(crate) fn short(&'static self, text: &str) -> Result<(), RuleViolation> {
        self.count(&TEXT_LENGTH, text.len())
    }

    /// Checks the size of a payload, and returns it without copying.
    pub(crate) fn payload(
        &'static self,
        text: Option<String>,
        limits: &Limits,
    ) -> Result<Option<Bytes>, RuleViolation> {
        self.fits(text.as_deref(), limits)?;
        Ok(text.map(Bytes::from))
    }

    /// Checks the size of a payload.
    pub(crate) fn fits(
        &'static self,
        text: Option<&str>,
        limits: &Limits,
    ) -> Result<(), RuleViolation> {
        let bytes = text.map_or(0, str::len);
        self.at_most(&PAYLOAD_SIZE, bytes, limits.payload_bytes)
    }

    pub(crate) fn tags(&'static self, tags: Tags, limits: &Limits) -> Result<Tags, RuleViolation> {
        self.at_most(&TAG_COUNT, tags.len(), limits.tags)?;
        let mut bytes = 0;
        for (key, value) in &tags {
            self.at_most(&TAG_KEY, key.len(), limits.tag_key_bytes)?;
            self.at_most(&TAG_VALUE, value.len(), limits.tag_value_bytes)?;
            bytes += key.len() + value.len();
        }
        self.at_most(&TAGS_SIZE, bytes, limits.tags_bytes)?;
        Ok(tags)
    }

    /// Checks the number of actions in a completion, over all of its parts.
    pub(crate) fn actions(
        &'static self,
        count: usize,
        limits: &Limits,
    ) -> Result<(), RuleViolation> {
        self.at_most(&ACTION_COUNT, count, limits.actions)
    }

    /// Returns the rejection for an instance with too many pending events or operations. The partition has counted them.
    pub(crate) fn full(&'static self, pending: usize, max: usize) -> RuleViolation {
        self.reject_above(&PENDING_COUNT, pending, max)
    }

    /// Returns the rejection for a task hub whose messages use up its share of the memory.
    pub(crate) fn crowded(&'static self, hub: &str, bytes_max: u64) -> RuleViolation {
        let max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        self.reject_above(&MEMORY_FULL, hub, max)
    }

    /// Checks a limit that the operator can set.
    fn at_most(
        &'static self,
        rule: &'static Rule,
        found: usize,
        max: usize,
    ) -> Result<(), RuleViolation> {
        if found > max {
            return Err(self.reject_above(rule, found, max));
        }
        Ok(())
    }

    /// Encodes a trace context and checks its size. Its content is not checked, because only tracing systems use it.
    pub(crate) fn trace(
        &'static self,
        context: Option<impl Message>,
    ) -> Result<Option<Bytes>, RuleViolation> {
        let encoded = context.map(|context| Bytes::from(context.encode_to_vec()));
        match &encoded {
            Some(bytes) if bytes.len() > TRACE_BYTES_MAX => {
                Err(self.reject(&TRACE_SIZE, bytes.len()))
            }
            Some(_) | None => Ok(encoded),
        }
    }
}

// === Times ===

impl Row {
    pub(crate) fn timestamp(
        &'static self,
        at: prost_types::Timestamp,
    ) -> Result<Timestamp, RuleViolation> {
        match u32::try_from(at.nanos) {
            Ok(nanos) if nanos < NANOS_PER_SECOND && TIMESTAMP_SECONDS.contains(&at.seconds) => {
                Ok(Timestamp {
                    seconds: at.seconds,
                    nanos,
                })
            }
            _ => Err(self.reject(&TIMESTAMP, "")),
        }
    }

    pub(crate) fn timestamp_if_any(
        &'static self,
        at: Option<prost_types::Timestamp>,
    ) -> Result<Option<Timestamp>, RuleViolation> {
        at.map(|at| self.timestamp(at)).transpose()
    }

    /// Returns the time span from the value of this field to that of the field `end`. It is empty if the end is not
    /// after the beginning.
    pub(crate) fn span(
        &'static self,
        from: Option<prost_types::Timestamp>,
        end: &'static Row,
        to: Option<prost_types::Timestamp>,
    ) -> Result<Span, RuleViolation> {
        let (from, to) = (self.timestamp_if_any(from)?, end.timestamp_if_any(to)?);
        let from = match to {
            Some(to) => from.map(|from| from.min(to)),
            None => from,
        };
        Ok(Span { from, to })
    }

    pub(crate) fn duration(
        &'static self,
        duration: prost_types::Duration,
    ) -> Result<Duration, RuleViolation> {
        match (
            u64::try_from(duration.seconds),
            u32::try_from(duration.nanos),
        ) {
            (Ok(seconds), Ok(nanos))
                if seconds <= DURATION_SECONDS_MAX && nanos < NANOS_PER_SECOND =>
            {
                Ok(Duration::new(seconds, nanos))
            }
            _ => Err(self.reject(&DURATION, "")),
        }
    }
}

// === Numbers and lists ===

impl Row {
    /// Returns the instance status with this number; `None` for CONTINUED_AS_NEW, which is valid, but which no instance
    /// ever has.
    pub(crate) fn status(&'static self, number: i32) -> Result<Option<Status>, RuleViolation> {
        match Status::from_wire(number) {
            None if number == OrchestrationStatus::ContinuedAsNew as i32 => Ok(None),
            None => Err(self.reject(&STATUS, number)),
            status => Ok(status),
        }
    }

    /// Returns the statuses of a filter; all statuses if it names none.
    pub(crate) fn statuses(&'static self, numbers: &[i32]) -> Result<StatusSet, RuleViolation> {
        if numbers.is_empty() {
            return Ok(StatusSet::ALL);
        }
        numbers
            .iter()
            .try_fold(StatusSet::NONE, |statuses, number| {
                let status = self.status(*number)?;
                Ok(status.map_or(statuses, |status| statuses.with(status)))
            })
    }

    pub(crate) fn count(
        &'static self,
        rule: &'static Rule,
        count: usize,
    ) -> Result<(), RuleViolation> {
        match rule.max {
            Max::Fixed(max) if count > max => Err(self.reject(rule, count)),
            Max::Fixed(_) | Max::Setting(_) | Max::Nothing => Ok(()),
        }
    }

    /// Returns `default` for 0, and otherwise the requested limit, but at most `max`.
    pub(crate) fn limit(
        &'static self,
        value: i32,
        default: u32,
        max: u32,
    ) -> Result<u32, RuleViolation> {
        match u32::try_from(value) {
            Ok(0) => Ok(default),
            Ok(limit) => Ok(limit.min(max)),
            Err(_) => Err(self.reject(&NEGATIVE_LIMIT, value)),
        }
    }
}
