//! The values of settings that have a text form.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use longhaul_types::excerpt::quoted;

/// The name of a task queue, in lower case.
pub type QueueName = Arc<str>;

/// The name of a tenant. It is empty for work without one.
pub type Tenant = Arc<str>;

/// Checks the name of a task queue, and converts it to lower case.
///
/// # Errors
/// The right form.
pub fn queue_name(text: &str) -> Result<QueueName, String> {
    let is_valid = (3..=64).contains(&text.len())
        && text
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || it == b'-');
    match is_valid {
        true => Ok(text.to_ascii_lowercase().into()),
        false => Err(format!(
            "invalid task queue name {}: use 3 to 64 letters, digits or hyphens",
            quoted(text)
        )),
    }
}

/// The priority of a work item. The smallest goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Priority(u8);

impl Priority {
    /// All priorities, from the first to the last.
    pub const ALL: [Self; 5] = [Self(1), Self(2), Self(3), Self(4), Self(5)];
    /// The one that goes first.
    pub const FIRST: Self = Self(1);
    /// That of work without a priority.
    pub const DEFAULT: Self = Self(3);
    /// The one that goes last.
    pub const LAST: Self = Self(5);

    /// Returns the priority with a number from 1 to 5.
    #[must_use]
    pub fn new(number: u32) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.number() == number)
    }

    /// Returns its number.
    #[must_use]
    pub fn number(self) -> u32 {
        self.0.into()
    }

    /// Returns its index in [`Priority::ALL`].
    #[must_use]
    pub fn index(self) -> usize {
        usize::from(self.0 - 1)
    }
}

impl Default for Priority {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// A number of work items in a second, a minute or an hour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    count: u32,
    seconds: u32,
}

const UNITS: [(&str, u32); 3] = [("s", 1), ("m", 60), ("h", 3_600)];

impl Rate {
    /// Returns the rate of `count` items in 1, 60 or 3,600 seconds; `None` for other times, and for no items.
    #[must_use]
    pub fn new(count: u32, seconds: u32) -> Option<Self> {
        let is_unit = UNITS.iter().any(|(_, unit)| *unit == seconds);
        (count > 0 && is_unit).then_some(Self { count, seconds })
    }

    /// Returns the arguments of [`Rate::new`].
    #[must_use]
    pub fn parts(self) -> (u32, u32) {
        (self.count, self.seconds)
    }

    /// Returns the number of items in a second.
    #[must_use]
    pub fn per_second(self) -> f64 {
        f64::from(self.count) / f64::from(self.seconds)
    }
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parsed = text.split_once('/').and_then(|(count, unit)| {
            let (_, seconds) = UNITS.iter().find(|(name, _)| *name == unit.trim())?;
            Self::new(count.trim().parse().ok()?, *seconds)
        });
        parsed.ok_or_else(|| {
            format!(
                "invalid rate {}: use a whole number above 0 and a unit, such as 100/s, 30/m or 500/h",
                quoted(text)
            )
        })
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = UNITS.iter().find(|(_, seconds)| *seconds == self.seconds);
        write!(f, "{}/{}", self.count, unit.map_or("s", |(name, _)| name))
    }
}

/// Divides the work of a task queue into tenants.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TenantKey {
    /// By the value of this tag.
    Tag(String),
    /// By the part of the instance id before this separator.
    IdPrefix(String),
    /// Each instance is a tenant.
    Instance,
}

impl FromStr for TenantKey {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            Some(("tag", name)) if (1..=256).contains(&name.len()) => {
                Ok(Self::Tag(name.to_owned()))
            }
            Some(("id-prefix", separator)) if (1..=16).contains(&separator.len()) => {
                Ok(Self::IdPrefix(separator.to_owned()))
            }
            None if text == "instance" => Ok(Self::Instance),
            _ => Err(format!(
                "invalid tenant source {}: use tag:NAME, id-prefix:SEPARATOR or instance",
                quoted(text)
            )),
        }
    }
}

impl fmt::Display for TenantKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tag(name) => write!(f, "tag:{name}"),
            Self::IdPrefix(separator) => write!(f, "id-prefix:{separator}"),
            Self::Instance => f.write_str("instance"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_they_are_written() {
        for text in ["100/s", "1/m", "4294967295/h"] {
            assert_eq!(text.parse::<Rate>().expect(text).to_string(), text);
        }
        for text in ["tag:customer", "id-prefix::", "instance"] {
            assert_eq!(text.parse::<TenantKey>().expect(text).to_string(), text);
        }
        assert_eq!(queue_name("Pay-2").as_deref(), Ok("pay-2"));
    }

    #[test]
    fn wrong_values_are_rejected_with_the_right_form() {
        for text in ["100", "0/s", "-1/s", "0.5/s", "5/d", "/s", ""] {
            assert!(text.parse::<Rate>().expect_err(text).contains("100/s"));
        }
        for text in ["customer", "tag:", "id-prefix:", "instance:x"] {
            assert!(
                text.parse::<TenantKey>()
                    .expect_err(text)
                    .contains("tag:NAME")
            );
        }
        for text in ["ab", "a_b", "zahlungsübersicht", &"a".repeat(65)] {
            assert!(queue_name(text).expect_err(text).contains("3 to 64"));
        }
        assert_eq!([0, 6].map(Priority::new), [None; 2]);
    }
}
