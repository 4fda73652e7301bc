//! Connects the dispatcher and the limiters of a leader with the job for task queues.

use std::sync::Arc;
use std::time::Instant;

use longhaul_engine::{TableFault, Tables};
use longhaul_waiting::Definitions;

use super::{Leader, Notifications};

impl Leader {
    /// Uses these definitions from now on.
    pub(crate) fn define(
        &mut self,
        definitions: Arc<Definitions>,
        notifications: &mut Notifications,
    ) {
        if !Arc::ptr_eq(&definitions, &self.definitions) {
            self.dispatcher.define(&definitions);
            self.limiters.define(&definitions);
            self.attention_scans
                .follow_task_queues(&self.definitions, &definitions);
            notifications.task_queues |= !(definitions.is_empty() && self.definitions.is_empty());
            self.definitions = definitions;
        }
    }

    /// Fills the windows, and selects the task queues of everything that has changed.
    pub(crate) fn sort(
        &mut self,
        tables: &mut dyn Tables,
        notifications: &mut Notifications,
    ) -> Result<(), TableFault> {
        self.fill_windows(tables, notifications)?;
        if self.dispatcher.flow_control().has_changes()
            && let Some(due) = self.dispatcher.sort(tables)?
        {
            self.tend_by(due, notifications);
        }
        Ok(())
    }

    /// Wakes the job for task queues if it would sleep beyond this time.
    pub(crate) fn tend_by(&mut self, due: Instant, notifications: &mut Notifications) {
        if self.next_tending.is_none_or(|next| due < next) {
            self.next_tending = Some(due);
            notifications.task_queues = true;
        }
    }
}
