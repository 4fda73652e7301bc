//! Starts the clean-up every minute. The state has the fields of the official SDKs' schedules, so the dashboard shows it,
//! and can pause and resume it.

use std::time::{Duration, SystemTime};

use longhaul::{EntityCtx, Orchestration, Result};
use serde::{Deserialize, Serialize};

use crate::housekeeping::clean_up;

const INTERVAL: Duration = Duration::from_secs(60);

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Schedule {
    status: Status,
    schedule_configuration: Option<Configuration>,
    last_run_at: Option<String>,
    next_run_at: Option<String>,
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
enum Status {
    #[default]
    Uninitialized,
    Active,
    Paused,
}

#[derive(Serialize, Deserialize)]
struct Configuration {
    orchestration_name: String,
    interval_seconds: u64,
}

impl Schedule {
    pub(crate) fn create(&mut self, ctx: &mut EntityCtx, (): ()) -> Result<()> {
        match self.status {
            Status::Uninitialized => self.resume(ctx, ()),
            Status::Active | Status::Paused => Ok(()),
        }
    }

    pub(crate) fn pause(&mut self, (): ()) -> Result<()> {
        self.status = Status::Paused;
        self.next_run_at = None;
        Ok(())
    }

    pub(crate) fn resume(&mut self, ctx: &mut EntityCtx, (): ()) -> Result<()> {
        self.status = Status::Active;
        self.schedule_configuration = Some(Configuration {
            orchestration_name: clean_up.name().to_owned(),
            interval_seconds: INTERVAL.as_secs(),
        });
        self.plan_next_run(ctx);
        Ok(())
    }

    /// Ignores a run that was planned before the schedule was paused or deleted.
    pub(crate) fn run(&mut self, ctx: &mut EntityCtx, planned_for: String) -> Result<()> {
        if self.status == Status::Uninitialized {
            ctx.delete();
        } else if self.next_run_at == Some(planned_for) {
            ctx.start("clean-up", clean_up, ());
            self.last_run_at = Some(text(ctx.now()));
            self.plan_next_run(ctx);
        }
        Ok(())
    }

    fn plan_next_run(&mut self, ctx: &mut EntityCtx) {
        let (at, id) = (ctx.now() + INTERVAL, ctx.id().clone());
        self.next_run_at = Some(text(at));
        ctx.signal_at(at, id.key(), Self::run, text(at));
    }
}

fn text(at: SystemTime) -> String {
    humantime::format_rfc3339_millis(at).to_string()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use longhaul::Program;
    use longhaul::testing::Hub;

    use super::*;
    use crate::housekeeping::purge_old_instances;

    #[test]
    fn it_runs_once_in_each_interval_unless_it_is_paused() -> Result<()> {
        let program = Program::new()
            .orchestration(clean_up)
            .operation(Schedule::create)
            .operation(Schedule::run)
            .operation(Schedule::pause)
            .operation(Schedule::resume);
        let mut hub = Hub::new(program);
        let runs = Rc::new(Cell::new(0));
        let counted = runs.clone();
        hub.fake(purge_old_instances, move |()| {
            Ok(counted.replace(counted.get() + 1))
        });
        hub.signal("it", Schedule::create, ());
        hub.advance(INTERVAL / 2)?;
        hub.signal("it", Schedule::pause, ());
        hub.signal("it", Schedule::resume, ());
        hub.advance(3 * INTERVAL)?;
        hub.signal("it", Schedule::pause, ());
        hub.signal("it", Schedule::create, ());
        hub.advance(3 * INTERVAL)?;
        assert_eq!(runs.get(), 3);
        Ok(())
    }
}
