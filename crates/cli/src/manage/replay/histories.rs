//! Reads the histories of a task hub for a replay.
//!
//! The open instances are listed twice, first to count them and then to read them, so that no ids have to be kept.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::try_join_all;
use longhaul_http_types::{OrchestrationRow, Orchestrations, Status, Time};
use longhaul_replay::{Error, Omitted, Orchestration, Sample, Source, grouped};

use super::selection::{self, quoted};
use super::{Api, Progress, ReplayArgs};
use crate::exit_code::{Failure, FailureKind};
use crate::session::Session;

const OPEN: &str = "status:pending,running,suspended";
/// The term that selects failed instances instead of open ones.
const FAILED: &str = "status:failed";
const PAGE_MAX: usize = 500;
/// Number of histories that are requested at a time.
const READS_MAX: usize = 4;
/// Number of completed instances of each name and version that are replayed to find renamed events, exceptions and
/// changed inputs.
const COMPLETED_MAX: usize = 20;
/// Number of pages in which these are searched. Names have no index, so a search could read the whole task hub.
const COMPLETED_PAGES_MAX: usize = 20;
/// Number of retries of a request that finds no node or leader, so that a long check outlasts an election.
const RETRIES_MAX: usize = 10;

/// The counted instances of a task hub, which are either open or failed.
pub(super) struct Histories<'a> {
    api: &'a Api,
    filter: String,
    pub(super) source: Source,
    zone: String,
    retry_pause: Duration,
    count: u64,
    /// Creation time of the newest one. Later ones are left out, or the check of a busy task hub would never end.
    newest: Option<Time>,
    /// Empty with `--all`.
    samples: BTreeMap<Orchestration, Sample>,
}

impl<'a> Histories<'a> {
    pub(super) async fn count(
        api: &'a Api,
        args: &ReplayArgs,
        session: &mut Session<'_>,
    ) -> Result<Self, Failure> {
        let mut this = Self {
            api,
            filter: format!("{OPEN} {}", args.query),
            source: Source::TaskHub,
            zone: session.clock().zone_parameter(),
            retry_pause: session.look_interval,
            count: 0,
            newest: None,
            samples: BTreeMap::new(),
        };
        let (mut progress, mut counts) = (Progress::default(), BTreeMap::new());
        let mut page = this.page(&this.filter, "-created", PAGE_MAX, "").await?;
        if page
            .terms
            .iter()
            .any(|it| it.text.eq_ignore_ascii_case(FAILED))
        {
            (this.filter, this.source) = (args.query.clone(), Source::Failed);
            page = this.page(&this.filter, "-created", PAGE_MAX, "").await?;
        }
        if let Some(warnings) = selection::warnings(&page.terms) {
            session.tell(warnings);
        }
        loop {
            for row in &page.items {
                this.count += 1;
                this.newest = this.newest.max(Some(row.created_at));
                *counts.entry(orchestration(row)).or_default() +=
                    u64::from(row.status != Status::Pending);
            }
            let Some(cursor) = page.next else { break };
            if progress.is_due(session) {
                session.tell_share(
                    0,
                    1,
                    format!("counting {}: {}", this.what(), grouped(this.count)),
                );
            }
            page = this
                .page(&this.filter, "-created", PAGE_MAX, &cursor)
                .await?;
        }
        if !args.all {
            let seed = session.now().milliseconds().unsigned_abs();
            let sample = |(orchestration, count)| (orchestration, Sample::new(count, seed));
            this.samples = counts.into_iter().map(sample).collect();
        }
        Ok(this)
    }

    /// Gives `take` the id and the export of each open instance, from the oldest, and then of some completed ones. It
    /// returns how many errors there are so far.
    pub(super) async fn read(
        mut self,
        doing: &str,
        session: &mut Session<'_>,
        mut take: impl AsyncFnMut(&str, &str) -> Result<u64, Error>,
    ) -> Result<Omitted, Failure> {
        let (mut omitted, mut begun) = (Omitted::default(), BTreeSet::new());
        let (mut progress, mut done, mut next) = (Progress::default(), 0, Some(String::new()));
        let left_out: u64 = self.samples.values().map(Sample::left_out).sum();
        while let Some(cursor) = next {
            let mut page = self
                .page(&self.filter, "created", PAGE_MAX, &cursor)
                .await?;
            let is_counted = |row: &OrchestrationRow| Some(row.created_at) <= self.newest;
            next = page.next.filter(|_| page.items.iter().all(is_counted));
            page.items.retain(is_counted);
            for rows in page.items.chunks(READS_MAX) {
                progress.tell(
                    session,
                    &format!("{doing} {}", self.what()),
                    done - omitted.not_sampled,
                    self.count - left_out,
                );
                done += rows.len() as u64;
                let rows = Vec::from_iter(rows.iter().filter(|row| self.takes(row, &mut omitted)));
                let exports = try_join_all(rows.iter().map(|row| self.export(row))).await?;
                for (row, export) in rows.into_iter().zip(exports) {
                    match export.as_deref() {
                        None => {}
                        // It has just continued as new.
                        Some("") => omitted.add_not_begun(orchestration(row), &row.instance_id),
                        Some(export) => {
                            begun.insert(orchestration(row));
                            progress.errors = take(&row.instance_id, export).await?;
                        }
                    }
                }
            }
        }
        let doing = format!("{doing} completed instances, by orchestration");
        for (done, orchestration) in (0..).zip(&begun) {
            progress.tell(session, &doing, done, begun.len() as u64);
            for row in self.completed(orchestration).await? {
                if let Some(export) = self.export(&row).await?.filter(|it| !it.is_empty()) {
                    take(&row.instance_id, &export).await?;
                }
            }
        }
        Ok(omitted)
    }

    fn what(&self) -> &'static str {
        match self.source {
            Source::Failed => "failed instances",
            Source::TaskHub | Source::Supplied => "open instances",
        }
    }

    /// Returns whether the history of an open instance is read, and counts it if not.
    fn takes(&mut self, row: &OrchestrationRow, omitted: &mut Omitted) -> bool {
        if row.status == Status::Pending {
            omitted.add_not_begun(orchestration(row), &row.instance_id);
            return false;
        }
        let takes = self
            .samples
            .get_mut(&orchestration(row))
            .is_none_or(Sample::takes_next);
        omitted.not_sampled += u64::from(!takes);
        takes
    }

    async fn completed(
        &self,
        orchestration: &Orchestration,
    ) -> Result<Vec<OrchestrationRow>, Failure> {
        let version = match &*orchestration.version {
            "" => "none".to_owned(),
            version => quoted(version),
        };
        let filter = format!(
            "status:completed name:{} version:{version}",
            quoted(&orchestration.name)
        );
        let (mut rows, mut cursor) = (Vec::new(), String::new());
        for _ in 0..COMPLETED_PAGES_MAX {
            let page = self
                .page(&filter, "-created", COMPLETED_MAX - rows.len(), &cursor)
                .await?;
            rows.extend(page.items);
            match page.next {
                Some(next) if rows.len() < COMPLETED_MAX => cursor = next,
                _ => break,
            }
        }
        Ok(rows)
    }

    /// Returns the export of an instance; `None` if it has been purged since it was listed.
    async fn export(&self, row: &OrchestrationRow) -> Result<Option<String>, Failure> {
        let id = &row.instance_id;
        let path = self
            .api
            .in_hub(&["orchestrations", id, "history", "export"]);
        let failure = match self.retried(async || self.api.text(&path).await).await {
            Ok(export) => return Ok(Some(export)),
            Err(failure) => failure,
        };
        if failure.kind == FailureKind::NotFound {
            // The list must agree, because an instance that is skipped by mistake could hide an error.
            let statuses = if self.source == Source::Failed {
                FAILED
            } else {
                OPEN
            };
            let filter = format!("{statuses} id:{}", quoted(id));
            let listed = self.page(&filter, "created", 1, "").await?.items;
            if listed.iter().all(|it| it.created_at != row.created_at) {
                return Ok(None);
            }
        }
        let message = format!("cannot read the history of {id}: {failure}");
        Err(Failure::new(failure.kind, message))
    }

    async fn page(
        &self,
        filter: &str,
        sort: &str,
        limit: usize,
        cursor: &str,
    ) -> Result<Orchestrations, Failure> {
        let (path, limit) = (self.api.in_hub(&["orchestrations"]), limit.to_string());
        let parameters = [
            ("q", filter.trim()),
            ("zone", &self.zone),
            ("sort", sort),
            ("limit", &limit),
            ("cursor", cursor),
        ];
        self.retried(async || self.api.get(&path, &parameters).await)
            .await
    }

    /// Repeats a request that reaches no node or leader, unless the server has never listed an instance.
    async fn retried<T>(
        &self,
        request: impl AsyncFn() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        for _ in 0..RETRIES_MAX {
            match request().await {
                Err(failure) if failure.kind == FailureKind::Unreachable && self.count > 0 => {
                    tokio::time::sleep(self.retry_pause).await;
                }
                result => return result,
            }
        }
        request().await
    }
}

fn orchestration(row: &OrchestrationRow) -> Orchestration {
    Orchestration {
        name: row.name.clone(),
        version: row.version.clone().unwrap_or_default(),
    }
}
