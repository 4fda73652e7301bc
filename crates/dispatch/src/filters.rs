//! Filters for the work that a worker accepts, and for the work that is counted.

use longhaul_limiter::WorkerPool;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Class, WorkKind};

/// Names and versions that a worker accepts. If there are no names for a kind of work, the worker accepts none of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filters {
    /// Orchestrations, by name and the version of their current generation.
    pub orchestrations: Vec<NameFilter>,
    /// Activities, by name and version.
    pub activities: Vec<NameFilter>,
    /// Entities by name. Versions are ignored.
    pub entities: Vec<NameFilter>,
}

/// Accepts every entity. Used for workers that cannot name the entities that they host.
pub const ANY_ENTITY: &str = "*";

/// A name that a worker accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameFilter {
    /// The name. Case is ignored, because .NET's registry of tasks ignores it.
    pub name: String,
    /// Accepted versions, which must match exactly. `""` stands for no version, and an empty list accepts any version.
    pub versions: Vec<String>,
}

impl Filters {
    pub(crate) fn admit(&self, kind: WorkKind, class: &Class) -> bool {
        self.admits(kind, &class.name, class.version.as_deref())
    }

    /// Returns whether the worker accepts work of this name and version.
    #[must_use]
    pub fn admits(&self, kind: WorkKind, name: &str, version: Option<&str>) -> bool {
        let mut names = self.names(kind).iter();
        if kind == WorkKind::Entity {
            return names.any(|it| it.name == ANY_ENTITY || is_same(&it.name, name));
        }
        let version = version.unwrap_or("");
        names.any(|filter| {
            is_same(&filter.name, name)
                && (filter.versions.is_empty() || filter.versions.iter().any(|it| it == version))
        })
    }

    /// Returns the versions that the filters list for a name. `""` stands for no version.
    pub fn versions_of(&self, kind: WorkKind, name: &str) -> impl Iterator<Item = &str> {
        let named = self
            .names(kind)
            .iter()
            .filter(move |it| is_same(&it.name, name));
        named.flat_map(|it| &it.versions).map(String::as_str)
    }

    fn names(&self, kind: WorkKind) -> &[NameFilter] {
        match kind {
            WorkKind::Orchestration => &self.orchestrations,
            WorkKind::Activity => &self.activities,
            WorkKind::Entity => &self.entities,
        }
    }
}

/// Returns the pool of the workers that have these filters for a kind of work, in any order.
pub(crate) fn worker_pool(filters: Option<&Filters>, kind: WorkKind) -> WorkerPool {
    let names = filters.into_iter().flat_map(|it| it.names(kind));
    // Nodes compare pools, so all of them must use the same seeds.
    let of_kind = kind as u64 + 1;
    let hashes = names.map(|filter| {
        let of_name = xxh3_64_with_seed(filter.name.as_bytes(), of_kind);
        let versions = filter.versions.iter();
        versions
            .map(|it| xxh3_64_with_seed(it.as_bytes(), of_name))
            .fold(of_name, u64::wrapping_add)
    });
    WorkerPool(hashes.fold(of_kind, u64::wrapping_add))
}

/// Selects work items by kind, name and version. Selects all by default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkSelector {
    /// The kind.
    pub kind: Option<WorkKind>,
    /// Name of the orchestration, activity or entity. Case is ignored, as in [`NameFilter`].
    pub name: Option<String>,
    /// The version, which must match exactly. `""` selects work without a version, which includes all entities.
    pub version: Option<String>,
}

impl WorkSelector {
    /// Returns whether work of this kind, name and version is selected.
    #[must_use]
    pub fn selects(&self, kind: WorkKind, name: &str, version: Option<&str>) -> bool {
        let version = version.unwrap_or("");
        self.kind.is_none_or(|it| it == kind)
            && self.name.as_ref().is_none_or(|it| is_same(it, name))
            && self.version.as_ref().is_none_or(|it| it == version)
    }
}

/// Returns whether two names are equal except for case.
fn is_same(a: &str, b: &str) -> bool {
    let folded = |name: &str| {
        name.chars()
            .flat_map(char::to_lowercase)
            .collect::<String>()
    };
    a == b || a.eq_ignore_ascii_case(b) || !a.is_ascii() && folded(a) == folded(b)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn class(name: &str, version: Option<&str>) -> Class {
        Class::new(name.into(), version.map(Into::into), None)
    }

    fn filter(name: &str, versions: &[&str]) -> NameFilter {
        NameFilter {
            name: name.to_owned(),
            versions: versions.iter().map(|&it| it.to_owned()).collect(),
        }
    }

    #[test]
    fn a_pool_depends_on_the_kind_and_its_names_and_versions_but_not_on_their_order() {
        let pool = |activities: &[NameFilter]| {
            let filters = Filters {
                activities: activities.to_vec(),
                ..Filters::default()
            };
            worker_pool(Some(&filters), WorkKind::Activity)
        };
        let both = pool(&[filter("A", &["1", "2"]), filter("B", &[])]);
        assert_eq!(both, pool(&[filter("B", &[]), filter("A", &["2", "1"])]));
        let all = [
            both,
            pool(&[filter("A", &[]), filter("B", &["1", "2"])]),
            pool(&[filter("B", &[])]),
            worker_pool(None, WorkKind::Activity),
            worker_pool(None, WorkKind::Orchestration),
            WorkerPool::default(),
        ];
        assert_eq!(std::collections::BTreeSet::from(all).len(), all.len());
    }

    #[test]
    fn trap_50_an_empty_category_takes_nothing() {
        let filters = Filters {
            orchestrations: vec![filter("A", &[])],
            ..Filters::default()
        };
        assert!(filters.admit(WorkKind::Orchestration, &class("A", None)));
        assert!(!filters.admit(WorkKind::Activity, &class("A", None)));
    }

    #[test]
    fn trap_51_versions_are_exact_and_unversioned_is_the_empty_text() {
        let cases: [(&[&str], Option<&str>, bool); 7] = [
            (&[], None, true),
            (&[], Some("1"), true),
            (&["1"], Some("1"), true),
            (&["1"], Some("2"), false),
            (&["1"], None, false),
            (&[""], None, true),
            (&["", "2"], Some("2"), true),
        ];
        for (versions, version, expected) in cases {
            let filters = Filters {
                orchestrations: vec![filter("A", versions)],
                ..Filters::default()
            };
            let got = filters.admit(WorkKind::Orchestration, &class("A", version));
            assert_eq!(got, expected, "{versions:?} against {version:?}");
        }
    }

    #[test]
    fn names_are_compared_without_case() {
        let names = || vec![filter("Örder", &[])];
        let filters = Filters {
            orchestrations: names(),
            activities: names(),
            entities: names(),
        };
        for kind in WorkKind::ALL {
            assert!(filters.admit(kind, &class("örDER", None)));
            assert!(!filters.admit(kind, &class("order", None)));
        }
    }

    #[test]
    fn selectors_compare_kind_and_name() {
        let (activity, orchestration) = (WorkKind::Activity, WorkKind::Orchestration);
        let cases = [
            (None, None, true),
            (Some(activity), None, true),
            (Some(orchestration), None, false),
            (None, Some("charge"), true),
            (None, Some("refund"), false),
            (Some(activity), Some("CHARGE"), true),
            (Some(orchestration), Some("Charge"), false),
        ];
        for (kind, name, expected) in cases {
            let name = name.map(str::to_owned);
            let selector = WorkSelector {
                kind,
                name,
                version: None,
            };
            let selects = selector.selects(activity, "Charge", Some("1.0"));
            assert_eq!(selects, expected, "{selector:?}");
        }
    }

    #[test]
    fn any_entity_is_no_name_of_other_work() {
        let any = || vec![filter(ANY_ENTITY, &[])];
        let filters = Filters {
            orchestrations: any(),
            activities: any(),
            entities: any(),
        };
        assert!(filters.admit(WorkKind::Entity, &class("counter", None)));
        assert!(!filters.admit(WorkKind::Activity, &class("counter", None)));
        assert!(!filters.admit(WorkKind::Orchestration, &class("counter", None)));
    }
}
