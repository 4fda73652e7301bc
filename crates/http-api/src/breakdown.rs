//! Counts instances by status, and failed ones by cause.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use longhaul_api::{Cause, Status, Time};
use longhaul_engine::InstanceView;

use crate::render::{self, cause_of};

/// Maximum number of causes in a response.
const CAUSES_MAX: usize = 50;
/// Maximum number of different causes that are counted. Messages can differ in each instance.
const COUNTED_MAX: usize = 5_000;
/// Maximum number of names for a cause.
const NAMES_MAX: usize = 10;

/// The counts so far.
#[derive(Debug, Default)]
pub(crate) struct CauseCounts {
    pub(crate) total: u64,
    pub(crate) by_status: BTreeMap<Status, u64>,
    causes: HashMap<String, Group>,
}

/// Failed instances with the same cause.
#[derive(Debug)]
struct Group {
    term: String,
    count: u64,
    names: BTreeSet<String>,
    first: Time,
    last: Time,
    instance: String,
}

impl CauseCounts {
    pub(crate) fn add(&mut self, view: &InstanceView) {
        self.total += 1;
        *self
            .by_status
            .entry(render::status(view.status))
            .or_default() += 1;
        let Some(cause) = view.failure.as_ref().and_then(|failure| cause_of(failure)) else {
            return;
        };
        let cause = cause.generalized();
        let text = cause.in_short();
        if self.causes.len() >= COUNTED_MAX && !self.causes.contains_key(&text) {
            return;
        }
        let at = render::time(view.completed_at.unwrap_or(view.updated_at));
        let group = self.causes.entry(text).or_insert_with(|| Group {
            term: cause.term(),
            count: 0,
            names: BTreeSet::new(),
            first: at,
            last: at,
            instance: view.key.id.as_str().to_owned(),
        });
        group.count += 1;
        group.first = group.first.min(at);
        if at > group.last {
            group.last = at;
            view.key.id.as_str().clone_into(&mut group.instance);
        }
        if group.names.len() < NAMES_MAX {
            group.names.insert(view.name.to_string());
        }
    }

    /// Returns the causes, the most frequent first.
    pub(crate) fn causes(self, hub: Option<&str>) -> Vec<Cause> {
        let mut causes: Vec<Cause> = self
            .causes
            .into_iter()
            .map(|(cause, group)| Cause {
                cause,
                hub: hub.map(str::to_owned),
                count: group.count,
                orchestrations: group.names.into_iter().collect(),
                first: group.first,
                last: group.last,
                instance_id: group.instance,
                step: None,
                q: group.term,
            })
            .collect();
        causes.sort_by_key(|cause| Reverse((cause.count, cause.last)));
        causes.truncate(CAUSES_MAX);
        causes
    }
}

#[cfg(test)]
mod tests {
    use longhaul_engine::{InstanceKey, Status as Stored};
    use longhaul_proto::sidecar::TaskFailureDetails;
    use longhaul_types::{ExecutionId, HubId, InstanceId, Timestamp};
    use prost::Message;

    use super::*;

    fn ended(id: &str, at: i64, error: Option<&str>) -> InstanceView {
        let at = Timestamp {
            seconds: at,
            nanos: 0,
        };
        let failure = error.map(|error| TaskFailureDetails {
            error_type: "E".to_owned(),
            error_message: error.to_owned(),
            ..TaskFailureDetails::default()
        });
        InstanceView {
            key: InstanceKey::new(HubId(1), InstanceId::trusted(id)),
            name: "OrderFlow".into(),
            version: None,
            execution: ExecutionId::new("e"),
            status: match error {
                Some(_) => Stored::Failed,
                None => Stored::Completed,
            },
            created_at: at,
            updated_at: at,
            completed_at: Some(at),
            scheduled_start: None,
            input: None,
            output: None,
            failure: failure.map(|failure| failure.encode_to_vec().into()),
            custom_status: None,
            tags: None,
            parent: None,
        }
    }

    #[test]
    fn failures_are_grouped_by_what_their_errors_have_in_common() {
        let mut counts = CauseCounts::default();
        for view in [
            ended("a", 1, Some("no stock for item 4")),
            ended("b", 3, Some("no stock for item 5")),
            ended("c", 2, Some("card declined")),
            ended("d", 4, None),
        ] {
            counts.add(&view);
        }
        assert_eq!(counts.total, 4);
        let expected = [(Status::Completed, 1), (Status::Failed, 3)];
        assert_eq!(counts.by_status, BTreeMap::from(expected));
        let causes = counts.causes(None);
        let described: Vec<_> = causes
            .iter()
            .map(|it| (it.cause.as_str(), it.count, it.instance_id.as_str()))
            .collect();
        assert_eq!(
            described,
            [
                ("E: no stock for item …", 2, "b"),
                ("E: card declined", 1, "c")
            ]
        );
        assert_eq!(causes[0].q, "error:\"no stock for item\"");
    }
}
