//! The names of functions that a program has registered only under another name.

use std::any::type_name;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex};

use crate::function::last_segment;
use crate::history::Name;
use crate::{Activity, Operation, Orchestration};

/// Maps the path of a function to its name in histories. Without it, a call of `hotels::book`, which is registered as
/// `book_hotel`, would run any other function with the name `book`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Aliases {
    by_path: HashMap<&'static str, Option<String>>,
    /// The paths that were called without being registered.
    unregistered: Arc<Mutex<HashSet<String>>>,
}

impl Aliases {
    /// Records that `F` is registered as `name`. Its own name wins over others, and else the first one does.
    pub(super) fn add<F>(&mut self, name: &str) {
        let path = type_name::<F>();
        let alias = self
            .by_path
            .entry(path)
            .or_insert_with(|| Some(name.to_owned()));
        if name.eq_ignore_ascii_case(last_segment(path)) {
            *alias = None;
        }
    }

    pub(crate) fn of_activity<S, I, O>(&self, activity: &impl Activity<S, I, O>) -> Name {
        self.get(activity.path())
            .unwrap_or_else(|| activity.name().into())
    }

    pub(crate) fn of_orchestration<I, O>(&self, orchestration: &impl Orchestration<I, O>) -> Name {
        self.get(orchestration.path())
            .unwrap_or_else(|| orchestration.name().into())
    }

    pub(crate) fn of_operation<E, I, O, Shape>(
        &self,
        operation: &impl Operation<E, I, O, Shape>,
    ) -> Name {
        self.get(operation.path())
            .unwrap_or_else(|| operation.name().into())
    }

    /// Returns whether release 0.2, which called each function by its own name, has recorded `recorded` for the call that is
    /// now named `decided`. Names of operations begin with their entity and a dot.
    pub(crate) fn was_recorded_as(&self, decided: &str, recorded: &str) -> bool {
        self.by_path.iter().any(|(path, alias)| {
            let entity = alias
                .as_deref()
                .and_then(|alias| decided.strip_suffix(alias));
            let entity = entity.filter(|it| it.is_empty() || it.ends_with('.'));
            entity.is_some() && entity == recorded.strip_suffix(last_segment(path))
        })
    }

    fn get(&self, path: Option<&str>) -> Option<Name> {
        let path = path?;
        if let Some(alias) = self.by_path.get(path) {
            return alias.clone().map(Name::Owned);
        }
        if let Some(other) = self.new_namesake(path) {
            tracing::warn!(
                "`{path}` is not registered, and has the same name as `{other}`, which may run in its place; if they are different \
                 functions, register one of them under another name"
            );
        }
        None
    }

    /// Returns the registered function whose own name is that of `path`, but only the first time.
    fn new_namesake(&self, path: &str) -> Option<&'static str> {
        let mut unregistered = self.unregistered.lock().ok()?;
        if unregistered.contains(path) {
            return None;
        }
        unregistered.insert(path.to_owned());
        let name = last_segment(path);
        let mut registered = self.by_path.iter();
        let (other, _) =
            registered.find(|(other, alias)| alias.is_none() && last_segment(other) == name)?;
        Some(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Book;

    #[test]
    fn a_function_with_the_name_of_a_registered_one_is_reported_once() {
        let mut aliases = Aliases::default();
        aliases.add::<Book>("Book");
        assert_eq!(aliases.new_namesake("hotels::Cancel"), None);
        assert_eq!(
            aliases.new_namesake("hotels::Book"),
            Some(type_name::<Book>())
        );
        assert_eq!(aliases.new_namesake("hotels::Book"), None);
    }
}
