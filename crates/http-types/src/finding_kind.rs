//! The table of health findings. Each row says whether its finding affects the cluster's availability, which decides whether
//! `longhaul cluster wait` waits for its end. Nothing that an application causes may do so, because it would stop upgrades halfway.

use crate::overview::Severity;

/// When a finding means that the cluster is unavailable, or would be after losing another node.
enum Availability {
    /// Unless the finding is only a note.
    Always,
    /// As a warning, it lasts until an operator acts, and the cluster keeps working.
    IfCritical,
    Never,
}

macro_rules! finding_kinds {
    ($($kind:ident: $name:literal, $availability:ident;)*) => {
        /// The problem that a health finding reports.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum FindingKind {
            $(#[doc = concat!("`", $name, "`")] $kind,)*
        }

        impl FindingKind {
            /// All kinds, in the order of the table.
            pub const ALL: &'static [Self] = &[$(Self::$kind),*];

            /// Returns the identifier in health reports.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$kind => $name,)*
                }
            }

            fn availability(self) -> Availability {
                match self {
                    $(Self::$kind => Availability::$availability,)*
                }
            }
        }
    };
}

finding_kinds! {
    // Nodes
    NodeDown: "node-down", Always;
    ReplicaDown: "replica-down", Always;
    NodeMissing: "node-missing", Always;
    NodeDamaged: "node-damaged", Always;
    LinkCut: "link-cut", Always;
    SecondCluster: "second-cluster", Always;
    WaitingMemory: "waiting-memory", IfCritical;
    DiskFull: "disk-full", Always;
    DiskNearlyFull: "disk-nearly-full", IfCritical;
    WriteStall: "write-stall", IfCritical;
    CompactionDebt: "compaction-debt", IfCritical;
    ClocksApart: "clocks-apart", IfCritical;
    IssuerDown: "issuer-down", IfCritical;
    ScrubIncomplete: "scrub-incomplete", Never;
    RetentionBehind: "retention-behind", Never;
    RetentionDiffers: "retention-differs", Never;
    FewNodes: "few-nodes", Never;
    NodeDrained: "node-drained", Never;
    SeveralReleases: "several-releases", Never;
    UpgradeUnfinished: "upgrade-unfinished", Never;
    SettingIgnored: "setting-ignored", Never;

    // Certificates
    CertificateExpired: "certificate-expired", Always;
    CertificateUnusable: "certificate-unusable", Always;
    CertificateExpiring: "certificate-expiring", Never;
    CertificateNotReloaded: "certificate-not-reloaded", Never;

    // Partitions
    PartitionWithoutLeader: "partition-without-leader", Always;
    PartitionWithoutMajority: "partition-without-majority", Always;
    NoMajority: "no-majority", Always;
    MajorityLost: "majority-lost", Always;
    PartitionLost: "partition-lost", Always;
    ReplicaBehind: "replica-behind", Always;
    ReplicaDamaged: "replica-damaged", Always;
    UnderReplicated: "under-replicated", Always;
    SnapshotsRepeat: "snapshots-repeat", Always;
    ZoneHoldsMajority: "zone-holds-majority", Always;
    PartitionSplitting: "partition-splitting", Always;
    MoveStuck: "move-stuck", Always;
    FewPartitions: "few-partitions", Never;
    PartitionOversized: "partition-oversized", Never;

    // Backups and standbys. A sealed cluster is in the state that its operator has asked for
    Superseded: "superseded", Always;
    Sealed: "sealed", Never;
    NoBackup: "no-backup", Never;
    BackupFailing: "backup-failing", Never;
    BackupBehind: "backup-behind", Never;
    BackupBaseOverdue: "backup-base-overdue", Never;
    BackupLogHeld: "backup-log-held", Never;
    BackupGap: "backup-gap", Never;
    BackupHadGap: "backup-had-gap", Never;
    BackupDamaged: "backup-damaged", Never;
    BackupUrlDiffers: "backup-url-differs", Never;
    BackupNotShared: "backup-not-shared", Never;
    BackupDiverged: "backup-diverged", Never;
    BackupNotExpiring: "backup-not-expiring", Never;
    PromotionUnrecorded: "promotion-unrecorded", Never;

    // Applications
    WorkWithoutWorker: "work-without-worker", Never;
    WorkersRejected: "workers-rejected", Never;
    WorkNotAccepted: "work-not-accepted", Never;
    WorkDelayed: "work-delayed", Never;
    WorkParked: "work-parked", Never;
    WorkGivenBack: "work-given-back", Never;
    WorkHeld: "work-held", Never;
    WorkMissed: "work-missed", Never;
    WorkerUnresponsive: "worker-unresponsive", Never;
    WorkerHung: "worker-hung", Never;
    WorkerNotReading: "worker-not-reading", Never;
    WorkerPrefetching: "worker-prefetching", Never;
    ActivityFailing: "activity-failing", Never;
    InstancesRetrying: "instances-retrying", Never;
    InstancesHanging: "instances-hanging", Never;
    EventsIgnored: "events-ignored", Never;
    CancellationsStuck: "cancellations-stuck", Never;

    // Schedules
    ScheduleOverdue: "schedule-overdue", Never;
    ScheduleStopped: "schedule-stopped", Never;
    ScheduleCannotStart: "schedule-cannot-start", Never;
    ScheduleRunsPending: "schedule-runs-pending", Never;
    ScheduleRunsDropped: "schedule-runs-dropped", Never;
    ScheduleRunsLate: "schedule-runs-late", Never;
    ScheduleRunsSkipped: "schedule-runs-skipped", Never;
    ScheduleRunsMissed: "schedule-runs-missed", Never;

    // Task queues
    LimiterNotReady: "limiter-not-ready", Never;
    LimitsIncomplete: "limits-incomplete", Never;
    SlotsDeadlocked: "places-deadlocked", Never;
    ActivitiesOrphaned: "activities-orphaned", Never;
    PausedForLong: "paused-for-long", Never;
    UnknownTaskQueue: "unknown-task-queue", Never;
}

impl FindingKind {
    /// Returns whether a finding of this kind affects the cluster's availability.
    #[must_use]
    pub fn affects_availability(self, severity: Severity) -> bool {
        match self.availability() {
            Availability::Always => severity >= Severity::Warning,
            Availability::IfCritical => severity == Severity::Critical,
            Availability::Never => false,
        }
    }

    /// Decides the same by the name of the kind, for the findings of releases before 0.6, which do not say it.
    #[must_use]
    pub fn name_affects_availability(name: &str, severity: Severity) -> bool {
        let mut kinds = Self::ALL.iter();
        kinds.any(|it| it.name() == name && it.affects_availability(severity))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MANUAL: &str = include_str!("../../../docs/reference/health-findings.md");

    #[test]
    fn every_finding_is_in_the_manual_and_none_about_an_application_affects_availability() {
        let (of_cluster, of_applications) =
            MANUAL.split_once("## Applications").expect("a section");
        for kind in FindingKind::ALL {
            let name = format!("`{}`", kind.name());
            let lists = |text: &str| {
                let mut first_cells = text.lines().filter_map(|row| row.split('|').nth(1));
                first_cells.any(|cell| cell.contains(&name))
            };
            assert!(lists(of_cluster) || lists(of_applications), "{name}");
            let blocks = kind.affects_availability(Severity::Critical);
            assert!(!(blocks && lists(of_applications)), "{name}");
        }
    }
}
