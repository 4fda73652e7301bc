//! Tests that the texts of users stay apart from advice in each form of a phrase.

use serde_json::json;

use super::*;
use crate::phrase;
use crate::shell::tests::{HOSTILE, arguments};

fn commands(phrase: &Phrase) -> Vec<&str> {
    let parts = phrase.parts().iter();
    let commands = parts.filter(|it| it.kind == PartKind::Command);
    commands.map(|it| &*it.text).collect()
}

#[test]
fn a_template_becomes_parts() {
    let (hub, error) = (Phrase::name("shop"), Phrase::quote("no `card`"));
    let phrase = phrase!(
        "{count} of {hub} fail with {error}{nothing}; run `longhaul hub pause {hub}`, or {other}",
        count = 3,
        hub,
        error,
        nothing = None::<Phrase>,
        other = "`longhaul backlog` with {}",
    );
    let sent = json!([
        { "kind": "text", "text": "3 of " },
        { "kind": "name", "text": "shop" },
        { "kind": "text", "text": " fail with " },
        { "kind": "quote", "text": "no `card`" },
        { "kind": "text", "text": "; run " },
        { "kind": "command", "text": "longhaul hub pause shop" },
        { "kind": "text", "text": ", or " },
        { "kind": "command", "text": "longhaul backlog" },
        { "kind": "text", "text": " with {}" },
    ]);
    assert_eq!(json!(phrase), sent);
    let end = "; run `longhaul hub pause shop`, or `longhaul backlog` with {}";
    assert_eq!(
        phrase.plain(),
        format!("3 of shop fail with no 'card'{end}")
    );
    assert_eq!(
        phrase.for_terminal(),
        format!("3 of shop fail with \"no 'card'\"{end}")
    );
    let parts = phrase.parts().iter();
    let received = Phrase::received(parts.map(|it| (it.kind.name(), &*it.text)));
    assert_eq!(received, phrase);
}

#[test]
fn only_a_name_that_is_no_ordinary_word_is_quoted() {
    for (name, written) in [
        ("Charge", "Charge"),
        ("@stock@mug-1.2", "@stock@mug-1.2"),
        ("注文", "注文"),
        ("", r#""""#),
        ("a, or delete it", r#""a, or delete it""#),
        ("a\"b\\", r#""a\"b\\""#),
        ("`id`", r#""\u0060id\u0060""#),
        ("a\u{202e}b\n\u{9b}", r#""a\u202eb\n\u009b""#),
        ("a\u{3164}b", r#""a\u3164b""#),
    ] {
        assert_eq!(Phrase::name(name).plain(), written);
        assert_eq!(Phrase::name(name).for_terminal(), written);
    }
}

#[test]
fn no_text_of_a_user_becomes_a_command_or_acts_on_the_text_around_it() {
    for text in HOSTILE {
        let (name, quote) = (Phrase::name(text), Phrase::quote(text));
        let phrase = phrase!(
            "{name} says {quote}; `longhaul instance why {name}` explains it",
            name,
            quote
        );
        let [command] = commands(&phrase)[..] else {
            panic!("{phrase:?}")
        };
        for written in [phrase.plain(), phrase.for_terminal()] {
            let between_backticks = Vec::from_iter(written.split('`').skip(1).step_by(2));
            assert_eq!(between_backticks, [command]);
            assert!(!written.replace('\n', "").contains(is_hidden), "{written}");
        }
        assert!(!phrase.for_terminal().contains('\n'));
        if !is_one_word(text) {
            let read_back: String = serde_json::from_str(&name.plain()).expect("a string");
            assert_eq!(read_back, text);
        }
    }
}

#[test]
fn a_pasted_command_gets_each_name_as_it_is() {
    for text in HOSTILE {
        let name = Phrase::name(text);
        let phrase = phrase!(
            "`longhaul queue tenant bank {name} --rate {rate} --hub {name}`",
            name,
            rate = Phrase::value("5/s"),
        );
        let hub = format!("--hub={text}");
        let expected = match text.starts_with('-') {
            true => vec!["--rate", "5/s", &hub, "--", text],
            false => vec![text, "--rate", "5/s", "--hub", text],
        };
        let expected = [vec!["queue", "tenant", "bank"], expected].concat();
        assert_eq!(arguments("bash", &phrase.plain()), expected);
    }
}

#[test]
fn a_command_after_a_colon_ends_the_plain_text() {
    let phrase = Phrase::from("to continue: `longhaul hub resume shop`");
    assert_eq!(phrase.plain(), "to continue: longhaul hub resume shop");
    assert_eq!(
        phrase.for_terminal(),
        "to continue: `longhaul hub resume shop`"
    );
}

#[test]
fn plain_texts_and_unknown_kinds_are_no_commands() {
    let plain = "start `longhaul hub delete shop`";
    let text = Phrase::default().or_plain(plain);
    assert_eq!((commands(&text).len(), &*text.plain()), (0, plain));
    assert_eq!(Phrase::from("new").or_plain(plain).plain(), "new");
    let later = json!([{ "kind": "link", "text": "a" }]);
    assert_eq!(serde_json::from_value(later).ok(), Some(Phrase::quote("a")));
    assert_eq!(Phrase::received([("link", "a")]), Phrase::quote("a"));
}

#[test]
fn a_list_has_commas_and_one_and() {
    let names = ["a", "b", "c"].map(Phrase::name);
    let lists = [0, 1, 2, 3].map(|len| Phrase::list(names[..len].to_vec()).plain());
    assert_eq!(lists, ["", "a", "a and b", "a, b and c"]);
}
