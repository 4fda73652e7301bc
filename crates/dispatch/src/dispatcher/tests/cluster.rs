//! Nodes with many partitions, a limiter and claims between them, on a paused clock. Commits take no time, and messages a tick.

mod backlogs;
mod deliveries;
mod fan_outs;
mod idle_check;
mod pools;
mod repeats;
mod settings;
mod tenants;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use bytes::Bytes;
use futures::{FutureExt, StreamExt};
use longhaul_limiter::{
    Change, Definition, HubQueues, Limiter, Limits, Priority, ReportResponse as Permits, SessionId,
    TenantKey,
};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::*;
use crate::claims::{
    Ask, Claim, ClaimTransport, Claims, Given, Leased, LeasesRequest, LinkId, Notice, Response,
    Sent,
};
use crate::{AbandonDelay, HostedPartition, StreamLease};

const TICK: Duration = Duration::from_millis(2);
const ACTIVITY_TIME: Duration = Duration::from_millis(20);

/// The leader of a partition.
#[derive(Clone)]
struct Leader {
    id: PartitionId,
    range: HashRange,
    ready: ReadyCounts,
    began: Instant,
    wakes_streams: bool,
    fixture: Arc<Mutex<Fixture>>,
}

impl Leader {
    fn new(id: PartitionId, range: HashRange, worker_streams: &WorkerStreams) -> Self {
        let (ready, policy) = (ReadyCounts::default(), RedeliveryPolicy::default());
        let leader_term = LeaderTerm {
            partition: id,
            first_partition: id,
            range,
            led: worker_streams.backlogs().lead(range),
            ready: ready.clone(),
            ..LeaderTerm::of_whole(1 + u64::from(id.0))
        };
        let fixture = Fixture {
            dispatcher: Dispatcher::new(leader_term, tokens(), policy),
            worker_streams: worker_streams.clone(),
            ..Fixture::new()
        };
        Self {
            id,
            range,
            ready,
            began: Instant::now(),
            wakes_streams: true,
            fixture: Arc::new(Mutex::new(fixture)),
        }
    }

    /// Runs `act` under the partition's lock, and then wakes streams.
    fn with<R>(&self, act: impl FnOnce(&mut Fixture) -> R) -> R {
        let mut fixture = self.fixture.lock();
        let now = Timestamp::EPOCH + self.began.elapsed();
        fixture.now = now;
        fixture.dispatcher.time_is(now);
        let result = act(&mut fixture);
        let Fixture {
            dispatcher,
            tables,
            worker_streams,
            ..
        } = &mut *fixture;
        dispatcher.sort(tables).expect("memory does not break");
        let (woken, worker_streams) = (
            std::mem::take(&mut dispatcher.effects.woken),
            worker_streams.clone(),
        );
        drop(fixture);
        for (hub, kind, class) in woken.into_iter().filter(|_| self.wakes_streams) {
            worker_streams.wake_for(hub, kind, &class, 1);
        }
        result
    }

    fn delay(&self, delayed: impl IntoIterator<Item = Delayed>) {
        for (offer, delay) in delayed {
            let this = self.clone();
            tokio::spawn(async move {
                // tidy: the clock is paused.
                tokio::time::sleep(delay).await;
                this.with(|it| it.dispatcher.offer_delayed(offer));
            });
        }
    }
}

impl HostedPartition for Leader {
    fn id(&self) -> PartitionId {
        self.id
    }

    fn range(&self) -> HashRange {
        self.range
    }

    fn ready(&self) -> &ReadyCounts {
        &self.ready
    }

    fn visit_dispatcher(&self, read: &mut dyn FnMut(&Dispatcher)) {
        read(&self.fixture.lock().dispatcher);
    }

    fn overdue_classes(&self) -> Vec<OverdueClass> {
        self.with(|it| report::overdue_classes(&it.dispatcher, it.now))
    }

    fn claim(
        &self,
        stream: &Arc<StreamState>,
        kind: WorkKind,
        share: Share,
        out: &mut VecDeque<Claimed>,
    ) -> Served {
        self.with(|it| {
            let (now, has_worker) = (it.now.into(), &|_: &Class, needed| {
                needed == Extensions::NONE
            });
            let request = ClaimRequest {
                stream,
                kind,
                share,
                now,
                hub_time: None,
                has_worker,
            };
            let served = it
                .dispatcher
                .claim(&mut it.tables, &request, &mut || 7, out);
            served.expect("memory does not break")
        })
    }

    fn take_back_undelivered(&self, lease: LeaseId, delay: AbandonDelay) {
        self.with(|it| it.dispatcher.note_undelivered(lease));
        self.delay(self.with(|it| it.abandon(lease, delay == AbandonDelay::Backoff)));
    }

    fn take_over(&self, _: &StreamLease, _: Option<&Arc<StreamState>>) -> Takeover {
        unreachable!("leaders do not change")
    }

    fn stream_lost(&self, stream: u64) {
        let delayed = self.with(|it| it.stream_lost(stream));
        self.delay(delayed);
    }

    fn stream_reconnects(&self, _: u64) {
        unreachable!("no node stops")
    }

    fn drain_foreign(&self, _: &BTreeSet<(NodeId, u64)>) {}

    fn yield_to(&self, _: &LeasesRequest) {
        unreachable!("leaders do not change")
    }
}

/// The links of one node. The id of a node is its index.
struct Links {
    from: NodeId,
    nodes: Arc<OnceLock<Vec<Claims>>>,
}

fn link(node: NodeId) -> LinkId {
    LinkId { node, number: 1 }
}

impl Links {
    fn reach(&self, to: LinkId) -> impl Future<Output = Claims> + use<> {
        let nodes = self.nodes.clone();
        async move {
            // tidy: the clock is paused.
            tokio::time::sleep(TICK / 2).await;
            nodes.get().expect("all have started")[to.node.0 as usize].clone()
        }
    }

    fn ask(&self, to: LinkId, ask: Ask) -> impl Future<Output = Response> + use<> {
        let from = link(self.from);
        self.reach(to).map(move |node| node.handle(from, ask))
    }
}

impl ClaimTransport for Links {
    fn claim(&self, leader: LinkId, _: HubId, claim: Claim) -> Sent<Given> {
        let given = self.ask(leader, Ask::Claim(claim)).map(|it| match it {
            Response::Given(given) => Ok(given),
            other => panic!("{other:?} for a claim"),
        });
        given.boxed()
    }

    fn report_leases(&self, _: LinkId, _: Leased) -> Sent<Vec<u64>> {
        unreachable!("leaders do not change")
    }

    fn tell(&self, leader: LinkId, ask: Ask) -> Sent<()> {
        self.ask(leader, ask).map(|_| Ok(())).boxed()
    }

    fn request_leases(&self, _: LinkId, _: LeasesRequest) -> Sent<()> {
        unreachable!("leaders do not change")
    }

    fn notify(&self, caller: LinkId, notice: Notice) {
        let (from, nodes) = (self.from, self.nodes.clone());
        tokio::spawn(async move {
            nodes.get().expect("all have started")[caller.node.0 as usize].on_notice(from, notice);
        });
    }

    fn encode(&self, _: &Claimed) -> Result<Bytes, String> {
        Ok(Bytes::new())
    }
}

/// A leader's session with the limiter.
struct Session {
    id: SessionId,
    job: Option<Arc<Notify>>,
}

struct Cluster {
    nodes: Vec<WorkerStreams>,
    leaders: Vec<(Leader, Session)>,
    /// `None` without a task queue.
    limiter: Option<Limiter>,
    /// The activities that each instance has yet to schedule: their name, and how many in each turn.
    plans: BTreeMap<String, (&'static str, Vec<usize>)>,
    /// The instance of each activity that a worker has got, in order.
    begun: Vec<String>,
    /// The instances that have completed, each with the number of activities that had begun by then.
    ended: Vec<(String, usize)>,
    /// The activities that their task queue has failed.
    failed: Vec<Failure>,
}

/// A worker at the first node.
struct Worker {
    stream: WorkerStream,
    /// Its items, and when it completes them.
    running: Vec<(Instant, Claimed)>,
}

impl Cluster {
    /// Starts nodes that lead this number of partitions together.
    fn new(nodes: usize, partitions: u16) -> Self {
        let count = PartitionCount::new(partitions).expect("a power of two");
        let map = longhaul_types::PartitionMap::from(count);
        let nodes = Vec::from_iter((0..nodes).map(|_| WorkerStreams::default()));
        let leaders = Vec::from_iter(count.all().zip(nodes.iter().cycle()).map(|(id, node)| {
            let range = map.range(id).expect("it is in the map");
            let session = Session {
                id: SessionId {
                    range,
                    term: 1,
                    number: 0,
                },
                job: None,
            };
            (Leader::new(id, range, node), session)
        }));
        let (all, ids) = (
            Arc::<OnceLock<_>>::default(),
            (0..nodes.len() as u64).map(NodeId),
        );
        let claims = ids.clone().zip(&nodes).map(|(from, node)| {
            let led = leaders.iter().skip(from.0 as usize).step_by(nodes.len());
            node.set_partitions(led.map(|(leader, _)| leader.clone()));
            tokio::spawn(node.repeat_wake_ups());
            let links = Arc::new(Links {
                from,
                nodes: all.clone(),
            });
            let claims = Claims::start(node, links);
            ids.clone()
                .filter(|it| *it != from)
                .for_each(|it| claims.link_opened(link(it)));
            claims
        });
        let claims: Vec<Claims> = claims.collect();
        all.get_or_init(|| claims);
        Self {
            nodes,
            leaders,
            limiter: None,
            plans: BTreeMap::new(),
            begun: Vec::new(),
            ended: Vec::new(),
            failed: Vec::new(),
        }
    }

    /// Creates a task queue that lists a name, beside those of its definition.
    fn define(&mut self, kind: WorkKind, name: &str, mut definition: Definition) {
        definition.names[kind as usize].push(name.to_owned());
        let change = Change {
            queues: [("jobs".into(), Some(definition))].into(),
            pause: None,
        };
        HubQueues::default().check(&change).expect("it is valid");
        let queues = Arc::new(HubQueues::default().changed(change));
        for (leader, _) in &self.leaders {
            leader.with(|it| it.dispatcher.define(&[(HUB, queues.clone())].into()));
        }
        self.limiter = Some(Limiter::new(1, queues, instant()));
    }

    fn leader(&self, id: &str) -> &Leader {
        let hash = Fixture::key(id).hashed();
        let found = self.leaders.iter().find(|(it, _)| it.range.covers(hash));
        &found.expect("the ranges cover all instances").0
    }

    /// Starts an orchestration that runs activities of one name: in each turn, as many as `steps` says.
    fn start(&mut self, id: &str, (name, activity): (&str, &'static str), steps: &[usize]) {
        self.plans.insert(
            id.to_owned(),
            (activity, steps.iter().rev().copied().collect()),
        );
        self.leader(id).with(|it| it.create(id, name));
    }

    fn worker(&self, limits: [u32; 3]) -> Worker {
        self.worker_with(None, limits)
    }

    fn worker_with(&self, filters: Option<Filters>, limits: [u32; 3]) -> Worker {
        let spec = StreamSpec {
            hub: HUB,
            worker_id: None,
            limits,
            filters,
            capabilities: Capabilities::default(),
        };
        Worker {
            stream: self.nodes[0].open(spec),
            running: Vec::new(),
        }
    }

    /// Lets a tick pass, in which each leader may send one report.
    async fn tick(&mut self) {
        // tidy: the clock is paused.
        tokio::time::sleep(TICK).await;
        let Some(limiter) = &mut self.limiter else {
            return;
        };
        if limiter.next_tick() <= instant() {
            limiter.tick(instant());
        }
        for (leader, session) in &mut self.leaders {
            leader.with(
                |Fixture {
                     dispatcher, tables, ..
                 }| {
                    dispatcher
                        .tend_task_queues(tables, 1_000, |_, _, _| true)
                        .expect("memory does not break");
                    self.failed.extend(
                        dispatcher
                            .flow_control
                            .take_failures(&dispatcher.leases, &dispatcher.heartbeats),
                    );
                    session.exchange(dispatcher, limiter);
                },
            );
        }
    }

    /// Lets a tick pass, in which a worker takes items, and completes those that are due. It completes a turn in the next tick.
    async fn work(&mut self, worker: &mut Worker) {
        self.tick().await;
        for (_, claimed) in worker
            .running
            .extract_if(.., |(due, _)| *due <= Instant::now())
        {
            self.respond(&claimed);
        }
        while let Some(Some(claimed)) = worker.stream.next().now_or_never() {
            let mut time = Duration::ZERO;
            if claimed.kind() == WorkKind::Activity {
                self.begun.push(instance_of(&claimed));
                time = ACTIVITY_TIME;
            }
            worker.running.push((Instant::now() + time, claimed));
        }
    }

    /// Lets a worker work until the condition holds. Panics after a minute.
    async fn work_until(&mut self, worker: &mut Worker, is_met: impl Fn(&Self) -> bool) {
        let began = Instant::now();
        while !is_met(self) {
            assert!(
                began.elapsed() < Duration::from_secs(60),
                "{} have ended",
                self.ended.len()
            );
            self.work(worker).await;
        }
    }

    fn respond(&mut self, claimed: &Claimed) {
        let (id, lease) = (
            instance_of(claimed),
            Tokens::named_lease(claimed.token()).expect("ours"),
        );
        let leader = self.leader(&id).clone();
        if claimed.kind() == WorkKind::Activity {
            return leader.with(|it| it.finish(lease));
        }
        let is_waiting = leader.with(|it| {
            it.dispatcher
                .tracker
                .activities(claimed.key())
                .next()
                .is_some()
        });
        let (name, steps) = self.plans.get_mut(&id).expect("it was started");
        let actions = if is_waiting {
            Vec::new()
        } else if let Some(activities) = steps.pop() {
            vec![activity(name); activities]
        } else {
            self.ended.push((id, self.begun.len()));
            vec![complete()]
        };
        leader.with(|it| it.respond(lease, actions));
    }

    /// Runs the turns that are ready, and no activities.
    async fn run_turns(&mut self) {
        let mut worker = self.worker([1_000, 0, 0]);
        for _ in 0..20 {
            self.work(&mut worker).await;
        }
    }
}

impl Session {
    fn exchange(&mut self, dispatcher: &mut Dispatcher, limiter: &mut Limiter) {
        if let Some((_, job)) = dispatcher.flow_control.take_new_sessions().pop() {
            self.job = Some(job);
        }
        let Some((gate, true)) = self
            .job
            .as_ref()
            .and_then(|it| dispatcher.flow_control.gate_of(HUB, it))
        else {
            return;
        };
        let report = match gate.has_news(self.id) {
            Some(false) if !limiter.has_news(self.id) => return,
            Some(_) => gate.report(self.id).expect("it is open"),
            None => {
                self.id.number += 1;
                gate.open(limiter.id(), self.id)
            }
        };
        match limiter.report(report, instant()) {
            Permits::Permits {
                grants,
                is_contended,
                ..
            } => gate.receive(self.id, grants, is_contended, instant()),
            Permits::Reopen { .. } => gate.close(),
        }
    }
}

/// Returns a task queue whose tenants are the ids up to a colon.
fn with_tenants(limits: Limits, tenant_limits: Limits) -> Definition {
    Definition {
        limits,
        tenant_limits,
        tenant: Some(TenantKey::IdPrefix(":".to_owned())),
        ..Definition::default()
    }
}

fn concurrency(count: u32) -> Limits {
    Limits {
        concurrency: Some(count),
        ..Limits::default()
    }
}

fn rate(per_second: u32) -> Limits {
    Limits {
        rate: longhaul_limiter::Rate::new(per_second, 1),
        ..Limits::default()
    }
}
