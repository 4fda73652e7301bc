//! Records this node's retention settings in the catalog, and reports it if the cluster keeps instances longer than they say.

use std::sync::Arc;
use std::time::Duration;

use longhaul_cluster::catalog::{Catalog, Command};
use longhaul_config::Age;
use longhaul_http_types::{Phrase, phrase};
use longhaul_proto::admin::v1::{Finding, Severity};
use longhaul_types::{Feature, NodeId, RetentionRules};

use super::{CATALOG_TIMEOUT, HubRegistry, View};
use crate::findings::{FindingKind, finding};

const DAY_SECONDS: u64 = 86_400;

const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl View {
    /// Returns the rules of the cluster. This node's own count even before they are recorded.
    pub(super) fn retention_rules(&self, catalog: &Catalog) -> RetentionRules {
        let recorded = catalog.retention_rules();
        recorded.map_or_else(|| self.retention.clone(), |it| it.longest(&self.retention))
    }
}

impl HubRegistry {
    /// Returns the rules for task hubs without a retention of their own.
    #[must_use]
    pub fn retention_rules(&self) -> RetentionRules {
        self.view.retention_rules(&self.view.catalog.borrow())
    }

    /// Records this node's settings, as soon as the cluster can store them. Unless they are `is_explicit`, they shorten nothing,
    /// because the node may have been started without its configuration.
    pub(crate) async fn record_retention(self: Arc<Self>, node: NodeId, is_explicit: bool) {
        let upgraded = self.seen(|catalog| catalog.level().has(Feature::ReplicatedRetention));
        if upgraded.await.is_err() {
            return;
        }
        while let Err(error) = self.try_to_record(node, is_explicit).await {
            tracing::debug!(%error, "cannot record this node's retention settings; retrying in 1 s");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn try_to_record(&self, node: NodeId, is_explicit: bool) -> Result<(), String> {
        let catalog = self.decisions.newest().await?;
        let rules = match is_explicit {
            true => self.view.retention.clone(),
            false => self.view.retention_rules(&catalog),
        };
        if catalog.retention.get(&Some(node)) != Some(&rules) {
            let command = Command::SetRetention(Some(node), rules);
            self.decisions.decide(command).await?;
        }
        Ok(())
    }

    /// Returns whether [`HubRegistry::retention`] is up to date. A node that was down or cut off may have missed a longer period.
    pub(super) async fn confirm_retention(&self) -> bool {
        let Ok(newest) = self.decisions.newest().await else {
            return false;
        };
        let seen = self.seen(|it| it.retention == newest.retention && it.hubs == newest.hubs);
        matches!(
            tokio::time::timeout(CATALOG_TIMEOUT, seen).await,
            Ok(Ok(()))
        )
    }

    /// Returns a finding if this node's settings would delete instances that the cluster keeps.
    #[must_use]
    pub fn retention_finding(&self) -> Option<Finding> {
        let rules = self.retention_rules();
        let (hub, status, ours, applied) = self.view.retention.shorter_than(&rules)?;
        let what = phrase!(
            "the retention period for {status} instances{of_hub} is {ours}, but the cluster's is {applied}",
            status = Phrase::value(format!("{status:?}").to_lowercase()),
            of_hub = hub.map(|it| Phrase::from(" of task hub ") + Phrase::name(it)),
            ours = period(Some(ours)),
            applied = period(applied),
        );
        let advice = "set the same [retention] on every node; until then, the longest period applies. After a restore or failover, \
                      set the cluster's periods first, even if you want to shorten them";
        Some(finding(
            Severity::Warning,
            FindingKind::RetentionDiffers,
            what,
            advice,
        ))
    }
}

/// Writes a period as in the configuration. Whole days stay days, because a month is not a whole number of them.
fn period(age: Option<Duration>) -> Phrase {
    match age.map(|it| it.as_secs()) {
        Some(seconds) if seconds > DAY_SECONDS && seconds % DAY_SECONDS == 0 => {
            Phrase::value(format!("{}days", seconds / DAY_SECONDS))
        }
        _ => Phrase::value(age.map_or(Age::Never, Age::After)),
    }
}

#[cfg(test)]
mod tests {
    use longhaul_cluster::catalog::{Addresses, Join};
    use longhaul_config::Config;
    use longhaul_types::{FeatureLevel, HubId, Status};

    use super::super::testing::{Decided, follow_with};
    use super::super::{Creation, Decisions};
    use super::*;

    async fn cluster(level: FeatureLevel) -> Arc<Decided> {
        let decided = Decided::new();
        let joins = [1, 2].map(|number| {
            Command::Join(Join {
                directory: [number; 16],
                name: format!("n{number}").into(),
                addresses: Addresses {
                    peers: format!("n{number}:8081").into(),
                    clients: format!("n{number}:8080").into(),
                },
                zone: None,
            })
        });
        for command in joins
            .into_iter()
            .chain([Command::RaiseProtocol(level.protocol())])
        {
            decided.decide(command).await.expect("decided");
        }
        decided
    }

    /// Starts a node with a retention period, or with the default settings.
    async fn start(decided: &Arc<Decided>, node: u64, days: Option<u64>) -> Arc<HubRegistry> {
        let mut settings = Config::server().retention;
        settings.default_after = days.map_or(settings.default_after, Age::days);
        let hubs = Arc::new(follow_with(decided, Creation::Explicit, &settings));
        let recording = hubs.clone().record_retention(NodeId(node), days.is_some());
        drop(tokio::time::timeout(RETRY_PAUSE, recording).await);
        hubs
    }

    async fn kept_days(hubs: &HubRegistry) -> Option<u64> {
        assert!(hubs.confirm_retention().await);
        let age = hubs.retention().borrow().age(HubId(1), Status::Completed);
        age.map(|it| it.as_secs() / 86_400)
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_with_a_shorter_period_applies_the_longer_one_and_reports_it() {
        let decided = cluster(FeatureLevel::CURRENT).await;
        let (short, long) = (
            start(&decided, 1, Some(7)).await,
            start(&decided, 2, Some(90)).await,
        );
        assert_eq!(kept_days(&short).await, Some(90));
        assert_eq!(long.retention_finding(), None);
        assert_eq!(
            short.retention_finding().expect("reported").what,
            "the retention period for completed instances is 7days, but the cluster's is 90days"
        );

        start(&decided, 2, Some(7)).await;
        assert_eq!(kept_days(&short).await, Some(7));
        assert_eq!(short.retention_finding(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn the_default_period_shortens_the_retention_only_if_it_is_set() {
        let decided = cluster(FeatureLevel::CURRENT).await;
        for (days, kept, is_reported) in [
            (Some(90), 90, false),
            (None, 90, true),
            (Some(30), 30, false),
        ] {
            let hubs = start(&decided, 1, days).await;
            assert_eq!(kept_days(&hubs).await, Some(kept));
            assert_eq!(hubs.retention_finding().is_some(), is_reported);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_recorded_while_a_node_may_run_an_earlier_release() {
        let decided = cluster(FeatureLevel::V0_5).await;
        let hubs = start(&decided, 1, Some(7)).await;
        assert_eq!(kept_days(&hubs).await, Some(7));
        assert!(decided.catalog().borrow().retention.is_empty());
    }
}
