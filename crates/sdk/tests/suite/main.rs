//! Tests of the crate as programs use it, without a server.

mod attempts;
mod cancellation;
mod entities;
mod faults;
mod logging;
mod names;
mod steps;

use std::time::Duration;

use longhaul::testing::{self, Hub};
use longhaul::{Ctx, Data, Program, Result, Task};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

async fn echo(_: Task, number: u32) -> Result<u32> {
    Ok(number)
}

/// Runs an orchestration that needs nothing but [`echo`].
fn run<F, R, O: Data>(orchestration: F) -> Result<O, testing::Error>
where
    F: Fn(Ctx, ()) -> R + Copy + Send + Sync + 'static,
    R: Future<Output = Result<O>> + 'static,
{
    let mut hub = Hub::new(Program::new().orchestration(orchestration).activity(echo));
    let run = hub.start(orchestration, ());
    hub.finish(&run)
}

#[track_caller]
fn fails_with<T: std::fmt::Debug>(result: Result<T, impl ToString>, parts: &[&str]) {
    let text = result.expect_err("it fails").to_string();
    for part in parts {
        assert!(text.contains(part), "`{part}` is not in: {text}");
    }
}
