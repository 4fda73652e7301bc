//! Entities and their locks.

use longhaul::{Either, EntityCtx, Error, Remote, select};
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

    fn close(&mut self, ctx: &mut EntityCtx, fails: bool) -> Result<()> {
        ctx.signal_at(
            ctx.now() + HOUR,
            "heir",
            Self::set,
            std::mem::take(&mut self.0),
        );
        ctx.delete();
        if fails {
            Err(Error::new("not now"))
        } else {
            Ok(())
        }
    }
}

async fn increment(ctx: Ctx, (): ()) -> Result<()> {
    let account = ctx.entity::<Account>("a");
    let _locked = ctx.lock([account.id()]).await;
    let balance = account.call(Account::get, ()).await?;
    ctx.sleep(HOUR).await;
    account.call(Account::set, balance + 1).await
}

fn program() -> Program {
    Program::new()
        .orchestration(increment)
        .operation(Account::get)
        .operation(Account::set)
        .operation(Account::close)
}

#[test]
fn critical_sections_run_one_after_the_other_also_if_an_owner_is_terminated() -> Result<()> {
    let mut hub = Hub::new(program());
    let [first, others @ ..] = [(); 5].map(|()| hub.start(increment, ()));
    hub.advance(MINUTE)?;
    hub.terminate(&first);
    for run in others {
        hub.finish(&run)?;
    }
    assert_eq!(
        (hub.entity("a"), hub.elapsed()),
        (Some(Account(4)), MINUTE + 4 * HOUR)
    );
    Ok(())
}

#[test]
fn a_lock_that_was_given_up_is_released_when_it_is_granted() -> Result<()> {
    async fn impatient(ctx: Ctx, (): ()) -> Result<bool> {
        let first = select(
            ctx.lock([ctx.entity::<Account>("a").id()]),
            ctx.sleep(MINUTE),
        )
        .await;
        ctx.sleep(24 * HOUR).await;
        Ok(matches!(first, Either::Right(())))
    }
    let mut hub = Hub::new(program().orchestration(impatient));
    hub.start(increment, ());
    let gives_up = hub.start(impatient, ());
    let next = hub.start(increment, ());
    hub.finish(&next)?;
    assert_eq!(hub.elapsed(), 2 * HOUR);
    assert!(hub.finish(&gives_up)?);
    Ok(())
}

#[test]
fn an_operation_has_its_effects_only_if_it_succeeds() -> Result<()> {
    let mut hub = Hub::new(program());
    let states = |hub: &Hub| ["a", "heir"].map(|key| hub.entity::<Account>(key).map(|it| it.0));
    hub.signal("a", Account::set, 5);
    hub.signal("a", Account::close, true);
    hub.advance(2 * HOUR)?;
    assert_eq!(states(&hub), [Some(5), None]);
    hub.signal("a", Account::close, false);
    hub.advance(MINUTE)?;
    assert_eq!(states(&hub), [None, None]);
    hub.advance(HOUR)?;
    assert_eq!(states(&hub), [None, Some(5)]);
    Ok(())
}

#[test]
fn mistakes_with_entities_are_named() {
    async fn mistaken(ctx: Ctx, mistake: u8) -> Result<u32> {
        let (a, b) = (ctx.entity::<Account>("a"), ctx.entity::<Account>("b"));
        let _locked = ctx.lock([a.id()]).await;
        match mistake {
            0 => drop(ctx.lock([b.id()]).await),
            1 => drop(b.call(Account::get, ())),
            _ => {}
        }
        a.call(Remote::<(), u32>::named("audit"), ()).await
    }
    for (mistake, text) in (0..).zip([
        "locked already",
        "`@account@b` is called while",
        "has no operation `audit`",
    ]) {
        let mut hub = Hub::new(program().orchestration(mistaken));
        let run = hub.start(mistaken, mistake);
        fails_with(hub.finish(&run), &[text]);
    }
}
