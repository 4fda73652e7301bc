//! Retention deletes the instances that ended long enough ago, and nothing else. It may spare the child of a parent that a rewind can continue.

use std::collections::BTreeMap;

use longhaul_engine::Status;
use longhaul_types::Timestamp;

use super::Invariant;
use crate::trace_event::{Found, TraceEvent};

#[derive(Default)]
pub(super) struct Retention {
    /// Instances that the queries of this process found.
    found: BTreeMap<String, Found>,
    aged: Option<Aged>,
}

struct Aged {
    surely: Timestamp,
    perhaps: Timestamp,
    deleted: u64,
    /// The instances that had been found before.
    before: BTreeMap<String, Found>,
}

impl Retention {
    fn judge_aged(&self, aged: &Aged) -> Result<(), String> {
        for (id, Found { ended, parent, .. }) in &aged.before {
            let parent = parent
                .as_ref()
                .and_then(|it| self.found.get(it)?.view.as_ref());
            let may_be_needed = parent.is_some_and(|it| it.status != Status::Completed);
            let stays = self.found.contains_key(id);
            let old = ended.is_some_and(|ended| ended < aged.surely);
            let young = ended.is_none_or(|ended| ended >= aged.perhaps);
            if stays && old && !may_be_needed || !stays && young {
                return Err(format!(
                    "{id} ended at {ended:?}, and all before {} were to go; it is still there: {stays}",
                    aged.surely
                ));
            }
        }
        let gone = aged
            .before
            .keys()
            .filter(|id| !self.found.contains_key(*id));
        match gone.count() as u64 == aged.deleted {
            true => Ok(()),
            false => Err(format!("{} were said to be deleted", aged.deleted)),
        }
    }
}

impl Invariant for Retention {
    fn name(&self) -> &'static str {
        "retention deletes what is old enough"
    }

    fn judge(&mut self, moment: &TraceEvent, _high: Timestamp) -> Result<(), String> {
        match moment {
            // From here on, only retention changes anything.
            TraceEvent::Rest { .. } => self.found.clear(),
            TraceEvent::PagesRead { found, .. } => {
                let instances = found.iter().filter(|it| it.view.is_some());
                self.found
                    .extend(instances.map(|it| (it.id.clone(), it.clone())));
            }
            TraceEvent::Aged {
                surely,
                perhaps,
                deleted,
            } => {
                self.aged = Some(Aged {
                    surely: *surely,
                    perhaps: *perhaps,
                    deleted: *deleted,
                    before: std::mem::take(&mut self.found),
                });
            }
            TraceEvent::QueryEnded { complete: true, .. } => {
                if let Some(aged) = self.aged.take() {
                    return self.judge_aged(&aged);
                }
            }
            _ => {}
        }
        Ok(())
    }
}
