//! Reads values from a file, the environment and flags, and records the origin of each.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};

use longhaul_types::{duration, excerpt};
use toml::de::{DeTable, DeValue};

use super::keys::{self, Key};
use super::problem::{Problem, did_you_mean, none_of};
use super::settings::is_partition_count;
use super::value::{LogLevel, Value};
use super::{Config, ConfigError, misspelt, otel};

/// A configuration, with the origin of each value that is not a default.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loaded {
    /// The values.
    pub config: Config,
    /// Messages about values that may be meant otherwise, and about environment variables that are ignored. These are no
    /// errors, because the variables may be meant for other programs.
    pub warnings: Vec<Problem>,
    origins: BTreeMap<&'static str, Origin>,
}

/// Where a value was set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    /// It was not set.
    Default,
    /// A line of the file.
    File {
        /// The file.
        path: PathBuf,
        /// The number of the line, from 1.
        line: usize,
    },
    /// An environment variable.
    Variable(String),
    /// A flag, including its dashes.
    Flag(&'static str),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File { path, line } => write!(f, "{}, line {line}", path.display()),
            Self::Variable(name) => f.write_str(name),
            Self::Flag(flag) => f.write_str(flag),
        }
    }
}

impl Loaded {
    /// Creates a configuration whose values all count as defaults.
    #[must_use]
    pub fn of(config: Config) -> Self {
        Self {
            config,
            warnings: Vec::new(),
            origins: BTreeMap::new(),
        }
    }

    /// Overrides `defaults` with the values of `file`, and these with the environment. The caller then applies flags
    /// with [`Loaded::set`], and calls [`Loaded::validate`].
    ///
    /// # Errors
    /// The file cannot be read, or there are unknown keys or invalid values. The error lists all of them.
    pub fn read(
        defaults: Config,
        file: Option<&Path>,
        environment: impl Iterator<Item = (String, String)>,
    ) -> Result<Self, ConfigError> {
        match file.map(|path| (path, crate::text_file::decoded(path))) {
            None => Self::of(defaults).with(None, environment, Vec::new()),
            Some((path, Ok(text))) => Self::parse(defaults, path, &text, environment),
            Some((path, Err(error))) => {
                let unread = Problem(format!(
                    "cannot read the configuration file {}: {error}",
                    path.display()
                ));
                Self::of(defaults).with(None, environment, vec![unread])
            }
        }
    }

    /// Does the same with the text of a file; `path` is its name in messages.
    ///
    /// # Errors
    /// There are unknown keys or invalid values. The error lists all of them.
    pub fn parse(
        defaults: Config,
        path: &Path,
        text: &str,
        environment: impl Iterator<Item = (String, String)>,
    ) -> Result<Self, ConfigError> {
        Self::of(defaults).with(Some((path, text)), environment, Vec::new())
    }

    fn with(
        mut self,
        file: Option<(&Path, &str)>,
        environment: impl Iterator<Item = (String, String)>,
        mut problems: Vec<Problem>,
    ) -> Result<Self, ConfigError> {
        if let Some((path, text)) = file {
            self.read_file(path, text, &mut problems);
        }
        self.read_environment(environment, &mut problems);
        none_of(problems)?;
        let is_default = *self.origin("cluster.partitions") == Origin::Default;
        let cluster = &mut self.config.cluster;
        if is_default && is_partition_count(&cluster.initial_partitions) {
            cluster.partitions = cluster.initial_partitions;
        }
        self.warnings
            .extend(self.config.auth.risks().into_iter().map(Problem));
        Ok(self)
    }

    /// Sets one value from a flag.
    ///
    /// # Panics
    /// There is no such key.
    pub fn set(&mut self, path: &str, flag: &'static str, change: impl FnOnce(&mut Config)) {
        let key = keys::find(path).expect("flags set keys that exist");
        change(&mut self.config);
        self.origins.insert(key.path, Origin::Flag(flag));
    }

    /// Returns where the value of a key was set.
    #[must_use]
    pub fn origin(&self, path: &str) -> &Origin {
        self.origins.get(path).unwrap_or(&Origin::Default)
    }

    /// Returns whether any key of a section is set, even if to its default.
    #[must_use]
    pub fn sets_section(&self, section: &str) -> bool {
        let mut paths = self.origins.keys();
        paths.any(|path| path.split('.').next() == Some(section))
    }

    /// Checks the limits of all values, and the relations between them.
    ///
    /// # Errors
    /// Some are violated. The error lists all of them, with the keys and where their values were set.
    pub fn validate(&self) -> Result<(), ConfigError> {
        none_of(super::validate::problems(self))
    }

    /// Prints the warnings to standard error, for commands that write no logs.
    pub fn print_warnings(&self) {
        for warning in &self.warnings {
            eprintln!("longhaul: warning: {warning}");
        }
    }

    /// Returns the same without passwords.
    #[must_use]
    pub fn without_secrets(mut self) -> Self {
        self.config = self.config.without_secrets();
        self
    }

    /// Returns the configuration as a file, with the origin of each value if `with_origins` is set.
    #[must_use]
    pub fn show(&self, with_origins: bool) -> String {
        super::document::file(&self.config, |key| {
            let comment = with_origins.then(|| format!("# {}", self.origin(key.path)));
            comment.unwrap_or_default()
        })
    }

    fn read_file(&mut self, path: &Path, text: &str, problems: &mut Vec<Problem>) {
        let document = match DeTable::parse(text) {
            Ok(document) => document,
            Err(error) => {
                let mut error_text = error.to_string();
                // The parser's text quotes the line.
                if may_have_secret(&error_text) || excerpt::message(&error_text) != error_text {
                    let before = error.span().and_then(|span| text.get(..span.start));
                    let line = before.unwrap_or_default().matches('\n').count() + 1;
                    error_text = format!("TOML parse error at line {line}: {}", error.message());
                }
                let error = error_text;
                let error = error.trim_end();
                return problems.push(Problem(format!("{}: {error}", path.display())));
            }
        };
        let location = |span: Range<usize>| Origin::File {
            path: path.to_owned(),
            line: text[..span.start].matches('\n').count() + 1,
        };
        for (section, values) in document.get_ref() {
            let Some(values) = values.get_ref().as_table() else {
                let keys = keys::all().map(|key| key.path.to_owned());
                problems.push(unknown(&location(section.span()), section.get_ref(), keys));
                continue;
            };
            if !super::settings::SECTIONS
                .iter()
                .any(|known| known.name == section.get_ref())
            {
                let names = super::settings::SECTIONS
                    .iter()
                    .map(|known| format!("[{}]", known.name));
                let found = format!("[{}]", section.get_ref());
                problems.push(unknown(&location(section.span()), &found, names));
                continue;
            }
            for (name, value) in values {
                let name_path = format!("{}.{}", section.get_ref(), name.get_ref());
                let origin = location(name.span());
                match keys::find(&name_path) {
                    Some(key) => {
                        let set = (key.set_toml)(&mut self.config, value.get_ref());
                        match ambiguous_duration(key, &origin, strings(value.get_ref())) {
                            Some(problem) => problems.push(problem),
                            None => {
                                self.settle(key, set, origin, &shown(value.get_ref()), problems)
                            }
                        }
                    }
                    None if let Some(advice) = super::removed::advice(&name_path) => {
                        problems.push(Problem(format!("{origin}: {advice}")));
                    }
                    None => {
                        let keys = keys::all().map(|key| key.path.to_owned());
                        problems.push(unknown(&origin, &name_path, keys));
                    }
                }
            }
        }
    }

    fn read_environment(
        &mut self,
        environment: impl Iterator<Item = (String, String)>,
        problems: &mut Vec<Problem>,
    ) {
        let environment: BTreeMap<String, String> = environment.collect();
        for (variable, path) in keys::ALIASES {
            let value = environment.get(variable).filter(|value| !value.is_empty());
            if let (Some(value), Some(key)) = (value, keys::find(path)) {
                self.set_variable(key, variable, value, problems);
            }
        }
        self.read_rust_log(&environment);
        self.read_otel(&environment);
        for (variable, value) in &environment {
            // Variables without `__` are usually not settings: Kubernetes sets some that are named after a service.
            if !variable.starts_with(keys::VARIABLE_PREFIX) || !variable.contains("__") {
                let is_alias = keys::ALIASES.iter().any(|(alias, _)| alias == variable);
                let meant = misspelt::meant(variable).filter(|_| !is_alias);
                self.warnings.extend(meant.map(|meant| {
                    Problem(format!(
                        "the environment variable {variable} is not a known setting; did you mean {meant}?"
                    ))
                }));
                continue;
            }
            match keys::all().find(|key| key.variable() == *variable) {
                Some(key) => self.set_variable(key, variable, value, problems),
                None if let Some(advice) = super::removed::advice(variable) => {
                    problems.push(Problem(format!("the environment variable {advice}")));
                }
                None => problems.push(Problem(format!(
                    "the environment variable {variable} is not a known setting{}",
                    did_you_mean(variable, keys::all().map(Key::variable))
                ))),
            }
        }
    }

    fn read_rust_log(&mut self, environment: &BTreeMap<String, String>) {
        let Some(levels) = environment.get(keys::RUST_LOG).filter(|it| !it.is_empty()) else {
            return;
        };
        match LogLevel::from_text(levels) {
            Some(levels) => self.set_shared("telemetry.log_level", keys::RUST_LOG, |config| {
                config.telemetry.log_level = levels;
            }),
            None => self.warnings.push(Problem(format!(
                "{}: {levels:?} is not {}, so it is ignored",
                keys::RUST_LOG,
                LogLevel::EXPECTED
            ))),
        }
    }

    fn read_otel(&mut self, environment: &BTreeMap<String, String>) {
        let found = otel::collector(environment);
        if let Some((variable, endpoint)) = found.endpoint {
            self.set_shared("telemetry.otlp_endpoint", variable, |config| {
                config.telemetry.otlp_endpoint = endpoint;
            });
        }
        if let Some((variable, percent)) = found.percent {
            self.set_shared("telemetry.trace_percent", variable, |config| {
                config.telemetry.trace_percent = percent;
            });
        }
        if let Some((variable, protocol)) = found.protocol {
            self.set_shared("telemetry.otlp_protocol", variable, |config| {
                config.telemetry.otlp_protocol = protocol;
            });
        }
        self.warnings
            .extend(found.warnings.into_iter().map(Problem));
    }

    /// Sets a value from a variable that other programs read too.
    fn set_shared(&mut self, path: &'static str, variable: &str, change: impl FnOnce(&mut Config)) {
        change(&mut self.config);
        self.origins
            .insert(path, Origin::Variable(variable.to_owned()));
    }

    fn set_variable(
        &mut self,
        key: &'static Key,
        variable: &str,
        value: &str,
        problems: &mut Vec<Problem>,
    ) {
        let set = (key.set_text)(&mut self.config, value);
        let origin = Origin::Variable(variable.to_owned());
        let values = value.split(',').filter_map(|it| it.rsplit('=').next());
        match ambiguous_duration(key, &origin, values.collect()) {
            Some(problem) => problems.push(problem),
            None => self.settle(key, set, origin, &format!("{value:?}"), problems),
        }
    }

    fn settle(
        &mut self,
        key: &'static Key,
        set: Option<()>,
        origin: Origin,
        value: &str,
        problems: &mut Vec<Problem>,
    ) {
        match set {
            Some(()) => {
                self.origins.insert(key.path, origin);
            }
            None if key.path.starts_with("backup.") && ["url", "options"].contains(&key.name())
                || may_have_secret(value) =>
            {
                problems.push(Problem(format!(
                    "{origin}: {}: the value (not shown, because it may have a secret) is not {}",
                    key.path, key.expected
                )));
            }
            None => problems.push(Problem(format!(
                "{origin}: {}: {} is not {}",
                key.path,
                excerpt::of(value),
                key.expected
            ))),
        }
    }
}

/// Returns the problem if one of the texts in a value is an ambiguous duration, such as `5M`.
fn ambiguous_duration(key: &Key, origin: &Origin, texts: Vec<&str>) -> Option<Problem> {
    let mut texts = texts.into_iter().filter(|_| key.has_durations);
    let ambiguous = texts.find_map(|text| duration::check_unambiguous(text).err())?;
    Some(Problem(format!("{origin}: {}: {ambiguous}", key.path)))
}

fn unknown(location: &Origin, name: &str, known: impl Iterator<Item = String>) -> Problem {
    let name = excerpt::of(name);
    Problem(format!(
        "{location}: there is no {name}{}",
        did_you_mean(&name, known)
    ))
}

/// Returns whether a text may have a credential: a URL with a user or a query, or an option that is named like one.
fn may_have_secret(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    let names = ["secret", "password", "token", "_key", "sas"];
    text.contains("://") && text.contains(['@', '?']) || names.iter().any(|it| text.contains(it))
}

/// Returns the strings in a value and in its tables.
fn strings<'a>(value: &'a DeValue<'_>) -> Vec<&'a str> {
    match value.as_table() {
        Some(table) => table
            .values()
            .flat_map(|it| strings(it.get_ref()))
            .collect(),
        None => Vec::from_iter(value.as_str()),
    }
}

/// Returns a value as it is shown in messages.
fn shown(value: &DeValue<'_>) -> String {
    match value {
        DeValue::String(text) => format!("{text:?}"),
        DeValue::Integer(number) => number.as_str().to_owned(),
        DeValue::Float(number) => number.as_str().to_owned(),
        DeValue::Boolean(value) => value.to_string(),
        DeValue::Datetime(_) => "a date".to_owned(),
        DeValue::Array(_) => "this list".to_owned(),
        DeValue::Table(_) => "a section".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str, variables: &[(&str, &str)]) -> Result<Loaded, ConfigError> {
        let variables = variables
            .iter()
            .map(|(name, value)| (format!("LONGHAUL_{name}"), (*value).to_owned()));
        Loaded::parse(Config::server(), Path::new("a.toml"), text, variables)
    }

    #[test]
    fn ambiguous_durations_are_rejected_with_both_spellings() {
        for (text, variables, location) in [
            (
                "[backup]\nkeep = '6M'",
                &[][..],
                "a.toml, line 2: backup.keep",
            ),
            (
                "[retention]\ndefault_after = '6M'",
                &[],
                "retention.default_after",
            ),
            (
                "[retention]\nfailed_after = '6M'",
                &[],
                "retention.failed_after",
            ),
            (
                "[retention.hubs.a]\nfailed_after = '6M'",
                &[],
                "retention.hubs",
            ),
            (
                "",
                &[("RETENTION__HUBS", "a=1d,b=6M")],
                "LONGHAUL_RETENTION__HUBS: retention.hubs",
            ),
        ] {
            let error = parse(text, variables).expect_err(location).to_string();
            let expected =
                format!("{location}: \"6M\" is ambiguous; write 6m for minutes, or 6months");
            assert!(error.contains(&expected), "{error}");
        }
        let unrelated = parse("[node]\ndata_dir = '6M'", &[]).expect("valid");
        assert_eq!(unrelated.warnings, []);
    }

    #[test]
    fn errors_quote_only_the_beginning_of_a_value() {
        let long = "x".repeat(10_000);
        for line in [
            format!("keep = '{long}'"),
            format!("{long} = 1"),
            format!("keep = {long}"),
        ] {
            let error = parse(&format!("[backup]\n{line}"), &[])
                .expect_err("invalid")
                .to_string();
            assert!(error.contains("line 2") && error.len() < 500, "{error}");
        }
    }

    #[test]
    fn errors_show_no_credentials() {
        let dir = tempfile::tempdir().expect("created");
        let file = dir.path().join("longhaul.toml");
        let variable =
            |name: &str, value: &str| Some((format!("LONGHAUL_{name}"), value.to_owned()));
        for (text, variable) in [
            ("[backup]\nurl = 's3://id:hunter2@acme/a'", None),
            ("[backup]\nurl = 'id:hunter2'", None),
            ("[backup]\nurl = az://acme/a?sig=hunter2", None),
            ("[backup]\noptions = { access_key = hunter2 }", None),
            ("", variable("BACKUP__URL", "s3://id:hunter2@acme/a")),
            ("", variable("BACKUP__OPTIONS", "{ a = hunter2 }")),
            (
                "",
                variable("TELEMETRY__OTLP_ENDPOINT", "ftp://id:hunter2@acme"),
            ),
        ] {
            std::fs::write(&file, text).expect("written");
            let read = Loaded::read(Config::dev(), Some(&file), variable.into_iter());
            let error = read.map(drop).expect_err(text).to_string();
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
