//! The task hub setting for work that the deployed code cannot run.

/// The way in which a task hub handles a worker's report of nondeterminism or an unknown name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnCodeMismatch {
    /// The failure is applied like any other.
    #[default]
    Fail,
    /// The response is discarded, and the work waits for a worker with matching code.
    Hold,
}

impl OnCodeMismatch {
    /// Returns the name in the configuration and the API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Fail => "fail",
            Self::Hold => "hold",
        }
    }

    /// Parses a name, ignoring case.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        let mut all = [Self::Fail, Self::Hold].into_iter();
        all.find(|it| it.name().eq_ignore_ascii_case(name))
    }
}
