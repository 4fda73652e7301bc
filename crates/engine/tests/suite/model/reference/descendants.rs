//! Children that their parent no longer waits for. A recursive termination still reaches them while they are open: live, or with activities
//! or open children of their own.

use longhaul_engine::FeatureLevel;

use super::Model;
use super::children::ParentLink;
use super::post::Says;
use super::slip::Slip;
use crate::model::values::{Id, Text};

/// An open child that is not waited for.
#[derive(Clone)]
pub(super) struct Detached {
    instance: Id,
    /// The execution that its link names.
    execution: Id,
    /// The first execution of the instance that has started it. That instance may have been replaced.
    origin: Id,
    /// Whether it stays open after its result has arrived.
    has_reported: bool,
}

/// The relations of an instance to the children that it does not wait for.
#[derive(Default)]
pub(super) struct Family {
    detached: std::collections::BTreeMap<u64, Detached>,
    /// Whether its parent waits for the news that it is closed.
    owes_report: bool,
    /// The origins and links of earlier instances with the same id that have open children.
    replaced: Vec<(Id, ParentLink)>,
}

/// The news of a child for its parent.
pub(super) struct Report {
    child: Id,
    execution: Id,
    number: u64,
    /// The parent's origin if the child is open.
    open_under: Option<Id>,
}

impl Model {
    pub(super) fn tracks_descendants(&self) -> bool {
        self.level >= FeatureLevel::V0_6
    }

    fn has_open_children(&self, id: &str, origin: &Id) -> bool {
        let mut detached = self.instances[id].family.detached.values();
        detached.any(|it| it.origin == *origin)
    }

    fn has_work(&self, id: &str) -> bool {
        let it = &self.instances[id];
        !it.tasks.is_empty() || !it.children.is_empty() || self.has_open_children(id, &it.origin)
    }

    /// Stops waiting for all children.
    pub(super) fn detach_children(&mut self, id: &str) {
        let remembers =
            self.tracks_descendants() && !self.slips(Slip::DetachedChildrenAreForgotten);
        let parent = self.instance(id);
        for (number, child) in std::mem::take(&mut parent.children) {
            if remembers {
                parent.family.detached.entry(number).or_insert(Detached {
                    instance: child.instance,
                    execution: parent.execution.clone(),
                    origin: parent.origin.clone(),
                    has_reported: false,
                });
            }
        }
    }

    /// Tells the parent that the instance is open or closed, unless the parent knows.
    pub(super) fn report(&mut self, id: &str, is_open: bool) {
        let tracks = self.tracks_descendants();
        let instance = self.instance(id);
        let has_changed = tracks && instance.family.owes_report != is_open;
        if let Some(link) = instance.parent.clone().filter(|_| has_changed) {
            instance.family.owes_report = is_open;
            self.send_report(id, &link.as_child(), is_open.then_some(link.origin));
        }
    }

    /// A child that leaves work says so before it gives its result.
    pub(super) fn report_before_result(&mut self, id: &str) {
        if self.has_work(id) {
            self.report(id, true);
        }
    }

    pub(super) fn report_if_ended(&mut self, id: &str) {
        if !self.instances[id].is_live() {
            self.report(id, self.has_work(id));
        }
    }

    fn send_report(&mut self, id: &str, child: &(Id, Id, u64), open_under: Option<Id>) {
        let report = Report {
            child: id.to_owned(),
            execution: child.1.clone(),
            number: child.2,
            open_under,
        };
        if self.tracks_descendants() {
            self.send(id, &child.0, Says::Report(report));
        }
    }

    /// Gives a child a new link, which closes the old one.
    pub(super) fn relink(&mut self, id: &str, link: ParentLink) {
        let instance = self.instance(id);
        instance.family.owes_report = false;
        if let Some(old) = instance.parent.replace(link) {
            self.send_report(id, &old.as_child(), None);
        }
    }

    pub(super) fn report_arrives(&mut self, id: &str, report: Report) {
        let Some(parent) = self.instances.get_mut(id) else {
            return;
        };
        let Some(origin) = report.open_under else {
            parent.children.remove(&report.number);
            return self.close_child(id, report.number, true);
        };
        let mut replaced = parent.family.replaced.iter();
        if origin == parent.origin || replaced.any(|(it, _)| *it == origin) {
            let child = Detached {
                instance: report.child,
                execution: report.execution,
                origin,
                has_reported: true,
            };
            parent.family.detached.insert(report.number, child);
            self.report_if_ended(id);
        }
    }

    /// Forgets a child. Its result does so only if it has not reported that it is open.
    pub(super) fn close_child(&mut self, id: &str, number: u64, by_report: bool) {
        let detached = &mut self.instance(id).family.detached;
        if detached
            .get(&number)
            .is_some_and(|it| by_report || !it.has_reported)
        {
            detached.remove(&number);
            self.release_replaced(id);
            self.report_if_ended(id);
        }
    }

    fn release_replaced(&mut self, id: &str) {
        for (origin, link) in std::mem::take(&mut self.instance(id).family.replaced) {
            match self.has_open_children(id, &origin) {
                true => self.instance(id).family.replaced.push((origin, link)),
                false => self.send_report(id, &link.as_child(), None),
            }
        }
    }

    /// Terminates the open children of the instance with this origin.
    pub(super) fn terminate_detached(&mut self, id: &str, origin: &Id, output: &Text) {
        for (number, child) in self.instances[id].family.detached.clone() {
            if child.origin == *origin {
                let says = Says::TerminateChild {
                    parent: (id.to_owned(), child.execution, number),
                    output: output.clone(),
                    recurse: true,
                };
                self.send(id, &child.instance, says);
            }
        }
    }

    /// Terminates a child, or the children that it has left if it was replaced. The parent learns if nothing is open.
    pub(super) fn terminate_child(
        &mut self,
        id: &str,
        parent: &(Id, Id, u64),
        output: Text,
        recurse: bool,
    ) {
        let tracks = self.tracks_descendants();
        let found = self.instances.get_mut(id);
        let mut replaced = found.iter().flat_map(|it| &it.family.replaced);
        let replaced = replaced
            .find(|(_, link)| link.as_child() == *parent)
            .cloned();
        match (found.filter(|it| it.is_child_of(parent)), replaced) {
            (Some(child), _) => {
                child.family.owes_report |= tracks && !child.is_live();
                self.terminate_now_or_later(id, output, recurse);
            }
            (None, Some((origin, _))) => self.terminate_detached(id, &origin, &output),
            (None, None) => self.send_report(id, parent, None),
        }
    }

    /// Returns the part of an ended instance's family that the next instance with its id keeps.
    pub(super) fn family_for_successor(&mut self, id: &str) -> Family {
        let Some(old) = self.instances.get(id) else {
            return Family::default();
        };
        let (origin, link) = (old.origin.clone(), old.parent.clone());
        match link.filter(|_| self.has_open_children(id, &origin)) {
            Some(link) => self.instance(id).family.replaced.push((origin, link)),
            None => {
                self.instance(id)
                    .family
                    .detached
                    .retain(|_, it| it.origin != origin);
                self.report(id, false);
            }
        }
        Family {
            owes_report: false,
            ..std::mem::take(&mut self.instance(id).family)
        }
    }

    /// Closes an instance that is being purged, along with those that it has replaced.
    pub(super) fn leave_family(&mut self, id: &str) {
        self.report(id, false);
        self.instance(id).family.detached.clear();
        self.release_replaced(id);
    }
}
