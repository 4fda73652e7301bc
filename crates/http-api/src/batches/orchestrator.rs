//! The orchestration of batch jobs. It runs steps until one reports that the job is complete.

use longhaul::{Ctx, Remote, Result};

use super::STEP;
use super::job::Job;

const TAKE_STEP: Remote<Job, Job> = Remote::named(STEP);

pub(super) async fn run_job(ctx: Ctx, job: Job) -> Result<Job> {
    // Without the name of the step, because users read the error of the job.
    let job = ctx
        .call(TAKE_STEP, job)
        .await
        .map_err(|error| error.failure().cloned().map_or(error, Into::into))?;
    match job.over {
        true => Ok(job),
        false => ctx.continue_as_new(run_job, job),
    }
}

#[cfg(test)]
mod tests {
    use longhaul::testing::{Error, Hub};
    use longhaul::{Failure, Program};

    use super::super::job::{Operation, Target};
    use super::*;

    #[test]
    fn steps_run_until_one_completes_or_fails_the_job() {
        let target = Target::Listed {
            count: 0,
            ids: Vec::new(),
            before: None,
        };
        let job = Job::new("default".to_owned(), Operation::Purge, target);
        let mut hub = Hub::new(Program::new().orchestration(run_job));
        hub.fake(TAKE_STEP, |job| {
            Ok(Job {
                over: job.done == 2,
                done: job.done + 1,
                ..job
            })
        });
        let run = hub.start(run_job, &job);
        assert_eq!(hub.finish(&run).map(|job| job.done), Ok(3));

        let failure = || Failure::new(STEP, "no such task hub");
        hub.fake(TAKE_STEP, move |_| Err(failure().into()));
        let run = hub.start(run_job, &job);
        assert_eq!(hub.finish(&run), Err(Error::Failed(failure())));
    }
}
