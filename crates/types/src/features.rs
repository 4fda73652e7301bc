//! The features of the release in development, which a cluster may use only once all of its nodes run it.
//!
//! A new feature is one row. The error text and the list in `docs/operate/upgrades.md` follow from the rows. All features of the
//! previous release are taken for granted, so its rows are deleted when [`crate::FeatureLevel::BASELINE`] moves.

use crate::Release;

macro_rules! features {
    ($($name:ident: $protocol:literal, $purpose:literal, $until:literal;)*) => {
        /// Something that nodes of the previous release do not know.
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

            /// Returns what users notice while the feature is unavailable, in Markdown.
            #[must_use]
            pub fn until_available(self) -> &'static str {
                match self {
                    $(Self::$name => $until,)*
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

// name: protocol version, the words after "cannot" in an error, what users notice until then;
features! {
    DataFormat6: 9, "write data format 6",
        "Data directories and backups remain readable by 0.5.0.";
    Descendants: 9, "track the descendants of instances",
        "A recursive [termination](../reference/behavior.md#descendants) stops at instances that have finished or continued as new, and terminating \
         a finished instance does nothing. A recursive purge is rejected if a 0.5 node leads a partition of its sub-orchestrations.";
    ExportHorizon: 9, "guarantee that an export misses nothing",
        "[Exports](../reference/behavior.md#exports) list an instance 10 seconds after it has finished, and can miss it if a commit takes longer \
         or a clock is corrected.";
    ReplicatedRetention: 9, "store its retention settings",
        "Each node applies its own `[retention]` settings, and backups do not contain them.";
    PortableTokens: 9, "keep access tokens valid after a restore",
        "After a restore, promotion or recovery, restart the applications that use access tokens. Otherwise they are rejected for up to \
         an hour.";
    ScheduleQueues: 9, "queue the runs of cron schedules",
        "New cron schedules get `--overlap skip`, and [`--overlap queue`](../develop/schedules.md#overlapping-runs) and `schedule \
         backfill` are unavailable. A schedule does not wait for a run that you rewind or restart.";
    RewindRemovesStepsAfterEnd: 9, "remove the steps that follow the end of an instance in a rewind",
        "If a worker has started steps after it saw a termination, the reopened instance can fail with a nondeterminism error.";
    Heartbeats: 9, "use the heartbeats of activities",
        "Upgraded nodes accept and ignore heartbeats, and `--heartbeat-timeout` is unavailable. A 0.5 node stores a heartbeat as an ordinary \
         event, so deploy activities that send them after the upgrade.";
    ReleasingWork: 9, "take running work away from a worker",
        "`worker release` is unavailable, and `instance retry --force` does not redeliver a running activity.";
    AcknowledgedEvents: 9, "drop only the kept events in a rewind",
        "Completed and terminated instances drop external events without an error, and so do failed ones beyond their \
         [limit](../develop/rewinding.md#events-sent-after-the-failure). `--drop-events` needs `--from`.";
    RebuildingReplicas: 9, "rebuild damaged replicas",
        "A [damaged replica](failures.md#damaged-files) is rebuilt only from another upgraded node.";
    Cancellation: 9, "cancel instances",
        "Requests to cancel an instance are rejected, and task queues cannot be uncancelable. A 0.5 node delivers the event \
         `longhaul.cancel` like any other, and so do all nodes if an orchestration sends it.";
    RewindsInPlace: 9, "rewind a history without copying it",
        "A rewind needs about five times the size of the history in memory, and is rejected if `memory.limit` is too low for that.";
}

/// The error for a request that needs a feature which not all nodes are known to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster cannot {} yet: finish the upgrade to release {}, which ends once all nodes run that release or a later one, \
     without an earlier one in node.compatible_with",
    .0.purpose(),
    Release::Current
)]
pub struct NeedsUpgrade(pub Feature);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FeatureLevel;

    /// Fails when the baseline moves, until its rows are deleted. Those that the engine reads become predicates in its `legacy.rs`.
    #[test]
    fn the_table_has_only_features_of_the_release_in_development() {
        for feature in Feature::ALL {
            assert!(!FeatureLevel::BASELINE.has(*feature), "{feature:?}");
            assert!(FeatureLevel::CURRENT.has(*feature), "{feature:?}");
        }
    }

    #[test]
    fn the_error_names_the_release_and_the_setting() {
        assert_eq!(
            NeedsUpgrade(Feature::ScheduleQueues).to_string(),
            "the cluster cannot queue the runs of cron schedules yet: finish the upgrade to release 0.6, which ends once all nodes \
             run that release or a later one, without an earlier one in node.compatible_with"
        );
    }
}
