//! Describes the work that a worker accepts.

use longhaul_types::HubId;

use crate::eligibility::Work;
use crate::{Capabilities, Class, Filters, StreamSpec, WorkKind};

/// The properties that streams must share to take the same work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Profile {
    /// The task hub.
    pub hub: HubId,
    /// The accepted work; `None` for all work.
    pub filters: Option<Filters>,
    /// The workers' capabilities.
    pub capabilities: Capabilities,
}

impl Profile {
    pub(crate) fn of(spec: &StreamSpec) -> Self {
        Self {
            hub: spec.hub,
            filters: spec.filters.clone(),
            capabilities: spec.capabilities,
        }
    }

    pub(crate) fn admits(&self, kind: WorkKind, class: &Class) -> bool {
        let filters = self.filters.as_ref();
        filters.is_none_or(|filters| filters.admit(kind, class))
    }

    pub(crate) fn may_take(&self, work: Work<'_>) -> bool {
        let filters = self.filters.as_ref();
        work.check_profile(filters, self.capabilities).is_ok()
    }
}
