//! Looks for a missing instance in other task hubs, because users often forget to name the hub.

use std::time::Duration;

use futures::future::join_all;
use longhaul_auth::Right;
use longhaul_engine::InstanceKey;
use longhaul_http_types::{Phrase, phrase};
use longhaul_types::InstanceId;

use crate::api_error::ApiError;
use crate::permissions::Permitted;
use crate::state::{ApiState, Hub};

/// Maximum number of task hubs that are checked.
const HUBS_MAX: usize = 20;
/// How long the error waits for the partition of another task hub.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the error for a missing instance. It names another task hub that has this ID, if the caller may read that hub.
pub(crate) async fn not_found(
    api: &ApiState,
    caller: &Permitted,
    hub: &Hub,
    id: &InstanceId,
) -> ApiError {
    let mut others = api.hubs().list();
    others
        .retain(|(other, name)| *other != hub.id && caller.in_hub(name.as_str()).has(Right::Read));
    others.truncate(HUBS_MAX);
    let lookups = others.into_iter().map(|(other, name)| async move {
        let key = InstanceKey::new(other, id.clone());
        let view = tokio::time::timeout(TIMEOUT, api.look_up(&key)).await;
        matches!(view, Ok(Ok(Some(_)))).then_some(name)
    });
    let rejection = api.no_instance(hub, id);
    match join_all(lookups).await.into_iter().flatten().next() {
        Some(other) => rejection.hint(phrase!(
            "task hub {other} has an instance with this ID; run `longhaul instance get {id} --hub {other}`",
            other = Phrase::name(other.as_str()),
            id = Phrase::name(id),
        )),
        None => rejection,
    }
}
