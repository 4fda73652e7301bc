//! Writes and reads the tags of an activity's call. The server copies them from the action to the work item.

use std::collections::BTreeMap;

use crate::history::{Marks, Repeat};

const CANCEL: &str = "longhaul.cancel";
const ATTEMPT: &str = "longhaul.attempt";
const FIRST_ATTEMPT: &str = "longhaul.first-attempt-id";

pub(crate) fn of(marks: Marks) -> BTreeMap<String, String> {
    let mut tags = BTreeMap::new();
    if marks.is_uncancelable {
        tags.insert(CANCEL.to_owned(), "never".to_owned());
    }
    if let Some(Repeat { attempt, first_id }) = marks.repeat {
        tags.insert(ATTEMPT.to_owned(), attempt.to_string());
        tags.insert(FIRST_ATTEMPT.to_owned(), first_id.to_string());
    }
    tags
}

pub(crate) fn repeat(tags: &BTreeMap<String, String>) -> Option<Repeat> {
    Some(Repeat {
        attempt: tags.get(ATTEMPT)?.parse().ok()?,
        first_id: tags.get(FIRST_ATTEMPT)?.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_marked_calls_have_tags() {
        assert!(of(Marks::default()).is_empty());
        assert_eq!(repeat(&BTreeMap::new()), None);
        let marks = Marks {
            is_uncancelable: true,
            repeat: Some(Repeat {
                attempt: 3,
                first_id: 7,
            }),
        };
        let tags = of(marks);
        assert_eq!(tags["longhaul.cancel"], "never");
        assert_eq!(repeat(&tags), marks.repeat);
    }
}
