//! Entities, their messages and their locks.

use longhaul::{EntityCtx, join_all};
use serde::{Deserialize, Serialize};

use super::*;

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct Account(u32);

impl Account {
    fn get(&self, (): ()) -> Result<u32> {
        Ok(self.0)
    }

    fn set(&mut self, balance: u32) -> Result<()> {
        self.0 = balance;
        Ok(())
    }

    fn withdraw(&mut self, amount: u32) -> Result<()> {
        self.0 = std::mem::take(&mut self.0)
            .checked_sub(amount)
            .ok_or(Error::new("overdrawn"))?;
        Ok(())
    }

    fn close(&mut self, ctx: &mut EntityCtx, heir: String) -> Result<()> {
        ctx.signal_at(ctx.now() + MOMENT, &heir, Self::set, self.0);
        ctx.start(&format!("closed-{}", ctx.id().key()), waits, ());
        ctx.delete();
        Ok(())
    }
}

async fn transfer(ctx: Ctx, (from, to, amount): (char, char, u32)) -> Result<()> {
    let [from, to] = [from, to].map(|key| ctx.entity::<Account>(&key.to_string()));
    let _locked = ctx.lock([from.id(), to.id()]).await;
    let balance = to.call(Account::get, ()).await?;
    from.call(Account::withdraw, amount).await?;
    to.call(Account::set, balance + amount).await
}

fn bank() -> Program {
    program()
        .orchestration(transfer)
        .operation(Account::get)
        .operation(Account::set)
        .operation(Account::withdraw)
        .operation(Account::close)
}

#[tokio::test]
async fn transfers_in_both_directions_lose_nothing() {
    async fn many(ctx: Ctx, (): ()) -> Result<()> {
        for key in ["a", "B"] {
            let account = ctx.entity::<Account>(key);
            account.signal(Account::set, 100);
            assert_eq!(account.call(Account::get, ()).await?, 100);
        }
        let transfers = [('a', 'B', 3), ('B', 'a', 1)].repeat(10);
        join_all(transfers.iter().map(|it| ctx.child(transfer, it)))
            .await
            .collect()
    }
    scenario(bank().orchestration(many), async |client| {
        client.start(many, ()).await?.result().await?;
        assert_eq!(client.entity("a").state().await?, Some(Account(80)));
        assert_eq!(client.entity("B").state().await?, Some(Account(120)));
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn a_failure_in_a_critical_section_changes_nothing_and_is_rewound() {
    scenario(bank(), async |client| {
        let account = client.entity::<Account>("a");
        account.signal(Account::set, 5).await?;
        let instance = client.start(transfer, ('a', 'b', 7)).await?;
        assert_eq!(
            failure_of(&instance).await.root_cause().message,
            "overdrawn"
        );
        assert_eq!(account.state().await?, Some(Account(5)));

        account.signal(Account::set, 9).await?;
        instance.rewind("there is money now").await?;
        instance.result().await?;
        assert_eq!(account.state().await?, Some(Account(2)));
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn an_entity_signals_starts_and_is_deleted() {
    scenario(bank(), async |client| {
        let (account, heir) = (client.entity::<Account>("a"), client.entity::<Account>("b"));
        account.signal(Account::set, 5).await?;
        account.signal(Account::close, "b").await?;
        client.instance(waits, "closed-a").started().await?;
        assert_eq!(account.state().await?, None);
        until(async || Ok(heir.state().await? == Some(Account(5)))).await?;
        heir.delete().await?;
        until(async || Ok(heir.state().await?.is_none())).await
    })
    .await;
}
