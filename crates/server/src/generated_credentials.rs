//! The keys and the certificate that a node generates if its configuration names none.
//!
//! ```text
//! DATA/credentials/
//!   admin.key, metrics.key    random on a single node; the nodes of a cluster derive them from the cluster's secret
//!   ca.pem, ca.key            the authority that clients trust
//!   server.pem, server.key    the certificate, which is issued again when the names in `server.names` change
//! ```

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::net::UdpSocket;
use std::path::{Path, PathBuf};

use longhaul_auth::NewKey;
use longhaul_cluster::durable_file::{DurableFile, FileError, Sync, failed};
use longhaul_config::{ClientTls, Config, ListenTls, Plaintext};
use longhaul_gateway::auth::GeneratedKeys;
use longhaul_node::data_dir::{self, CREDENTIALS};
use longhaul_partition::{Randomness, SystemRandomness};
use rcgen::{Issuer, KeyPair};

use crate::certificates::{for_clients, new_authority};

const AUTHORITY: &str = "ca.pem";
const AUTHORITY_KEY: &str = "ca.key";
const CERTIFICATE: &str = "server.pem";
const KEY: &str = "server.key";
const NAMES: &str = "server.names";

/// The directory of `longhaul dev --tls`, in the data directory.
const OF_DEVELOPMENT: &str = "tls";

/// A directory with generated credentials.
pub(crate) struct GeneratedCredentials(PathBuf);

/// Creates an API key.
pub(crate) fn random_key() -> String {
    let mut random = [0; 40];
    SystemRandomness::default().fill(&mut random);
    NewKey::from_random(random).text
}

impl GeneratedCredentials {
    pub(crate) fn in_data_dir(data_dir: &Path) -> Self {
        Self(data_dir.join(CREDENTIALS))
    }

    pub(crate) fn for_development(data_dir: &Path) -> Self {
        Self(data_dir.join(OF_DEVELOPMENT))
    }

    pub(crate) fn key_files(&self) -> GeneratedKeys {
        GeneratedKeys {
            admin: self.0.join("admin.key"),
            metrics: self.0.join("metrics.key"),
        }
    }

    /// Returns the file that clients have to trust.
    pub(crate) fn authority(&self) -> PathBuf {
        self.0.join(AUTHORITY)
    }

    /// Writes the keys that the configuration does not name. With the `secret` of a cluster, every node writes the same ones.
    /// Otherwise, a key stays until someone deletes its file.
    ///
    /// # Errors
    /// A file cannot be written.
    pub(crate) fn write_keys(
        &self,
        config: &Config,
        secret: Option<&[u8; 32]>,
    ) -> Result<(), FileError> {
        let (auth, files) = (&config.auth, self.key_files());
        let keys = [
            ("admin key", &auth.admin_key_file, files.admin),
            ("metrics key", &auth.metrics_key_file, files.metrics),
        ];
        for (name, _, path) in keys
            .iter()
            .filter(|(_, it, _)| it.0.is_none() && !auth.anonymous.is_open())
        {
            let key = match secret {
                Some(secret) => Some(NewKey::of_cluster(secret, name).text),
                None => (!path.exists()).then(random_key),
            };
            let text = key.map(|key| key + "\n");
            if let Some(text) = text.filter(|text| !has_content(path, text)) {
                self.write(path, &text)?;
            }
            tracing::info!("the {name} is in {}", path.display());
        }
        Ok(())
    }

    /// Returns the configuration with the files of a generated certificate, if it needs one.
    ///
    /// # Errors
    /// The files cannot be written.
    pub(crate) fn complete(&self, config: &Config) -> anyhow::Result<Config> {
        let mut config = config.clone();
        if let Some(plaintext) = config.generated_tls() {
            config.listen.tls = ListenTls::Files(self.certificate(&config, plaintext)?);
            tracing::info!(
                "clients must trust the CA certificate in {}",
                self.authority().display()
            );
        }
        Ok(config)
    }

    /// Returns a certificate for the names of this machine. The authority stays the same, so that clients keep trusting it.
    ///
    /// # Errors
    /// The files cannot be written.
    pub(crate) fn certificate(
        &self,
        config: &Config,
        plaintext: Plaintext,
    ) -> anyhow::Result<ClientTls> {
        let file = |name: &str| self.0.join(name);
        let read = |name: &str| fs::read_to_string(file(name)).map_err(failed("read", &file(name)));
        // The certificate of the authority is written last, so that an interrupted start begins again.
        if !file(AUTHORITY).exists() {
            let authority = new_authority("Longhaul")?;
            self.write(&file(NAMES), "")?;
            self.write(&file(KEY), &KeyPair::generate()?.serialize_pem())?;
            self.write(&file(AUTHORITY_KEY), &authority.key().serialize_pem())?;
            self.write(&file(AUTHORITY), &authority.pem())?;
        }
        let names = names_of(config);
        let listed = String::from_iter(names.iter().map(|it| format!("{it}\n")));
        // Deleting the authority's key keeps the certificate as it is.
        if !has_content(&file(NAMES), &listed) && file(AUTHORITY_KEY).exists() {
            let authority = read(AUTHORITY)?;
            let issuer =
                Issuer::from_ca_cert_pem(&authority, KeyPair::from_pem(&read(AUTHORITY_KEY)?)?)?;
            let certificate = for_clients(names, &KeyPair::from_pem(&read(KEY)?)?, &issuer)?;
            self.write(&file(CERTIFICATE), &(certificate.pem() + &authority))?;
            self.write(&file(NAMES), &listed)?;
        }
        Ok(ClientTls {
            certificate: file(CERTIFICATE),
            key: file(KEY),
            plaintext,
        })
    }

    /// Replaces a file atomically, with one that only its owner can read.
    fn write(&self, path: &Path, text: &str) -> Result<(), FileError> {
        data_dir::create(&self.0)?;
        let write = || {
            let mut draft = tempfile::NamedTempFile::new_in(&self.0)?;
            draft.write_all(text.as_bytes())?;
            draft.as_file().sync_all()?;
            Ok(draft.persist(path)?)
        };
        write().map_err(failed("write", path))?;
        DurableFile::real(path, Sync::Always).sync_directory()
    }
}

fn has_content(path: &Path, text: &str) -> bool {
    fs::read(path).is_ok_and(|it| it == text.as_bytes())
}

/// Returns the names and addresses under which other machines probably reach this one.
fn names_of(config: &Config) -> BTreeSet<String> {
    let host = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    let ports = [&config.listen.grpc]
        .into_iter()
        .chain(config.listen.dashboard.as_ref());
    let names = ports.map(longhaul_config::ListenAddress::client_host);
    let names = names.map(|it| it.trim_matches(['[', ']']).to_owned());
    let configured = config
        .dashboard
        .hosts
        .0
        .iter()
        .filter(|it| *it != "*")
        .cloned();
    let names = names
        .chain(configured)
        .chain([host, "host.docker.internal".to_owned()]);
    let addresses =
        [("0.0.0.0:0", "192.0.2.1:9"), ("[::]:0", "[2001:db8::1]:9")].map(|(local, remote)| {
            // Connecting sends nothing, but selects the address of the default route.
            let socket = UdpSocket::bind(local).ok()?;
            socket.connect(remote).ok()?;
            Some(socket.local_addr().ok()?.ip().to_string())
        });
    names
        .chain(addresses.into_iter().flatten())
        .filter(|it| it.is_ascii())
        .collect()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use longhaul_config::{Anonymous, OptionalFile};

    use super::*;

    fn keys_after(dir: &Path, config: &Config, secret: Option<&[u8; 32]>) -> [Option<String>; 2] {
        let generated = GeneratedCredentials::in_data_dir(dir);
        generated.write_keys(config, secret).expect("written");
        let GeneratedKeys { admin, metrics } = generated.key_files();
        [admin, metrics].map(|path| {
            assert_eq!(path.metadata().ok()?.permissions().mode() & 0o777, 0o600);
            fs::read_to_string(path).ok()
        })
    }

    #[test]
    fn a_single_node_keeps_its_keys_and_the_nodes_of_a_cluster_share_theirs() {
        let [one, two] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let config = Config::server();
        let first = keys_after(one.path(), &config, None);
        assert!(first[0].is_some() && first[0] != first[1]);
        assert_eq!(keys_after(one.path(), &config, None), first);
        assert_ne!(keys_after(two.path(), &config, None), first);
        let shared = keys_after(one.path(), &config, Some(&[1; 32]));
        assert!(shared != first && shared[0] != shared[1]);
        assert_eq!(keys_after(two.path(), &config, Some(&[1; 32])), shared);
        assert_ne!(keys_after(two.path(), &config, Some(&[2; 32])), shared);
    }

    #[test]
    fn no_key_is_generated_that_is_configured_or_useless() {
        let dir = tempfile::tempdir().expect("a directory");
        assert_eq!(keys_after(dir.path(), &Config::dev(), None), [None, None]);
        let mut config = Config::dev();
        config.auth.anonymous = Anonymous::Nothing;
        config.auth.admin_key_file = OptionalFile(Some("admin.key".into()));
        assert_eq!(
            keys_after(dir.path(), &config, None).map(|it| it.is_some()),
            [false, true]
        );
    }

    #[test]
    fn a_new_name_gets_a_new_certificate_from_the_same_authority() {
        let dir = tempfile::tempdir().expect("a directory");
        let generated = GeneratedCredentials::in_data_dir(dir.path());
        let files = |config: &Config| {
            let tls = generated
                .certificate(config, Plaintext::Rejected)
                .expect("written");
            [generated.authority(), tls.certificate].map(|it| fs::read(it).expect("there"))
        };
        let mut config = Config::server();
        let first = files(&config);
        assert_eq!(files(&config), first);
        config.dashboard.hosts.0 = vec!["longhaul.example".to_owned()];
        let [authority, chain] = files(&config);
        assert_eq!(authority, first[0]);
        let chain = longhaul_peer::certificates(dir.path(), &chain).expect("valid");
        assert!(longhaul_auth::dns_names_of(&chain[0]).contains(&config.dashboard.hosts.0[0]));
    }
}
