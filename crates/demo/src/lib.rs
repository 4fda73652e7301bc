//! The shop that `longhaul dev --demo` runs. It is an ordinary program of the SDK for Rust.
//!
//! ```text
//! customers ─► order ─┬─ Stock (entities, locked)       Schedule (entity) ─► clean_up
//!                     ├─ charge (retried)               cron schedule ─► stock_report
//!                     ├─ approval (event)               audit ─► count_shelves (no worker has it)
//!                     └─ delivery ─► pack …, book_carrier (fails now and then)
//!
//! import_catalog ─► import_shelf ─► import_pictures ─► resize … (one fails)       DafxShopkeeper (an agent)
//!
//! training ─► rent_gpu, train_model (long, with heartbeats), return_gpu (also after a cancellation)
//! ```

mod catalog;
mod customers;
mod housekeeping;
mod orders;
mod schedule;
mod shopkeeper;
mod stock;
mod training;

use longhaul::client::{Error, Start};
use longhaul::{Client, Data, Endpoint, Program, RunningWorker, Worker};

use crate::schedule::Schedule;
use crate::shopkeeper::{DafxShopkeeper, Request};
use crate::stock::Stock;

/// The task hub of the demo. It has its own, so that the user's workers get none of its work.
pub const HUB: &str = "demo";

/// The first things to try, each with its subcommand.
#[rustfmt::skip]
const SUGGESTIONS: [(&str, &str); 11] = [
    ("Watch orders come and go", "tail"),
    ("Ask why an order waits", "instance why order-1"),
    ("Approve it", "instance raise-event order-1 approval --input true"),
    ("See why orders have failed", "instance causes"),
    ("Rewind them", "batch create --op rewind -q 'name:order status:failed' --yes --wait"),
    ("Find the missing worker", "instance why audit"),
    ("See the limits for the bank", "queue list"),
    ("Follow a failure to its step", "instance why import"),
    ("Read an agent's conversation", "agent get @dafxshopkeeper@ada"),
    ("See the progress of a long job", "instance why training"),
    ("Cancel it, and let it clean up", "instance cancel training --reason 'too expensive' --wait"),
];

/// Returns the first things to try. Each command starts with `program` and ends with `options`.
#[must_use]
pub fn guide(program: &str, options: &str) -> String {
    let steps = (1..).zip(SUGGESTIONS).map(|(number, (purpose, command))| {
        format!(" {number:>2}. {purpose:<32}{program} {command} -H {HUB}{options}\n")
    });
    format!(
        "  A demo shop is running in the task hub {HUB}. Open it in the dashboard, or try these in another terminal:\n\n{}\n  \
         Each simulated outage lasts 20 seconds, so a workflow that you rewind sooner fails again.\n  \
         Finally, kill the server and start it again: unless it is --ephemeral, every order resumes where it left off.\n",
        String::from_iter(steps)
    )
}

/// Runs the shop with the node at `url` until the future is dropped. Several nodes can run it together.
pub async fn run(url: String) {
    match open(&url).await {
        Ok(_worker) => std::future::pending().await,
        Err(error) => {
            tracing::error!(%error, "the demo cannot start; it needs a node that admits callers without a key")
        }
    }
}

async fn open(url: &str) -> longhaul::Result<RunningWorker> {
    // The server would leave the activities of an earlier process with a worker that has the same id.
    let endpoint = Endpoint::new(url)?
        .with_task_hub(HUB)
        .with_worker_id(format!("demo-shop-{:08x}", fastrand::u32(..)));
    let client = Client::connect_to(endpoint).await?;
    let worker = Worker::new(&client, program(client.clone())).start();
    start_unless_there(client.start(customers::customers, 1).id("customers")).await?;
    start_unless_there(client.start(housekeeping::audit, ()).id("audit")).await?;
    start_unless_there(client.start(training::training, 1).id("training")).await?;
    start_unless_there(
        client
            .start(catalog::import_catalog, "acme".to_owned())
            .id("import")
            .once(),
    )
    .await?;
    for (key, questions) in shopkeeper::SESSIONS {
        for (number, question) in questions.iter().enumerate() {
            let request = Request {
                message: (*question).to_owned(),
                correlation_id: format!("first-{number}"),
            };
            client
                .entity::<DafxShopkeeper>(key)
                .signal(DafxShopkeeper::run, request)
                .await?;
        }
    }
    client
        .entity::<Schedule>("clean-up")
        .signal(Schedule::create, ())
        .await?;
    Ok(worker)
}

/// Starts an instance, unless an earlier process or another node has done so.
async fn start_unless_there<O: Data>(start: Start<O>) -> Result<(), Error> {
    match start.await {
        Ok(_) | Err(Error::AlreadyExists(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

fn program(client: Client) -> Program<Client> {
    Program::with_state(client)
        .orchestration(customers::customers)
        .activity(customers::place_order)
        .orchestration(orders::order)
        .orchestration(orders::delivery)
        .activity(orders::charge)
        .activity(orders::refund)
        .activity(orders::pack)
        .activity(orders::book_carrier)
        .activity(stock::reorder)
        .operation(Stock::available)
        .operation(Stock::change)
        .orchestration(housekeeping::audit)
        .orchestration(housekeeping::clean_up)
        .orchestration(housekeeping::stock_report)
        .activity(housekeeping::purge_old_instances)
        .orchestration(catalog::import_catalog)
        .orchestration(catalog::import_shelf)
        .orchestration(catalog::import_pictures)
        .activity(catalog::list_shelves)
        .activity(catalog::read_prices)
        .activity(catalog::resize)
        .orchestration(training::training)
        .activity(training::rent_gpu)
        .activity(training::train_model)
        .activity(training::return_gpu)
        .operation(DafxShopkeeper::run)
        .operation(Schedule::create)
        .operation_as("CreateSchedule", Schedule::configure)
        .operation_as("UpdateSchedule", Schedule::update)
        .operation(Schedule::run)
        .operation_as("PauseSchedule", Schedule::pause)
        .operation_as("ResumeSchedule", Schedule::resume)
}

/// Takes between half and twice this many milliseconds, in place of a call to another system.
async fn work(millis: u64) {
    let millis = fastrand::u64(millis / 2..=millis * 2);
    tokio::time::sleep(std::time::Duration::from_millis(millis)).await;
}
