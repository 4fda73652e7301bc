//! The Rust half of a bank whose other half is `Bank.cs`. Arguments: the server, and the language that hosts the entity.

use longhaul::{Ctx, Remote, Result, Task, Worker};
use serde::{Deserialize, Serialize};

const SUM: Remote<(Vec<i32>,), i32> = Remote::named("DotnetSum");

#[derive(Debug)]
struct Overdrawn;

impl std::fmt::Display for Overdrawn {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the balance would be negative")
    }
}

impl std::error::Error for Overdrawn {}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Account {
    balance: i32,
}

impl Account {
    fn get(&self, (): ()) -> Result<i32> {
        Ok(self.balance)
    }

    fn set(&mut self, balance: i32) -> Result<()> {
        if balance < 0 {
            return Err(Overdrawn.into());
        }
        self.balance = balance;
        Ok(())
    }
}

async fn rust_increment(_: Task, number: i32) -> Result<i32> {
    Ok(number + 1)
}

/// Adds 1 in several steps, which is only right under the lock. Returns the balance before.
async fn rust_deposit(ctx: Ctx, (): ()) -> Result<i32> {
    let account = ctx.entity::<Account>("shared");
    let _locked = ctx.lock([account.id()]).await;
    let before = account.call(Account::get, ()).await?;
    let rejected = account.call(Account::set, -1).await;
    assert!(rejected.is_err_and(|error| error.is::<Overdrawn>()));
    let after = ctx.call(SUM, (vec![before, 1],)).await?;
    account.call(Account::set, after).await?;
    Ok(before)
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().collect();
    let mut worker = Worker::connect(&arguments[1]).await?;
    if arguments[2] == "rust" {
        worker = worker.operation(Account::get).operation(Account::set);
    }
    let worker = worker.orchestration(rust_deposit).activity(rust_increment);
    worker.run().await
}
