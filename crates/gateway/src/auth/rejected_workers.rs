//! Remembers the workers that this node keeps rejecting. SDKs retry quietly, so their work would seem to have no worker at all.

use std::collections::BTreeMap;
use std::net::IpAddr;

use longhaul_http_types::{Phrase, phrase};
use longhaul_node::findings::{FindingKind, finding};
use longhaul_proto::admin::v1::{Finding, Severity};
use longhaul_types::{HubName, excerpt};
use parking_lot::Mutex;

/// How long a rejection counts, in seconds. SDKs pause for up to half of this between attempts.
const REMEMBERED_SECONDS: u64 = 60;

/// Maximum number of task hubs, because the callers choose their names.
const HUBS_MAX: usize = 20;

/// The recent rejections by task hub. Requests for access tokens name no task hub.
#[derive(Default)]
pub(super) struct RejectedWorkers(Mutex<BTreeMap<Option<String>, Rejected>>);

struct Rejected {
    client: IpAddr,
    reason: String,
    /// In seconds since 1970.
    at: u64,
    /// A single rejection is more likely a typing mistake than a worker.
    is_repeated: bool,
}

/// Returns whether only workers make this call.
pub(super) fn is_worker_call(path: &str) -> bool {
    path.ends_with("/Hello") || path.ends_with("/GetWorkItems")
}

impl RejectedWorkers {
    pub(super) fn record(&self, hub: Option<&str>, client: IpAddr, reason: &str, now: u64) {
        let hub = hub
            .and_then(|it| HubName::parse(it).ok())
            .map(|it| it.as_str().to_owned());
        let mut all = self.0.lock();
        all.retain(|_, it| it.at + REMEMBERED_SECONDS > now);
        let is_repeated = all.contains_key(&hub);
        if is_repeated || all.len() < HUBS_MAX {
            let reason = excerpt::message(reason).into_owned();
            all.insert(
                hub,
                Rejected {
                    client,
                    reason,
                    at: now,
                    is_repeated,
                },
            );
        }
    }

    /// Forgets the rejections in a task hub, because a worker from this address has been accepted.
    pub(super) fn accepted(&self, hub: &str, client: IpAddr) {
        let is_same =
            |name: &Option<String>| name.as_ref().is_none_or(|it| it.eq_ignore_ascii_case(hub));
        self.0
            .lock()
            .retain(|name, it| !(it.client == client && is_same(name)));
    }

    pub(super) fn findings(&self, now: u64) -> Vec<Finding> {
        let all = self.0.lock();
        let recent = all
            .iter()
            .filter(|(_, it)| it.is_repeated && it.at + REMEMBERED_SECONDS > now);
        let describe = |(hub, it): (&Option<String>, &Rejected)| {
            let who = match hub {
                Some(hub) => phrase!(
                    "workers of task hub {hub} are being rejected",
                    hub = Phrase::name(hub)
                ),
                None => "requests for access tokens are being rejected".into(),
            };
            let (client, reason) = (Phrase::value(it.client), Phrase::quote(&it.reason));
            let what = phrase!(
                "{who}, most recently from {client}: {reason}",
                who,
                client,
                reason
            );
            let advice = "correct their credential or endpoint, or enable their key after a restore; restart those that keep sending a rejected access token";
            Finding {
                hub: hub.clone().unwrap_or_default(),
                ..finding(
                    Severity::Warning,
                    FindingKind::WorkersRejected,
                    what,
                    advice,
                )
            }
        };
        recent.map(describe).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

    #[test]
    fn repeated_rejections_are_reported_until_they_stop_or_the_worker_is_accepted() {
        let rejected = RejectedWorkers::default();
        rejected.record(Some("orders"), CLIENT, "no key", 100);
        assert_eq!(rejected.findings(100), []);
        rejected.record(Some("orders"), CLIENT, "wrong key", 130);
        let found = rejected.findings(189);
        assert_eq!(
            found[0].what,
            "workers of task hub orders are being rejected, most recently from 127.0.0.1: wrong key"
        );
        assert_eq!(rejected.findings(190), []);
        rejected.accepted("billing", CLIENT);
        assert_eq!(rejected.findings(131), found);
        rejected.accepted("Orders", CLIENT);
        assert_eq!(rejected.findings(131), []);
    }

    #[test]
    fn made_up_task_hubs_are_bounded() {
        let rejected = RejectedWorkers::default();
        for number in (0..100).chain(0..100) {
            rejected.record(Some(&format!("hub{number}")), CLIENT, "no key", 1);
        }
        assert_eq!(rejected.findings(1).len(), HUBS_MAX);
    }
}
