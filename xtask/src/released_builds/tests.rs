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

[[bin]]
name = "xtask"
path = "xtask.rs"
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
        fixture.write("repository/xtask.rs", "fn main() {}");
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
    fn release(&self, expression: &str, rocksdb: RocksDb) -> Release {
        let source = format!("fn main() {{ print!(\"{{}}\", {expression}) }}");
        self.write("repository/server.rs", &source);
        self.git(&["add", "."]);
        self.git(&["commit", "--quiet", "--message", "release"]);
        Release {
            version: "1.0.0",
            commit: self.git(&["rev-parse", "--short", "HEAD"]).leak(),
            rocksdb,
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
fn each_release_is_built_once_from_its_own_commit() {
    let mut fixture = Fixture::new();
    let older = fixture.release("1", RocksDb::BuiltByCargo);
    let newer = fixture.release("2", RocksDb::BuiltByCargo);
    fixture.write("repository/server.rs", "not committed");
    let releases = [newer, older];

    fixture.store.build_missing(&releases).expect("built");
    let printed = |release| printed_by_server(&fixture.unpack(release));
    assert_eq!(releases.each_ref().map(printed), ["2", "1"]);
    assert!(!fixture.store.cache.join("work").exists());

    fixture.store.cargo = "false".into();
    fixture.store.build_missing(&releases).expect("cached");
}

#[test]
fn rocksdb_of_the_first_release_is_linked_and_packed_if_it_is_shared() {
    for (library, is_static) in [(SHARED_ROCKSDB, false), ("librocksdb.a", true)] {
        let fixture = Fixture::new();
        fixture.write(&format!("rocks db/{library}"), "");
        let libraries = fixture.dir.path().join("rocks db");
        let exports = format!("export ROCKSDB_LIB_DIR='{}'", libraries.display());
        let xtask = format!("fn main() {{ println!({exports:?}) }}");
        fixture.write("repository/xtask.rs", &xtask);
        fixture.write(
            "repository/.cargo/config.toml",
            "alias.xtask = 'run --quiet --bin xtask --'",
        );
        let linked =
            r#"format!("{} {}", env!("ROCKSDB_LIB_DIR"), option_env!("ROCKSDB_STATIC").is_some())"#;
        let releases = [fixture.release(linked, RocksDb::ProvidedByXtask)];

        fixture.store.build_missing(&releases).expect("built");
        let unpacked = fixture.unpack(&releases[0]);
        let expected = format!("{} {is_static}", libraries.display());
        assert_eq!(printed_by_server(&unpacked), expected);
        assert_eq!(unpacked.join(library).exists(), !is_static);
    }
}

#[test]
fn given_archive_precedes_the_cache_and_needs_no_history() {
    let fixture = Fixture::new();
    let [newest, older, ..] = RELEASES else {
        panic!("there are several releases");
    };
    let name = |release: &Release| format!("longhaul-{}.tar.xz", release.commit);
    let (given, cached) = (
        format!("given/{}", name(newest)),
        format!("cache/{}", name(older)),
    );
    for path in [&given, &cached, &format!("cache/{}", name(newest))] {
        fixture.write(path, "");
    }
    let (store, dir) = (&fixture.store, fixture.dir.path());
    assert_eq!(store.archive(newest), dir.join(given));
    assert_eq!(store.archive(older), dir.join(cached));
    store.build_missing(&RELEASES[..2]).expect("both are there");
}

#[test]
fn shallow_clone_is_told_the_remedy_before_any_build() {
    let mut fixture = Fixture::new();
    let older = fixture.release("1", RocksDb::BuiltByCargo);
    let newer = fixture.release("2", RocksDb::BuiltByCargo);
    let origin = format!("file://{}", fixture.store.repository.display());
    fixture.git(&["clone", "--quiet", "--depth=1", &origin, "../shallow"]);
    fixture.store.repository = fixture.dir.path().join("shallow");
    let releases = [newer, older];

    let error = fixture.store.build_missing(&releases).expect_err("shallow");
    assert!(error.to_string().contains("git fetch --unshallow"));
    assert_eq!(fixture.store.missing(&releases).len(), 2);

    fixture.git(&["fetch", "--quiet", "--unshallow"]);
    fixture.store.require_commit(&releases[1]).expect("fetched");
}

#[test]
fn failed_build_leaves_no_archive() {
    let mut fixture = Fixture::new();
    let releases = [fixture.release("1", RocksDb::BuiltByCargo)];
    fixture.store.cargo = "false".into();
    let error = fixture.store.build_missing(&releases).expect_err("fails");
    assert_eq!(error.to_string(), "cannot build release 1.0.0");
    assert_eq!(fixture.store.missing(&releases).len(), 1);
}

#[test]
fn table_has_every_earlier_release_of_the_changelog() {
    let changelog = fs::read_to_string("../CHANGELOG.md").expect("read");
    let headings = changelog.lines().filter_map(|it| it.strip_prefix("## "));
    let earlier = headings.filter(|it| !it.starts_with(env!("CARGO_PKG_VERSION")));
    let table: Vec<&str> = RELEASES.iter().map(|it| it.version).collect();
    assert_eq!(table, earlier.collect::<Vec<_>>());
}
