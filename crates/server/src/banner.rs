//! The text that `longhaul dev` prints when it is ready: how to connect, and how to stop.

use std::fmt;
use std::path::PathBuf;

use longhaul_config::ListenAddress;
use longhaul_http_api::trust;
use longhaul_types::build::{FULL_SPEED_ADVICE, IS_UNOPTIMIZED};

use crate::invocation::{Invocation, custom_endpoint};

/// The values in the text.
#[derive(Debug)]
pub(crate) struct Banner {
    pub(crate) connection_string: String,
    pub(crate) grpc: ListenAddress,
    /// `None` for a temporary directory.
    pub(crate) data_dir: Option<PathBuf>,
    pub(crate) hubs: Vec<String>,
    pub(crate) any_hub: bool,
    /// The address of the dashboard and of the HTTP API behind it.
    pub(crate) dashboard: Option<String>,
    /// Whether the binary contains the dashboard.
    pub(crate) has_pages: bool,
    /// The additional port that SDKs use by default, if the node listens on it.
    pub(crate) plain_grpc: Option<u16>,
    /// The authority that clients have to trust, with TLS.
    pub(crate) authority: Option<PathBuf>,
}

/// Clients in the order in which the text explains how they trust an authority, with a language that does it alike.
const CLIENTS: [(&str, &str); 5] = [
    ("Python", "python"),
    ("JavaScript", "javascript"),
    ("Java", "java"),
    (".NET, Go", "go"),
    ("Command line", "cli"),
];

/// Returns the lines that end the banner, for one node or several.
pub(crate) fn closing_lines(grpc: &ListenAddress) -> String {
    let mut lines = Vec::new();
    if let Some(export) = Invocation::of_process().export_path {
        lines.push(("Add CLI to PATH", export));
    }
    if let Some(endpoint) = custom_endpoint(grpc) {
        lines.push((
            "Point CLI here",
            format!("export LONGHAUL_ENDPOINT={endpoint}"),
        ));
    }
    if IS_UNOPTIMIZED {
        lines.push(("Build", format!("unoptimized; {FULL_SPEED_ADVICE}")));
    }
    lines.push(("Stop", "Ctrl-C".to_owned()));
    String::from_iter(
        lines
            .iter()
            .map(|(label, value)| format!("  {label:<19}{value}\n")),
    )
}

impl fmt::Display for Banner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "\nLonghaul {}\n", env!("CARGO_PKG_VERSION"))?;
        let mut line = |what: &str, value: &dyn fmt::Display| writeln!(f, "  {what:<19}{value}");
        line("Connection string", &self.connection_string)?;
        match &self.data_dir {
            Some(dir) => line("Data", &dir.display())?,
            None => line(
                "Data",
                &"in a temporary directory, deleted when the node stops",
            )?,
        }
        let dynamic = if self.any_hub {
            ", and any other name on its first use"
        } else {
            ""
        };
        line("Task hubs", &format!("{}{dynamic}", self.hubs.join(", ")))?;
        if let Some(url) = &self.dashboard {
            line(
                if self.has_pages {
                    "Dashboard"
                } else {
                    "HTTP API"
                },
                url,
            )?;
        }
        if let Some(port) = self.plain_grpc {
            line(
                "Plain gRPC clients",
                &format!("localhost:{port}, their default"),
            )?;
        }
        f.write_str(&closing_lines(&self.grpc))?;
        if let Some(ca) = &self.authority {
            writeln!(
                f,
                "\n  Connections with TLS need a client that trusts {}:",
                ca.display()
            )?;
            let ca = ca.display().to_string();
            for (client, language) in CLIENTS {
                let how = trust(language, &ca).replace('\n', &format!("\n{:21}", ""));
                writeln!(f, "  {client:<19}{how}")?;
            }
        }
        writeln!(f)
    }
}
