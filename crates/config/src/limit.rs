//! Limits of single values. Each has a text, which ends the sentence "Must be …".

use std::cmp::Ordering;
use std::fmt::Display;
use std::time::Duration;

use crate::value::{Value, constant};

/// The values that a key admits.
pub(super) struct Limit<V> {
    pub(super) text: String,
    pub(super) admits: Box<dyn Fn(&V) -> bool>,
}

impl<V> Limit<V> {
    /// Appends a reason to the text.
    pub(super) fn because(mut self, reason: &str) -> Self {
        self.text = format!("{}, {reason}", self.text);
        self
    }
}

/// Admits the values for which `admits` returns true.
pub(super) fn that_is<V>(text: impl Display, admits: impl Fn(&V) -> bool + 'static) -> Limit<V> {
    Limit {
        text: text.to_string(),
        admits: Box::new(admits),
    }
}

/// Admits all values but those on one side of a bound. `auto` is on neither side.
fn not<V: Value + PartialOrd>(side: Ordering, bound: impl Display) -> impl Fn(&V) -> bool {
    let bound: V = constant(&bound.to_string());
    move |value| value.partial_cmp(&bound) != Some(side)
}

pub(super) fn at_least<V: Value + PartialOrd + 'static>(min: impl Display + 'static) -> Limit<V> {
    that_is(format!("at least {min}"), not(Ordering::Less, min))
}

pub(super) fn at_most<V: Value + PartialOrd + 'static>(max: impl Display + 'static) -> Limit<V> {
    that_is(format!("at most {max}"), not(Ordering::Greater, max))
}

pub(super) fn within<V: Value + PartialOrd + 'static>(
    min: impl Display,
    max: impl Display,
) -> Limit<V> {
    let range = constant::<V>(&min.to_string())..=constant(&max.to_string());
    that_is(format!("from {min} to {max}"), move |value| {
        range.contains(value)
    })
}

pub(super) fn zero_or_at_least(min: &'static str) -> Limit<Duration> {
    let Limit { text, admits } = at_least(min);
    that_is(format!("{text}, or 0s"), move |value: &Duration| {
        value.is_zero() || admits(value)
    })
}
