//! Creates the client of a store. Without a key, `object_store` asks the cloud's metadata address, so that is an error unless
//! the credentials are [`Credentials::Platform`].

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as S3Key};
use object_store::azure::{AzureConfigKey as AzureKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey as GoogleKey};
use object_store::{Certificate, ClientConfigKey, ClientOptions, ObjectStore, RetryConfig};

use super::proxy::Proxy;
use crate::location::Kind;
use crate::{Access, BucketError, Credentials, Location};

/// How long a request may take: enough for the largest object at 2 Mbit/s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(70);

/// Short, so that health soon has the error. Callers repeat what has failed.
fn retries() -> RetryConfig {
    RetryConfig {
        max_retries: 4,
        retry_timeout: Duration::from_secs(10),
        ..RetryConfig::default()
    }
}

/// The variables that name a file with further certificate authorities.
const AUTHORITIES: [&str; 2] = ["AWS_CA_BUNDLE", "SSL_CERT_FILE"];

/// The library's names for the address of a store.
const ENDPOINTS: [&str; 4] = [
    "aws_endpoint",
    "aws_endpoint_url_s3",
    "azure_storage_endpoint",
    "google_base_url",
];

/// The ends of its names for the addresses that hand out the credentials of a machine or pod.
const CREDENTIAL_SOURCES: [&str; 3] = ["credentials_full_uri", "metadata_endpoint", "msi_endpoint"];

/// All that decides a client and can change. A new client is created when it does.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Inputs {
    /// The variables of the credentials.
    pub(super) variables: BTreeMap<String, String>,
    /// The variables of the process.
    pub(super) environment: BTreeMap<String, String>,
    /// The contents of the key files and certificates, by the names of the variables and options that have their paths.
    pub(super) files: BTreeMap<String, Vec<u8>>,
    pub(super) sends_checksums: bool,
}

impl Inputs {
    /// Reads them. Blocks.
    pub(super) fn read(access: &Access) -> Result<Self, BucketError> {
        let variables = access.credentials.variables()?;
        let names_file = |name: &str| {
            use GoogleKey::{ApplicationCredentials, ServiceAccount};
            let key = name.to_ascii_lowercase().parse();
            AUTHORITIES.contains(&name)
                || matches!(key, Ok(ServiceAccount | ApplicationCredentials))
        };
        let paths = variables
            .iter()
            .chain(&access.options)
            .filter(|(name, _)| names_file(name));
        let files =
            paths.filter_map(|(name, path)| Some((name.clone(), std::fs::read(path).ok()?)));
        Ok(Self {
            files: files.collect(),
            environment: Credentials::Environment.variables()?,
            variables,
            sends_checksums: false,
        })
    }
}

/// The settings of one kind of store, the later ones taking precedence.
struct Settings<K>(Vec<(K, String)>);

impl<K: FromStr + PartialEq + AsRef<str>> Settings<K> {
    /// Collects the known variables that begin with `prefix`, and then the options. `usual` names the most common options.
    fn of(access: &Access, inputs: &Inputs, prefix: &str, usual: &str) -> Result<Self, String> {
        let key_of = |name: &str| name.to_ascii_lowercase().parse::<K>().ok();
        let variables = inputs.variables.iter().filter(|(name, value)| {
            name.starts_with(prefix) && !value.is_empty() && key_of(name).is_some()
        });
        let settings = variables.chain(&access.options).map(|(name, value)| {
            let key =
                key_of(name).ok_or_else(|| format!("this store has no option {name}; {usual}"))?;
            check(name, value).map(|()| (key, value.clone()))
        });
        settings.collect::<Result<_, _>>().map(Self)
    }

    /// Returns the values of the settings whose names in the library have one of these ends.
    fn values<'a>(&'a self, ends: &'a [&str]) -> impl Iterator<Item = &'a str> {
        let found = self
            .0
            .iter()
            .filter(|(key, _)| ends.iter().any(|end| key.as_ref().ends_with(end)));
        found.map(|(_, value)| value.as_str())
    }

    fn has(&self, keys: &[K]) -> bool {
        self.0.iter().any(|(key, _)| keys.contains(key))
    }

    /// Fails if the library would have to ask for a key. `names` are the variables that could have it.
    fn need(&self, keys: &[K], access: &Access, names: &str) -> Result<(), String> {
        if self.has(keys) || access.credentials == Credentials::Platform {
            return Ok(());
        }
        let location = match &access.credentials {
            Credentials::File(path) => path.display().to_string(),
            Credentials::Environment | Credentials::Platform => "the environment".to_owned(),
        };
        Err(format!(
            "no credentials for the bucket in {location}: set {names}; or choose the credentials `platform`, for those of the \
             machine or the pod"
        ))
    }

    /// Returns whether the store is reached without TLS.
    fn is_plain(&self) -> bool {
        self.values(&ENDPOINTS)
            .last()
            .is_some_and(|it| it.starts_with("http://"))
    }

    /// Replaces the settings of the proxy with those that leave out the sources of credentials.
    fn choose_proxy(&mut self, inputs: &Inputs) {
        let named = self.values(&["proxy_url"]).last().map(|url| Proxy {
            url: url.to_owned(),
            excludes: self
                .values(&["proxy_excludes"])
                .last()
                .unwrap_or_default()
                .to_owned(),
        });
        if let Some(proxy) = named.or(Proxy::of_variables(&inputs.environment, self.is_plain())) {
            let Proxy { url, excludes } = proxy.except(self.values(&CREDENTIAL_SOURCES));
            for (name, value) in [("proxy_url", url), ("proxy_excludes", excludes)] {
                self.0.extend(name.parse().ok().zip(Some(value)));
            }
        }
    }

    fn client_options(&self, inputs: &Inputs) -> ClientOptions {
        let allows_http = self.0.iter().any(|(_, value)| value.starts_with("http://"));
        let options = ClientOptions::new()
            .with_timeout(REQUEST_TIMEOUT)
            .with_config(ClientConfigKey::AllowHttp, allows_http.to_string());
        let bundles = AUTHORITIES
            .iter()
            .filter_map(|name| inputs.files.get(*name));
        let authorities =
            bundles.flat_map(|it| Certificate::from_pem_bundle(it).unwrap_or_default());
        authorities.fold(options, ClientOptions::with_root_certificate)
    }
}

/// Rejects the values at which the library panics, because it cannot put them into a request.
fn check(name: &str, value: &str) -> Result<(), String> {
    let lower = name.to_ascii_lowercase();
    let is_url = || {
        let has_scheme = value.starts_with("http://") || value.starts_with("https://");
        has_scheme
            && !value.contains('@')
            && value.parse::<http::Uri>().is_ok()
            && url::Url::parse(value).is_ok()
    };
    let is_part_of_host = |it: char| it.is_ascii_alphanumeric() || "-_".contains(it);
    let is_key = ["key_id", "token"].iter().any(|it| lower.ends_with(it));
    let is_endpoint = ["endpoint", "endpoint_url", "endpoint_url_s3", "base_url"]
        .iter()
        .any(|it| lower.ends_with(it));
    if is_endpoint && !lower.contains("fabric") && !value.is_empty() && !is_url() {
        Err(format!(
            "{name} is not a URL; write it as https://HOST or http://HOST:PORT, without a password"
        ))
    } else if (lower.ends_with("region") || lower.ends_with("account_name"))
        && !value.chars().all(is_part_of_host)
        || is_key && !value.bytes().all(|it| it.is_ascii_graphic())
    {
        Err(format!("{name} has characters that are not allowed"))
    } else {
        Ok(())
    }
}

/// Blocks, because it reads the machine's authorities.
pub(super) fn create(
    location: &Location,
    access: &Access,
    inputs: &Inputs,
) -> Result<Arc<dyn ObjectStore>, String> {
    // Fails only if it is installed already.
    #[expect(deprecated, reason = "ring lacks post-quantum key exchange")]
    drop(rustls::crypto::ring::default_provider().install_default());
    macro_rules! build {
        ($builder:ty, $settings:ident, $bucket:expr) => {{
            let options = $settings.client_options(inputs);
            $settings.choose_proxy(inputs);
            // Last, because variables such as AWS_BUCKET name a bucket, too.
            $settings.0.push(($bucket, location.bucket().to_owned()));
            let build = |options| {
                let builder = <$builder>::new()
                    .with_retry(retries())
                    .with_client_options(options);
                let settings = $settings.0.iter();
                settings
                    .fold(builder, |it, (key, value)| it.with_config(*key, value))
                    .build()
            };
            // The library needs the machine's authorities even for an endpoint without TLS.
            let built = build(options.clone()).or_else(|error| {
                let without = $settings
                    .is_plain()
                    .then(|| options.with_no_system_certificates(true));
                without.map_or(Err(error), build)
            });
            Ok(Arc::new(built.map_err(|error| super::describe(&error))?))
        }};
    }
    match location.kind {
        Kind::S3 => {
            let mut settings = Settings::of(
                access,
                inputs,
                "AWS_",
                "the usual ones are endpoint and region",
            )?;
            let names = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
            settings.need(&[S3Key::AccessKeyId], access, names)?;
            // The library prefers the variable for S3 alone to any other endpoint.
            if access.options.contains_key("endpoint") {
                settings.0.retain(|(key, _)| *key != S3Key::S3Endpoint);
            }
            // Not all stores that speak S3 can delete several objects in one request.
            let alone = (S3Key::DisableBulkDelete, "true".to_owned());
            settings.0.insert(0, alone);
            if inputs.sends_checksums {
                settings.0.insert(0, (S3Key::Checksum, "sha256".to_owned()));
            }
            build!(AmazonS3Builder, settings, S3Key::Bucket)
        }
        Kind::Azure => {
            let mut settings = Settings::of(
                access,
                inputs,
                "AZURE_",
                "the usual ones are endpoint and account_name",
            )?;
            let names = "AZURE_STORAGE_ACCOUNT_NAME, and AZURE_STORAGE_ACCOUNT_KEY or AZURE_STORAGE_SAS_TOKEN";
            let is_application = [AzureKey::ClientId, AzureKey::AuthorityId]
                .iter()
                .all(|key| settings.has(&[*key]));
            let mut keys = vec![AzureKey::AccessKey, AzureKey::SasKey, AzureKey::Token];
            keys.extend(is_application.then_some(AzureKey::ClientSecret));
            settings.need(&keys, access, names)?;
            // Container Apps and App Service hand out their identity there.
            if let Some(endpoint) = inputs.variables.get("IDENTITY_ENDPOINT") {
                settings
                    .0
                    .insert(0, (AzureKey::MsiEndpoint, endpoint.clone()));
            }
            build!(MicrosoftAzureBuilder, settings, AzureKey::ContainerName)
        }
        Kind::Google => {
            let mut settings = Settings::of(
                access,
                inputs,
                "GOOGLE_",
                "its address is base_url, and it needs no region",
            )?;
            let keys = [
                GoogleKey::ServiceAccount,
                GoogleKey::ServiceAccountKey,
                GoogleKey::ApplicationCredentials,
            ];
            let names = "GOOGLE_SERVICE_ACCOUNT or GOOGLE_SERVICE_ACCOUNT_KEY";
            settings.need(&keys, access, names)?;
            build!(GoogleCloudStorageBuilder, settings, GoogleKey::Bucket)
        }
        Kind::Directory => unreachable!("a directory has no client"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creating a client sends no request.
    fn client(
        url: &str,
        options: &[(&str, &str)],
        variables: &[(&str, &str)],
    ) -> Result<String, String> {
        let map = |pairs: &[(&str, &str)]| {
            BTreeMap::from_iter(pairs.iter().map(|(a, b)| (a.to_string(), b.to_string())))
        };
        let access = Access {
            options: map(options),
            ..Access::default()
        };
        let inputs = Inputs {
            variables: map(variables),
            ..Inputs::default()
        };
        create(&url.parse().expect("a URL"), &access, &inputs).map(|it| it.to_string())
    }

    fn rejection(
        url: &str,
        options: &[(&str, &str)],
        variables: &[(&str, &str)],
    ) -> Option<String> {
        client(url, options, variables).err()
    }

    #[test]
    fn the_url_decides_the_bucket() {
        let variables = [
            ("AWS_ACCESS_KEY_ID", "a"),
            ("AWS_SECRET_ACCESS_KEY", "b"),
            ("AWS_BUCKET", "public"),
            ("AZURE_STORAGE_ACCOUNT_NAME", "a"),
            ("AZURE_STORAGE_ACCOUNT_KEY", "YQ=="),
            ("AZURE_CONTAINER_NAME", "public"),
        ];
        for url in ["s3://backups", "az://backups"] {
            let client = client(url, &[], &variables).expect(url);
            assert!(client.contains("backups"), "{client}");
        }
    }

    #[test]
    fn the_library_has_the_names_that_settings_are_found_by() {
        let endpoints = [
            S3Key::Endpoint.as_ref(),
            S3Key::S3Endpoint.as_ref(),
            AzureKey::Endpoint.as_ref(),
            GoogleKey::BaseUrl.as_ref(),
        ];
        assert_eq!(endpoints, ENDPOINTS);
        let sources = [
            S3Key::ContainerCredentialsFullUri.as_ref(),
            S3Key::MetadataEndpoint.as_ref(),
            AzureKey::MsiEndpoint.as_ref(),
        ];
        for (name, end) in sources.into_iter().zip(CREDENTIAL_SOURCES) {
            assert!(name.ends_with(end), "{name}");
        }
    }

    #[test]
    fn a_replaced_key_file_changes_the_inputs() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let access = Access {
            options: [(
                "service_account".to_owned(),
                file.path().display().to_string(),
            )]
            .into(),
            ..Access::default()
        };
        let before = Inputs::read(&access);
        assert!(before == Inputs::read(&access));
        std::fs::write(file.path(), "new").expect("written");
        assert!(before != Inputs::read(&access));
    }

    #[test]
    fn no_client_is_created_without_a_key() {
        let others = [
            ("AWS_ACCESS_KEY_ID", ""),
            ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "/a"),
            ("AZURE_STORAGE_ACCOUNT_NAME", "a"),
            ("AZURE_CLIENT_SECRET", "a"),
        ];
        for url in ["s3://a", "az://a", "gs://a"] {
            let rejection = rejection(url, &[], &others).expect(url);
            assert!(rejection.starts_with("no credentials"), "{rejection}");
        }
    }

    #[test]
    fn unknown_options_are_rejected_and_unknown_variables_ignored() {
        let key = [
            ("AWS_ACCESS_KEY_ID", "a"),
            ("AWS_SECRET_ACCESS_KEY", "b"),
            ("AWS_PAGER", "less"),
            ("AWS_USE_FIPS_ENDPOINT", "false"),
        ];
        assert_eq!(rejection("s3://a", &[("region", "eu")], &key), None);
        let rejection = rejection("s3://a", &[("regoin", "eu")], &key).expect("rejected");
        assert!(rejection.contains("no option regoin"), "{rejection}");
    }

    #[test]
    fn values_that_fit_into_no_request_are_rejected() {
        for (name, value, says) in [
            ("endpoint", "127.0.0.1:9000", "is not a URL"),
            ("endpoint", "http://a b", "is not a URL"),
            ("endpoint", "http://me:secret@a", "without a password"),
            ("region", "eu 1", "not allowed"),
            ("access_key_id", "a\nb", "not allowed"),
        ] {
            let rejection = rejection("s3://a", &[(name, value)], &[]).expect(value);
            assert!(rejection.contains(says), "{rejection}");
        }
    }
}
