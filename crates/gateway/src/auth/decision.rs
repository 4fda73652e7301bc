//! Decides at the start what callers without a credential may do, if the configuration leaves that open.

use std::fmt::Write;

use longhaul_auth::Role;
use longhaul_config::{Anonymous, Config};
use longhaul_node::data_dir::DataDir;

use crate::ports::Ports;

/// Returns what callers may do without a credential.
///
/// # Errors
/// Other machines reach the node, and the configuration does not say what they may do. The message has both ways out.
pub(crate) fn decide(config: &Config, ports: &Ports, data: &DataDir) -> anyhow::Result<Anonymous> {
    let reached =
        !ports.grpc.is_loopback() || ports.dashboard.as_ref().is_some_and(|it| !it.is_loopback());
    let is_open = match config.auth.anonymous {
        Anonymous::Auto if !reached => return Ok(Anonymous::As(Role::Admin)),
        Anonymous::Auto if data.precedes_sign_in() => true,
        Anonymous::Auto => anyhow::bail!(undecided(ports)),
        Anonymous::As(Role::Admin) => false,
        decided => {
            if reached && config.listen.tls.0.is_none() {
                tracing::warn!(
                    "API keys and tokens are sent without TLS: set listen.tls, unless the network encrypts connections"
                );
            }
            return Ok(decided);
        }
    };
    if reached {
        tracing::warn!(
            grpc = %ports.grpc,
            "{}",
            match is_open {
                true => "anyone who can reach this node can start, read and change everything, because its data is \
                         from a release without authentication: set auth.anonymous, see \
                         https://github.com/longhaul/longhaul/blob/main/docs/operate/security.md",
                false => "auth.anonymous is admin: anyone who can reach this node can start, read and change everything",
            }
        );
    }
    Ok(Anonymous::As(Role::Admin))
}

fn undecided(ports: &Ports) -> String {
    let mut text = format!(
        "other machines can reach this node at {}, and auth.anonymous is not set\n",
        ports.grpc
    );
    let _ = write!(
        text,
        "  to require API keys:    LONGHAUL_AUTH__ANONYMOUS=none, and auth.admin_key_file with a key from \
         `longhaul key create admin --role admin --offline`\n  to let everyone in:     LONGHAUL_AUTH__ANONYMOUS=admin\n\
         or set auth.anonymous in the configuration file; see \
         https://github.com/longhaul/longhaul/blob/main/docs/operate/security.md"
    );
    text
}
