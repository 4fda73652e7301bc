//! Rejects options of `longhaul bench run` that do not work together, and says how to fix the command.

use std::time::Duration;

use anyhow::ensure;

use super::{args::RunArgs, scenario::Scenario, service::Service};
use crate::orchestrators::Document;

/// With a shorter retention period, the server could purge an instance before the client has read its result.
const RETENTION_MIN: Duration = Duration::from_secs(1);

/// Checks the options without contacting a server.
pub(super) fn check(args: &RunArgs) -> anyhow::Result<()> {
    ensure!(
        args.extended_sessions.is_none() || args.service == Service::Backend,
        "only --service backend has extended sessions"
    );
    for (option, is_given) in [
        ("--random-ids", args.random_ids),
        ("--document-bytes", args.document_bytes.is_some()),
    ] {
        ensure!(
            !(is_given && args.worker_only),
            "{option} applies to the client; pass it to the --no-worker process instead"
        );
    }
    if args.random_ids {
        check_orchestrations(args, "--random-ids")?;
    }
    if let Some(bytes) = args.document_bytes {
        check_documents(args, bytes)?;
    }
    // A separate worker serves every scenario, and does not know the client's timeout.
    if let Some(delay) = args.activity_delay.filter(|_| !args.worker_only) {
        check_activity_delay(args, delay)?;
    }
    if let Some(period) = args.retention {
        check_retention(args, period)?;
    }
    Ok(())
}

fn check_orchestrations(args: &RunArgs, option: &str) -> anyhow::Result<()> {
    ensure!(
        args.scenario.orchestrator().is_some(),
        "the {} scenario starts no orchestrations; remove {option}, or use a scenario such as hello5",
        args.scenario.name()
    );
    Ok(())
}

fn check_documents(args: &RunArgs, bytes: usize) -> anyhow::Result<()> {
    ensure!(
        matches!(args.scenario, Scenario::Hello5 | Scenario::Sequence),
        "--document-bytes needs activities that run in sequence; use the hello5 or sequence scenario"
    );
    ensure!(
        args.payload_bytes == 0,
        "--document-bytes already sets the size of every payload; remove --payload-bytes"
    );
    ensure!(
        bytes >= Document::BYTES_MIN,
        "--document-bytes must be at least {}",
        Document::BYTES_MIN
    );
    Ok(())
}

fn check_activity_delay(args: &RunArgs, delay: Duration) -> anyhow::Result<()> {
    ensure!(
        !args.no_worker,
        "--activity-delay applies to the worker; pass it to the --worker-only process instead"
    );
    let in_sequence = match args.scenario {
        Scenario::Hello5 | Scenario::Sequence => args.plan().count,
        Scenario::Fanout | Scenario::Suborch => 1,
        other => anyhow::bail!(
            "the {} scenario has no activities; remove --activity-delay, or use a scenario such as hello5",
            other.name()
        ),
    };
    let shortest = delay.saturating_mul(u32::try_from(in_sequence).unwrap_or(u32::MAX));
    ensure!(
        shortest < args.timeout,
        "every orchestration would time out, because its activities take {shortest:?}; \
         increase --timeout or reduce --activity-delay"
    );
    ensure!(
        args.length().is_none_or(|length| shortest < length),
        "no orchestration would finish during the run, because its activities take {shortest:?}; \
         increase --warmup or reduce --activity-delay"
    );
    Ok(())
}

fn check_retention(args: &RunArgs, period: Duration) -> anyhow::Result<()> {
    check_orchestrations(args, "--retention")?;
    ensure!(
        !(args.no_worker || args.worker_only),
        "--retention uses a temporary task hub, which the client and worker can only share in one process; \
         remove --retention, and set the period on a test task hub with `longhaul hub set`"
    );
    ensure!(
        !args.target.names_task_hub(),
        "--retention purges instances, so it only works in a task hub that the benchmark creates; \
         remove --task-hub, or TaskHub from the connection string"
    );
    ensure!(
        period.subsec_nanos() == 0,
        "--retention must be a whole number of seconds, such as 90s"
    );
    ensure!(
        period >= RETENTION_MIN,
        "--retention must be at least {RETENTION_MIN:?}, so that the client can read each result before it is purged"
    );
    ensure!(
        args.length().is_none_or(|length| period < length),
        "the run would end before any instance expires; set --warmup to more than {period:?}, or reduce --retention"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::args::tests::parse;

    fn checked(line: &str) -> Result<(), String> {
        let args = parse(&format!("run {line}")).expect(line);
        check(&args).map_err(|error| error.to_string())
    }

    #[test]
    fn useful_combinations_are_accepted() {
        for line in [
            "hello",
            "hello5 --random-ids --document-bytes 1000 --activity-delay 1s --retention 10s",
            "sequence 1 --document-bytes 100 --random-ids --no-worker",
            "hello --worker-only --activity-delay 100s",
            "fanout 100 --activity-delay 2s",
            "timers --retention 1h --orchestrations 5",
        ] {
            assert_eq!(checked(line), Ok(()), "{line}");
        }
    }

    #[test]
    fn bad_combinations_name_the_fix() {
        for (line, fix) in [
            ("hello --random-ids", "remove --random-ids"),
            ("hello5 --random-ids --worker-only", "--no-worker process"),
            ("fanout --document-bytes 1000", "hello5 or sequence"),
            ("hello5 --document-bytes 99", "at least 100"),
            (
                "hello5 --document-bytes 100 --payload-bytes 1",
                "remove --payload-bytes",
            ),
            ("timers --activity-delay 1s", "remove --activity-delay"),
            (
                "hello5 --activity-delay 1s --no-worker",
                "--worker-only process",
            ),
            ("hello5 --activity-delay 12s", "increase --timeout"),
            ("hello5 --activity-delay 7s", "increase --warmup"),
            ("entity-signals --retention 5s", "remove --retention"),
            ("hello5 --retention 5s --no-worker", "longhaul hub set"),
            ("hello5 --retention 5s --hub orders", "remove --task-hub"),
            (
                "hello5 --retention 5s -e Endpoint=http://localhost:1;TaskHub=orders;Authentication=None",
                "TaskHub from the connection string",
            ),
            ("hello5 --retention 1500ms", "whole number of seconds"),
            ("hello5 --retention 0s", "at least 1s"),
            ("hello5 --retention 60s", "--warmup to more than 60s"),
        ] {
            let error = checked(line).expect_err(line);
            assert!(error.contains(fix), "{line}: {error}");
        }
    }
}
