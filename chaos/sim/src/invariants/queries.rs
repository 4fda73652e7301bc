//! A query finds each matching instance and entity that did not change meanwhile, once and with its current state. It
//! finds nothing that does not match, and each page continues where the previous one ended.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_types::Timestamp;

use super::Invariant;
use crate::trace_event::{ClientResponse, Found, Request, TraceEvent, View, Wanted};

#[derive(Default)]
pub(super) struct Queries {
    instances: BTreeMap<String, Known>,
    /// States of entities that were seen to have one and are never purged.
    entities: BTreeMap<String, String>,
    open: BTreeMap<u64, Query>,
}

/// Known state of an instance.
#[derive(Clone, Default)]
struct Known {
    /// Number of calls without a response that may change it.
    calls: u32,
    exists: Option<bool>,
    /// Its view, if it had ended when it was read last.
    ended: Option<View>,
}

struct Query {
    wanted: Wanted,
    /// Known states when the query began, without the instances that were changed since.
    instances: BTreeMap<String, Known>,
    entities: BTreeMap<String, String>,
    changed: BTreeSet<String>,
    /// Creation time of each result so far.
    found: BTreeMap<String, Timestamp>,
}

impl Query {
    fn wants(&self, known: &Known) -> Option<bool> {
        match (known.exists?, &known.ended) {
            (false, _) => Some(false),
            (true, _) if self.wanted.statuses.is_empty() => Some(true),
            (true, Some(view)) => Some(self.wanted.statuses.contains(&view.status)),
            (true, None) => None,
        }
    }

    fn found(&mut self, found: &Found) -> Result<(), String> {
        let id = &found.id;
        let is_entity = id.starts_with('@');
        if !id.starts_with(&self.wanted.prefix) || is_entity != self.wanted.entities {
            return Err(format!("{id} does not fit {:?}", self.wanted));
        }
        let before = self.found.insert(id.clone(), found.at);
        // An instance that another one started, with a dot in its id, is created anew when its parent runs again.
        let may_be_anew = self.changed.contains(id) || id.contains('.');
        if before.is_some_and(|before| !may_be_anew || before >= found.at) {
            return Err(format!("{id} was found twice"));
        }
        if is_entity {
            let state = found.state.as_deref().unwrap_or_default();
            let before = self.entities.get(id);
            return match before.is_some_and(|before| !state.starts_with(before)) {
                true => Err(format!("{id} was {before:?} and is {state:?}")),
                false => Ok(()),
            };
        }
        let statuses = &self.wanted.statuses;
        let view = found.view.as_ref().ok_or("an instance without a state")?;
        if !statuses.is_empty() && !statuses.contains(&view.status) {
            return Err(format!("{id} is {view:?}, wanted: {:?}", self.wanted));
        }
        let Some(known) = self.instances.get(id) else {
            return Ok(());
        };
        if known.exists == Some(false) {
            return Err(format!("{id} was deleted and is {view:?}"));
        }
        match &known.ended {
            Some(ended) if ended != view => Err(format!("{id} ended as {ended:?} and is {view:?}")),
            _ => Ok(()),
        }
    }

    fn complete(&self) -> Result<(), String> {
        let instances = self.instances.iter();
        let instances = instances
            .filter(|(_, known)| !self.wanted.entities && self.wants(known) == Some(true))
            .map(|(id, _)| id);
        let entities = self.entities.keys().filter(|_| self.wanted.entities);
        let mut all = instances.chain(entities);
        let missing =
            all.find(|id| id.starts_with(&self.wanted.prefix) && !self.found.contains_key(*id));
        match missing {
            Some(missing) => Err(format!("{missing} was not found: {:?}", self.wanted)),
            None => Ok(()),
        }
    }
}

impl Queries {
    fn changes(&mut self, instance: &str) {
        let known = self.instances.entry(instance.to_owned()).or_default();
        known.calls += 1;
        known.ended = None;
        for query in self.open.values_mut() {
            query.instances.remove(instance);
            query.entities.remove(instance);
            query.changed.insert(instance.to_owned());
        }
    }

    fn responded(&mut self, request: &Request, response: ClientResponse) {
        let known = self.instances.entry(request.instance().to_owned());
        let known = known.or_default();
        let is_purge = matches!(request, Request::Purge { .. });
        let exists = match response {
            // It may have been applied, or may be applied later.
            ClientResponse::Unknown => {
                known.exists = None;
                return;
            }
            ClientResponse::Done => Some(!is_purge),
            ClientResponse::NotFound => Some(false),
            ClientResponse::Exists => Some(true),
            ClientResponse::Ended | ClientResponse::NotDone => known.exists,
        };
        known.calls -= 1;
        known.exists = exists;
    }

    fn seen(&mut self, instance: &str, view: Option<&View>) {
        let known = self.instances.entry(instance.to_owned()).or_default();
        // An instance that another one started is created anew together with its parent.
        let is_its_own = !instance.contains('.');
        if known.calls == 0 && is_its_own {
            known.exists = Some(view.is_some());
            known.ended = view.filter(|view| view.status.is_terminal()).cloned();
        }
    }

    fn read(&mut self, query: u64, found: &[Found]) -> Result<(), String> {
        let position = |found: &Found| (found.at, found.id.clone());
        let query = self.open.get_mut(&query).expect("asked");
        if let Some(pair) = found
            .windows(2)
            .find(|it| position(&it[0]) >= position(&it[1]))
        {
            return Err(format!("out of order: {pair:?}"));
        }
        found.iter().try_for_each(|found| query.found(found))
    }
}

/// Returns whether a request replaces or deletes an instance. Terminations are not among them, because all that is
/// known of a running instance is that it exists.
fn changes(request: &Request) -> bool {
    matches!(
        request,
        Request::Start { .. }
            | Request::Restart { .. }
            | Request::Rewind { .. }
            | Request::Purge { .. }
    )
}

impl Invariant for Queries {
    fn name(&self) -> &'static str {
        "queries find what they should"
    }

    fn judge(&mut self, moment: &TraceEvent, _high: Timestamp) -> Result<(), String> {
        match moment {
            // The node has restarted. Calls without an outcome have been applied by now, or never will be.
            TraceEvent::Up { .. } => {
                for known in self.instances.values_mut().filter(|it| it.calls > 0) {
                    *known = Known::default();
                }
                self.open.clear();
            }
            TraceEvent::Asked { request, .. } if changes(request) => {
                self.changes(request.instance())
            }
            TraceEvent::Responded {
                request, response, ..
            } if changes(request) => self.responded(request, *response),
            TraceEvent::Seen { instance, view } => self.seen(instance, view.as_ref()),
            TraceEvent::EntitySeen {
                entity,
                view: Some(view),
            } if entity.starts_with("@ledger@") => {
                self.entities
                    .extend(view.state.clone().map(|state| (entity.clone(), state)));
            }
            TraceEvent::Aged { .. } => {
                for known in self.instances.values_mut() {
                    *known = Known::default();
                }
            }
            TraceEvent::QueryAsked { query, wanted } => {
                let (settled, changing): (Vec<_>, Vec<_>) =
                    self.instances.iter().partition(|(_, it)| it.calls == 0);
                let begun = Query {
                    wanted: wanted.clone(),
                    instances: settled
                        .into_iter()
                        .map(|(id, it)| (id.clone(), it.clone()))
                        .collect(),
                    entities: self.entities.clone(),
                    changed: changing.into_iter().map(|(id, _)| id.clone()).collect(),
                    found: BTreeMap::new(),
                };
                self.open.insert(*query, begun);
            }
            TraceEvent::PagesRead { query, found } => return self.read(*query, found),
            TraceEvent::QueryEnded { query, complete } => {
                let query = self.open.remove(query).expect("asked");
                if *complete {
                    return query.complete();
                }
            }
            _ => {}
        }
        Ok(())
    }
}
