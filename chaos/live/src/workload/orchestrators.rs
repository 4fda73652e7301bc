//! The orchestrations, activities and entities of the workload, as a worker runs them.

use std::sync::Arc;
use std::time::Duration;

use longhaul::orchestration::Entity;
use longhaul::{Ctx, Data, Event, Program, Remote, Result, Task, join_all};
use serde::{Deserialize, Serialize};
use serde_json::{Value, to_value};

use super::{
    ledger::Ledger,
    shapes::{
        ADD, Done, EFFECT, EVENT, LAST_EVENT, READ, RENEWS_AFTER, Shape, Transferred, booking,
        deposit, relayed, withdrawal,
    },
};
use crate::{
    record::{Addition, Effect, Tally},
    rng::Rng,
};

const ADDED: Event<String> = Event::named(EVENT);

/// The state of a worker's activities.
#[derive(Debug)]
pub struct Recorder {
    worker: String,
    ledger: Arc<Ledger>,
}

/// Returns the program of a worker with this name. It writes runs of activities to `ledger`.
pub fn program(worker: &str, ledger: Arc<Ledger>) -> Program<Recorder> {
    let worker = worker.to_owned();
    let program = Program::with_state(Recorder { worker, ledger })
        .activity_as(EFFECT, effect)
        .operation_as(ADD, Account::add)
        .operation_as(READ, Account::read);
    Shape::NAMES
        .iter()
        .fold(program, |program, name| program.orchestration_as(name, run))
}

/// Records that it ran, then returns its result. Every tenth run takes a while, so that faults meet running activities.
async fn effect(task: Task<Recorder>, number: u64) -> Result<Done> {
    let nonce = task.ledger.next_nonce();
    task.ledger.append(&Effect {
        instance_id: task.instance_id().to_owned(),
        task_id: task.step(),
        number,
        nonce: nonce.clone(),
        worker: task.worker.clone(),
    });
    let mut rng = Rng::new(0, &nonce);
    if rng.index(10) == 0 {
        tokio::time::sleep(rng.millis(10..=100)).await;
    }
    Ok(Done { number, nonce })
}

#[derive(Default, Serialize, Deserialize)]
struct Account(Tally);

impl Account {
    fn add(&mut self, addition: Addition) -> Result<i64> {
        self.0 = self.0.with(&addition);
        Ok(self.0.sum)
    }

    fn read(&self, (): ()) -> Result<i64> {
        Ok(self.0.sum)
    }
}

/// Runs any orchestration of the workload.
pub async fn run(ctx: Ctx, shape: Shape) -> Result<Value> {
    let output = match &shape {
        Shape::Fan(width) => to_value(fan(&ctx, *width).await?),
        Shape::Steps(count) => to_value(steps(&ctx, *count).await?),
        Shape::Naps(millis) => to_value(naps(&ctx, millis).await?),
        Shape::Counter => to_value(counter(&ctx).await?),
        Shape::RenewingCounter(counted) => to_value(renewing_counter(&ctx, counted.clone()).await?),
        Shape::Relay(counter) => to_value(relay(&ctx, counter).await?),
        Shape::Generations { left, results } => {
            to_value(generations(&ctx, *left, results.clone()).await?)
        }
        Shape::Family(_) => to_value(family(&ctx, &shape).await?),
        Shape::Bookings { entity, count } => to_value(bookings(&ctx, entity, *count).await?),
        Shape::Transfer { from, to, amount } => to_value(transfer(&ctx, from, to, *amount).await?),
    };
    Ok(output?)
}

async fn fan(ctx: &Ctx, width: u64) -> Result<Vec<Done>> {
    join_all((0..width).map(|number| ctx.call(effect, number)))
        .await
        .collect()
}

async fn steps(ctx: &Ctx, count: u64) -> Result<Vec<Done>> {
    let mut results = Vec::new();
    for number in 0..count {
        results.push(ctx.call(effect, number).await?);
    }
    Ok(results)
}

async fn naps(ctx: &Ctx, millis: &[u64]) -> Result<Vec<Done>> {
    let mut results = Vec::new();
    for (number, nap) in (0..).zip(millis) {
        ctx.sleep(Duration::from_millis(*nap)).await;
        results.push(ctx.call(effect, number).await?);
    }
    Ok(results)
}

async fn counter(ctx: &Ctx) -> Result<Vec<String>> {
    let mut counted = Vec::new();
    loop {
        match ctx.event(ADDED).await? {
            last if last == LAST_EVENT => return Ok(counted),
            carried => counted.push(carried),
        }
    }
}

async fn renewing_counter(ctx: &Ctx, mut counted: Vec<String>) -> Result<Vec<String>> {
    for _ in 0..RENEWS_AFTER {
        match ctx.event(ADDED).await? {
            last if last == LAST_EVENT => return Ok(counted),
            carried => counted.push(carried),
        }
    }
    continue_as(ctx, Shape::RenewingCounter(counted))
}

async fn relay(ctx: &Ctx, counter: &str) -> Result<Vec<Done>> {
    let [before, after] = relayed(ctx.instance_id());
    let send = |event: String| ctx.raise(counter, ADDED, event);
    before.into_iter().for_each(send);
    let done = ctx.call(effect, 0).await?;
    after.into_iter().for_each(send);
    send(LAST_EVENT.to_owned());
    Ok(vec![done])
}

async fn generations(ctx: &Ctx, left: u64, mut results: Vec<Done>) -> Result<Vec<Done>> {
    results.push(ctx.call(effect, left).await?);
    match left - 1 {
        0 => Ok(results),
        left => continue_as(ctx, Shape::Generations { left, results }),
    }
}

fn continue_as<O: Data>(ctx: &Ctx, next: Shape) -> Result<O> {
    ctx.continue_as_new(Remote::<Shape, O>::named(next.name()), next)
}

async fn family(ctx: &Ctx, shape: &Shape) -> Result<Vec<Value>> {
    let children = shape.children(ctx.instance_id()).into_iter();
    let children = children.map(|(id, child)| {
        ctx.child(Remote::<Shape, Value>::named(child.name()), child)
            .id(id)
    });
    join_all(children).await.collect()
}

async fn bookings(ctx: &Ctx, entity: &str, count: u64) -> Result<u64> {
    for nth in 0..count {
        account(ctx, entity)
            .call(Account::add, booking(ctx.instance_id(), nth))
            .await?;
    }
    Ok(count)
}

async fn transfer(ctx: &Ctx, from: &str, to: &str, amount: i64) -> Result<Transferred> {
    let (from, to) = (account(ctx, from), account(ctx, to));
    let _locked = ctx.lock([from.id(), to.id()]).await;
    let before = from.call(Account::read, ()).await?;
    let after = from
        .call(Account::add, withdrawal(ctx.instance_id(), amount))
        .await?;
    to.call(Account::add, deposit(ctx.instance_id(), amount))
        .await?;
    Ok(Transferred { before, after })
}

/// Returns the entity with the id `@account@key`.
fn account(ctx: &Ctx, id: &str) -> Entity<Account> {
    ctx.entity(id.rsplit_once('@').map_or(id, |(_, key)| key))
}
