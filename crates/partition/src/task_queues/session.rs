//! Keeps a leader's session with the limiter of one task hub. Any failed call ends the session, and the next one begins with all
//! usage.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use longhaul_dispatch::{HubGate, Pager, instant};
use longhaul_limiter::{Report, ReportResponse, SessionId, Vacancy};
use longhaul_types::HubId;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::core::Shared;
use crate::diagnostics::Diagnostics;
use crate::known_queues::LimiterTransport;

/// Pause after a failure.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// How often a new leader checks whether it knows all its leases and instances.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// How long a report may take.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum time between two reports: after one with any content, and after an empty one.
const BUSY_INTERVAL: Duration = Duration::from_secs(1);
const IDLE_INTERVAL: Duration = Duration::from_secs(5);

/// After a report, the call that waits for permits is delayed by this time, because under load the next report makes it
/// unnecessary: while items wait for permits, and while none do.
const WANTING_DELAY: Duration = Duration::from_millis(1);
const SERVED_DELAY: Duration = Duration::from_millis(20);

/// The job for the sessions of one hub.
pub(super) struct SessionJob<'a> {
    pub(super) shared: &'a Shared,
    pub(super) diagnostics: &'a Diagnostics,
    pub(super) hub: HubId,
    /// Notified when the gate has news. It also identifies this job there.
    pub(super) news: Arc<Notify>,
}

impl SessionJob<'_> {
    /// Opens one session after the other, until the leadership ends or the hub needs no limiter.
    pub(super) async fn run(self) {
        let mut limiter = 0;
        loop {
            if self.until_all_is_counted().await.is_none() {
                return;
            }
            let transport = self.shared.node.task_queues.transport();
            // Without this, a deposed leader could tell a new limiter that the partition holds nothing.
            let is_confirmed = limiter == 0 || self.diagnostics.barrier().await.is_ok();
            let next = match transport.filter(|_| is_confirmed) {
                Some(transport) => self.keep_session(transport, limiter).await,
                None => limiter,
            };
            if std::mem::replace(&mut limiter, next) == next || next == 0 {
                sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// Runs `act` on the gate. Returns `None` if this job has to end.
    fn with_gate<R>(&self, act: impl FnOnce(&mut HubGate) -> Option<R>) -> Option<R> {
        self.shared.with_leader(|leader, _, _| {
            Ok(leader
                .dispatcher
                .gate_of(self.hub, &self.news)
                .and_then(|(gate, _)| act(gate)))
        })?
    }

    async fn until_all_is_counted(&self) -> Option<()> {
        loop {
            let is_counted = self.shared.with_leader(|leader, _, _| {
                let knows_leases = !leader.awaits_leases();
                Ok(leader
                    .dispatcher
                    .gate_of(self.hub, &self.news)
                    .map(|(_, knows_instances)| knows_leases && knows_instances))
            });
            if is_counted?? {
                return Some(());
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Opens a session and keeps it. After its end, returns the id of the limiter as far as it is known.
    async fn keep_session(&self, transport: &dyn LimiterTransport, limiter: u64) -> u64 {
        let mut next = self.open(limiter);
        while let Some(report) = next {
            let (id, is_empty) = (
                report.session,
                report.usage.is_empty() && report.demands.is_empty(),
            );
            let (grants, is_contended, vacancies) =
                match timeout(REPORT_TIMEOUT, transport.report(self.hub, report)).await {
                    Ok(Some(ReportResponse::Permits {
                        grants,
                        is_contended,
                        vacancies,
                    })) => (grants, is_contended, vacancies),
                    Ok(Some(ReportResponse::Reopen { limiter })) => return limiter,
                    // Asking for the id is cheap, unlike opening a session, while the limiter cannot be reached.
                    Ok(None) | Err(_) => return 0,
                };
            let interval = if is_empty && grants.is_empty() {
                IDLE_INTERVAL
            } else {
                BUSY_INTERVAL
            };
            let wants_permits = self.with_gate(|gate| {
                gate.receive(id, grants, is_contended, instant());
                Some(gate.wants_permits() || !vacancies.is_empty())
            });
            self.follow_vacancies(vacancies).await;
            let limiter_has_news = async {
                sleep(if wants_permits == Some(true) {
                    WANTING_DELAY
                } else {
                    SERVED_DELAY
                })
                .await;
                if transport.await_permits(self.hub, id).await.is_none() {
                    sleep(RETRY_PAUSE).await;
                }
            };
            next = tokio::select! {
                biased;
                report = self.next_with_news(id) => report,
                _ = timeout(interval, limiter_has_news) => self.with_gate(|gate| gate.report(id)),
            };
        }
        limiter
    }

    /// Follows the vacancies of a response. The next report tells the limiter that the items of its lookups are loaded.
    async fn follow_vacancies(&self, vacancies: Vec<Vacancy>) -> Option<()> {
        let (shared, mut left) = (self.shared, VecDeque::from(vacancies));
        while !left.is_empty() {
            let now = shared.now();
            shared.find_work(|leader, tables, _| {
                leader.dispatcher.time_is(now.at);
                Pager::new(&mut leader.dispatcher, tables, now)
                    .follow_vacancies(self.hub, &mut left)
            })?;
            tokio::task::yield_now().await;
        }
        Some(())
    }

    fn open(&self, limiter: u64) -> Option<Report> {
        let range = *self.shared.range.read();
        let now = self.shared.now();
        self.shared.find_work(|leader, tables, _| {
            Pager::new(&mut leader.dispatcher, tables, now).publish_crowded();
            leader.last_session += 1;
            let id = SessionId {
                range,
                term: leader.term,
                number: leader.last_session,
            };
            let gate = leader
                .dispatcher
                .gate_of(self.hub, &self.news)
                .filter(|(_, is_counted)| *is_counted);
            Ok(gate.map(|(gate, _)| gate.open(limiter, id)))
        })?
    }

    /// Waits until the gate has news, and returns its report; `None` if the session has ended.
    async fn next_with_news(&self, id: SessionId) -> Option<Report> {
        loop {
            // While windows are filled, each use of the gate reads a page and so makes news, and a limiter on this node responds at once.
            tokio::task::yield_now().await;
            let report = self.with_gate(|gate| {
                if gate.has_news(id)? {
                    gate.report(id).map(Some)
                } else {
                    Some(None)
                }
            })?;
            if report.is_some() {
                return report;
            }
            self.news.notified().await;
        }
    }
}
