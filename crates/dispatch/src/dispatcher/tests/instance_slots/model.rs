//! Random events around first turns. The holders of slots must be those of a simple model, and never more than the limit.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

const IDS: [&str; 5] = ["t:a", "t:b", "t:c", "t:d", "t:e"];
const LIMIT: usize = 2;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Creates an instance, or replaces it.
    Start,
    Suspend,
    Resume,
    Terminate,
    Claim,
    Complete,
    /// A response arrives under any lease that there has ever been.
    CompleteLate,
    BeginCompletion,
    Commit,
    /// The caller of a response goes away, while its command stays in the log.
    GiveUpWaiting,
    ApplyFromLog,
    Abandon,
    AbandonAtOnce,
    LoseStream,
    OfferSlowTurns,
    EndDelays,
    ChangeAnotherQueue,
}

/// The lease of a first turn.
struct AtWorker {
    lease: LeaseId,
    stream: u64,
    has_responded: bool,
}

struct World {
    limited: Limited,
    streams: [WorkerStream; 2],
    at_workers: BTreeMap<String, AtWorker>,
    /// Instances whose first turn was lost after its response.
    in_doubt: BTreeSet<String>,
    leases: Vec<LeaseId>,
    committing: Vec<BegunTurn>,
    in_log: Vec<BegunTurn>,
}

fn take<T>(all: &mut Vec<T>, pick: usize) -> Option<T> {
    (!all.is_empty()).then(|| all.remove(pick % all.len()))
}

impl World {
    fn new(is_per_tenant: bool) -> Self {
        let (limit, none) = (instances(LIMIT as u32), Limits::default());
        let limited = if is_per_tenant {
            Limited::new(none, limit)
        } else {
            Limited::new(limit, none)
        };
        Self {
            streams: [(); 2].map(|()| limited.fixture.stream(10, None)),
            limited,
            at_workers: BTreeMap::new(),
            in_doubt: BTreeSet::new(),
            leases: Vec::new(),
            committing: Vec::new(),
            in_log: Vec::new(),
        }
    }

    fn is_pending(&self, id: &str) -> bool {
        self.limited.status(id) == Some(Status::Pending)
    }

    /// The model. A first turn that is given up has no effect afterwards.
    fn give_up(&mut self, id: &str) {
        self.at_workers.remove(id);
        self.in_doubt.remove(id);
        self.in_log.retain(|it| it.context.key.id.as_str() != id);
        self.committing
            .retain(|it| it.context.key.id.as_str() != id);
    }

    /// Claims turns. A later turn ends its instance at once.
    fn claim(&mut self, stream: usize) {
        for (lease, id) in self
            .limited
            .claim(&self.streams[stream], WorkKind::Orchestration)
        {
            if self.is_pending(&id) {
                self.in_doubt.remove(&id);
                self.leases.push(lease);
                let stream = self.streams[stream].state.id;
                self.at_workers.insert(
                    id,
                    AtWorker {
                        lease,
                        stream,
                        has_responded: false,
                    },
                );
            } else {
                self.limited.respond(lease, vec![complete()]);
            }
        }
    }

    fn lose(&mut self, stream: usize) {
        let new = self.limited.fixture.stream(10, None);
        let lost = std::mem::replace(&mut self.streams[stream], new);
        self.limited.lose(&lost);
        let turns = self
            .at_workers
            .iter()
            .filter(|(_, it)| it.stream == lost.state.id);
        for (id, has_responded) in
            Vec::from_iter(turns.map(|(id, it)| (id.clone(), it.has_responded)))
        {
            if has_responded {
                self.at_workers.remove(&id);
                self.in_doubt.insert(id);
            } else {
                self.give_up(&id);
            }
        }
    }

    /// Lets the worker of a first turn act.
    fn work(&mut self, step: Step, pick: usize) -> Option<()> {
        let index = pick.checked_rem(self.at_workers.len())?;
        let (id, turn) = self.at_workers.iter_mut().nth(index)?;
        let (id, lease, fixture) = (id.clone(), turn.lease, &mut self.limited.fixture);
        match step {
            Step::Complete => fixture.respond(lease, Vec::new()),
            Step::BeginCompletion => {
                turn.has_responded = true;
                self.committing
                    .extend(fixture.dispatcher.leases.begin_turn(lease));
            }
            _ => {
                let delayed = fixture.abandon(lease, matches!(step, Step::Abandon));
                fixture.delayed.extend(delayed);
                self.give_up(&id);
            }
        }
        Some(())
    }

    fn step(&mut self, step: Step, pick: usize) {
        let id = IDS[pick % IDS.len()];
        let (key, reason, fixture) = (Fixture::key(id), None, &mut self.limited.fixture);
        match step {
            Step::Start
                if fixture.tables.instances.get(&key).is_some_and(|it| {
                    it.effective_status() == Status::Suspended || it.status == Status::Suspended
                }) => {}
            Step::Start => {
                fixture.replace(id, "Job");
                self.give_up(id);
            }
            Step::Suspend => self.limited.apply(Command::Suspend { key, reason }),
            Step::Resume => self.limited.apply(Command::Resume { key, reason }),
            Step::Terminate => self.limited.terminate(id),
            Step::Claim => self.claim(pick % 2),
            Step::Complete | Step::BeginCompletion | Step::Abandon | Step::AbandonAtOnce => {
                self.work(step, pick);
            }
            Step::CompleteLate => {
                if let Some(lease) = take(&mut self.leases, pick) {
                    fixture.respond(lease, Vec::new());
                }
            }
            Step::Commit => {
                if let Some(turn) = take(&mut self.committing, pick) {
                    fixture.complete(&turn.context, Vec::new());
                    fixture.dispatcher.settle(turn.id, Settled::Over);
                }
            }
            Step::GiveUpWaiting => {
                if let Some(turn) = take(&mut self.committing, pick) {
                    fixture.dispatcher.settle(turn.id, Settled::Unknown);
                    self.in_log.push(turn);
                }
            }
            Step::ApplyFromLog => {
                if let Some(turn) = take(&mut self.in_log, pick) {
                    fixture.complete(&turn.context, Vec::new());
                }
            }
            Step::LoseStream => self.lose(pick % 2),
            Step::OfferSlowTurns => {
                self.limited.pass(Duration::from_secs(60));
                self.limited
                    .fixture
                    .dispatcher
                    .check_leases(Duration::from_secs(1));
            }
            Step::EndDelays => self.limited.end_delays(),
            Step::ChangeAnotherQueue => self.limited.toggle_queue_for(WorkKind::ALL[pick % 2]),
        }
        self.limited.settle();
        for id in IDS {
            if !self.is_pending(id) {
                self.at_workers.remove(id);
                self.in_doubt.remove(id);
            }
        }
    }

    fn expected_holders(&self) -> Vec<&'static str> {
        let holds = |id: &&str| match self.limited.status(id) {
            Some(Status::Pending) => {
                self.at_workers.contains_key(*id) || self.in_doubt.contains(*id)
            }
            status => status.is_some_and(|it| !it.is_terminal()),
        };
        IDS.into_iter().filter(holds).collect()
    }

    /// Lets sound workers begin as many instances as the limit allows.
    fn calm_down(&mut self) {
        while !self.committing.is_empty() {
            self.step(Step::Commit, 0);
        }
        for stream in 0..2 {
            self.step(Step::LoseStream, stream);
        }
        self.step(Step::EndDelays, 0);
        for _ in 0..4 * IDS.len() {
            self.step(Step::Claim, 0);
            self.step(Step::Complete, 0);
        }
    }
}

fn any_step() -> impl Strategy<Value = Step> {
    use Step::*;
    let rare = [
        Suspend,
        Resume,
        Terminate,
        Complete,
        CompleteLate,
        Commit,
        ApplyFromLog,
        Abandon,
        AbandonAtOnce,
        OfferSlowTurns,
        EndDelays,
        ChangeAnotherQueue,
    ];
    let frequent = [
        Start,
        Claim,
        Claim,
        BeginCompletion,
        GiveUpWaiting,
        LoseStream,
    ];
    proptest::sample::select([&rare[..], &frequent, &frequent].concat())
}

proptest! {
    #[test]
    fn a_slot_lasts_from_the_lease_of_the_first_turn_until_that_is_given_up_or_the_instance_ends(
        is_per_tenant in any::<bool>(),
        steps in proptest::collection::vec((any_step(), 0..60_usize), 1..120),
    ) {
        // With the clock paused, no permit expires.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()?;
        let _entered = runtime.enter();
        let mut world = World::new(is_per_tenant);
        for (step, pick) in steps {
            world.step(step, pick);
            let expected = world.expected_holders();
            prop_assert!(expected.len() <= LIMIT, "{expected:?} after {step:?}");
            prop_assert_eq!(world.limited.holders(), expected, "after {:?}", step);
        }
        world.calm_down();
        let waits = IDS.iter().any(|id| world.is_pending(id));
        prop_assert!(!waits || world.expected_holders().len() == LIMIT, "a slot is lost");
    }
}
