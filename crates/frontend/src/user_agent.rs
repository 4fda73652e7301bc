//! Infers from the user agent of a worker how its SDK behaves.

use longhaul_dispatch::Reconnects;

const GO: &[&str] = &["go/"];
const JAVA: &[&str] = &["java/", "java-"];
const PYTHON: &[&str] = &["python/"];
const DOTNET: &[&str] = &["dotnet/"];

/// Returns whether the SDK's gRPC library receives at most 4 MiB by default. The one for Node.js has no limit.
pub(crate) fn rejects_long_messages(agent: &str) -> bool {
    names(agent, &[PYTHON, JAVA, DOTNET, GO])
}

/// Returns whether the SDK has releases that echo no completion tokens and only copy the task ID of an activity into its result.
pub(crate) fn hides_task_ids(agent: &str) -> bool {
    agent.split(' ').any(|product| names(product, &[GO, JAVA]))
}

/// Returns whether a worker that closes its stream sends no more results, because the same cancellation ends its other calls.
pub(crate) fn drops_results_at_stop(agent: &str) -> bool {
    agent
        .split(' ')
        .any(|product| names(product, &[DOTNET, GO]))
}

/// Returns when the SDK reconnects after its stream has ended.
///
/// Source: JavaScript 0.4 then closes the client with which its running items would respond. Its core package sends no version.
pub(crate) fn reconnects(agent: &str) -> Reconnects {
    let closes_client = |product: &str| match product.strip_prefix("durabletask-js/0.") {
        Some(rest) => matches!(rest.split('.').next(), Some("0" | "1" | "2" | "3" | "4")),
        None => product.starts_with("grpc-node-js/"),
    };
    if is_java(agent) {
        Reconnects::WhenIdle
    } else if agent.split(' ').any(closes_client) {
        Reconnects::WithoutResults
    } else {
        Reconnects::WhileRunning
    }
}

pub(crate) fn is_go(agent: &str) -> bool {
    agent.split(' ').any(|product| names(product, &[GO]))
}

/// Returns whether the Go SDK identifies itself, as 1.0 does. Go 0.6 sends only the user agent of its gRPC library.
pub(crate) fn names_go_sdk(agent: &str) -> bool {
    agent.split(' ').any(|it| it.starts_with("durabletask-go/"))
}

pub(crate) fn is_java(agent: &str) -> bool {
    agent.split(' ').any(|product| names(product, &[JAVA]))
}

pub(crate) fn is_python(agent: &str) -> bool {
    agent.split(' ').any(|product| names(product, &[PYTHON]))
}

/// Returns whether a text begins with the SDK or the gRPC library of one of these languages. A program may put its own name before
/// that of the library.
fn names(product: &str, languages: &[&[&str]]) -> bool {
    let name = product.trim_start_matches("durabletask-");
    let name = name.trim_start_matches("grpc-");
    let mut prefixes = languages.iter().copied().flatten();
    prefixes.any(|prefix| name.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_sdks_reconnect_without_their_work() {
        for (agent, expected) in [
            ("grpc-java-netty/1.59.0", Reconnects::WhenIdle),
            ("billing/2 grpc-node-js/1.14.0", Reconnects::WithoutResults),
            (
                "durabletask-js/0.4.0 (DurableTaskWorker)",
                Reconnects::WithoutResults,
            ),
            (
                "durabletask-js/0.10.0 (DurableTaskWorker)",
                Reconnects::WhileRunning,
            ),
            ("durabletask-python/1.13.0", Reconnects::WhileRunning),
            ("grpc-go/1.53.0", Reconnects::WhileRunning),
        ] {
            assert_eq!(reconnects(agent), expected, "{agent}");
        }
    }

    #[test]
    fn sdks_are_recognised_with_and_without_their_packages_for_azure() {
        for (agent, hides, drops) in [
            ("grpc-go/1.53.0", true, true),
            ("billing/2 grpc-go/1.53.0", true, true),
            ("grpc-java-netty/1.59.0", true, false),
            ("durabletask-java/1.5.0", true, false),
            (
                "grpc-dotnet/2.67.0 (.NET 8.0.1; CLR 8.0.1; net8.0; linux; x64)",
                false,
                true,
            ),
            ("durabletask-dotnet/1.28.0 (DurableTaskWorker)", false, true),
            (
                "grpc-python/1.76.0 grpc-c/51.0.0 (linux; chttp2)",
                false,
                false,
            ),
            ("durabletask-python/1.13.0", false, false),
            ("grpc-node-js/1.14.0", false, false),
            ("durabletask-js/0.4.0 (DurableTaskWorker)", false, false),
            ("tonic/0.14.2", false, false),
        ] {
            assert_eq!(
                (hides_task_ids(agent), drops_results_at_stop(agent)),
                (hides, drops),
                "{agent}"
            );
        }
    }
}
