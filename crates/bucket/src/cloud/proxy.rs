//! Chooses the proxy of a store. The library would follow the variables by itself, but also with its requests for the credentials of a
//! machine or pod, which carry a token in plain text.

use std::collections::BTreeMap;

/// This machine, and the metadata addresses of the clouds.
const LOCAL: &str =
    "localhost,127.0.0.0/8,::1,169.254.0.0/16,fd00:ec2::/32,metadata.google.internal";

/// All names and addresses.
const EVERYTHING: &str = "*,0.0.0.0/0,::/0";

/// A proxy, and the hosts that are reached without it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Proxy {
    pub(super) url: String,
    pub(super) excludes: String,
}

impl Proxy {
    /// Returns the proxy that the variables of the process name, for an endpoint without or with TLS.
    pub(super) fn of_variables(
        variables: &BTreeMap<String, String>,
        is_plain: bool,
    ) -> Option<Self> {
        let value = |name: &str| {
            let found = variables.get(name).or(variables.get(&name.to_lowercase()));
            found.filter(|it| !it.is_empty()).cloned()
        };
        let [own, other] = if is_plain {
            ["HTTP_PROXY", "HTTPS_PROXY"]
        } else {
            ["HTTPS_PROXY", "HTTP_PROXY"]
        };
        let (url, excludes) = match value(own).or(value("ALL_PROXY")) {
            Some(url) => (url, value("NO_PROXY").unwrap_or_default()),
            // Only naming a proxy keeps the library from reading the variables.
            None => (value(other)?, EVERYTHING.to_owned()),
        };
        Some(Self { url, excludes })
    }

    /// Also excludes the local addresses, and the hosts of these URLs.
    pub(super) fn except<'a>(self, urls: impl Iterator<Item = &'a str>) -> Self {
        let hosts = urls.filter_map(|it| Some(url::Url::parse(it).ok()?.host_str()?.to_owned()));
        let hosts = hosts.map(|it| it.trim_matches(['[', ']']).to_owned());
        let all = [self.excludes, LOCAL.to_owned()].into_iter().chain(hosts);
        Self {
            url: self.url,
            excludes: Vec::from_iter(all.filter(|it| !it.is_empty())).join(","),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variable_of_the_endpoints_scheme_counts() {
        for (variables, is_plain, expected) in [
            (&[("HTTPS_PROXY", "")][..], false, None),
            (
                &[("https_proxy", "a"), ("NO_PROXY", "n")],
                false,
                Some(("a", "n")),
            ),
            (
                &[("HTTPS_PROXY", "a"), ("HTTP_PROXY", "b")],
                true,
                Some(("b", "")),
            ),
            (
                &[("ALL_PROXY", "a"), ("HTTP_PROXY", "b")],
                false,
                Some(("a", "")),
            ),
            (&[("HTTP_PROXY", "b")], false, Some(("b", EVERYTHING))),
        ] {
            let variables = variables
                .iter()
                .map(|(a, b)| (a.to_string(), b.to_string()));
            let proxy = Proxy::of_variables(&variables.collect(), is_plain);
            assert_eq!(proxy.as_ref().map(|it| (&*it.url, &*it.excludes)), expected);
        }
    }

    #[test]
    fn the_sources_of_credentials_are_reached_directly() {
        let (url, excludes) = ("a".to_owned(), "n".to_owned());
        let proxy =
            Proxy { url, excludes }.except(["http://[fd01::2]:80/v1", "http://agent"].into_iter());
        assert_eq!(proxy.excludes, format!("n,{LOCAL},fd01::2,agent"));
    }
}
