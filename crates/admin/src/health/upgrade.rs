//! Reminds the operator of the last step of an upgrade: to remove `node.compatible_with`.

use longhaul_http_types::{Phrase, phrase};
use longhaul_node::findings::{FindingKind, finding};
use longhaul_proto::admin::v1 as wire;
use longhaul_types::Release;
use wire::Severity;

use super::Observed;

const KIND: FindingKind = FindingKind::UpgradeUnfinished;

/// Returns the finding that a node with this value of `node.compatible_with` reports about itself.
pub(crate) fn unfinished_upgrade(compatible_with: Release) -> Option<wire::Finding> {
    (compatible_with != Release::Current).then(|| {
        let what = phrase!(
            "node.compatible_with is {release}, so the cluster does not use the features of later releases",
            release = Phrase::value(compatible_with),
        );
        let advice = "when all nodes run the new release and you are sure that you will not roll back, remove the \
                      setting, and restart the nodes one by one";
        finding(Severity::Note, KIND, what, advice)
    })
}

impl Observed<'_> {
    /// Returns whether a finding of a node is that reminder, while some node may still run another release.
    pub(super) fn is_premature(&self, finding: &wire::Finding) -> bool {
        let release = |node: &wire::Node| Some(&self.reports.get(&node.id)?.message.version);
        let mut releases = self.members().map(release);
        let first = releases.next().flatten();
        finding.kind == KIND.name() && !releases.all(|it| it == first)
    }
}
