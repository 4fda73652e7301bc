//! Tests of which keys are named. A function from the orchestration's input to the step's input stands for the code.

use longhaul_contract::sidecar::history_event::EventType;
use serde_json::{Map, json};

use super::*;
use crate::history::Form;
use crate::testing::{history, history_with_input, reply};

/// Returns the fields that are named by default. `code` returns `None` if it does not reach the step.
fn named(received: &Value, old: &Value, code: impl Fn(&Value) -> Option<Value>) -> String {
    named_after("act:A", received, old, |input, _| code(input))
}

/// Does the same for a history with these events. `code` also gets the names of the external events.
fn named_after(
    words: &str,
    received: &Value,
    old: &Value,
    code: impl Fn(&Value, &[String]) -> Option<Value>,
) -> String {
    let run = |history: &History| {
        let (mut input, mut events) = (Value::Null, Vec::new());
        for event in history.turn(Form::Bare).past_events {
            match event.event_type {
                Some(EventType::ExecutionStarted(it)) => {
                    input = serde_json::from_str(&it.input?).ok()?
                }
                Some(EventType::EventRaised(it)) => events.push(it.name),
                _ => {}
            }
        }
        code(&input, &events)
    };
    let reply_to = |history: &History| {
        reply(&run(history).map_or("fail".to_owned(), |it| format!("act:A:{it}")))
    };
    let history = history_with_input(&received.to_string(), words);
    let mut changed = ChangedInput::new(&history, 0, "A", &[Some(old.clone()), run(&history)]);
    if let Some(mut search) = changed.begin_search() {
        while let Some(trial) = search.next_trial() {
            search.observe(&reply_to(&trial));
        }
        if let Some(turn) = search.last_turn() {
            changed.end_search(search, &reply_to(&turn));
        }
    }
    let text = changed.without_data();
    let fields = text.trim_start_matches("input of `A` changed");
    fields.trim_start_matches(" in ").to_owned()
}

fn reversed(value: &Value) -> Option<String> {
    Some(value.as_str()?.chars().rev().collect())
}

#[test]
fn fields_of_the_code_are_named_for_a_single_instance() {
    let order = json!({ "customer": "ada", "note": "size up", "cardNumber": "4111", "count": 3 });
    let input = |order: &Value, size: u32| {
        let by = json!({ order["customer"].as_str()?: size });
        let items = json!([{ "card": order.get("cardNumber")?, "price": size }]);
        let is_complete = order["count"] == 3;
        is_complete.then(|| json!({ "size": size, "same": 1, "items": items, "by": by }))
    };
    let old = input(&order, 1).expect("an input");
    let fields = named(&order, &old, |it| input(it, 2));
    assert_eq!(fields, "by, items, size");
}

#[test]
fn the_keys_of_a_map_from_the_configuration_are_hidden() {
    let input = |limit: u32| {
        let limits = json!({ "acmecorp": limit, "globex": { "daily": limit }, "initech": null });
        json!({ "limits": limits, "rules": [{ "acmecorp": limit }] })
    };
    let fields = named(&json!("teapot"), &input(1), |_| Some(input(2)));
    assert_eq!(fields, "limits, rules");
}

#[test]
fn an_input_that_is_a_map_from_the_configuration_is_hidden() {
    let raised = json!({ "globex": 2, "initech": 2 });
    for (tenant, old, new, expected) in [
        (
            "umbrella",
            json!({ "globex": 1, "initech": 1 }),
            raised.clone(),
            "",
        ),
        (
            "Initech",
            json!({ "globex": 1, "initech": 2 }),
            raised.clone(),
            "",
        ),
        (
            "initech",
            json!({ "initech": 1 }),
            json!({ "initech": 2 }),
            "",
        ),
        (
            "initech",
            json!([{ "initech": 1 }]),
            json!([{ "initech": 2 }]),
            "",
        ),
        (
            "initech",
            json!({ "fee": 1, "total": 2 }),
            json!({ "fee": 2, "total": 2 }),
            "fee",
        ),
    ] {
        let fields = named(&json!({ "tenant": tenant }), &old, |_| Some(new.clone()));
        assert_eq!(fields, expected, "{old}");
    }
}

#[test]
fn the_fields_of_an_argument_in_a_list_are_named() {
    let input = |it: &Value, vat: u32| {
        Some(json!([it, { "vat": vat, reversed(it)?: vat, "by": { "acmecorp": vat } }]))
    };
    let sku = json!("teapot");
    let old = input(&sku, 1).expect("an input");
    assert_eq!(named(&sku, &old, |it| input(it, 2)), "[].*, [].by, [].vat");
}

#[test]
fn only_received_fields_are_named_behind_a_comparison_with_a_status() {
    let order = json!({ "status": "Approved", "amount": 5 });
    let fields = named(&order, &json!({ "amount": 5, "size": 1 }), |it| {
        let amount = it["amount"].as_u64()? * 2;
        (it["status"] == "Approved").then(|| json!({ "amount": amount, "size": "large" }))
    });
    assert_eq!(fields, "amount, *");
}

#[test]
fn a_key_that_is_derived_from_a_known_value_is_hidden() {
    let order = json!({ "tenant": "globex", "amount": 5 });
    // An encoding of the tenant, and a name that it selects.
    for key in ["xebolg", "Springfield"] {
        let fields = named(&order, &json!({ "amount": 5 }), |it| {
            let amount = it["amount"].as_u64()? * 2;
            (it["tenant"] == "globex").then(|| json!({ "amount": amount, key: true }))
        });
        assert_eq!(fields, "amount, *", "{key}");
    }
}

#[test]
fn fields_that_the_code_reads_and_writes_are_named() {
    let order = json!({ "amount": 5, "page": { "size": 3 }, "items": [{ "card": "4111" }] });
    let input = |it: &Value, factor: u64| {
        let card = it["items"][0]["card"].as_str()?;
        Some(json!({
            "amount": it["amount"].as_u64()? * factor,
            "page": { "size": it["page"]["size"].as_u64()? * factor },
            "items": [{ "card": format!("{card}-{factor}") }],
        }))
    };
    let old = input(&order, 1).expect("an input");
    let fields = named(&order, &old, |it| {
        let mut new = input(it, 2)?;
        new["currency"] = json!("EUR");
        Some(new)
    });
    assert_eq!(fields, "amount, currency, items, page");
}

#[test]
fn the_fields_of_a_copied_object_are_hidden() {
    let order = json!({ "currency": "EUR", "zebrafish": 1 });
    let fields = named(&order, &order, |it| {
        it.get("currency")?;
        let changed = |it: &Value| {
            if it.is_string() {
                json!("eur")
            } else {
                json!(0)
            }
        };
        let fields = it
            .as_object()?
            .iter()
            .map(|(key, it)| (key.clone(), changed(it)));
        Some(fields.collect())
    });
    assert_eq!(fields, "");
}

#[test]
fn a_known_key_of_a_map_is_hidden() {
    type PassOn = fn(Vec<String>, u32) -> Value;
    fn map(keys: impl IntoIterator<Item = String>, limit: u32) -> Value {
        keys.into_iter().map(|it| (it, limit)).collect()
    }
    #[rustfmt::skip]
    let cases: [(PassOn, &str); 6] = [
        (map, ""),
        (|keys, limit| map(keys.iter().map(|it| it.to_uppercase()), limit), ""),
        (|keys, limit| map(keys.iter().filter_map(|it| reversed(&json!(it))), limit), ""),
        (|keys, limit| map(keys.into_iter().min(), limit), ""),
        (|keys, limit| map(keys.into_iter().max(), limit), ""),
        (|keys, limit| keys.into_iter().map(|it| map([it], limit)).collect(), "[].*"),
    ];
    let limits = json!({ "globex": 5 });
    for received in [limits.clone(), json!(limits.to_string())] {
        for (pass_on, expected) in cases {
            let input = |it: &Value, limit: u32| {
                let limits: Value = match it.as_str() {
                    Some(text) => serde_json::from_str(text).ok()?,
                    None => it.clone(),
                };
                limits.get("globex")?;
                let keys = Vec::from_iter(limits.as_object()?.keys().cloned());
                Some(pass_on(keys, limit))
            };
            let old = input(&received, 1).expect("an input");
            assert_eq!(named(&received, &old, |it| input(it, 2)), expected);
        }
    }
}

/// Returns the object with doubled values, unless it has a key that is not known.
fn doubled(object: &Value, known: &[&str]) -> Option<Value> {
    let entries = object.as_object()?.iter().map(|(key, it)| {
        let value = it.as_u64()? * 2;
        known.contains(&key.as_str()).then(|| (key.clone(), value))
    });
    entries.collect()
}

#[test]
fn a_strict_record_is_named_but_a_validated_map_in_it_is_not() {
    let order = json!({ "amount": 5, "limits": { "globex": 5, "initech": 5 } });
    let fields = named(&order, &order, |it| {
        let amount = it["amount"].as_u64()? * 2;
        let limits = doubled(&it["limits"], &["globex", "initech"])?;
        (it.as_object()?.len() == 2).then(|| json!({ "amount": amount, "limits": limits }))
    });
    assert_eq!(fields, "amount, limits");
}

#[test]
fn nothing_is_named_if_the_code_rejects_a_further_entry_of_a_map() {
    let shares = json!({ "globex": 5, "zebrafish": true });
    let fields = named(&shares, &json!({}), |it| {
        it.get("globex")?;
        (it.as_object()?.len() == 2).then(|| it.clone())
    });
    assert_eq!(fields, "");
}

#[test]
fn keys_that_are_derived_from_data_are_hidden() {
    type Derive = fn(&Value) -> Option<String>;
    fn letters(text: &str) -> String {
        let letter = |it: u8| char::from(b'a' + it % 26);
        text.bytes().map(letter).collect()
    }
    #[rustfmt::skip]
    let cases: [(Value, Derive); 6] = [
        (json!("zebrafish"), reversed),
        (json!("zebrafish"), |it| Some(format!("shard_{}", &it.as_str()?[..1]))),
        (json!({ "zebrafish": 1 }), |it| reversed(&json!(it.as_object()?.keys().next()?))),
        (json!("Иванов"), |it| Some(letters(it.as_str()?))),
        (json!(4_111_111_111_111_111_u64), |it| Some(letters(&it.to_string()[12..]))),
        (json!(r#"{"name":"zebrafish"}"#), |it| reversed(&json!(it.as_str()?.split('"').nth(3)?))),
    ];
    for (received, derive) in cases {
        let code = |it: &Value| Some(json!({ "size": 2, derive(it)?: true }));
        let fields = named(&received, &json!({ "size": 1 }), code);
        assert_eq!(fields, "size, *", "{received}");
    }
}

#[test]
fn nothing_is_named_if_the_code_needs_data_that_it_does_not_know() {
    type Accepts = fn(&str) -> bool;
    let cases: [(&str, Accepts); 6] = [
        // A checksum or an encoding.
        ("emVicmFmaXNo", |it| it == "emVicmFmaXNo"),
        ("acct4711", |it| it == "acct4711"),
        // A choice between steps that depends on the word.
        ("zebrafish", |it| it > "m"),
        ("zebrafish", |it| it.ends_with('h')),
        ("zebrafish", |it| it.contains("braf")),
        ("zebrafish", |it| {
            it.bytes().map(u32::from).sum::<u32>() % 4 == 2
        }),
    ];
    for (word, accepts) in cases {
        assert!(accepts(word) && !accepts(&mask::substitute(word)), "{word}");
        let fields = named(&json!(word), &json!({ "size": 1 }), |it| {
            let key = format!("k{}", &reversed(it)?[2..]);
            accepts(it.as_str()?).then(|| json!({ "size": 2, key: true }))
        });
        assert_eq!(fields, "", "{word}");
    }
}

#[test]
fn data_in_the_name_of_an_event_is_masked_too() {
    let approver = json!({ "alice": 1 });
    let old = json!({ "size": 1 });
    let fields = named_after(
        "event:approval_alice act:A",
        &approver,
        &old,
        |it, events| {
            let user = it.as_object()?.keys().next()?;
            (events == [format!("approval_{user}")]).then(|| json!({ "size": 2, user: true }))
        },
    );
    assert_eq!(fields, "size, *");
}

#[test]
fn a_key_is_hidden_if_it_contains_a_value_that_had_to_stay() {
    for (received, key, expected) in [
        (json!("Globex"), "in_globex", ""),
        (json!(47), "age_47", "size, *"),
        (json!(["john", "smith"]), "johnsmith", ""),
    ] {
        let code = |it: &Value| (*it == received).then(|| json!({ "size": 2, key: true }));
        assert_eq!(named(&received, &json!({ "size": 1 }), code), expected);
    }
}

#[test]
fn a_key_is_hidden_if_it_is_the_substitute_of_another() {
    let fields = named(&json!({ "A": 2, "B": true }), &json!({}), |it| {
        Some(it.clone())
    });
    assert_eq!(fields, "");
}

#[test]
fn a_key_is_hidden_if_a_part_of_it_comes_from_the_substitute_of_another_word() {
    type Derive = fn(&str) -> String;
    let cases: [([&str; 2], Derive); 4] = [
        (["A", "B"], |it| format!("grade{it}")),
        (["A", "B"], |it| format!("{it}Count")),
        (["101", "212"], |it| format!("room{it}")),
        (["Ada", "Bob"], |it| it[..1].to_owned()),
    ];
    for (words, derive) in cases {
        let fields = named(&json!(words), &json!({ "size": 1 }), |it| {
            let (first, second) = (derive(it[0].as_str()?), derive(it[1].as_str()?));
            Some(json!({ "size": 2, first: true, second: true }))
        });
        assert_eq!(fields, "size, *", "{words:?}");
    }
}

#[test]
fn a_word_of_a_required_key_may_occur_in_a_value() {
    let order = json!({ "order_id": "order-123" });
    let fields = named(&order, &json!({ "size": 1 }), |it| {
        Some(json!({ "order_id": it.get("order_id")?, "size": 2 }))
    });
    assert_eq!(fields, "order_id, size");
}

#[test]
fn a_known_value_may_occur_in_a_key() {
    let order = json!({ "tenant": "globex", "limits": { "globex": 5 } });
    let fields = named(&order, &json!({}), |it| {
        (it["tenant"] == "globex").then(|| json!({ "xebolg": true }))
    });
    assert_eq!(fields, "");
}

#[test]
fn a_number_with_an_exponent_remains_a_number() {
    let fields = named(&json!(1e-9), &json!({ "fee": 1 }), |it| {
        Some(json!({ "fee": it.as_f64()? * 2.0 }))
    });
    assert_eq!(fields, "fee");
}

#[test]
fn a_field_is_named_after_many_changed_elements() {
    let input = |price: u32| {
        let items = vec![json!({ "price": price }); PATHS_MAX + 1];
        json!({ "items": items, "total": price })
    };
    let fields = named(&json!("zebrafish"), &input(1), |_| Some(input(2)));
    assert_eq!(fields, "items, total");
}

#[test]
fn a_removed_key_is_hidden_because_the_old_code_cannot_be_asked() {
    let old = json!({ "size": 1, "hsifarbez": true });
    let fields = named(&json!("zebrafish"), &old, |_| Some(json!({ "size": 2 })));
    assert_eq!(fields, "size, *, and lacks a key that it had");
}

#[test]
fn a_search_without_a_result_names_nothing() {
    let inputs = [1, 2].map(|it| Some(json!({ "size": it })));
    let changed = |history: &History| ChangedInput::new(history, 0, "A", &inputs);
    assert!(changed(&history("act:A blob:B")).begin_search().is_none());

    // The code never reaches the step, or the search is interrupted before the data is replaced.
    for first in ["fail", r#"act:A:{"size":2}"#] {
        let mut changed = changed(&history_with_input(r#""zebrafish""#, "act:A"));
        let mut search = changed.begin_search().expect("changed keys");
        search.observe(&reply(first));
        assert!(search.last_turn().is_none());
        changed.end_search(search, &reply(r#"act:A:{"size":2}"#));
        assert_eq!(changed.without_data(), "input of `A` changed");
    }

    let words = (0..400).map(|it| format!("{it:03}").replace(['0', '1'], "k"));
    let fields = Value::from_iter(words.map(|it| (format!("f{it}"), 1)));
    let knows_all = |it: &Value| (*it == fields).then(|| json!({ "size": 2 }));
    assert_eq!(named(&fields, &json!({ "size": 1 }), knows_all), "");
}

#[test]
fn results_and_errors_are_masked_and_later_ones_are_left_out() {
    let order = history("act:A | done:0:secret error:secret act:B | done:1:later");
    let mut texts = Vec::new();
    let masked = order.before_step(1).map_received(&mut |it, _| {
        texts.push(it.to_owned());
        "masked".to_owned()
    });
    assert_eq!(texts, ["secret", "secret"]);
    assert_eq!(masked.results()[&0], Some("masked"));
}

#[test]
fn a_long_list_is_cut() {
    let many = Map::from_iter(('a'..='z').map(|it| (it.to_string(), json!(1))));
    let inputs = [json!({}), many.into()].map(Some);
    assert_eq!(
        ChangedInput::new(&history("act:A"), 0, "A", &inputs).with_data(),
        "input of `A` changed in a, b, c, d, e, f, g, h, i, j, …"
    );
}
