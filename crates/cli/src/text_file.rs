//! Reads the files that a user names on the command line. `-` stands for standard input.

use std::fmt::Display;
use std::io::{self, Read};
use std::path::Path;

use longhaul_types::text;

use crate::exit_code::Failure;

/// Returns the text of a file, in any encoding that [`text::decode`] knows.
pub(crate) fn decoded(file: &Path) -> Result<String, Failure> {
    text::decode(&bytes(file)?).map_err(|error| unreadable(file, error))
}

/// Returns the text without the white space around each line.
pub(crate) fn trimmed(file: &Path) -> Result<String, Failure> {
    text::decode_trimmed(&bytes(file)?).map_err(|error| unreadable(file, error))
}

/// Returns the content as it is, which has to be UTF-8.
pub(crate) fn unchanged(file: &Path) -> Result<String, Failure> {
    String::from_utf8(bytes(file)?)
        .map_err(|_| unreadable(file, "it is not text in UTF-8; save it as UTF-8"))
}

/// Returns the name of a file for messages.
pub(crate) fn name(file: &Path) -> String {
    if is_standard_input(file) {
        "standard input".to_owned()
    } else {
        file.display().to_string()
    }
}

fn bytes(file: &Path) -> Result<Vec<u8>, Failure> {
    let read = if is_standard_input(file) {
        let mut bytes = Vec::new();
        io::stdin().read_to_end(&mut bytes).map(|_| bytes)
    } else {
        std::fs::read(file)
    };
    read.map_err(|error| unreadable(file, error))
}

fn is_standard_input(file: &Path) -> bool {
    file == Path::new("-")
}

fn unreadable(file: &Path, reason: impl Display) -> Failure {
    Failure::mistyped(format!("cannot read {}: {reason}", name(file)))
}
