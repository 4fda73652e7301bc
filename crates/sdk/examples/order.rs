//! Places an order, approves it, and prints its result. Needs a server: `longhaul dev`. Without an argument, it
//! connects to `$ENDPOINT`, or else to the local server.
//!
//! ```text
//! cargo run --example order [ENDPOINT]
//! ```

use std::time::Duration;

use longhaul::{Client, Ctx, Event, Program, Result, Retry, Task, Worker};
use serde::{Deserialize, Serialize};

const APPROVED: Event<bool> = Event::named("approved");
const DAY: Duration = Duration::from_secs(86_400);

#[derive(Serialize, Deserialize)]
struct Order {
    id: u64,
    cents: u32,
}

/// The state that the activities share.
struct Shop {
    carrier: &'static str,
}

async fn charge(_: Task<Shop>, order: Order) -> Result<String> {
    Ok(format!("payment of {} cents", order.cents))
}

async fn refund(_: Task<Shop>, payment: String) -> Result<()> {
    println!("refunded the {payment}");
    Ok(())
}

async fn ship(shop: Task<Shop>, order: Order) -> Result<String> {
    Ok(format!("parcel {} by {}", order.id, shop.carrier))
}

async fn buy(ctx: Ctx, order: Order) -> Result<String> {
    let payment = ctx.call(charge, &order).retry(Retry::times(3)).await?;
    if ctx.event(APPROVED).within(DAY).await? == Some(true) {
        return ctx.call(ship, &order).await;
    }
    ctx.call(refund, payment).await?;
    Ok("undone".into())
}

#[tokio::main]
async fn main() -> Result<()> {
    let endpoint = std::env::args().nth(1).or(std::env::var("ENDPOINT").ok());
    let client = Client::connect(endpoint.as_deref().unwrap_or("http://localhost:8080")).await?;
    let program = Program::with_state(Shop { carrier: "bicycle" })
        .orchestration(buy)
        .activity(charge)
        .activity(refund)
        .activity(ship);
    let worker = Worker::new(&client, program).start();

    let instance = client
        .start(
            buy,
            Order {
                id: 17,
                cents: 1250,
            },
        )
        .await?;
    instance.raise(APPROVED, true).await?;
    println!("{}", instance.result().await?);

    worker.stop().await;
    Ok(())
}
