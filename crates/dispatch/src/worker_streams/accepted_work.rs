//! Describes the work that a worker accepts.

use longhaul_types::HubId;

use crate::{Capabilities, Class, Filters, StreamSpec, WorkKind};

/// The work that a stream accepts, or the streams behind a subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AcceptedWork {
    pub(super) hub: HubId,
    pub(super) filters: Option<Filters>,
    pub(super) capabilities: Capabilities,
}

impl AcceptedWork {
    pub(super) fn of(spec: &StreamSpec) -> Self {
        Self {
            hub: spec.hub,
            filters: spec.filters.clone(),
            capabilities: spec.capabilities,
        }
    }

    pub(super) fn admits(&self, kind: WorkKind, class: &Class) -> bool {
        let filters = self.filters.as_ref();
        filters.is_none_or(|filters| filters.admit(kind, class))
    }

    /// Returns whether the workers accept the class and can replay its histories.
    pub(super) fn is_native(&self, kind: WorkKind, class: &Class) -> bool {
        class.is_spoken_by(self.capabilities) && self.admits(kind, class)
    }
}
