//! `longhaul backup status`: how far the continuous backup has got.

use longhaul_backup::shown_status;
use longhaul_http_types::{BackupStatus, SealState};
use serde_json::json;

use super::super::{Failure, Outcome, Session, Target, cluster::open};
use crate::clock::Clock;
use crate::text;

pub(super) async fn execute(
    target: &Target,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let status = shown_status(open(target).await?.backup_status().await?);
    let clock = session.clock();
    session.print(
        target.output,
        || describe(&status, &clock),
        || json!(status),
    )?;
    match (status.url, status.safe_until) {
        (None, _) => Err(Failure::failed(
            "set backup.url on all nodes; see https://github.com/longhaul/longhaul/blob/main/docs/operate/backups.md",
        )),
        (_, None) => Err(Failure::failed(
            "there is no restorable time yet; run `longhaul cluster health` to find out why",
        )),
        _ => Ok(Outcome::Done),
    }
}

fn describe(status: &BackupStatus, clock: &Clock) -> String {
    let url = status.url.as_deref().unwrap_or("no continuous backup");
    let seal = match status.seal {
        SealState::Open => None,
        SealState::Draining => Some("being sealed"),
        SealState::Sealed => Some("sealed"),
        SealState::Superseded => Some("sealed permanently because another cluster has taken over"),
    };
    let held = (status.held_log_bytes > 0).then_some(status.held_log_bytes);
    let fields = [
        (
            "safe until",
            status.safe_until.map(|it| clock.time_and_age(it)),
        ),
        (
            "restorable from",
            status.restorable_from.map(|it| clock.time(it)),
        ),
        (
            "read back",
            status
                .read_back_at
                .map(|it| clock.time_and_age(it))
                .or(status.safe_until.map(|_| "not yet".to_owned())),
        ),
        ("stored", status.stored_bytes.map(text::bytes)),
        ("log that waits", held.map(text::bytes)),
        ("cluster", seal.map(str::to_owned)),
        ("error", status.error.as_deref().map(text::one_line)),
    ];
    let lines = fields
        .into_iter()
        .filter_map(|(name, value)| Some(format!("\n  {name:<17}{}", value?)));
    format!("{url}{}", String::from_iter(lines))
}
