//! Decides which phases a command line runs, and with which server.

use std::{fs, path::PathBuf};

use anyhow::{Context, Result, bail};

use super::{
    changes::Changes,
    phase::{Phase, Server, Tier},
};

/// The beginning of the name of each phase of the soak.
const SOAK_PREFIX: &str = "soak-";

/// The tiers of the complete run.
const COMPLETE: [Tier; 4] = [Tier::Quick, Tier::Always, Tier::Optional, Tier::Complete];

/// Variables with which tests run fewer cases, or rewrite what they should compare.
const NARROWING_VARIABLES: [&str; 6] = [
    "LONGHAUL_SIM_SEED",
    "LONGHAUL_SIM_SPLITS",
    "PROPTEST_CASES",
    "LONGHAUL_REWRITE_GOLDEN",
    "LONGHAUL_WRITE_GOLDEN",
    "UPDATE_GOLDEN",
];

/// The phases that a command line asks for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Selection {
    /// `test`.
    Quick,
    /// `test --rest`: the SDKs, and the optional phases whose inputs have changed.
    Rest,
    /// `test --all`.
    Complete,
    /// `test --all --binary PATH`. It is not recorded as a complete run, because the binary may have other sources.
    CompleteWith(PathBuf),
    /// `soak`.
    Soak,
    /// The phases with these names, of any tier.
    Named(Vec<String>, Server),
}

/// The phases of a run.
pub(super) struct Plan<'a> {
    /// The selected phases and those that they need, in the order of the table.
    pub(super) phases: Vec<&'a Phase>,
    /// The optional phases that do not run, each with the reason.
    pub(super) left_out: Vec<(&'static str, String)>,
    pub(super) server: Server,
}

impl Selection {
    /// Parses the arguments after `test`.
    pub(crate) fn of_test(args: &[&str]) -> Result<Self> {
        match args {
            [] => Ok(Self::Quick),
            ["--all"] => Ok(Self::Complete),
            ["--all", "--binary", path] => fs::canonicalize(path)
                .map(Self::CompleteWith)
                .with_context(|| format!("cannot find the binary {path}")),
            ["--rest"] => Ok(Self::Rest),
            ["--optimised" | "--optimized", names @ ..] if !names.is_empty() => {
                Self::named(names, "", Server::Optimised)
            }
            names => Self::named(names, "", Server::WithAssertions),
        }
    }

    /// Parses the arguments after `soak`. `chaos` means `soak-chaos` there, and not the short phase of that name.
    pub(crate) fn of_soak(args: &[&str]) -> Result<Self> {
        match args {
            [] => Ok(Self::Soak),
            names => Self::named(names, SOAK_PREFIX, Server::Optimised),
        }
    }

    /// Selects phases by name. A name that lacks `prefix` gets it.
    fn named(names: &[&str], prefix: &str, server: Server) -> Result<Self> {
        if let Some(option) = names.iter().find(|name| name.starts_with('-')) {
            bail!(
                "{option} cannot be used here; give one of --all, --rest and --list, or names of phases, which may follow --optimised"
            );
        }
        let in_full = |name: &&str| [prefix, name.trim_start_matches(prefix)].concat();
        let names = names.iter().map(in_full);
        Ok(Self::Named(names.collect(), server))
    }

    /// Returns the plan of a run.
    pub(super) fn plan<'a>(&'a self, table: &'a [Phase], changes: &Changes) -> Result<Plan<'a>> {
        let of_tiers = |tiers: &[Tier]| {
            let phases = table.iter().filter(|phase| tiers.contains(&phase.tier));
            Vec::from_iter(phases.map(|phase| phase.name))
        };
        let mut left_out = Vec::new();
        let (names, server) = match self {
            Self::Quick => (of_tiers(&[Tier::Quick]), Server::WithAssertions),
            Self::Rest => {
                let mut names = of_tiers(&[Tier::Always]);
                for phase in table.iter().filter(|phase| phase.tier == Tier::Optional) {
                    match changes.reason_to_leave_out(&phase.all_inputs()) {
                        Some(reason) => left_out.push((phase.name, reason)),
                        None => names.push(phase.name),
                    }
                }
                (names, Server::WithAssertions)
            }
            Self::Complete => (of_tiers(&COMPLETE), Server::Optimised),
            Self::CompleteWith(_) => (of_tiers(&COMPLETE), Server::Given),
            Self::Soak => (of_tiers(&[Tier::Soak]), Server::Optimised),
            Self::Named(names, server) => (names.iter().map(String::as_str).collect(), *server),
        };
        Ok(Plan {
            phases: with_prerequisites(table, names, server)?,
            left_out,
            server,
        })
    }
}

/// Fails if a variable is set with which a run could pass by checking less.
pub(super) fn check_variables(is_set: impl Fn(&str) -> bool) -> Result<()> {
    match NARROWING_VARIABLES.into_iter().find(|name| is_set(name)) {
        Some(name) => bail!(
            "with {name}, the tests may check less; unset it, or run single tests with `cargo test`"
        ),
        None => Ok(()),
    }
}

fn with_prerequisites<'a>(
    table: &'a [Phase],
    mut open: Vec<&'a str>,
    server: Server,
) -> Result<Vec<&'a Phase>> {
    let mut needed = Vec::new();
    while let Some(name) = open.pop() {
        let phase = table.iter().find(|phase| phase.name == name);
        let phase = phase.with_context(|| {
            format!("there is no phase {name}; `cargo xtask test --list` names them")
        })?;
        if !needed.contains(&phase.name) {
            needed.push(phase.name);
            open.extend(phase.prerequisites(server));
        }
    }
    let phases = table.iter().filter(|phase| needed.contains(&phase.name));
    Ok(phases.collect())
}

#[cfg(test)]
mod tests {
    use super::{
        super::phase::{SERVER, example},
        *,
    };

    fn table() -> [Phase; 8] {
        let phase = |name, tier, after| Phase {
            tier,
            after,
            ..example(name)
        };
        [
            phase("build", Tier::Quick, &[]),
            phase("ci-server", Tier::Prerequisite, &[]),
            phase("release", Tier::Prerequisite, &[]),
            phase("rust", Tier::Quick, &["build"]),
            phase("java", Tier::Always, &[SERVER]),
            example("proxies").after(&[SERVER]).inputs(&["proxy/"]),
            example("alerts").inputs(&["alerts/"]),
            phase("soak-benchmarks", Tier::Soak, &[SERVER]),
        ]
    }

    /// Returns the phases that run, and those that are left out.
    fn planned(selection: Result<Selection>, changes: &Changes) -> Option<String> {
        let (table, selection) = (table(), selection.ok()?);
        let plan = selection.plan(&table, changes).ok()?;
        let running = plan.phases.iter().map(|phase| phase.name.to_owned());
        let left_out = plan.left_out.iter().map(|(name, _)| format!("-{name}"));
        Some(Vec::from_iter(running.chain(left_out)).join(" "))
    }

    fn changed(file: &str) -> Changes {
        Changes::Since {
            commit: "abc".to_owned(),
            files: vec![file.to_owned()],
        }
    }

    #[test]
    fn only_the_complete_run_and_the_soak_build_the_optimised_server_unasked() {
        let changes = changed("proxy/nginx.conf");
        for (args, expected) in [
            ("", Some("build rust")),
            ("--rest", Some("ci-server java proxies -alerts")),
            ("--all", Some("build release rust java proxies alerts")),
            (
                "--all --binary /bin/sh",
                Some("build rust java proxies alerts"),
            ),
            ("--all --binary /missing", None),
            ("alerts java", Some("ci-server java alerts")),
            ("--optimised java", Some("release java")),
            ("--optimised", None),
            ("jav", None),
            ("--all java", None),
        ] {
            let args = Vec::from_iter(args.split_whitespace());
            let planned = planned(Selection::of_test(&args), &changes);
            assert_eq!(planned.as_deref(), expected, "{args:?}");
        }
        for args in [&[][..], &["soak-benchmarks"], &["benchmarks"]] {
            let soak = planned(Selection::of_soak(args), &changes);
            assert_eq!(soak.as_deref(), Some("release soak-benchmarks"));
        }
        assert_eq!(planned(Selection::of_soak(&["java"]), &changes), None);
    }

    #[test]
    fn optional_phases_run_if_their_inputs_may_have_changed() {
        let reason = "there is no record".to_owned();
        for (changes, expected) in [
            (changed("README.md"), "ci-server java -proxies -alerts"),
            (
                changed("alerts/rules.yml"),
                "ci-server java alerts -proxies",
            ),
            (Changes::All { reason }, "ci-server java proxies alerts"),
        ] {
            let planned = planned(Ok(Selection::Rest), &changes);
            assert_eq!(planned.as_deref(), Some(expected));
        }
    }

    #[test]
    fn a_variable_that_chooses_one_seed_is_rejected() {
        check_variables(|name| name == "LONGHAUL_CACHE").expect("it changes no test");
        let error = check_variables(|name| name == "LONGHAUL_SIM_SEED").expect_err("rejected");
        assert!(error.to_string().contains("LONGHAUL_SIM_SEED,"), "{error}");
    }
}
