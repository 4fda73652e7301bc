//! Creates the client of a store. Without a key, `object_store` asks the cloud's metadata address, so that is an error unless
//! the credentials are [`Credentials::Platform`].

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as S3Key};
use object_store::azure::{AzureConfigKey as AzureKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey as GoogleKey};
use object_store::{ClientConfigKey, ClientOptions, ObjectStore, RetryConfig};

use crate::location::Kind;
use crate::{Access, Credentials, Location};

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

/// The settings of one kind of store, the later ones taking precedence.
struct Settings<K>(Vec<(K, String)>);

impl<K: FromStr + PartialEq> Settings<K> {
    /// Collects the variables that begin with `prefix`, and then the options.
    fn of(
        access: &Access,
        variables: &BTreeMap<String, String>,
        prefix: &str,
    ) -> Result<Self, String> {
        let named = variables
            .iter()
            .filter(|(name, _)| name.starts_with(prefix));
        for (name, value) in named.chain(&access.options) {
            check(name, value)?;
        }
        let variables = variables.iter().filter_map(|(name, value)| {
            let key = name.to_ascii_lowercase().parse().ok()?;
            (name.starts_with(prefix) && !value.is_empty()).then(|| Ok((key, value.clone())))
        });
        let options = access.options.iter().map(|(name, value)| {
            let key = name.to_ascii_lowercase().parse();
            let unknown = |_| {
                format!("this store has no option {name}; the usual ones are endpoint and region")
            };
            Ok((key.map_err(unknown)?, value.clone()))
        });
        let all: Result<_, String> = variables.chain(options).collect();
        all.map(Self)
    }

    fn has(&self, keys: &[K]) -> bool {
        self.0.iter().any(|(key, _)| keys.contains(key))
    }

    /// Fails if the library would have to ask for a key. `names` are the variables that could have it.
    fn need(&self, keys: &[K], access: &Access, names: &str) -> Result<(), String> {
        if self.has(keys) || access.credentials == Credentials::Platform {
            return Ok(());
        }
        let place = match &access.credentials {
            Credentials::File(path) => path.display().to_string(),
            Credentials::Environment | Credentials::Platform => "the environment".to_owned(),
        };
        Err(format!(
            "no credentials for the bucket in {place}: set {names}; or choose the credentials `platform`, for those of the \
             machine or the pod"
        ))
    }

    fn client_options(&self) -> ClientOptions {
        let is_plain = self.0.iter().any(|(_, value)| value.starts_with("http://"));
        ClientOptions::new()
            .with_timeout(REQUEST_TIMEOUT)
            .with_config(ClientConfigKey::AllowHttp, is_plain.to_string())
    }
}

/// Refuses the values at which the library panics, because it cannot put them into a request.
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
    let is_endpoint = ["endpoint", "endpoint_url", "endpoint_url_s3"]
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
    variables: &BTreeMap<String, String>,
) -> Result<Arc<dyn ObjectStore>, String> {
    // Fails only if it is installed already.
    drop(rustls::crypto::ring::default_provider().install_default());
    macro_rules! build {
        ($builder:expr, $settings:ident) => {{
            let builder = $builder
                .with_retry(retries())
                .with_client_options($settings.client_options());
            let settings = $settings.0.into_iter();
            let builder = settings.fold(builder, |it, (key, value)| it.with_config(key, value));
            Ok(Arc::new(builder.build().map_err(|it| it.to_string())?))
        }};
    }
    let bucket = location.bucket();
    match location.kind {
        Kind::S3 => {
            let mut settings = Settings::of(access, variables, "AWS_")?;
            let names = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
            settings.need(&[S3Key::AccessKeyId], access, names)?;
            // The library prefers the variable for S3 alone to any other endpoint.
            if access.options.contains_key("endpoint") {
                settings.0.retain(|(key, _)| *key != S3Key::S3Endpoint);
            }
            // Not all stores that speak S3 can delete several objects in one request.
            let alone = (S3Key::DisableBulkDelete, "true".to_owned());
            settings.0.insert(0, alone);
            build!(AmazonS3Builder::new().with_bucket_name(bucket), settings)
        }
        Kind::Azure => {
            let settings = Settings::of(access, variables, "AZURE_")?;
            let names = "AZURE_STORAGE_ACCOUNT_NAME, and AZURE_STORAGE_ACCOUNT_KEY or AZURE_STORAGE_SAS_TOKEN";
            let is_application = [AzureKey::ClientId, AzureKey::AuthorityId]
                .iter()
                .all(|key| settings.has(&[*key]));
            let mut keys = vec![AzureKey::AccessKey, AzureKey::SasKey, AzureKey::Token];
            keys.extend(is_application.then_some(AzureKey::ClientSecret));
            settings.need(&keys, access, names)?;
            let builder = MicrosoftAzureBuilder::new().with_container_name(bucket);
            build!(builder, settings)
        }
        Kind::Google => {
            let settings = Settings::of(access, variables, "GOOGLE_")?;
            let keys = [
                GoogleKey::ServiceAccount,
                GoogleKey::ServiceAccountKey,
                GoogleKey::ApplicationCredentials,
            ];
            let names = "GOOGLE_SERVICE_ACCOUNT or GOOGLE_SERVICE_ACCOUNT_KEY";
            settings.need(&keys, access, names)?;
            let builder = GoogleCloudStorageBuilder::new().with_bucket_name(bucket);
            build!(builder, settings)
        }
        Kind::Directory => unreachable!("a directory has no client"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creating a client sends no request.
    fn refusal(url: &str, options: &[(&str, &str)], variables: &[(&str, &str)]) -> Option<String> {
        let map = |pairs: &[(&str, &str)]| {
            BTreeMap::from_iter(pairs.iter().map(|(a, b)| (a.to_string(), b.to_string())))
        };
        let access = Access {
            options: map(options),
            ..Access::default()
        };
        create(&url.parse().expect("a URL"), &access, &map(variables)).err()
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
            let refusal = refusal(url, &[], &others).expect(url);
            assert!(refusal.starts_with("no credentials"), "{refusal}");
        }
    }

    #[test]
    fn unknown_options_are_refused_and_unknown_variables_ignored() {
        let key = [
            ("AWS_ACCESS_KEY_ID", "a"),
            ("AWS_SECRET_ACCESS_KEY", "b"),
            ("AWS_PAGER", "less"),
        ];
        assert_eq!(refusal("s3://a", &[("region", "eu")], &key), None);
        let refusal = refusal("s3://a", &[("regoin", "eu")], &key).expect("refused");
        assert!(refusal.contains("no option regoin"), "{refusal}");
    }

    #[test]
    fn values_that_fit_into_no_request_are_refused() {
        for (name, value, says) in [
            ("endpoint", "127.0.0.1:9000", "is not a URL"),
            ("endpoint", "http://a b", "is not a URL"),
            ("endpoint", "http://me:secret@a", "without a password"),
            ("region", "eu 1", "not allowed"),
            ("access_key_id", "a\nb", "not allowed"),
        ] {
            let refusal = refusal("s3://a", &[(name, value)], &[]).expect(value);
            assert!(refusal.contains(says), "{refusal}");
        }
    }
}
