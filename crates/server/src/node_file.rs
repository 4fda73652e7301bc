//! Writes the file from which commands on this machine learn how to reach the node.

use std::path::Path;

use longhaul_cli::local_node::{LocalNode, VARIABLE};
use longhaul_config::{Config, ListenAddress, Plaintext};

/// Writes the file if the environment names one. `config` has the generated certificate, and `grpc` the real port.
pub(crate) fn write(config: &Config, grpc: &ListenAddress, generated_key: &Path) {
    let Some(path) = std::env::var_os(VARIABLE).filter(|it| !it.is_empty()) else {
        return;
    };
    let node = describe(config, grpc, generated_key);
    let written = serde_json::to_vec(&node)
        .map_err(Into::into)
        .and_then(|it| std::fs::write(&path, it));
    if let Err(error) = written {
        let error = longhaul_process::explain_file_error(path.as_ref(), &error);
        tracing::warn!(
            error,
            "cannot write {}, so local commands and health checks need an endpoint",
            Path::new(&path).display()
        );
    }
}

fn describe(config: &Config, grpc: &ListenAddress, generated_key: &Path) -> LocalNode {
    let is_on_loopback = grpc.client_host() == "localhost";
    let tls = config
        .listen
        .tls
        .files()
        .filter(|it| !is_on_loopback || it.plaintext == Plaintext::Rejected);
    let key_file = config
        .auth
        .admin_key_file
        .0
        .as_deref()
        .unwrap_or(generated_key);
    let mut endpoint = grpc.client_url(if tls.is_some() { "https" } else { "http" });
    // Every address of 127.0.0.0/8 is local, but `localhost` is only one of them.
    if grpc.host.starts_with("127.") {
        endpoint = endpoint.replace("localhost", &grpc.host);
    }
    LocalNode {
        endpoint,
        key_file: std::path::absolute(key_file).ok(),
        ca: tls.and_then(|it| std::path::absolute(&it.certificate).ok()),
    }
}

#[cfg(test)]
mod tests {
    use longhaul_config::{ClientTls, ListenTls};

    use super::*;

    #[test]
    fn commands_use_tls_only_where_the_node_requires_it() {
        for (grpc, plaintext, endpoint) in [
            ("0.0.0.0:9000", None, "http://localhost:9000"),
            ("127.0.0.2:9000", None, "http://127.0.0.2:9000"),
            (
                "0.0.0.0:9000",
                Some(Plaintext::FromLoopback),
                "http://localhost:9000",
            ),
            (
                "0.0.0.0:9000",
                Some(Plaintext::Rejected),
                "https://localhost:9000",
            ),
            (
                "10.0.0.1:9000",
                Some(Plaintext::FromLoopback),
                "https://10.0.0.1:9000",
            ),
        ] {
            let mut config = Config::server();
            config.listen.tls = plaintext.map_or(ListenTls::Off, |plaintext| {
                let (certificate, key) = ("/server.pem".into(), "/server.key".into());
                ListenTls::Files(ClientTls {
                    certificate,
                    key,
                    plaintext,
                })
            });
            let node = describe(
                &config,
                &grpc.parse().expect("valid"),
                Path::new("/admin.key"),
            );
            assert_eq!(
                (&*node.endpoint, node.ca.is_some()),
                (endpoint, endpoint.starts_with("https"))
            );
        }
    }
}
