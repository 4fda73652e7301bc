//! The route with connection string and example programs.

use axum::extract::State;
use longhaul_http_types::{Connect, Snippet};
use longhaul_types::HubName;
use serde::Deserialize;
use utoipa::IntoParams;

use super::{JsonResult, ok_json};
use crate::api_error::ApiError;
use crate::connecting::Connecting;
use crate::json::Query;
use crate::state::ApiState;

/// Languages whose SDK has no work item filters. Their workers would fail other applications' work, so their examples run
/// in [`SAMPLE_HUB`].
const UNFILTERED: [&str; 2] = ["java", "go"];
const SAMPLE_HUB: &str = "greet-sample";

/// Example programs: language, title, install commands and code, in which [`fill`] replaces the names in braces.
const SNIPPETS: [(&str, &str, Option<&str>, &str); 8] = [
    (
        "dotnet",
        ".NET",
        Some(
            "dotnet add package Microsoft.DurableTask.Client.AzureManaged\n\
             dotnet add package Microsoft.DurableTask.Worker.AzureManaged\n\
             dotnet add package Microsoft.Extensions.Hosting",
        ),
        include_str!("connect/dotnet.txt"),
    ),
    (
        "python",
        "Python",
        Some("pip install durabletask-azuremanaged"),
        include_str!("connect/python.txt"),
    ),
    (
        "java",
        "Java",
        Some("implementation(\"com.microsoft:durabletask-azuremanaged:1.+\")"),
        include_str!("connect/java.txt"),
    ),
    (
        "javascript",
        "JavaScript",
        Some("npm install @microsoft/durabletask-js @microsoft/durabletask-js-azuremanaged"),
        include_str!("connect/javascript.txt"),
    ),
    (
        "go",
        "Go",
        Some(
            "go mod init greet\n\
             go get github.com/microsoft/durabletask-go/client@v0.6.0",
        ),
        include_str!("connect/go.txt"),
    ),
    (
        "rust",
        "Rust",
        Some(
            "cargo init --name greet\n\
             # LONGHAUL is the directory of your checkout of Longhaul.\n\
             cargo add longhaul --path \"$LONGHAUL/crates/sdk\"\n\
             cargo add tokio --features macros,rt-multi-thread",
        ),
        include_str!("connect/rust.txt"),
    ),
    (
        "functions",
        "Azure Functions",
        None,
        include_str!("connect/functions.txt"),
    ),
    ("cli", "Command line", None, include_str!("connect/cli.txt")),
];

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Parameters {
    /// Name of the task hub. Default: `default`.
    hub: Option<String>,
    /// Host name or address that the client uses to reach this server. Default: the host that the
    /// gRPC port is bound to, or `localhost` if it is bound to all addresses.
    host: Option<String>,
}

/// Returns a task hub's connection string, and sample applications that use it.
#[utoipa::path(get, path = "/api/v1/connect", tag = "server", params(Parameters),
    responses((status = 200, body = Connect)))]
pub(super) async fn connect(
    State(api): State<ApiState>,
    Query(parameters): Query<Parameters>,
) -> JsonResult<Connect> {
    let grpc = &api.about().grpc;
    let is_every = matches!(grpc.host.as_str(), "0.0.0.0" | "::" | "[::]" | "*");
    let bound = if is_every { "localhost" } else { &grpc.host };
    let host = parameters.host.filter(|host| is_host(host));
    let host = host.unwrap_or_else(|| bound.to_owned());
    let hub = parameters.hub.unwrap_or_else(|| "default".to_owned());
    // The examples are commands and source code, which no link may extend.
    HubName::parse(&hub).map_err(|invalid| ApiError::invalid(invalid.to_string()).about("hub"))?;
    let connecting = api.connecting();
    let endpoint = connecting.endpoint(&host, grpc.port);
    let creates_hubs = api.hubs().is_dynamic();
    let snippets = SNIPPETS.map(|(language, title, install, code)| {
        let connecting = connecting.of(language);
        let has_own_hub = UNFILTERED.contains(&language);
        let hub = if has_own_hub { SAMPLE_HUB } else { &hub };
        let mut environment = connecting.environment(language, &endpoint, hub);
        if has_own_hub && !creates_hubs {
            let create =
                format!("# Create the sample's task hub: longhaul hub create {hub}\n{environment}");
            environment = create.trim_end().to_owned();
        }
        Snippet {
            language: language.to_owned(),
            title: title.to_owned(),
            install: install.map(str::to_owned),
            environment: (!environment.is_empty()).then_some(environment),
            code: fill(code, connecting, &endpoint, hub),
        }
    });
    ok_json(Connect {
        connection_string: connecting.connection_string(&endpoint, &hub),
        endpoint,
        hub,
        snippets: snippets.into(),
    })
}

/// Completes the code of an example with the address, and with the credential if programs need one.
fn fill(code: &str, connecting: Connecting, endpoint: &str, hub: &str) -> String {
    let either =
        |condition: bool, yes: &'static str, no: &'static str| if condition { yes } else { no };
    let (signs_in, tls) = (connecting.needs_sign_in, connecting.tls.is_some());
    let java_connection = connecting.connection_string("\" + endpoint + \"", hub);
    let python_import = "from azure.identity import DefaultAzureCredential\n";
    let go_key = ",\n\t\t\"authorization\", \"Bearer \"+os.Getenv(\"LONGHAUL_KEY\")";
    code.replace("{connection}", &connecting.connection_string(endpoint, hub))
        .replace("{python import}", either(signs_in, python_import, ""))
        .replace(
            "{python credential}",
            either(signs_in, "DefaultAzureCredential()", "None"),
        )
        .replace("{python tls}", either(tls, "True", "False"))
        .replace(
            "{go transport}",
            either(tls, "credentials.NewTLS(nil)", "insecure.NewCredentials()"),
        )
        .replace(
            "{go credentials}",
            either(tls, "credentials", "credentials/insecure"),
        )
        .replace("{go key}", either(signs_in, go_key, ""))
        .replace("{java connection}", &java_connection)
        .replace("{endpoint}", endpoint)
        .replace("{hub}", hub)
        .trim()
        .to_owned()
}

/// Returns whether `host` has only characters that need no escaping in a URL or in source code.
fn is_host(host: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_[]:".contains(&byte);
    !host.is_empty() && host.bytes().all(allowed)
}
