//! Checks a failed turn against its history, so that it does not repeat steps that have already run.

use longhaul_engine::dispatch::TurnContext;
use longhaul_engine::turn::Answer;

use crate::partition::Partition;

impl Partition {
    /// Returns only the failure of a turn whose code failed during its replay, and any other answer unchanged.
    pub(crate) fn without_replayed_actions(
        &self,
        context: &TurnContext,
        mut answer: Answer,
    ) -> Answer {
        if answer.fails_with_actions() {
            // A replica that no longer leads cannot commit the answer anyway.
            self.shared
                .with_leader(|_, tables, _| answer.drop_replayed_actions(tables, context));
        }
        answer
    }
}
