//! The slots of instances and the holders of a concurrency, with a real limiter.

use std::collections::BTreeMap;

use longhaul_engine::attention::{Reason, Selector};
use longhaul_engine::history::event::{event_raised, parent_info};
use longhaul_engine::instance::ParentLink;
use longhaul_limiter::{
    Account, Change, Definition, HubQueues, Limiter, Limits, Need, Pause,
    ReportResponse as Permits, SessionId, TenantKey,
};
use tokio::sync::Notify;

use super::*;
use crate::deadlocks::{Deadlock, Finding, Scope};
use crate::{StuckWork, Thresholds};

mod counting;
mod model;

const QUEUE: &str = "jobs";
const HERE: NodeId = NodeId(1);

/// A partition that runs the limiter of its task hub. Each method ends as a hold of the partition's lock does.
struct Limited {
    fixture: Fixture,
    queues: Arc<HubQueues>,
    limiter: Limiter,
    session: SessionId,
    job: Option<Arc<Notify>>,
}

fn instances(count: u32) -> Limits {
    Limits {
        instances: Some(count),
        ..Limits::default()
    }
}

fn listing_other(kind: WorkKind) -> Definition {
    let mut definition = Definition::default();
    definition.names[kind as usize] = vec!["Other".to_owned()];
    definition
}

fn scope() -> Scope {
    Scope {
        queue: QUEUE.into(),
        tenant: None,
    }
}

fn account() -> Account {
    Account {
        queue: QUEUE.into(),
        tenant: "".into(),
    }
}

impl Limited {
    /// Creates a task queue for the orchestration `Job`. Its tenants are the ids up to a colon.
    fn new(limits: Limits, tenant_limits: Limits) -> Self {
        let mut this = Self {
            fixture: Fixture::new(),
            queues: Arc::default(),
            limiter: Limiter::new(1, Arc::default(), instant()),
            session: SessionId {
                range: HashRange::around(0, 0),
                term: 1,
                number: 0,
            },
            job: None,
        };
        let has_tenants = tenant_limits != Limits::default();
        let mut definition = Definition {
            limits,
            tenant_limits,
            tenant: has_tenants.then(|| TenantKey::IdPrefix(":".to_owned())),
            ..Definition::default()
        };
        definition.names[WorkKind::Orchestration as usize] = vec!["Job".to_owned()];
        this.define(QUEUE, Some(definition));
        this
    }

    fn define(&mut self, name: &str, definition: Option<Definition>) {
        self.begin_change(name, definition);
        self.settle();
    }

    /// Changes the definitions, but does not sort or count anything yet.
    fn begin_change(&mut self, name: &str, definition: Option<Definition>) {
        self.queues = Arc::new(self.queues.changed(Change {
            queues: [(name.into(), definition)].into(),
            pause: None,
        }));
        self.limiter.define(self.queues.clone(), instant());
        let definitions = BTreeMap::from([(HUB, self.queues.clone())]);
        self.fixture.dispatcher.define(&definitions);
    }

    /// Creates or deletes another task queue for orchestrations, so that all work is sorted and counted again.
    fn change_another_queue(&mut self) {
        self.toggle_queue_for(WorkKind::Orchestration);
    }

    fn toggle_queue_for(&mut self, kind: WorkKind) {
        let is_missing = self.queues.get(kind.name()).is_none();
        self.define(kind.name(), is_missing.then(|| listing_other(kind)));
    }

    /// Returns the instances whose records the next slice of a count reads, in that order.
    fn next_slice(&mut self, limit: usize) -> Vec<String> {
        let Fixture {
            dispatcher, tables, ..
        } = &mut self.fixture;
        let keys = dispatcher.flow_control.next_uncounted(tables, HUB, limit);
        let keys = keys.expect("memory does not break");
        keys.iter().map(|it| it.id.to_string()).collect()
    }

    /// Sorts and counts one instance at a time, and exchanges reports until the limiter has nothing to say.
    fn settle(&mut self) {
        let Fixture {
            dispatcher, tables, ..
        } = &mut self.fixture;
        for _ in 0..1_000 {
            dispatcher
                .tend_task_queues(tables, 1, |_, _, _| true)
                .expect("memory does not break");
            dispatcher.sort(tables).expect("memory does not break");
            if let Some((_, job)) = dispatcher.flow_control.take_new_sessions().pop() {
                self.job = Some(job);
            }
            let is_sorted = dispatcher.flow_control.resortings(None).is_some();
            let job = self.job.as_ref().expect("it has limits");
            let (gate, is_counted) = dispatcher
                .flow_control
                .gate_of(HUB, job)
                .expect("it is its job");
            let report = match gate.has_news(self.session) {
                _ if !is_counted || !is_sorted => continue,
                Some(false) if !self.limiter.has_news(self.session) => return,
                Some(_) => gate.report(self.session).expect("it is open"),
                None => {
                    self.session.number += 1;
                    gate.open(self.limiter.id(), self.session)
                }
            };
            match self.limiter.report(report, instant()) {
                Permits::Permits {
                    grants,
                    is_contended,
                    ..
                } => {
                    gate.receive(self.session, grants, is_contended, instant());
                }
                Permits::Reopen { .. } => gate.close(),
            }
        }
        panic!("reports never end");
    }

    fn apply(&mut self, command: Command) {
        self.fixture.apply(command);
        self.settle();
    }

    /// Creates instances, each a second after the last.
    fn create(&mut self, ids: &[&str]) {
        for id in ids {
            self.fixture.now = self.fixture.now + Duration::from_secs(1);
            self.fixture.create(id, "Job");
        }
        self.settle();
    }

    /// Creates a sub-orchestration of an orchestration that no task queue lists.
    fn create_child(&mut self, id: &str) {
        self.fixture.create(id, "Job");
        let (instance, execution) = (InstanceId::trusted("parent"), ExecutionId::new("first"));
        let link = ParentLink {
            origin: None,
            info: parent_info(1, "Parse", None, &instance, &execution),
            instance,
            execution,
            task_id: 1,
            seq: 1,
        };
        let child = self.fixture.tables.instances.get_mut(&Fixture::key(id));
        child.expect("just created").parent = Some(Arc::new(link));
        self.settle();
    }

    fn terminate(&mut self, id: &str) {
        self.apply(Command::Terminate {
            key: Fixture::key(id),
            output: None,
            recurse: false,
        });
    }

    /// Claims twice, because a lane gets permits only after a stream has asked for its items.
    fn claim(&mut self, stream: &WorkerStream, kind: WorkKind) -> Vec<(LeaseId, String)> {
        let mut all = Vec::new();
        for _ in 0..2 {
            all.extend(self.fixture.claim_unchecked(stream, kind));
            self.settle();
        }
        all.iter()
            .map(|it| (lease_of(it), instance_of(it)))
            .collect()
    }

    #[track_caller]
    fn claim_only(&mut self, stream: &WorkerStream, expected: &str) -> LeaseId {
        let (leases, ids): (Vec<_>, Vec<_>) = self
            .claim(stream, WorkKind::Orchestration)
            .into_iter()
            .unzip();
        assert_eq!(ids, [expected]);
        leases[0]
    }

    #[track_caller]
    fn claim_nothing(&mut self, stream: &WorkerStream) {
        assert_eq!(self.claim(stream, WorkKind::Orchestration), []);
    }

    fn respond(&mut self, lease: LeaseId, actions: Vec<Action>) {
        self.fixture.respond(lease, actions);
        self.settle();
    }

    fn abandon(&mut self, lease: LeaseId) {
        let delayed = self.fixture.abandon(lease, true);
        self.fixture.delayed.extend(delayed);
        self.settle();
    }

    fn lose(&mut self, stream: &WorkerStream) {
        let delayed = self.fixture.stream_lost(stream.state.id);
        self.fixture.delayed.extend(delayed);
        self.settle();
    }

    fn pass(&mut self, time: Duration) {
        self.fixture.now = self.fixture.now + time;
        self.fixture.dispatcher.time_is(self.fixture.now);
    }

    fn end_delays(&mut self) {
        self.pass(Duration::from_secs(60));
        for (offer, _) in std::mem::take(&mut self.fixture.delayed) {
            self.fixture.dispatcher.offer_delayed(offer);
        }
        self.settle();
    }

    fn status(&self, id: &str) -> Option<Status> {
        let instance = self.fixture.tables.instances.get(&Fixture::key(id));
        instance.map(|it| it.status)
    }

    /// Returns the instances with a slot, after checking that the stats agree.
    fn holders(&self) -> Vec<String> {
        let dispatcher = &self.fixture.dispatcher;
        let holders =
            report::holders(dispatcher, (HUB, &scope(), Need::Start), usize::MAX, HERE).instances;
        let stats = report::queue_stats(dispatcher, None);
        let counted: u64 = stats.values().map(|it| it.instances).sum();
        // A negative zero would be printed with its sign.
        assert!(stats.values().all(|it| it.per_second.is_sign_positive()));
        assert_eq!(counted, holders.len() as u64);
        holders.iter().map(|(id, _)| id.to_string()).collect()
    }

    /// Returns the instances that a scan finds in a deadlock.
    fn deadlocked(&self) -> Vec<String> {
        let dispatcher = &self.fixture.dispatcher;
        let stuck = StuckWork::find(
            dispatcher,
            self.fixture.now.into(),
            Thresholds::default(),
            |_, _, _| None,
        );
        let mut keys = Vec::new();
        for mut source in stuck.sources(Some(HUB), &Selector::default()) {
            while let Some(key) = stuck.list(dispatcher, &mut source, 1).pop() {
                keys.push(key);
            }
        }
        keys.retain(|key| {
            stuck
                .flag_of(dispatcher, key)
                .is_some_and(|it| it.reason == Reason::Deadlocked)
        });
        keys.iter().map(|key| key.id.to_string()).collect()
    }
}

fn one_slot() -> (Limited, WorkerStream) {
    let limited = Limited::new(instances(1), Limits::default());
    let stream = limited.fixture.stream(10, None);
    (limited, stream)
}

#[tokio::test(start_paused = true)]
async fn a_slot_lasts_through_a_suspension_a_change_and_a_takeover() {
    let (mut limited, slow) = one_slot();
    limited.create(&["a", "b"]);
    limited.claim_only(&slow, "a");
    let (key, reason) = (Fixture::key("a"), None);
    limited.apply(Command::Suspend { key, reason });
    limited.claim_nothing(&slow);

    limited.pass(Duration::from_secs(11));
    limited
        .fixture
        .dispatcher
        .check_leases(Duration::from_secs(10));
    limited.change_another_queue();
    let other = limited.fixture.stream(10, None);
    let lease = limited.claim_only(&other, "a");

    let begun = limited
        .fixture
        .dispatcher
        .leases
        .begin_turn(lease)
        .expect("it is leased");
    limited.change_another_queue();
    limited.claim_nothing(&other);
    assert_eq!(
        limited.fixture.complete(&begun.context, Vec::new()),
        Reply::Done
    );
    limited.settle();
    limited.claim_nothing(&other);
    assert_eq!(limited.holders(), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn the_reason_why_a_worker_gets_no_item_is_also_known_at_the_gate() {
    let (mut limited, old) = one_slot();
    let _new = limited.fixture.stream_with(Capabilities {
        extensions: Extensions {
            large_payloads: true,
            ..Extensions::NONE
        },
        ..Capabilities::default()
    });
    limited.create(&["a"]);
    let key = Fixture::key("a");
    let event = event_raised(limited.fixture.now, "Go", Some(b"blob:v1:payloads:1"));
    let raise = Command::RaiseEvent {
        key: key.clone(),
        event,
    };
    limited.apply(raise);
    limited.claim_nothing(&old);
    let Fixture {
        dispatcher,
        worker_streams,
        ..
    } = &limited.fixture;
    let work = (
        WorkKind::Orchestration,
        &Class::new("Job".into(), None, None),
    );
    let blocked = worker_streams.blocked(dispatcher, &key, work, NodeId(1));
    let blocked = Vec::from_iter(blocked.iter().map(|it| (it.stream.stream, it.reason)));
    assert_eq!(blocked, [(old.state.id, Blocked::MissingExtension)]);
}

#[tokio::test(start_paused = true)]
async fn a_held_first_turn_frees_its_slot_and_needs_one_to_begin() {
    let (mut limited, bad) = one_slot();
    limited.create(&["a", "b"]);
    let lease = limited.claim_only(&bad, "a");
    let mut held = HeldItems(&mut limited.fixture.dispatcher);
    assert!(held.hold(lease, holds::mismatch(), usize::MAX));
    held.refill();
    limited.settle();
    let other = limited.claim_only(&bad, "b");

    let good = limited.fixture.stream(10, None);
    limited.claim_nothing(&good);
    limited.respond(other, vec![complete()]);
    limited.claim_only(&good, "a");
    assert_eq!(limited.holders(), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn a_held_activity_returns_its_permit_and_its_rate_token() {
    let limits = Limits {
        concurrency: Some(1),
        rate: longhaul_limiter::Rate::new(1, 1),
        ..Limits::default()
    };
    let mut limited = Limited::new(limits, Limits::default());
    let [bad, good] = [0; 2].map(|_| limited.fixture.stream(10, None));
    limited.create(&["a"]);
    tokio::time::advance(Duration::from_secs(1)).await;
    let turn = limited.claim_only(&bad, "a");
    limited.respond(turn, vec![activity("Ship")]);
    tokio::time::advance(Duration::from_secs(1)).await;
    let (lease, _) = limited.claim(&bad, WorkKind::Activity).remove(0);
    let mut held = HeldItems(&mut limited.fixture.dispatcher);
    assert!(held.hold(lease, holds::mismatch(), usize::MAX));
    held.refill();
    limited.settle();
    assert_eq!(limited.claim(&good, WorkKind::Activity).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_lost_first_turn_keeps_its_slot_only_if_its_response_may_be_committed() {
    for (has_responded, holders) in [(false, &[][..]), (true, &["a"][..])] {
        let (mut limited, stream) = one_slot();
        limited.create(&["a"]);
        let lease = limited.claim_only(&stream, "a");
        if has_responded {
            limited
                .fixture
                .dispatcher
                .leases
                .begin_turn(lease)
                .expect("it is leased");
            limited.fixture.dispatcher.settle(lease, Settled::Unknown);
        }
        limited.lose(&stream);
        assert_eq!(limited.holders(), holders);
        let can_complete = limited
            .fixture
            .dispatcher
            .leases
            .begin_turn(lease)
            .is_some();
        assert_eq!(can_complete, has_responded);
    }
}

#[tokio::test(start_paused = true)]
async fn first_turns_that_keep_coming_back_go_behind_all_others() {
    for (limits, tenant_limits) in [
        (instances(1), Limits::default()),
        (Limits::default(), instances(1)),
    ] {
        let mut limited = Limited::new(limits, tenant_limits);
        let stream = limited.fixture.stream(10, None);
        limited.create(&["old1", "old2"]);
        for _ in 0..2 {
            for id in ["old1", "old2"] {
                let lease = limited.claim_only(&stream, id);
                limited.abandon(lease);
            }
            assert!(limited.holders().is_empty());
            limited.end_delays();
        }
        limited.create(&["new1", "new2"]);
        for id in ["new1", "new2", "old1", "old2"] {
            let lease = limited.claim_only(&stream, id);
            limited.respond(lease, vec![complete()]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn work_at_a_gate_is_pending_unless_a_limit_or_a_pause_applies_to_it() {
    let mut limited = Limited::new(Limits::default(), instances(1));
    limited.create(&["a:1", "a:2", "b:1"]);
    let pending = |limited: &Limited| {
        report::backlog(&limited.fixture.dispatcher, None)[0].pending(&limited.queues)
    };
    // One item is offered, so that a stream asks for the others.
    assert_eq!(pending(&limited), 1);

    let mut definition = limited
        .queues
        .get(QUEUE)
        .expect("defined")
        .definition
        .clone();
    definition.tenant_limits = Limits::default();
    for concurrency in [None, Some(1)] {
        definition.limits.concurrency = concurrency;
        limited.define(QUEUE, Some(definition.clone()));
        assert_eq!(pending(&limited), 3);
    }

    definition.pause = Some(Pause::default());
    limited.define(QUEUE, Some(definition));
    assert_eq!(pending(&limited), 0);
}

#[tokio::test(start_paused = true)]
async fn a_lent_slot_lets_one_waiting_child_begin_above_the_limit() {
    let (mut limited, stream) = one_slot();
    limited.create(&["a", "root"]);
    let lease = limited.claim_only(&stream, "a");
    limited.respond(lease, Vec::new());
    limited.create_child("x");
    limited.create_child("y");
    for id in ["root", "y", "missing"] {
        limited.fixture.dispatcher.lend_slot(&Fixture::key(id));
    }
    limited.change_another_queue();
    assert_eq!(limited.holders(), ["a", "y"]);

    let lease = limited.claim_only(&stream, "y");
    limited.abandon(lease);
    limited.end_delays();
    limited.claim_nothing(&stream);
    assert_eq!(limited.holders(), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn only_waiting_children_ask_for_searches_and_ever_more_rarely() {
    async fn count_searches(limited: &mut Limited) -> usize {
        let mut count = 0;
        for _ in 0..600 {
            tokio::time::advance(Duration::from_secs(1)).await;
            count += limited
                .fixture
                .dispatcher
                .flow_control
                .take_due_searches(10)
                .len();
        }
        count
    }
    let (mut limited, _stream) = one_slot();
    limited.create(&["root"]);
    assert_eq!(count_searches(&mut limited).await, 0);
    limited.create_child("x");
    let count = count_searches(&mut limited).await;
    assert!((20..35).contains(&count), "{count}");
    limited.terminate("x");
    assert_eq!(count_searches(&mut limited).await, 0);
}

#[tokio::test(start_paused = true)]
async fn children_need_attention_for_as_long_as_their_deadlock_lasts() {
    let (mut limited, _stream) = one_slot();
    limited.create(&["root"]);
    limited.create_child("x");
    limited.create_child("y");
    let deadlock = Finding::Deadlock(Deadlock {
        scope: scope(),
        queues: vec![QUEUE.into()],
    });
    for (finding, expected) in [
        (&deadlock, &["x", "y"][..]),
        (&Finding::Nothing, &[]),
        (&deadlock, &["x", "y"]),
    ] {
        limited.fixture.dispatcher.flow_control.note_search(
            HUB,
            &account(),
            finding,
            limited.fixture.dispatcher.now,
        );
        assert_eq!(limited.deadlocked(), expected);
    }
    limited.terminate("x");
    assert_eq!(limited.deadlocked(), ["y"]);
    let raised = Definition {
        limits: instances(2),
        ..limited
            .queues
            .get(QUEUE)
            .expect("defined")
            .definition
            .clone()
    };
    limited.define(QUEUE, Some(raised));
    assert!(limited.deadlocked().is_empty());
}

#[tokio::test(start_paused = true)]
async fn activities_that_outlive_their_instances_are_listed_first_until_they_end() {
    let limits = Limits {
        concurrency: Some(3),
        ..Limits::default()
    };
    let mut limited = Limited::new(limits, Limits::default());
    let stream = limited.fixture.stream(10, None);
    let mut leases = Vec::new();
    for (id, actions) in [
        ("living", vec![activity("Export")]),
        ("replaced", vec![activity("Export")]),
        ("completed", vec![activity("Export"), complete()]),
    ] {
        limited.create(&[id]);
        let turn = limited.claim_only(&stream, id);
        limited.respond(turn, actions);
        if id == "completed" {
            limited
                .fixture
                .dispatcher
                .tracker
                .set_ended(&Fixture::key(id), true);
        }
        leases.extend(limited.claim(&stream, WorkKind::Activity));
    }
    limited.fixture.replace("replaced", "Job");
    limited.settle();

    let running = report::holders(
        &limited.fixture.dispatcher,
        (HUB, &scope(), Need::Run),
        3,
        HERE,
    )
    .running;
    let listed = Vec::from_iter(running.iter().map(|it| (it.id.as_str(), it.is_orphaned)));
    assert_eq!(
        listed,
        [("replaced", true), ("completed", true), ("living", false)]
    );
    let (node, number) = (HERE, stream.state.id);
    assert!(running.iter().all(|it| it.stream
        == Some(StreamAddress {
            node,
            stream: number
        })));

    let minute = Duration::from_secs(60);
    let orphans = |limited: &Limited| {
        let (_, it) =
            report::orphans(&limited.fixture.dispatcher, None, minute, HERE).pop_first()?;
        Some((it.count, it.oldest.id.to_string(), it.is_hanging))
    };
    assert_eq!(orphans(&limited), Some((2, "replaced".to_owned(), false)));
    limited.pass(minute);
    assert_eq!(orphans(&limited), Some((2, "replaced".to_owned(), true)));
    limited.fixture.finish(leases[1].0);
    assert_eq!(orphans(&limited), Some((1, "completed".to_owned(), true)));
    limited.lose(&stream);
    assert_eq!(orphans(&limited), None);
}
