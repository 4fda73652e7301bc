//! Checks a turn that ends its execution against the history, to find out whether the code ended during its replay.

use longhaul_engine::code_mismatch::CodeMismatch;
use longhaul_engine::turn::TurnResponse;

use crate::errors::ProposeError;
use crate::leases::TurnLease;
use crate::partition::Partition;

impl Partition {
    /// Returns the part of a response that has to be applied; `None` if its turn is held instead. Of a turn that failed during its
    /// replay, only the failure remains, so that no step runs twice.
    pub(crate) fn check_ending(
        &self,
        lease: &TurnLease,
        mut response: TurnResponse,
    ) -> Result<Option<TurnResponse>, ProposeError> {
        let (context, hub) = (&lease.context, lease.context.key.hub);
        let needs_history = response.fails_with_actions()
            || (CodeMismatch::may_be_in_replay(&response) && self.holds_mismatches(hub));
        let history = match needs_history {
            true => self.read_outline(&context.key, None)?,
            false => None,
        };
        let history = history.filter(|it| it.execution == context.execution);
        let history = history.map(|it| it.runs).unwrap_or_default();
        let mismatch = CodeMismatch::of_turn(&context.name, &response)
            .or_else(|| CodeMismatch::of_replay(&response, &history));
        if self.hold_on_mismatch((hub, lease.id), mismatch)? {
            return Ok(None);
        }
        response.drop_replayed_actions(&history);
        Ok(Some(response))
    }
}
