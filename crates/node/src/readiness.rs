//! Readiness of this node, as reported by `/readyz` and by gRPC's health service.

use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use longhaul_engine::seal::Seal;
use longhaul_frontend::SERVICES;
use longhaul_partition::Partition;
use longhaul_routing::Router;
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use crate::hubs::HubRegistry;
use crate::seal::KnownSeal;

/// How long a problem has to last before a ready node becomes unready. Longer than calls wait for a new leader, and
/// than elections take.
const TIMEOUT: Duration = Duration::from_secs(3);
/// How often the readiness is checked.
const INTERVAL: Duration = Duration::from_millis(500);
/// How long [`ReadinessProbe::settle`] waits for the node to become ready before it reports why it is not.
const SETTLING: Duration = Duration::from_secs(1);
const SETTLING_INTERVAL: Duration = Duration::from_millis(20);

/// The reason why a node is not ready.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotReady {
    /// The node recovers, or waits for its cluster.
    Starting,
    /// The node reaches no leader of any partition, so it cannot forward calls.
    Leaderless,
    /// The node's replicas have not applied yet what was committed while the node was down. If another node stopped
    /// now, partitions could be without a usable majority.
    CatchingUp,
    /// Calls that change something wait for free disk space.
    DiskFull,
    /// The node's data is damaged, and the other nodes have not confirmed yet that they can rebuild it.
    Damaged,
    /// The node is stopping.
    Stopping,
    /// Another cluster has taken over.
    Superseded,
    /// The process is a standby.
    Standby,
}

impl fmt::Display for NotReady {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Starting => "the node is starting",
            Self::Leaderless => {
                "this node reaches no leader of any partition; check that enough other nodes are up"
            }
            Self::CatchingUp => {
                "the replicas of this node are still catching up with their leaders"
            }
            Self::DiskFull => {
                "the disk is full; the node continues automatically once there is free space"
            }
            Self::Damaged => "the data directory is damaged",
            Self::Stopping => "the node is stopping",
            Self::Superseded => "another cluster has taken over from this one",
            Self::Standby => "this is a standby, which serves after `longhaul standby promote`",
        })
    }
}

/// The readiness that probes see; at first [`NotReady::Starting`]. Clones share it.
#[derive(Debug, Clone)]
pub struct Readiness {
    not_ready: Arc<Mutex<Option<NotReady>>>,
    /// The damage, and the reason for waiting, during [`NotReady::Damaged`].
    damage: Arc<Mutex<String>>,
    grpc: HealthReporter,
}

/// A readiness that no health service shows.
impl Default for Readiness {
    fn default() -> Self {
        Self {
            not_ready: Arc::new(Mutex::new(Some(NotReady::Starting))),
            damage: Arc::default(),
            grpc: HealthReporter::new(),
        }
    }
}

impl Readiness {
    /// Creates the state, and reports it to gRPC's health service through `grpc`.
    pub async fn new(grpc: HealthReporter) -> Self {
        let readiness = Self {
            not_ready: Arc::default(),
            damage: Arc::default(),
            grpc,
        };
        readiness.set(Some(NotReady::Starting)).await;
        readiness
    }

    /// Returns whether this node is ready.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.not_ready().is_none()
    }

    /// Returns why this node is not ready; `None` if it is.
    #[must_use]
    pub fn not_ready(&self) -> Option<NotReady> {
        *self.not_ready.lock()
    }

    /// Returns the same as text, with details if there are any.
    #[must_use]
    pub fn explanation(&self) -> Option<String> {
        self.not_ready().map(|why| match why {
            NotReady::Damaged => format!("{why}: {}", self.damage.lock()),
            _ => why.to_string(),
        })
    }

    /// Changes the readiness to [`NotReady::Damaged`], with these details.
    pub(crate) async fn set_damaged(&self, details: String) {
        *self.damage.lock() = details;
        self.set(Some(NotReady::Damaged)).await;
    }

    /// Reports while the node starts whether it waits for free disk space, as told by `lacks_room`. Never returns.
    pub(crate) async fn report_while_starting(&self, lacks_room: impl Fn() -> bool) -> Infallible {
        loop {
            let not_ready = match lacks_room() {
                true => NotReady::DiskFull,
                false => NotReady::Starting,
            };
            if self.not_ready() != Some(not_ready) {
                tracing::warn!("not ready: {not_ready}");
                self.set(Some(not_ready)).await;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Changes the readiness, also in gRPC's health service.
    pub async fn set(&self, not_ready: Option<NotReady>) {
        *self.not_ready.lock() = not_ready;
        let status = match not_ready {
            None => ServingStatus::Serving,
            Some(_) => ServingStatus::NotServing,
        };
        // The empty name stands for the whole server.
        let services = SERVICES
            .into_iter()
            .chain([longhaul_proto::keda::external_scaler_server::SERVICE_NAME]);
        for service in [""].into_iter().chain(services) {
            self.grpc.set_service_status(service, status).await;
        }
    }
}

/// Checks periodically whether a node can serve clients, and updates its [`Readiness`].
pub struct ReadinessProbe<F> {
    readiness: Readiness,
    /// Called when the node no longer reaches any leader.
    on_isolation: Box<dyn Fn() + Send>,
    router: Router,
    seal: KnownSeal,
    hubs: Arc<HubRegistry>,
    lacks_room: F,
    hysteresis: Hysteresis,
    /// Whether the replicas have caught up since the node started.
    caught_up: bool,
}

impl<F: Fn() -> bool> ReadinessProbe<F> {
    /// Creates the probe of a node that has just started. The node counts as not ready until the first check succeeds.
    pub fn new(
        readiness: Readiness,
        router: Router,
        seal: KnownSeal,
        hubs: Arc<HubRegistry>,
        lacks_room: F,
        on_isolation: impl Fn() + Send + 'static,
    ) -> Self {
        Self {
            readiness,
            on_isolation: Box::new(on_isolation),
            router,
            seal,
            hubs,
            lacks_room,
            hysteresis: Hysteresis::new(false),
            caught_up: false,
        }
    }

    /// Checks until the node is ready, for at most `SETTLING`; then returns the reason why it is not.
    pub async fn settle(&mut self) -> Option<NotReady> {
        let began = Instant::now();
        loop {
            let not_ready = self.check();
            if not_ready.is_none() || began.elapsed() >= SETTLING {
                self.readiness.set(not_ready).await;
                return not_ready;
            }
            tokio::time::sleep(SETTLING_INTERVAL).await;
        }
    }

    /// Checks every `INTERVAL` from then on. Never returns.
    pub async fn run(mut self) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            let not_ready = self.check();
            if not_ready != self.readiness.not_ready() {
                match not_ready {
                    None => tracing::info!("ready"),
                    Some(why) => tracing::warn!("not ready: {why}"),
                }
                self.readiness.set(not_ready).await;
                if not_ready == Some(NotReady::Leaderless) {
                    (self.on_isolation)();
                }
            }
        }
    }

    fn check(&mut self) -> Option<NotReady> {
        // One that is only sealed stays ready, so that it can be reached and unsealed.
        if self.seal.get() == Seal::Superseded {
            return Some(NotReady::Superseded);
        }
        let mut observation = Observation {
            lacks_room: (self.lacks_room)(),
            lacks_hubs: self.hubs.lacks_configured(),
            ..Observation::default()
        };
        for partition in self.router.partitions().all_hosted() {
            match self.router.reaches(partition.id()) {
                true => observation.reached += 1,
                false => observation.unreached += 1,
            }
            observation.leads |= partition.serves();
            observation.behind |= !self.caught_up && is_behind(&partition);
        }
        let not_ready = self
            .hysteresis
            .after(observation.not_ready(), Instant::now());
        // Replicas that are added later do not matter: the cluster does not count them as voters until they have caught
        // up.
        self.caught_up |= not_ready.is_none() && !observation.behind && observation.unreached == 0;
        not_ready
    }
}

/// Returns whether this replica is a voter that has not caught up with its leader since the node started.
fn is_behind(partition: &Partition) -> bool {
    let group = partition.group();
    let leader = partition.leadership().borrow().leader;
    // Without a leader, there is no log to catch up with.
    leader.is_some()
        && !partition.serves()
        && !group.has_caught_up()
        && group.membership().voters.contains(&group.node())
}

/// The result of one check.
#[derive(Clone, Copy, Default)]
struct Observation {
    /// Number of partitions whose leader this node reaches.
    reached: usize,
    /// Number of partitions whose leader is unknown or not reachable.
    unreached: usize,
    /// Whether a replica on this node has not caught up yet.
    behind: bool,
    /// Whether this node leads a partition.
    leads: bool,
    /// Whether writes wait for free disk space.
    lacks_room: bool,
    /// Whether a task hub of `hubs.create` is not created yet.
    lacks_hubs: bool,
}

impl Observation {
    /// Returns the reason why clients should use another node.
    ///
    /// A full disk is a reason only while this node leads a partition, because otherwise it forwards calls to the
    /// leaders. An unreachable leader is a reason only if the node reaches no leader at all. If a partition has no
    /// leader, other nodes cannot serve it either; if only this node has no connection to the leader, another node
    /// relays its calls.
    fn not_ready(&self) -> Option<NotReady> {
        if self.leads && self.lacks_room {
            Some(NotReady::DiskFull)
        } else if self.unreached > 0 && self.reached == 0 {
            Some(NotReady::Leaderless)
        } else if self.lacks_hubs {
            Some(NotReady::Starting)
        } else {
            self.behind.then_some(NotReady::CatchingUp)
        }
    }
}

/// Delays the change from ready to not ready until a problem has lasted for [`TIMEOUT`].
struct Hysteresis {
    good: bool,
    wrong_since: Option<Instant>,
}

impl Hysteresis {
    fn new(good: bool) -> Self {
        Self {
            good,
            wrong_since: None,
        }
    }

    /// Returns why the node is not ready, after a check that found the problem `wrong`, or none.
    fn after(&mut self, wrong: Option<NotReady>, now: Instant) -> Option<NotReady> {
        if wrong.is_none() {
            *self = Self::new(true);
        } else {
            let since = *self.wrong_since.get_or_insert(now);
            self.good &= now - since < TIMEOUT;
        }
        wrong.filter(|_| !self.good)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRONG: Option<NotReady> = Some(NotReady::Leaderless);

    #[test]
    fn a_node_is_not_ready_before_it_has_its_configured_hubs() {
        let observation = Observation {
            reached: 4,
            lacks_hubs: true,
            ..Observation::default()
        };
        assert_eq!(observation.not_ready(), Some(NotReady::Starting));
    }

    #[test]
    fn only_a_lasting_problem_makes_a_node_unready_and_it_is_ready_again_at_once() {
        let mut hysteresis = Hysteresis::new(true);
        let began = Instant::now();
        assert_eq!(hysteresis.after(None, began), None);
        assert_eq!(hysteresis.after(WRONG, began + TIMEOUT), None);
        let almost = began + TIMEOUT * 2 - INTERVAL;
        assert_eq!(hysteresis.after(WRONG, almost), None);
        assert_eq!(hysteresis.after(WRONG, began + TIMEOUT * 2), WRONG);
        assert_eq!(hysteresis.after(None, began + TIMEOUT * 3), None);
        assert_eq!(hysteresis.after(WRONG, began + TIMEOUT * 4), None);
    }

    #[test]
    fn a_node_that_was_never_ready_is_unready_at_once() {
        let mut hysteresis = Hysteresis::new(false);
        let began = Instant::now();
        assert_eq!(hysteresis.after(WRONG, began), WRONG);
        assert_eq!(hysteresis.after(None, began + INTERVAL), None);
    }

    #[test]
    fn a_node_is_unready_only_if_other_nodes_could_serve_its_clients() {
        let observation = |reached, unreached| Observation {
            reached,
            unreached,
            ..Observation::default()
        };
        let leading = |lacks_room| Observation {
            leads: true,
            lacks_room,
            ..observation(3, 0)
        };
        let full = Observation {
            leads: false,
            ..leading(true)
        };
        let behind = |observation| Observation {
            behind: true,
            ..observation
        };
        let table = [
            (observation(0, 0), None),
            (observation(3, 0), None),
            (observation(1, 2), None),
            (observation(0, 3), WRONG),
            (full, None),
            (leading(false), None),
            (leading(true), Some(NotReady::DiskFull)),
            (behind(observation(2, 1)), Some(NotReady::CatchingUp)),
            (behind(observation(0, 3)), WRONG),
        ];
        for (nth, (observation, not_ready)) in table.into_iter().enumerate() {
            assert_eq!(observation.not_ready(), not_ready, "row {nth}");
        }
    }

    #[tokio::test]
    async fn probes_get_the_reason() {
        let (reporter, _health) = tonic_health::server::health_reporter();
        let readiness = Readiness::new(reporter).await;
        assert_eq!(readiness.not_ready(), Some(NotReady::Starting));
        readiness.set(Some(NotReady::DiskFull)).await;
        assert!(!readiness.is_ready());
        readiness.set(None).await;
        assert!(readiness.is_ready());
    }
}
