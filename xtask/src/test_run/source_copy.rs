//! A copy of the sources in which a file gets a new modification time only if its content changes.
//!
//! Cargo detects changes by these times, so it compiles all crates of a fresh clone. From the copy, it compiles only the
//! crates that differ from those of the previous run, and their dependents.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};

use crate::{dashboard, files};

/// Makes `copy` equal to the checkout at `root`, and leaves the files alone that already are.
pub(super) fn update(root: &Path, copy: &Path) -> Result<()> {
    fs::create_dir_all(copy).with_context(|| format!("cannot create {}", copy.display()))?;
    let wanted = inputs(root)?;
    for path in inputs(copy)?.difference(&wanted) {
        let path = copy.join(path);
        remove(&path, copy).with_context(|| format!("cannot remove {}", path.display()))?;
    }
    for path in &wanted {
        copy_if_different(&root.join(path), &copy.join(path))
            .with_context(|| format!("cannot copy {} to {}", path.display(), copy.display()))?;
    }
    Ok(())
}

/// Returns the sources, and the files of the dashboard that the server embeds.
fn inputs(root: &Path) -> Result<BTreeSet<PathBuf>> {
    let mut inputs = BTreeSet::from_iter(files::sources(root)?);
    let pages = Path::new(dashboard::BUILT);
    if root.join(pages).is_dir() {
        let built = files::sources(&root.join(pages))?;
        inputs.extend(built.iter().map(|path| pages.join(path)));
    }
    Ok(inputs)
}

/// Removes a file, and the directories that it leaves empty, because a new file may have the name of one.
fn remove(file: &Path, copy: &Path) -> io::Result<()> {
    fs::remove_file(file)?;
    for dir in file.ancestors().skip(1).take_while(|dir| *dir != copy) {
        if fs::read_dir(dir)?.next().is_some() {
            break;
        }
        fs::remove_dir(dir)?;
    }
    Ok(())
}

fn copy_if_different(from: &Path, to: &Path) -> io::Result<()> {
    let content = fs::read(from)?;
    if fs::read(to).is_ok_and(|copied| copied == content) {
        return Ok(());
    }
    if let Some(dir) = to.parent() {
        fs::create_dir_all(dir)?;
    }
    fs::write(to, content)
}

#[cfg(test)]
mod tests {
    use std::{fs::File, time::SystemTime};

    use super::*;

    fn make_old(file: &Path) {
        let file = File::options().append(true).open(file).expect("open");
        file.set_modified(SystemTime::UNIX_EPOCH).expect("set");
    }

    fn checkout(files: &[(&str, &str)]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().expect("temporary directory");
        for (path, content) in files {
            let path = dir.path().join(path);
            fs::create_dir_all(path.parent().expect("parent")).expect("create");
            fs::write(&path, content).expect("write");
            make_old(&path);
        }
        dir
    }

    #[test]
    fn only_files_with_other_content_get_a_new_time() {
        let copy = checkout(&[("same.rs", "1"), ("changed.rs", "1")]);
        let files = [
            ("same.rs", "1"),
            ("changed.rs", "2"),
            ("ui/dist/assets/new.js", "3"),
        ];
        update(checkout(&files).path(), copy.path()).expect("updated");
        for (name, content) in files {
            let path = copy.path().join(name);
            assert_eq!(fs::read_to_string(&path).expect("read"), content);
            let time = path.metadata().and_then(|it| it.modified()).expect("time");
            assert_eq!(time == SystemTime::UNIX_EPOCH, name == "same.rs", "{name}");
        }
    }

    #[test]
    fn files_and_directories_that_the_checkout_lacks_are_removed() {
        let kept = ("crates/kept/lib.rs", "");
        let copy = checkout(&[kept, ("crates/old/src/lib.rs", ""), ("ui/dist/old.js", "")]);
        update(checkout(&[kept]).path(), copy.path()).expect("updated");
        let exist = [kept.0, "crates/old", "ui"].map(|it| copy.path().join(it).exists());
        assert_eq!(exist, [true, false, false]);
    }
}
