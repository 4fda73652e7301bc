//! Waits for instances to reach a state, and explains why instances and entities wait.

use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};
use longhaul_http_types::{Concern, FailedStep, Orchestration, Phrase, Why, phrase};

use super::instance::{Goal, tables};
use super::{Api, Watched, shown};
use crate::document::Document;
use crate::exit_code::{Failure, FailureKind, Outcome};
use crate::output::Output;
use crate::session::Session;
use crate::text::{one_line, readable};

/// `longhaul instance why` and `longhaul entity why`.
pub(super) async fn why(
    watched: Watched,
    kind: &str,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    watched
        .show(kind, Some("why"), |why, _| reasons(why), session)
        .await
}

fn reasons(why: &Why) -> Document {
    let mut said = Vec::new();
    for reason in &why.reasons {
        let label = match reason.severity {
            Concern::Ok => "",
            Concern::Attention => "attention",
        };
        let text = reason.text_parts.or_plain(&reason.text);
        said.push((label, text.for_terminal()));
        // The text may name the step and the error already, the latter shortened.
        let is_missing = |it: &&String| {
            let beginning = String::from_iter(it.chars().take(40));
            !text.parts().iter().any(|it| it.text.contains(&beginning))
        };
        if let Some(error) = &reason.error {
            let step = reason.name.as_ref().filter(is_missing);
            said.extend(step.map(|it| ("step", Phrase::name(it).for_terminal())));
            let error = Some(error).filter(is_missing);
            said.extend(error.map(|it| ("error", Phrase::quote(it).for_terminal())));
        }
        said.extend(advised(reason.advice.as_deref(), &reason.advice_parts));
    }
    if let Some(more) = why.more {
        said.push(("", format!("and {more} more")));
    }
    // The first link repeats the reasons above.
    for link in why.chain.iter().flatten().skip(1) {
        let cause = Phrase::name(&link.instance_id) + ": " + link.text_parts.or_plain(&link.text);
        said.push(("because", cause.for_terminal()));
        said.extend(advised(link.advice.as_deref(), &link.advice_parts));
    }
    if let Some(step) = &why.failed_step {
        said.extend(step.input.as_deref().map(|it| ("input", input(it))));
        said.extend(
            step.worker
                .as_ref()
                .map(|it| ("worker", Phrase::name(it).for_terminal())),
        );
    }
    for step in why.other_failed_steps.iter().flatten() {
        said.push(("also", other_failure(step)));
        said.extend(step.input.as_deref().map(|it| ("input", input(it))));
    }
    if why.has_hidden_text() {
        said.push((
            "",
            "Viewing hidden text requires the \"read\" permission.".to_owned(),
        ));
    }
    match said.is_empty() {
        true => one_line(&why.summary_parts.or_plain(&why.summary).for_terminal()).into(),
        false => Document::sentences(said),
    }
}

/// Formats an input as the JSON that it is. Backticks are escaped, because they mark the commands that Longhaul advises.
fn input(json: &str) -> String {
    one_line(&readable(json)).replace('`', "\\u0060")
}

/// Describes a failure in a parallel branch.
pub(super) fn other_failure(step: &FailedStep) -> String {
    let number = step.number.map(|it| Phrase::value(format!(" #{it}")));
    let error = step.failure.as_ref().map(Phrase::quote);
    let text = Phrase::name(&step.name)
        + number
        + phrase!(" of {id} failed", id = Phrase::name(&step.instance_id))
        + error.map(|it| Phrase::from(": ") + it);
    text.for_terminal()
}

/// Returns the line with an advice, which has no label.
fn advised(plain: Option<&str>, parts: &Phrase) -> Option<(&'static str, String)> {
    let advice = Phrase::from("→ ") + parts.or_plain(plain?);
    Some(("", advice.for_terminal()))
}

/// Returns whether the instance at the API path `path` has ended.
pub(super) async fn ended(api: &Api, path: &str) -> Result<bool, Failure> {
    let instance: Orchestration = api.get(path, &[]).await?;
    Ok(instance.row.status.is_terminal())
}

/// Reads an instance until `reached` returns whether it is as wanted, and returns both. With `skips_time`, a development server
/// skips the timers that the instance waits for.
pub(super) async fn poll(
    api: &Api,
    id: &str,
    reached: impl Fn(&Orchestration) -> Option<bool>,
    skips_time: bool,
    timeout: Option<Duration>,
    session: &mut Session<'_>,
) -> Result<(Orchestration, bool), Failure> {
    let path = api.in_hub(&["orchestrations", id]);
    let interval = session.look_interval;
    let looking = async {
        // Start with short pauses, so that the result of a short orchestration is printed soon.
        let mut pauses = ExponentialBuilder::new()
            .with_min_delay(interval / 20)
            .with_max_delay(interval)
            .without_max_times()
            .build();
        loop {
            let pause = pauses.next().unwrap_or(interval);
            let looked = api.get::<Orchestration>(&path, &[]).await;
            match looked {
                Ok(instance) => {
                    if let Some(as_wanted) = reached(&instance) {
                        return Ok((instance, as_wanted));
                    }
                    // Polling does not make a server skip time, because the dashboard polls too.
                    if instance.skips_time == Some(true) && skips_time {
                        let completion = format!("{path}/completion");
                        api.waiting(Duration::MAX).text(&completion).await?;
                        continue;
                    }
                }
                // Retry, because another node will take over soon.
                Err(failure) if failure.kind == FailureKind::Unreachable && pause == interval => {}
                Err(failure) => return Err(failure),
            }
            tokio::time::sleep(pause).await;
        }
    };
    match timeout {
        None => looking.await,
        Some(limit) => tokio::time::timeout(limit, looking).await.map_err(|_| {
            let message = phrase!(
                "{id} did not reach the requested state within {limit}; see `longhaul instance why {id} --hub {hub}`",
                id = Phrase::name(id),
                limit = Phrase::value(humantime::format_duration(limit)),
                hub = Phrase::name(api.hub()),
            );
            Failure::new(FailureKind::TimedOut, message.for_terminal())
        })?,
    }
}

/// Waits until an instance has reached `goal`, and prints it.
pub(super) async fn until(
    api: &Api,
    id: &str,
    goal: Goal,
    timeout: Option<Duration>,
    output: Output,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let reached = |it: &Orchestration| goal.reached(it.row.status);
    let skips_time = goal != Goal::Started;
    let (instance, as_wanted) = poll(api, id, reached, skips_time, timeout, session).await?;
    let status = instance.row.status.name();
    let mut text = match &instance.output {
        Some(payload) if as_wanted => match &payload.href {
            // The response contained only the start of the output.
            Some(href) if matches!(output, Output::Table | Output::Wide) => api.text(href).await?,
            _ => payload.text.clone(),
        },
        _ => format!("{}: {status}", one_line(id)),
    };
    for cause in tables::causes(instance.failure_details.as_ref()) {
        text = format!("{text}\n{cause}");
    }
    session.say(output, shown(&instance, text))?;
    Ok(match as_wanted {
        true => Outcome::Done,
        false => Outcome::Otherwise,
    })
}
