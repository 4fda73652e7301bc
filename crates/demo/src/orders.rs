//! The life of an order: reserve, charge, approve, deliver.

use std::time::Duration;

use longhaul::{Client, Ctx, Event, Result, Retry, Task, join_all};
use serde::{Deserialize, Serialize};

use crate::{stock, work};

const APPROVAL: Event<bool> = Event::named("approval");
const APPROVAL_FROM_EUROS: u32 = 1_000;
const APPROVAL_WITHIN: Duration = Duration::from_secs(30 * 60);
const PAYMENT_RETRY: Retry = Retry::times(8).backoff(Duration::from_secs(1), 1.5);
/// How long the carrier rejects some orders after they were placed. A later rewind succeeds.
const CARRIER_OUTAGE: Duration = Duration::from_secs(20);

#[derive(Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) number: u64,
    pub(crate) items: Vec<String>,
    pub(crate) euros: u32,
    pub(crate) city: String,
    pub(crate) placed_at: String,
}

#[derive(Debug, thiserror::Error)]
#[error("the bank did not answer in time")]
struct BankTimeout;

#[derive(Debug, thiserror::Error)]
#[error("the carrier has no free truck for parcel {0}")]
struct NoTruck(u64);

pub(crate) async fn order(ctx: Ctx, order: Order) -> Result<String> {
    ctx.set_status("reserving");
    stock::reserve(&ctx, &order.items).await?;

    ctx.set_status("charging");
    let payment = ctx.call(charge, &order).retry(PAYMENT_RETRY).await?;

    if order.euros >= APPROVAL_FROM_EUROS {
        ctx.set_status("waiting for the event approval, with true or false");
        if ctx.event(APPROVAL).within(APPROVAL_WITHIN).await? != Some(true) {
            stock::put_back(&ctx, &order.items);
            ctx.set_status("not approved");
            return ctx.call(refund, payment).await;
        }
    }

    ctx.set_status("shipping");
    let parcel = ctx
        .child(delivery, &order)
        .id(format!("delivery-of-{}", ctx.instance_id()))
        .await?;
    ctx.set_status("shipped");
    Ok(parcel)
}

pub(crate) async fn delivery(ctx: Ctx, order: Order) -> Result<String> {
    let packed = join_all(order.items.iter().map(|item| ctx.call(pack, item)));
    packed.await.collect::<Result<()>>()?;
    ctx.call(book_carrier, order).await
}

pub(crate) async fn charge(_: Task<Client>, order: Order) -> Result<String> {
    work(300).await;
    match fastrand::u8(..5) {
        0 => Err(BankTimeout.into()),
        _ => Ok(format!("payment {} of {} €", order.number, order.euros)),
    }
}

pub(crate) async fn refund(_: Task<Client>, payment: String) -> Result<String> {
    work(300).await;
    Ok(format!("refunded {payment}"))
}

pub(crate) async fn pack(_: Task<Client>, _item: String) -> Result<()> {
    work(600).await;
    Ok(())
}

pub(crate) async fn book_carrier(_: Task<Client>, order: Order) -> Result<String> {
    work(200).await;
    let age = humantime::parse_rfc3339(&order.placed_at)?
        .elapsed()
        .unwrap_or_default();
    if order.number % 7 == 2 && age < CARRIER_OUTAGE {
        return Err(NoTruck(order.number).into());
    }
    Ok(format!("parcel {} to {}", order.number, order.city))
}

#[cfg(test)]
mod tests {
    use longhaul::Program;
    use longhaul::testing::Hub;

    use super::*;
    use crate::stock::Stock;

    #[test]
    fn a_large_order_is_shipped_if_it_is_approved_and_undone_otherwise() {
        for (approval, output, left) in [
            (Some(true), "parcel", 19),
            (Some(false), "refunded", 20),
            (None, "refunded", 20),
        ] {
            let program = Program::new()
                .orchestration(order)
                .orchestration(delivery)
                .operation(Stock::available)
                .operation(Stock::change);
            let mut hub = Hub::new(program);
            hub.fake(stock::reorder, |_| Ok(20));
            hub.fake(charge, |_| Ok("payment".to_owned()));
            hub.fake(refund, |_| Ok("refunded".to_owned()));
            hub.fake(pack, |_| Ok(()));
            hub.fake(book_carrier, |_| Ok("parcel".to_owned()));
            let large = Order {
                number: 1,
                items: vec!["mug".to_owned()],
                euros: APPROVAL_FROM_EUROS,
                city: String::new(),
                placed_at: String::new(),
            };
            let run = hub.start(order, large);
            if let Some(approval) = approval {
                hub.raise(&run, APPROVAL, approval);
            }
            assert_eq!(hub.finish(&run).as_deref(), Ok(output));
            assert_eq!(
                hub.entity::<Stock>("mug").map(|it| it.available(())),
                Some(Ok(left))
            );
        }
    }
}
