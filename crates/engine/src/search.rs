//! Searches for instances by any property. Indexes narrow down the candidates, and each candidate's record is checked.
//!
//! A search skips instances that do not match, and stops after a limited effort. Its result therefore says how far it
//! came.

mod condition;

use longhaul_types::{HubId, InstanceId, Timestamp};

pub use condition::Condition;

use crate::attention::Selector;
use crate::history::failure;
use crate::history::retries::LastError;
use crate::instance::{Instance, Status, Tags};
use crate::query::{Span, StatusSet, TimePosition};
use crate::view::InstanceView;

/// Selects instances of a hub.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InstanceSearch {
    /// The task hub.
    pub hub: HubId,
    /// Status as clients see it.
    pub statuses: StatusSet,
    /// When it was created.
    pub created: Span,
    /// When it ended. With a limit, instances that have not ended are left out.
    pub ended: Span,
    /// The order of the search.
    pub order: Order,
    /// Texts that its failure has, see [`failure::mentions`].
    pub errors: Vec<String>,
    /// Beginning of the id, compared byte by byte.
    pub id_prefix: String,
    /// One of these names; empty for any name.
    pub names: Vec<Text>,
    /// The version; `Some(None)` selects instances without one.
    pub version: Option<Option<String>>,
    /// All of these tags.
    pub tags: Vec<Tag>,
    /// The parent.
    pub parent: Parent,
    /// All of these conditions.
    pub conditions: Vec<Condition>,
    /// Why it needs attention. Only the leader of its partition knows that, so [`InstanceSearch::admits`] does not check it.
    pub attention: Selector,
}

/// Matches texts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Text {
    /// This text.
    Exact(String),
    /// Every text that begins with this.
    Beginning(String),
}

/// A tag that an instance must have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tag {
    /// Its key.
    pub key: String,
    /// Its value; `None` for any.
    pub value: Option<Text>,
}

/// Selects instances by their parent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Parent {
    /// Instances with any parent or none.
    Any,
    /// Instances without a parent: those that a client or an entity has started.
    None,
    /// Children of this instance.
    Is(InstanceId),
}

/// The times by which instances are searched.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// By creation time.
    #[default]
    Created,
    /// By the time at which they ended. Only ended instances are found.
    Ended,
}

/// Whether a search begins with the oldest or the newest instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// The newest first.
    Backwards,
    /// The oldest first.
    Forwards,
}

/// The result of a search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SearchPage {
    /// In the order of the walk, without inputs and outputs.
    pub found: Vec<InstanceView>,
    /// How far the search came; `None` if it has reached the end.
    pub reached: Option<TimePosition>,
}

impl Order {
    /// Returns the position of an instance.
    #[must_use]
    pub fn position(self, view: &InstanceView) -> TimePosition {
        let ended_at = view.completed_at.filter(|_| self == Self::Ended);
        TimePosition {
            at: ended_at.unwrap_or(view.created_at),
            id: view.key.id.clone(),
        }
    }
}

impl Direction {
    /// Compares two positions: the one that a search reaches first is less.
    #[must_use]
    pub fn compare(self, a: &TimePosition, b: &TimePosition) -> std::cmp::Ordering {
        match self {
            Self::Forwards => a.cmp(b),
            Self::Backwards => b.cmp(a),
        }
    }
}

impl SearchPage {
    /// Ends the page after `limit` instances.
    #[must_use]
    pub fn cut(mut self, order: Order, limit: usize) -> Self {
        if self.found.len() > limit {
            self.found.truncate(limit);
            self.reached = self.found.last().map(|view| order.position(view));
        }
        self
    }
}

impl Text {
    /// Returns whether `text` matches.
    #[must_use]
    pub fn matches(&self, text: &str) -> bool {
        match self {
            Self::Exact(exact) => text == exact,
            Self::Beginning(beginning) => text.starts_with(beginning),
        }
    }
}

impl Tag {
    fn is_among(&self, tags: &Tags) -> bool {
        let value = tags.get(&self.key);
        value.is_some_and(|value| self.value.as_ref().is_none_or(|it| it.matches(value)))
    }
}

impl Parent {
    fn matches(&self, parent: Option<&InstanceId>) -> bool {
        match self {
            Self::Any => true,
            Self::None => parent.is_none(),
            Self::Is(wanted) => parent == Some(wanted),
        }
    }
}

impl InstanceSearch {
    /// Creates a search for every instance of a hub.
    #[must_use]
    pub fn all_of(hub: HubId) -> Self {
        Self {
            hub,
            statuses: StatusSet::ALL,
            created: Span::default(),
            ended: Span::default(),
            order: Order::default(),
            errors: Vec::new(),
            id_prefix: String::new(),
            names: Vec::new(),
            version: None,
            tags: Vec::new(),
            parent: Parent::Any,
            conditions: Vec::new(),
            attention: Selector::default(),
        }
    }

    /// Returns whether some condition [needs the history](Condition::needs_history) of each instance.
    #[must_use]
    pub fn needs_history(&self) -> bool {
        self.conditions.iter().any(Condition::needs_history)
    }

    /// Returns whether the search selects an instance that is not retrying a step.
    #[must_use]
    pub fn admits(&self, id: &InstanceId, instance: &Instance) -> bool {
        self.admits_with(id, instance, &[])
    }

    /// Returns whether the search selects an instance with these last errors.
    #[must_use]
    pub fn admits_with(
        &self,
        id: &InstanceId,
        instance: &Instance,
        last_errors: &[LastError],
    ) -> bool {
        let parent = instance.parent.as_ref();
        let traits = Traits {
            id,
            status: instance.effective_status(),
            created_at: instance.created_at,
            ended_at: instance.completed_at,
            failure: instance.failure.as_deref(),
            name: &instance.name,
            version: instance.version.as_deref(),
            tags: instance.tags.as_deref(),
            parent: parent.map(|parent| &parent.instance),
            custom_status: instance.custom_status.as_deref(),
            input: instance.input.as_deref(),
            last_errors,
            is_canceled: instance.cancellation.is_some(),
        };
        self.admits_all(&traits) && self.conditions.iter().all(|it| it.holds(&traits))
    }

    /// Returns whether the search selects an instance of which only the view is at hand. The view must have its input.
    /// Conditions that need the history count as met.
    #[must_use]
    pub fn admits_view(&self, view: &InstanceView) -> bool {
        let traits = Traits::of(view);
        let is_met = |it: &Condition| it.needs_history() || it.holds(&traits);
        self.admits_all(&traits) && self.conditions.iter().all(is_met)
    }

    /// Returns whether the search selects a view from a [`SearchPage`]. Conditions that [need the
    /// partition](Condition::needs_partition) count as met.
    #[must_use]
    pub fn admits_found(&self, view: &InstanceView) -> bool {
        let traits = Traits::of(view);
        let is_met = |it: &Condition| it.needs_partition() || it.holds(&traits);
        self.admits_all(&traits) && self.conditions.iter().all(is_met)
    }

    fn admits_all(&self, traits: &Traits<'_>) -> bool {
        let has = |tag: &Tag| traits.tags.is_some_and(|tags| tag.is_among(tags));
        let version = self.version.as_ref();
        self.statuses.contains(traits.status)
            && self.created.contains(traits.created_at)
            && self.admits_end(traits)
            && traits.id.as_str().starts_with(&self.id_prefix)
            && (self.names.is_empty() || self.names.iter().any(|name| name.matches(traits.name)))
            && version.is_none_or(|version| version.as_deref() == traits.version)
            && self.tags.iter().all(has)
            && self.errors.iter().all(|text| {
                let failure = traits.failure;
                failure.is_some_and(|failure| failure::mentions(failure, text))
            })
            && self.parent.matches(traits.parent)
    }
}

impl InstanceSearch {
    fn admits_end(&self, traits: &Traits<'_>) -> bool {
        let needs_end = self.ended != Span::default() || self.order == Order::Ended;
        match traits.end() {
            Some(ended_at) => self.ended.contains(ended_at),
            None => !needs_end,
        }
    }
}

/// The properties of an instance that a search looks at.
struct Traits<'a> {
    id: &'a InstanceId,
    status: Status,
    created_at: Timestamp,
    ended_at: Option<Timestamp>,
    /// Encoded `TaskFailureDetails`.
    failure: Option<&'a [u8]>,
    name: &'a str,
    version: Option<&'a str>,
    tags: Option<&'a Tags>,
    parent: Option<&'a InstanceId>,
    custom_status: Option<&'a [u8]>,
    input: Option<&'a [u8]>,
    last_errors: &'a [LastError],
    is_canceled: bool,
}

impl<'a> Traits<'a> {
    fn of(view: &'a InstanceView) -> Self {
        Self {
            id: &view.key.id,
            status: view.status,
            created_at: view.created_at,
            ended_at: view.completed_at,
            failure: view.failure.as_deref(),
            name: &view.name,
            is_canceled: view.cancellation.is_some(),
            version: view.version.as_deref(),
            tags: view.tags.as_deref(),
            parent: view.parent.as_ref(),
            custom_status: view.custom_status.as_deref(),
            input: view.input.as_deref(),
            last_errors: &[],
        }
    }

    /// Returns the time of the end, if the instance has ended.
    fn end(&self) -> Option<Timestamp> {
        self.ended_at.filter(|_| self.status.is_terminal())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, VecDeque};
    use std::sync::Arc;

    use longhaul_types::ExecutionId;

    use super::*;
    use crate::InstanceKey;
    use crate::cause::{Cause, Kept};
    use crate::history::History;
    use crate::instance::{Dialect, ParentLink};

    /// Creates a running instance without any further properties.
    fn plain(name: &str) -> Instance {
        Instance {
            name: name.into(),
            version: None,
            execution: ExecutionId::new("e"),
            status: Status::Running,
            turns: 1,
            last_seq: 0,
            created_at: Timestamp::EPOCH,
            updated_at: Timestamp::EPOCH,
            completed_at: None,
            scheduled_start: None,
            turn_started_at: None,
            input: None,
            output: None,
            failure: None,
            custom_status: None,
            custom_status_inherited: false,
            tags: None,
            parent: None,
            parent_trace: None,
            trace: None,
            request_fingerprint: 0,
            inbox: VecDeque::new().into(),
            activities: Default::default(),
            timers: Default::default(),
            children: Default::default(),
            locks: BTreeMap::new(),
            history: History::default(),
            rewinds: None,
            rewound: false,
            replay_pending: false,
            late_events: Default::default(),
            handover: None,
            cancellation: None,
            lineage: None,
            last_response_id: 0,
            dialect: Dialect::default(),
        }
    }

    fn order() -> Instance {
        let tags = [("team", "pay"), ("empty", "")];
        let tags = tags.map(|(key, value)| (key.to_owned(), value.to_owned()));
        Instance {
            version: Some("1.2".into()),
            tags: Some(Arc::new(tags.into())),
            ..plain("OrderFlow")
        }
    }

    fn child() -> Instance {
        let parent = ParentLink {
            origin: None,
            instance: InstanceId::trusted("p"),
            execution: ExecutionId::new("e"),
            task_id: 1,
            seq: 1,
            info: bytes::Bytes::new(),
        };
        Instance {
            parent: Some(Arc::new(parent)),
            ..plain("Ship")
        }
    }

    fn tag(key: &str, value: Option<Text>) -> InstanceSearch {
        let tag = Tag {
            key: key.to_owned(),
            value,
        };
        InstanceSearch {
            tags: vec![tag],
            ..InstanceSearch::all_of(HubId(1))
        }
    }

    #[test]
    fn every_condition_must_be_met() {
        let all = || InstanceSearch::all_of(HubId(1));
        let names = |names: Vec<Text>| InstanceSearch { names, ..all() };
        let version = |version: Option<&str>| InstanceSearch {
            version: Some(version.map(str::to_owned)),
            ..all()
        };
        let parent = |parent| InstanceSearch { parent, ..all() };
        let exact = |text: &str| Text::Exact(text.to_owned());
        let beginning = |text: &str| Text::Beginning(text.to_owned());
        let id = |id: &str| Parent::Is(InstanceId::trusted(id));
        // Each search, and whether it selects the order and the child.
        let cases = [
            (all(), true, true),
            (names(vec![exact("OrderFlow")]), true, false),
            (names(vec![exact("Order")]), false, false),
            (names(vec![beginning("Order")]), true, false),
            (names(vec![exact("Ship"), beginning("Ord")]), true, true),
            (version(Some("1.2")), true, false),
            (version(None), false, true),
            (tag("team", None), true, false),
            (tag("team", Some(exact("pay"))), true, false),
            (tag("team", Some(exact("p"))), false, false),
            (tag("team", Some(beginning("p"))), true, false),
            (tag("empty", Some(exact(""))), true, false),
            (tag("none", None), false, false),
            (parent(Parent::None), true, false),
            (parent(id("p")), false, true),
            (parent(id("q")), false, false),
        ];
        for (wanted, order_suits, child_suits) in cases {
            let id = InstanceId::trusted("i");
            let suits = (wanted.admits(&id, &order()), wanted.admits(&id, &child()));
            assert_eq!(suits, (order_suits, child_suits), "{wanted:?}");
            let key = InstanceKey::new(HubId(1), id);
            let view = InstanceView::of(&key, &child());
            assert_eq!(wanted.admits_view(&view), child_suits, "{wanted:?}");
        }
    }

    #[test]
    fn ended_instances_are_selected_by_end_and_failure() {
        let details = longhaul_proto::sidecar::TaskFailureDetails {
            error_message: "Card declined".to_owned(),
            ..Default::default()
        };
        let at = |seconds| Timestamp { seconds, nanos: 0 };
        let failed = Instance {
            status: Status::Failed,
            completed_at: Some(at(5)),
            failure: Some(prost::Message::encode_to_vec(&details).into()),
            ..plain("OrderFlow")
        };
        let all = || InstanceSearch::all_of(HubId(1));
        let ended = |from, to| InstanceSearch {
            ended: Span {
                from: Some(at(from)),
                to: Some(at(to)),
            },
            ..all()
        };
        let error = |text: &str| InstanceSearch {
            errors: vec![text.to_owned()],
            ..all()
        };
        let by_end = InstanceSearch {
            order: Order::Ended,
            ..all()
        };
        // Each search, and whether it selects the failed and the running instance.
        for (wanted, failed_suits, running_suits) in [
            (ended(5, 6), true, false),
            (ended(6, 7), false, false),
            (error("card"), true, false),
            (error("cart"), false, false),
            (by_end, true, false),
        ] {
            let id = InstanceId::trusted("i");
            let suits = (wanted.admits(&id, &failed), wanted.admits(&id, &order()));
            assert_eq!(suits, (failed_suits, running_suits), "{wanted:?}");
        }
    }

    #[test]
    fn further_conditions_and_their_negations_divide_the_instances() {
        let at = |seconds| Timestamp { seconds, nanos: 0 };
        let details = longhaul_proto::sidecar::TaskFailureDetails {
            error_message: "card 17 declined".to_owned(),
            ..Default::default()
        };
        let failed = Instance {
            status: Status::Failed,
            completed_at: Some(at(5)),
            failure: Some(prost::Message::encode_to_vec(&details).into()),
            input: Some(r#"{"city":"Köln"}"#.into()),
            ..order()
        };
        let running = Instance {
            custom_status: Some("Packing".into()),
            ..child()
        };
        let cause = |message| Condition::Cause(Cause::new("", message).pattern().id(Kept::NONE));
        let longer = |seconds, now| Condition::LongerThan {
            duration: std::time::Duration::from_secs(seconds),
            now: at(now),
        };
        let name = |name: &str| Condition::Name(Text::Exact(name.to_owned()));
        let since = |from| Span {
            from: Some(at(from)),
            to: None,
        };
        // Each condition, and whether it selects the failed and the running instance.
        for (condition, expected) in [
            (cause("card 18 declined"), [true, false]),
            (cause("card 17 expired"), [false, false]),
            (longer(4, 9), [true, true]),
            (longer(6, 9), [false, true]),
            (longer(4, 3), [false, false]),
            (Condition::Custom("pack".to_owned()), [false, true]),
            (Condition::Input("KÖLN".to_owned()), [true, false]),
            (Condition::Error("declined".to_owned()), [true, false]),
            (Condition::Id(Text::Beginning("i".to_owned())), [true, true]),
            (Condition::Version(None), [false, true]),
            (Condition::Parent(Parent::None), [true, false]),
            (Condition::Created(since(1)), [false, false]),
            (Condition::Ended(since(1)), [true, false]),
            (
                Condition::Any(vec![name("Ship"), name("Pay")]),
                [false, true],
            ),
        ] {
            let negated = (condition.clone().negated(), expected.map(|it| !it));
            for (condition, expected) in [(condition, expected), negated] {
                let wanted = InstanceSearch {
                    conditions: vec![condition.clone()],
                    ..InstanceSearch::all_of(HubId(1))
                };
                let key = InstanceKey::new(HubId(1), InstanceId::trusted("i"));
                for (instance, suits) in [&failed, &running].into_iter().zip(expected) {
                    let view = InstanceView::of(&key, instance);
                    assert_eq!(wanted.admits(&key.id, instance), suits, "{condition:?}");
                    assert_eq!(wanted.admits_view(&view), suits, "{condition:?}");
                    let may_suit = suits || condition.needs_partition();
                    assert_eq!(
                        wanted.admits_found(&view.in_short()),
                        may_suit,
                        "{condition:?}"
                    );
                }
            }
        }
    }

    #[test]
    fn conditions_on_indexed_properties_count_too() {
        let id = InstanceId::trusted("order-7");
        let at = |seconds| Some(Timestamp { seconds, nanos: 0 });
        let created = |from, to| InstanceSearch {
            created: Span { from, to },
            ..InstanceSearch::all_of(HubId(1))
        };
        let status = |status| InstanceSearch {
            statuses: StatusSet::NONE.with(status),
            ..InstanceSearch::all_of(HubId(1))
        };
        let prefix = |id_prefix: &str| InstanceSearch {
            id_prefix: id_prefix.to_owned(),
            ..InstanceSearch::all_of(HubId(1))
        };
        for (wanted, admits) in [
            (created(at(0), at(1)), true),
            (created(at(1), None), false),
            (status(Status::Running), true),
            (status(Status::Failed), false),
            (prefix("order-"), true),
            (prefix("rder"), false),
        ] {
            assert_eq!(wanted.admits(&id, &order()), admits, "{wanted:?}");
        }
    }
}
