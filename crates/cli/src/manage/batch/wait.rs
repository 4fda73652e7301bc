//! `longhaul batch create --wait`: waits for a job, and then for the instances that it has canceled, rewound or restarted.

use std::time::Duration;

use longhaul_http_types::{Batch, BatchOutcome, BatchState, Time, command_for};

use super::super::{Api, instance, shown};
use super::tables;
use crate::exit_code::{Failure, FailureKind, Outcome};
use crate::output::Output;
use crate::session::Session;

/// Without `--timeout`, the wait ends when no instance has ended for this many seconds, because some never end.
const IDLE_SECONDS: i64 = 30;
/// Maximum number of instances that are listed below the job.
const LISTED_MAX: usize = 10;

/// Waits, and prints the job with its outcome.
pub(super) async fn until_ended(
    api: &Api,
    mut job: Batch,
    timeout: Option<Duration>,
    output: Output,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let mut outcome = None;
    let waiting = async {
        for_job(api, &mut job, session).await?;
        if job.action.has_outcome() && job.done > 0 {
            for_instances(api, &job, timeout.is_none(), &mut outcome, session).await;
        }
        Ok::<_, Failure>(())
    };
    let waited = tokio::time::timeout(timeout.unwrap_or(Duration::MAX), waiting).await;
    let is_late = waited.is_err();
    waited.unwrap_or(Ok(()))?;
    job.outcome = outcome.as_ref().map(BatchOutcome::counts).or(job.outcome);
    let mut text = tables::one(&job);
    if let Some(outcome) = outcome.as_ref().filter(|it| !it.items.is_empty()) {
        let first = &outcome.items[..outcome.items.len().min(LISTED_MAX)];
        text.push(match first.len() < outcome.items.len() {
            true => "\nThe first that have not completed:\n",
            false => "\nNot completed:\n",
        });
        text.push(instance::tables::rows(first, false, &session.clock()));
    }
    session.say(output, shown(&job, text))?;
    if is_late {
        let (what, command) = match job.state {
            BatchState::Running => ("the job is still running", "batch get"),
            _ => ("not all instances have ended", "batch outcome"),
        };
        let limit = humantime::format_duration(timeout.unwrap_or_default());
        let command = command_for(command, &job.id, &job.hub);
        return Err(Failure::new(
            FailureKind::TimedOut,
            format!("{what} after {limit}; see `{command}`"),
        ));
    }
    Ok(
        match job.state == BatchState::Completed && job.failed + job.skipped == 0 {
            true => Outcome::Done,
            false => Outcome::Otherwise,
        },
    )
}

async fn for_job(api: &Api, job: &mut Batch, session: &mut Session<'_>) -> Result<(), Failure> {
    let path = api.in_hub(&["batches", &job.id]);
    while job.state == BatchState::Running {
        let tried = job.done + job.skipped + job.failed;
        match job.expected {
            Some(expected) => session.tell_share(tried, expected, tables::progress(job)),
            None => session.tell(tables::progress(job)),
        }
        tokio::time::sleep(session.look_interval).await;
        match api.get(&path, &[]).await {
            Ok(newer) => *job = newer,
            // Retry, because another node will soon take over the job.
            Err(failure) if failure.kind == FailureKind::Unreachable => {
                session.tell(failure.message)
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(())
}

/// Reads the outcome into `last` until all instances have ended. Errors are only reported, because the job has done its work.
async fn for_instances(
    api: &Api,
    job: &Batch,
    may_give_up: bool,
    last: &mut Option<BatchOutcome>,
    session: &mut Session<'_>,
) {
    let path = api.in_hub(&["batches", &job.id, "outcome"]);
    // The lowest number of instances that had not ended, and its time. The server's times count, because it caches outcomes.
    let mut lowest: Option<(u64, Time)> = None;
    let mut errors = 0;
    loop {
        match api.get::<BatchOutcome>(&path, &[]).await {
            Ok(outcome) => {
                let outcome = last.insert(outcome);
                let live = outcome
                    .by_status
                    .iter()
                    .filter(|(status, _)| !status.is_terminal());
                let live: u64 = live.map(|(_, count)| count).sum();
                if live == 0 {
                    return;
                }
                let (fewest, since) = lowest
                    .filter(|(fewest, _)| *fewest <= live)
                    .unwrap_or((live, outcome.as_of));
                lowest = Some((fewest, since));
                if may_give_up
                    && outcome.as_of.milliseconds() - since.milliseconds() >= IDLE_SECONDS * 1_000
                {
                    let running = match live {
                        1 => format!("1 instance is still running after {IDLE_SECONDS} s"),
                        _ => format!(
                            "{live} instances are still running, and none has finished for {IDLE_SECONDS} s"
                        ),
                    };
                    return session.tell(format!("{running}; --timeout waits longer"));
                }
                session.tell_share(
                    outcome.followed.saturating_sub(live),
                    outcome.followed,
                    tables::counted(&outcome.counts()),
                );
            }
            Err(failure) => {
                session.tell(format!("cannot read the outcome: {failure}"));
                errors += 1;
                if failure.kind != FailureKind::Unreachable
                    || (may_give_up && errors >= IDLE_SECONDS)
                {
                    return;
                }
            }
        }
        tokio::time::sleep(session.look_interval).await;
    }
}
