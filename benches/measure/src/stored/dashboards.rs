//! Simulates the periodic requests of open dashboard pages.

use std::time::Duration;

use longhaul_bench::load::Failure;
use longhaul_cli::manage::Api;
use serde_json::Value;
use tokio::time::timeout;

/// The requests of one dashboard while its overview and its list of orchestrations are open, each with its interval in seconds, as in
/// `ui/src/api/queries.ts`.
const ASKED: [(Page, u32); 7] = [
    (Page::Overview, 5),
    (Page::Counts, 3),
    (Page::List, 3),
    (Page::OfCluster("health"), 10),
    (Page::OfCluster("cluster"), 10),
    (Page::OfHub("workers"), 10),
    (Page::OfHub("versions"), 10),
];

/// A multiple of all intervals.
const PERIOD_SECONDS: u32 = 30;

#[derive(Debug, Clone, Copy)]
enum Page {
    Overview,
    Counts,
    List,
    OfCluster(&'static str),
    OfHub(&'static str),
}

/// Returns the requests of one period, in order.
fn period() -> Vec<Page> {
    let due = |second: u32| {
        ASKED
            .iter()
            .filter(move |(_, interval)| second.is_multiple_of(*interval))
    };
    Vec::from_iter((0..PERIOD_SECONDS).flat_map(due).map(|(page, _)| *page))
}

/// Several dashboards, whose requests are evenly distributed over time.
pub(super) struct Dashboards {
    api: Api,
    timeout: Duration,
    period: Vec<Page>,
    asked: usize,
}

impl Dashboards {
    pub(super) fn new(api: Api, timeout: Duration) -> Self {
        Self {
            api,
            timeout,
            period: period(),
            asked: 0,
        }
    }

    /// Returns the number of requests per second of `count` dashboards.
    pub(super) fn pace(count: usize) -> f64 {
        (count * period().len()) as f64 / f64::from(PERIOD_SECONDS)
    }

    /// Sends the next request.
    pub(super) async fn read_next(&mut self) -> (&'static str, Result<(), Failure>) {
        let page = self.period[self.asked % self.period.len()];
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
            Page::OfCluster(name) => (name, format!("/api/v1/{name}"), &[]),
            Page::OfHub(name) => (name, self.api.in_hub(&[name]), &[]),
        };
        let response = timeout(self.timeout, self.api.get::<Value>(&path, parameters)).await;
        let outcome = match response {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(rejected)) => Err(Failure::of_kind(format!("{kind}: {rejected}"))),
            Err(_) => Err(Failure::of_kind(format!("{kind}: timeout"))),
        };
        (kind, outcome)
    }
}
