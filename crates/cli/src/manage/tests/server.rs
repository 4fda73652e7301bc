//! A mock HTTP server that returns scripted responses in order, regardless of the requests.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use axum::body::{Bytes, to_bytes};
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use http::{StatusCode, header};
use serde_json::Value;

#[derive(Clone)]
pub(super) struct FakeApi {
    pub(super) url: String,
    play: Arc<Mutex<Play>>,
}

#[derive(Default)]
struct Play {
    responses: VecDeque<(StatusCode, Value)>,
    asked: Vec<String>,
}

impl FakeApi {
    pub(super) async fn start() -> Self {
        let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await;
        let socket = socket.expect("a port");
        let api = Self {
            url: format!("http://{}", socket.local_addr().expect("bound")),
            play: Arc::default(),
        };
        let served = api.clone();
        let routes = Router::new().fallback(move |request| served.clone().hear(request));
        tokio::spawn(async move { axum::serve(socket, routes).await });
        api
    }

    /// Adds a response for the next request.
    pub(super) fn respond(&self, status: u16, body: Value) {
        let status = StatusCode::from_u16(status).expect("a status");
        self.play
            .lock()
            .expect("whole")
            .responses
            .push_back((status, body));
    }

    /// Adds a response with status 429, after which the client should retry at once.
    pub(super) fn respond_retry_later(&self, body: Value) {
        self.respond(StatusCode::TOO_MANY_REQUESTS.as_u16(), body);
    }

    /// Returns all requests so far: method, path and body.
    pub(super) fn asked(&self) -> Vec<String> {
        self.play.lock().expect("whole").asked.clone()
    }

    async fn hear(self, request: Request) -> Response {
        let line = format!("{} {}", request.method(), request.uri());
        let body: Bytes = to_bytes(request.into_body(), usize::MAX)
            .await
            .expect("whole");
        let body = String::from_utf8(body.to_vec()).expect("text");
        let mut play = self.play.lock().expect("whole");
        play.asked
            .push(format!("{line} {body}").trim_end().to_owned());
        let (status, response) = play
            .responses
            .pop_front()
            .expect("a response for each request");
        (status, [(header::RETRY_AFTER, "0")], Json(response)).into_response()
    }
}
