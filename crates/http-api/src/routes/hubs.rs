//! Routes for task hubs.

use std::collections::{BTreeMap, BTreeSet};

use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use longhaul_engine::query::{Span, StatusSet};
use longhaul_engine::search::{Direction, InstanceSearch, Order};
use longhaul_http_types::{
    Confirmation, Hub, HubChange, HubCreation, HubList, Name, Names, OnCodeMismatch, Phrase,
    Retention, RetentionAge, Status, StatusCounts, phrase,
};
use longhaul_proto::admin::v1 as admin;
use longhaul_types::{HubId, HubName, RetentionAges};
use longhaul_work_reports::streams::without_placeholders;

use super::{Done, JsonResult, ok_json, overview, time_skipping};
use crate::api_error::ApiError;
use crate::json::Body;
use crate::permissions::Permitted;
use crate::render;
use crate::search::{COUNTED_MAX, search, visit};
use crate::state::ApiState;

/// Number of newest instances from which names are collected.
const NAMED_BY_MAX: usize = 200;

/// Lists the task hubs that the caller may see.
#[utoipa::path(get, path = "/api/v1/hubs", tag = "hubs", responses((status = 200, body = HubList)))]
pub(super) async fn list(State(api): State<ApiState>, caller: Permitted) -> JsonResult<HubList> {
    let work = api.work(None).await?;
    let mut hubs = api.hubs().list();
    hubs.retain(|(_, name)| caller.sees(name.as_str()));
    let ids: Vec<HubId> = hubs.iter().map(|(id, _)| *id).collect();
    let mut counts = api.counts_of(&ids).await;
    let items = hubs
        .iter()
        .map(|(id, name)| hub(&api, &caller, &work, (*id, name), counts.remove(id)));
    ok_json(HubList {
        items: items.collect(),
        dynamic: api.hubs().is_dynamic(),
    })
}

/// Returns a task hub.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}", tag = "hubs", params(("hub" = String, Path)),
    responses((status = 200, body = Hub)))]
pub(super) async fn get(
    State(api): State<ApiState>,
    caller: Permitted,
    Path(name): Path<String>,
) -> JsonResult<Hub> {
    let found = api.hub(&name)?;
    let work = api.work(Some(found.id)).await?;
    let counts = api.counts_of(&[found.id]).await.remove(&found.id);
    ok_json(hub(
        &api,
        &caller,
        &work,
        (found.id, &name_of(&found.name)?),
        counts,
    ))
}

/// Changes a task hub's payload limit, retention or handling of code mismatches on all nodes.
#[utoipa::path(post, path = "/api/v1/hubs/{hub}/settings", tag = "hubs", params(("hub" = String, Path)),
    request_body = HubChange, responses((status = 200, body = Hub)))]
pub(super) async fn change(
    State(api): State<ApiState>,
    caller: Permitted,
    Path(name): Path<String>,
    Body(change): Body<HubChange>,
) -> JsonResult<Hub> {
    let hub = api.hub(&name)?;
    let found = name_of(&hub.name)?;
    let settings = serde_json::to_string(&change).unwrap_or_default();
    crate::audit::notes().object("change", format!("task hub {found}: {settings}"));
    match &change.confirm {
        Some(confirmed) => confirm(&hub.name, Some(confirmed.as_str()))?,
        None if change.retention.is_some() => {
            let ages = api.hubs().retention_after(&found, &change)?;
            check_deletes_nothing(&api, (hub.id, &found), ages).await?;
        }
        None => {}
    }
    api.hubs().change(found.clone(), &change).await?;
    if change.on_code_mismatch.is_some() {
        let choice = api.hubs().settings(&found).on_code_mismatch;
        if !api.router().confirm_hold_setting(hub.id, choice).await {
            tracing::warn!(hub = %found, "not all partition leaders have confirmed the new setting for code mismatches; they apply it once they are reachable, and `default` needs the same hubs.on_code_mismatch on all nodes");
        }
    }
    get(State(api), caller, Path(name)).await
}

/// Rejects retention periods that would immediately delete instances which the present ones keep.
async fn check_deletes_nothing(
    api: &ApiState,
    (hub, name): (HubId, &HubName),
    ages: RetentionAges,
) -> Result<(), ApiError> {
    let (present, now) = (api.hubs().retention(hub), api.timestamp());
    let (mut count, mut is_complete) = (0_u64, true);
    let _permit = api.budget().take().await?;
    for status in StatusSet::ALL.terminal().iter() {
        let is_shorter = |age: &_| present.age(status).is_none_or(|it| *age < it);
        let Some(age) = ages.age(status).filter(is_shorter) else {
            continue;
        };
        let expired = InstanceSearch {
            statuses: [status].into_iter().collect(),
            ended: Span {
                from: None,
                to: Some(now - age),
            },
            order: Order::Ended,
            ..InstanceSearch::all_of(hub)
        };
        let rest = visit(api.router(), &expired, COUNTED_MAX, |_| count += 1).await?;
        is_complete &= rest.is_none();
    }
    if count == 0 && is_complete {
        return Ok(());
    }
    let at_least = if is_complete { "" } else { "at least " };
    let plural = if count == 1 { "" } else { "s" };
    let message = format!(
        "the shorter retention period immediately deletes {at_least}{count} finished instance{plural} of task hub {name}"
    );
    let hint = phrase!(
        "send \"confirm\": \"{hub}\" to apply it",
        hub = Phrase::name(name)
    );
    let rejection = ApiError::new(longhaul_http_types::ErrorCode::FailedPrecondition, message);
    Err(rejection.about("confirm").hint(hint))
}

/// Creates a task hub.
#[utoipa::path(post, path = "/api/v1/hubs", tag = "hubs", request_body = HubCreation,
    responses((status = 201, body = Hub)))]
pub(super) async fn create(
    State(api): State<ApiState>,
    caller: Permitted,
    Body(creation): Body<HubCreation>,
) -> Result<(StatusCode, Json<Hub>), ApiError> {
    let name = name_of(&creation.name)?;
    crate::audit::notes().object("create", format!("task hub {name}"));
    if longhaul_auth::is_internal_hub(name.as_str()) {
        return Err(ApiError::invalid(format!(
            "the name {name} is reserved for the server itself"
        ))
        .about("name"));
    }
    if api.hubs().resolve(&name).is_some() {
        return Err(ApiError::new(
            longhaul_http_types::ErrorCode::AlreadyExists,
            format!("a task hub named {name} already exists"),
        ));
    }
    need_management(&api, &caller)?;
    let id = api.hubs().make(name.clone()).await?;
    let made = hub(&api, &caller, &admin::Work::default(), (id, &name), None);
    Ok((StatusCode::CREATED, Json(made)))
}

/// Deletes a task hub with all its instances and entities.
#[utoipa::path(delete, path = "/api/v1/hubs/{hub}", tag = "hubs", params(("hub" = String, Path)),
    request_body = Confirmation, responses((status = 204)))]
pub(super) async fn delete(
    State(api): State<ApiState>,
    caller: Permitted,
    Path(name): Path<String>,
    Body(confirmation): Body<Confirmation>,
) -> Result<Done, ApiError> {
    let found = api.hub(&name)?;
    confirm(&found.name, Some(&confirmation.confirm))?;
    crate::audit::notes().object("delete", format!("task hub {}", found.name));
    need_management(&api, &caller)?;
    api.hubs().delete(name_of(&found.name)?).await?;
    Ok(Done)
}

fn name_of(text: &str) -> Result<HubName, ApiError> {
    HubName::parse(text).map_err(|invalid| ApiError::invalid(invalid.to_string()).about("name"))
}

/// Returns whether a caller who has the right may create and delete task hubs. On a server that is open to all, the right says
/// nothing about the caller, so the configuration has to allow it, too.
fn manages(api: &ApiState, caller: &Permitted) -> bool {
    caller.is_signed_in() || api.hubs().is_managed()
}

fn need_management(api: &ApiState, caller: &Permitted) -> Result<(), ApiError> {
    if manages(api, caller) {
        return Ok(());
    }
    let message = "only authenticated callers can create and delete task hubs on this server";
    Err(ApiError::new(longhaul_http_types::ErrorCode::PermissionDenied, message)
        .hint("authenticate with an API key, list the task hub in hubs.create, or set hubs.manage_over_rpc = true"))
}

/// Returns the orchestration, activity and entity names in use, for autocompletion.
#[utoipa::path(get, path = "/api/v1/hubs/{hub}/names", tag = "hubs", params(("hub" = String, Path)),
    responses((status = 200, body = Names)))]
pub(super) async fn names(
    State(api): State<ApiState>,
    Path(hub): Path<String>,
) -> JsonResult<Names> {
    let hub = api.hub(&hub)?;
    let work = api.work(Some(hub.id)).await?;
    let mut known = Known::default();
    for filters in work
        .streams
        .iter()
        .filter_map(|stream| stream.filters.as_ref())
    {
        let kinds = [
            &filters.orchestrations,
            &filters.activities,
            &filters.entities,
        ];
        for (kind, filters) in kinds.into_iter().enumerate() {
            for filter in without_placeholders(filters) {
                known.add(
                    kind,
                    &filter.name,
                    filter.versions.iter().map(String::as_str),
                );
            }
        }
    }
    for waiting in &work.waiting {
        known.add(
            waiting.kind as usize,
            &waiting.name,
            waiting.version.as_deref(),
        );
    }
    let newest = {
        let _permit = api.budget().take().await?;
        let wanted = InstanceSearch::all_of(hub.id);
        search(
            api.router(),
            &wanted,
            Direction::Backwards,
            None,
            NAMED_BY_MAX,
        )
        .await?
    };
    for view in &newest.views {
        known.add(0, &view.name, view.version.as_deref());
    }
    let [orchestrations, activities, entities] = known.0.map(named);
    ok_json(Names {
        orchestrations,
        activities,
        entities,
    })
}

/// Names and their versions, by kind of work.
#[derive(Default)]
struct Known([BTreeMap<String, BTreeSet<String>>; 3]);

impl Known {
    fn add<'a>(&mut self, kind: usize, name: &str, versions: impl IntoIterator<Item = &'a str>) {
        if let Some(names) = self.0.get_mut(kind) {
            let known = names.entry(name.to_owned()).or_default();
            let versions = versions.into_iter().filter(|version| !version.is_empty());
            known.extend(versions.map(str::to_owned));
        }
    }
}

fn named(names: BTreeMap<String, BTreeSet<String>>) -> Vec<Name> {
    let names = names.into_iter();
    names
        .map(|(name, versions)| Name {
            name,
            versions: (!versions.is_empty()).then(|| versions.into_iter().collect()),
        })
        .collect()
}

/// Checks that the client repeated the name of the task hub, which prevents changes in the wrong one.
///
/// # Errors
/// `invalid_argument`, if the names differ.
pub(super) fn confirm(hub: &str, confirmed: Option<&str>) -> Result<(), ApiError> {
    match confirmed {
        Some(confirmed) if confirmed.eq_ignore_ascii_case(hub) => Ok(()),
        _ => Err(
            ApiError::invalid("the request must confirm the name of the task hub")
                .about("confirm")
                .hint(phrase!(
                    "send \"confirm\": \"{hub}\" to change this task hub",
                    hub = Phrase::name(hub)
                )),
        ),
    }
}

fn hub(
    api: &ApiState,
    caller: &Permitted,
    work: &admin::Work,
    (id, name): (HubId, &HubName),
    counts: Option<StatusCounts>,
) -> Hub {
    let settings = api.hubs().settings(name);
    let origin = if settings.has_own_retention {
        "the settings of this task hub"
    } else {
        "[retention] in the configuration"
    };
    let skipping = api.router().partitions().time_skipping();
    Hub {
        summary: overview::summary(work, id, name.as_str(), counts),
        retention: retention(api.hubs().retention(id), origin),
        payload_bytes: Some(settings.payload_bytes),
        on_code_mismatch: Some(match settings.on_code_mismatch {
            longhaul_types::OnCodeMismatch::Hold => OnCodeMismatch::Hold,
            longhaul_types::OnCodeMismatch::Fail => OnCodeMismatch::Fail,
        }),
        overrides_on_code_mismatch: settings.has_own_on_code_mismatch.then_some(true),
        manageable: manages(api, caller),
        pause: api.queues(id).pause().map(crate::queues::pause),
        clock: skipping.map(|it| time_skipping::clock(api, it.offset(id))),
    }
}

fn retention(ages: RetentionAges, origin: &str) -> Retention {
    let final_ones = Status::ALL
        .into_iter()
        .filter(|status| status.is_terminal());
    let by_status: BTreeMap<Status, RetentionAge> = final_ones
        .filter_map(|status| {
            let age = ages.age(render::status_to_engine(status))?;
            let seconds = age.as_secs();
            let text = match seconds {
                0 => "immediately".to_owned(),
                days if days % 86_400 == 0 => format!("{}d", days / 86_400),
                hours if hours % 3_600 == 0 => format!("{}h", hours / 3_600),
                _ => format!("{seconds}s"),
            };
            Some((status, RetentionAge { seconds, text }))
        })
        .collect();
    let texts: BTreeSet<&str> = by_status.values().map(|age| age.text.as_str()).collect();
    let description = match (by_status.len(), texts.len()) {
        (0, _) => "Finished instances are kept until they are purged.".to_owned(),
        (4, 1) => {
            let age = texts.first().copied().unwrap_or_default();
            format!("Finished instances are purged {age} after they finish.")
        }
        _ => {
            let each = by_status.iter();
            let each = each.map(|(status, age)| format!("{} {}", status.name(), age.text));
            let each: Vec<String> = each.collect();
            format!(
                "Purged after they finish: {}; others are kept.",
                each.join(", ")
            )
        }
    };
    Retention {
        description,
        by_status,
        origin: origin.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn retention_is_described_in_a_sentence() {
        let days = |days: u64| Some(Duration::from_secs(days * 86_400));
        let said = |ages| retention(ages, "").description;
        assert!(said(RetentionAges::same(None)).contains("until they are purged"));
        assert!(said(RetentionAges::same(days(30))).contains("purged 30d after"));
        let own = RetentionAges {
            failed: days(90),
            terminated: None,
            ..RetentionAges::same(days(30))
        };
        assert_eq!(
            said(own),
            "Purged after they finish: Completed 30d, Failed 90d, Canceled 30d; others are kept."
        );
    }
}
