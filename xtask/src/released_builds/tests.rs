//! Builds the releases of a tiny repository with the real cargo.

use tempfile::TempDir;

use super::*;

const MANIFEST: &str = r#"
[workspace]

[package]
name = "longhaul-server"
version = "1.0.0"
edition = "2021"

[[bin]]
name = "longhaul"
path = "server.rs"
"#;

const LOCK_FILE: &str = r#"
version = 3

[[package]]
name = "longhaul-server"
version = "1.0.0"
"#;

/// A repository, and a cache beside it.
struct Fixture {
    dir: TempDir,
    store: Store,
}

impl Fixture {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("temporary directory");
        let store = Store {
            repository: dir.path().join("repository"),
            given: Some(dir.path().join("given")),
            cache: dir.path().join("cache"),
            cargo: build_env::cargo(),
        };
        let fixture = Self { dir, store };
        fixture.write("repository/Cargo.toml", MANIFEST);
        fixture.write("repository/Cargo.lock", LOCK_FILE);
        fixture.git(&["init", "--quiet"]);
        fixture
    }

    fn write(&self, path: &str, content: &str) {
        let path = self.dir.path().join(path);
        fs::create_dir_all(path.parent().expect("parent")).expect("created");
        fs::write(path, content).expect("written");
    }

    fn git(&self, args: &[&str]) -> String {
        let mut git = self.store.git(&["-c", "user.name=Test"]);
        git.args(["-c", "user.email=test@example.com"]).args(args);
        git.env("GIT_CONFIG_GLOBAL", "/dev/null");
        output(&mut git).expect("git succeeds").trim().to_owned()
    }

    /// Commits a server that prints the value of a Rust expression.
    fn release(&self, expression: &str) -> Release {
        let source = format!("fn main() {{ print!(\"{{}}\", {expression}) }}");
        self.write("repository/server.rs", &source);
        self.git(&["add", "."]);
        self.git(&["commit", "--quiet", "--message", "release"]);
        Release {
            version: "1.0.0",
            commit: self.git(&["rev-parse", "--short", "HEAD"]).leak(),
        }
    }

    /// Unpacks the archive of a release, and returns the directory.
    fn unpack(&self, release: &Release) -> PathBuf {
        let dir = self.dir.path().join(release.commit);
        fs::create_dir(&dir).expect("created");
        let mut tar = Command::new("tar");
        tar.current_dir(&dir).args(["--extract", "--file"]);
        output(tar.arg(self.store.archive(release))).expect("unpacked");
        dir
    }
}

fn printed_by_server(dir: &Path) -> String {
    output(&mut Command::new(dir.join(PROGRAM))).expect("the server runs")
}

#[test]
fn a_release_is_built_once_from_its_own_commit() {
    let mut fixture = Fixture::new();
    let release = fixture.release("1");
    fixture.release("2");
    fixture.write("repository/server.rs", "not committed");

    fixture.store.build_if_missing(&release).expect("built");
    assert_eq!(printed_by_server(&fixture.unpack(&release)), "1");
    assert!(!fixture.store.cache.join("work").exists());

    fixture.store.cargo = "false".into();
    fixture.store.build_if_missing(&release).expect("cached");
}

#[test]
fn given_archive_precedes_the_cache_and_needs_no_history() {
    let fixture = Fixture::new();
    for dir in ["cache", "given"] {
        let path = format!("{dir}/longhaul-{}.tar.xz", PREVIOUS.commit);
        fixture.write(&path, "");
        assert_eq!(
            fixture.store.archive(&PREVIOUS),
            fixture.dir.path().join(path)
        );
        fixture
            .store
            .build_if_missing(&PREVIOUS)
            .expect("it is there");
    }
}

#[test]
fn shallow_clone_is_told_the_remedy() {
    let mut fixture = Fixture::new();
    let release = fixture.release("1");
    fixture.release("2");
    let origin = format!("file://{}", fixture.store.repository.display());
    fixture.git(&["clone", "--quiet", "--depth=1", &origin, "../shallow"]);
    fixture.store.repository = fixture.dir.path().join("shallow");

    let error = fixture
        .store
        .build_if_missing(&release)
        .expect_err("shallow");
    assert!(error.to_string().contains("git fetch --unshallow"));

    fixture.git(&["fetch", "--quiet", "--unshallow"]);
    fixture.store.require_commit(&release).expect("fetched");
}

#[test]
fn failed_build_leaves_no_archive() {
    let mut fixture = Fixture::new();
    let release = fixture.release("1");
    fixture.store.cargo = "false".into();
    let error = fixture.store.build_if_missing(&release).expect_err("fails");
    assert_eq!(error.to_string(), "cannot build release 1.0.0");
    assert!(!fixture.store.archive(&release).exists());
}

#[test]
fn the_previous_release_is_that_of_the_changelog() {
    let changelog = fs::read_to_string("../CHANGELOG.md").expect("read");
    let mut headings = changelog.lines().filter_map(|it| it.strip_prefix("## "));
    let previous = headings.find(|it| !it.starts_with(env!("CARGO_PKG_VERSION")));
    assert_eq!(previous, Some(PREVIOUS.version));
}
