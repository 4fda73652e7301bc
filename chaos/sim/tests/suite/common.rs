//! Reads from the environment which seeds to run, and checks their outcomes.

use std::collections::BTreeMap;
use std::io::Write;
use std::thread;

use longhaul_sim::{Outcome, Sabotage};

/// A search uses several cores only if each gets this many seeds. Shorter ones run beside other tests.
const SEEDS_OF_THREAD_MIN: usize = 250;

/// Enough for one seed of each variant. CI and the soak ask for more.
const DEFAULT_SEEDS: u64 = 3;

/// Returns the one seed to run, with a trace: `LONGHAUL_SIM_SEED`.
pub(crate) fn chosen_seed() -> Option<u64> {
    number("LONGHAUL_SIM_SEED")
}

/// Returns the number of seeds to run: `LONGHAUL_SIM_SEEDS`.
fn seed_count() -> u64 {
    number("LONGHAUL_SIM_SEEDS").unwrap_or(DEFAULT_SEEDS)
}

/// Returns the first seed: `LONGHAUL_SIM_FIRST`, so that a long search can be divided.
fn first_seed() -> u64 {
    number("LONGHAUL_SIM_FIRST").unwrap_or(0)
}

/// Returns the seeds to run: the chosen one, or else the requested number of seeds.
pub(crate) fn seeds() -> Vec<u64> {
    let first = first_seed();
    chosen_seed().map_or_else(
        || (first..first + seed_count()).collect(),
        |seed| vec![seed],
    )
}

fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(
        text.parse()
            .unwrap_or_else(|_| panic!("{name} is {text:?}, not a number")),
    )
}

/// A simulation. Its arguments are the seed, the bug to put in, and whether to print the trace.
pub(crate) type Run = fn(u64, Sabotage, bool) -> Outcome;

/// Runs seeds in which every promise must be kept. Runs all of them even if one fails. With at least `enough` seeds,
/// each kind of event in `must_happen` must have happened, because the run would prove too little without it.
pub(crate) fn expect_kept(run: Run, seeds: &[u64], enough: u64, must_happen: &[&str]) {
    let mut counts: BTreeMap<&str, u64> = BTreeMap::new();
    let mut failed = vec![];
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let per_thread = seeds.len().div_ceil(cores).max(SEEDS_OF_THREAD_MIN);
    thread::scope(|scope| {
        let parts = seeds.chunks(per_thread);
        let parts = Vec::from_iter(parts.map(|part| scope.spawn(move || search(run, part))));
        for part in parts {
            let (failed_there, counts_there) = part.join().expect("a run catches its panics");
            failed.extend(failed_there);
            for (name, count) in counts_there {
                *counts.entry(name).or_default() += count;
            }
        }
    });
    println!("{} seeds: {counts:?}", seeds.len());
    assert!(
        failed.is_empty(),
        "a promise is not kept with these seeds, of which LONGHAUL_SIM_SEED runs one again with a trace: {failed:?}"
    );
    if seeds.len() as u64 >= enough {
        for name in must_happen {
            assert!(counts.contains_key(name), "in no seed: {name}");
        }
    }
}

/// Runs seeds one after the other. Returns those that have broken a promise, and how often each kind of event has happened.
fn search(run: Run, seeds: &[u64]) -> (Vec<u64>, BTreeMap<&'static str, u64>) {
    let (mut failed, mut counts) = (vec![], BTreeMap::new());
    for seed in seeds {
        let outcome = run(*seed, Sabotage::None, chosen_seed().is_some());
        if let Some(violation) = &outcome.violation {
            println!(
                "seed {seed}: not kept: {}: {}",
                violation.invariant, violation.text
            );
            failed.push(*seed);
        }
        for (name, count) in outcome.counts {
            *counts.entry(name).or_default() += count;
        }
    }
    (failed, counts)
}

/// Runs seeds with a bug until one is caught. Expects that one of `promises` is broken.
pub(crate) fn expect_caught(
    run: Run,
    mut seeds: impl Iterator<Item = u64>,
    sabotage: Sabotage,
    promises: &[&str],
) {
    let caught = seeds.find_map(|seed| Some((seed, run(seed, sabotage, false).violation?)));
    let (seed, violation) = caught.unwrap_or_else(|| panic!("{sabotage:?} goes unnoticed"));
    // Not with `println`, which is shown only after a failure.
    drop(writeln!(
        std::io::stderr(),
        "{sabotage:?} is caught with seed {seed}"
    ));
    assert!(
        promises.contains(&violation.invariant),
        "{sabotage:?} with seed {seed} breaks another promise: {violation:?}"
    );
}
