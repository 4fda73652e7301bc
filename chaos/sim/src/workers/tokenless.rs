//! Workers that echo no completion tokens, are slow, and run their turns and activities one after the other, as Java 1.5 does.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use longhaul_dispatch::{Attribution, Capabilities, LeaseId, TokenlessAnswer, WorkKind};
use longhaul_engine::InstanceKey;
use longhaul_engine::turn::Answer;
use longhaul_partition::{ActivityResult, Partition, ProposeError};
use longhaul_routing::{CompletionKind, ForwardedCompletion};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use xxhash_rust::xxh3::xxh3_64;

use super::worker_transport::{Handed, HandedActivity, HandedTurn, Item, Locked, unknown};
use super::{Turn, Worker, answered, result_of};
use crate::clients::key_of;
use crate::orchestrations;
use crate::sabotage::Sabotage;
use crate::trace_event::{Setback, TraceEvent};
use crate::world::{HUB, World};

const PROMISE: &str = "an answer counts only for the work that it answers";

/// A slow item takes up to 100 times as long, unless the faults end meanwhile.
const SLOW_STEP: Duration = Duration::from_millis(100);

/// Far more items than a stream gets while its worker runs one.
const QUEUED_MAX: usize = 10_000;

/// The leases of a run with such workers.
#[derive(Default)]
pub(crate) struct Leases {
    items: Mutex<BTreeMap<(u64, u64), Handed>>,
    /// Each leadership with the instances for which it has got an answer to a turn of another one.
    inherited: Mutex<BTreeSet<(u64, InstanceKey)>>,
}

impl Leases {
    pub(super) fn add(&self, lease: LeaseId, handed: &Handed) {
        self.items.lock().insert(lease.parts(), handed.clone());
    }

    fn item(&self, lease: LeaseId) -> Handed {
        self.items.lock()[&lease.parts()].clone()
    }
}

/// An answer without a token on its way to the leader.
#[derive(Clone)]
pub(crate) struct TokenlessWord {
    key: InstanceKey,
    /// The lease that it answers. Only the simulation knows it.
    lease: LeaseId,
    content: Content,
}

#[derive(Clone)]
enum Content {
    Turn(Answer),
    Result(HandedActivity, ActivityResult),
}

impl Worker {
    /// Opens a stream, and runs its items in order, also after it has ended. Batches of entities always have tokens.
    pub(super) async fn serve_in_order(&mut self) {
        let capabilities = Capabilities {
            accepts_task_aliases: self.world.sabotage() != Sabotage::NoTaskAliases,
            ..Capabilities::default()
        };
        let (queue, mut queued) = mpsc::channel(QUEUED_MAX);
        let receiving = self.serve(capabilities, move |handler, handed| match handed.item {
            Item::Batch(_) => handler.spawn(handed),
            Item::Turn(_) | Item::Activity(_) => {
                let has_room = queue.try_send((handler, handed)).is_ok();
                assert!(has_room, "a worker has more than {QUEUED_MAX} items");
            }
        });
        let running = async {
            while let Some((handler, handed)) = queued.recv().await {
                handler.run_without_token(handed).await;
            }
        };
        tokio::join!(biased; receiving, running);
    }

    async fn run_without_token(
        mut self,
        Handed {
            delivery,
            token,
            item,
        }: Handed,
    ) {
        let steps = match self.rng.below(30) {
            0 => self.rng.between(5, 100),
            1..4 => self.rng.between(1, 5),
            _ => 0,
        };
        for _ in 0..steps {
            if !self.world.healed() {
                tokio::time::sleep(SLOW_STEP).await;
            }
        }
        let (kind, key, content) = match item {
            Item::Turn(turn) => {
                let answer = match answer_to(&turn) {
                    Ok(answer) => answer,
                    Err(problem) => return self.world.broken("histories replay", problem),
                };
                let turn = Turn::new(delivery, token.clone(), turn);
                self.note(delivery, answered(&turn, &answer));
                (
                    WorkKind::Orchestration,
                    key_of(&turn.instance),
                    Content::Turn(answer),
                )
            }
            Item::Activity(activity) => {
                let result = result_of(self.run_activity(delivery, &activity.input).as_deref());
                (
                    WorkKind::Activity,
                    key_of(&activity.instance),
                    Content::Result(activity, result),
                )
            }
            Item::Batch(_) => unreachable!("batches are not queued"),
        };
        let lease = self.router.partitions().open_token(HUB, kind, &token);
        let word = TokenlessWord {
            key,
            lease: lease.expect("our token"),
            content,
        };
        self.say_without_token(word).await;
    }

    /// Sends an answer to the partition's leader, and repeats it until it has an outcome, as the frontend does.
    async fn say_without_token(&mut self, word: TokenlessWord) {
        let client = self.router.client(&word.key);
        let mut is_repeated = false;
        if let Some(partition) = client.here() {
            let judged = word.clone().judge(&self.world, &partition, false).await;
            is_repeated = judged.is_err() || !client.is_at(&partition);
            if !is_repeated {
                return self.end_stream_lease(&word);
            }
        }
        let kind = match word.content {
            Content::Turn(_) => CompletionKind::Turn,
            Content::Result(..) => CompletionKind::Activity,
        };
        let message = self
            .world
            .fill_locker(Locked::Tokenless(Box::new(word.clone())));
        let mut completion = ForwardedCompletion {
            hub: HUB,
            kind,
            message,
            is_repeated,
        };
        while let Err(error) = client.complete(completion.clone()).await {
            completion.is_repeated = true;
            self.try_again(&error).await;
        }
        self.end_stream_lease(&word);
    }

    fn end_stream_lease(&self, word: &TokenlessWord) {
        if let Content::Result(activity, _) = &word.content {
            let leases = self.router.worker_streams().leases();
            leases.answered_without_token(&word.key, activity.task_or_alias);
        }
    }
}

impl TokenlessWord {
    /// Applies the answer at the leader, and checks that the lease for which it counts could have got no other.
    pub(super) async fn judge(
        self,
        world: &World,
        partition: &Partition,
        is_repeated: bool,
    ) -> Result<(), ProposeError> {
        match self.content {
            Content::Turn(answer) => {
                judge_turn(
                    world,
                    partition,
                    (self.key, self.lease),
                    answer,
                    is_repeated,
                )
                .await
            }
            Content::Result(activity, result) => {
                judge_result(world, partition, &self.key, activity, result).await
            }
        }
    }
}

async fn judge_turn(
    world: &World,
    partition: &Partition,
    (key, answered): (InstanceKey, LeaseId),
    answer: Answer,
    is_repeated: bool,
) -> Result<(), ProposeError> {
    // The promise covers one answer for each instance to the turns of earlier leaders. Further ones get lost.
    if let Some(leadership) = partition.successor_of(answered)
        && !world
            .leases()
            .inherited
            .lock()
            .insert((leadership, key.clone()))
    {
        return unknown(world, partition, Setback::Stale).await;
    }
    let digest = digest_of(&answer);
    let found = match world.sabotage() {
        Sabotage::UnconfirmedAnswer => partition
            .any_turn_lease_of(&key)
            .map_or(Attribution::Late, Attribution::Lease),
        _ => partition.turn_lease_of(
            &key,
            TokenlessAnswer {
                digest,
                is_repeated,
            },
        ),
    };
    let lease = match found {
        Attribution::Lease(lease) => lease,
        Attribution::Late => return unknown(world, partition, Setback::Stale).await,
        Attribution::Unconfirmed => {
            world.count("answer unconfirmed");
            return Ok(());
        }
    };
    let Handed {
        delivery,
        item: Item::Turn(turn),
        ..
    } = world.leases().item(lease.id())
    else {
        unreachable!("the lease is that of a turn");
    };
    if answer_to(&turn).is_ok_and(|right| digest_of(&right) != digest) {
        world.broken(
            PROMISE,
            format!(
                "delivery {} of {} gets {answer:?}",
                delivery.number, turn.instance
            ),
        );
    }
    if partition.complete_turn(lease, answer).await? {
        let (instance, execution, past) = (turn.instance, turn.execution, turn.past.len());
        delivery.note_taken(
            world,
            TraceEvent::TurnTaken {
                delivery: delivery.number,
                instance,
                execution,
                past,
            },
        );
    }
    Ok(())
}

async fn judge_result(
    world: &World,
    partition: &Partition,
    key: &InstanceKey,
    ran: HandedActivity,
    result: ActivityResult,
) -> Result<(), ProposeError> {
    let Some(lease) = partition.activity_lease_of(key, ran.task_or_alias).await else {
        return unknown(world, partition, Setback::Stale).await;
    };
    let Handed {
        delivery,
        item: Item::Activity(leased),
        ..
    } = world.leases().item(lease.id())
    else {
        unreachable!("the lease is that of an activity");
    };
    if (&leased.execution, leased.task) != (&ran.execution, ran.task) {
        world.broken(
            PROMISE,
            format!(
                "delivery {} gets the result of {} {}",
                delivery.number, ran.execution, ran.task
            ),
        );
    }
    partition.complete_activity(lease, result).await?;
    delivery.note_taken(
        world,
        TraceEvent::ActivityTaken {
            delivery: delivery.number,
        },
    );
    Ok(())
}

fn answer_to(turn: &HandedTurn) -> Result<Answer, String> {
    orchestrations::answer(&[&turn.past[..], &[turn.started()], &turn.new].concat())
}

fn digest_of(answer: &Answer) -> u64 {
    xxh3_64(format!("{answer:?}").as_bytes())
}
