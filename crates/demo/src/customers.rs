//! Places an order every few seconds.

use std::time::{Duration, SystemTime};

use longhaul::{Client, Ctx, Result, Retry, Task};

use crate::orders::{Order, order};
use crate::start_unless_there;

const PAUSE: Duration = Duration::from_secs(4);
/// Number of orders that are placed at once, so that there is something to see from the start.
const FIRST_ORDERS: u64 = 12;

const CITIES: [&str; 5] = ["Lisbon", "Nairobi", "Reykjavík", "Seattle", "東京"];
pub(crate) const ITEMS: [&str; 4] = ["coffee", "grinder", "kettle", "mug"];

pub(crate) async fn customers(ctx: Ctx, number: u64) -> Result<()> {
    ctx.call(place_order, number)
        .retry(Retry::times(60))
        .await?;
    if number >= FIRST_ORDERS {
        ctx.timer(PAUSE).await?;
    }
    ctx.continue_as_new(customers, number + 1)
}

pub(crate) async fn place_order(client: Task<Client>, number: u64) -> Result<()> {
    let mut random = fastrand::Rng::with_seed(number);
    let count = random.usize(1..=3);
    let items = random.choose_multiple(ITEMS.map(str::to_owned), count);
    let city = CITIES[number as usize % CITIES.len()];
    let placed = Order {
        number,
        items,
        // The first order, and every tenth after it, is large enough to need an approval.
        euros: if number % 10 == 1 {
            random.u32(1_000..3_000)
        } else {
            random.u32(10..300)
        },
        city: city.to_owned(),
        placed_at: humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
    };
    let start = client.start(order, placed).id(format!("order-{number}"));
    Ok(start_unless_there(start.tag("city", city).once()).await?)
}
