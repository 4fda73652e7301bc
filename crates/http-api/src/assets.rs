//! Serves the dashboard's static files, which are embedded in the binary.
//!
//! `ui/build.sh` builds them into `ui/dist`. A binary that was built without them serves a notice instead. Files with
//! the suffix `.br` or `.gz` are precompressed forms of the files without it.

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, Query, Request};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{Html, IntoResponse, Redirect, Response};
use axum::routing::get;
use data_encoding::HEXLOWER;
use longhaul_http_types::encoded;
use rust_embed::{Embed, EmbeddedFile};
use serde::Deserialize;

#[derive(Embed)]
#[folder = "../../ui/dist"]
struct Files;

const INDEX: &str = "index.html";

/// Allows only files and requests of this server.
const CONTENT_SECURITY_POLICY: &str = "default-src 'self'; img-src 'self' data:; object-src 'none'; \
     base-uri 'none'; frame-ancestors 'none'; form-action 'self'";

/// Directory of files whose names contain a hash of their content, so browsers may cache them without revalidation.
const IMMUTABLE: &str = "assets/";

/// Returns whether the binary contains the dashboard.
#[must_use]
pub fn has_pages() -> bool {
    Files::get(INDEX).is_some()
}

/// Returns the routes of the dashboard: every path that no other route handles, and redirects for the links with which
/// other tools open Azure's dashboard. `notice` returns the page for a binary that was built without the dashboard.
pub fn pages<F>(notice: F) -> Router
where
    F: Fn() -> String + Clone + Send + Sync + 'static,
{
    Router::new()
        .route(
            "/subscriptions/{subscription}/schedulers/{scheduler}/taskhubs/{hub}",
            get(linked),
        )
        .route(
            "/subscriptions/{subscription}/schedulers/{scheduler}/taskhubs/{hub}/{*rest}",
            get(linked),
        )
        .fallback(move |request: Request| {
            let notice = notice.clone();
            async move { page(&request, notice) }
        })
}

#[derive(Deserialize)]
struct Link {
    hub: String,
    rest: Option<String>,
}

async fn linked(Path(Link { hub, rest }): Path<Link>) -> Redirect {
    let rest = rest.unwrap_or_else(|| "orchestrations".to_owned());
    let rest: Vec<String> = rest.split('/').map(encoded).collect();
    Redirect::temporary(&format!("/hubs/{}/{}", encoded(&hub), rest.join("/")))
}

/// Query parameters of links to Azure's hosted dashboard.
#[derive(Deserialize)]
struct Hosted {
    taskhub: String,
}

fn page(request: &Request, notice: impl Fn() -> String) -> Response {
    let path = request.uri().path().trim_start_matches('/');
    if path.is_empty()
        && let Ok(Query(Hosted { taskhub })) = Query::try_from_uri(request.uri())
    {
        let hub = encoded(&taskhub);
        return Redirect::temporary(&format!("/hubs/{hub}/orchestrations")).into_response();
    }
    if !path.is_empty()
        && path != INDEX
        && let Some(file) = Files::get(path)
    {
        return file_response(path, &file, request.headers());
    }
    // A missing file is an error, not a page of the dashboard.
    let is_file =
        path.starts_with(IMMUTABLE) || path.rsplit('/').next().is_some_and(|it| it.contains('.'));
    if is_file && path != INDEX && !path.starts_with("hubs/") {
        return StatusCode::NOT_FOUND.into_response();
    }
    match Files::get(INDEX) {
        Some(index) => file_response(INDEX, &index, request.headers()),
        None => secured(Html(notice()).into_response()),
    }
}

fn file_response(path: &str, file: &EmbeddedFile, headers: &HeaderMap) -> Response {
    let etag = etag(file);
    let known = headers
        .get(header::IF_NONE_MATCH)
        .and_then(|it| it.to_str().ok());
    let is_known = known.is_some_and(|known| known.split(',').any(|it| it.trim() == etag));
    let mut response = match is_known {
        true => StatusCode::NOT_MODIFIED.into_response(),
        false => content(path, file, headers),
    };
    let caching = match path.starts_with(IMMUTABLE) {
        true => "public, max-age=31536000, immutable",
        false => "no-cache",
    };
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static(caching));
    headers.insert(header::VARY, HeaderValue::from_static("accept-encoding"));
    if let Ok(etag) = HeaderValue::try_from(etag) {
        headers.insert(header::ETAG, etag);
    }
    secured(response)
}

fn etag(file: &EmbeddedFile) -> String {
    let hash = file.metadata.sha256_hash();
    format!("\"{}\"", HEXLOWER.encode(&hash[..16]))
}

/// Returns the file, in a compressed form if there is one that the client accepts.
fn content(path: &str, file: &EmbeddedFile, headers: &HeaderMap) -> Response {
    let accepted = headers.get(header::ACCEPT_ENCODING);
    let accepted = accepted.and_then(|it| it.to_str().ok()).unwrap_or_default();
    let takes = |coding: &str| {
        accepted.split(',').any(|it| {
            let mut parts = it.split(';').map(str::trim);
            parts.next() == Some(coding) && parts.next() != Some("q=0")
        })
    };
    let kind = mime(path);
    for (coding, suffix) in [("br", "br"), ("gzip", "gz")] {
        if takes(coding)
            && let Some(compressed) = Files::get(&format!("{path}.{suffix}"))
        {
            let headers = [
                (header::CONTENT_TYPE, kind),
                (header::CONTENT_ENCODING, coding),
            ];
            return (headers, Body::from(compressed.data)).into_response();
        }
    }
    (
        [(header::CONTENT_TYPE, kind)],
        Body::from(file.data.clone()),
    )
        .into_response()
}

/// Returns the media type for the file types that the build produces.
fn mime(path: &str) -> &'static str {
    match path.rsplit('.').next().unwrap_or_default() {
        "html" => "text/html; charset=utf-8",
        "js" | "mjs" => "text/javascript; charset=utf-8",
        "css" => "text/css; charset=utf-8",
        "json" | "map" => "application/json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "ico" => "image/x-icon",
        "webp" => "image/webp",
        "woff2" => "font/woff2",
        "txt" => "text/plain; charset=utf-8",
        "webmanifest" => "application/manifest+json",
        _ => "application/octet-stream",
    }
}

fn secured(mut response: Response) -> Response {
    let headers = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "no-referrer"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

#[cfg(test)]
mod tests {
    use axum::http::Uri;

    use super::*;

    fn get(path: &str) -> Response {
        let mut request = Request::new(Body::empty());
        *request.uri_mut() = path.parse::<Uri>().expect("a path");
        page(&request, || "no dashboard".to_owned())
    }

    fn location(response: &Response) -> Option<&str> {
        response.headers().get(header::LOCATION)?.to_str().ok()
    }

    #[test]
    fn every_page_has_the_content_security_policy() {
        for path in ["/", "/hubs/default/orchestrations/order.17", "/cluster"] {
            let response = get(path);
            assert_eq!(response.status(), StatusCode::OK, "{path}");
            let policy = &response.headers()[header::CONTENT_SECURITY_POLICY];
            assert_eq!(policy, CONTENT_SECURITY_POLICY, "{path}");
        }
        for path in ["/assets/gone-1234.js", "/favicon.gone"] {
            assert_eq!(get(path).status(), StatusCode::NOT_FOUND, "{path}");
        }
    }

    #[test]
    fn links_to_the_hosted_dashboard_redirect_to_the_hub() {
        let response = get("/?endpoint=http://localhost:8080&taskhub=my.hub");
        assert_eq!(location(&response), Some("/hubs/my.hub/orchestrations"));
    }

    #[tokio::test]
    async fn links_to_the_emulators_dashboard_redirect_to_the_same_page() {
        for (rest, expected) in [
            (None, "orchestrations"),
            (Some("entities/a b"), "entities/a%20b"),
        ] {
            let link = Link {
                hub: "default".to_owned(),
                rest: rest.map(str::to_owned),
            };
            let response = linked(Path(link)).await.into_response();
            assert_eq!(
                location(&response),
                Some(&*format!("/hubs/default/{expected}"))
            );
        }
    }
}
