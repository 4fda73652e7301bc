//! Creates the findings for the health of the cluster, each with its texts both plain and in parts.

pub use longhaul_http_types::FindingKind;
use longhaul_http_types::{self as api, Phrase};
use longhaul_proto::admin::v1 as wire;
use wire::Severity;

/// Creates a finding that is about no task hub.
pub fn finding(
    severity: Severity,
    kind: FindingKind,
    what: impl Into<Phrase>,
    advice: impl Into<Phrase>,
) -> wire::Finding {
    let level = match severity {
        Severity::Critical => api::Severity::Critical,
        Severity::Warning => api::Severity::Warning,
        Severity::Note | Severity::Unspecified => api::Severity::Note,
    };
    let mut finding = wire::Finding {
        severity: severity.into(),
        kind: kind.name().to_owned(),
        affects_availability: Some(kind.affects_availability(level)),
        ..wire::Finding::default()
    };
    set_what(&mut finding, &what.into());
    set_advice(&mut finding, &advice.into());
    finding
}

/// Returns the description of a finding.
#[must_use]
pub fn what(finding: &wire::Finding) -> Phrase {
    Phrase::received(&finding.what_parts).or_plain(&finding.what)
}

/// Replaces the description of a finding.
pub fn set_what(finding: &mut wire::Finding, what: &Phrase) {
    (finding.what, finding.what_parts) = (what.plain(), parts(what));
}

/// Replaces the advice of a finding.
pub fn set_advice(finding: &mut wire::Finding, advice: &Phrase) {
    (finding.advice, finding.advice_parts) = (advice.plain(), parts(advice));
}

fn parts(phrase: &Phrase) -> Vec<wire::PhrasePart> {
    let parts = phrase.parts().iter().map(|part| wire::PhrasePart {
        kind: part.kind.name().to_owned(),
        text: part.text.clone(),
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_description_keeps_its_parts_and_that_of_an_earlier_release_its_text() {
        let phrase = Phrase::name("a b") + " is down";
        let mut finding = finding(
            Severity::Note,
            FindingKind::NodeDown,
            phrase.clone(),
            "start it",
        );
        assert_eq!(what(&finding), phrase);
        finding.what_parts.clear();
        assert_eq!(what(&finding).plain(), "\"a b\" is down");
    }
}
