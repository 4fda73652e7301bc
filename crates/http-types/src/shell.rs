//! Quotes texts of users in the commands that messages offer for pasting.

use std::borrow::Cow;

/// Returns a text as one word for a POSIX shell. Control characters are replaced, because a terminal would act on them
/// while the command is pasted, even between quotes.
#[must_use]
pub fn shell_word(text: &str) -> String {
    let printable = text.replace(char::is_control, "\u{fffd}");
    shlex::try_quote(&printable)
        .map(Cow::into_owned)
        .expect("only the control character NUL cannot be quoted")
}

/// Returns the line that runs a subcommand, such as `instance why`, for an id in a task hub.
#[must_use]
pub fn command_for(command: &str, id: &str, hub: &str) -> String {
    let (is_like_an_option, id, hub) = (id.starts_with('-'), shell_word(id), shell_word(hub));
    let hub = if hub.starts_with('-') {
        format!("--hub={hub}")
    } else {
        format!("--hub {hub}")
    };
    if is_like_an_option {
        format!("longhaul {command} {hub} -- {id}")
    } else {
        format!("longhaul {command} {id} {hub}")
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_shell_reads_any_id_as_one_word() {
        for id in [
            "order-1",
            "x;echo PASTED;",
            "a $(echo b) `c`",
            "it's",
            "!!",
            "*",
            "~",
            "a\\",
            "",
            "é #",
        ] {
            let script = format!(
                "longhaul() {{ printf '%s\\n' \"$@\"; }}; {}",
                command_for("instance why", id, "orders")
            );
            let printed = Command::new("sh")
                .args(["-c", &script])
                .output()
                .expect("a shell")
                .stdout;
            assert_eq!(
                String::from_utf8_lossy(&printed),
                format!("instance\nwhy\n{id}\n--hub\norders\n")
            );
        }
    }

    #[test]
    fn ids_are_no_options_and_no_keystrokes() {
        assert_eq!(
            command_for("instance why", "--endpoint", "orders"),
            "longhaul instance why --hub orders -- --endpoint"
        );
        assert!(!shell_word("a\u{3}\nreboot\n").contains(char::is_control));
    }
}
