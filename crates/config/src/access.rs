//! Finds the defaults that would lock out the clients of a node that does not set them, and the values that let those clients in.

use super::{Anonymous, ListenTls, Loaded, Origin};

/// A setting whose default rejects some clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Restriction {
    /// The clients that are rejected, and what they need.
    pub effect: &'static str,
    /// The key, such as `listen.tls`.
    pub key: &'static str,
    /// The value in TOML that accepts them.
    pub lifted_by: &'static str,
}

impl Loaded {
    /// Returns the restrictions that the configuration has not chosen explicitly. Lifting all of them gives clients the access that
    /// they had in release 0.5.
    #[must_use]
    pub fn restrictions(&self) -> Vec<Restriction> {
        let (config, is_unset) = (&self.config, |key| *self.origin(key) == Origin::Default);
        let anonymous = config.auth.anonymous;
        let was_open = is_unset("auth.anonymous");
        let all = [
            (
                anonymous == Anonymous::Nothing,
                Restriction {
                    effect: "applications and the CLI need an API key",
                    key: "auth.anonymous",
                    lifted_by: "\"admin\"",
                },
            ),
            (
                !was_open
                    && config.listen.tls == ListenTls::Auto
                    && config.generated_tls().is_some(),
                Restriction {
                    effect: "clients on other machines must use TLS",
                    key: "listen.tls",
                    lifted_by: "\"off\"",
                },
            ),
            (
                !was_open && !anonymous.observes() && config.listen.metrics.as_ref().is_some(),
                Restriction {
                    effect: "Prometheus needs the metrics key",
                    key: "auth.anonymous_metrics",
                    lifted_by: "true",
                },
            ),
            (
                config.serves_network() && (was_open || anonymous != Anonymous::Nothing),
                Restriction {
                    effect: "while anonymous callers have permissions, the CLI and the dashboard cannot use a host name with a dot",
                    key: "dashboard.hosts",
                    lifted_by: "[\"*\"]",
                },
            ),
        ];
        let found = all
            .into_iter()
            .filter(|(applies, it)| *applies && is_unset(it.key));
        found.map(|(_, it)| it).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::{Config, Loaded};

    #[test]
    fn only_the_restrictions_that_are_left_to_defaults_are_reported() {
        let network = "listen.grpc = '0.0.0.0:8080'";
        for (settings, keys) in [
            (vec![], vec!["auth.anonymous"]),
            (vec!["auth.anonymous = 'admin'"], vec![]),
            (
                vec!["auth.anonymous = 'none'"],
                vec!["auth.anonymous_metrics"],
            ),
            (
                vec!["auth.anonymous = 'none'", "auth.anonymous_metrics = false"],
                vec![],
            ),
            (vec![network], vec!["auth.anonymous", "dashboard.hosts"]),
            (
                vec![network, "auth.anonymous = 'admin'"],
                vec!["dashboard.hosts"],
            ),
            (
                vec![network, "auth.anonymous = 'none'"],
                vec!["listen.tls", "auth.anonymous_metrics"],
            ),
            (
                vec![network, "auth.anonymous = 'operator'", "listen.tls = 'off'"],
                vec!["dashboard.hosts"],
            ),
        ] {
            let text = settings.join("\n");
            let loaded = Loaded::parse(Config::server(), Path::new(""), &text, std::iter::empty());
            let found = loaded.expect("valid").restrictions();
            assert_eq!(
                Vec::from_iter(found.iter().map(|it| it.key)),
                keys,
                "{text}"
            );
        }
    }
}
