//! The policy in force: the configuration, the keys of the catalog, and the keys in files.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use longhaul_auth::{Caller, InvalidKey, KeyHash, KeyId, KeyRecord, Policy};
use longhaul_cluster::catalog::Keys;
use longhaul_config::{Anonymous, Auth, OptionalFile};
use longhaul_peer::{UnreadableFile, WatchedFiles};
use serde::Deserialize;

/// The rules in force.
#[derive(Debug)]
pub(super) struct Rules {
    /// Grows with each change.
    pub(super) generation: u64,
    pub(super) policy: Policy,
    /// The keys in the catalog from which the policy was built.
    pub(super) cluster_keys: Keys,
    pub(super) admin_key: Option<FileKey>,
    metrics_key: Option<FileKey>,
    /// The caller without a credential.
    pub(super) anonymous: Arc<Caller>,
}

impl Rules {
    pub(super) fn is_metrics_key(&self, key: &str) -> bool {
        let hash = KeyHash::of(key.as_bytes());
        self.metrics_key
            .as_ref()
            .is_some_and(|it| it.hash.is(&hash))
    }
}

/// The files in which a node keeps the keys that its configuration does not name.
#[derive(Clone, Debug)]
pub struct GeneratedKeys {
    /// Instead of `auth.admin_key_file`.
    pub admin: PathBuf,
    /// Instead of `auth.metrics_key_file`.
    pub metrics: PathBuf,
}

/// A file with one key. It may be set after the start.
type KeyFile = OnceLock<Arc<WatchedFiles<FileKey, KeyFileError>>>;

/// The key in such a file.
#[derive(Clone, Debug)]
pub(super) struct FileKey {
    pub(super) id: KeyId,
    pub(super) hash: KeyHash,
}

/// The sources of the rules, besides the catalog.
pub(super) struct Sources {
    settings: Auth,
    admin_key: KeyFile,
    metrics_key: KeyFile,
    keys: Option<Arc<WatchedFiles<Vec<KeyRecord>, KeyFileError>>>,
}

/// Why a file with keys cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyFileError {
    #[error(transparent)]
    File(#[from] UnreadableFile),
    #[error("{0} has no key: {1}; `longhaul key create --offline` prints one")]
    NoKey(PathBuf, InvalidKey),
    #[error("{0} has no valid keys: {1}")]
    Keys(PathBuf, String),
    #[error("{0} can be changed by other users; run `chmod go-w {word}`", word = longhaul_http_types::shell_word(&.0.to_string_lossy()))]
    WritableByOthers(PathBuf),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KeysFile {
    #[serde(default)]
    keys: Vec<KeyRecord>,
}

impl Sources {
    /// Reads the files with keys.
    ///
    /// # Errors
    /// [`KeyFileError`].
    pub(super) fn load(settings: Auth) -> Result<Self, KeyFileError> {
        let configured = |file: &OptionalFile| {
            let watched = file.0.clone().map(watch_key).transpose()?;
            Ok::<_, KeyFileError>(watched.map_or_else(KeyFile::new, KeyFile::from))
        };
        Ok(Self {
            admin_key: configured(&settings.admin_key_file)?,
            metrics_key: configured(&settings.metrics_key_file)?,
            keys: settings.keys_file.0.clone().map(watch_keys).transpose()?,
            settings,
        })
    }

    /// Reads those of the files that exist, unless the configuration names others.
    ///
    /// # Errors
    /// [`KeyFileError`].
    pub(super) fn add_generated(&self, files: &GeneratedKeys) -> Result<(), KeyFileError> {
        for (key, path) in [
            (&self.admin_key, &files.admin),
            (&self.metrics_key, &files.metrics),
        ] {
            if key.get().is_none() && path.exists() {
                let watched = watch_key(path.clone())?;
                key.get_or_init(|| watched);
            }
        }
        self.refresh();
        Ok(())
    }

    pub(super) fn settings(&self) -> &Auth {
        &self.settings
    }

    /// Reads the files again. Returns whether one has changed. A changed file that cannot be used is logged, and its old
    /// content stays in force.
    pub(super) fn refresh(&self) -> bool {
        let refreshed = [
            self.admin_key.get().map(|it| it.refresh()),
            self.metrics_key.get().map(|it| it.refresh()),
            self.keys.as_ref().map(|it| it.refresh()),
        ];
        let mut changed = false;
        for outcome in refreshed.into_iter().flatten() {
            match outcome {
                Ok(it) => changed |= it,
                Err(error) => tracing::warn!(
                    %error,
                    "a changed file with keys cannot be used; the old keys stay valid"
                ),
            }
        }
        changed
    }

    /// Returns the rules that follow from the files and `keys`, the keys in the catalog.
    pub(super) fn rules(&self, keys: &Keys, generation: u64) -> Rules {
        let mut all = keys.all().clone();
        if let Some(file) = &self.keys {
            let of_file = file.current();
            all.extend(of_file.iter().map(|key| (key.id.clone(), key.clone())));
        }
        let [admin_key, metrics_key] = [&self.admin_key, &self.metrics_key]
            .map(|file| Some(FileKey::clone(&file.get()?.current())));
        let policy = Policy {
            anonymous: match self.settings.anonymous {
                Anonymous::Nothing => None,
                Anonymous::As(role) => Some(role),
            },
            grants: self.settings.grants.0.clone(),
            keys: all,
            admin_key: admin_key.as_ref().map(|key| key.id.clone()),
            issuers: self.settings.issuers.0.keys().cloned().collect(),
            sessions_since: keys.sessions_since(),
            revocations: keys.revocations().clone(),
        };
        Rules {
            generation,
            anonymous: Arc::new(policy.anonymous_caller()),
            policy,
            cluster_keys: keys.clone(),
            admin_key,
            metrics_key,
        }
    }
}

fn watch_key(path: PathBuf) -> Result<Arc<WatchedFiles<FileKey, KeyFileError>>, KeyFileError> {
    WatchedFiles::load(vec![path.clone()], move |contents| {
        check_permissions(&path)?;
        let key = String::from_utf8_lossy(&contents[0]);
        let key = key.trim();
        let id = KeyId::of_key(key).map_err(|error| KeyFileError::NoKey(path.clone(), error))?;
        let hash = KeyHash::of(key.as_bytes());
        Ok(FileKey { id, hash })
    })
}

fn watch_keys(
    path: PathBuf,
) -> Result<Arc<WatchedFiles<Vec<KeyRecord>, KeyFileError>>, KeyFileError> {
    WatchedFiles::load(vec![path.clone()], move |contents| {
        check_permissions(&path)?;
        let wrong = |reason: String| KeyFileError::Keys(path.clone(), reason);
        let text = std::str::from_utf8(&contents[0]).map_err(|error| wrong(error.to_string()))?;
        let file: KeysFile = toml::from_str(text).map_err(|error| wrong(error.to_string()))?;
        for key in &file.keys {
            let checked = key.check();
            checked.map_err(|error| wrong(format!("the key {}: {error}", key.name)))?;
        }
        Ok(file.keys)
    })
}

/// Rejects a file that others may write, because they could add keys. Kubernetes mounts secrets with rights for the group,
/// so a file that others may read is only a reason for a warning.
fn check_permissions(path: &Path) -> Result<(), KeyFileError> {
    use std::os::unix::fs::PermissionsExt;
    let Ok(metadata) = std::fs::metadata(path) else {
        return Ok(());
    };
    let mode = metadata.permissions().mode();
    if mode & 0o002 != 0 {
        return Err(KeyFileError::WritableByOthers(path.to_owned()));
    }
    if mode & 0o004 != 0 {
        tracing::warn!(path = %path.display(), "all users of this machine can read this file with keys");
    }
    Ok(())
}
