//! `longhaul instance versions`: the remaining work and the workers of each version.

mod table;

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{ArgGroup, Args};
use longhaul_http_types::{Orchestrations, VersionState, VersionSummary, Versions};

use self::table::table;
use super::{Api, shown};
use crate::exit_code::{Failure, FailureKind, Outcome};
use crate::manage::selection::quoted;
use crate::output::Output;
use crate::session::Session;
use crate::target::InHub;
use crate::text::or_dash;

/// Arguments of `longhaul instance versions`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("selection").args(["name", "version", "unversioned"]).multiple(true)))]
pub struct VersionsArgs {
    /// Show only this orchestration (case-insensitive) and its activities
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    name: Option<String>,

    /// Show only this version
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    version: Option<String>,

    /// Show only unversioned work
    #[arg(long, conflicts_with = "version")]
    unversioned: bool,

    /// Wait until every partition reports that all selected instances and activities have finished. First stop anything
    /// that starts new instances, including parent orchestrations and entities, because starts in transit between
    /// partitions are not counted
    #[arg(long, requires = "selection")]
    wait_drained: bool,

    /// With --wait-drained, accept a name or version that matches no worker or stored instance [default: exit with 3,
    /// in case it is misspelled]
    #[arg(long, requires = "wait_drained")]
    allow_unknown: bool,

    /// With --wait-drained, give up and exit with 6 after this long, such as `5m` [default: no limit]
    #[arg(long, value_name = "DURATION", requires = "wait_drained", value_parser = crate::typed::duration)]
    timeout: Option<Duration>,

    /// Watch for changes until you press Ctrl-C
    #[arg(short, long, conflicts_with = "wait_drained")]
    watch: bool,

    #[command(flatten)]
    target: InHub,
}

pub(super) async fn execute(
    args: VersionsArgs,
    session: &mut Session<'_>,
) -> Result<Outcome, Failure> {
    let (api, output) = (Api::open_hub(&args.target)?, args.target.target.output);
    if !args.wait_drained {
        let look = async |clock| {
            let found = find(&api, &args).await?;
            Ok(shown(&found, table(&found, output == Output::Wide, &clock)))
        };
        session.show(output, args.watch, look).await?;
        return Ok(Outcome::Done);
    }
    let limit = args.timeout.unwrap_or(Duration::MAX);
    let waited = tokio::time::timeout(limit, until_drained(&api, &args, session)).await;
    let found = waited.map_err(|_| {
        let limit = humantime::format_duration(limit);
        Failure::new(
            FailureKind::TimedOut,
            format!("not drained after {limit}; keep the workers, and wait again"),
        )
    })??;
    session.say(output, shown(&found, "drained"))?;
    Ok(Outcome::Done)
}

async fn find(api: &Api, args: &VersionsArgs) -> Result<Versions, Failure> {
    let name = args.name.as_deref().unwrap_or_default();
    let mut found: Versions = api
        .get(&api.in_hub(&["versions"]), &[("name", name)])
        .await?;
    if args.unversioned || args.version.is_some() {
        found.items.retain(|it| it.version == args.version);
        found
            .summary
            .versions
            .retain(|it| it.version == args.version);
    }
    Ok(found)
}

/// Waits for two complete counts in a row without an open instance or activity. A single one can miss an instance whose start is on
/// its way from one partition to another.
async fn until_drained(
    api: &Api,
    args: &VersionsArgs,
    session: &mut Session<'_>,
) -> Result<Versions, Failure> {
    let (mut has_responded, mut is_known, mut was_drained) = (false, args.allow_unknown, false);
    loop {
        let pending = match find(api, args).await {
            Ok(found) => {
                has_responded = true;
                is_known |= !found.summary.versions.is_empty();
                let pending = remaining(&found.summary);
                if pending.is_none() && was_drained {
                    if !is_known {
                        check_stored(api, args).await?;
                    }
                    return Ok(found);
                }
                pending
            }
            // Retry, because another node will take over soon.
            Err(failure) if has_responded && failure.kind == FailureKind::Unreachable => {
                Some(failure.message)
            }
            Err(failure) => return Err(failure),
        };
        was_drained = pending.is_none();
        if let Some(pending) = pending {
            session.tell(pending);
        }
        tokio::time::sleep(session.look_interval).await;
    }
}

/// Checks that a stored instance has the selected name and version, because misspelt ones have no open instances either.
async fn check_stored(api: &Api, args: &VersionsArgs) -> Result<(), Failure> {
    let term = |field: &str, value: &String| format!("{field}:{}", quoted(value));
    let terms = [
        args.name.as_ref().map(|it| term("name", it)),
        args.version.as_ref().map(|it| term("version", it)),
        args.unversioned.then(|| "version:none".to_owned()),
    ];
    let query = Vec::from_iter(terms.into_iter().flatten()).join(" ");
    let mut next = Some(String::new());
    while let Some(cursor) = next {
        let parameters = [
            ("q", query.as_str()),
            ("limit", "1"),
            ("cursor", cursor.as_str()),
        ];
        let page: Orchestrations = api
            .get(&api.in_hub(&["orchestrations"]), &parameters)
            .await?;
        if !page.items.is_empty() {
            return Ok(());
        }
        next = page.next;
    }
    let hub = api.hub();
    let message = format!(
        "no instance and no worker of task hub {hub} has {query}; check the spelling and --hub, or add --allow-unknown"
    );
    Err(Failure::new(FailureKind::NotFound, message))
}

/// Returns why the versions are not drained; `None` if they are.
fn remaining(summary: &VersionSummary) -> Option<String> {
    if !summary.complete {
        let because = or_dash(summary.incomplete_because.as_deref());
        return Some(format!("the count is incomplete: {because}"));
    }
    let versions = || summary.versions.iter();
    let open: u64 = versions().map(|it| it.open).sum();
    let activities: u64 = versions().map(|it| it.activities).sum();
    let work = match (open, activities) {
        (0, 0) => return None,
        (_, 0) => format!("{open} open"),
        (_, 1) => format!("{open} open, 1 activity queued or running"),
        _ => format!("{open} open, {activities} activities queued or running"),
    };
    Some(
        match versions().any(|it| it.state == VersionState::NoWorker) {
            true => format!("{work}; some of this work has no worker"),
            false => work,
        },
    )
}
