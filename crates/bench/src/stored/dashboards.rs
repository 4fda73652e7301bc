//! Simulates the periodic requests of open dashboard pages.

use std::time::Duration;

use longhaul_cli::manage::Api;
use serde_json::Value;
use tokio::time::timeout;

use crate::load::{Failure, failure};

/// The requests of one dashboard in fifteen seconds, while its overview and its list of orchestrations are open. Their
/// frequency is that in `ui/src/api/queries.ts`.
const ASKED: [Page; 13] = [
    Page::Overview,
    Page::Counts,
    Page::List,
    Page::Counts,
    Page::List,
    Page::Overview,
    Page::Counts,
    Page::List,
    Page::Counts,
    Page::List,
    Page::Overview,
    Page::Counts,
    Page::List,
];

const PERIOD: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Copy)]
enum Page {
    Overview,
    Counts,
    List,
}

/// Several dashboards, whose requests are evenly distributed over time.
pub(super) struct Dashboards {
    api: Api,
    timeout: Duration,
    asked: usize,
}

impl Dashboards {
    pub(super) fn new(api: Api, timeout: Duration) -> Self {
        Self {
            api,
            timeout,
            asked: 0,
        }
    }

    /// Returns the number of requests per second of `count` dashboards.
    pub(super) fn pace(count: usize) -> f64 {
        (count * ASKED.len()) as f64 / PERIOD.as_secs_f64()
    }

    /// Sends the next request.
    pub(super) async fn read_next(&mut self) -> (&'static str, Result<(), Failure>) {
        let page = ASKED[self.asked % ASKED.len()];
        self.asked += 1;
        let (kind, path, parameters): (_, _, &[_]) = match page {
            Page::Overview => (
                "overview",
                "/api/v1/overview".to_owned(),
                &[("minutes", "60")],
            ),
            Page::Counts => (
                "counts",
                self.api.in_hub(&["orchestrations", "counts"]),
                &[],
            ),
            Page::List => (
                "list",
                self.api.in_hub(&["orchestrations"]),
                &[("root", "true"), ("limit", "50"), ("age", "1")],
            ),
        };
        let answer = timeout(self.timeout, self.api.get::<Value>(&path, parameters)).await;
        let outcome = match answer {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(refused)) => Err(failure(&format!("{kind}: {refused}"))),
            Err(_) => Err(failure(&format!("{kind}: timeout"))),
        };
        (kind, outcome)
    }
}
