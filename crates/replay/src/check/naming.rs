//! Runs the searches that tell which changed keys come from the code. They run last, so that their made-up data cannot
//! affect a finding.

use std::time::Duration;

use tokio::time::Instant;

use super::Check;
use crate::Error;
use crate::history::{Form, History};
use crate::verdict::Reply;
use crate::worker::Worker;

/// Time after which no further trial begins. The keys of unfinished searches remain hidden.
const TRIALS_TIME_MAX: Duration = Duration::from_secs(20);

impl Check {
    pub(super) async fn name_changed_fields(&mut self) -> Result<(), Error> {
        match self.search().await {
            // The findings are complete, even if the program does not start again.
            Err(Error::NoWorker(_) | Error::Start(_)) => Ok(()),
            searched => searched,
        }
    }

    async fn search(&mut self) -> Result<(), Error> {
        let deadline = Instant::now() + TRIALS_TIME_MAX;
        let mut found = Vec::new();
        for changed in self.report.changes() {
            let Some(mut search) = changed.begin_search() else {
                continue;
            };
            while Instant::now() < deadline
                && let Some(trial) = search.next_trial()
            {
                match bare_turn(&mut self.worker, &trial).await? {
                    // Each further loss would cost a start of the program, or its turn timeout.
                    Reply::Lost(_) => break,
                    reply => search.observe(&reply),
                }
            }
            found.extend(search.last_turn().map(|turn| (changed, search, turn)));
        }
        if !found.is_empty() {
            self.worker.stop().await;
        }
        for (changed, search, turn) in found {
            match bare_turn(&mut self.worker, &turn).await? {
                Reply::Lost(_) => break,
                reply => changed.end_search(search, &reply),
            }
        }
        Ok(())
    }
}

async fn bare_turn(worker: &mut Worker, history: &History) -> Result<Reply, Error> {
    Ok(worker.run(&[history], Form::Bare).await?.remove(0))
}
