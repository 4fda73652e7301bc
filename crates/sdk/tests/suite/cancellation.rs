//! The hub for tests cancels instances as a server does.

use std::sync::{Arc, Mutex};

use longhaul::testing::Error;
use longhaul::{Event, Retry, join_all};

use super::*;

type Log = Arc<Mutex<Vec<String>>>;

/// Takes an hour.
async fn book(task: Task<Log>, what: String) -> Result<()> {
    let beat = task.heartbeat("booking").await;
    let verb = if beat.is_ok() { "book" } else { "stop" };
    task.lock()
        .expect("no panic")
        .push(format!("{verb} {what}"));
    match what.as_str() {
        "nothing" => Err(longhaul::Error::new("sold out")),
        _ => beat,
    }
}

/// Takes an hour.
async fn undo(task: Task<Log>, what: String) -> Result<()> {
    task.heartbeat("undoing").await?;
    task.lock().expect("no panic").push(format!("undo {what}"));
    match what.as_str() {
        "forever" => Err(longhaul::Error::new("no refund")),
        _ => Ok(()),
    }
}

async fn saga(ctx: Ctx, parts: Vec<String>) -> Result<()> {
    let mut begun = Vec::new();
    let booked = async {
        for part in &parts {
            begun.push(part);
            ctx.call(book, part)
                .retry(Retry::times(2).backoff(HOUR, 1.0))
                .await?;
        }
        ctx.event(Event::<()>::named("confirmed")).await
    };
    let booked = booked.await;
    if booked.is_err() {
        for part in begun.into_iter().rev() {
            ctx.call(undo, part).await?;
        }
    }
    booked
}

async fn group(ctx: Ctx, parts: Vec<String>) -> Result<()> {
    let sagas = parts
        .into_iter()
        .map(|part| ctx.child(saga, vec![part]).retry(Retry::times(3)));
    let booked = join_all(sagas).await.collect();
    ctx.call(undo, "group").await?;
    booked
}

async fn protected(ctx: Ctx, parts: Vec<String>) -> Result<()> {
    for part in parts {
        ctx.call(book, part).uncancelable().await?;
    }
    ctx.timer(HOUR).await
}

async fn sleeps(ctx: Ctx, parts: Vec<String>) -> Result<()> {
    ctx.sleep(HOUR).await;
    ctx.call(book, parts.concat()).await
}

/// Cancels an instance after these minutes. Returns its end and its activities.
fn canceled_after(
    minutes: u32,
    orchestration: impl longhaul::Orchestration<Vec<String>, ()>,
    parts: &[&str],
) -> (Result<(), Error>, String) {
    let log = Log::default();
    let program = Program::with_state(log.clone())
        .activity(book)
        .activity(undo);
    let program = program.orchestration(saga).orchestration(group);
    let mut hub = Hub::new(program.orchestration(protected).orchestration(sleeps));
    hub.slow(book, HOUR);
    hub.slow(undo, HOUR);
    let parts = Vec::from_iter(parts.iter().map(|it| (*it).to_owned()));
    let run = hub.start(orchestration, parts);
    hub.advance(minutes * MINUTE).expect("no fault");
    hub.cancel(&run, "withdrawn");
    hub.cancel(&run, "again");
    let end = hub.finish(&run);
    let log = log.lock().expect("no panic").join(", ");
    (end, log)
}

#[test]
fn a_saga_undoes_what_it_has_begun() {
    for (minutes, parts, log) in [
        (
            90,
            ["car", "hotel"],
            "book car, stop hotel, undo hotel, undo car",
        ),
        (
            150,
            ["car", "hotel"],
            "book car, book hotel, undo hotel, undo car",
        ),
        (
            150,
            ["car", "nothing"],
            "book car, book nothing, undo nothing, undo car",
        ),
    ] {
        let ended = canceled_after(minutes, saga, &parts);
        assert_eq!(ended, (Err(Error::Terminated), log.to_owned()));
    }
}

#[test]
fn a_parent_cleans_up_after_its_children() {
    let log = "stop car, stop hotel, undo car, undo hotel, undo group";
    let ended = canceled_after(30, group, &["car", "hotel"]);
    assert_eq!(ended, (Err(Error::Terminated), log.to_owned()));
}

#[test]
fn a_compensation_is_not_interrupted() {
    let (end, log) = canceled_after(270, saga, &["car", "nothing"]);
    assert_eq!(
        log,
        "book car, book nothing, book nothing, undo nothing, undo car"
    );
    fails_with(end, &["sold out"]);
}

#[test]
fn a_cleanup_that_fails_makes_the_instance_fail() {
    fails_with(canceled_after(30, saga, &["forever"]).0, &["no refund"]);
}

#[test]
fn uncancelable_activities_finish_and_the_next_wait_is_canceled() {
    let ended = canceled_after(30, protected, &["car", "hotel"]);
    assert_eq!(
        ended,
        (Err(Error::Terminated), "book car, book hotel".to_owned())
    );
}

#[test]
fn an_instance_that_ignores_its_cancellation_goes_no_further() {
    let (end, log) = canceled_after(30, sleeps, &["car"]);
    assert!(matches!(end, Err(Error::Stuck(_))), "{end:?}");
    assert_eq!(log, "");
}
