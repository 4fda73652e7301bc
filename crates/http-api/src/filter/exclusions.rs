//! Lists the exclusions of a filter, with the spellings that the user may have meant instead.
//!
//! Values are read literally, so `-tag:region=EU` is valid and usually excludes nothing. Only a search can tell.

use longhaul_engine::InstanceView;
use longhaul_engine::search::{Condition, Text};
use longhaul_http_types::{Time, Zone};
use longhaul_types::InstanceId;

use super::words::{self, Word};
use super::{Clock, Filter, quotes};

/// The fields whose values are free text. The others reject a misspelled value.
const FIELDS: [&str; 9] = [
    "id",
    "name",
    "version",
    "tag",
    "parent",
    "error",
    "last-error",
    "custom",
    "input",
];

/// Characters with which other products separate alternatives.
const SEPARATORS: [char; 3] = [',', ';', '|'];

/// One value that a filter excludes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Exclusion {
    /// Position of its term in the filter.
    pub(crate) position: usize,
    /// A term that excludes only this value.
    pub(crate) term: String,
    /// The terms that may have been meant; empty if there are none.
    pub(crate) respelled: Vec<String>,
}

impl Filter {
    /// Returns the excluded values. `selected` are some of the instances that the filter selects, which show the right case.
    pub(crate) fn exclusions(&self, selected: &[InstanceView]) -> Vec<Exclusion> {
        let mut exclusions = Vec::new();
        for (position, term) in self.terms.iter().enumerate() {
            let Some(word) = excluding_word(&term.text) else {
                continue;
            };
            let terms = match word.is_of(&["name"]) && word.alternatives.len() > 1 {
                true => {
                    let names = word.alternatives.iter().filter(|it| !it.value.is_empty());
                    names
                        .map(|it| negated("name", &it.value, it.goes_on))
                        .collect()
                }
                false => vec![word.written],
            };
            exclusions.extend(terms.into_iter().map(|term| Exclusion {
                position,
                respelled:
                    excluding_word(&term).map_or_else(Vec::new, |it| respelled(&it, selected)),
                term,
            }));
        }
        exclusions
    }

    /// Returns the filter without its exclusions.
    pub(crate) fn without_exclusions(&self) -> Self {
        let excluded = Vec::from_iter(self.terms.iter().filter_map(|it| excluded_by(&it.text)));
        let mut filter = self.clone();
        filter
            .conditions
            .retain(|it| !matches!(it, Condition::Not(it) if excluded.contains(it)));
        filter
    }

    /// Returns a filter for those of its instances that a negated term would exclude; `None` if the term is invalid.
    pub(crate) fn narrowed_to(&self, term: &str) -> Option<Self> {
        let mut filter = self.clone();
        // These fields of a filter use an index.
        match excluded_by(term)? {
            Condition::Tag(tag) => filter.tags.push(tag),
            Condition::Id(Text::Exact(id)) if self.id.is_none() => {
                filter.id = Some(InstanceId::trusted(id));
            }
            Condition::Id(Text::Beginning(prefix)) if self.id_prefix.is_empty() => {
                filter.id_prefix = prefix;
            }
            condition => filter.conditions.push(condition),
        }
        Some(filter)
    }
}

fn excluding_word(term: &str) -> Option<Word> {
    let word = words::split(term).ok()?.pop()?;
    (word.is_negated && word.is_of(&FIELDS) && !word.is_any_last_error()).then_some(word)
}

/// Returns the condition that the instances meet which a term excludes.
fn excluded_by(term: &str) -> Option<Condition> {
    // None of the fields has times.
    let clock = Clock {
        now: Time::new(0, 0),
        zone: Zone::default(),
    };
    let mut filter = Filter::default();
    filter.take(&excluding_word(term)?, &clock).ok()?;
    filter.conditions.pop().map(Condition::negated)
}

/// Returns the terms that a word may have been meant as: one for each listed value, with `=` in tags, and in the right case.
pub(super) fn respelled(word: &Word, selected: &[InstanceView]) -> Vec<String> {
    let Some((field, _)) = &word.field else {
        return Vec::new();
    };
    let field = field.to_ascii_lowercase();
    let written = format!("{}{}", word.value, if word.goes_on { "*" } else { "" });
    let (mut values, mut key) = (Vec::new(), None);
    for part in written
        .split(SEPARATORS)
        .map(str::trim)
        .filter(|it| !it.is_empty())
    {
        let pair = part.split_once('=').or_else(|| part.split_once(':'));
        let value = match (pair.filter(|_| field == "tag"), key) {
            (Some((own_key, "")), _) => own_key.to_owned(),
            (Some((own_key, value)), _) => format!("{}={value}", key.insert(own_key)),
            (None, Some(key)) => format!("{key}={part}"),
            (None, None) => part.to_owned(),
        };
        values.push(in_known_case(&field, &value, selected).unwrap_or(value));
    }
    if values == [written.as_str()] {
        return Vec::new();
    }
    let terms = values.iter().map(|value| match value.strip_suffix('*') {
        Some(prefix) => negated(&field, prefix, true),
        None => negated(&field, value, false),
    });
    terms.collect()
}

/// Returns the value as an instance has it, if it is the same apart from its case.
fn in_known_case(field: &str, value: &str, selected: &[InstanceView]) -> Option<String> {
    let same = |known: &str| known.eq_ignore_ascii_case(value).then(|| known.to_owned());
    selected.iter().find_map(|view| match field {
        "id" => same(view.key.id.as_str()),
        "name" => same(&view.name),
        "version" => same(view.version.as_deref()?),
        "parent" => same(view.parent.as_ref()?.as_str()),
        "tag" => {
            let mut tags = view.tags.as_deref()?.iter();
            tags.find_map(|(key, value)| same(key).or_else(|| same(&format!("{key}={value}"))))
        }
        _ => None,
    })
}

/// Returns the term that excludes a value, or all values that begin with it.
fn negated(field: &str, value: &str, is_prefix: bool) -> String {
    let is_plain =
        |it: char| it.is_alphanumeric() || "._-".contains(it) || (it == '=' && field == "tag");
    let value = match value.chars().all(is_plain) {
        true => value.to_owned(),
        false => quotes::quoted(value),
    };
    format!("-{field}:{value}{}", if is_prefix { "*" } else { "" })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clock() -> Clock {
        Clock {
            now: Time::new(0, 0),
            zone: Zone::default(),
        }
    }

    fn parse(text: &str) -> Filter {
        Filter::parse(text, &clock()).expect(text)
    }

    #[test]
    fn lists_and_colons_are_respelled_as_valid_terms() {
        for (typed, expected) in [
            ("-tag:region=eu,us", "-tag:region=eu -tag:region=us"),
            ("-tag:region:eu", "-tag:region=eu"),
            ("-tag:region=eu|us*", "-tag:region=eu -tag:region=us*"),
            ("-tag:region=eu,team=pay", "-tag:region=eu -tag:team=pay"),
            ("-tag:region,team", "-tag:region -tag:team"),
            ("-tag:region=", "-tag:region"),
            ("-id:x,y", "-id:x -id:y"),
            ("-id:\"a:1, b\"", "-id:\"a:1\" -id:b"),
            ("-last-error:502,503", "-last-error:502 -last-error:503"),
            ("-tag:url=\"http://a\"", ""),
            ("-id:x*", ""),
        ] {
            let filter = Filter::parse_stored(typed, &clock()).expect(typed);
            let exclusions = filter.exclusions(&[]);
            let respelled = exclusions[0].respelled.join(" ");
            assert_eq!(respelled, expected, "{typed}");
            assert!(
                parse(&respelled)
                    .terms
                    .iter()
                    .all(|it| it.warning.is_none()),
                "{typed}"
            );
        }
    }

    #[test]
    fn each_excluded_name_counts_and_other_terms_stay() {
        let filter = parse("tag:a -name:A,B* -status:failed -duration>1s -last-error:*");
        let exclusions = filter.exclusions(&[]);
        let terms = Vec::from_iter(exclusions.iter().map(|it| (it.position, &*it.term)));
        assert_eq!(terms, [(1, "-name:A"), (1, "-name:B*")]);
        let rest = parse("tag:a -status:failed -duration>1s -last-error:*");
        assert_eq!(filter.without_exclusions().conditions, rest.conditions);
    }
}
