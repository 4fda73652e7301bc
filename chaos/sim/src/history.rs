//! Reads history events from the generated types of the public contract, as a worker does. The engine, which encodes
//! them by hand, has no part in it.

use bytes::Bytes;
use longhaul_proto::sidecar::{HistoryEvent, history_event::EventType};
use longhaul_types::Timestamp;
use prost::Message;

/// One event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The action's id, or -1 if the event is not an action.
    pub id: i32,
    /// Its timestamp.
    pub at: Timestamp,
    /// Its content.
    pub what: What,
    /// The encoded event.
    pub raw: Bytes,
}

/// Content of an event, as far as the simulation uses it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// A turn began.
    TurnStarted,
    /// The execution began.
    Started {
        /// The orchestration.
        name: String,
        /// Its input.
        input: String,
        /// Its instance id.
        instance: String,
    },
    /// The execution ended.
    Ended {
        /// The status, as on the wire.
        status: i32,
        /// The output.
        output: String,
    },
    /// A termination was requested.
    Terminated {
        /// The requested output.
        output: String,
    },
    /// Suspended.
    Suspended,
    /// Resumed.
    Resumed,
    /// An activity was scheduled.
    TaskScheduled {
        /// Its input.
        input: String,
    },
    /// An activity ended.
    TaskEnded {
        /// Id of the activity.
        task: i32,
        /// The result; `None` if it failed.
        result: Option<String>,
    },
    /// A child was started.
    ChildCreated {
        /// Its id.
        instance: String,
    },
    /// A child ended.
    ChildEnded {
        /// Id of the child's action.
        task: i32,
        /// The result; `None` if it failed.
        result: Option<String>,
    },
    /// A timer was created.
    TimerCreated {
        /// When it is due.
        fire_at: Timestamp,
    },
    /// A timer fired.
    TimerFired {
        /// Id of the timer.
        timer: i32,
        /// When it was due.
        fire_at: Timestamp,
    },
    /// An event was sent to another instance.
    EventSent {
        /// The target instance.
        target: String,
        /// The event.
        payload: String,
    },
    /// An event arrived.
    EventRaised {
        /// The event.
        payload: String,
    },
    /// An operation on an entity was requested. In a batch: an operation to be run.
    Operation(Operation),
    /// An operation has completed or failed.
    OperationEnded {
        /// Id of the request.
        request: String,
        /// The result; `None` if it failed.
        result: Option<String>,
    },
    /// Locks on entities were requested.
    LockRequested {
        /// Id of the critical section.
        section: String,
    },
    /// All entities of a critical section are locked.
    LockGranted {
        /// Id of the critical section.
        section: String,
    },
    /// An entity was unlocked.
    UnlockSent {
        /// The entity.
        target: String,
    },
    /// A failed execution was rewound.
    Rewound,
    /// An event that the simulation never causes.
    Unexpected,
}

/// An operation of an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// Id of the request.
    pub request: String,
    /// Name of the operation.
    pub name: String,
    /// Its input.
    pub input: String,
    /// Earliest time at which it may run.
    pub scheduled: Option<Timestamp>,
    /// The entity.
    pub target: String,
    /// The instance that waits for the result; `None` for a signal.
    pub caller: Option<String>,
}

impl Operation {
    /// Returns the tag, `sender/number`, under which ledgers list the operation.
    #[must_use]
    pub fn tag(&self) -> &str {
        self.input.split('|').next().unwrap_or_default()
    }

    /// Returns whether both are the same request. Times are not compared, because an orchestrator computes them anew in
    /// each turn.
    #[must_use]
    pub fn is_same_request(&self, other: &Self) -> bool {
        let Self {
            request,
            name,
            input,
            target,
            caller,
            ..
        } = other;
        let own = (&self.request, &self.name, &self.input, &self.target);
        own == (request, name, input, target) && self.caller == *caller
    }
}

impl From<HistoryEvent> for Entry {
    fn from(event: HistoryEvent) -> Self {
        Self {
            id: event.event_id,
            at: timestamp(event.timestamp.as_ref()),
            raw: event.encode_to_vec().into(),
            what: event.event_type.map_or(What::Unexpected, what),
        }
    }
}

/// Returns the input of an activity without the padding, which follows a space.
pub(crate) fn unpadded(input: Option<String>) -> String {
    let input = input.unwrap_or_default();
    input.split(' ').next().unwrap_or_default().to_owned()
}

fn what(event: EventType) -> What {
    match event {
        EventType::OrchestratorStarted(_) => What::TurnStarted,
        EventType::ExecutionStarted(it) => What::Started {
            name: it.name,
            input: it.input.unwrap_or_default(),
            instance: it
                .orchestration_instance
                .map(|instance| instance.instance_id)
                .unwrap_or_default(),
        },
        EventType::ExecutionCompleted(it) => What::Ended {
            status: it.orchestration_status,
            output: it.result.unwrap_or_default(),
        },
        EventType::ExecutionTerminated(it) => What::Terminated {
            output: it.input.unwrap_or_default(),
        },
        EventType::ExecutionSuspended(_) => What::Suspended,
        EventType::ExecutionResumed(_) => What::Resumed,
        EventType::TaskScheduled(it) => What::TaskScheduled {
            input: unpadded(it.input),
        },
        EventType::TaskCompleted(it) => What::TaskEnded {
            task: it.task_scheduled_id,
            result: Some(it.result.unwrap_or_default()),
        },
        EventType::TaskFailed(it) => What::TaskEnded {
            task: it.task_scheduled_id,
            result: None,
        },
        EventType::SubOrchestrationInstanceCreated(it) => What::ChildCreated {
            instance: it.instance_id,
        },
        EventType::SubOrchestrationInstanceCompleted(it) => What::ChildEnded {
            task: it.task_scheduled_id,
            result: Some(it.result.unwrap_or_default()),
        },
        EventType::SubOrchestrationInstanceFailed(it) => What::ChildEnded {
            task: it.task_scheduled_id,
            result: None,
        },
        EventType::TimerCreated(it) => What::TimerCreated {
            fire_at: timestamp(it.fire_at.as_ref()),
        },
        EventType::TimerFired(it) => What::TimerFired {
            timer: it.timer_id,
            fire_at: timestamp(it.fire_at.as_ref()),
        },
        EventType::EventSent(it) => What::EventSent {
            target: it.instance_id,
            payload: it.input.unwrap_or_default(),
        },
        EventType::EventRaised(it) => What::EventRaised {
            payload: it.input.unwrap_or_default(),
        },
        EventType::EntityOperationSignaled(it) => What::Operation(Operation {
            request: it.request_id,
            name: it.operation,
            input: it.input.unwrap_or_default(),
            scheduled: it.scheduled_time.as_ref().map(|at| timestamp(Some(at))),
            target: it.target_instance_id.unwrap_or_default(),
            caller: None,
        }),
        EventType::EntityOperationCalled(it) => What::Operation(Operation {
            request: it.request_id,
            name: it.operation,
            input: it.input.unwrap_or_default(),
            scheduled: it.scheduled_time.as_ref().map(|at| timestamp(Some(at))),
            target: it.target_instance_id.unwrap_or_default(),
            caller: Some(it.parent_instance_id.unwrap_or_default()),
        }),
        EventType::EntityOperationCompleted(it) => What::OperationEnded {
            request: it.request_id,
            result: Some(it.output.unwrap_or_default()),
        },
        EventType::EntityOperationFailed(it) => What::OperationEnded {
            request: it.request_id,
            result: None,
        },
        EventType::EntityLockRequested(it) => What::LockRequested {
            section: it.critical_section_id,
        },
        EventType::EntityLockGranted(it) => What::LockGranted {
            section: it.critical_section_id,
        },
        EventType::EntityUnlockSent(it) => What::UnlockSent {
            target: it.target_instance_id.unwrap_or_default(),
        },
        EventType::ExecutionRewound(_) => What::Rewound,
        _ => What::Unexpected,
    }
}

pub(crate) fn to_wire(at: Timestamp) -> prost_types::Timestamp {
    prost_types::Timestamp {
        seconds: at.seconds,
        nanos: i32::try_from(at.nanos).expect("less than a second"),
    }
}

pub(crate) fn timestamp(wire: Option<&prost_types::Timestamp>) -> Timestamp {
    wire.map_or(Timestamp::EPOCH, |it| Timestamp {
        seconds: it.seconds,
        nanos: u32::try_from(it.nanos).expect("nanoseconds count forwards"),
    })
}
