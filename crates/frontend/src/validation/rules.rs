//! The rules: the condition, status and message of each rejection.
//!
//! The messages say what to do, because several SDKs show them to the caller unchanged. `{field}` stands for the
//! field's name in the contract, `{found}` for its value, `{max}` for the limit, and `{setting}` for the name of the
//! setting.

use longhaul_types::limits;
use tonic::Code::{
    self, AlreadyExists, FailedPrecondition, InvalidArgument, NotFound, PermissionDenied,
    ResourceExhausted, Unimplemented,
};

/// One reason to reject a call.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    /// The condition under which the rule is broken, for the documentation.
    pub(crate) when: &'static str,
    /// The gRPC status code.
    pub(crate) code: Code,
    /// The message for the caller.
    pub(crate) text: &'static str,
    /// The limit that `{max}` stands for.
    pub(crate) max: Max,
}

/// The limit of a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Max {
    /// The rule has no limit.
    Nothing,
    /// A fixed limit.
    Fixed(usize),
    /// A limit that the operator can change. This is the setting's name.
    Setting(&'static str),
}

impl Max {
    /// Returns the name of the setting; empty if there is none.
    pub(crate) fn setting(self) -> &'static str {
        match self {
            Self::Setting(name) => name,
            Self::Nothing | Self::Fixed(_) => "",
        }
    }
}

#[cfg(test)]
impl Rule {
    /// Returns the condition, including the limit.
    pub(crate) fn condition(&self) -> String {
        self.when.replace("{max}", &self.max.to_string())
    }
}

#[cfg(test)]
impl std::fmt::Display for Max {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Nothing => Ok(()),
            Self::Fixed(max) => write!(f, "{max}"),
            Self::Setting(name) => write!(f, "`{name}`"),
        }
    }
}

/// Maximum size of a text that is not a name, in bytes: the id of a request or execution, or a prefix of an id. This is
/// our choice. Clients send much shorter texts, and a text of this size does no harm.
pub(crate) const TEXT_BYTES_MAX: usize = 1024;

/// Maximum size of an encoded trace context, in bytes. Source: W3C asks to keep 512 characters of state; our choice is
/// far above.
pub(crate) const TRACE_BYTES_MAX: usize = 8 << 10;

/// Maximum number of names, and of versions, in one category of a worker's filters.
pub(crate) const FILTERS_MAX: usize = 10_000;

/// Maximum number of task hub names in a query.
pub(crate) const HUB_NAMES_MAX: usize = 1_000;

const fn rule(code: Code, when: &'static str, text: &'static str) -> Rule {
    Rule {
        when,
        code,
        text,
        max: Max::Nothing,
    }
}

const fn limit(max: Max, when: &'static str, text: &'static str) -> Rule {
    Rule {
        when,
        code: InvalidArgument,
        text,
        max,
    }
}

// === The message as a whole. The transport writes the texts. ===

pub(crate) static MESSAGE_SIZE: Rule = Rule {
    when: "larger than {max}, before or after decompression",
    code: ResourceExhausted,
    text: "",
    max: Max::Setting("limits.message"),
};
pub(crate) static MESSAGE_UNDECODABLE: Rule = rule(
    InvalidArgument,
    "missing, truncated, or not a valid message for this call, for example because a text is not UTF-8",
    "",
);
pub(crate) static MESSAGE_COMPRESSED: Rule =
    rule(Unimplemented, "compressed with anything but gzip", "");

// === The task hub ===

pub(crate) static HUB_EMPTY: Rule = rule(
    InvalidArgument,
    "empty",
    "the taskhub header is empty; leave it out or name a task hub, which comes from TaskHub in the connection string",
);
pub(crate) static HUB_LENGTH: Rule = limit(
    Max::Fixed(limits::HUB_NAME_CHARS_MAX),
    "longer than {max} characters",
    "a task hub name has at most {max} characters, this one has {found}; correct the taskhub header, which comes from \
     TaskHub in the connection string",
);
pub(crate) static HUB_CHARACTER: Rule = rule(
    InvalidArgument,
    "contains characters that are not allowed in a task hub name",
    "a task hub name has only letters, digits, '-', '_' and '.', not {found}; correct the taskhub header, which comes \
     from TaskHub in the connection string",
);
pub(crate) static HUB_UNREADABLE: Rule = rule(
    InvalidArgument,
    "not ASCII",
    "the taskhub header is not ASCII text; a task hub name has only letters, digits, '-', '_' and '.'",
);
pub(crate) static HUB_SEVERAL: Rule = rule(
    InvalidArgument,
    "sent more than once, with different names",
    "the call names several task hubs; send the taskhub header once",
);
/// Source: the text of Azure's service begins like this, and the .NET worker looks for it.
pub(crate) static HUB_UNKNOWN: Rule = rule(
    NotFound,
    "no such task hub",
    "Task hub not found: {found}. Name an existing one in the client's connection string (TaskHub=...), or create it: \
     list it in the server's hubs.create (--hub {found}, or DTS_TASK_HUB_NAMES), have hubs made on first use \
     (hubs.dynamic, as in `longhaul dev`), or call CreateTaskHub where hubs.manage_over_rpc allows it",
);
pub(crate) static HUB_CHANGES: Rule =
    rule(PermissionDenied, "the server does not allow it", "{found}");
pub(crate) static HUB_COUNT: Rule = rule(
    ResourceExhausted,
    "the maximum number of task hubs is reached",
    "{found}; delete one that is not needed",
);

// === Ids ===

pub(crate) static ID_LENGTH: Rule = limit(
    Max::Fixed(limits::INSTANCE_ID_CHARS_MAX),
    "longer than {max} characters",
    "the length of an instance id is at most {max} characters, this one has {found}; set {field} to a shorter one",
);
pub(crate) static ID_CONTROL: Rule = rule(
    InvalidArgument,
    "has control characters",
    "an instance id cannot have control characters; set {field} to one without them",
);
pub(crate) static ID_RESERVED: Rule = rule(
    InvalidArgument,
    "begins with `@`",
    "ids beginning with '@' are reserved for entities: {found}; set {field} to the id of an orchestration",
);
pub(crate) static ID_NOT_ENTITY: Rule = rule(
    InvalidArgument,
    "not of the form `@name@key`",
    "the id of an entity is '@name@key', this one is {found}; set {field} to an id of this form",
);

// === Values ===

pub(crate) static REQUIRED: Rule = rule(
    InvalidArgument,
    "absent or empty",
    "{field} is required and must not be empty",
);
pub(crate) static TEXT_LENGTH: Rule = limit(
    Max::Fixed(TEXT_BYTES_MAX),
    "longer than {max} bytes",
    "{field} has {found} bytes, but at most {max} are allowed; use a shorter one",
);
pub(crate) static NAME_LENGTH: Rule = limit(
    Max::Setting("limits.name"),
    "a name longer than {max}",
    "{field} has {found} bytes, but a name has at most {max}; use a shorter one, or raise {setting}",
);
pub(crate) static VERSION_LENGTH: Rule = limit(
    Max::Setting("limits.version"),
    "a version longer than {max}",
    "{field} has {found} bytes, but a version has at most {max}; use a shorter one, or raise {setting}",
);
pub(crate) static PAYLOAD_SIZE: Rule = limit(
    Max::Setting("limits.payload"),
    "larger than {max}",
    "{field} has {found} bytes, but at most {max} are allowed; keep large data elsewhere and pass a reference to it, or \
     raise {setting}, or the task hub's own limit with `longhaul hub set`",
);
pub(crate) static TAG_COUNT: Rule = limit(
    Max::Setting("limits.tags"),
    "more than {max} entries",
    "{field} has at least {found} entries, but at most {max} are allowed; use fewer, or raise {setting}",
);
pub(crate) static TAG_KEY: Rule = limit(
    Max::Setting("limits.tag_key"),
    "a key longer than {max}",
    "{field} has a key of {found} bytes, but at most {max} are allowed; use a shorter one, or raise {setting}",
);
pub(crate) static TAG_VALUE: Rule = limit(
    Max::Setting("limits.tag_value"),
    "a value longer than {max}",
    "{field} has a value of {found} bytes, but at most {max} are allowed; use a shorter one, or raise {setting}",
);
pub(crate) static TAGS_SIZE: Rule = limit(
    Max::Setting("limits.tags_bytes"),
    "larger than {max} in total",
    "{field} has {found} bytes in all, but at most {max} are allowed; use shorter ones, or raise {setting}",
);
pub(crate) static TRACE_SIZE: Rule = limit(
    Max::Fixed(TRACE_BYTES_MAX),
    "larger than {max} bytes",
    "{field} has {found} bytes, but at most {max} are allowed; shorten its traceState",
);
pub(crate) static TIMESTAMP: Rule = rule(
    InvalidArgument,
    "outside the years 1 to 9999, or with nanos outside 0 to 999999999",
    "{field} is not a valid timestamp; it must be in the years 1 to 9999, with nanos from 0 to 999999999",
);
pub(crate) static DURATION: Rule = rule(
    InvalidArgument,
    "negative, or not a valid duration",
    "{field} is not a valid duration; it must be zero or more, at most 10000 years, with nanos from 0 to 999999999",
);
pub(crate) static STATUS: Rule = rule(
    InvalidArgument,
    "not a valid status value",
    "{field} holds {found}, which is not an orchestration status",
);
pub(crate) static NEGATIVE_LIMIT: Rule = rule(
    InvalidArgument,
    "negative",
    "{field} is {found}; use 0 for the server's default or a positive number",
);
pub(crate) static FILTER_COUNT: Rule = limit(
    Max::Fixed(FILTERS_MAX),
    "more than {max} entries",
    "{field} has at least {found} entries, but at most {max} are allowed; leave workItemFilters out to take everything",
);
pub(crate) static HUB_NAME_COUNT: Rule = limit(
    Max::Fixed(HUB_NAMES_MAX),
    "more than {max} entries",
    "{field} has at least {found} entries, but at most {max} are allowed; a query only covers the task hub of its call",
);
pub(crate) static BATCH_COUNT: Rule = limit(
    Max::Fixed(limits::INSTANCE_BATCH_MAX),
    "more than {max} entries",
    "{field} has at least {found} entries, but at most {max} are allowed; split the batch",
);
pub(crate) static PAGE_TOKEN: Rule = rule(
    InvalidArgument,
    "not a token that the same query returned in the same task hub",
    "{field} is not a token of this query: pass it on exactly as it was returned, with the same filters, or leave it out \
     to begin again",
);

// === Instances ===

pub(crate) static NO_INSTANCE: Rule = rule(
    NotFound,
    "no such instance",
    "no orchestration instance with the id '{found}' exists in this task hub",
);
pub(crate) static NO_EXECUTION: Rule = rule(
    NotFound,
    "not the current execution",
    "execution {found} is not the instance's current one: leave {field} out to read the history that is kept",
);
pub(crate) static ID_TAKEN: Rule = rule(
    AlreadyExists,
    "already in use, and the reuse policy does not allow replacement",
    "an orchestration instance already exists with the id {found}: choose another id, wait until it has ended, or \
     allow its replacement with a reuse policy",
);
/// Source: the text of Azure's service, which SDK suites compare.
pub(crate) static REUSE_CONTRADICTORY: Rule = rule(
    InvalidArgument,
    "would replace a live instance, but leaves TERMINATED out",
    "Invalid reusable statuses: cannot exclude 'Terminated' while also allowing reuse of running instances",
);
pub(crate) static NOT_ENDED: Rule = rule(
    FailedPrecondition,
    "not ended, and the restart would keep the id",
    "the orchestration instance is {found}, so it cannot be restarted under its id: wait until it has ended, or ask \
     for a new id",
);
/// Source: an SDK suite looks for "not allow", "precondition" or "running".
pub(crate) static NOT_FAILED: Rule = rule(
    FailedPrecondition,
    "not failed",
    "rewinding is not allowed while the orchestration instance is {found}: only a failed one can be rewound",
);
pub(crate) static FINISHED: Rule = rule(
    FailedPrecondition,
    "completed or terminated",
    "the event was not raised, because the orchestration instance is {found}: start a new instance, or reopen this one first",
);
pub(crate) static LIVE: Rule = rule(
    FailedPrecondition,
    "not ended, and `isOrchestration` is set",
    "the orchestration instance '{found}' has not ended, so it cannot be purged: terminate it first, or wait",
);

/// The call has no effect. SDKs do not repeat a call with this status by themselves.
pub(crate) static PENDING_COUNT: Rule = Rule {
    when: "the instance already has {max} pending events or operations",
    code: ResourceExhausted,
    text: "nothing was changed: {found} events or operations are already pending for this instance, and at most {max} \
           are allowed; send more when workers have caught up, or raise {setting}",
    max: Max::Setting("limits.pending_events"),
};

/// The call has no effect. A repetition may succeed, but the status leaves the decision to the caller, who knows
/// whether it is worth waiting.
pub(crate) static MEMORY_FULL: Rule = Rule {
    when: "larger than 4 KiB, and the messages of its task hub have used up their share of {max}",
    code: ResourceExhausted,
    text: "nothing was changed: the messages that this server is processing for task hub '{found}' use up the hub's \
           share of the memory, {max} bytes; send fewer at a time, or raise {setting}",
    max: Max::Setting("memory.messages"),
};

// === Completions of work items ===

pub(crate) static ACTION_COUNT: Rule = limit(
    Max::Setting("limits.actions"),
    "more than {max}",
    "{field} has at least {found} entries, but at most {max} are allowed in one answer; do less at once, or raise {setting}",
);

pub(crate) static ACTION_UNKNOWN: Rule = rule(
    InvalidArgument,
    "an unknown type",
    "action {found} has no type that this server knows; update the server or use an older SDK",
);
pub(crate) static MESSAGE_UNKNOWN: Rule = rule(
    InvalidArgument,
    "an unknown type",
    "{field} has no type that this server knows; update the server or use an older SDK",
);
pub(crate) static EVENT_KIND: Rule = rule(
    InvalidArgument,
    "an event type that is not allowed here",
    "{field} has an event of the wrong type: {found}",
);
pub(crate) static EVENT_UNDECODABLE: Rule = rule(
    InvalidArgument,
    "not an encoded HistoryEvent",
    "{field} has an event that cannot be decoded: {found}",
);
pub(crate) static CLASSIC_MESSAGE: Rule = rule(
    InvalidArgument,
    "an external event for an entity that is not a Durable Task Framework entity message",
    "{field} is not a message that an entity understands: {found}",
);
pub(crate) static NO_WORK_ITEM: Rule = rule(
    NotFound,
    "unknown, or already completed",
    "Work item {found} not found: it was answered before, or has been handed out again since",
);
pub(crate) static NOT_COMPLETABLE: Rule = rule(
    InvalidArgument,
    "a result that does not match the work item",
    "the work item cannot be completed like this: {found}",
);
pub(crate) static RESULT_UNKNOWN: Rule = rule(
    InvalidArgument,
    "neither a success nor a failure",
    "{field} says neither that the operation succeeded nor that it failed; use a newer SDK",
);
pub(crate) static ACTION_UNAVAILABLE: Rule = rule(
    InvalidArgument,
    "not supported by this server version",
    "{field} is not available in this version of the server",
);
pub(crate) static EVENT_TO_ENTITY: Rule = rule(
    InvalidArgument,
    "the id of an entity",
    "the entity {found} cannot be sent events; signal or call it",
);
pub(crate) static NO_FIRE_AT: Rule = rule(InvalidArgument, "absent", "a timer has no fireAt");
pub(crate) static NO_END: Rule = rule(
    InvalidArgument,
    "neither a terminal status nor CONTINUED_AS_NEW",
    "an orchestration cannot complete with the status {found}",
);
pub(crate) static NEGATIVE_EVENTS: Rule = rule(
    InvalidArgument,
    "negative",
    "{field} is {found}, but must not be negative",
);
