//! Adds to causes the steps in which their failures began.

use std::time::Duration;

use futures::StreamExt;
use longhaul_engine::InstanceKey;
use longhaul_http_types::Cause;
use longhaul_types::{HubId, InstanceId};

use crate::state::ApiState;
use crate::steps::{origin, other_failures};

/// Number of histories that are read at the same time.
const READ_AT_ONCE: usize = 4;
/// How long a response waits for steps. The next one continues, because the steps found so far are cached.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Adds to each cause the step of its last instance, as far as the histories can be read in time.
pub(crate) async fn add_steps(api: &ApiState, hub: HubId, causes: &mut [Cause]) {
    let adding =
        futures::stream::iter(causes).for_each_concurrent(READ_AT_ONCE, |cause| async move {
            let key = InstanceKey::new(hub, InstanceId::trusted(cause.instance_id.as_str()));
            let (cache, found) = (api.failed_steps(), origin::find(api.router(), &key));
            let origin = cache
                .get((key.clone(), cause.last), Duration::MAX, found)
                .await;
            if let Ok(Some(origin::Origin { step, .. })) = origin {
                cause.step_instance_id =
                    Some(step.instance_id).filter(|id| *id != cause.instance_id);
                cause.step = Some(step.name);
            }
        });
    if tokio::time::timeout(TIMEOUT, adding).await.is_err() {
        tracing::debug!("reading histories took too long; some causes have no step");
    }
}

/// Adds to each cause the other failures of its last instance. Call it after [`add_steps`], whose results it uses.
pub(crate) async fn add_other_failed_steps(api: &ApiState, hub: HubId, causes: &mut [Cause]) {
    let adding =
        futures::stream::iter(causes).for_each_concurrent(READ_AT_ONCE, |cause| async move {
            let key = InstanceKey::new(hub, InstanceId::trusted(cause.instance_id.as_str()));
            let run = (key.clone(), cause.last);
            let Some(Some(origin)) = api.failed_steps().peek(&run) else {
                return;
            };
            // A sub-orchestration can fail after its parent, so this result expires.
            let found = other_failures::find(api.router(), &key, &origin);
            let others = api.other_failures().get_sparingly(run, found).await;
            cause.other_failed_steps = others.ok().filter(|it| !it.is_empty());
        });
    if tokio::time::timeout(TIMEOUT, adding).await.is_err() {
        tracing::debug!("reading histories took too long; some causes lack their other failures");
    }
}
