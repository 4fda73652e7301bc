//! The HTTP routes.

use super::{
    ADD_EVENTS, ANY_ROLE, DIAGNOSE, NUMBERS, OBSERVE, PUBLIC, READ, Rule, SIGN_IN, SIGN_OUT, START,
    configure, manage, operate, own, pause, start,
};

/// The two prefixes of the routes for Azure's tools.
const AZURE: [&str; 2] = ["/api/v1/taskhubs", "/v1/taskhubs"];

/// Every route: method, path and rule. Routes that begin with `taskhubs` are served below both prefixes.
pub const HTTP: &[(&str, &str, Rule)] = &[
    // Probes, and how to sign in.
    ("GET", "/healthz", PUBLIC),
    ("GET", "/health", PUBLIC),
    ("GET", "/ping", PUBLIC),
    ("GET", "/livez", PUBLIC),
    ("GET", "/readyz", PUBLIC),
    ("GET", "/openapi.json", PUBLIC),
    ("GET", "/ca.pem", PUBLIC),
    ("GET", "/api/v1/session", PUBLIC),
    ("POST", "/api/v1/session", SIGN_IN),
    ("DELETE", "/api/v1/session", SIGN_OUT),
    ("GET", "/sign-in", PUBLIC),
    ("GET", "/sign-in/callback", SIGN_IN),
    ("GET", "/identity/token", SIGN_IN),
    ("GET", "/.well-known/webfinger", PUBLIC),
    ("GET", "/{tenant}/.well-known/openid-configuration", PUBLIC),
    (
        "GET",
        "/{tenant}/v2.0/.well-known/openid-configuration",
        PUBLIC,
    ),
    ("POST", "/{tenant}/oauth2/token", SIGN_IN),
    ("POST", "/{tenant}/oauth2/v2.0/token", SIGN_IN),
    // The server.
    ("GET", "/metrics", OBSERVE),
    ("GET", "/status", OBSERVE),
    ("GET", "/api/v1/about", ANY_ROLE),
    ("GET", "/api/v1/connect", ANY_ROLE),
    ("GET", "/api/v1/overview", ANY_ROLE),
    ("GET", "/api/v1/live", ANY_ROLE),
    ("GET", "/api/v1/health", OBSERVE),
    ("GET", "/api/v1/backup", OBSERVE),
    ("POST", "/api/v1/backup/bases", operate("renew bases")),
    ("GET", "/api/v1/cluster", OBSERVE),
    (
        "POST",
        "/api/v1/cluster/partitions/{id}/leader",
        operate("transfer leadership"),
    ),
    (
        "POST",
        "/api/v1/cluster/nodes/{id}/state",
        operate("set state"),
    ),
    ("GET", "/api/v1/diagnostics", operate("diagnose")),
    ("POST", "/api/v1/log-level", operate("set log level")),
    ("GET", "/api/v1/keys", own("list")),
    ("POST", "/api/v1/keys", own("create")),
    ("POST", "/api/v1/keys/{name}/rotate", own("rotate")),
    ("POST", "/api/v1/keys/{name}/enable", own("enable")),
    ("DELETE", "/api/v1/keys/{name}", own("revoke")),
    ("DELETE", "/api/v1/sessions", own("end all sessions")),
    ("GET", "/api/v1/lock-outs", own("list")),
    ("POST", "/api/v1/lock-outs", own("lock out")),
    (
        "DELETE",
        "/api/v1/lock-outs/{issuer}/{subject}",
        own("let in"),
    ),
    // Task hubs.
    ("GET", "/api/v1/hubs", ANY_ROLE),
    ("POST", "/api/v1/hubs", operate("create")),
    ("GET", "/api/v1/hubs/{hub}", NUMBERS),
    ("DELETE", "/api/v1/hubs/{hub}", own("delete")),
    ("POST", "/api/v1/hubs/{hub}/settings", own("change")),
    (
        "POST",
        "/api/v1/hubs/{hub}/advance",
        manage("advance clock"),
    ),
    ("GET", "/api/v1/hubs/{hub}/backlog", NUMBERS),
    ("GET", "/api/v1/hubs/{hub}/load", NUMBERS),
    ("GET", "/api/v1/hubs/{hub}/versions", NUMBERS),
    ("GET", "/api/v1/hubs/{hub}/workers", NUMBERS),
    ("GET", "/api/v1/hubs/{hub}/workers/{id}", READ),
    (
        "POST",
        "/api/v1/hubs/{hub}/workers/{id}/release",
        pause("release worker"),
    ),
    ("GET", "/api/v1/hubs/{hub}/names", READ),
    // Task queues.
    ("POST", "/api/v1/hubs/{hub}/pause", pause("pause")),
    ("POST", "/api/v1/hubs/{hub}/resume", pause("resume")),
    ("GET", "/api/v1/hubs/{hub}/queues", DIAGNOSE),
    ("POST", "/api/v1/hubs/{hub}/queues", configure("apply")),
    ("GET", "/api/v1/hubs/{hub}/queues/{name}", DIAGNOSE),
    (
        "POST",
        "/api/v1/hubs/{hub}/queues/{name}",
        configure("change"),
    ),
    (
        "DELETE",
        "/api/v1/hubs/{hub}/queues/{name}",
        configure("delete"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/queues/{name}/pause",
        pause("pause"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/queues/{name}/resume",
        pause("resume"),
    ),
    ("GET", "/api/v1/hubs/{hub}/queues/{name}/series", DIAGNOSE),
    ("GET", "/api/v1/hubs/{hub}/queues/{name}/tenants", DIAGNOSE),
    // Orchestrations.
    ("GET", "/api/v1/hubs/{hub}/orchestrations", DIAGNOSE),
    ("POST", "/api/v1/hubs/{hub}/orchestrations", START),
    ("GET", "/api/v1/hubs/{hub}/orchestrations/counts", READ),
    ("GET", "/api/v1/hubs/{hub}/orchestrations/{id}", READ),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/payloads/{payload}",
        READ,
    ),
    ("GET", "/api/v1/hubs/{hub}/breakdown", DIAGNOSE),
    ("GET", "/api/v1/hubs/{hub}/attention", DIAGNOSE),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/why",
        DIAGNOSE,
    ),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/completion",
        READ,
    ),
    ("GET", "/api/v1/hubs/{hub}/orchestrations/{id}/steps", READ),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/rewind-plan",
        READ,
    ),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/comparison/{other}",
        READ,
    ),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/pending",
        READ,
    ),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/children",
        READ,
    ),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/history",
        READ,
    ),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/history/{index}/payload",
        READ,
    ),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/history/export",
        READ,
    ),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/rewinds",
        READ,
    ),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/rewinds/{number}/history",
        READ,
    ),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/rewinds/{number}/history/{index}/payload",
        READ,
    ),
    (
        "GET",
        "/api/v1/hubs/{hub}/orchestrations/{id}/rewinds/{number}/history/export",
        READ,
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/orchestrations/{id}/raise-event",
        ADD_EVENTS,
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/orchestrations/{id}/cancel",
        manage("cancel"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/orchestrations/{id}/suspend",
        manage("suspend"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/orchestrations/{id}/resume",
        manage("resume"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/orchestrations/{id}/terminate",
        manage("terminate"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/orchestrations/{id}/restart",
        manage("restart"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/orchestrations/{id}/rewind",
        manage("rewind"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/orchestrations/{id}/purge",
        manage("purge"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/orchestrations/{id}/retry",
        manage("retry"),
    ),
    // Batch jobs.
    ("GET", "/api/v1/hubs/{hub}/batches", READ),
    ("POST", "/api/v1/hubs/{hub}/batches", manage("create")),
    ("GET", "/api/v1/hubs/{hub}/batches/{id}", READ),
    ("GET", "/api/v1/hubs/{hub}/batches/{id}/failures", READ),
    ("GET", "/api/v1/hubs/{hub}/batches/{id}/outcome", READ),
    (
        "POST",
        "/api/v1/hubs/{hub}/batches/{id}/cancel",
        manage("cancel"),
    ),
    // Entities, agents and schedules.
    ("GET", "/api/v1/hubs/{hub}/entities", READ),
    ("GET", "/api/v1/hubs/{hub}/entities/{id}", READ),
    ("GET", "/api/v1/hubs/{hub}/entities/{id}/state", READ),
    ("GET", "/api/v1/hubs/{hub}/entities/{id}/why", DIAGNOSE),
    ("POST", "/api/v1/hubs/{hub}/entities/{id}/signal", START),
    ("POST", "/api/v1/hubs/{hub}/entities/clean", manage("clean")),
    (
        "POST",
        "/api/v1/hubs/{hub}/entities/{id}/retry",
        manage("retry"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/entities/{id}/delete",
        manage("delete"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/entities/delete",
        manage("delete"),
    ),
    ("GET", "/api/v1/hubs/{hub}/agents", READ),
    ("GET", "/api/v1/hubs/{hub}/agents/{id}", READ),
    (
        "POST",
        "/api/v1/hubs/{hub}/agents/{id}/message",
        start("send a message"),
    ),
    ("GET", "/api/v1/hubs/{hub}/cron-preview", READ),
    ("GET", "/api/v1/hubs/{hub}/schedules", DIAGNOSE),
    ("POST", "/api/v1/hubs/{hub}/schedules", manage("create")),
    (
        "POST",
        "/api/v1/hubs/{hub}/schedules/{id}",
        manage("change"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/schedules/{id}/run",
        start("run"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/schedules/{id}/backfill",
        start("backfill"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/schedules/{id}/backfill/cancel",
        manage("cancel the backfill"),
    ),
    ("GET", "/api/v1/hubs/{hub}/schedules/{id}", DIAGNOSE),
    (
        "POST",
        "/api/v1/hubs/{hub}/schedules/{id}/pause",
        manage("pause"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/schedules/{id}/resume",
        manage("resume"),
    ),
    (
        "POST",
        "/api/v1/hubs/{hub}/schedules/{id}/delete",
        manage("delete"),
    ),
    // Azure's tools. An instance may be called like an action, which is why `query` can be read and deleted.
    ("GET", "taskhubs/ping", ANY_ROLE),
    ("GET", "taskhubs/workers", NUMBERS),
    ("POST", "taskhubs/orchestrations", START),
    ("GET", "taskhubs/orchestrations/query", READ),
    ("POST", "taskhubs/orchestrations/query", READ),
    ("DELETE", "taskhubs/orchestrations/query", manage("purge")),
    ("GET", "taskhubs/orchestrations/purge", READ),
    ("DELETE", "taskhubs/orchestrations/purge", manage("purge")),
    ("GET", "taskhubs/orchestrations/forceterminate", READ),
    (
        "POST",
        "taskhubs/orchestrations/forceterminate",
        manage("terminate"),
    ),
    (
        "DELETE",
        "taskhubs/orchestrations/forceterminate",
        manage("purge"),
    ),
    ("GET", "taskhubs/orchestrations/addhistoryevents", READ),
    (
        "POST",
        "taskhubs/orchestrations/addhistoryevents",
        ADD_EVENTS,
    ),
    (
        "DELETE",
        "taskhubs/orchestrations/addhistoryevents",
        manage("purge"),
    ),
    ("GET", "taskhubs/orchestrations/{id}", READ),
    ("DELETE", "taskhubs/orchestrations/{id}", manage("purge")),
    ("GET", "taskhubs/orchestrations/{id}/payloads", READ),
    ("POST", "taskhubs/orchestrations/{id}/history", ADD_EVENTS),
    (
        "POST",
        "taskhubs/orchestrations/{id}/restart",
        manage("restart"),
    ),
    (
        "GET",
        "taskhubs/orchestrations/{id}/executions/{execution}/history",
        READ,
    ),
    ("POST", "taskhubs/entities/query", READ),
    ("DELETE", "taskhubs/entities/delete", manage("delete")),
    ("GET", "taskhubs/entities/{id}", READ),
    ("DELETE", "taskhubs/entities/{id}", manage("delete")),
    ("GET", "taskhubs/entities/{id}/state", READ),
];

/// Returns the rule of a request to the route with the path `route`, such as `/api/v1/hubs/{hub}`; `None` if there is no
/// such route.
#[must_use]
pub fn http(method: &str, route: &str) -> Option<Rule> {
    // `HEAD` is served like `GET`, without the body.
    let method = if method == "HEAD" { "GET" } else { method };
    let azure = AZURE.iter().find_map(|prefix| route.strip_prefix(prefix));
    let is_route = |known: &str| match azure {
        Some(rest) => known.strip_prefix("taskhubs") == Some(rest),
        None => known == route,
    };
    let mut routes = HTTP.iter();
    routes
        .find(|(of, known, _)| *of == method && is_route(known))
        .map(|(_, _, rule)| *rule)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_are_found_below_both_prefixes() {
        let ping = Some(ANY_ROLE);
        assert_eq!(http("GET", "/v1/taskhubs/ping"), ping);
        assert_eq!(http("HEAD", "/api/v1/taskhubs/ping"), ping);
        assert_eq!(
            http("POST", "/api/v1/hubs/{hub}/orchestrations"),
            Some(START)
        );
        assert_eq!(http("PUT", "/api/v1/hubs"), None);
    }
}
