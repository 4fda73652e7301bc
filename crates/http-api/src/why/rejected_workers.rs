//! Tells the difference between a missing worker and one that the server rejects.

use longhaul_http_types::{FindingKind, Phrase, Reason, ReasonKind, Why, phrase};
use longhaul_proto::admin::v1::Finding;

use crate::state::ApiState;

/// Adds the rejections to the reasons that lack a worker. Without them the explanation is only less precise, so errors are ignored.
pub(super) async fn add(why: &mut Why, api: &ApiState, hub: &str) {
    let of_chain = why
        .chain
        .iter_mut()
        .flatten()
        .filter_map(|it| it.reason.as_mut());
    let reasons = why.reasons.iter_mut().chain(of_chain);
    let lacking = Vec::from_iter(
        reasons.filter(|it| matches!(it.kind, ReasonKind::NoWorker | ReasonKind::NotTaken)),
    );
    if lacking.is_empty() {
        return;
    }
    let Ok(health) = api.admin().health().await else {
        return;
    };
    let Some((sentence, advice)) = explain(&health.findings, hub) else {
        return;
    };
    for reason in lacking {
        let text = Phrase::join([&reason.text_parts, &sentence], " ");
        *reason = match reason.kind {
            ReasonKind::NoWorker => Reason::clone(reason)
                .with_text(text)
                .with_advice(advice.clone()),
            _ => Reason::clone(reason).with_text(text),
        };
    }
    why.summary_parts = Phrase::join([&why.summary_parts, &sentence], " ");
    why.summary = why.summary_parts.plain();
}

/// Returns a sentence about the rejections that may concern a task hub, and the advice.
fn explain(findings: &[Finding], hub: &str) -> Option<(Phrase, Phrase)> {
    let rejections = || {
        findings
            .iter()
            .filter(|it| it.kind == FindingKind::WorkersRejected.name())
    };
    if let Some(found) = rejections().find(|it| it.hub.eq_ignore_ascii_case(hub)) {
        let (what, advice) = (
            Phrase::received(&found.what_parts),
            Phrase::received(&found.advice_parts),
        );
        return Some((phrase!("However, {what}", what), advice));
    }
    // These requests name no task hub, so their details may be those of another team.
    rejections().any(|it| it.hub.is_empty()).then(|| {
        let advice = "start a worker, or if one is running, check its API key and endpoint; `longhaul cluster health` has the details";
        ("The server is rejecting requests for access tokens, possibly from its workers.".into(), advice.into())
    })
}
