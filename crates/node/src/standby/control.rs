//! The files through which commands reach a standby. It has no keys of a cluster yet, so access to its data directory is the right
//! to promote it.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{anyhow, ensure};
use longhaul_backup::in_bucket::Millis;
use longhaul_cluster::durable_file::{DurableFile, FileError, Sync};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::data_dir::{self, STANDBY};

const STATUS: &str = "status.json";
const REQUEST: &str = "request.json";
/// Beside the standby's directory, which a promotion removes.
const ANSWER: &str = "promotion.json";

/// How often both sides look for the other's file.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// A request counts only while its command renews it, so that an interrupted one has no effect later.
const REQUEST_AGE_MAX: Duration = Duration::from_secs(2);

/// The state of a standby.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Status {
    /// The URL that it follows.
    pub url: String,
    /// The cluster that it follows there, once it has found one.
    pub cluster_id: Option<String>,
    /// It has everything that was acknowledged before this time.
    pub replayed_until_ms: Option<Millis>,
    /// The age of that time.
    pub lag_seconds: Option<f64>,
    /// Whether all partitions are sealed.
    pub is_sealed: bool,
    /// Why it does not get on.
    pub error: Option<String>,
}

/// The outcome of a promotion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Promotion {
    /// The id of the new cluster.
    pub cluster_id: String,
    /// It has everything that was acknowledged before this time.
    pub as_of_ms: Millis,
    /// Whether the old cluster has acknowledged nothing since, because it was sealed.
    pub is_complete: bool,
    /// Whether `promoted.json` is in the bucket.
    pub(super) is_announced: bool,
    /// Further things that the operator has to know.
    pub warnings: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Request {
    /// Tells one command from the next.
    number: u64,
    pub(super) is_forced: bool,
}

/// The number of the request, if it was refused, and the outcome.
type Answer = (Option<u64>, Result<Promotion, String>);

/// The files of a standby.
#[derive(Clone)]
pub struct Control {
    data: PathBuf,
    dir: PathBuf,
}

fn read<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

fn write(path: PathBuf, content: &impl Serialize) -> Result<(), FileError> {
    let content = serde_json::to_vec(content).expect("plain fields have a JSON form");
    DurableFile::real(path, Sync::Never).replace(&content)
}

impl Control {
    /// Returns those in this data directory.
    #[must_use]
    pub fn of(data: &Path) -> Self {
        Self {
            data: data.to_owned(),
            dir: data.join(STANDBY),
        }
    }

    fn ensure_running(&self) -> anyhow::Result<()> {
        let data = self.data.display();
        ensure!(
            !super::is_promoted(&self.data),
            "the standby in {data} has been promoted"
        );
        ensure!(
            self.dir.exists() && data_dir::is_in_use(&self.data),
            "no standby runs in {data}; `longhaul standby run` starts one, --data names another directory"
        );
        Ok(())
    }

    /// Returns the state of the running standby.
    ///
    /// # Errors
    /// None runs.
    pub fn status(&self) -> anyhow::Result<Status> {
        self.ensure_running()?;
        read(&self.dir.join(STATUS)).ok_or_else(|| anyhow!("the standby is starting; try again"))
    }

    /// Asks the running standby to take over, and waits for the outcome. Blocks.
    ///
    /// # Errors
    /// It refuses, or does not run.
    pub fn promote(&self, is_forced: bool) -> anyhow::Result<Promotion> {
        self.ensure_running()?;
        let number = Millis::from(SystemTime::now()).0;
        write(self.dir.join(REQUEST), &Request { number, is_forced })?;
        let (mut idle, path) = (Duration::ZERO, self.data.join(ANSWER));
        loop {
            let answer = read::<Answer>(&path).filter(|it| it.0.is_none_or(|of| of == number));
            if let Some((_, outcome)) = answer {
                return outcome.map_err(|refusal| anyhow!(refusal));
            }
            if let Ok(request) = fs::File::options().write(true).open(self.dir.join(REQUEST)) {
                request.set_modified(SystemTime::now())?;
            }
            // The standby releases the directory just before it answers. Trying the lock then could keep the node from starting.
            let is_running = !super::is_promoted(&self.data) && data_dir::is_in_use(&self.data);
            idle = if is_running {
                Duration::ZERO
            } else {
                idle + LOOK_INTERVAL
            };
            ensure!(
                idle < 5 * REQUEST_AGE_MAX,
                "the standby has stopped, and the outcome is unknown; see its log, and start it again"
            );
            std::thread::sleep(LOOK_INTERVAL);
        }
    }

    /// Creates the directory, and removes the files of an earlier process.
    pub(super) fn begin(&self) -> Result<(), FileError> {
        data_dir::create(&self.dir)?;
        let old = [
            self.dir.join(STATUS),
            self.dir.join(REQUEST),
            self.data.join(ANSWER),
        ];
        old.iter().try_for_each(|it| data_dir::remove(it))
    }

    pub(super) fn write_status(&self, status: &Status) -> Result<(), FileError> {
        write(self.dir.join(STATUS), status)
    }

    /// Waits for a request, and takes it.
    pub(super) async fn next_request(&self) -> Request {
        let path = self.dir.join(REQUEST);
        loop {
            let renewed = path.metadata().and_then(|it| it.modified());
            let age = renewed.map(|it| it.elapsed().unwrap_or_default());
            if age.is_ok_and(|age| age < REQUEST_AGE_MAX)
                && let Some(request) = read(&path)
                && fs::remove_file(&path).is_ok()
            {
                return request;
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }

    /// Refuses a request.
    pub(super) fn refuse(&self, request: &Request, reason: String) -> Result<(), FileError> {
        let answer: Answer = (Some(request.number), Err(reason));
        write(self.data.join(ANSWER), &answer)
    }

    /// Answers all requests with the outcome of the promotion. After a success, removes what is left of the standby.
    pub(super) fn end(&self, outcome: Result<Promotion, String>) -> Result<(), FileError> {
        let answer: Answer = (None, outcome);
        write(self.data.join(ANSWER), &answer)?;
        match answer.1 {
            Ok(_) => data_dir::remove(&self.dir),
            Err(_) => Ok(()),
        }
    }
}
