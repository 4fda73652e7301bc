//! Works out how to run this binary from another terminal, so that printed commands work when they are pasted.

use std::env;
use std::ffi::OsStr;
use std::io::{self, IsTerminal};
use std::path::Path;

use longhaul_config::{Config, ListenAddress};
use longhaul_http_types::shell_word;

const NAME: &str = "longhaul";

/// How a shell finds this binary.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Invocation {
    /// The first word of a command: `longhaul` if that runs this binary, and otherwise its quoted path.
    pub(crate) program: String,
    /// The command that makes `longhaul` run this binary, if one is needed.
    pub(crate) export_path: Option<String>,
}

impl Invocation {
    pub(crate) fn of_process() -> Self {
        match env::current_exe().and_then(|binary| binary.canonicalize()) {
            Ok(binary) => Self::of(&binary, &env::var_os("PATH").unwrap_or_default()),
            Err(_) => Self::by_name(),
        }
    }

    fn of(binary: &Path, search_path: &OsStr) -> Self {
        let dirs = env::split_paths(search_path).filter(|dir| dir.is_absolute());
        let mut candidates = dirs.filter_map(|dir| dir.join(NAME).canonicalize().ok());
        if candidates
            .find(|it| it.is_file())
            .is_some_and(|it| it == binary)
        {
            return Self::by_name();
        }
        let dir = binary.parent().filter(|_| binary.ends_with(NAME));
        Self {
            program: quoted(binary),
            export_path: dir.map(|dir| format!("export PATH={}:\"$PATH\"", quoted(dir))),
        }
    }

    fn by_name() -> Self {
        Self {
            program: NAME.to_owned(),
            export_path: None,
        }
    }
}

/// Tells an interactive user how to make suggested commands work, if the shell would find no `longhaul` at all.
pub fn print_path_hint() {
    let search_path = env::var_os("PATH").unwrap_or_default();
    if io::stdout().is_terminal()
        && io::stderr().is_terminal()
        && !env::split_paths(&search_path).any(|dir| dir.join(NAME).is_file())
        && let Some(export) = Invocation::of_process().export_path
    {
        eprintln!("\nnote: to make `{NAME}` available in this terminal, run: {export}");
    }
}

/// Returns the URL of a development server as one word for a shell, unless the CLI connects there by default.
pub(crate) fn custom_endpoint(grpc: &ListenAddress) -> Option<String> {
    let url = grpc.client_url("http");
    (url != Config::dev().listen.grpc.client_url("http")).then(|| shell_word(&url))
}

/// Returns a path as one word for a shell.
pub(crate) fn quoted(path: &Path) -> String {
    shell_word(&path.to_string_lossy())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;
    use std::process::Command;

    use super::*;

    #[test]
    fn the_name_is_used_only_if_it_finds_this_binary() {
        let root = tempfile::tempdir().expect("temporary directory");
        let root = root.path().canonicalize().expect("exists");
        let [own, linked, other] = ["own", "linked", "other"].map(|it| root.join(it));
        for dir in [&own, &linked, &other] {
            fs::create_dir(dir).expect("created");
        }
        fs::write(own.join(NAME), "").expect("written");
        fs::write(other.join(NAME), "").expect("written");
        symlink(own.join(NAME), linked.join(NAME)).expect("linked");
        for (dirs, is_found) in [
            ([&root, &own], true),
            ([&linked, &other], true),
            ([&other, &own], false),
            ([&root, &root], false),
        ] {
            let search_path = env::join_paths(dirs).expect("joined");
            let invocation = Invocation::of(&own.join(NAME), &search_path);
            assert_eq!(invocation == Invocation::by_name(), is_found, "{dirs:?}");
        }
    }

    #[test]
    fn both_commands_work_in_a_directory_with_special_characters() {
        let dir = tempfile::TempDir::with_prefix("it's $my dir").expect("temporary directory");
        let binary = dir.path().join(NAME);
        symlink("/bin/bash", &binary).expect("linked");
        let Invocation {
            program,
            export_path,
        } = Invocation::of(&binary, OsStr::new(""));
        let export = export_path.expect("not on the PATH");
        let script = format!("{program} -c 'echo 1'; {export}; {NAME} -c 'echo 2'");
        let output = Command::new("sh").args(["-c", &script]).output();
        assert_eq!(output.expect("runs").stdout, b"1\n2\n");
    }
}
