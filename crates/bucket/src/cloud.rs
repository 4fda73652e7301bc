//! The stores of S3, Azure and Google, through `object_store`.

mod client;
mod proxy;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::{FutureExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use tokio::sync::Mutex;

use self::client::Inputs;
use crate::{Access, BucketError, Listed, Location, Objects, Request};

/// How often the credentials are read again.
const REREAD_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Cloud {
    location: Location,
    access: Access,
    client: Mutex<Option<Client>>,
    /// Whether the store has demanded checksums, as S3 does with Object Lock. Some other stores reject them.
    needs_checksums: AtomicBool,
}

#[derive(Clone)]
struct Client {
    store: Arc<dyn ObjectStore>,
    inputs: Inputs,
    read_at: Instant,
}

impl Cloud {
    pub(crate) fn new(location: Location, access: Access) -> Self {
        Self {
            location,
            access,
            client: Mutex::default(),
            needs_checksums: AtomicBool::new(false),
        }
    }

    /// Returns the client for the present credentials.
    async fn store(&self) -> Result<Arc<dyn ObjectStore>, BucketError> {
        let mut client = self.client.lock().await;
        let sends_checksums = self.needs_checksums.load(Ordering::Relaxed);
        let is_fresh = |it: &&Client| {
            it.read_at.elapsed() < REREAD_INTERVAL && it.inputs.sends_checksums == sends_checksums
        };
        if let Some(client) = client.as_ref().filter(is_fresh) {
            return Ok(client.store.clone());
        }
        let (location, access, old) = (self.location.clone(), self.access.clone(), client.clone());
        let renewed = tokio::task::spawn_blocking(move || {
            let inputs = Inputs {
                sends_checksums,
                ..Inputs::read(&access)?
            };
            let store = match old.filter(|it| it.inputs == inputs) {
                Some(old) => old.store,
                None => client::create(&location, &access, &inputs).map_err(BucketError::new)?,
            };
            Ok(Client {
                store,
                inputs,
                read_at: Instant::now(),
            })
        });
        let renewed = renewed.await;
        let renewed = renewed.unwrap_or_else(|error| Err(BucketError::new(error)))?;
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
            let invalid =
                |_| BucketError::new("no request can be made of these options and credentials");
            let sent = sent.await.map_err(invalid)?;
            sent.map_err(|error| BucketError {
                message: describe(&error),
                is_forbidden: is_forbidden(&error),
            })
        }
        .boxed()
    }
}

/// Checks that a client can be created. Blocks.
pub(crate) fn check(location: &Location, access: &Access) -> Result<(), BucketError> {
    let created = client::create(location, access, &Inputs::read(access)?);
    created.map(drop).map_err(BucketError::new)
}

/// Returns the message of an error on one line, with its innermost cause, such as a refused connection.
fn describe(error: &dyn std::error::Error) -> String {
    let innermost = std::iter::successors(Some(error), |it| it.source()).last();
    let (mut text, cause) = (error.to_string(), innermost.unwrap_or(error).to_string());
    if !text.contains(&cause) {
        text = format!("{text}: {cause}");
    }
    if text.contains("UnknownIssuer") {
        text.push_str(
            "; for a private certificate authority, set SSL_CERT_FILE to the CA certificate",
        );
    }
    Vec::from_iter(text.split_whitespace()).join(" ")
}

/// Returns whether the store does not allow a request. Azure's immutability policies respond with a conflict.
fn is_forbidden(error: &object_store::Error) -> bool {
    use object_store::Error::{AlreadyExists, PermissionDenied};
    // For lists, and for deletions in Azure, the library has the status only in its text.
    let has_status = |it| error.to_string().contains(it);
    matches!(error, PermissionDenied { .. } | AlreadyExists { .. })
        || ["status code: 403", "(code: 403)", "(code: 409)"]
            .into_iter()
            .any(has_status)
}

fn demands_checksum(error: &BucketError) -> bool {
    let message = error.message.to_lowercase();
    message.contains("400")
        && ["checksum", "content-md5"]
            .iter()
            .any(|it| message.contains(it))
}

/// Writes an object. If the store forbids replacing it, an earlier attempt whose response was lost may have written it.
async fn put(store: &dyn ObjectStore, path: &Path, content: Bytes) -> object_store::Result<()> {
    match store.put(path, content.clone().into()).await {
        Err(error) if is_forbidden(&error) => {
            let stored = async { store.get(path).await?.bytes().await }.await;
            stored
                .is_ok_and(|it| it == content)
                .then_some(())
                .ok_or(error)
        }
        outcome => outcome.map(drop),
    }
}

/// Reads an object. Some stores forbid reading one that is missing, if the key may list only a part of the bucket.
async fn get(store: &dyn ObjectStore, path: &Path) -> object_store::Result<Option<Bytes>> {
    match store.get(path).await {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        Err(error) if is_forbidden(&error) => {
            let (folder, _) = path.as_ref().rsplit_once('/').unwrap_or_default();
            let listed = store.list_with_delimiter(Some(&folder.into())).await;
            let is_missing =
                listed.is_ok_and(|it| it.objects.iter().all(|it| it.location != *path));
            is_missing.then_some(None).ok_or(error)
        }
        found => found?.bytes().await.map(Some),
    }
}

impl Objects for Cloud {
    fn put(&self, name: String, content: Bytes) -> Request<'_, ()> {
        let attempt = move || {
            let content = content.clone();
            self.request(name.clone(), |store, path| async move {
                put(&*store, &path, content).await
            })
        };
        async move {
            match attempt().await {
                Err(error) if demands_checksum(&error) => {
                    self.needs_checksums.store(true, Ordering::Relaxed);
                    attempt().await
                }
                outcome => outcome,
            }
        }
        .boxed()
    }

    fn get(&self, name: String) -> Request<'_, Option<Bytes>> {
        self.request(name, |store, path| async move { get(&*store, &path).await })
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
