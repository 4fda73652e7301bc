//! Repeats a measurement in rounds, and selects the median round.

use std::num::NonZeroUsize;

use longhaul_bench::output::{Measured, Rows, rounded};
use serde::Serialize;

/// Measures `count` rounds one after another, and returns them in this order.
pub(super) async fn repeat<R>(
    what: &str,
    count: NonZeroUsize,
    mut round: impl AsyncFnMut(Order) -> anyhow::Result<R>,
) -> anyhow::Result<Vec<R>> {
    let mut rounds = Vec::with_capacity(count.get());
    for nth in 1..=count.get() {
        eprintln!("{what}, round {nth} of {count}");
        rounds.push(round(Order::of_round(nth)).await?);
    }
    Ok(rounds)
}

/// Returns the median round by this figure. `rounds` must not be empty.
pub(super) fn middle<R>(mut rounds: Vec<R>, figure: impl Fn(&R) -> Option<f64>) -> R {
    let figure = |round: &R| figure(round).unwrap_or_default();
    rounds.sort_by(|a, b| figure(a).total_cmp(&figure(b)));
    rounds.swap_remove(rounds.len() / 2)
}

/// The measurements of one part in one round.
pub(super) trait Round: Clone + Measured {
    /// Returns the ratios of the part. The first one is the most important, and selects the median round.
    fn ratios(&self) -> Vec<Ratio>;
}

/// A ratio or another result of a round.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Ratio {
    pub(super) label: &'static str,
    /// `None` if it could not be measured.
    pub(super) value: Option<f64>,
    /// The base of the ratio, or the unit.
    pub(super) of: &'static str,
}

/// The order in which a round measures the sides of its ratios. It alternates between rounds, because machines slow
/// down under a long load and the last side would always have the worst result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Forwards,
    Backwards,
}

impl Order {
    fn of_round(nth: usize) -> Self {
        match nth % 2 {
            1 => Self::Forwards,
            _ => Self::Backwards,
        }
    }

    /// Returns `sides` in this order. Applying it twice restores the original order.
    pub(super) fn of<T, const N: usize>(self, mut sides: [T; N]) -> [T; N] {
        if self == Self::Backwards {
            sides.reverse();
        }
        sides
    }
}

/// The measurements of a part in all rounds.
#[derive(Debug, Serialize)]
pub(super) struct Rounds<R> {
    /// The median round.
    middle: R,
    /// All rounds, in the order of measurement.
    rounds: Vec<R>,
}

impl<R: Round> Rounds<R> {
    pub(super) async fn measure(
        what: &str,
        count: NonZeroUsize,
        round: impl AsyncFnMut(Order) -> anyhow::Result<R>,
    ) -> anyhow::Result<Self> {
        Ok(Self::of(repeat(what, count, round).await?))
    }

    /// Selects the median round. `rounds` must not be empty.
    fn of(rounds: Vec<R>) -> Self {
        let first = |round: &R| round.ratios().first()?.value;
        Self {
            middle: middle(rounds.clone(), first),
            rounds,
        }
    }
}

impl<R: Round> Measured for Rounds<R> {
    fn is_clean(&self) -> bool {
        self.rounds.iter().all(R::is_clean)
    }

    /// Returns one line per ratio, with its values in all rounds, followed by the measurements of the median round.
    fn rows(&self) -> Rows {
        let ratios = self.middle.ratios().into_iter().enumerate();
        let lines = ratios.map(|(nth, Ratio { label, value, of })| {
            let all = self
                .rounds
                .iter()
                .map(|round| shown(round.ratios()[nth].value));
            let all: Vec<String> = all.collect();
            (
                label,
                format!("{} {of}  ({})", shown(value), all.join(", ")),
            )
        });
        lines.chain(self.middle.rows()).collect()
    }
}

fn shown(value: Option<f64>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| rounded(value).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Clone, Serialize)]
    struct Two(Option<f64>, f64);

    impl Round for Two {
        fn ratios(&self) -> Vec<Ratio> {
            let ratio = |label, value| Ratio {
                label,
                value,
                of: "of it",
            };
            vec![ratio("first", self.0), ratio("second", Some(self.1))]
        }
    }

    impl Measured for Two {
        fn rows(&self) -> Rows {
            vec![("more", String::new())]
        }

        fn is_clean(&self) -> bool {
            self.1 > 0.0
        }
    }

    #[test]
    fn sides_are_measured_from_either_end() {
        let order = |nth| Order::of_round(nth).of([1, 2, 3]);
        assert_eq!(
            [order(1), order(2), order(3)],
            [[1, 2, 3], [3, 2, 1], [1, 2, 3]]
        );
        assert_eq!(Order::Backwards.of(order(2)), [1, 2, 3]);
    }

    #[test]
    fn the_report_has_the_median_round_and_the_ratios_of_all() {
        let rounds = Rounds::of(vec![
            Two(Some(0.5), 7.0),
            Two(Some(0.25), 8.0),
            Two(None, 9.0),
        ]);
        let lines: Vec<String> = rounds
            .rows()
            .into_iter()
            .map(|(label, text)| format!("{label}: {text}"))
            .collect();
        assert_eq!(
            lines,
            [
                "first: 0.25 of it  (0.5, 0.25, -)",
                "second: 8 of it  (7, 8, 9)",
                "more: "
            ]
        );
        assert!(rounds.is_clean());
        assert!(!Rounds::of(vec![Two(Some(1.0), 1.0), Two(Some(1.0), 0.0)]).is_clean());
    }
}
