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
const RESPONSE: &str = "promotion.json";

/// How often both sides look for the other's file.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// A request counts only while its command renews it, so that an interrupted one has no effect later.
const REQUEST_AGE_MAX: Duration = Duration::from_secs(2);

/// A status of this age is outdated. A standby cannot write its status on a full disk.
const STATUS_AGE_MAX: Duration = Duration::from_secs(10);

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
    /// Whether the cluster has uploaded within its last intervals.
    #[serde(default)]
    pub is_uploading: bool,
    /// Names the cluster that has replaced the followed one, in a sentence.
    pub replaced_by: Option<String>,
    /// Why it does not get on.
    pub error: Option<String>,
}

impl Status {
    /// Corrects a status that was written `age` ago, if it is outdated.
    fn aged(mut self, age: Duration) -> Self {
        if age >= STATUS_AGE_MAX {
            self.lag_seconds = self.lag_seconds.map(|it| it + age.as_secs_f64());
            self.error = Some(format!(
                "the standby has not written its status for {} seconds; check its log, and whether its disk is full",
                age.as_secs()
            ));
        }
        self
    }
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

/// The number of the request, if it was rejected, and the outcome.
type PromotionResponse = (Option<u64>, Result<Promotion, String>);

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
        let path = self.dir.join(STATUS);
        let status: Status =
            read(&path).ok_or_else(|| anyhow!("the standby is starting; try again"))?;
        let written = path.metadata().and_then(|it| it.modified()).ok();
        let age = written.and_then(|it| it.elapsed().ok());
        Ok(status.aged(age.unwrap_or_default()))
    }

    /// Asks the running standby to take over, and waits for the outcome. Blocks.
    ///
    /// # Errors
    /// It rejects, or does not run.
    pub fn promote(&self, is_forced: bool) -> anyhow::Result<Promotion> {
        self.ensure_running()?;
        let number = Millis::from(SystemTime::now()).0;
        write(self.dir.join(REQUEST), &Request { number, is_forced })?;
        let mut idle = Duration::ZERO;
        loop {
            if let Some(outcome) = self.response_to(number) {
                return outcome.map_err(|rejection| anyhow!(rejection));
            }
            if let Ok(request) = fs::File::options().write(true).open(self.dir.join(REQUEST)) {
                request.set_modified(SystemTime::now())?;
            }
            // The standby releases the directory just before it responds. Trying the lock then could keep the node from starting.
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

    /// Returns the outcome for the request with this number, if there is one yet.
    fn response_to(&self, number: u64) -> Option<Result<Promotion, String>> {
        let (rejected, outcome) = read::<PromotionResponse>(&self.data.join(RESPONSE))?;
        rejected.is_none_or(|it| it == number).then_some(outcome)
    }

    /// Creates the directory, and removes the files of an earlier process.
    pub(super) fn begin(&self) -> Result<(), FileError> {
        data_dir::create(&self.dir)?;
        let old = [
            self.dir.join(STATUS),
            self.dir.join(REQUEST),
            self.data.join(RESPONSE),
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

    /// Rejects a request.
    pub(super) fn reject(&self, request: &Request, reason: String) -> Result<(), FileError> {
        let response: PromotionResponse = (Some(request.number), Err(reason));
        write(self.data.join(RESPONSE), &response)
    }

    /// Responds to all requests with the outcome of the promotion. After a success, removes what is left of the standby.
    pub(super) fn end(&self, outcome: Result<Promotion, String>) -> Result<(), FileError> {
        let response: PromotionResponse = (None, outcome);
        write(self.data.join(RESPONSE), &response)?;
        match response.1 {
            Ok(_) => data_dir::remove(&self.dir),
            Err(_) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    const FORCED: Request = Request {
        number: 7,
        is_forced: true,
    };

    fn begun() -> (tempfile::TempDir, Control) {
        let data = tempfile::tempdir().unwrap();
        let control = Control::of(data.path());
        control.begin().unwrap();
        (data, control)
    }

    #[tokio::test]
    async fn a_request_is_taken_once_and_only_while_its_command_renews_it() {
        let (_data, control) = begun();
        let path = control.dir.join(REQUEST);
        let renew = |time| {
            fs::File::options()
                .write(true)
                .open(&path)?
                .set_modified(time)
        };
        let take = || control.next_request().now_or_never().map(|it| it.number);
        write(path.clone(), &FORCED).unwrap();
        renew(SystemTime::now() - REQUEST_AGE_MAX).unwrap();
        assert_eq!(take(), None);
        // A time in the future stays fresh, however slow the test is.
        renew(SystemTime::now() + Duration::from_secs(3600)).unwrap();
        assert_eq!(take(), Some(7));
        assert_eq!(take(), None);
    }

    #[test]
    fn an_outdated_status_is_an_error_and_its_lag_keeps_growing() {
        let written = Status {
            lag_seconds: Some(2.0),
            ..Status::default()
        };
        assert_eq!(written.clone().aged(STATUS_AGE_MAX / 2), written);
        let outdated = written.aged(Duration::from_secs(60));
        assert_eq!(outdated.lag_seconds, Some(62.0));
        assert!(outdated.error.is_some_and(|it| it.contains("disk is full")));
    }

    #[test]
    fn a_rejection_responds_to_one_request_and_the_end_of_a_promotion_to_all() {
        let (_data, control) = begun();
        let responses = || [7, 8].map(|number| control.response_to(number));
        assert_eq!(responses(), [None, None]);
        control.reject(&FORCED, "not sealed".to_owned()).unwrap();
        assert_eq!(responses(), [Some(Err("not sealed".to_owned())), None]);

        let promotion = Promotion {
            cluster_id: "c0ffee".to_owned(),
            as_of_ms: Millis(1),
            is_complete: true,
            is_announced: true,
            warnings: Vec::new(),
        };
        for (outcome, keeps_rows) in [(Err("disk full".to_owned()), true), (Ok(promotion), false)] {
            control.end(outcome.clone()).unwrap();
            assert_eq!(responses(), [Some(outcome.clone()), Some(outcome)]);
            assert_eq!(control.dir.exists(), keeps_rows);
        }
    }

    #[test]
    fn a_new_process_ignores_the_files_of_an_earlier_one() {
        let (_data, control) = begun();
        control.write_status(&Status::default()).unwrap();
        write(control.dir.join(REQUEST), &FORCED).unwrap();
        control.end(Err("disk full".to_owned())).unwrap();
        control.begin().unwrap();
        assert_eq!(control.response_to(FORCED.number), None);
        assert_eq!(fs::read_dir(&control.dir).unwrap().count(), 0);
    }
}
