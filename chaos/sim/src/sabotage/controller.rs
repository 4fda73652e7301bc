//! Bugs in the controller. Each changes the input or the output of the real one.

use std::time::Duration;

use longhaul_cluster::catalog::{Catalog, Command, MemberState};
use longhaul_cluster::controller::{Config, Observed, Step, steps};

use super::Sabotage;

/// Returns the controller with the bug of `sabotage`, if it is a bug of the controller.
pub(crate) fn with_bug(sabotage: Sabotage, config: Config) -> Config {
    let steps = match sabotage {
        Sabotage::MoveEndsEarly => end_moves_early,
        Sabotage::LostNodeIsKept => keep_lost_nodes,
        Sabotage::DrainIsIgnored => ignore_draining,
        Sabotage::NodeNeverLeaves => forget_departures,
        _ => config.steps,
    };
    Config { steps, ..config }
}

fn end_moves_early(catalog: &Catalog, observed: &Observed, config: &Config) -> Vec<Step> {
    let steps = steps(catalog, observed, config).into_iter();
    let changed = steps.map(|step| match step {
        Step::ChangeVoters { partition, voters } => {
            Step::Decide(Command::Settle { partition, voters })
        }
        other => other,
    });
    changed.collect()
}

fn keep_lost_nodes(catalog: &Catalog, observed: &Observed, config: &Config) -> Vec<Step> {
    let config = Config {
        replace_after: Duration::MAX,
        ..config.clone()
    };
    steps(catalog, observed, &config)
}

fn ignore_draining(catalog: &Catalog, observed: &Observed, config: &Config) -> Vec<Step> {
    let mut changed = catalog.clone();
    for (node, member) in catalog.members.present() {
        if member.state == MemberState::Draining {
            let state = MemberState::Active;
            changed.apply(Command::SetState { node, state });
        }
    }
    steps(&changed, observed, config)
}

fn forget_departures(catalog: &Catalog, observed: &Observed, config: &Config) -> Vec<Step> {
    let mut steps = steps(catalog, observed, config);
    steps.retain(|step| !matches!(step, Step::Decide(Command::SetState { .. })));
    steps
}
