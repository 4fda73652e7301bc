//! Selects the phases of a run, and decides which one starts next.

use anyhow::{Context, Result, bail};

use super::phases::{Load, Phase, Tier};

/// The phases that a command line asks for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Selection {
    /// All phases of these tiers.
    Tiers(&'static [Tier]),
    /// The phases with these names, of any tier.
    Named(Vec<String>),
}

impl Selection {
    /// Parses the arguments after `test`.
    pub(crate) fn of_test(args: &[&str]) -> Result<Self> {
        match args {
            [] => Ok(Self::Tiers(&[Tier::Quick])),
            ["--all"] => Ok(Self::Tiers(&[Tier::Quick, Tier::Rest])),
            ["--rest"] => Ok(Self::Tiers(&[Tier::Rest])),
            names => Self::named(names),
        }
    }

    /// Parses the arguments after `soak`.
    pub(crate) fn of_soak(args: &[&str]) -> Result<Self> {
        match args {
            [] => Ok(Self::Tiers(&[Tier::Soak])),
            names => Self::named(names),
        }
    }

    fn named(names: &[&str]) -> Result<Self> {
        if let Some(option) = names.iter().find(|name| name.starts_with('-')) {
            bail!(
                "{option} cannot be used here; give one of --all, --rest and --list, or names of phases"
            );
        }
        Ok(Self::Named(
            names.iter().map(|name| (*name).to_owned()).collect(),
        ))
    }

    /// Returns the selected phases and those that they need, in the order of the table.
    pub(super) fn phases<'a>(&self, table: &'a [Phase]) -> Result<Vec<&'a Phase>> {
        let mut open: Vec<&str> = match self {
            Self::Named(names) => names.iter().map(String::as_str).collect(),
            Self::Tiers(tiers) => {
                let phases = table.iter().filter(|phase| tiers.contains(&phase.tier));
                phases.map(|phase| phase.name).collect()
            }
        };
        let mut needed = Vec::new();
        while let Some(name) = open.pop() {
            let phase = table.iter().find(|phase| phase.name == name);
            let phase = phase.with_context(|| {
                format!("there is no phase {name}; `cargo xtask test --list` names them")
            })?;
            if !needed.contains(&phase.name) {
                needed.push(phase.name);
                open.extend(phase.after);
            }
        }
        Ok(table
            .iter()
            .filter(|phase| needed.contains(&phase.name))
            .collect())
    }
}

/// Tracks waiting, running and passed phases.
pub(super) struct Schedule<'a> {
    waiting: Vec<&'a Phase>,
    running: Vec<&'a Phase>,
    passed: Vec<&'a str>,
    cores: usize,
}

impl<'a> Schedule<'a> {
    pub(super) fn new(phases: Vec<&'a Phase>, cores: usize) -> Self {
        Self {
            waiting: phases,
            running: Vec::new(),
            passed: Vec::new(),
            cores,
        }
    }

    /// Returns the first phase whose prerequisites have passed and for which the machine has room, and counts it as running.
    pub(super) fn start_next(&mut self) -> Option<&'a Phase> {
        let is_ready = |phase: &Phase| phase.after.iter().all(|name| self.passed.contains(name));
        let index = self
            .waiting
            .iter()
            .position(|phase| is_ready(phase) && self.has_room_for(phase.load))?;
        let phase = self.waiting.remove(index);
        self.running.push(phase);
        Some(phase)
    }

    pub(super) fn finish(&mut self, phase: &'a Phase, has_passed: bool) {
        self.running.retain(|running| running.name != phase.name);
        if has_passed {
            self.passed.push(phase.name);
        }
    }

    pub(super) fn is_running(&self) -> bool {
        !self.running.is_empty()
    }

    /// Returns the phases that still wait. Once nothing runs, each of them needs a phase that has failed.
    pub(super) fn never_started(self) -> Vec<&'a Phase> {
        self.waiting
    }

    fn has_room_for(&self, load: Load) -> bool {
        let like = |load: Load| {
            self.running
                .iter()
                .filter(|phase| phase.load == load)
                .count()
        };
        match load {
            _ if like(Load::Alone) > 0 => false,
            Load::Alone => self.running.is_empty(),
            // Cargo locks the target directory.
            Load::Compiles => like(load) == 0,
            Load::Computes => like(load) < self.cores.div_ceil(2),
            Load::Background => true,
            Load::Waits => like(load) < self.cores.max(2),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::iter;

    use super::{super::phases::example, *};

    fn table() -> Vec<Phase> {
        let phase = |name, tier, load, after| Phase {
            tier,
            load,
            after,
            ..example(name)
        };
        vec![
            phase("build", Tier::Quick, Load::Compiles, &[]),
            phase("clippy", Tier::Quick, Load::Compiles, &[]),
            phase("rust", Tier::Quick, Load::Computes, &["build"]),
            phase("java", Tier::Rest, Load::Computes, &["build"]),
            phase("proxies", Tier::Rest, Load::Waits, &["build"]),
            phase("benchmarks", Tier::Soak, Load::Alone, &["build"]),
        ]
    }

    fn names<'a>(phases: impl IntoIterator<Item = &'a Phase>) -> String {
        Vec::from_iter(phases.into_iter().map(|phase| phase.name)).join(" ")
    }

    fn started(schedule: &mut Schedule) -> String {
        names(iter::from_fn(|| schedule.start_next()))
    }

    #[test]
    fn selection_includes_prerequisites() {
        let table = table();
        let selected =
            |args: &[&str]| Some(names(Selection::of_test(args).ok()?.phases(&table).ok()?));
        assert_eq!(selected(&[]).as_deref(), Some("build clippy rust"));
        assert_eq!(selected(&["--rest"]).as_deref(), Some("build java proxies"));
        assert_eq!(
            selected(&["--all"]).as_deref(),
            Some("build clippy rust java proxies")
        );
        assert_eq!(
            selected(&["proxies", "clippy"]).as_deref(),
            Some("build clippy proxies")
        );
        assert_eq!(selected(&["jav"]), None);
        assert_eq!(selected(&["--all", "java"]), None);
    }

    #[test]
    fn phases_of_different_loads_run_side_by_side() {
        let table = table();
        let mut schedule = Schedule::new(table.iter().collect(), 2);
        assert_eq!(started(&mut schedule), "build");
        schedule.finish(&table[0], true);
        assert_eq!(started(&mut schedule), "clippy rust proxies");
        schedule.finish(&table[2], false);
        assert_eq!(started(&mut schedule), "java");
        for phase in &table[1..5] {
            schedule.finish(phase, true);
        }
        assert_eq!(started(&mut schedule), "benchmarks");
    }

    #[test]
    fn background_phase_takes_no_room_from_others() {
        let table = [("seeds", Load::Background), ("java", Load::Computes)];
        let table = table.map(|(name, load)| Phase {
            load,
            ..example(name)
        });
        let mut schedule = Schedule::new(table.iter().collect(), 2);
        assert_eq!(started(&mut schedule), "seeds java");
    }

    #[test]
    fn failed_phase_stops_only_those_that_need_it() {
        let table = table();
        let mut schedule = Schedule::new(table.iter().collect(), 2);
        assert_eq!(started(&mut schedule), "build");
        schedule.finish(&table[0], false);
        assert_eq!(started(&mut schedule), "clippy");
        assert_eq!(
            names(schedule.never_started()),
            "rust java proxies benchmarks"
        );
    }
}
