//! The kinds of work item.

/// The kinds of work item, each with its own limit per stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum WorkKind {
    /// A turn of an orchestration.
    Orchestration = 0,
    /// An activity.
    Activity = 1,
    /// A batch of an entity's operations.
    Entity = 2,
}

impl WorkKind {
    /// All kinds.
    pub const ALL: [Self; 3] = [Self::Orchestration, Self::Activity, Self::Entity];

    /// Returns the name of the kind in logs and metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Orchestration => "orchestration",
            Self::Activity => "activity",
            Self::Entity => "entity",
        }
    }
}
