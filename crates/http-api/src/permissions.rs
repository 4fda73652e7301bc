//! Rejects HTTP requests for which the caller has no right. The rights that each route needs are listed in
//! `longhaul_auth::calls`.

use std::sync::Arc;

use axum::RequestExt;
use axum::extract::{FromRequestParts, MatchedPath, RawPathParams, Request, State};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::request::Parts;
use longhaul_auth::{
    AuditNotes, Caller, CredentialKind, Needs, Right, Rights, Route, Rule, SignIn, SignInError,
    calls,
};
use longhaul_engine::cancel;
use longhaul_http_types::{ActionPermit, Actions, ErrorCode, Overview, Redact};

use crate::api_error::ApiError;
use crate::audit;
use crate::cause_alias::CauseAliases;

/// The caller of a request that was let through.
#[derive(Clone, Debug)]
pub(crate) struct Permitted(Arc<Caller>);

/// Counts a call of a caller in a task hub. Returns the reason if the caller has made too many.
pub(crate) type Admit = Arc<dyn Fn(&Caller, &str) -> Result<(), String> + Send + Sync>;

/// Lets a request through if its caller has the rights that the route needs. Notes its rule for the audit log.
pub(crate) async fn check(
    State(admit): State<Admit>,
    mut request: Request,
    next: Next,
) -> Response {
    let route = request.extensions().get::<MatchedPath>().cloned();
    let route = route.as_ref().map_or("", MatchedPath::as_str);
    let Some(rule) = calls::http(request.method().as_str(), route) else {
        // A test makes sure that there is no such route.
        let rejection = ApiError::new(
            ErrorCode::PermissionDenied,
            "this route has no permission rule",
        );
        return rejection.into_response();
    };
    let route = route_of(&mut request, rule, route.contains("/taskhubs/")).await;
    let notes: AuditNotes = request.extensions().get().cloned().unwrap_or_default();
    notes.route(route.clone());
    if rule.needs != Needs::Nothing
        && let Err(rejection) = permit(&admit, &mut request, &route)
    {
        if rejection.code() == ErrorCode::PermissionDenied {
            notes.rejected(rejection.message().to_owned());
        }
        return rejection.into_response();
    }
    let caller = request.extensions().get::<Permitted>().cloned();
    let identity = caller.as_ref().map(|it| it.caller().identity());
    audit::as_caller(identity, audit::with_notes(notes, next.run(request))).await
}

fn permit(admit: &Admit, request: &mut Request, route: &Route) -> Result<(), ApiError> {
    let caller = request.extensions().get::<SignIn>().cloned();
    let SignIn(caller) = caller.ok_or_else(|| {
        ApiError::new(
            ErrorCode::Unauthenticated,
            "the request has not been authenticated",
        )
    })?;
    let caller = caller.map_err(|error| rejected(&error))?;
    let checked = caller.check(route.rule.needs, &route.hub);
    checked.map_err(|forbidden| match caller.credential.kind {
        CredentialKind::None if !longhaul_auth::is_internal_hub(&route.hub) => sign_in_first(),
        _ => ApiError::new(ErrorCode::PermissionDenied, forbidden.0),
    })?;
    let admitted = admit(
        &caller,
        if route.rule.needs.is_in_hub() {
            &route.hub
        } else {
            ""
        },
    );
    admitted.map_err(|reason| ApiError::new(ErrorCode::TooManyRequests, reason))?;
    request.extensions_mut().insert(Permitted(caller));
    request.extensions_mut().insert(route.clone());
    Ok(())
}

/// Returns the task hub and the instance that a request is about. Azure's tools name the task hub in a header.
async fn route_of(request: &mut Request, rule: Rule, is_of_azure: bool) -> Route {
    let parameters = request.extract_parts::<RawPathParams>().await;
    let named = |wanted: &str| {
        let mut parameters = parameters.iter().flatten();
        let found = parameters.find(|(name, _)| *name == wanted);
        found.map(|(_, value)| value.to_owned())
    };
    let in_header = || {
        let header = request.headers().get("x-taskhub");
        header
            .map_or("default", |name| name.to_str().unwrap_or_default())
            .to_owned()
    };
    Route {
        rule,
        hub: named("hub")
            .or_else(|| is_of_azure.then(in_header))
            .unwrap_or_default(),
        instance: named("id").filter(|_| rule.needs.is_in_hub()),
    }
}

fn rejected(error: &SignInError) -> ApiError {
    let code = match error {
        SignInError::Missing(_) | SignInError::Invalid(_) => ErrorCode::Unauthenticated,
        SignInError::Unavailable(_) => ErrorCode::Unavailable,
    };
    ApiError::new(code, error.to_string())
}

fn sign_in_first() -> ApiError {
    ApiError::new(ErrorCode::Unauthenticated, "this request requires authentication").hint(
        "sign in to the dashboard; for the CLI, set LONGHAUL_KEY_FILE, or save an API key with `longhaul context add`",
    )
}

impl Permitted {
    pub(crate) fn caller(&self) -> &Caller {
        &self.0
    }

    /// Returns whether the caller has presented a credential.
    pub(crate) fn is_signed_in(&self) -> bool {
        self.0.credential.kind != CredentialKind::None
    }

    /// Returns the rights in a task hub.
    pub(crate) fn in_hub(&self, hub: &str) -> Rights {
        self.0.permissions.in_hub(hub)
    }

    /// Returns whether the caller may see stats of a task hub.
    pub(crate) fn sees(&self, hub: &str) -> bool {
        self.observes() || !self.in_hub(hub).is_empty()
    }

    /// Returns whether the caller may see the state of the cluster, and stats of all task hubs.
    pub(crate) fn observes(&self) -> bool {
        self.0.permissions.on_cluster().has(Right::Observe)
    }

    /// Checks that the caller may see stats of a task hub.
    ///
    /// # Errors
    /// `permission_denied`.
    pub(crate) fn need_stats(&self, hub: &str) -> Result<(), ApiError> {
        match self.sees(hub) {
            true => Ok(()),
            false => self.need(Right::Read, hub),
        }
    }

    /// Returns a response as the caller may see it: redacted, unless the caller can read the task hub.
    pub(crate) fn shown<T: Redact>(&self, hub: &str, mut response: T) -> T {
        if !self.in_hub(hub).has(Right::Read) {
            response.redact();
        }
        response
    }

    /// Removes from an overview the error messages that the caller cannot read. A caller who cannot observe the cluster
    /// also loses the instances of such task hubs, and the problems of the cluster and of other task hubs. The severity
    /// still shows whether the cluster has one.
    pub(crate) fn hide_payloads(&self, overview: &mut Overview, aliases: &CauseAliases) {
        let reads = |hub: &str| self.in_hub(hub).has(Right::Read);
        let diagnoses = |hub: &str| self.observes() || reads(hub);
        for failing in &mut overview.failing {
            if !reads(&failing.hub) {
                failing.last_message = None;
            }
            if !diagnoses(&failing.hub) {
                failing.last_instance = None;
            }
        }
        if let Some(causes) = &mut overview.causes {
            causes.retain(|cause| cause.hub.as_deref().is_some_and(diagnoses));
            for cause in causes {
                if !cause.hub.as_deref().is_some_and(reads) {
                    aliases.redact(cause);
                }
            }
        }
        if let Some(attention) = &mut overview.attention {
            attention
                .groups
                .retain(|group| group.hub.as_deref().is_some_and(diagnoses));
        }
        let oldest = overview.oldest.take();
        overview.oldest = oldest.filter(|oldest| diagnoses(&oldest.hub));
        if !self.observes() {
            let health = &mut overview.health;
            health
                .findings
                .retain(|finding| finding.hub.as_deref().is_none_or(|hub| self.sees(hub)));
            health.severity = health
                .findings
                .iter()
                .map(|finding| finding.severity)
                .max()
                .unwrap_or_default();
            health
                .findings
                .retain(|finding| finding.hub.as_deref().is_some_and(reads));
        }
    }

    /// Checks a right that depends on the content of the request.
    ///
    /// # Errors
    /// `permission_denied`.
    pub(crate) fn need(&self, right: Right, hub: &str) -> Result<(), ApiError> {
        match self.in_hub(hub).has(right) {
            true => Ok(()),
            false => Err(ApiError::new(
                ErrorCode::PermissionDenied,
                missing(&self.0, right, hub),
            )),
        }
    }

    /// Checks the permission to raise an event with this name. The event that cancels an instance needs `manage`.
    ///
    /// # Errors
    /// `permission_denied`.
    pub(crate) fn need_for_event(&self, name: &str, hub: &str) -> Result<(), ApiError> {
        let right = match cancel::is_event(name) {
            true => Right::Manage,
            false => Right::Start,
        };
        self.need(right, hub)
            .inspect_err(|rejection| audit::notes().rejected(rejection.message().to_owned()))
    }

    /// Withdraws the permits of actions for which the caller has no right, with the reason.
    pub(crate) fn restrict(&self, actions: &mut Actions, hub: &str) {
        let rights = self.in_hub(hub);
        let withdraw = |permit: &mut ActionPermit, right: Right| {
            if !rights.has(right) {
                *permit = ActionPermit::no(missing(&self.0, right, hub));
            }
        };
        withdraw(&mut actions.raise_event, Right::Start);
        for permit in [
            &mut actions.suspend,
            &mut actions.resume,
            &mut actions.cancel,
            &mut actions.terminate,
            &mut actions.restart,
            &mut actions.rewind,
            &mut actions.reopen,
            &mut actions.purge,
            &mut actions.retry,
        ] {
            withdraw(permit, Right::Manage);
        }
    }
}

fn missing(caller: &Caller, right: Right, hub: &str) -> String {
    format!(
        "{} needs the \"{}\" permission on task hub \"{hub}\"",
        caller.identity(),
        right.name()
    )
}

impl<S: Sync> FromRequestParts<S> for Permitted {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        let caller = parts.extensions.get::<Self>().cloned();
        caller.ok_or_else(|| ApiError::new(ErrorCode::Internal, "the caller was not checked"))
    }
}

#[cfg(test)]
mod tests {
    use axum::Router;
    use axum::body::Body;
    use axum::middleware::from_fn_with_state;
    use axum::routing::get;
    use http::StatusCode;
    use longhaul_auth::{Policy, Role};
    use tower::ServiceExt;

    use super::*;

    fn caller(role: Option<Role>, credential: CredentialKind) -> SignIn {
        let policy = Policy {
            anonymous: role,
            ..Policy::default()
        };
        let mut caller = policy.anonymous_caller();
        caller.credential.kind = credential;
        SignIn(Ok(Arc::new(caller)))
    }

    async fn ask(sign_in: Option<SignIn>, path: &str) -> StatusCode {
        let admit: Admit = Arc::new(|_, _| Ok(()));
        let routes = Router::new()
            .route("/api/v1/hubs/{hub}/orchestrations", get(|| async { "all" }))
            .route("/api/v1/session", get(|| async { "open" }))
            .route("/api/v1/forgotten", get(|| async { "open" }))
            .route_layer(from_fn_with_state(admit, check));
        let mut request = Request::get(path).body(Body::empty()).expect("valid");
        if let Some(sign_in) = sign_in {
            request.extensions_mut().insert(sign_in);
        }
        routes.oneshot(request).await.expect("a response").status()
    }

    #[tokio::test]
    async fn requests_need_the_rights_of_their_route() {
        const LIST: &str = "/api/v1/hubs/orders/orchestrations";
        let reader = caller(Some(Role::Reader), CredentialKind::Key);
        let worker = caller(Some(Role::Worker), CredentialKind::Key);
        let nobody = caller(None, CredentialKind::None);
        assert_eq!(ask(Some(reader.clone()), LIST).await, StatusCode::OK);
        assert_eq!(ask(Some(worker), LIST).await, StatusCode::FORBIDDEN);
        assert_eq!(
            ask(Some(nobody.clone()), LIST).await,
            StatusCode::UNAUTHORIZED
        );
        assert_eq!(ask(None, LIST).await, StatusCode::UNAUTHORIZED);
        assert_eq!(ask(Some(nobody), "/api/v1/session").await, StatusCode::OK);
        assert_eq!(
            ask(Some(reader), "/api/v1/forgotten").await,
            StatusCode::FORBIDDEN
        );
    }
}
