//! The table of features that a cluster may use only once all of its nodes know them.
//!
//! A new feature is one row. Its protocol version is that of the unreleased features, or one more than the last release speaks.
//! The versions that nodes offer, the [`FeatureLevel`], the error text and the lists in `docs/reference/releases.md` follow from the
//! rows.

use crate::{FeatureLevel, Release};

/// The evidence that all nodes know a feature.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Evidence {
    /// The links of this node, or the catalog.
    Links,
    /// The catalog alone. Once it records a version, no node can go back behind it.
    Catalog,
}

macro_rules! features {
    ($($name:ident: $protocol:literal, $evidence:ident, $purpose:literal $(, $until:literal)?;)*) => {
        /// Something that nodes of earlier releases do not know.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Feature {
            $(#[doc = concat!("Lets a cluster ", $purpose, ".")] $name,)*
        }

        impl Feature {
            /// All features, in the order of the table.
            pub const ALL: &'static [Self] = &[$(Self::$name),*];

            /// Returns the version of the protocol between nodes that introduced the feature.
            #[must_use]
            pub const fn protocol(self) -> u32 {
                match self {
                    $(Self::$name => $protocol,)*
                }
            }

            /// Returns what users notice while the feature is unavailable, in Markdown; `None` if they notice nothing.
            #[must_use]
            pub fn until_available(self) -> Option<&'static str> {
                let text = match self {
                    $(Self::$name => concat!($($until)?),)*
                };
                Some(text).filter(|text| !text.is_empty())
            }

            fn evidence(self) -> Evidence {
                match self {
                    $(Self::$name => Evidence::$evidence,)*
                }
            }

            fn purpose(self) -> &'static str {
                match self {
                    $(Self::$name => $purpose,)*
                }
            }
        }
    };
}

// name: protocol version, evidence, the words after "cannot" in an error, what users notice until then;
features! {
    RewindKeepsHandledFailures: 2, Links, "keep handled failures in a rewind",
        "A rewind also removes handled failures, as it does in 0.1.0.";
    LeaseTakeover: 3, Links, "keep leases when a leader or a worker's node changes",
        "A new leader does not know which activities are running, so they may run twice.";
    RememberedPurges: 3, Links, "repeat the reply to a purge";
    RealTime: 3, Links, "tell the time of a partition from the real time",
        "After a [clock has run ahead](../operate/failures.md#a-wrong-clock), new instances also get timestamps in the future.";
    Keys: 4, Links, "store keys or end all sessions",
        "You cannot create API keys in the cluster. Keys defined in files still work.";
    RewindFromStep: 5, Links, "rewind from a step",
        "You cannot rewind from a specific step.";

    DataFormat3: 6, Catalog, "write data format 3",
        "Data directories keep format 2, and backups remain readable by earlier releases.";
    ContinuousBackup: 6, Catalog, "upload the continuous backup",
        "[Continuous backup](../operate/backups.md#continuous-backup) uploads nothing, and health checks report \
         `backup-waits-for-upgrade`. Keep taking on-demand backups.";
    Seals: 6, Catalog, "be sealed",
        "`cluster seal` is unavailable.";
    LockOuts: 6, Catalog, "lock out a caller",
        "[Lock-outs](../operate/security.md#lock-outs) are unavailable. Remove the grant or end all sessions instead.";
    SignOuts: 6, Catalog, "end a session on the server",
        "Signing out only removes the cookie from the browser. A copy of the cookie stays valid until the session expires.";
    HubSettings: 6, Catalog, "change the settings of a task hub",
        "[`hub set`](../operate/cluster.md#settings-of-one-task-hub) is unavailable, and backups taken by older nodes contain no \
         API keys.";
    TaskQueues: 6, Catalog, "change task queues or pauses",
        "[`queue set`, `queue apply` and pauses](../operate/task-queues.md) are unavailable. Older nodes ignore the \
         `longhaul.priority` tag.";
    Splits: 6, Catalog, "split partitions",
        "Partitions do not [split](../operate/growing.md#splits), and `partition split` is unavailable.";
    AttentionFilter: 6, Links, "find the instances that need attention",
        "The `attention` [filter](filters.md) is unavailable.";
    SearchConditions: 6, Links, "search the inputs of instances",
        "The `input` [filter](filters.md) is unavailable.";
    SpilledLists: 6, Catalog, "keep long lists in rows of their own",
        "All messages waiting for an instance or entity stay in memory, and each message gets more expensive as that queue grows.";
    TerminationWithoutWorker: 6, Catalog, "terminate an instance without a worker",
        "[Terminating](../develop/compatibility.md#termination) a started instance requires a worker. If no worker terminates it \
         within 3 seconds, the dashboard, the CLI and batch jobs report an error. The request is stored and takes effect after the \
         upgrade.";
    IncrementalPlacement: 6, Catalog, "place replicas starting from where they are",
        "Adding or removing a node moves up to three times as many replicas.";
    NeighbourPings: 6, Catalog, "limit the pings of a node to its neighbours",
        "Every node pings every other node.";
    EarlyTurns: 6, Catalog, "hand out a turn before its message is committed",
        "Each orchestration step waits for two disk syncs instead of one, because `work_items.early_turns` has no effect.";
    CombinedAcks: 6, Catalog, "acknowledge the messages to several partitions in one command";
    RewindAfterRetries: 6, Catalog, "rewind past the last timer of a retry policy",
        "A rewind reruns nothing after a .NET or Durable Functions retry policy is exhausted. Rewind from the failed step instead.";
    OrderedPreservedEvents: 6, Catalog, "keep the events of Durable Functions in order over continue-as-new",
        "In Durable Functions, new events can overtake events preserved by continue-as-new.";
    HistoryReceipts: 6, Catalog, "notice a broken download of a history",
        "An interrupted download of a long history can fail the orchestration.";
    BlobPurge: 6, Catalog, "purge blobs",
        "Calls that [purge blobs](../develop/compatibility.md#large-payloads) fail with `FAILED_PRECONDITION`.";

    DataFormat4: 7, Catalog, "write data format 4",
        "Data directories and backups remain readable by 0.3.0.";
    RewindKeepsCompletedChildren: 7, Catalog, "keep completed sub-orchestrations in a rewind",
        "A rewind is rejected if it would restart a completed sub-orchestration. Activities that succeeded after their \
         orchestration failed run again in a rewind.";
    MaintainerKeys: 7, Catalog, "store keys with the role maintainer",
        "You cannot create API keys with the `maintainer` [role](rights.md) in the cluster.";
    EntityFailures: 7, Catalog, "keep the failures of entities",
        "Entities do not record their last failure.";
    TaskAliases: 7, Catalog, "recognise the results of activities from workers without tokens",
        "With [Go 0.6 and Java 1.5](../develop/compatibility.md#older-java-and-go-sdks), a late activity result can be applied to a \
         later instance with the same ID.";
    RelayedLinks: 7, Links, "relay the links between two nodes",
        "If two nodes [cannot reach each other](../operate/failures.md#a-cut-link), workers connected to one get no work from the \
         other's partitions.";
    PlaceHolders: 7, Catalog, "look for the holders of a task queue's places",
        "[Deadlocks](../operate/task-queues.md#deadlocks) on a task queue's instance slots are not resolved or reported, and `why` \
         does not list the activities that use up a concurrency limit.";
    CheckedBackup: 7, Catalog, "check the continuous backup or renew its bases",
        "The latest restorable time is based on uploads alone. Nodes do not [verify the \
         bucket](../operate/backups.md#how-the-cluster-checks-it), and `backup renew` is unavailable.";
    UnsharedBlobs: 7, Catalog, "record that no instance shares a blob any more",
        "With a continuous backup, upgraded nodes do not tell workers to delete \
         [blobs](../operate/backups.md#what-the-bucket-holds).";
    WaitingIndex: 7, Catalog, "keep waiting work on disk",
        "Leaders keep the whole [backlog](../operate/sizing.md#waiting-work) in memory, and reject new instances once it fills \
         `memory.waiting`.";
    RetryNow: 7, Catalog, "retry a step before its time",
        "[Retry now](../operate/attention.md#retry-now) is unavailable.";
    NamedCallers: 7, Catalog, "record who has changed an instance",
        "Instances do not record who terminated, suspended, resumed or rewound them.";
    LeasedItems: 7, Links, "list the work items of a worker",
        "The dashboard does not list a worker's running work items.";
    OpenVersions: 7, Catalog, "count open instances by version",
        "`instance versions` is unavailable, and the dashboard shows no counts by version.";

    DataFormat5: 8, Catalog, "write data format 5",
        "Data directories and backups remain readable by 0.4.0.";
    SeparatePayloads: 8, Catalog, "store payloads separately from their instances",
        "Compactions keep rewriting the payloads of finished instances, which limits sustained throughput.";
    CompressedLog: 8, Catalog, "compress the write-ahead log",
        "The write-ahead log is not compressed.";
    CompressedSnapshots: 8, Catalog, "compress snapshots",
        "Snapshots are sent uncompressed, so replacing a node takes longer.";
    LateEvents: 8, Catalog, "keep events for the rewind of a failed instance",
        "Failed instances drop external events instead of [keeping them for a rewind](../develop/rewinding.md#events-sent-after-the-failure).";
    RewindEndsSuspension: 8, Catalog, "end a suspension in a rewind",
        "If an instance failed while it was being suspended, its rewind repeats a step until you suspend and resume the instance.";
    RewindOptions: 8, Catalog, "reopen instances or rewind from a single call",
        "`--reopen`, `--call` and `--drop-events` are unavailable in [rewinds](../develop/rewinding.md). Instances that complete or \
         are terminated drop the results that they have not processed, so reopening them later runs those steps again.";
    RewindRepeatsNothing: 8, Catalog, "rewind without repeating actions",
        "A rewind can repeat the actions of the turn that failed, and an entity call that completes during the rewind. In Python and \
         JavaScript, it does not rerun a failed step that the code awaited late.";
    RewindRecords: 8, Catalog, "keep the events that a rewind removes",
        "Rewinds do not [keep the events that they remove](../develop/rewinding.md#viewing-removed-steps).";
    TracePerExecution: 8, Catalog, "start a new trace for a restart or continue-as-new",
        "Continue-as-new stays in the [trace](../develop/tracing.md#where-traces-start) of the first generation, and a restart under \
         the same ID has no trace context.";
    TracedCompletions: 8, Catalog, "link completions to the traces of their work items",
        "Server spans for the completions of work items have no links, and are sampled by `telemetry.trace_percent`.";
    ForcedTurns: 8, Catalog, "replay an instance on request",
        "[`instance retry --replay`](../operate/attention.md#replay-a-stalled-instance) is unavailable.";
    LastErrors: 8, Links, "search by last error",
        "The `last-error` [filter](filters.md) is rejected, and lists do not show the errors of steps that are being retried.";
    ForcedBatchRetries: 8, Catalog, "force retries in a batch job",
        "[`batch create --op retry --force`](../operate/attention.md#retry-after-an-outage) is unavailable.";
    HandledEvents: 8, Catalog, "record that an event changed the custom status",
        "An external event that only changes the custom status is reported as [`ignored-event`](../operate/attention.md#reasons).";
    SearchIndex: 8, Catalog, "index instances by name and tag",
        "Searches by name or tag scan all instances.";
    CronSchedules: 8, Catalog, "run cron schedules",
        "You cannot create [cron schedules](../develop/schedules.md).";
    CodeMismatchHolds: 8, Catalog, "hold work on a code mismatch",
        "A code mismatch fails its work, even with `hubs.on_code_mismatch = \"hold\"`. `hub set --on-code-mismatch` and `retry \
         --no-hold` are unavailable.";

    DataFormat6: 9, Catalog, "write data format 6",
        "Data directories and backups remain readable by 0.5.0.";
    Descendants: 9, Catalog, "track the descendants of instances",
        "A recursive [termination](behavior.md#descendants) stops at instances that have finished or continued as new, and terminating \
         a finished instance does nothing. A recursive purge is rejected if a 0.5 node leads a partition of its sub-orchestrations.";
    ExportHorizon: 9, Catalog, "guarantee that an export misses nothing",
        "[Exports](behavior.md#exports) list an instance 10 seconds after it has finished, and can miss it if a commit takes longer \
         or a clock is corrected.";
    ReplicatedRetention: 9, Catalog, "store its retention settings",
        "Each node applies its own `[retention]` settings, and backups do not contain them.";
    PortableTokens: 9, Catalog, "keep access tokens valid after a restore",
        "After a restore, promotion or recovery, restart the applications that use access tokens. Otherwise they are rejected for up to \
         an hour.";
    ScheduleQueues: 9, Catalog, "queue the runs of cron schedules",
        "New cron schedules get `--overlap skip`, and [`--overlap queue`](../develop/schedules.md#overlapping-runs) and `schedule \
         backfill` are unavailable. A schedule does not wait for a run that you rewind or restart.";
    RewindRemovesStepsAfterEnd: 9, Catalog, "remove the steps that follow the end of an instance in a rewind",
        "If a worker has started steps after it saw a termination, the reopened instance can fail with a nondeterminism error.";
    AcknowledgedEvents: 9, Catalog, "drop only the kept events in a rewind",
        "Completed and terminated instances drop external events without an error, and so do failed ones beyond their \
         [limit](../develop/rewinding.md#events-sent-after-the-failure). `--drop-events` needs `--from`.";
}

/// The refusal of a request that needs a feature which not all nodes are known to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster cannot {} yet: finish the upgrade to release {}, which ends once all nodes run that release or a later one, \
     without an earlier one in node.compatible_with",
    .0.purpose(),
    .0.release()
)]
pub struct NeedsUpgrade(pub Feature);

impl Feature {
    /// The newest protocol version in the table, which is the newest that this build speaks.
    pub(crate) const NEWEST_PROTOCOL: u32 = {
        let (mut newest, mut rest) = (0, Self::ALL);
        while let [feature, others @ ..] = rest {
            if feature.protocol() > newest {
                newest = feature.protocol();
            }
            rest = others;
        }
        newest
    };

    /// Returns the first release that has the feature.
    #[must_use]
    pub fn release(self) -> Release {
        let earlier = Release::EARLIER.into_iter().find(|it| it.has(self));
        earlier.unwrap_or(Release::Current)
    }

    /// Returns whether all nodes are known to have the feature.
    ///
    /// `recorded` is the level in the catalog. It never falls, and also covers a node that has been down since this one started.
    /// `linked` returns the newest protocol version that the links of this node show for all nodes. That is known sooner, and also
    /// for versions that the catalog does not record, but it falls when a node goes back to an earlier release.
    #[must_use]
    pub fn is_available(self, recorded: FeatureLevel, linked: impl FnOnce() -> u32) -> bool {
        recorded.has(self) || (self.evidence() == Evidence::Links && linked() >= self.protocol())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_suffice_for_some_features_and_the_catalog_for_all() {
        let (unrecorded, recorded) = (FeatureLevel::V0_2, FeatureLevel::V0_3);
        for (feature, level, linked, is_available) in [
            (Feature::Keys, unrecorded, 3, false),
            (Feature::Keys, unrecorded, 4, true),
            (Feature::Keys, recorded, 1, true),
            (Feature::AttentionFilter, unrecorded, 5, false),
            (Feature::AttentionFilter, unrecorded, 6, true),
            (Feature::BlobPurge, unrecorded, 6, false),
            (Feature::BlobPurge, recorded, 1, true),
            (Feature::DataFormat4, recorded, 7, false),
        ] {
            let found = feature.is_available(level, || linked);
            assert_eq!(found, is_available, "{feature:?}, {level:?}, {linked}");
        }
    }

    /// Nodes of a release know the features that it had, and no others. So a new row needs a later version.
    #[test]
    fn released_versions_keep_their_features() {
        let count = |version| {
            let features = Feature::ALL.iter();
            features.filter(|it| it.protocol() == version).count()
        };
        let counts = [1, 2, 3, 4, 5, 6, 7, 8].map(count);
        assert_eq!(counts, [0, 1, 3, 1, 1, 20, 14, 18]);
    }

    #[test]
    fn a_refusal_names_the_first_release_that_has_the_feature() {
        assert_eq!(
            NeedsUpgrade(Feature::BlobPurge).to_string(),
            "the cluster cannot purge blobs yet: finish the upgrade to release 0.3, which ends once all nodes run that release \
             or a later one, without an earlier one in node.compatible_with"
        );
        assert_eq!(Feature::RewindFromStep.release(), Release::V0_2);
    }
}
