//! Produces the logs of an old release: begins scripts, and does a random part of their work, on partitions at the old level.
//!
//! Calls and completions go into the trace like any others, so the invariants cover them. The clients continue the scripts later.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use longhaul_engine::command::{Batch, CreateInstance, DueTimer, ReusePolicy};
use longhaul_engine::history::entity_event::{self, OperationText};
use longhaul_engine::history::event::{self, INBOUND};
use longhaul_engine::mem::MemTables;
use longhaul_engine::message::Creation;
use longhaul_engine::tables::PartitionState;
use longhaul_engine::{Command, Effect, Reply, apply, outbox, outstanding};
use longhaul_partition::Clock;
use longhaul_storage::records::encode_batch;
use longhaul_types::{ExecutionId, FeatureLevel, PartitionId, PartitionMap, Timestamp};
use xxhash_rust::xxh3::xxh3_128;

use super::UpgradePlan;
use crate::clients::key_of;
use crate::orchestrations;
use crate::plan::{ClientOp, ClientScript};
use crate::replay::entities::guid;
use crate::rng::Rng;
use crate::script_progress::{Progress, Stories};
use crate::trace_event::{ClientResponse, Request, TraceEvent};
use crate::workers::EngineWorker;
use crate::world::World;

/// How long ago the old release has begun. With at most 1 ms for each entry, none is ahead of a node's clock.
const AGE: Duration = Duration::from_secs(2);

/// More than the number of instances and entities in a partition.
const ACTIVE_MAX: usize = 1_000;

/// The encoded batches of a partition, in the order of its log.
pub(super) type Log = Vec<Bytes>;

struct OldRelease<'a> {
    world: &'a World,
    map: &'a PartitionMap,
    rng: &'a mut Rng,
    now: Timestamp,
    partitions: Vec<(MemTables, Log)>,
    /// The effects that were not followed yet, each with its partition.
    effects: Vec<(PartitionId, Effect)>,
}

/// Runs the old release, and saves the progress of its scripts. Returns the log of each partition.
pub(super) fn run(
    world: &World,
    stories: &Stories,
    upgrade: UpgradePlan,
    map: &PartitionMap,
    rng: &mut Rng,
) -> anyhow::Result<Vec<Log>> {
    let empty = |id| (MemTables::new(PartitionState::new(id, map.clone())), vec![]);
    let mut old = OldRelease {
        world,
        map,
        rng,
        now: world.clock().now() - AGE,
        partitions: map.all().map(empty).collect(),
        effects: vec![],
    };
    if upgrade.level > FeatureLevel::V0_2 {
        for id in map.all() {
            old.commit(id, Command::RaiseFeatureLevel(upgrade.level))?;
        }
    }
    let mut requests = VecDeque::new();
    let scripts = world.plan().stories.iter().enumerate();
    for (number, story) in scripts.skip(upgrade.first_story) {
        let calls = old.first_requests(number, story)?;
        let progress = Progress {
            started: story.starts_its_instance(),
            steps: calls.len() as u64,
            done: upgrade.is_idle,
            ..Progress::default()
        };
        stories.save(number, &progress);
        requests.extend(calls);
    }
    while let Some(start) = requests.pop_front_if(|it| matches!(it, Request::Start { .. })) {
        old.call(start)?;
    }
    if upgrade.is_idle {
        while !old.effects.is_empty() {
            old.work(true)?;
        }
    } else {
        for _ in 0..old.rng.between(3, 50) {
            let calls = old.rng.percent(20);
            if let Some(request) = requests.pop_front_if(|_| calls) {
                old.call(request)?;
            }
            let acknowledges = old.rng.percent(60);
            old.work(acknowledges)?;
        }
    }
    for request in requests {
        if matches!(request, Request::Raise { .. }) {
            world.count("old event waits");
        }
        old.call(request)?;
    }
    old.count_waiting_work()?;
    Ok(old.partitions.into_iter().map(|(_, log)| log).collect())
}

impl OldRelease<'_> {
    /// Returns the requests of a script that the old release gets.
    fn first_requests(
        &mut self,
        number: usize,
        story: &ClientScript,
    ) -> anyhow::Result<Vec<Request>> {
        let instance = || story.instance.clone();
        Ok(match &story.deed {
            ClientOp::Run { input, .. } | ClientOp::Launch { input } => vec![Request::Start {
                instance: instance(),
                execution: format!("{:032x}", self.rng.roll()),
                input: input.clone(),
                not_before: None,
            }],
            ClientOp::Tell { events } => {
                Vec::from_iter((0..self.rng.between(1, *events)).map(|it| Request::Raise {
                    instance: instance(),
                    payload: format!("client-{number}/{it}"),
                }))
            }
            ClientOp::Signal { sayings } => {
                Vec::from_iter(sayings.iter().map(|it| Request::Signal {
                    entity: instance(),
                    request: guid(xxh3_128(it.said.tag.as_bytes())),
                    said: it.said.clone(),
                    due: it.delay.map(|delay| self.now + delay),
                    again: false,
                }))
            }
            other => bail!("the old release cannot begin {other:?}"),
        })
    }

    /// Commits a client's request.
    fn call(&mut self, request: Request) -> anyhow::Result<()> {
        let call = self.world.number();
        self.world.note(TraceEvent::Asked {
            call,
            request: request.clone(),
        });
        let id = self.map.at(key_of(request.instance()).hashed());
        let reply = self.commit(id, command(&request, self.now)?)?;
        ensure!(reply == Reply::Done, "{request:?} has the reply {reply:?}");
        self.world.note(TraceEvent::Responded {
            call,
            request,
            response: ClientResponse::Done,
        });
        Ok(())
    }

    /// Follows a random effect. Unless it `acknowledges` them, delivered messages also stay in their outbox.
    fn work(&mut self, acknowledges: bool) -> anyhow::Result<()> {
        if self.effects.is_empty() {
            return Ok(());
        }
        let index = usize::try_from(self.rng.below(self.effects.len() as u64))?;
        let (id, effect) = self.effects.swap_remove(index);
        let (tables, _) = &mut self.partitions[usize::from(id.0)];
        let mut worker = EngineWorker {
            world: self.world,
            tables,
            rng: self.rng,
            now: self.now,
        };
        let completion = match effect {
            Effect::TurnReady { key, .. } => worker.run_turn(&key)?,
            Effect::ActivityReady { key, seq, .. } => worker.run_activity(&key, seq)?,
            Effect::BatchReady { key } => worker.run_batch(&key)?,
            Effect::TimerArmed {
                key,
                execution,
                seq,
                fire_at,
            } if fire_at <= self.now => {
                let timer = DueTimer {
                    key,
                    execution,
                    seq,
                };
                self.commit(id, Command::FireTimers(vec![timer]))?;
                None
            }
            Effect::OutboxGrew { target } => return self.deliver(id, target, acknowledges),
            _ => None,
        };
        if let Some((command, taken)) = completion {
            let reply = self.commit(id, command)?;
            ensure!(reply == Reply::Done, "{taken} has the reply {reply:?}");
            self.world.note(taken);
        }
        Ok(())
    }

    fn deliver(
        &mut self,
        source: PartitionId,
        target: PartitionId,
        acknowledges: bool,
    ) -> anyhow::Result<()> {
        let (tables, _) = &mut self.partitions[usize::from(source.0)];
        let Some((delivery, _)) = outbox::next(tables, target, 0)? else {
            return Ok(());
        };
        let Reply::Received { through } = self.commit(target, delivery.into())? else {
            bail!("partition {target} has rejected the messages of partition {source}");
        };
        if acknowledges {
            self.commit(source, Command::AckOutbox { target, through })?;
        }
        Ok(())
    }

    /// Appends a command to a partition's log, and applies it.
    fn commit(&mut self, id: PartitionId, command: Command) -> anyhow::Result<Reply> {
        self.now = self.now + Duration::from_micros(self.rng.between(10, 1_000));
        let (tables, log) = &mut self.partitions[usize::from(id.0)];
        log.push(encode_batch(&Batch {
            now: self.now.into(),
            proposer: 0,
            number: 0,
            commands: vec![command.clone()],
        }));
        let outcome = apply(tables, self.now, command).context("cannot apply a command")?;
        let effects = outcome.effects.into_iter();
        let effects = effects.filter(|it| !matches!(it, Effect::StatusChanged { .. }));
        self.effects.extend(effects.map(|it| (id, it)));
        Ok(outcome.reply)
    }

    /// Counts the kinds of work that the old release leaves behind.
    fn count_waiting_work(&mut self) -> anyhow::Result<()> {
        for (tables, _) in &mut self.partitions {
            for effect in outstanding(tables, None, ACTIVE_MAX, self.now)?.effects {
                self.world.count(match effect {
                    Effect::TurnReady { .. } => "old turn waits",
                    Effect::ActivityReady { .. } => "old activity waits",
                    Effect::TimerArmed { .. } => "old timer waits",
                    Effect::BatchReady { .. } => "old operation waits",
                    Effect::OperationArmed { .. } => "old operation is scheduled",
                    _ => continue,
                });
            }
        }
        Ok(())
    }
}

/// Returns the command that the frontend proposes for a request.
fn command(request: &Request, now: Timestamp) -> anyhow::Result<Command> {
    let key = key_of(request.instance());
    Ok(match request {
        Request::Start {
            execution, input, ..
        } => Command::CreateInstance(Box::new(CreateInstance {
            key,
            creation: Creation {
                execution: ExecutionId::new(execution.as_str()),
                name: orchestrations::name(input).into(),
                version: None,
                input: Some(input.clone().into()),
                scheduled_start: None,
                tags: None,
                parent: None,
                parent_trace: None,
                request_fingerprint: 0,
            },
            reuse: ReusePolicy::Default,
            retry_window: Duration::ZERO,
        })),
        Request::Raise { payload, .. } => Command::RaiseEvent {
            key,
            event: event::event_raised(now, "said", Some(payload.as_bytes())),
        },
        Request::Signal {
            entity,
            request,
            said,
            due,
            ..
        } => {
            let input = said.input();
            let text = OperationText {
                request_id: request,
                operation: said.name,
                scheduled: *due,
                input: Some(input.as_bytes()),
                target: entity,
            };
            Command::SignalEntity {
                key,
                request_id: request.as_str().into(),
                event: entity_event::operation_signaled(INBOUND, now, text),
                due: *due,
            }
        }
        other => bail!("the old release does not get {other:?}"),
    })
}
