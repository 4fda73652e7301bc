//! `longhaul probe`: checks whether a node is ready, for health checks of containers whose image has no shell.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use http::{Request, StatusCode};
use longhaul_client::Endpoint;
use longhaul_http_client::{HttpClient, Route, Trust};

use crate::exit_code::{self, Failure, Outcome};
use crate::session::Session;
use crate::target::Server;
use crate::text::one_line;

/// The path that says whether a node is ready. All HTTP ports of a node have it, and need no credential for it.
const READY: &str = "/readyz";

/// The maximum length of the printed reason, because a proxy may return a page.
const REASON_CHARS_MAX: usize = 200;

/// Arguments of `longhaul probe`.
#[derive(Debug, Args)]
pub struct ProbeArgs {
    /// URL of any HTTP port on the node; HTTPS certificates are not verified [default: $LONGHAUL_ENDPOINT, the current
    /// context, or http://localhost:8080]
    url: Option<Endpoint>,

    /// Maximum time to wait for a response
    #[arg(long, value_name = "DURATION", value_parser = crate::typed::duration, default_value = "2s")]
    timeout: Duration,
}

/// Runs `longhaul probe`. Must be called outside any async runtime.
///
/// # Errors
/// Fails only if the runtime cannot be created. All other failures are printed and are in the exit code.
pub fn run(args: ProbeArgs) -> anyhow::Result<ExitCode> {
    exit_code::run(async { execute(args, &mut Session::of_process()).await })
}

/// Every failure has exit code 1, because Docker gives no meaning to others.
async fn execute(args: ProbeArgs, session: &mut Session<'_>) -> Result<Outcome, Failure> {
    let endpoint = match args.url {
        Some(url) => url,
        None => Server::default()
            .address()
            .map_err(|failure| Failure::failed(failure.message))?,
    };
    let url = endpoint.url();
    let asked = tokio::time::timeout(args.timeout, ask(url)).await;
    let (status, text) = asked
        .unwrap_or_else(|_| {
            let limit = humantime::format_duration(args.timeout);
            Err(format!("no response within {limit}"))
        })
        .map_err(|reason| Failure::failed(format!("cannot reach a server at {url}: {reason}")))?;
    if status == StatusCode::OK {
        session.write("ready\n")?;
        return Ok(Outcome::Done);
    }
    let reason: String = one_line(text.trim())
        .chars()
        .take(REASON_CHARS_MAX)
        .collect();
    Err(Failure::failed(match status {
        StatusCode::SERVICE_UNAVAILABLE if !reason.is_empty() => reason,
        _ => format!("{url}{READY} returned status {status}: {reason}"),
    }))
}

async fn ask(url: &str) -> Result<(StatusCode, String), String> {
    // The kubelet does not check certificates for its probes either: they rarely have the name `localhost`, and the
    // request has no credential.
    let client = HttpClient::new(Trust::Any, Route::Direct).map_err(|error| error.0)?;
    let request = Request::get(format!("{url}{READY}"))
        .body(bytes::Bytes::new())
        .map_err(|error| error.to_string())?;
    let response = client.send(request).await.map_err(|error| error.0)?;
    let text = String::from_utf8_lossy(response.body()).into_owned();
    Ok((response.status(), text))
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::routing::get;
    use tokio::net::TcpListener;

    use super::*;

    /// Starts an HTTP server whose `/readyz` returns `response`, and returns its URL.
    async fn serve(response: (u16, &'static str)) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let status = StatusCode::from_u16(response.0).expect("valid");
        let routes = Router::new().route(READY, get(async move || (status, response.1)));
        tokio::spawn(async move { axum::serve(listener, routes).await });
        format!("http://{address}")
    }

    /// Returns the exit code, and the output or the error.
    async fn probe(url: &str, timeout: Duration) -> (u8, String) {
        let (mut results, mut progress) = (Vec::new(), Vec::new());
        let mut session = Session::of_test(&mut results, &mut progress);
        let args = ProbeArgs {
            url: Some(url.parse().expect("a URL")),
            timeout,
        };
        let ended = execute(args, &mut session).await;
        drop(session);
        match ended {
            Ok(outcome) => (outcome.code(), String::from_utf8(results).expect("text")),
            Err(failure) => (failure.kind.code(), failure.message),
        }
    }

    #[tokio::test]
    async fn the_exit_code_says_whether_the_node_is_ready() {
        const LIMIT: Duration = Duration::from_secs(30);
        let ready = serve((200, "ready\n")).await;
        assert_eq!(probe(&ready, LIMIT).await, (0, "ready\n".to_owned()));
        let waits = serve((503, "not ready: it replays its log\n")).await;
        let expected = (1, "not ready: it replays its log".to_owned());
        assert_eq!(probe(&waits, LIMIT).await, expected);
        let other = serve((404, "no such page")).await;
        let (code, said) = probe(&other, LIMIT).await;
        assert!(code == 1 && said.contains("404"), "{said}");
    }

    #[tokio::test]
    async fn a_node_that_does_not_respond_is_not_ready() {
        // Connections to this socket are never accepted.
        let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", silent.local_addr().expect("bound"));
        let (code, said) = probe(&url, Duration::from_millis(50)).await;
        assert!(code == 1 && said.contains("within 50ms"), "{said}");
        drop(silent);
        let (code, said) = probe(&url, Duration::from_secs(30)).await;
        assert!(code == 1 && said.contains(&url), "{said}");
    }
}
