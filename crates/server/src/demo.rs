//! Connects the shop of `longhaul dev --demo` to the nodes.

use std::io::Write;

use longhaul_config::ListenAddress;
use longhaul_config::{Config, Loaded};
use longhaul_types::HubName;

/// Adds the task hub of the demo to those that the nodes create.
pub(crate) fn add_hub(loaded: &mut Loaded) {
    let hub = HubName::parse(longhaul_demo::HUB).expect("a valid name");
    if !loaded.config.hubs.create.contains(&hub) {
        loaded.set("hubs.create", "--demo", |config| {
            config.hubs.create.push(hub)
        });
    }
}

/// Starts a worker for each of these gRPC addresses, which runs as long as the runtime, and prints what to try.
pub(crate) fn start<'a>(nodes: impl IntoIterator<Item = &'a ListenAddress>) {
    let mut guide = format!("{}\n", longhaul_demo::GUIDE);
    for (nth, node) in nodes.into_iter().enumerate() {
        let url = format!("http://{}:{}", node.client_host(), node.port);
        if nth == 0 && node.port != Config::dev().listen.grpc.port {
            guide += &format!(
                "  The commands find this server after: export LONGHAUL_ENDPOINT={url}\n\n"
            );
        }
        tokio::spawn(longhaul_demo::run(url));
    }
    // Errors are ignored, because standard output may be closed.
    let _ = std::io::stdout().write_all(guide.as_bytes());
}
