//! Routes for current stats, their time series, and health.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use futures::future::try_join_all;
use longhaul_dispatch::{DurationHistogram, LatencyHistogram};
use longhaul_http_types::{
    FailingName, Finding, Health, HubSummary, Latencies, NameSummary, OldestWork, Overview,
    OverviewPoint, Phrase, Series, Severity, StatusCounts, Time,
};
use longhaul_proto::admin::v1 as admin;
use longhaul_types::{HubId, excerpt};
use serde::Deserialize;
use utoipa::IntoParams;

use super::{JsonResult, ok_json};
use crate::api_error::ApiError;
use crate::attention;
use crate::cause_alias::CauseAliases;
use crate::json::Query;
use crate::permissions::Permitted;
use crate::recent_failures;
use crate::render;
use crate::state::{ApiState, Hub};

/// Length of a step in seconds, and the longest period in minutes for which it is used.
const SHORT: (u32, u32) = (5, 60);
const LONG: (u32, u32) = (30, 360);
pub(super) const MINUTES_DEFAULT: u32 = 15;
/// Longest period: a week. Stats are known for the last hours only.
const MINUTES_MAX: u32 = 7 * 24 * 60;
const FAILING_MAX: usize = 10;
const NAMES_MAX: usize = 100;
/// Maximum number of task hubs whose stats are added up for a caller who may not see all.
const HUBS_MAX: usize = 20;
/// Maximum age of an overview. Clients with the same parameters share one computation.
const AGE: Duration = Duration::from_secs(1);

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Parameters {
    /// Name of a task hub. Default: all task hubs.
    hub: Option<String>,
    /// Number of minutes to look back, 1 to 10,080 (a week). Default: 15.
    minutes: Option<u32>,
}

/// Returns rates, latencies, queue lengths and failures. Nodes keep these metrics in memory, so
/// data from stopped nodes is missing.
#[utoipa::path(get, path = "/api/v1/overview", tag = "server", params(Parameters),
    responses((status = 200, body = Overview)))]
pub(super) async fn overview(
    State(api): State<ApiState>,
    caller: Permitted,
    Query(parameters): Query<Parameters>,
) -> JsonResult<Overview> {
    if let Some(hub) = &parameters.hub {
        caller.need_stats(hub)?;
    }
    let hub = parameters.hub.map(|hub| api.hub(&hub)).transpose()?;
    let minutes = parameters
        .minutes
        .unwrap_or(MINUTES_DEFAULT)
        .clamp(1, MINUTES_MAX);
    let mut overview = match hub {
        None if !caller.observes() => {
            // Stats of all task hubs together would tell about those that the caller may not see.
            let hubs = all_hubs(&api).filter(|hub| caller.sees(&hub.name));
            find(&api, Some(hubs.take(HUBS_MAX).collect()), minutes).await?
        }
        hub => {
            let id = hub.as_ref().map(|hub| hub.id);
            let found = find(&api, hub.map(|hub| vec![hub]), minutes);
            let shared = api.overviews().get((id, minutes), AGE, found);
            shared.await?
        }
    };
    caller.hide_payloads(&mut overview, &CauseAliases::of_cluster(&api));
    ok_json(overview)
}

fn all_hubs(api: &ApiState) -> impl Iterator<Item = Hub> {
    let hubs = api.hubs().list().into_iter();
    hubs.map(|(id, name)| Hub {
        id,
        name: name.as_str().to_owned(),
    })
}

/// Returns the length in seconds and the number of the steps that cover a period, as far as nodes keep them.
pub(super) fn steps_of(minutes: u32) -> (u32, u32) {
    let (step_seconds, _) = if minutes <= SHORT.1 { SHORT } else { LONG };
    (step_seconds, minutes.clamp(1, LONG.1) * 60 / step_seconds)
}

/// Returns the overview of some task hubs, or of all.
async fn find(api: &ApiState, hubs: Option<Vec<Hub>>, minutes: u32) -> Result<Overview, ApiError> {
    let (step_seconds, steps) = steps_of(minutes);
    let shown: Vec<Hub> = match &hubs {
        Some(hubs) => hubs.clone(),
        None => all_hubs(api).take(HUBS_MAX).collect(),
    };
    let ids: Option<Vec<HubId>> = hubs.map(|hubs| hubs.iter().map(|hub| hub.id).collect());
    let histories = async {
        let Some(ids) = &ids else {
            return history(api, None, step_seconds, steps, true).await;
        };
        let histories = ids.iter();
        let histories = histories.map(|id| history(api, Some(*id), step_seconds, steps, true));
        Ok(together(try_join_all(histories).await?))
    };
    let only = match ids.as_deref() {
        Some([one]) => Some(*one),
        _ => None,
    };
    let (history, work, health, causes, flagged) = tokio::join!(
        histories,
        api.work(only),
        read_health(api),
        recent_failures::causes(api, &shown, minutes),
        api.router().attention(only),
    );
    let (history, mut work) = (history?, work?);
    if let Some(ids) = &ids {
        let is_shown = |hub: u32| ids.contains(&HubId(hub));
        let work = Arc::make_mut(&mut work);
        work.waiting.retain(|it| is_shown(it.hub_id));
        work.streams.retain(|it| is_shown(it.hub_id));
    }
    let now = api.now();
    let last = now.parts().0.unsigned_abs() / u64::from(step_seconds);
    let names = names(api);
    let begin = Time::new(now.parts().0 - i64::from(minutes) * 60, 0);
    let known_since = render::from_milliseconds(history.known_since_ms);
    Ok(Overview {
        as_of: now,
        health: health?,
        now: history
            .steps
            .last()
            .map_or_else(OverviewPoint::default, |step| point(step, step_seconds)),
        series: series(&history.steps, last, steps, step_seconds),
        latencies: Some(latencies(&history.steps)),
        failing: failing(history.failing, &names),
        causes,
        attention: Some(attention::shown(&flagged, &work, now, |hub| {
            let is_shown = ids.as_ref().is_none_or(|ids| ids.contains(&hub));
            names.get(&hub.0).filter(|_| is_shown).cloned()
        })),
        known_since: known_since.filter(|since| *since > begin),
        oldest: oldest(&work, &names),
        hubs: summaries(api, &work, ids.as_deref()).await,
        names: history.names.map(|it| by_name(it.names, &names)),
    })
}

/// Returns the cluster's health findings.
#[utoipa::path(get, path = "/api/v1/health", tag = "server", responses((status = 200, body = Health)))]
pub(super) async fn health(State(api): State<ApiState>) -> JsonResult<Health> {
    ok_json(read_health(&api).await?)
}

pub(super) async fn read_health(api: &ApiState) -> Result<Health, ApiError> {
    let report = api.admin().health().await?;
    Ok(findings(report.findings))
}

pub(super) fn findings(findings: Vec<admin::Finding>) -> Health {
    let findings: Vec<Finding> = findings
        .into_iter()
        .map(|finding| Finding {
            severity: match finding.severity() {
                admin::Severity::Critical => Severity::Critical,
                admin::Severity::Warning => Severity::Warning,
                admin::Severity::Note | admin::Severity::Unspecified => Severity::Note,
            },
            kind: finding.kind,
            affects_availability: finding.affects_availability,
            what: finding.what,
            what_parts: Phrase::received(&finding.what_parts),
            advice: finding.advice,
            advice_parts: Phrase::received(&finding.advice_parts),
            hub: Some(finding.hub).filter(|hub| !hub.is_empty()),
        })
        .collect();
    Health {
        severity: findings
            .iter()
            .map(|it| it.severity)
            .max()
            .unwrap_or_default(),
        findings,
    }
}

/// Returns the newest stats of all task hubs.
pub(super) async fn newest(api: &ApiState) -> Result<OverviewPoint, ApiError> {
    let (step_seconds, _) = SHORT;
    let history = history(api, None, step_seconds, 1, false).await?;
    let last = history.steps.last();
    Ok(last.map_or_else(OverviewPoint::default, |step| point(step, step_seconds)))
}

async fn history(
    api: &ApiState,
    hub: Option<HubId>,
    step_seconds: u32,
    steps: u32,
    names: bool,
) -> Result<admin::Course, ApiError> {
    let request = admin::GetCourseRequest {
        hub_id: hub.map_or(0, |hub| hub.0),
        step_seconds,
        steps,
        names,
        queues: false,
    };
    Ok(api.admin().time_series(request).await?)
}

/// Adds up the stats of several task hubs.
fn together(histories: Vec<admin::Course>) -> admin::Course {
    let add = |all: &mut Vec<u32>, more: Vec<u32>| {
        all.resize(all.len().max(more.len()), 0);
        all.iter_mut()
            .zip(more)
            .for_each(|(all, more)| *all += more);
    };
    let mut steps: BTreeMap<u64, admin::Step> = BTreeMap::new();
    let mut failing = Vec::new();
    let mut names = Some(admin::OrchestrationNames::default());
    let known_since_ms = histories.iter().map(|history| history.known_since_ms).max();
    for history in histories {
        failing.extend(history.failing);
        names = names.zip(history.names).map(|(mut all, more)| {
            all.names.extend(more.names);
            all
        });
        for step in history.steps {
            let all = steps.entry(step.number).or_insert_with(|| admin::Step {
                number: step.number,
                ..admin::Step::default()
            });
            all.created += step.created;
            all.completed += step.completed;
            all.failed += step.failed;
            all.terminated += step.terminated;
            add(&mut all.dispatched, step.dispatched);
            add(&mut all.answered, step.answered);
            all.queued += step.queued;
            all.out += step.out;
            all.parked += step.parked;
            all.streams += step.streams;
        }
    }
    failing.sort_by_key(|work| std::cmp::Reverse(work.count));
    admin::Course {
        steps: steps.into_values().collect(),
        failing,
        failing_workers: Vec::new(),
        names,
        known_since_ms: known_since_ms.unwrap_or(0),
    }
}

fn names(api: &ApiState) -> BTreeMap<u32, String> {
    let hubs = api.hubs().list().into_iter();
    hubs.map(|(id, name)| (id.0, name.as_str().to_owned()))
        .collect()
}

/// Summarizes instances, backlog and workers by task hub.
async fn summaries(api: &ApiState, work: &admin::Work, only: Option<&[HubId]>) -> Vec<HubSummary> {
    let mut hubs = api.hubs().list();
    hubs.retain(|(id, _)| only.is_none_or(|only| only.contains(id)));
    let ids: Vec<HubId> = hubs.iter().map(|(id, _)| *id).collect();
    let mut counts = api.counts_of(&ids).await;
    hubs.iter()
        .map(|(id, name)| summary(work, *id, name.as_str(), counts.remove(id)))
        .collect()
}

pub(super) fn summary(
    work: &admin::Work,
    id: HubId,
    name: &str,
    counts: Option<StatusCounts>,
) -> HubSummary {
    let mut summary = HubSummary {
        name: name.to_owned(),
        counts,
        ..HubSummary::default()
    };
    for waiting in work.waiting.iter().filter(|it| it.hub_id == id.0) {
        summary.queued += waiting.queued;
        summary.out += waiting.out;
        summary.parked += waiting.parked;
        summary.held += waiting.held.iter().map(|it| it.items).sum::<u64>();
    }
    let workers = work.streams.iter().filter(|it| it.hub_id == id.0);
    summary.workers = workers.count() as u64;
    summary
}

#[allow(clippy::cast_precision_loss)]
fn point(step: &admin::Step, step_seconds: u32) -> OverviewPoint {
    let per_second = |count: u64| count as f64 / f64::from(step_seconds);
    let turnaround = LatencyHistogram::of_counts(&step.answered);
    let latencies = latencies(std::slice::from_ref(step));
    OverviewPoint {
        started_per_second: per_second(step.created),
        completed_per_second: per_second(step.completed),
        failed_per_second: per_second(step.failed + step.terminated),
        work_items_per_second: per_second(turnaround.count()),
        dispatch_p50_ms: latencies.dispatch_p50_ms,
        dispatch_p99_ms: latencies.dispatch_p99_ms,
        turnaround_p50_ms: latencies.turnaround_p50_ms,
        turnaround_p99_ms: latencies.turnaround_p99_ms,
        queued: step.queued,
        out: step.out,
        parked: step.parked,
        workers: step.streams,
    }
}

/// Returns the percentiles of all work items in some steps.
fn latencies(steps: &[admin::Step]) -> Latencies {
    let (mut dispatched, mut turnaround) =
        (LatencyHistogram::default(), LatencyHistogram::default());
    for step in steps {
        dispatched.merge(&LatencyHistogram::of_counts(&step.dispatched));
        turnaround.merge(&LatencyHistogram::of_counts(&step.answered));
    }
    let ms = |latencies: &LatencyHistogram, share| {
        let latency = latencies.quantile(share)?;
        Some((latency.as_secs_f64() * 10_000.0).round() / 10.0)
    };
    Latencies {
        dispatch_p50_ms: ms(&dispatched, 0.5),
        dispatch_p99_ms: ms(&dispatched, 0.99),
        turnaround_p50_ms: ms(&turnaround, 0.5),
        turnaround_p99_ms: ms(&turnaround, 0.99),
    }
}

/// Converts the last `count` steps before `end` to series, with `null` for steps without a measurement.
#[allow(clippy::cast_precision_loss)]
fn series(steps: &[admin::Step], end: u64, count: u32, step_seconds: u32) -> Series {
    let begin = end.saturating_sub(count.into());
    let known: BTreeMap<u64, OverviewPoint> = steps
        .iter()
        .map(|step| (step.number, point(step, step_seconds)))
        .collect();
    let points: Vec<Option<OverviewPoint>> = (begin..end)
        .map(|number| known.get(&number).copied())
        .collect();
    let each = |of: fn(&OverviewPoint) -> Option<f64>| {
        points
            .iter()
            .map(|point| point.as_ref().and_then(of))
            .collect()
    };
    let from = i64::try_from(begin * u64::from(step_seconds)).unwrap_or(0);
    Series {
        from: Some(Time::new(from, 0)),
        step_seconds,
        started: each(|it| Some(it.started_per_second)),
        completed: each(|it| Some(it.completed_per_second)),
        failed: each(|it| Some(it.failed_per_second)),
        work_items: each(|it| Some(it.work_items_per_second)),
        dispatch_p50_ms: each(|it| it.dispatch_p50_ms),
        dispatch_p99_ms: each(|it| it.dispatch_p99_ms),
        turnaround_p50_ms: each(|it| it.turnaround_p50_ms),
        turnaround_p99_ms: each(|it| it.turnaround_p99_ms),
        queued: each(|it| Some(it.queued as f64)),
        out: each(|it| Some(it.out as f64)),
    }
}

fn failing(failing: Vec<admin::FailingWork>, names: &BTreeMap<u32, String>) -> Vec<FailingName> {
    let listed = failing
        .into_iter()
        .filter_map(|work| Some(failing_name(names.get(&work.hub_id)?.clone(), work)));
    listed.take(FAILING_MAX).collect()
}

pub(super) fn failing_name(hub: String, work: admin::FailingWork) -> FailingName {
    let details = render::decoded(&work.last_details);
    let message = details.map(|it| excerpt::beginning(&it.message, 200).into_owned());
    FailingName {
        hub,
        kind: render::kind(work.kind),
        name: work.name,
        count: work.count,
        last: render::from_milliseconds(work.last_ms),
        last_instance: Some(work.last_instance),
        last_message: message.filter(|message| !message.is_empty()),
        dropped: Some(work.dropped).filter(|it| *it > 0),
    }
}

/// Returns the stats of the orchestration names with the most instances.
fn by_name(names: Vec<admin::OrchestrationName>, hubs: &BTreeMap<u32, String>) -> Vec<NameSummary> {
    let rows = names.into_iter().filter_map(|it| {
        let mut durations = DurationHistogram::default();
        for bucket in it.durations {
            durations.record(Duration::from_micros(bucket.mean_us), bucket.count);
        }
        let ms = |percent| {
            let duration = durations.percentile(percent)?;
            Some((duration.as_secs_f64() * 10_000.0).round() / 10.0)
        };
        Some(NameSummary {
            hub: hubs.get(&it.hub_id)?.clone(),
            name: it.name,
            running: it.running,
            completed: it.completed,
            failed: it.failed,
            terminated: it.terminated,
            duration_p50_ms: ms(50),
            duration_p99_ms: ms(99),
        })
    });
    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|it| std::cmp::Reverse(it.running + it.completed + it.failed + it.terminated));
    rows.truncate(NAMES_MAX);
    rows
}

fn oldest(work: &admin::Work, names: &BTreeMap<u32, String>) -> Option<OldestWork> {
    let waiting = work.waiting.iter().filter(|it| it.oldest_ms > 0);
    let oldest = waiting.min_by_key(|it| it.oldest_ms)?;
    Some(OldestWork {
        hub: names.get(&oldest.hub_id)?.clone(),
        kind: render::kind(oldest.kind),
        name: oldest.name.clone(),
        version: oldest.version.clone(),
        instance_id: oldest.oldest_instance.clone(),
        since: render::from_milliseconds(oldest.oldest_ms)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stats_of_task_hubs_add_up() {
        let history = |number, created, turnaround: &[u32]| admin::Course {
            steps: vec![admin::Step {
                number,
                created,
                answered: turnaround.to_vec(),
                ..admin::Step::default()
            }],
            ..admin::Course::default()
        };
        let all = together(vec![
            history(7, 1, &[1]),
            history(8, 4, &[]),
            history(7, 2, &[1, 2]),
        ]);
        let steps: Vec<_> = all.steps.iter().map(|it| (it.number, it.created)).collect();
        assert_eq!(steps, [(7, 3), (8, 4)]);
        assert_eq!(all.steps[0].answered, [2, 2]);
    }

    #[test]
    fn latencies_cover_all_steps_and_not_only_the_newest() {
        let step = |turnaround: &[u32]| admin::Step {
            answered: turnaround.to_vec(),
            ..admin::Step::default()
        };
        let (slow, fast) = (
            step(&[
                0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 10,
            ]),
            step(&[90]),
        );
        let (newest, all) = (point(&fast, 5), latencies(&[slow, fast.clone()]));
        assert!(all.turnaround_p99_ms > newest.turnaround_p99_ms, "{all:?}");
        assert!(all.turnaround_p50_ms <= newest.turnaround_p99_ms, "{all:?}");
        assert_eq!(all.dispatch_p99_ms, None);
    }

    #[test]
    fn steps_without_a_measurement_are_null() {
        let step = |number, created| admin::Step {
            number,
            created,
            queued: 3,
            ..admin::Step::default()
        };
        let series = series(&[step(97, 10), step(99, 20)], 100, 4, 5);
        assert_eq!(series.from, Some(Time::new(480, 0)));
        assert_eq!(series.started, [None, Some(2.0), None, Some(4.0)]);
        assert_eq!(series.queued, [None, Some(3.0), None, Some(3.0)]);
        assert_eq!(series.dispatch_p50_ms, [None; 4]);
    }
}
