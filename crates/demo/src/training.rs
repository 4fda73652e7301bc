//! A long job that reports its progress, and returns its rented GPU even if it is canceled.

use longhaul::{Client, Ctx, Result, Task};

use crate::work;

/// Each takes a little over a second, so a model takes about ten minutes.
const BATCHES: u32 = 500;

/// Trains one model after another, so that there is always one to watch and to cancel.
pub(crate) async fn training(ctx: Ctx, model: u32) -> Result<()> {
    let trained = async {
        ctx.call(rent_gpu, model).await?;
        ctx.set_status(format!("training model {model}"));
        ctx.call(train_model, model).await
    };
    let trained = trained.await;

    // A canceled call may have had its effect, so this also runs if renting has failed.
    ctx.call(return_gpu, model).uncancelable().await?;
    if let Some(reason) = ctx.cancel_reason() {
        ctx.set_status(format!("returned the GPU after a cancellation: {reason}"));
        return trained;
    }
    trained?;
    ctx.continue_as_new(training, model + 1)
}

pub(crate) async fn rent_gpu(_: Task<Client>, _model: u32) -> Result<()> {
    work(500).await;
    Ok(())
}

pub(crate) async fn train_model(task: Task<Client>, _model: u32) -> Result<()> {
    for batch in 1..=BATCHES {
        task.heartbeat(format!("batch {batch} of {BATCHES}"))
            .await?;
        work(1_000).await;
    }
    Ok(())
}

pub(crate) async fn return_gpu(_: Task<Client>, _model: u32) -> Result<()> {
    work(500).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;
    use std::time::Duration;

    use longhaul::Program;
    use longhaul::testing::{Error, Hub};

    use super::*;

    #[test]
    fn every_gpu_is_returned_wherever_the_cancellation_arrives() -> Result<()> {
        const STEP: Duration = Duration::from_secs(60);
        for steps in 0..6 {
            let mut hub = Hub::new(Program::new().orchestration(training));
            let rented = Rc::new(RefCell::new(Vec::new()));
            let (renting, returning) = (rented.clone(), rented.clone());
            hub.fake(rent_gpu, move |model| {
                renting.borrow_mut().push(model);
                Ok(())
            });
            hub.fake(train_model, |_| Ok(()));
            hub.fake(return_gpu, move |model| {
                returning.borrow_mut().retain(|it| *it != model);
                Ok(())
            });
            hub.slow(rent_gpu, STEP);
            hub.slow(train_model, STEP);
            hub.slow(return_gpu, STEP);
            let run = hub.start(training, 1);
            hub.advance(steps * STEP + STEP / 2)?;
            hub.cancel(&run, "too expensive");
            assert_eq!(hub.finish(&run), Err(Error::Terminated), "{steps}");
            assert!(rented.borrow().is_empty(), "{steps}");
        }
        Ok(())
    }
}
