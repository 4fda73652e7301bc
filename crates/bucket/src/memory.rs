//! Objects in memory, for tests and the simulation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::SystemTime;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::ok;
use parking_lot::Mutex;

use crate::{Listed, Objects, Request};

/// A store that never fails.
pub struct MemoryObjects {
    objects: Mutex<BTreeMap<String, (Bytes, SystemTime)>>,
    clock: Box<dyn Fn() -> SystemTime + Send + Sync>,
}

impl MemoryObjects {
    /// Creates an empty store with its own clock.
    pub fn new(clock: impl Fn() -> SystemTime + Send + Sync + 'static) -> Self {
        Self {
            objects: Mutex::default(),
            clock: Box::new(clock),
        }
    }

    fn below(&self, folder: &str) -> Vec<Listed> {
        let is_below = |name: &str| {
            let rest = name.strip_prefix(folder);
            folder.is_empty() || rest.is_some_and(|rest| rest.starts_with('/'))
        };
        let objects = self.objects.lock();
        let found = objects.iter().filter(|(name, _)| is_below(name));
        let listed = found.map(|(name, (content, written))| Listed {
            name: name.clone(),
            bytes: content.len() as u64,
            written: *written,
        });
        listed.collect()
    }
}

impl Objects for MemoryObjects {
    fn put(&self, name: String, content: Bytes) -> Request<'_, ()> {
        self.objects.lock().insert(name, (content, (self.clock)()));
        ok(()).boxed()
    }

    fn get(&self, name: String) -> Request<'_, Option<Bytes>> {
        ok(self.objects.lock().get(&name).map(|it| it.0.clone())).boxed()
    }

    fn list(&self, folder: String) -> Request<'_, Vec<Listed>> {
        ok(self.below(&folder)).boxed()
    }

    fn folders(&self, folder: String) -> Request<'_, Vec<String>> {
        let folders = self.below(&folder).into_iter().filter_map(|it| {
            let rest = it.name[folder.len()..].trim_start_matches('/');
            Some(rest.split_once('/')?.0.to_owned())
        });
        ok(Vec::from_iter(BTreeSet::from_iter(folders))).boxed()
    }

    fn delete(&self, name: String) -> Request<'_, ()> {
        self.objects.lock().remove(&name);
        ok(()).boxed()
    }
}
