//! Tests of claims with streams, work and faults in random order. No stream may get more items than its limit, and in
//! the end all items must be completed and all slots free. Whenever the faults end, no item may stay queued beside an idle
//! stream for 2 s.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use proptest::{collection, prelude::*};
use tokio::task::AbortHandle;
use tokio::time::sleep;

use super::*;

const NODES: [NodeId; 3] = [ONE, TWO, THREE];

#[derive(Debug, Clone)]
enum Step {
    Create(NodeId),
    Open(NodeId, u32),
    /// Closes the stream with this number, modulo the number of streams.
    Close(usize),
    /// Completes the oldest item of a worker.
    Complete(usize),
    Abandon(usize, AbandonDelay),
    Cut(NodeId),
    Reconnect(NodeId),
    /// Holds back the responses to the claims of other nodes.
    Hold(NodeId),
    LetGo(NodeId),
    /// Drops the notices of work that arrive at a node.
    LoseNotices(NodeId),
    /// Ends all faults, and waits for the promise to idle streams.
    Heal,
    Wait(u64),
}

fn step() -> impl Strategy<Value = Step> {
    let node = || prop::sample::select(&NODES[..]);
    prop_oneof![
            6 => node().prop_map(Step::Create),
            3 => (node(), 1..4_u32).prop_map(|(node, limit)| Step::Open(node, limit)),
            1 => any::<usize>().prop_map(Step::Close),
            6 => any::<usize>().prop_map(Step::Complete),
            2 => any::<usize>().prop_map(|which| Step::Abandon(which, AbandonDelay::None)),
            3 => any::<usize>().prop_map(|which| Step::Abandon(which, AbandonDelay::Backoff)),
            1 => node().prop_map(Step::Cut),
            2 => node().prop_map(Step::Reconnect),
            1 => node().prop_map(Step::Hold),
            2 => node().prop_map(Step::LetGo),
    3 => node().prop_map(Step::LoseNotices),
    2 => Just(Step::Heal),
            3 => (0..5_u64).prop_map(Step::Wait),
        ]
}

/// The items that a worker has not completed.
type Hands = Arc<Mutex<Vec<Claimed>>>;

type Cut = Arc<Mutex<BTreeSet<NodeId>>>;

/// Returns whether an item has reached a stream over a link that is lost.
fn is_lost(item: &Claimed, node: NodeId, cut: &Cut) -> bool {
    let id = item.key().id.to_string();
    let leader = id.rsplit(' ').next().and_then(|it| it.parse().ok());
    let leader = NodeId(leader.expect("its node is in its name"));
    let cut = cut.lock();
    leader != node && (cut.contains(&leader) || cut.contains(&node))
}

struct Worker {
    node: NodeId,
    hands: Hands,
    job: AbortHandle,
}

struct Run {
    world: World,
    workers: Vec<Worker>,
    /// The instances, with the node that leads each.
    created: BTreeMap<String, NodeId>,
    done: BTreeSet<String>,
    /// Nodes that are cut off.
    cut: Cut,
    /// Items beyond the limits of streams.
    beyond: Arc<Mutex<Vec<String>>>,
}

impl Run {
    async fn start() -> Self {
        // Workers here keep their turns for any time.
        let world = World::apart_with(&NODES, Duration::ZERO).await;
        world.meet().await;
        Self {
            world,
            workers: Vec::new(),
            created: BTreeMap::new(),
            done: BTreeSet::new(),
            cut: Arc::default(),
            beyond: Arc::default(),
        }
    }

    async fn take(&mut self, step: Step) {
        match step {
            Step::Create(node) => {
                let id = format!("{} of {node}", self.created.len());
                self.world.node(node).create(&id).await;
                self.created.insert(id, node);
            }
            Step::Open(node, limit) => self.open(node, limit),
            Step::Close(which) => {
                if !self.workers.is_empty() {
                    let worker = self.workers.swap_remove(which % self.workers.len());
                    worker.job.abort();
                }
            }
            Step::Complete(which) => self.respond(which).await,
            Step::Abandon(which, delay) => {
                if let Some((node, item)) = self.drop_oldest(which) {
                    let node = self.world.node(node);
                    let lease = node.lease(&item);
                    node.partition().abandon(lease, delay);
                }
            }
            Step::Cut(node) => self.cut(node).await,
            Step::Reconnect(node) => {
                self.cut.lock().remove(&node);
                self.world.links.reconnect(node);
            }
            Step::Hold(node) => {
                self.world.node(node).handler.held.send_replace(true);
            }
            Step::LetGo(node) => {
                self.world.node(node).handler.held.send_replace(false);
            }
            Step::LoseNotices(node) => self.world.node(node).lose_notices(true),
            Step::Heal => self.heal().await,
            // tidy: the clock is paused.
            Step::Wait(millis) => sleep(Duration::from_millis(millis)).await,
        }
    }

    fn open(&mut self, node: NodeId, limit: u32) {
        let mut stream = self.world.node(node).stream_of([limit, 0, 0], None);
        let hands = Hands::default();
        let (held, beyond) = (hands.clone(), self.beyond.clone());
        let cut = self.cut.clone();
        let job = tokio::spawn(async move {
            while let Some(claimed) = stream.next().await {
                if is_lost(&claimed, node, &cut) {
                    continue;
                }
                let mut held = held.lock();
                held.push(claimed);
                if held.len() > limit as usize {
                    beyond
                        .lock()
                        .push(format!("{held:?} with a limit of {limit}"));
                }
            }
        });
        let job = job.abort_handle();
        self.workers.push(Worker { node, hands, job });
    }

    /// Removes the oldest item of a worker. Returns it with the node that leads its partition.
    fn drop_oldest(&self, which: usize) -> Option<(NodeId, Claimed)> {
        let worker = &self.workers[which.checked_rem(self.workers.len())?];
        let mut hands = worker.hands.lock();
        let item = (!hands.is_empty()).then(|| hands.remove(0))?;
        Some((self.created[item.key().id.as_str()], item))
    }

    async fn respond(&mut self, which: usize) {
        let Some((node, item)) = self.drop_oldest(which) else {
            return;
        };
        let node = self.world.node(node);
        // The lease may have ended in the meantime.
        if node.partition().turn_lease(node.lease(&item)).is_some() {
            node.respond_to_turn(&item).await;
            let first = self.done.insert(item.key().id.to_string());
            assert!(first, "{:?} was leased twice", item.key());
        }
    }

    /// Cuts a node off. Drops all items that workers have received over its links, because their leases end.
    async fn cut(&mut self, cut: NodeId) {
        self.cut.lock().insert(cut);
        for Worker { node, hands, .. } in &self.workers {
            hands.lock().retain(|item| !is_lost(item, *node, &self.cut));
        }
        self.world.links.cut_off(cut);
        // tidy: the clock is paused, and all jobs notice the fault.
        sleep(Duration::from_millis(1)).await;
    }

    /// Removes all faults. Checks that soon no item is queued, or no worker is idle.
    async fn heal(&self) {
        self.cut.lock().clear();
        let nodes = NODES.map(|id| self.world.node(id));
        for (id, node) in NODES.into_iter().zip(nodes) {
            self.world.links.reconnect(id);
            node.handler.held.send_replace(false);
            node.lose_notices(false);
        }
        until(|| nodes.iter().all(|it| it.is_linked())).await;
        let is_served = || {
            let queued: u64 = nodes
                .iter()
                .map(|it| it.partition().diagnostics().stats().queued)
                .sum();
            // Each completed turn has scheduled an activity, which no worker accepts.
            queued == self.done.len() as u64
                || self.workers.iter().all(|it| !it.hands.lock().is_empty())
        };
        let served = timeout(Duration::from_secs(2), until(is_served)).await;
        assert!(served.is_ok(), "an item stays queued beside an idle stream");
    }

    /// Removes all faults, and completes all items through one stream. If that is a new one, it asks all nodes for work. An old
    /// one depends on what its node has noted about them.
    async fn finish(mut self, keeps_stream: bool) {
        self.heal().await;
        let kept = self.workers.len().min(keeps_stream.into());
        for worker in self.workers.drain(kept..) {
            worker.job.abort();
        }
        if self.workers.is_empty() {
            self.open(ONE, 2);
        }
        let all = self.created.len();
        let begun = Instant::now();
        while self.done.len() < all {
            self.respond(0).await;
            // tidy: the clock is paused.
            sleep(Duration::from_millis(20)).await;
            let waiting = all - self.done.len();
            assert!(
                begun.elapsed() < Duration::from_secs(600),
                "{waiting} of {all} items never arrive"
            );
        }
        assert_eq!(*self.beyond.lock(), Vec::<String>::new());
        until(|| NODES.iter().all(|node| self.world.node(*node).out() == 0)).await;
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn limits_hold_and_all_items_are_completed_in_any_order_of_faults(
        steps in collection::vec(step(), 1..80),
        keeps_stream in prop::bool::weighted(0.7),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .build()
            .expect("a runtime");
        runtime.block_on(async {
            let mut run = Run::start().await;
            for step in steps {
                run.take(step).await;
            }
            run.finish(keeps_stream).await;
        });
    }
}
