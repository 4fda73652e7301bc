//! Tests of which keys are named, for one instance and for several.

use serde_json::json;

use super::*;
use crate::testing::history_with_input;

/// The text that an instance has received, and the old and new input of its step.
type Instance<'a> = (&'a str, Value, Value);

/// Returns the fields that are named for the first instance.
fn named<'a>(instances: impl IntoIterator<Item = Instance<'a>>) -> String {
    let (mut agreement, mut first) = (Agreement::default(), None);
    for (received, old, new) in instances {
        let history = history_with_input(received, &format!("act:A:{old}"));
        let mut changed =
            (old != new).then(|| ChangedInput::new("A", &[Some(old), Some(new)], Some(received)));
        agreement.add(&history, &mut changed);
        first = first.or(changed);
    }
    let text = agreement.without_data(&first.expect("a changed input"));
    let fields = text.trim_start_matches("input of `A` changed");
    fields.trim_start_matches(" in ").to_owned()
}

/// Returns the fields that are named if a second instance differs only in a part of its input that the step does not use.
fn named_for_two((received, old, new): Instance<'_>) -> String {
    let other = format!("{received} 0");
    named([(received, old.clone(), new.clone()), (&other, old, new)])
}

fn with_key<'a>(received: &'a str, key: &str) -> Instance<'a> {
    (
        received,
        json!({ "by": { key: 1 } }),
        json!({ "by": { key: 2 } }),
    )
}

#[test]
fn fields_of_the_code_are_named_and_received_keys_are_not() {
    let input = |number: u32| {
        let by = json!({ "ada": number, "jo@example.com": number });
        json!({ "size": number, "same": 1, "items": [{ "card": number }], "by": by })
    };
    let fields = |received| named_for_two((received, input(1), input(2)));
    assert_eq!(fields(r#"{"who": "Ada"}"#), "by.*, items[].card, size");
    assert_eq!(fields("ada size"), "by.*, items[].card, *");

    let changed = ChangedInput::new("A", &[1, 2].map(|it| Some(input(it))), None);
    let mut agreement = Agreement::default();
    for start in ["1", "2"] {
        let history = history_with_input(start, &format!("act:A:{}", input(1)));
        agreement.add(&history, [&mut changed.clone()]);
    }
    assert_eq!(agreement.without_data(&changed), "input of `A` changed");
    assert_eq!(
        changed.with_data(),
        "input of `A` changed in by.ada, by.jo@example.com, items[].card, size"
    );
}

#[test]
fn keys_that_are_made_of_received_data_are_hidden() {
    let mail = r#"{"mail": "Zebrafish@example.com", "city": "K\u00f6ln", "to": "NL"}"#;
    #[rustfmt::skip]
    let cases: [(&str, &[&str]); 9] = [
        (mail, &["zebrafish", "ZEBRAFISH", "zebra", "user_zebrafish", "zebrafishTotal", "Köln", "koln", "nl", "c4111"]),
        (mail, &["shard_zebraf", "shard_zeb", "shardZe", "myfishes"]),
        (r#"["Ada\nzebrafish\tBob"]"#, &["user_zebrafish", "user_bob", "userbobs"]),
        (r#""[\"Ada\\nBob\", \"CORP\\\\tim\"]""#, &["userbobs", "usertims"]),
        (r#""J\u00fcrgen M\u00fcller""#, &["muller", "mueller", "jurgen"]),
        (r#""Jos\u00e9 Pe\u00f1a""#, &["pena", "jose"]),
        ("José Peña, Иванов", &["pena", "ivanov"]),
        (r#""Li Wu""#, &["lwu", "liw", "LWu"]),
        (r#"{"pin": 4711}"#, &["ends_711"]),
    ];
    for (received, keys) in cases {
        for key in keys {
            let instance = (received, json!({ *key: 1 }), json!({ *key: 2 }));
            assert_eq!(named_for_two(instance), "", "{key}");
        }
    }
    assert_eq!(named_for_two(with_key(mail, "pageSize")), "by.pageSize");
}

#[test]
fn a_key_is_hidden_unless_instances_with_different_data_agree_on_it() {
    // Nothing recognizes `nqn` as `ada` in ROT13.
    let [ada, carl] = [with_key("ada", "nqn"), with_key("carl", "pney")];
    assert_eq!(named([ada.clone()]), "");
    assert_eq!(named(vec![ada.clone(); 10]), "");
    assert_eq!(named([ada.clone(), with_key("carl", "nqn")]), "by.nqn");

    let bob = with_key("bob", "nqn");
    let with = |third| named([ada.clone(), bob.clone(), third]);
    assert_eq!(with(carl.clone()), "by.*");
    assert_eq!(with(("", carl.1.clone(), carl.1)), "by.*");
    assert_eq!(with(("", ada.1.clone(), carl.2)), "by.*");
}

#[test]
fn an_object_that_looks_like_a_map_has_its_keys_hidden() {
    #[rustfmt::skip]
    let cases = [
        (json!({ "nqn": 1 }), json!({ "pney": 1 }), "by.*"),
        (json!({}), json!({ "nqn": 1 }), "by.*"),
        (json!({ "nqn": 1, "ada": 1 }), json!({ "nqn": 2, "ada": 1 }), "by.*"),
        (json!({ "nqn": 1, "a@b": 1 }), json!({ "nqn": 2, "a@b": 1 }), "by.*"),
        (json!([{ "nqn": 1 }, { "pney": 1 }]), json!([{ "nqn": 2 }, { "pney": 1 }]), "by[].*"),
        (json!({ "ada": { "nqn": 1 } }), json!({ "ada": { "nqn": 2 } }), "by.*"),
    ];
    for (old, new, expected) in cases {
        let instance = ("ada", json!({ "by": old }), json!({ "by": new }));
        assert_eq!(named_for_two(instance), expected, "{new}");
    }
}

#[test]
fn derived_keys_are_hidden_in_objects_of_every_shape() {
    type Change = fn(&str) -> [Value; 2];
    #[rustfmt::skip]
    let cases: [(Change, &str); 6] = [
        (|key| [json!({ "all": 1 }), json!({ "all": 1, key: true })], "by.*"),
        (|key| [json!({ key: 1 }), json!({ "all": 1 })], "by.*"),
        (|key| [json!({}), json!({ key: 1 })], "by.*"),
        (|key| [1, 2].map(|it| json!({ key: it, "a@b": 1 })), "by.*"),
        (|key| [1, 2].map(|it| json!([{ key: it }, { "all": 1 }])), "by[].*"),
        (|key| [1, 2].map(|it| json!({ key: { "all": it } })), "by.*"),
    ];
    for (change, expected) in cases {
        let instances = [("zebrafish", "hsifarbez"), ("octopus", "supotco")].map(|(word, key)| {
            let [old, new] = change(key).map(|it| json!({ "by": it }));
            (word, old, new)
        });
        assert_eq!(named([instances[0].clone()]), "", "{instances:?}");
        assert_eq!(named(instances.clone()), expected, "{instances:?}");
    }
}

#[test]
fn instances_without_a_key_do_not_vouch_for_it() {
    let with = |received, items: [Value; 2]| {
        let [old, new] = items;
        (
            received,
            json!({ "items": old, "v": 1 }),
            json!({ "items": new, "v": 2 }),
        )
    };
    let others = ["b", "c", "d", "e"].map(|it| with(it, [Value::Null, Value::Null]));
    let derived = with("zebrafish", [1, 2].map(|it| json!([{ "hsifarbez": it }])));
    let received = with(
        r#"{"alice": 1, "bob": "x"}"#,
        [1, 2].map(|it| json!({ "alice": it, "bob": "x" })),
    );
    for first in [derived, received] {
        assert_eq!(named([first].into_iter().chain(others.clone())), "v, *");
    }
}

#[test]
fn a_new_key_is_hidden_if_an_unchanged_instance_lacks_it() {
    let old = json!({ "all": 1 });
    let gains = |received| {
        (
            received,
            old.clone(),
            json!({ "all": 1, "hsifarbez": true }),
        )
    };
    let orders = [gains("zebrafish 1"), gains("zebrafish 2")];
    assert_eq!(named(orders.clone()), "hsifarbez");
    let unchanged = ("octopus", old.clone(), old.clone());
    assert_eq!(named(orders.into_iter().chain([unchanged])), "");
}

#[test]
fn a_received_field_is_named_once_several_different_records_have_it() {
    let received = r#"{"currency": "EUR", "amount": 1}"#;
    let fields = |received, amounts: &[Value]| {
        let input = |currency, amount| json!({ "currency": currency, "amount": amount });
        named((amounts.iter()).map(|it| (received, input("EUR", it), input("eur", it))))
    };
    let amounts = [1, 2, 3, 4, 5].map(Value::from);
    assert_eq!(fields(received, &amounts), "currency");
    assert_eq!(fields(received, &amounts[1..]), "");
    assert_eq!(fields(received, &[1; 5].map(Value::from)), "");
    // These may be one customer's map, or one customer's value.
    assert_eq!(
        fields(received, &["a", "b", "c", "d", "e"].map(Value::from)),
        ""
    );
    assert_eq!(fields(r#"["currency"]"#, &amounts), "");
}

#[test]
fn a_field_is_named_if_an_instance_has_it_without_having_received_it() {
    assert_eq!(
        named([with_key("king size", "size"), with_key("twin", "size")]),
        "by.size"
    );
}

#[test]
fn a_long_list_is_cut() {
    let many = Object::from_iter(('a'..='z').map(|it| (it.to_string(), json!(1))));
    let changed = ChangedInput::new("A", &[json!({}), many.into()].map(Some), None);
    assert_eq!(
        changed.with_data(),
        "input of `A` changed in a, b, c, d, e, f, g, h, i, j, …"
    );
}
