//! Finds nodes that reach each other only through a third one.

use std::collections::{BTreeMap, BTreeSet};

use longhaul_http_types::{Phrase, phrase};
use longhaul_node::findings::{FindingKind, finding};
use longhaul_proto::admin::v1 as wire;
use wire::Severity;

use super::Observed;

/// Number of cut links that a finding names. A cut between two zones has hundreds.
const NAMED_MAX: usize = 5;

impl Observed<'_> {
    pub(super) fn cut_links(&self) -> Option<wire::Finding> {
        let relayed = self.reports.iter().flat_map(|(from, report)| {
            let relays = report.message.relays.iter();
            relays.map(|(to, via)| ((*from, *to), *via))
        });
        let relayed: BTreeMap<(u64, u64), u64> = relayed.collect();
        let mut cuts = Vec::new();
        for &(from, to) in relayed.keys() {
            let (one, other) = (self.name(from), self.name(to));
            if !relayed.contains_key(&(to, from)) {
                cuts.push(phrase!("{one} does not reach {other}", one, other));
            } else if from < to {
                cuts.push(phrase!(
                    "{one} and {other} do not reach each other",
                    one,
                    other
                ));
            }
        }
        if cuts.is_empty() {
            return None;
        }
        if cuts.len() > NAMED_MAX {
            let more = cuts.split_off(NAMED_MAX).len();
            cuts.push(phrase!("and {more} more", more));
        }
        let relays: BTreeSet<u64> = relayed.into_values().collect();
        let relays = Phrase::join(relays.into_iter().map(|node| self.name(node)), ", ");
        Some(finding(
            Severity::Warning,
            FindingKind::LinkCut,
            phrase!(
                "{cuts}; calls, work and replication go through {relays}",
                cuts = Phrase::join(cuts, ", "),
                relays,
            ),
            phrase!(
                "repair the network or the firewall between these nodes, or their certificates if their logs say so, and keep {relays} running until then",
                relays
            ),
        ))
    }
}
