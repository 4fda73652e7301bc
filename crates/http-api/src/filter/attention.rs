//! Reads the term `attention:`.

use longhaul_engine::attention::Reason;
use longhaul_http_types::Field;
use longhaul_work_reports::attention::reason;

use super::BadFilter;
use super::terms::{Parsed, Test, bad};
use super::words::Word;

const REASONS: &str = "write attention:any, or reasons such as attention:no-worker,retrying=Charge; reasons are suspended, held, parked, refused, retrying, hanging, ignored-event, no-worker, deadlocked, cancel-ignored, cancel-deferred and cancel-overdue";

pub(super) fn parse(word: &Word) -> Result<Parsed, BadFilter> {
    let (mut any_of, mut labels) = (Vec::new(), Vec::new());
    for listed in &word.alternatives {
        if listed.goes_on {
            return Err(bad(word, "a name cannot end with * here", REASONS));
        }
        let (wanted, name) = match listed.value.split_once('=') {
            Some((wanted, name)) => (wanted, Some(name)),
            None => (listed.value.as_str(), None),
        };
        if name == Some("") && !word.written.contains('"') {
            return Err(bad(word, "the name is missing after =", REASONS));
        }
        let is_wanted = |it: &Reason| {
            ["any", reason(*it).name()]
                .iter()
                .any(|it| it.eq_ignore_ascii_case(wanted))
        };
        let reasons = Vec::from_iter(Reason::ALL.into_iter().filter(is_wanted));
        labels.push(match (&reasons[..], name) {
            ([], _) => return Err(bad(word, "there is no such reason", REASONS)),
            ([one], Some(name)) => reason(*one).text(name).plain(),
            ([one], None) => format!("needs attention ({})", reason(*one).name()),
            (_, Some(name)) => format!("needs attention because of {name}"),
            (_, None) => "needs attention".to_owned(),
        });
        any_of.extend(reasons.into_iter().map(|it| (it, name.map(str::to_owned))));
    }
    if any_of.is_empty() {
        return Err(bad(word, "the reason is missing", REASONS));
    }
    let label = labels.join(" or ");
    let negated_label = format!("all but: {label}");
    Ok(Parsed::new(Field::Attention, Test::Attention(any_of), label).or_else(negated_label))
}
