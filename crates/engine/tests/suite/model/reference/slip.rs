//! Deliberate mistakes of the model. Tests use them to prove that each would be noticed.

/// A mistake of the model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Slip {
    /// A repeated signal is run again.
    RepeatedSignalsCount,
    /// An external event of a client arrives twice.
    EventsArriveTwice,
    /// An owner that ends keeps its locks.
    LocksOutliveTheirOwner,
    /// Continue-as-new drops the events that were to be carried over.
    CarriedEventsAreForgotten,
    /// Continue-as-new drops the events that no turn had taken.
    WaitingEventsAreForgotten,
    /// A response to a turn counts even if another one was committed in between.
    StaleTurnsCount,
    /// Timers fire before they are due.
    TimersFireEarly,
    /// Timers of a generation outlive it.
    TimersOutliveTheirGeneration,
    /// Results for an older generation reach the present one.
    OldResultsArrive,
    /// A suspended instance takes turns.
    SuspensionHoldsNothing,
    /// Children of a terminated instance continue, even if they should be terminated, too.
    TerminationSparesChildren,
    /// An instance forgets the children that it no longer waits for.
    DetachedChildrenAreForgotten,
    /// Activities of a terminated instance are still handed out.
    ActivitiesOutliveTermination,
    /// The parent of an instance that is replaced is not told.
    ParentsOfTheReplacedWait,
    /// Operations overtake an earlier lock request.
    LockRequestsAreOvertaken,
    /// A rewind leaves failures of activities in the history.
    RewindKeepsFailures,
    /// A rewind takes handled failures of activities out of the history, too.
    RewindForgetsWhatWasHandled,
    /// A rewind takes the last timer of a retry policy for a decision.
    RewindKeepsLastTimers,
    /// Actions after a timer that a rewind removes keep their ids.
    RewindLeavesGapsInIds,
    /// A reopened instance keeps its termination in the history.
    ReopeningKeepsTerminations,
    /// A failed instance drops external events.
    LateEventsAreForgotten,
    /// Completed and terminated instances drop the events that they have not processed.
    OnlyFailuresKeepEvents,
    /// A client's event for a completed or terminated instance is acknowledged.
    EventsAreNeverRejected,
    /// A child does not inherit tags.
    ChildrenForgetTags,
    /// Operations without a result in the worker's response are lost.
    PartialBatchesLoseTheRest,
    /// A custom status is lost with its generation.
    CustomStatusEndsWithItsGeneration,
}

impl Slip {
    pub(crate) const ALL: [Self; 26] = [
        Self::RepeatedSignalsCount,
        Self::EventsArriveTwice,
        Self::LocksOutliveTheirOwner,
        Self::CarriedEventsAreForgotten,
        Self::WaitingEventsAreForgotten,
        Self::StaleTurnsCount,
        Self::TimersFireEarly,
        Self::TimersOutliveTheirGeneration,
        Self::OldResultsArrive,
        Self::SuspensionHoldsNothing,
        Self::TerminationSparesChildren,
        Self::DetachedChildrenAreForgotten,
        Self::ActivitiesOutliveTermination,
        Self::ParentsOfTheReplacedWait,
        Self::LockRequestsAreOvertaken,
        Self::RewindKeepsFailures,
        Self::RewindForgetsWhatWasHandled,
        Self::RewindKeepsLastTimers,
        Self::RewindLeavesGapsInIds,
        Self::ReopeningKeepsTerminations,
        Self::LateEventsAreForgotten,
        Self::OnlyFailuresKeepEvents,
        Self::EventsAreNeverRejected,
        Self::ChildrenForgetTags,
        Self::PartialBatchesLoseTheRest,
        Self::CustomStatusEndsWithItsGeneration,
    ];
}
