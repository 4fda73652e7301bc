//! Runs the orchestrations of `longhaul bench run hello5 --no-worker`, to measure a worker of this crate.
//!
//! ```text
//! cargo run --release --example bench_worker [ENDPOINT]
//! ```

use longhaul::{Client, Ctx, Program, Remote, Result, Task, Worker};
use serde::{Deserialize, Serialize};

const ECHO: Remote<String, String> = Remote::named("bench-echo");

#[derive(Serialize, Deserialize)]
struct Plan {
    count: u32,
}

async fn echo(_: Task, text: String) -> Result<String> {
    Ok(text)
}

async fn sequence(ctx: Ctx, plan: Plan) -> Result<u32> {
    for number in 1..=plan.count {
        ctx.call(ECHO, format!("Hello {number}")).await?;
    }
    Ok(plan.count)
}

#[tokio::main]
async fn main() -> Result<()> {
    let endpoint = std::env::args().nth(1);
    let client = Client::connect(endpoint.as_deref().unwrap_or("http://localhost:8080")).await?;
    let program = Program::new()
        .orchestration_as("bench-sequence", sequence)
        .activity_as("bench-echo", echo);
    Worker::new(&client, program).concurrency(256).run().await
}
