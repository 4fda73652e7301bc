//! Finds the credential in the headers of a request.

use http::{HeaderMap, HeaderValue, header};

use crate::tls::ClientCertificate;

/// The cookie of a session. Browsers accept the first name only over TLS, and then no other host can set it.
const COOKIES: [&str; 2] = ["__Host-longhaul", "longhaul"];

/// Maximum length of a credential. Tokens of issuers that list many groups have some kilobytes.
const CREDENTIAL_BYTES_MAX: usize = 16 << 10;

/// The credential that a caller has presented.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presented<'a> {
    /// None.
    Nothing,
    /// A key or a token.
    Bearer(&'a str),
    /// A session of the dashboard.
    Session(&'a str),
    /// The name in a client certificate, and when that expires, in seconds since 1970.
    Certificate { subject: &'a str, expires: u64 },
    /// A header that cannot be used, with the reason.
    Unusable(&'static str),
}

/// Whether a request may use a session of the dashboard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sessions {
    /// Yes: the routes for browsers reject requests that pages of other sites cause.
    Accepted,
    /// No.
    Ignored,
}

impl<'a> Presented<'a> {
    /// Returns the credential of a request: a header before a session, and both before the certificate of the connection.
    pub(crate) fn of(
        headers: &'a HeaderMap,
        certificate: Option<&'a ClientCertificate>,
        sessions: Sessions,
    ) -> Self {
        let mut authorization = headers.get_all(header::AUTHORIZATION).iter();
        if let Some(first) = authorization.next() {
            return match authorization.next() {
                Some(_) => Self::Unusable("the call has several authorization headers"),
                None => bearer(first),
            };
        }
        let session = match sessions {
            Sessions::Accepted => session(headers),
            Sessions::Ignored => None,
        };
        match (session, certificate) {
            (Some(session), _) => Self::Session(session),
            (None, Some(certificate)) if certificate.is_revoked() => {
                Self::Unusable(ClientCertificate::REVOKED)
            }
            (None, Some(certificate)) => Self::Certificate {
                subject: &certificate.subject,
                expires: certificate.expires,
            },
            (None, None) => Self::Nothing,
        }
    }
}

fn bearer(header: &HeaderValue) -> Presented<'_> {
    if header.len() > CREDENTIAL_BYTES_MAX {
        return Presented::Unusable("the authorization header is longer than 16 KiB");
    }
    let text = header.to_str().unwrap_or_default();
    match text.split_once(' ') {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => {
            Presented::Bearer(token.trim())
        }
        _ => Presented::Unusable(
            "the authorization header must be `Bearer`, a space, and a key or token",
        ),
    }
}

fn session(headers: &HeaderMap) -> Option<&str> {
    COOKIES.iter().find_map(|name| cookie(headers, name))
}

/// Returns the value of a cookie.
pub(super) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let cookies = headers.get_all(header::COOKIE).iter();
    let cookies = cookies.filter_map(|cookies| cookies.to_str().ok());
    let mut cookies = cookies.flat_map(|cookies| cookies.split(';'));
    cookies.find_map(|cookie| cookie.trim().strip_prefix(name)?.strip_prefix('='))
}

/// Returns the `set-cookie` header for a session. An empty `value` removes it.
pub(crate) fn session_cookie(value: &str, over_tls: bool, seconds: u64) -> String {
    let [secure, plain] = COOKIES;
    match over_tls {
        true => format!(
            "{secure}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Strict; Secure"
        ),
        false => format!("{plain}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Strict"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(all: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in all {
            headers.append(*name, value.parse().expect("a header"));
        }
        headers
    }

    fn of(all: &[(&'static str, &str)]) -> String {
        let headers = headers(all);
        format!("{:?}", Presented::of(&headers, None, Sessions::Accepted))
    }

    #[test]
    fn headers_win_over_sessions() {
        let cookie = ("cookie", "theme=dark; longhaul=s1");
        assert_eq!(
            of(&[("authorization", "Bearer abc"), cookie]),
            "Bearer(\"abc\")"
        );
        assert_eq!(of(&[("authorization", "bearer  abc ")]), "Bearer(\"abc\")");
        assert_eq!(of(&[cookie]), "Session(\"s1\")");
        assert_eq!(
            of(&[("cookie", "a=b; __Host-longhaul=s2")]),
            "Session(\"s2\")"
        );
        assert_eq!(of(&[]), "Nothing");
        let cookies = headers(&[cookie]);
        let presented = Presented::of(&cookies, None, Sessions::Ignored);
        assert_eq!(presented, Presented::Nothing);
    }

    #[test]
    fn a_bad_header_is_never_treated_as_none() {
        let long = format!("Bearer {}", "x".repeat(17 << 10));
        for bad in ["", "Basic YTpi", "abc", &long] {
            let found = of(&[("authorization", bad)]);
            assert!(found.starts_with("Unusable"), "{bad:.20}: {found}");
        }
        let two = [("authorization", "Bearer a"), ("authorization", "Bearer a")];
        assert!(of(&two).starts_with("Unusable"));
    }

    #[test]
    fn cookies_are_out_of_reach_for_scripts_and_other_sites() {
        let plain = session_cookie("s", false, 60);
        assert!(plain.contains("HttpOnly") && plain.contains("SameSite=Strict"));
        let secure = session_cookie("s", true, 60);
        assert!(secure.starts_with("__Host-longhaul=s;") && secure.ends_with("Secure"));
    }
}
