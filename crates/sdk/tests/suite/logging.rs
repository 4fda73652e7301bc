//! Replays write no log lines.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tracing::{Event, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::{Context, SubscriberExt};

use super::*;

struct Count(Arc<AtomicUsize>);

impl<S: Subscriber> Layer<S> for Count {
    fn on_event(&self, _: &Event<'_>, _: Context<'_, S>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn each_line_is_written_once() {
    async fn logs(ctx: Ctx, (): ()) -> Result<()> {
        for number in 0..5 {
            tracing::info!(number, "calling");
            ctx.call(echo, number).await?;
        }
        Ok(())
    }
    let lines = Arc::<AtomicUsize>::default();
    let subscriber = tracing_subscriber::registry().with(Count(lines.clone()));
    assert_eq!(
        tracing::subscriber::with_default(subscriber, || run(logs)),
        Ok(())
    );
    assert_eq!(lines.load(Ordering::Relaxed), 5);
}
