//! An activity knows its attempt, and has one idempotency key for all of them.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use longhaul::{Error, Retry, join};

use super::*;

type Seen = Arc<Mutex<Vec<(u32, String)>>>;

#[test]
fn attempts_share_a_key_and_calls_do_not() {
    async fn charge(task: Task<Seen>, (): ()) -> Result<()> {
        let seen = (task.attempt(), task.idempotency_key());
        task.lock().expect("no panic").push(seen);
        match task.attempt() {
            3 => Ok(()),
            _ => Err(Error::new("busy")),
        }
    }
    async fn monthly(ctx: Ctx, months: u32) -> Result<()> {
        let call = || ctx.call(charge, ()).retry(Retry::times(3));
        let (first, second) = join(call(), call()).await;
        first.and(second)?;
        match months {
            1 => Ok(()),
            _ => ctx.continue_as_new(monthly, months - 1),
        }
    }
    let seen = Seen::default();
    let mut hub = Hub::new(
        Program::with_state(seen.clone())
            .orchestration(monthly)
            .activity(charge),
    );
    let run = hub.start(monthly, 2);
    assert_eq!(hub.finish(&run), Ok(()));

    let seen = seen.lock().expect("no panic");
    let keys = BTreeSet::from_iter(seen.iter().map(|(_, key)| key));
    assert_eq!(keys.len(), 4);
    for key in keys {
        let attempts = seen.iter().filter(|it| it.1 == *key).map(|it| it.0);
        assert_eq!(Vec::from_iter(attempts), [1, 2, 3]);
    }
}
