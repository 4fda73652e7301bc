//! The keys of a trigger. Those for the work are named as in the scaler of Azure Container Apps, so that its rules can be used here.

use std::collections::BTreeMap;
use std::time::Duration;

use longhaul_dispatch::{WorkKind, WorkSelector};
use longhaul_gateway::keda_calls::{KEY, TASK_HUB};
use longhaul_http_types::Load;
use longhaul_types::{HubName, InvalidHubName, duration, excerpt};
use longhaul_work_reports::{InvalidVersion, selected_version};

/// Kind of work.
const KIND: &str = "workItemType";
/// Number of work items for each worker.
const PER_WORKER: &str = "maxConcurrentWorkItemsCount";
/// Name of the orchestration, activity or entity, for workers that take only some of the work.
const TASK: &str = "name";
/// Version of the orchestrations and activities, for workers that run only one version.
const VERSION: &str = "version";
/// Whether only work without a version counts.
const UNVERSIONED: &str = "unversioned";
/// How long work has to wait before the first worker is started.
const ACTIVATION_AGE: &str = "activationAge";

/// Every key with a meaning here.
const KEYS: [&str; 8] = [
    TASK_HUB,
    KIND,
    PER_WORKER,
    TASK,
    VERSION,
    UNVERSIONED,
    ACTIVATION_AGE,
    KEY,
];

/// Keys that are for KEDA, or for Azure's scaler alone. They are ignored.
const IGNORED: [&str; 8] = [
    "scalerAddress",
    "enableTLS",
    "unsafeSsl",
    "tlsCertFile",
    "caCert",
    "tlsClientCert",
    "tlsClientKey",
    "endpoint",
];

/// The values of `workItemType`.
const KINDS: [(&str, Option<WorkKind>); 4] = [
    ("All", None),
    ("Orchestration", Some(WorkKind::Orchestration)),
    ("Activity", Some(WorkKind::Activity)),
    ("Entity", Some(WorkKind::Entity)),
];

/// The rule by which workers are scaled. Its task hub is in the header of the call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Trigger {
    /// The work that the workers take.
    pub(super) work: WorkSelector,
    /// Number of work items for each worker.
    pub(super) per_worker: u32,
    /// How long work has to wait before the first worker is started.
    pub(super) activation_age: Duration,
}

/// An error in the metadata of a trigger.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum InvalidTrigger {
    #[error("the trigger metadata has no {key}: set it to {value}")]
    Missing {
        key: &'static str,
        value: &'static str,
    },
    #[error("{key} in the trigger metadata is {found:?}: set it to {value}")]
    Value {
        key: &'static str,
        found: String,
        value: &'static str,
    },
    #[error("{TASK_HUB} in the trigger metadata is invalid: {0}")]
    TaskHub(InvalidHubName),
    #[error("the trigger metadata is invalid: {0}")]
    Version(InvalidVersion),
    #[error("the trigger metadata has the unknown key {found}; did you mean {nearest}?")]
    Unknown {
        found: String,
        nearest: &'static str,
    },
    #[error(
        "an API key must not be in the trigger metadata, where others can read it: set {KEY} to the name of an \
         environment variable on the workers that contains the key"
    )]
    PlainKey,
}

impl Trigger {
    /// Reads the metadata of a trigger.
    ///
    /// # Errors
    /// [`InvalidTrigger`] for the first error.
    pub(super) fn read(metadata: &BTreeMap<String, String>) -> Result<Self, InvalidTrigger> {
        for key in metadata.keys().map(String::as_str) {
            if key == "key" {
                return Err(InvalidTrigger::PlainKey);
            }
            if !KEYS.contains(&key) && !IGNORED.contains(&key) {
                return Err(unknown(key));
            }
        }
        // Templates leave keys empty that are not used.
        let value = |key: &str| {
            let value = metadata.get(key).map(|value| value.trim());
            value.filter(|value| !value.is_empty())
        };
        let hub = value(TASK_HUB).ok_or(InvalidTrigger::Missing {
            key: TASK_HUB,
            value: "the name of the task hub of the workers",
        })?;
        HubName::parse(hub).map_err(InvalidTrigger::TaskHub)?;
        let kind = value(KIND).map(kind).transpose()?.flatten();
        let is_unversioned = value(UNVERSIONED).map_or(Ok(false), is_unversioned)?;
        let version = selected_version(kind, value(VERSION), is_unversioned);
        Ok(Self {
            work: WorkSelector {
                kind,
                name: value(TASK).map(str::to_owned),
                version: version.map_err(InvalidTrigger::Version)?,
            },
            per_worker: per_worker(value(PER_WORKER))?,
            activation_age: value(ACTIVATION_AGE)
                .map(duration)
                .transpose()?
                .unwrap_or_default(),
        })
    }

    /// Returns whether there have to be workers.
    pub(super) fn is_active(&self, load: &Load) -> bool {
        // Work that was given back has no age. It has waited before.
        let old_enough = |age| Duration::from_secs(age) >= self.activation_age;
        let workers_are_busy = load.active > 0 || load.recent > 0;
        let is_waiting = load.pending > 0 && load.oldest_seconds.is_none_or(old_enough);
        // Without a worker, held work would not continue after a rollback.
        workers_are_busy || is_waiting || load.held_on_mismatch.is_some()
    }

    /// Returns the name of the metric. It does not have to be unique, because KEDA adds the number of the trigger.
    pub(super) fn metric(&self, hub: &HubName) -> String {
        // The name is a part of paths of Kubernetes' API.
        let hub = hub.folded().replace(['_', '.'], "-");
        match self.work.kind {
            Some(kind) => format!("longhaul-{hub}-{}", kind.name()),
            None => format!("longhaul-{hub}"),
        }
    }
}

fn kind(text: &str) -> Result<Option<WorkKind>, InvalidTrigger> {
    let mut kinds = KINDS.iter();
    let found = kinds.find(|(name, _)| name.eq_ignore_ascii_case(text));
    let found = found.map(|(_, kind)| *kind);
    found.ok_or_else(|| InvalidTrigger::Value {
        key: KIND,
        found: excerpt::of(text).into_owned(),
        value: "Orchestration, Activity, Entity or All",
    })
}

fn is_unversioned(text: &str) -> Result<bool, InvalidTrigger> {
    let flag = text.to_ascii_lowercase().parse().ok();
    flag.ok_or_else(|| InvalidTrigger::Value {
        key: UNVERSIONED,
        found: excerpt::of(text).into_owned(),
        value: "true or false",
    })
}

fn per_worker(text: Option<&str>) -> Result<u32, InvalidTrigger> {
    const VALUE: &str = "the number of work items that one worker runs concurrently, such as 10";
    let text = text.ok_or(InvalidTrigger::Missing {
        key: PER_WORKER,
        value: VALUE,
    })?;
    let number = text.parse::<u32>().ok().filter(|number| *number > 0);
    number.ok_or_else(|| InvalidTrigger::Value {
        key: PER_WORKER,
        found: excerpt::of(text).into_owned(),
        value: VALUE,
    })
}

/// Reads a duration such as `30s`. KEDA writes its own as numbers of seconds, so a number alone is valid, too.
fn duration(text: &str) -> Result<Duration, InvalidTrigger> {
    let seconds = text.parse().map(Duration::from_secs).ok();
    let duration = seconds.or_else(|| duration::parse(text).ok());
    duration.ok_or_else(|| InvalidTrigger::Value {
        key: ACTIVATION_AGE,
        found: excerpt::of(text).into_owned(),
        value: "a duration, such as 30s or 5m",
    })
}

fn unknown(key: &str) -> InvalidTrigger {
    let key = excerpt::of(key);
    let nearest = KEYS.into_iter().min_by_key(|known| {
        strsim::damerau_levenshtein(&key.to_lowercase(), &known.to_lowercase())
    });
    InvalidTrigger::Unknown {
        found: key.into_owned(),
        nearest: nearest.expect("there are some"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(entries: &[(&str, &str)]) -> Result<Trigger, String> {
        let entries = entries.iter();
        let entries = entries.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        Trigger::read(&entries.collect()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_rule_of_azures_scaler_is_valid() {
        let rule = [
            ("endpoint", "https://orders.westus.durabletask.io"),
            ("taskhubName", "orders"),
            ("workItemType", "Activity"),
            ("maxConcurrentWorkItemsCount", "10"),
        ];
        let expected = Trigger {
            work: WorkSelector {
                kind: Some(WorkKind::Activity),
                ..WorkSelector::default()
            },
            per_worker: 10,
            activation_age: Duration::ZERO,
        };
        assert_eq!(read(&rule), Ok(expected));
    }

    #[test]
    fn further_keys_select_work_by_name_version_and_age() {
        let shortest = [("taskhubName", "a"), ("maxConcurrentWorkItemsCount", "1")];
        let with = |key, value| read(&[shortest[0], shortest[1], (key, value)]).expect(value);
        assert_eq!(with("name", "").work, WorkSelector::default());
        assert_eq!(with("name", "Charge").work.name.as_deref(), Some("Charge"));
        for (key, value, version) in [
            ("version", "1.0", Some("1.0")),
            ("version", "", None),
            ("unversioned", "True", Some("")),
            ("unversioned", "false", None),
        ] {
            assert_eq!(with(key, value).work.version.as_deref(), version, "{key}");
        }
        assert_eq!(with("workItemType", "all").work.kind, None);
        assert_eq!(with("scalerAddress", "longhaul:8080").per_worker, 1);
        for (text, seconds) in [("0", 0), ("30", 30), ("30s", 30), ("5m", 300)] {
            let age = with("activationAge", text).activation_age;
            assert_eq!(age, Duration::from_secs(seconds), "{text}");
        }
    }

    #[test]
    fn errors_say_what_to_write_instead() {
        let hub = ("taskhubName", "a");
        let number = ("maxConcurrentWorkItemsCount", "1");
        let cases: [(&[_], &str); 14] = [
            (&[], "has no taskhubName"),
            (&[hub], "has no maxConcurrentWorkItemsCount"),
            (&[("taskhubName", "a b"), number], "only letters, digits"),
            (
                &[hub, ("maxConcurrentWorkItemsCount", "0")],
                "is \"0\": set it to the number",
            ),
            (&[hub, ("maxConcurrentWorkItemsCount", "ten")], "is \"ten\""),
            (
                &[hub, number, ("workItemType", "Activities")],
                "set it to Orchestration, Activity, Entity or All",
            ),
            (&[hub, number, ("unversioned", "1.0")], "true or false"),
            (
                &[hub, number, ("version", "1"), ("unversioned", "true")],
                "remove one of them",
            ),
            (
                &[hub, number, ("version", "1"), ("workItemType", "Entity")],
                "entities have no version",
            ),
            (&[hub, number, ("activationAge", "soon")], "such as 30s"),
            (&[("taskHubName", "a"), number], "did you mean taskhubName?"),
            (
                &[hub, ("maxConcurrentWorkItems", "1")],
                "did you mean maxConcurrentWorkItemsCount?",
            ),
            (&[hub, number, ("keyEnv", "K")], "did you mean keyFromEnv?"),
            (&[hub, number, ("key", "lh_secret")], "set keyFromEnv"),
        ];
        for (entries, expected) in cases {
            let error = read(entries).expect_err(expected);
            assert!(error.contains(expected), "{expected}: {error}");
            assert!(!error.contains("lh_secret"), "{error}");
        }
    }

    #[test]
    fn workers_are_needed_for_leased_work_and_for_work_that_is_old_enough() {
        let patient = Trigger {
            work: WorkSelector::default(),
            per_worker: 1,
            activation_age: Duration::from_secs(5),
        };
        let cases = [
            (0, 0, None, false),
            (0, 1, None, true),
            (1, 0, Some(4), false),
            (1, 0, Some(5), true),
            (1, 0, None, true),
            (1, 1, Some(0), true),
        ];
        for (pending, active, oldest_seconds, expected) in cases {
            let load = Load {
                pending,
                active,
                total: pending + active,
                oldest_seconds,
                ..Load::default()
            };
            assert_eq!(patient.is_active(&load), expected, "{load:?}");
            assert!(
                patient.is_active(&Load {
                    recent: 1,
                    ..load.clone()
                }),
                "{load:?}"
            );
            let held_on_mismatch = Some(1);
            assert!(
                patient.is_active(&Load {
                    held_on_mismatch,
                    ..load.clone()
                }),
                "{load:?}"
            );
        }
    }

    #[test]
    fn the_trigger_in_the_documentation_is_valid() {
        const PAGE: &str = include_str!("../../../../docs/operate/autoscaling.md");
        let trigger = PAGE.split("external-push\n    metadata:\n").nth(1);
        let lines = trigger.expect("it is there").lines();
        let entries = lines.map_while(|line| line.strip_prefix("      ")?.split_once(": "));
        let entries: Vec<(&str, &str)> = entries
            .map(|(key, value)| (key, value.trim_matches('"')))
            .collect();
        let trigger = read(&entries).expect("valid");
        assert_eq!(trigger.per_worker, 10);
        for key in KEYS {
            assert!(PAGE.contains(&format!("| `{key}` |")), "{key}");
        }
    }

    #[test]
    fn metrics_are_named_after_hub_and_kind() {
        let mut trigger = read(&[("taskhubName", "a"), ("maxConcurrentWorkItemsCount", "1")]);
        let trigger = trigger.as_mut().expect("valid");
        let hub = HubName::parse("My_Orders.v2").expect("valid");
        assert_eq!(trigger.metric(&hub), "longhaul-my-orders-v2");
        trigger.work.kind = Some(WorkKind::Entity);
        assert_eq!(trigger.metric(&hub), "longhaul-my-orders-v2-entity");
    }
}
