//! The stores of S3, Azure and Google, through `object_store`.

mod client;

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::{FutureExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use tokio::sync::Mutex;

use crate::{Access, BucketError, Listed, Location, Objects, Request};

/// How often the credentials are read again.
const REREAD_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Cloud {
    location: Location,
    access: Access,
    client: Mutex<Option<Client>>,
}

#[derive(Clone)]
struct Client {
    store: Arc<dyn ObjectStore>,
    /// The variables with which it was created.
    variables: BTreeMap<String, String>,
    read_at: Instant,
}

impl Cloud {
    pub(crate) fn new(location: Location, access: Access) -> Self {
        Self {
            location,
            access,
            client: Mutex::default(),
        }
    }

    /// Returns the client for the present credentials.
    async fn store(&self) -> Result<Arc<dyn ObjectStore>, BucketError> {
        let mut client = self.client.lock().await;
        let is_fresh = |it: &&Client| it.read_at.elapsed() < REREAD_INTERVAL;
        if let Some(client) = client.as_ref().filter(is_fresh) {
            return Ok(client.store.clone());
        }
        let (location, access, old) = (self.location.clone(), self.access.clone(), client.clone());
        let renewed = tokio::task::spawn_blocking(move || {
            let variables = access.credentials.variables()?;
            let store = match old.filter(|it| it.variables == variables) {
                Some(old) => old.store,
                None => client::create(&location, &access, &variables).map_err(BucketError)?,
            };
            Ok(Client {
                store,
                variables,
                read_at: Instant::now(),
            })
        });
        let renewed = renewed.await;
        let renewed = renewed.unwrap_or_else(|error| Err(BucketError(error.to_string())))?;
        Ok(client.insert(renewed).store.clone())
    }

    fn request<T, F>(
        &self,
        name: String,
        send: impl FnOnce(Arc<dyn ObjectStore>, Path) -> F + Send + 'static,
    ) -> Request<'_, T>
    where
        F: Future<Output = object_store::Result<T>> + Send,
    {
        async move {
            // The library panics at some settings that it cannot put into a request. That must not end a backup unnoticed.
            let sent = AssertUnwindSafe(send(self.store().await?, name.into())).catch_unwind();
            let invalid = |_| {
                BucketError("no request can be made of these options and credentials".to_owned())
            };
            let sent = sent.await.map_err(invalid)?;
            sent.map_err(|error| BucketError(describe(&error)))
        }
        .boxed()
    }
}

/// Checks that a client can be created. Blocks.
pub(crate) fn check(location: &Location, access: &Access) -> Result<(), BucketError> {
    let created = client::create(location, access, &access.credentials.variables()?);
    created.map(drop).map_err(BucketError)
}

/// Returns the message of an error on one line, with its innermost cause, such as a refused connection.
fn describe(error: &dyn std::error::Error) -> String {
    let innermost = std::iter::successors(Some(error), |it| it.source()).last();
    let (mut text, cause) = (error.to_string(), innermost.unwrap_or(error).to_string());
    if !text.contains(&cause) {
        text = format!("{text}: {cause}");
    }
    Vec::from_iter(text.split_whitespace()).join(" ")
}

impl Objects for Cloud {
    fn put(&self, name: String, content: Bytes) -> Request<'_, ()> {
        self.request(name, |store, path| async move {
            store.put(&path, content.into()).await.map(drop)
        })
    }

    fn get(&self, name: String) -> Request<'_, Option<Bytes>> {
        self.request(name, |store, path| async move {
            match store.get(&path).await {
                Err(object_store::Error::NotFound { .. }) => Ok(None),
                found => found?.bytes().await.map(Some),
            }
        })
    }

    fn list(&self, folder: String) -> Request<'_, Vec<Listed>> {
        self.request(folder, |store, path| async move {
            let listed = store.list(Some(&path)).map_ok(|it| Listed {
                name: it.location.into(),
                bytes: it.size,
                written: it.last_modified.into(),
            });
            listed.try_collect().await
        })
    }

    fn folders(&self, folder: String) -> Request<'_, Vec<String>> {
        self.request(folder, |store, path| async move {
            let listed = store.list_with_delimiter(Some(&path)).await?;
            let folders = listed.common_prefixes.iter().filter_map(Path::filename);
            Ok(folders.map(str::to_owned).collect())
        })
    }

    fn delete(&self, name: String) -> Request<'_, ()> {
        self.request(name, |store, path| async move {
            match store.delete(&path).await {
                Err(object_store::Error::NotFound { .. }) => Ok(()),
                outcome => outcome,
            }
        })
    }
}
