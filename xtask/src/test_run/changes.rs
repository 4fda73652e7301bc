//! The files that differ from the commit of the last complete run. They decide which optional phases run.
//!
//! Every suite depends on the server, so its list of inputs is a judgement. Whenever the comparison is in doubt, all
//! phases run: neglect makes a run longer, never weaker.

use std::{fs, path::Path, process::Command};

use anyhow::{Context, Result, ensure};

/// Holds the id of the commit at which the last complete run has passed.
pub(super) const RECORD: &str = ".ci/complete";

/// All phases run if more commits than this lie between the last complete run and the checkout.
const COMMITS_MAX: u32 = 50;

/// Inputs of all phases: the libraries, the build, the test run itself, the scripts that install tools for several suites,
/// and the Python in which most suites are written.
pub(super) const INPUTS_OF_ALL: &[&str] = &[
    "Cargo.lock",
    "Cargo.toml",
    ".cargo/",
    ".ci/run",
    ".ci/expected-skips",
    "xtask/src/test_run",
    "tests/conda-program.sh",
    "tests/sdk/dotnet/dotnet.sh",
    "tests/sdk/javascript/modules.sh",
    "tests/sdk/python/conftest.py",
    "tests/sdk/python/pytest.ini",
    "tests/sdk/python/requirements.txt",
    "tests/sdk/python/venv.sh",
];

/// Characters of a commit's id in the report.
const SHORT_ID: usize = 8;

/// The result of the comparison.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Changes {
    /// Every input counts as changed.
    All { reason: String },
    /// Only these files differ from the commit.
    Since { commit: String, files: Vec<String> },
}

impl Changes {
    /// Compares the checkout at `root`, with its uncommitted files, to the recorded commit.
    pub(super) fn of(root: &Path) -> Self {
        Self::compare(root).unwrap_or_else(|error| Self::All {
            reason: error.to_string(),
        })
    }

    fn compare(root: &Path) -> Result<Self> {
        let recorded = fs::read_to_string(root.join(RECORD));
        let recorded = recorded.with_context(|| format!("there is no {RECORD}"))?;
        let id = recorded.trim();
        // A name such as `HEAD` would move with the checkout.
        let is_id = id.len() >= SHORT_ID && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        ensure!(is_id, "{RECORD} does not hold the id of a commit");
        let commit = id[..SHORT_ID].to_owned();
        let between = git(root, &["rev-list", "--count", &format!("{id}...HEAD")])
            .with_context(|| format!("git does not know the commit {commit} in {RECORD}"))?;
        let between: u32 = between.trim().parse()?;
        ensure!(
            between <= COMMITS_MAX,
            "the last complete run is {between} commits old, and at most {COMMITS_MAX} are allowed"
        );
        let tracked = git(root, &["diff", "-z", "--name-only", "--no-renames", id])?;
        let new = git(root, &["ls-files", "-z", "--others", "--exclude-standard"])?;
        let files = [&tracked, &new].map(|list| list.split_terminator('\0'));
        let files = Vec::from_iter(files.into_iter().flatten().map(str::to_owned));
        Ok(match first_of(&files, INPUTS_OF_ALL) {
            Some(file) => Self::All {
                reason: format!("{file} has changed since the complete run at {commit}"),
            },
            None => Self::Since { commit, files },
        })
    }

    /// Returns why a phase with these inputs need not run; `None` if it must.
    pub(super) fn reason_to_leave_out(&self, inputs: &[&str]) -> Option<String> {
        match self {
            Self::Since { commit, files } if first_of(files, inputs).is_none() => Some(format!(
                "its inputs are those of the complete run at {commit}"
            )),
            _ => None,
        }
    }
}

/// Returns the first file whose path begins with one of `inputs`.
fn first_of<'a>(files: &'a [String], inputs: &[&str]) -> Option<&'a String> {
    let is_input = |file: &&String| inputs.iter().any(|input| file.starts_with(input));
    files.iter().find(is_input)
}

/// Returns the commit that is checked out at `root`, if that is the top of a repository.
pub(super) fn head(root: &Path) -> Option<String> {
    let id = git(root, &["rev-parse", "HEAD"]).ok()?;
    Some(id.trim().to_owned())
}

/// Returns the commit that is checked out, if no file but the record differs from it.
pub(super) fn clean_head(root: &Path) -> Option<String> {
    let others = format!(":(exclude){RECORD}");
    let status = ["status", "--porcelain", "--untracked-files=normal", &others];
    git(root, &status).ok().filter(String::is_empty)?;
    head(root)
}

/// Records that a complete run has passed at `commit`.
pub(super) fn record(root: &Path, commit: &str) -> Result<()> {
    fs::write(root.join(RECORD), format!("{commit}\n"))
        .with_context(|| format!("cannot write {RECORD}"))
}

fn git(root: &Path, args: &[&str]) -> Result<String> {
    let mut git = Command::new("git");
    // Without this, git would report on a repository that contains an unpacked archive of the sources.
    git.arg("--git-dir=.git").args(args).current_dir(root);
    let output = git.output().context("cannot run git")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "git failed: {}", errors.trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A repository with a chart and a server, at whose only commit a complete run has passed.
    struct Checkout(tempfile::TempDir);

    impl Checkout {
        fn new() -> Self {
            let checkout = Self(tempfile::tempdir().expect("temporary directory"));
            checkout.git(&["init"]);
            for file in [
                ".ci/run",
                "Cargo.lock",
                "chart/values.yaml",
                "server/main.rs",
            ] {
                checkout.write(file, file);
            }
            checkout.commit();
            let commit = clean_head(checkout.root()).expect("clean");
            record(checkout.root(), &commit).expect("recorded");
            checkout
        }

        fn root(&self) -> &Path {
            self.0.path()
        }

        fn git(&self, args: &[&str]) {
            let settings = [
                "user.name=a",
                "user.email=a@example.com",
                "commit.gpgsign=false",
            ];
            let settings = settings.into_iter().flat_map(|setting| ["-c", setting]);
            let args = Vec::from_iter(settings.chain(args.iter().copied()));
            git(self.root(), &args).expect("git");
        }

        fn write(&self, file: &str, content: &str) {
            let path = self.root().join(file);
            fs::create_dir_all(path.parent().expect("parent")).expect("created");
            fs::write(path, content).expect("written");
        }

        fn commit(&self) {
            self.git(&["--work-tree=.", "add", "--all"]);
            self.git(&["commit", "--allow-empty", "--message=change"]);
        }

        fn tests_the_chart(&self) -> bool {
            let changes = Changes::of(self.root());
            changes.reason_to_leave_out(&["chart/"]).is_none()
        }

        fn reason_for_all(&self) -> String {
            match Changes::of(self.root()) {
                Changes::All { reason } => reason,
                some => panic!("{some:?}"),
            }
        }
    }

    #[test]
    fn phase_runs_after_any_change_of_an_input_whether_committed_or_not() {
        type Change = fn(&Checkout);
        let changes: [(Change, bool); 6] = [
            (|_| (), false),
            (|it| it.write("server/main.rs", "changed"), false),
            (|it| it.write("chart/values.yaml", "changed"), true),
            (|it| it.write("chart/new ü.yaml", "new"), true),
            (|it| it.git(&["rm", "chart/values.yaml"]), true),
            (|it| it.git(&["mv", "chart", "elsewhere"]), true),
        ];
        for (index, (change, runs)) in changes.into_iter().enumerate() {
            let checkout = Checkout::new();
            change(&checkout);
            assert_eq!(checkout.tests_the_chart(), runs, "{index}");
            checkout.commit();
            assert_eq!(checkout.tests_the_chart(), runs, "{index}, committed");
        }
    }

    #[test]
    fn all_phases_run_if_the_record_cannot_be_trusted() {
        let unknown = "1".repeat(40);
        for (file, content, reason) in [
            (RECORD, "", "does not hold the id"),
            (RECORD, "HEAD", "does not hold the id"),
            (RECORD, &unknown, "does not know the commit 11111111"),
            ("Cargo.lock", "changed", "Cargo.lock has changed"),
        ] {
            let checkout = Checkout::new();
            checkout.write(file, content);
            assert!(checkout.reason_for_all().contains(reason), "{content}");
            assert!(checkout.tests_the_chart());
        }
        let checkout = Checkout::new();
        fs::remove_file(checkout.root().join(RECORD)).expect("removed");
        assert_eq!(checkout.reason_for_all(), "there is no .ci/complete");
    }

    #[test]
    fn all_phases_run_once_the_record_is_too_old() {
        let checkout = Checkout::new();
        (0..COMMITS_MAX).for_each(|_| checkout.commit());
        assert!(!checkout.tests_the_chart());
        checkout.commit();
        assert!(checkout.reason_for_all().contains("51 commits old"));
    }

    #[test]
    fn checkout_is_clean_if_only_the_record_differs() {
        let checkout = Checkout::new();
        assert!(clean_head(checkout.root()).is_some());
        assert_eq!(clean_head(&checkout.root().join("chart")), None);
        checkout.write("server/new.rs", "");
        assert_eq!(clean_head(checkout.root()), None);
    }
}
