//! Decides which phase starts next.

use super::phase::{Load, Phase, Server};

/// Tracks waiting, running and passed phases.
pub(super) struct Schedule<'a> {
    waiting: Vec<&'a Phase>,
    running: Vec<&'a Phase>,
    passed: Vec<&'a str>,
    server: Server,
    cores: usize,
}

impl<'a> Schedule<'a> {
    pub(super) fn new(phases: Vec<&'a Phase>, server: Server, cores: usize) -> Self {
        Self {
            waiting: phases,
            running: Vec::new(),
            passed: Vec::new(),
            server,
            cores,
        }
    }

    /// Returns the first phase whose prerequisites have passed and for which the machine has room, and counts it as running.
    pub(super) fn start_next(&mut self) -> Option<&'a Phase> {
        let is_ready = |phase: &Phase| {
            phase
                .prerequisites(self.server)
                .all(|name| self.passed.contains(&name))
        };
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

    use super::{
        super::phase::{SERVER, example},
        *,
    };

    fn table() -> Vec<Phase> {
        let phase = |name, load, after| Phase {
            load,
            after,
            ..example(name)
        };
        vec![
            phase("build", Load::Compiles, &[]),
            phase("clippy", Load::Compiles, &[]),
            phase("rust", Load::Computes, &["build"]),
            phase("java", Load::Computes, &[SERVER]),
            phase("proxies", Load::Waits, &["build"]),
            phase("benchmarks", Load::Alone, &["build"]),
        ]
    }

    fn names<'a>(phases: impl IntoIterator<Item = &'a Phase>) -> String {
        Vec::from_iter(phases.into_iter().map(|phase| phase.name)).join(" ")
    }

    fn started(schedule: &mut Schedule) -> String {
        names(iter::from_fn(|| schedule.start_next()))
    }

    #[test]
    fn phases_of_different_loads_run_side_by_side() {
        let table = table();
        let mut schedule = Schedule::new(table.iter().collect(), Server::WithAssertions, 2);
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
        let mut schedule = Schedule::new(table.iter().collect(), Server::WithAssertions, 2);
        assert_eq!(started(&mut schedule), "seeds java");
    }

    #[test]
    fn failed_phase_stops_only_those_that_need_it() {
        let table = table();
        let mut schedule = Schedule::new(table.iter().collect(), Server::WithAssertions, 2);
        assert_eq!(started(&mut schedule), "build");
        schedule.finish(&table[0], false);
        assert_eq!(started(&mut schedule), "clippy");
        assert_eq!(
            names(schedule.never_started()),
            "rust java proxies benchmarks"
        );
    }
}
