//! Checks that this build still has everything that programs could use of the previous release.
//!
//! `tests/releases/<version>/surface.txt` lists it, one entry per line: commands, exit codes, configuration, HTTP API,
//! gRPC, metrics, the chart's values and the crates `longhaul` and `longhaul-client`. [`Build::surface`] makes such a list from a binary and its sources.
//! Each entry of a released version must also be in the list of this build; new entries are allowed.
//! `tests/releases/breaks.txt` lists the intended exceptions.

mod commands;
mod crates;

use std::collections::BTreeSet;
use std::env;
use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use self::crates::{add_members, add_module, is_of_name};
use crate::binary::dev::Dev;

/// Everything that programs can use of one version, as the lines of its `surface.txt`.
type Surface = BTreeSet<String>;

/// Separates a command, call or type from something without which it cannot be used.
const REQUIRES: &str = " requires ";

/// Variables of other products, with values that the configuration accepts.
const VARIABLES: [(&str, &str); 4] = [
    ("DTS_TASK_HUB_NAMES", "orders"),
    ("DTS_USE_DYNAMIC_TASK_HUBS", "true"),
    ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://localhost:4317"),
    ("RUST_LOG", "debug"),
];

/// Variables that select the server and task hub of client commands. The list has them if the code of the commands
/// names them, because a command that ignored its variable would send requests to the default port of this machine.
const CLIENT_VARIABLES: [&str; 5] = [
    "DTS_CONNECTION_STRING",
    "DURABLE_TASK_SCHEDULER_CONNECTION_STRING",
    "LONGHAUL_CONTEXT",
    "LONGHAUL_ENDPOINT",
    "LONGHAUL_HUB",
];

/// Commands whose exit codes are listed, in this order: each uses what those before it have left on the server.
const COMMANDS: [&str; 10] = [
    "cluster safe-to-restart",
    "config check --config /nowhere/longhaul.toml",
    "hub delete default",
    "instance get missing",
    "instance list --unknown",
    "instance start Order --id order",
    "instance start Order --id order",
    "instance wait order --timeout 500ms",
    "instance terminate order",
    "instance wait order",
];

/// Routes that the OpenAPI description leaves out: for probes, and for Azure's tools.
const ROUTES: [&str; 25] = [
    "/api/v1/taskhubs/ping",
    "/health",
    "/healthz",
    "/livez",
    "/metrics",
    "/openapi.json",
    "/ping",
    "/readyz",
    "/status",
    "/v1/taskhubs/entities/delete",
    "/v1/taskhubs/entities/id",
    "/v1/taskhubs/entities/id/state",
    "/v1/taskhubs/entities/query",
    "/v1/taskhubs/orchestrations",
    "/v1/taskhubs/orchestrations/addhistoryevents",
    "/v1/taskhubs/orchestrations/forceterminate",
    "/v1/taskhubs/orchestrations/id",
    "/v1/taskhubs/orchestrations/id/executions/id/history",
    "/v1/taskhubs/orchestrations/id/history",
    "/v1/taskhubs/orchestrations/id/payloads",
    "/v1/taskhubs/orchestrations/id/restart",
    "/v1/taskhubs/orchestrations/purge",
    "/v1/taskhubs/orchestrations/query",
    "/v1/taskhubs/ping",
    "/v1/taskhubs/workers",
];

/// Metrics of events that are hard to cause. The list has them if a source file names them and their labels.
const RARE_METRICS: [&str; 5] = [
    "longhaul_peer_certificate_reloads_total{outcome}: counter",
    "longhaul_peer_refused_handshakes_total{reason}: counter",
    "longhaul_stale_completions_total{hub,kind}: counter",
    "longhaul_wal_stalled{}: gauge",
    "longhaul_work_items_returned_total{hub,kind,reason}: counter",
];

/// Orchestrations that run before the metrics are read, so that those of work items exist.
const ORCHESTRATIONS: u32 = 3;

#[test]
fn everything_of_the_previous_release_still_exists() {
    let build = Build::of_this_checkout();
    let today = build.surface();
    let releases = build.sources.join("tests/releases");
    let mut differences = Vec::new();
    let mut compared = 0;
    for release in fs::read_dir(&releases).expect("readable") {
        let release = release.expect("readable").path();
        let Ok(list) = fs::read_to_string(release.join("surface.txt")) else {
            continue;
        };
        compared += 1;
        let version = release.file_name().expect("a version").to_string_lossy();
        let released: Surface = list.lines().map(str::to_owned).collect();
        let found = regressions(&released, &today).into_iter();
        differences.extend(found.map(|entry| (version.to_string(), entry)));
    }
    assert!(compared > 0, "no release has a list");
    let breaks = fs::read_to_string(releases.join("breaks.txt")).expect("readable");
    let problems = problems(&differences, &breaks);
    assert!(problems.is_empty(), "\n{}\n", problems.join("\n"));
}

#[test]
fn removed_changed_and_newly_required_entries_are_named() {
    let surface =
        |entries: &[&str]| -> Surface { entries.iter().map(|entry| (*entry).to_owned()).collect() };
    let released = surface(&["a", "a --old VALUE", "a requires ARGUMENT1", "T.x: string"]);
    let same = regressions(&released, &released);
    assert!(same.is_empty(), "{same:?}");

    let more = surface(&["a", "a --old VALUE", "T.x: string", "b", "b requires --new"]);
    let allowed = regressions(&released, &more);
    assert!(allowed.is_empty(), "{allowed:?}");

    let less = surface(&["a", "a requires --new", "T.x: integer"]);
    let expected = ["T.x: string", "a --old VALUE", "a requires --new"];
    assert_eq!(regressions(&released, &less), expected);
}

#[test]
fn only_listed_breaks_are_allowed_and_each_must_exist() {
    let entries = ["a --old VALUE", "a --older", "a requires --new", "b --old"];
    let differences = entries.map(|entry| ("0.1.0".to_owned(), entry.to_owned()));
    let expected = [
        "0.1.0 did not demand what this build does: `a requires --new`",
        "0.1.0 had `b --old`, which is missing or has changed",
        "breaks.txt lists `--old`, but no entry that begins with it has changed",
    ];
    let breaks = "# A reason.\na --old\n\n# Another.\n--old\n";
    assert_eq!(problems(&differences, breaks), expected);
}

/// Writes the list of a build into the folder of its version. `LONGHAUL_BIN` names the binary and `LONGHAUL_SOURCES`
/// the checkout that it was built from; the default is this checkout and its debug build.
#[test]
#[ignore = "writes the list of a version that is about to be released, see tests/releases/README.md"]
fn write_the_surface() {
    let this = Build::of_this_checkout();
    let releases = this.sources.join("tests/releases");
    let chosen = |variable: &str, default| env::var_os(variable).map_or(default, PathBuf::from);
    let build = Build {
        program: chosen("LONGHAUL_BIN", this.program),
        sources: chosen("LONGHAUL_SOURCES", this.sources),
    };
    let version = build.output("--version");
    let version = version.split_whitespace().nth(1).expect("a version");
    let entries = Vec::from_iter(build.surface());
    let folder = releases.join(version);
    fs::create_dir_all(&folder).expect("created");
    fs::write(folder.join("surface.txt"), entries.join("\n") + "\n").expect("written");
}

/// Returns the entries that can break a program written for the released version: missing ones, and new requirements.
fn regressions(released: &Surface, today: &Surface) -> Vec<String> {
    let missing = released
        .difference(today)
        .filter(|entry| !entry.contains(REQUIRES));
    let is_demanded = |entry: &&String| {
        let subject = entry.split_once(REQUIRES).map(|(subject, _)| subject);
        subject.is_some_and(|subject| released.contains(subject))
    };
    let demanded = today.difference(released).filter(is_demanded);
    missing.chain(demanded).cloned().collect()
}

/// Returns a sentence for each regression, given as a version and an entry, that `breaks` does not list, and for each line of
/// `breaks` that matches none.
fn problems(regressions: &[(String, String)], breaks: &str) -> Vec<String> {
    let is_prefix = |line: &&str| !line.trim().is_empty() && !line.starts_with('#');
    let prefixes: Vec<&str> = breaks.lines().filter(is_prefix).collect();
    let unintended = regressions
        .iter()
        .filter(|(_, entry)| !prefixes.iter().any(|it| entry.starts_with(*it)))
        .map(|(version, entry)| match entry.contains(REQUIRES) {
            true => format!("{version} did not demand what this build does: `{entry}`"),
            false => format!("{version} had `{entry}`, which is missing or has changed"),
        });
    let unused = prefixes
        .iter()
        .filter(|it| !regressions.iter().any(|(_, entry)| entry.starts_with(**it)))
        .map(|it| format!("breaks.txt lists `{it}`, but no entry that begins with it has changed"));
    unintended.chain(unused).collect()
}

/// A binary, and the checkout that it was built from.
struct Build {
    program: PathBuf,
    sources: PathBuf,
}

impl Build {
    fn of_this_checkout() -> Self {
        Self {
            program: env!("CARGO_BIN_EXE_longhaul").into(),
            sources: PathBuf::from("../.."),
        }
    }

    /// Returns a command without the variables of the machine.
    fn command(&self, args: &str) -> Command {
        let mut command = Command::new(&self.program);
        command
            .args(args.split_whitespace())
            .env_clear()
            // The help is read by lines, so it must not wrap.
            .env("COLUMNS", "10000");
        command
    }

    fn output(&self, args: &str) -> String {
        let output = self.command(args).output().expect("runs");
        String::from_utf8(output.stdout).expect("text")
    }

    /// Returns everything that programs can use of this build.
    fn surface(&self) -> Surface {
        let mut surface = Surface::new();
        self.add_commands(&mut surface);
        self.add_configuration(&mut surface);
        self.add_server(&mut surface);
        add_protocols(&self.sources.join("proto"), &mut surface);

        let crates = self.sources.join("crates");
        let client_commands = read_sources(&crates.join("cli/src")).concat();
        for variable in CLIENT_VARIABLES {
            if client_commands.contains(&format!("\"{variable}\"")) {
                surface.insert(format!("variable {variable} selects a server or task hub"));
            }
        }
        let sources = read_sources(&crates);
        for metric in RARE_METRICS {
            let (series, kind) = metric.split_once(": ").expect("a kind");
            let names = series
                .split(['{', ',', '}'])
                .filter(|name| !name.is_empty());
            let mut words: Vec<String> = names.map(|name| format!("\"{name}\"")).collect();
            words.push(format!("{kind}!("));
            let has_all = |text: &String| words.iter().all(|word| text.contains(word));
            if sources.iter().any(has_all) {
                surface.insert(format!("metric {metric}"));
            }
        }

        for (folder, name) in [("client/src", "longhaul_client"), ("sdk/src", "longhaul")] {
            let folder = crates.join(folder);
            add_module(&folder, "lib", name, &mut surface);
            for text in read_sources(&folder) {
                add_members(&text, name, &mut surface);
            }
        }
        let schema =
            fs::read(self.sources.join("deploy/chart/values.schema.json")).expect("readable");
        let schema = serde_json::from_slice(&schema).expect("JSON");
        add_chart_values("", &schema, &mut surface);
        surface
    }

    /// Adds the keys of the configuration, and the variables that set them.
    fn add_configuration(&self, surface: &mut Surface) {
        let schema = self.output("config schema");
        let schema: Value = serde_json::from_str(&schema).expect("JSON");
        for (section, keys) in members(&schema["properties"]) {
            for (key, value) in members(&keys["properties"]) {
                surface.insert(format!("configuration {section}.{key}: {}", type_of(value)));
            }
        }

        let mut by_own_variables = self.command("config show --origin");
        for (section, key, value) in settings(&self.output("config show")) {
            let variable = format!("LONGHAUL_{section}__{key}").to_uppercase();
            let value = value.trim_matches(|c: char| "\"[]{}".contains(c));
            by_own_variables.env(variable, value);
        }
        let mut by_other_variables = self.command("config show --origin");
        by_other_variables.envs(VARIABLES);
        for mut command in [by_own_variables, by_other_variables] {
            let output = command.output().expect("runs");
            let shown = String::from_utf8(output.stdout).expect("text");
            for (section, key, value) in settings(&shown) {
                let (_, origin) = value.rsplit_once("  # ").expect("an origin");
                if origin != "default" {
                    surface.insert(format!("variable {origin} sets {section}.{key}"));
                }
            }
        }
    }

    /// Adds what only a running server shows: the HTTP API, metrics and exit codes of client commands.
    fn add_server(&self, surface: &mut Surface) {
        // Accepts no connection. It is there because the metrics of traces exist only if a collector is configured.
        let collector = TcpListener::bind("127.0.0.1:0").expect("bound");
        let collector = collector.local_addr().expect("bound").to_string();
        let mut command = self.command("dev --ephemeral --port 0 --dashboard-port 0");
        command
            .env("LONGHAUL_LISTEN__PEERS", "localhost:0")
            .env(
                "LONGHAUL_TELEMETRY__OTLP_ENDPOINT",
                format!("http://{collector}"),
            )
            .stderr(Stdio::piped());
        let dev = Dev::ready(&mut command);
        let dashboard = dev.told("Dashboard").trim_start_matches("http://");
        let endpoint = format!("http://localhost:{}", dev.port());
        let client = |args: &str| {
            let mut command = self.command(args);
            command.env("LONGHAUL_ENDPOINT", &endpoint);
            command
        };

        let (_, openapi) = request(dashboard, "GET", "/openapi.json");
        add_http_api(&serde_json::from_str(&openapi).expect("JSON"), surface);
        for route in ROUTES {
            // No route has this method. The response names those that it has.
            let (head, _) = request(dashboard, "PATCH", route);
            let head = head.to_uppercase();
            let allowed = head.lines().find_map(|line| line.strip_prefix("ALLOW: "));
            for method in allowed.into_iter().flat_map(|methods| methods.split(',')) {
                surface.insert(format!("HTTP {method} {route}"));
            }
        }

        // The benchmark would delete a task hub of its own at the end, and its metrics with it. A timer that is due
        // before its turn is committed has no lateness.
        let load = format!(
            "bench run timers 1 --concurrency 1 --orchestrations {ORCHESTRATIONS} --unit-duration 0s --task-hub default \
             --timer-delay 2s --endpoint {endpoint}"
        );
        let output = self.command(&load).output().expect("runs");
        assert!(output.status.success(), "{output:?}");
        let deadline = Instant::now() + Duration::from_secs(30);
        let ended = || dev.metric("longhaul_instances_ended_total");
        while ended() < f64::from(ORCHESTRATIONS) && Instant::now() < deadline {
            // tidy: the server adds to the metrics of instances and work items every 5 s
            thread::sleep(Duration::from_millis(100));
        }
        add_metrics(&request(dashboard, "GET", "/metrics").1, surface);

        let mut add_exit = |code: Option<i32>, command: &str| {
            let code = code.expect("not killed");
            surface.insert(format!("exit code {code}: longhaul {command}"));
        };
        for command in COMMANDS {
            let output = client(command).output().expect("runs");
            add_exit(output.status.code(), command);
        }
        let watch = || {
            let mut command = client("instance list --watch");
            let mut child = command.stdout(Stdio::piped()).spawn().expect("runs");
            let output = child.stdout.take().expect("piped");
            (child, output)
        };
        let (mut child, mut output) = watch();
        output.read_exact(&mut [0]).expect("a list");
        kill_process(Pid::from_child(&child), Signal::INT).expect("ours");
        let status = child.wait().expect("it ends");
        add_exit(status.code(), "instance list --watch, interrupted");
        let (mut child, output) = watch();
        drop(output);
        let status = child.wait().expect("it ends");
        add_exit(status.code(), "instance list --watch, without a reader");
        drop(dev);
        let output = client("instance list").output().expect("runs");
        add_exit(output.status.code(), "instance list, without a server");
    }
}

/// Returns the section, key and value of each line that `longhaul config show` prints.
fn settings(shown: &str) -> Vec<(&str, &str, &str)> {
    let mut section = "";
    let mut settings = Vec::new();
    for line in shown.lines() {
        if let Some(name) = line.strip_prefix('[') {
            section = name.trim_end_matches(']');
        } else if let Some((key, value)) = line.split_once(" = ") {
            settings.push((section, key, value));
        }
    }
    settings
}

/// Returns the head and the body of an HTTP response.
fn request(address: &str, method: &str, path: &str) -> (String, String) {
    let mut stream = TcpStream::connect(address).expect("listening");
    write!(stream, "{method} {path} HTTP/1.0\r\n\r\n").expect("sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("text");
    let (head, body) = response.split_once("\r\n\r\n").expect("a head");
    (head.to_owned(), body.to_owned())
}

fn members(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns the type that a JSON schema describes.
fn type_of(schema: &Value) -> String {
    if let Some((_, name)) = text(&schema["$ref"]).rsplit_once('/') {
        return name.to_owned();
    }
    let of_kind = |kind: &Value| match text(kind) {
        "array" => format!("array of {}", type_of(&schema["items"])),
        "object" if schema["additionalProperties"].is_object() => {
            format!("map of {}", type_of(&schema["additionalProperties"]))
        }
        "" => "any".to_owned(),
        kind => kind.to_owned(),
    };
    let choices: Vec<String> = match (&schema["oneOf"], &schema["type"]) {
        (Value::Array(schemas), _) => {
            // The order means nothing, and the recorded lists have `null` first.
            let mut choices = Vec::from_iter(schemas.iter().map(type_of));
            choices.sort_by_key(|choice| choice != "null");
            choices
        }
        (_, Value::Array(kinds)) => kinds.iter().map(of_kind).collect(),
        (_, kind) => vec![of_kind(kind)],
    };
    choices.join(" or ")
}

/// Adds the values of the chart below `path`, from their JSON schema.
fn add_chart_values(path: &str, schema: &Value, surface: &mut Surface) {
    for (name, value) in members(&schema["properties"]) {
        surface.insert(format!("chart value {path}{name}"));
        add_chart_values(&format!("{path}{name}."), value, surface);
    }
}

/// Adds the calls and types of an OpenAPI description.
fn add_http_api(openapi: &Value, surface: &mut Surface) {
    let mut in_requests = BTreeSet::new();
    for (path, methods) in members(&openapi["paths"]) {
        for (method, operation) in members(methods) {
            let call = format!("HTTP {} {path}", method.to_uppercase());
            for parameter in items(&operation["parameters"]).filter(|it| it["in"] == "query") {
                let name = text(&parameter["name"]);
                surface.insert(format!("{call}?{name}: {}", type_of(&parameter["schema"])));
                if parameter["required"] == true {
                    surface.insert(format!("{call}{REQUIRES}?{name}"));
                }
            }
            let body = &operation["requestBody"];
            for (media, content) in members(&body["content"]) {
                let name = type_of(&content["schema"]);
                surface.insert(format!("{call} takes {media}: {name}"));
                in_requests.insert(name);
            }
            if body["required"] == true {
                surface.insert(format!("{call}{REQUIRES}a body"));
            }
            for (status, response) in members(&operation["responses"]) {
                surface.insert(format!("{call} returns {status}"));
                for (media, content) in members(&response["content"]) {
                    let name = type_of(&content["schema"]);
                    surface.insert(format!("{call} returns {status} {media}: {name}"));
                }
            }
            surface.insert(call);
        }
    }
    for (name, schema) in members(&openapi["components"]["schemas"]) {
        let required = if in_requests.contains(name) {
            REQUIRES
        } else {
            " always has "
        };
        add_http_type(&format!("HTTP type {name}"), schema, required, surface);
    }
}

fn add_http_type(name: &str, schema: &Value, required: &str, surface: &mut Surface) {
    surface.insert(name.to_owned());
    for part in items(&schema["allOf"]) {
        if part["$ref"].is_string() {
            surface.insert(format!("{name} has the fields of {}", type_of(part)));
        } else {
            add_http_type(name, part, required, surface);
        }
    }
    if schema["properties"].is_null() && schema["allOf"].is_null() {
        surface.insert(format!("{name}: {}", type_of(schema)));
    }
    for (field, value) in members(&schema["properties"]) {
        surface.insert(format!("{name}.{field}: {}", type_of(value)));
    }
    for field in items(&schema["required"]) {
        surface.insert(format!("{name}{required}{}", text(field)));
    }
    for value in items(&schema["enum"]) {
        surface.insert(format!("{name} can be {value}"));
    }
}

/// Adds the metrics on a page in Prometheus' text format, with the names of their labels.
fn add_metrics(page: &str, surface: &mut Surface) {
    let (mut name, mut kind) = ("", "");
    for line in page.lines() {
        if let Some(described) = line.strip_prefix("# TYPE ") {
            (name, kind) = described.split_once(' ').expect("a kind");
        } else if !line.is_empty() && !line.starts_with('#') {
            let (_, labels) = line.split_once('{').unwrap_or_default();
            let (labels, _) = labels.rsplit_once('}').unwrap_or_default();
            // Names and values of labels alternate, separated by quotation marks.
            let labels = labels.split('"').step_by(2);
            let labels = labels.map(|label| label.trim_matches(|c: char| !is_of_name(c)));
            let labels = labels.filter(|label| label.starts_with(char::is_alphabetic));
            let labels: BTreeSet<&str> = labels.filter(|label| *label != "le").collect();
            let labels = Vec::from_iter(labels).join(",");
            surface.insert(format!("metric {name}{{{labels}}}: {kind}"));
        }
    }
}

/// A line about something whose types are named relative to `scope`.
struct Typed {
    subject: String,
    types: String,
    scope: String,
}

/// Adds the messages, fields, enumerations and calls of the SDKs' services and of the Admin service, written as in
/// `tests/contract/contract.py`.
fn add_protocols(folder: &Path, surface: &mut Surface) {
    let mut lines = Vec::new();
    for package in ["", "durable-task-scheduler", "longhaul/admin/v1"] {
        for file in fs::read_dir(folder.join(package)).expect("readable") {
            let file = file.expect("readable").path();
            if file
                .extension()
                .is_some_and(|extension| extension == "proto")
            {
                let text = fs::read_to_string(file).expect("readable");
                add_protocol(&text, surface, &mut lines);
            }
        }
    }
    let is_type = |name: &str| {
        ["message", "enum"]
            .iter()
            .any(|kind| surface.contains(&format!("{kind} {name}")))
    };
    let full_name = |name: &str, scope: &str| {
        let mut scope = scope;
        loop {
            let full = format!("{scope}.{name}");
            let full = full.trim_start_matches('.');
            if scope.is_empty() || is_type(full) {
                return full.to_owned();
            }
            scope = scope.rsplit_once('.').map_or("", |(outer, _)| outer);
        }
    };
    let resolved = lines.iter().map(|line| {
        let words = line.types.split_inclusive(|c| !is_of_name(c) && c != '.');
        let words = words.map(|word| {
            let name = word.trim_end_matches(|c| !is_of_name(c));
            full_name(name, &line.scope) + &word[name.len()..]
        });
        format!("{}: {}", line.subject, words.collect::<String>())
    });
    let resolved = Vec::from_iter(resolved);
    surface.extend(resolved);
}

/// Adds the types, services and enumeration values of a `.proto` file, and its fields and calls to `lines`.
fn add_protocol(text: &str, surface: &mut Surface, lines: &mut Vec<Typed>) {
    let without_comments = text.lines().map(|line| line.split("//").next());
    let text = Vec::from_iter(without_comments.flatten()).join(" ");
    // The kind and full name of each block that is open, beginning with the package.
    let mut blocks = vec![("package", String::new())];
    for part in text.split_inclusive([';', '{', '}']) {
        let (statement, end) = part.split_at(part.len() - 1);
        let words = Vec::from_iter(statement.split_whitespace());
        let statement = words.join(" ");
        let (kind, scope) = blocks.last().cloned().expect("the package");
        let mut block = ("", scope.clone());
        match words.as_slice() {
            ["package", name] => blocks = vec![("package", (*name).to_owned())],
            ["oneof", _] => block.0 = "message",
            [new @ ("message" | "enum" | "service"), name] => {
                let name = format!("{scope}.{name}");
                let name = name.trim_start_matches('.').to_owned();
                surface.insert(format!("{new} {name}"));
                block = (*new, name);
            }
            ["rpc", ..] => {
                let parts = Vec::from_iter(statement.split(['(', ')']));
                let name = parts[0].trim_start_matches("rpc ").trim();
                lines.push(Typed {
                    subject: format!("call {scope}/{name}"),
                    types: format!("{} -> {}", parts[1], parts[3]),
                    scope,
                });
            }
            [
                "option" | "reserved" | "extensions" | "syntax" | "import",
                ..,
            ] => {}
            _ => {
                let declared = statement.split('[').next().unwrap_or_default();
                if let Some((declared, number)) = declared.split_once('=') {
                    let (declared, number) = (declared.trim(), number.trim());
                    if kind == "enum" {
                        surface.insert(format!("value {scope}.{declared} = {number}"));
                    } else {
                        let (types, name) = declared.rsplit_once(' ').expect("a type");
                        let types = types.trim_start_matches("optional ");
                        lines.push(Typed {
                            subject: format!("field {scope}.{name} = {number}"),
                            types: types.replace(", ", ",").replace(',', ", "),
                            scope,
                        });
                    }
                }
            }
        }
        match end {
            "{" => blocks.push(block),
            "}" => drop(blocks.pop()),
            _ => {}
        }
    }
}

/// Returns the texts of the Rust files below `folder`, without tests.
fn read_sources(folder: &Path) -> Vec<String> {
    let mut texts = Vec::new();
    for entry in fs::read_dir(folder).expect("readable") {
        let path = entry.expect("readable").path();
        if path.file_stem().is_some_and(|name| name == "tests") {
            continue;
        }
        if path.is_dir() {
            texts.extend(read_sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(path).expect("readable");
            let code = text.split("#[cfg(test)]\nmod tests {").next();
            texts.extend(code.map(str::to_owned));
        }
    }
    texts
}
