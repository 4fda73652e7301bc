//! How programs connect to the gRPC port: connection string, sign-in, and trust in the certificate.

use std::fmt::Write as _;

/// The facts about the gRPC port that programs need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Connecting {
    /// `None` if the port does not use TLS.
    pub tls: Option<PortTls>,
    /// Whether programs need a credential to run orchestrations.
    pub needs_sign_in: bool,
}

/// TLS on the gRPC port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PortTls {
    /// Whether the port accepts connections without TLS, too.
    pub plaintext: bool,
    /// Whether clients do not know the authority yet. `/ca.pem` returns it.
    pub is_private: bool,
}

/// Where programs read the authority in the examples.
const AUTHORITY: &str = "ca.pem";

impl Connecting {
    /// Returns what programs in `language` need. The SDK for JavaScript uses TLS only with a credential.
    pub(crate) fn of(self, language: &str) -> Self {
        let must_use_tls = self.tls.is_some_and(|tls| !tls.plaintext);
        Self {
            needs_sign_in: self.needs_sign_in || (must_use_tls && language == "javascript"),
            ..self
        }
    }

    /// Returns the URL of the port.
    #[must_use]
    pub fn endpoint(&self, host: &str, port: u16) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        format!("{scheme}://{host}:{port}")
    }

    /// Returns the connection string of a task hub.
    #[must_use]
    pub fn connection_string(&self, endpoint: &str, hub: &str) -> String {
        let authentication = if self.needs_sign_in {
            "ManagedIdentity"
        } else {
            "None"
        };
        format!("Endpoint={endpoint};TaskHub={hub};Authentication={authentication}")
    }

    /// Returns the commands that a shell needs before it starts a program in `language`. Empty if it needs none.
    pub(crate) fn environment(&self, language: &str, endpoint: &str, hub: &str) -> String {
        let mut lines = String::new();
        let mut add = |line: &str| {
            let _ = writeln!(lines, "{line}");
        };
        if self.needs_sign_in {
            add(&format!(
                "# Create an API key: longhaul key create NAME --role contributor --hub {hub}"
            ));
            match language {
                "cli" | "go" => add("export LONGHAUL_KEY=lh_…"),
                _ => {
                    add(&format!(
                        "export IDENTITY_ENDPOINT={endpoint}/identity/token"
                    ));
                    add("export IDENTITY_HEADER=lh_…");
                }
            }
            if self.tls.is_none() && ["javascript", "dotnet", "functions"].contains(&language) {
                add(
                    "# This SDK sends credentials only over TLS, which is off on this server: set listen.tls.",
                );
            }
        }
        if self.tls.is_some_and(|tls| tls.is_private) {
            add(&format!(
                "# Save {endpoint}/{AUTHORITY} as {AUTHORITY}, the CA certificate."
            ));
            add(&trust(language, AUTHORITY));
        }
        lines.trim_end().to_owned()
    }
}

/// Returns the commands by which programs in `language` trust the authority in the file `ca`.
#[must_use]
pub fn trust(language: &str, ca: &str) -> String {
    match language {
        "python" => format!("export GRPC_DEFAULT_SSL_ROOTS_FILE_PATH={ca} REQUESTS_CA_BUNDLE={ca}"),
        "javascript" => format!("export NODE_EXTRA_CA_CERTS={ca}"),
        "java" => format!(
            "keytool -importcert -noprompt -alias longhaul -file {ca} -keystore longhaul.p12 -storepass longhaul\n\
             export JAVA_TOOL_OPTIONS='-Djavax.net.ssl.trustStore=longhaul.p12 \
             -Djavax.net.ssl.trustStorePassword=longhaul'"
        ),
        "cli" => format!("export LONGHAUL_CA={ca}"),
        _ => format!("export SSL_CERT_FILE={ca}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRIVATE: PortTls = PortTls {
        plaintext: false,
        is_private: true,
    };

    #[test]
    fn an_open_server_without_tls_needs_no_environment() {
        let open = Connecting::default();
        let endpoint = open.endpoint("localhost", 8080);
        assert_eq!(
            open.connection_string(&endpoint, "orders"),
            "Endpoint=http://localhost:8080;TaskHub=orders;Authentication=None"
        );
        for language in ["python", "javascript", "java", "dotnet", "go", "cli"] {
            assert_eq!(open.environment(language, &endpoint, "orders"), "");
        }
    }

    #[test]
    fn programs_sign_in_and_trust_the_authority() {
        let connecting = Connecting {
            tls: Some(PRIVATE),
            needs_sign_in: true,
        };
        let endpoint = connecting.endpoint("node", 8080);
        assert_eq!(
            connecting.connection_string(&endpoint, "orders"),
            "Endpoint=https://node:8080;TaskHub=orders;Authentication=ManagedIdentity"
        );
        assert_eq!(
            connecting.environment("javascript", &endpoint, "orders"),
            "# Create an API key: longhaul key create NAME --role contributor --hub orders\n\
             export IDENTITY_ENDPOINT=https://node:8080/identity/token\n\
             export IDENTITY_HEADER=lh_…\n\
             # Save https://node:8080/ca.pem as ca.pem, the CA certificate.\n\
             export NODE_EXTRA_CA_CERTS=ca.pem"
        );
        let cli = connecting.environment("cli", &endpoint, "orders");
        assert!(cli.contains("LONGHAUL_KEY=") && cli.contains("LONGHAUL_CA=ca.pem"));
    }

    #[test]
    fn programs_in_javascript_sign_in_where_tls_is_required() {
        let needs = |plaintext: bool, language: &str| {
            let tls = Some(PortTls {
                plaintext,
                is_private: false,
            });
            let open = Connecting {
                tls,
                needs_sign_in: false,
            };
            open.of(language).needs_sign_in
        };
        assert!(needs(false, "javascript"));
        assert!(!needs(true, "javascript"));
        assert!(!needs(false, "python"));
    }
}
