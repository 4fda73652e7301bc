//! Buckets: named objects in S3 and what speaks it, in Azure, at Google, or in a directory.
//!
//! Only four requests are used, because stores differ in all others: put, get of a whole object, list by prefix, and delete.

mod access;
mod cloud;
mod directory;
mod location;
mod memory;

use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use futures::future::BoxFuture;

pub use access::{Access, Credentials};
pub use location::{InvalidLocation, Location};
pub use memory::MemoryObjects;

/// The outcome of a request.
pub type Request<'a, T> = BoxFuture<'a, Result<T, BucketError>>;

/// A failed request, in the store's own words.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct BucketError {
    /// Those words.
    pub message: String,
    /// Whether the store has responded that it does not allow the request.
    pub is_forbidden: bool,
}

impl BucketError {
    /// Returns an error for which the request was not forbidden.
    pub fn new(message: impl ToString) -> Self {
        Self {
            message: message.to_string(),
            is_forbidden: false,
        }
    }

    /// Takes a forbidden request for one without a result.
    ///
    /// # Errors
    /// It has failed in another way.
    pub fn unless_forbidden<T: Default>(self) -> Result<T, Self> {
        if self.is_forbidden {
            Ok(T::default())
        } else {
            Err(self)
        }
    }
}

/// An object in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    /// Its whole name.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// When it was written, by the clock of the store.
    pub written: SystemTime,
}

/// A store of objects. Names are parts joined by `/`. A folder is the beginning of names, up to a `/` and without it.
pub trait Objects: Send + Sync + 'static {
    /// Writes an object, durably and atomically. After an error, it may have been written.
    fn put(&self, name: String, content: Bytes) -> Request<'_, ()>;

    /// Reads an object; `None` if there is none.
    fn get(&self, name: String) -> Request<'_, Option<Bytes>>;

    /// Lists all objects below a folder, in any order.
    fn list(&self, folder: String) -> Request<'_, Vec<Listed>>;

    /// Lists the folders in a folder by their last part, in any order.
    fn folders(&self, folder: String) -> Request<'_, Vec<String>>;

    /// Deletes an object, if it exists.
    fn delete(&self, name: String) -> Request<'_, ()>;
}

/// A folder of a store. All names are relative to it. Cheap to clone.
#[derive(Clone)]
pub struct Bucket {
    objects: Arc<dyn Objects>,
    folder: String,
}

impl Bucket {
    /// Returns the bucket at `location`. Sends no request, and reads no credential yet.
    #[must_use]
    pub fn open(location: &Location, access: &Access) -> Self {
        match location.directory() {
            Some(dir) => Self::over(Arc::new(directory::Directory(dir.into()))),
            None => {
                let cloud = cloud::Cloud::new(location.clone(), access.clone());
                Self::over(Arc::new(cloud)).below(location.path())
            }
        }
    }

    /// Checks the options, and that there is a key. Sends no request. Blocks.
    ///
    /// # Errors
    /// Every request would fail in this way.
    pub fn check(location: &Location, access: &Access) -> Result<(), BucketError> {
        match location.directory() {
            Some(_) => Ok(()),
            None => cloud::check(location, access),
        }
    }

    /// Returns the bucket with all of these objects.
    #[must_use]
    pub fn over(objects: Arc<dyn Objects>) -> Self {
        let folder = String::new();
        Self { objects, folder }
    }

    /// Returns a folder of this bucket.
    #[must_use]
    pub fn below(&self, folder: &str) -> Self {
        Self {
            objects: self.objects.clone(),
            folder: self.whole(folder),
        }
    }

    fn whole(&self, name: &str) -> String {
        match self.folder.is_empty() || name.is_empty() {
            true => format!("{}{name}", self.folder),
            false => format!("{}/{name}", self.folder),
        }
    }

    /// See [`Objects::put`].
    pub fn put(&self, name: &str, content: Bytes) -> Request<'_, ()> {
        self.objects.put(self.whole(name), content)
    }

    /// See [`Objects::get`].
    pub fn get(&self, name: &str) -> Request<'_, Option<Bytes>> {
        self.objects.get(self.whole(name))
    }

    /// See [`Objects::delete`].
    pub fn delete(&self, name: &str) -> Request<'_, ()> {
        self.objects.delete(self.whole(name))
    }

    /// Lists all objects below a folder, in order of their names.
    ///
    /// # Errors
    /// The request has failed.
    pub async fn list(&self, folder: &str) -> Result<Vec<Listed>, BucketError> {
        let mut listed = self.objects.list(self.whole(folder)).await?;
        let own = self.folder.len() + usize::from(!self.folder.is_empty());
        for object in &mut listed {
            object.name = object.name.get(own..).unwrap_or_default().to_owned();
        }
        listed.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(listed)
    }

    /// Lists the folders in a folder by their last part, in order.
    ///
    /// # Errors
    /// The request has failed.
    pub async fn folders(&self, folder: &str) -> Result<Vec<String>, BucketError> {
        let mut folders = self.objects.folders(self.whole(folder)).await?;
        folders.sort();
        Ok(folders)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    async fn keeps_the_contract(bucket: Bucket) {
        let (inner, content) = (bucket.below("a"), Bytes::from("content"));
        assert_eq!(inner.get("b/1").await, Ok(None));
        assert_eq!(inner.list("").await, Ok(vec![]));
        for name in ["b/2", "b/1", "b/c/3", "bb/4", "5"] {
            inner.put(name, Bytes::new()).await.expect("written");
            inner.put(name, content.clone()).await.expect("replaced");
        }
        assert_eq!(bucket.get("a/b/1").await, Ok(Some(content)));
        let listed = inner.list("b").await.expect("listed");
        let listed = Vec::from_iter(listed.iter().map(|it| (&*it.name, it.bytes)));
        assert_eq!(listed, [("b/1", 7), ("b/2", 7), ("b/c/3", 7)]);
        assert_eq!(inner.folders("").await.expect("listed"), ["b", "bb"]);
        for _ in 0..2 {
            inner.delete("bb/4").await.expect("deleted");
        }
        assert_eq!(inner.folders("").await.expect("listed"), ["b"]);
    }

    #[tokio::test]
    async fn memory_keeps_the_contract() {
        let objects = MemoryObjects::new(|| SystemTime::UNIX_EPOCH);
        keeps_the_contract(Bucket::over(Arc::new(objects))).await;
    }

    #[tokio::test]
    async fn a_directory_keeps_the_contract_and_is_private() {
        let dir = tempfile::tempdir().expect("a directory");
        let url = format!("file://{}/new", dir.path().display());
        let location = url.parse().expect("a URL");
        keeps_the_contract(Bucket::open(&location, &Access::default())).await;
        for (path, mode) in [("new", 0o700), ("new/a/b", 0o700), ("new/a/5", 0o600)] {
            let found = dir.path().join(path).metadata().expect("there");
            assert_eq!(found.permissions().mode() & 0o777, mode, "{path}");
        }
    }
}
