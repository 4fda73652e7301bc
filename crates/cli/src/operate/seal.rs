//! `longhaul cluster seal` and `unseal`.

use std::time::Duration;

use serde_json::json;

use super::{Failure, Outcome, Session, Target, cluster::open};

pub(super) async fn seal(
    wait: Option<Duration>,
    target: &Target,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let mut connection = open(target).await?;
    let limit = wait.map(|it| format!(" up to {}", humantime::format_duration(it)));
    session.tell(format_args!(
        "waiting{} for running work to finish before sealing; if you interrupt this, run `longhaul cluster unseal`",
        limit.unwrap_or_default()
    ));
    // Only a server of release 0.5 seals with unfinished work.
    let unfinished = connection.seal(wait.unwrap_or(Duration::MAX)).await?;
    let said = || {
        let again = match unfinished {
            0 => String::new(),
            count => {
                format!("unfinished work items that will run again at the new site: {count}\n")
            }
        };
        format!(
            "the cluster is sealed, and everything is in the bucket\n{again}run `longhaul standby promote` at the new site"
        )
    };
    session.print(
        target.output,
        said,
        || json!({ "sealed": true, "unfinished": unfinished }),
    )?;
    Ok(Outcome::Done)
}

pub(super) async fn unseal(target: &Target, session: &mut Session<'_>) -> Result<Outcome, Failure> {
    open(target).await?.unseal().await?;
    session.print(
        target.output,
        || "the cluster accepts changes",
        || json!({ "sealed": false }),
    )?;
    Ok(Outcome::Done)
}
