//! Converts instances to rows of lists.

use longhaul_engine::InstanceView;
use longhaul_engine::cause::Cause;
use longhaul_http_types::OrchestrationRow;
use longhaul_types::excerpt;

use super::{in_short, status, time};

/// Maximum length of the custom status in a list, in characters.
const CUSTOM_STATUS_CHARS: usize = 200;

pub(crate) fn row(view: &InstanceView) -> OrchestrationRow {
    let tags = view.tags.as_deref().filter(|tags| !tags.is_empty());
    let custom_status = view.custom_status.as_ref();
    let cause = view.failure.as_deref().and_then(Cause::of);
    OrchestrationRow {
        instance_id: view.key.id.as_str().to_owned(),
        name: view.name.to_string(),
        version: view.version.as_deref().map(str::to_owned),
        status: status(view.status),
        created_at: time(view.created_at),
        updated_at: time(view.updated_at),
        completed_at: view.completed_at.map(time),
        scheduled_start: view.scheduled_start.map(time),
        tags: tags.cloned(),
        parent: view.parent.as_ref().map(|it| it.as_str().to_owned()),
        custom_status: custom_status.map(|text| {
            excerpt::beginning(&String::from_utf8_lossy(text), CUSTOM_STATUS_CHARS).into_owned()
        }),
        attention: None,
        last_error: None,
        cancellation: view.cancellation.as_ref().map(crate::cancellation::shown),
        failure: view.failure.as_ref().and_then(|failure| in_short(failure)),
        cause: cause.as_ref().map(Cause::in_short),
        error_type: cause.as_ref().and_then(error_type),
    }
}

/// Returns the type of an error, if the SDK has passed it on.
pub(crate) fn error_type(cause: &Cause) -> Option<String> {
    (!cause.kind.is_empty()).then(|| excerpt::of(&cause.kind).into_owned())
}
