//! Keys and sections as data, and the macro that derives them from the entries in `settings.rs`.

use toml::de::DeValue;

use super::Config;
use super::limit::Limit;
use super::settings::SECTIONS;

/// One setting.
pub(super) struct Key {
    /// `section.key`.
    pub(super) path: &'static str,
    /// Its text in the reference page: first what the key sets, then unit, default and effect.
    pub(super) doc: &'static str,
    /// Accepted values, as the end of "is not …".
    pub(super) expected: &'static str,
    /// Whether its value is a duration, or has some.
    pub(super) has_durations: bool,
    /// Returns the limit of its value, if it has one.
    pub(super) limit: fn() -> Option<Limit<Config>>,
    pub(super) set_text: fn(&mut Config, &str) -> Option<()>,
    pub(super) set_toml: fn(&mut Config, &DeValue<'_>) -> Option<()>,
    /// Returns its value in TOML.
    pub(super) toml: fn(&Config) -> String,
}

/// A section of the configuration file.
pub(super) struct Section {
    pub(super) name: &'static str,
    pub(super) doc: &'static str,
    pub(super) keys: &'static [Key],
}

impl Key {
    /// Returns its text, followed by its limit.
    pub(super) fn description(&self) -> String {
        match (self.limit)() {
            Some(limit) => format!("{} Must be {}.", self.doc, limit.text),
            None => self.doc.to_owned(),
        }
    }

    /// Returns the part of the path after the section.
    pub(super) fn name(&self) -> &'static str {
        self.path
            .split_once('.')
            .map_or(self.path, |(_, name)| name)
    }

    /// Returns the environment variable that sets it.
    pub(super) fn variable(&self) -> String {
        variable(self.path)
    }
}

/// Returns the environment variable for the path of a key.
pub(super) fn variable(path: &str) -> String {
    let name = path.to_ascii_uppercase().replace('.', "__");
    format!("{VARIABLE_PREFIX}{name}")
}

/// Prefix of Longhaul's environment variables.
pub(super) const VARIABLE_PREFIX: &str = "LONGHAUL_";

/// Variables of Azure's emulator and of the chart, each with the key that it sets.
pub(super) const ALIASES: [(&str, &str); 3] = [
    ("DTS_TASK_HUB_NAMES", "hubs.create"),
    ("DTS_USE_DYNAMIC_TASK_HUBS", "hubs.dynamic"),
    // Without `__`, so that an image of an earlier release ignores it.
    ("LONGHAUL_INITIAL_PARTITIONS", "cluster.initial_partitions"),
];

/// Sets `telemetry.log_level`. Other Rust programs read this variable too.
pub(super) const RUST_LOG: &str = "RUST_LOG";

/// Returns the key with this path.
pub(super) fn find(path: &str) -> Option<&'static Key> {
    all().find(|key| key.path == path)
}

/// Returns every key, in the order of the file.
pub(super) fn all() -> impl Iterator<Item = &'static Key> {
    SECTIONS.iter().flat_map(|section| section.keys)
}

/// Declares [`Config`], a type for each of its sections, their defaults, and [`SECTIONS`].
macro_rules! settings {
    ($(
        $(#[doc = $section_doc:literal])+
        $section:ident: $Section:ident {$(
            $(#[doc = $doc:literal])+
            $key:ident: $Value:ty = $default:literal $(, $limit:expr)?;
        )+}
    )+) => {
        /// The configuration of a node.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct Config {
            $($(#[doc = $section_doc])+ pub $section: $Section,)+
        }

        impl Config {
            /// Returns the defaults of `longhaul server`.
            #[must_use]
            pub fn server() -> Self {
                Self { $($section: $Section::default(),)+ }
            }
        }

        $(
            $(#[doc = $section_doc])+
            #[derive(Debug, Clone, PartialEq, Eq)]
            pub struct $Section {
                $($(#[doc = $doc])+ pub $key: $Value,)+
            }

            impl Default for $Section {
                fn default() -> Self {
                    Self { $($key: $crate::value::constant(concat!($default)),)+ }
                }
            }
        )+

        /// The whole configuration.
        pub(super) static SECTIONS: &[$crate::keys::Section] = &[$($crate::keys::Section {
            name: stringify!($section),
            doc: concat!($($section_doc),+).trim_ascii(),
            keys: &[$($crate::keys::Key {
                path: concat!(stringify!($section), ".", stringify!($key)),
                doc: concat!($($doc),+).trim_ascii(),
                expected: <$Value as $crate::Value>::EXPECTED,
                has_durations: <$Value as $crate::Value>::HAS_DURATIONS,
                limit: || None$(.or_else(|| {
                    let limit: $crate::limit::Limit<$Value> = $limit;
                    let admits = move |config: &Config| (limit.admits)(&config.$section.$key);
                    Some(that_is(limit.text, admits))
                }))?,
                set_text: |config, text| $crate::Value::from_text(text).map(|it| config.$section.$key = it),
                set_toml: |config, value| $crate::Value::from_toml(value).map(|it| config.$section.$key = it),
                toml: |config| $crate::Value::to_toml(&config.$section.$key),
            },)+],
        },)+];
    };
}
pub(super) use settings;
