//! The cases from the validation table: each rule is broken in each call to which it applies.

use super::requests::good;
use super::values::{self, Named};
use super::world::{ACTIONS_MAX, ENDED, FULL, LIVE, World};
use super::{Case, Expected, computed, headers, messages, title};
use crate::rpc::Rpc;
use crate::testing::connection::{framed, request};
use crate::testing::wire::{self, Value, at, put};
use crate::validation::fields::{self, ALL};
use crate::validation::rules::{self, Rule};
use crate::validation::{Outcome, Row};

pub(super) fn cases(world: &World) -> Vec<Case> {
    let mut cases = Vec::new();
    for row in ALL {
        for rule in row.rules {
            for rpc in row.rpcs {
                cases.extend(broken(world, row, rule, *rpc));
            }
        }
    }
    cases
}

fn broken(world: &World, row: &'static Row, rule: &'static Rule, rpc: Rpc) -> Vec<Case> {
    if *row == fields::MESSAGE {
        return messages::breaking(rule, rpc);
    }
    if row.outcome == Outcome::RejectedOfItem {
        // No work item is leased in these tests.
        return Vec::new();
    }
    if [&fields::HUB, &fields::HUB_EXISTS, &fields::MEMORY].contains(&row)
        || row.field == "(server)"
    {
        return headers::breaking(row, rule, rpc);
    }
    let spoilt = spoilt(world, row, rule, rpc);
    assert!(!spoilt.is_empty(), "nothing breaks {rule:?} in {row:?}");
    spoilt
        .into_iter()
        .map(|(what, message)| Case {
            name: format!("{}{what}", title(rpc, row.field, rule)),
            request: request(rpc, framed(&message)),
            expected: match row.outcome_of(rpc) {
                Outcome::Rejected | Outcome::RejectedOfItem => {
                    Expected::Rejected(rule.code, said(row, rule))
                }
                // The token is stale, and therefore nothing can fail. Clients that compute turns get an error.
                Outcome::Fails(_) if fields::WORK_TOKEN.rpcs.contains(&rpc) => {
                    Expected::Rejected(rules::NO_WORK_ITEM.code, Vec::new())
                }
                Outcome::Fails(_) => Expected::Fine,
            },
        })
        .collect()
}

/// Returns the beginning of the message, up to the first value. The server's message must contain it.
fn said(row: &Row, rule: &Rule) -> Vec<String> {
    let before_value = rule.text.split("{found}").next().unwrap_or_default();
    let before_limit = before_value.split("{max}").next().unwrap_or_default();
    vec![before_limit.replace("{field}", row.field)]
}

/// Returns messages that only break this rule.
fn spoilt(world: &World, row: &Row, rule: &Rule, rpc: Rpc) -> Vec<Named> {
    let by_hand = by_hand(world, row, rule, rpc);
    if !by_hand.is_empty() {
        return by_hand;
    }
    let way = way(rpc, row.field);
    let values = values::breaking(row, rule, &way);
    values
        .into_iter()
        .map(|(what, spoiling)| (what, [good(rpc), spoiling].concat()))
        .collect()
}

/// Returns the path to the field of a row. The field's name may be relative to the actions of a completion.
fn way(rpc: Rpc, field: &str) -> Vec<&'static wire::Field> {
    let field = field.split(" (").next().unwrap_or_default();
    let prefixes = ["", "actions.", "actions.sendEntityMessage."];
    prefixes
        .iter()
        .find_map(|prefix| at(rpc, &format!("{prefix}{field}")))
        .unwrap_or_else(|| panic!("{rpc:?} has no field {field}"))
}

/// Returns messages for rules that a single bad value cannot break.
fn by_hand(world: &World, row: &Row, rule: &Rule, rpc: Rpc) -> Vec<Named> {
    let with = |path: &str, value: Value| [good(rpc), put(&way(rpc, path), &value)].concat();
    let text = |path: &str, text: &str| with(path, Value::text(text));
    let named = |what: &str, message: Vec<u8>| vec![(what.to_owned(), message)];
    let of_events = computed::spoilt(row, rule, rpc);
    if !of_events.is_empty() {
        return of_events;
    }
    if *row == fields::ADD_EVENT {
        let instance = put(&way(rpc, "instance.instanceId"), &Value::text(LIVE));
        return named("none", instance);
    }
    if *rule == rules::REQUIRED && matches!(row.field, "query" | "request" | "instanceBatch") {
        return named("no part at all", Vec::new());
    }
    if *rule == rules::REQUIRED && row.field == "instanceBatch.instanceIds" {
        return named(
            "one of them",
            with("instanceBatch.instanceIds", Value::text("")),
        );
    }
    if *row == fields::COMPLETION_ID || *row == fields::PART_TOKEN {
        return without_token(row, rule, rpc);
    }
    if *row == fields::BATCH_RESULT && *rule == rules::RESULT_UNKNOWN {
        return named("empty", with("results", Value::Message(Vec::new())));
    }
    if *rule == rules::PAGE_TOKEN {
        let mut messages: Vec<Named> = tokens(world, row, rpc)
            .into_iter()
            .map(|(what, token)| (what, text(row.field, &token)))
            .collect();
        if let Some((filter, value)) = other_filter(rpc) {
            let own = text(row.field, own_token(world, rpc));
            let filtered = [own, put(&way(rpc, filter), &value)].concat();
            messages.push(("of other filters".to_owned(), filtered));
        }
        return messages;
    }
    if let Some(messages) = crowded(row, rule, rpc) {
        return messages;
    }
    if *rule == rules::PENDING_COUNT {
        let full = FULL.map(|id| (format!("one more for {id}"), text("instanceId", id)));
        let is_entity = usize::from(rpc == Rpc::SignalEntity);
        return full.into_iter().skip(is_entity).take(1).collect();
    }
    if *rule == rules::NO_INSTANCE {
        return vec![
            ("never made".to_owned(), text(row.field, "missing")),
            ("in other case".to_owned(), text(row.field, "LIVE")),
            ("of a path".to_owned(), text(row.field, "../live")),
        ];
    }
    if *rule == rules::NO_EXECUTION {
        return vec![
            ("made up".to_owned(), text(row.field, &"0".repeat(32))),
            (
                "very long".to_owned(),
                text(row.field, &"x".repeat(100_000)),
            ),
            ("with a line feed".to_owned(), text(row.field, "a\nb")),
        ];
    }
    if *rule == rules::ID_TAKEN {
        return named("by a live one", text("instanceId", LIVE));
    }
    if *rule == rules::REUSE_CONTRADICTORY {
        let pending = with(row.field, Value::Number(6));
        let taken = put(&way(rpc, "instanceId"), &Value::text(LIVE));
        return named("only pending", [pending, taken].concat());
    }
    if *rule == rules::NOT_ENDED {
        return named("pending", text("instanceId", LIVE));
    }
    if *rule == rules::FINISHED {
        return named("terminated", text("instanceId", ENDED));
    }
    if *rule == rules::NOT_FAILED {
        return vec![
            ("pending".to_owned(), text("instanceId", LIVE)),
            ("terminated".to_owned(), text("instanceId", ENDED)),
        ];
    }
    if *rule == rules::LIVE {
        let flag = put(&way(rpc, "isOrchestration"), &Value::Number(1));
        return named("pending", [text("instanceId", LIVE), flag].concat());
    }
    of_a_completion(row, rule, rpc)
}

/// Returns messages with lists that are too long.
fn crowded(row: &Row, rule: &Rule, rpc: Rpc) -> Option<Vec<Named>> {
    let repeated = |count: usize, entry: &Value| {
        let one = put(&way(rpc, row.field), entry);
        [good(rpc), one.repeat(count)].concat()
    };
    let of = |counts: &[usize], entry: &Value| {
        let named = counts.iter();
        Some(
            named
                .map(|count| (count.to_string(), repeated(*count, entry)))
                .collect(),
        )
    };
    if let Some(entries) = tags(rule) {
        let way = way(rpc, row.field);
        let (field, parents) = way.split_last()?;
        let message = |(count, key, value): (usize, usize, usize)| {
            let entry =
                |number: usize| tag(&format!("{number}{}", "k".repeat(key)), &"x".repeat(value));
            let tags = values::many(field, count, entry);
            let tags = match parents {
                [] => tags,
                parents => put(parents, &Value::Message(tags)),
            };
            (
                format!("{count} of {key} and {value}"),
                [good(rpc), tags].concat(),
            )
        };
        return Some(entries.iter().copied().map(message).collect());
    }
    if *rule == rules::ACTION_COUNT {
        return of(&[ACTIONS_MAX + 1, 10_000], &Value::Message(Vec::new()));
    }
    if *rule == rules::FILTER_COUNT {
        return of(&[10_001, 60_000], &Value::Message(Vec::new()));
    }
    if *rule == rules::HUB_NAME_COUNT {
        return of(&[1_001, 50_000], &Value::Message(Vec::new()));
    }
    if *rule == rules::BATCH_COUNT {
        let field = at(rpc, "instanceBatch")?.pop()?;
        let batch = |count: usize| {
            let ids = values::batch((0..count).map(|number| number.to_string()));
            [good(rpc), put(&[field], &Value::Message(ids))].concat()
        };
        let mut found: Vec<Named> = [501, 5_000]
            .into_iter()
            .map(|count| (count.to_string(), batch(count)))
            .collect();
        let same = values::batch((0..501).map(|_| LIVE.to_owned()));
        let same = [good(rpc), put(&[field], &Value::Message(same))].concat();
        found.push(("501 times the same".to_owned(), same));
        return Some(found);
    }
    None
}

/// Returns tags that break a rule: their number, the bytes of each key after its index, and the bytes of each value.
fn tags(rule: &Rule) -> Option<&'static [(usize, usize, usize)]> {
    if *rule == rules::TAG_COUNT {
        Some(&[(65, 0, 1), (5_000, 0, 1)])
    } else if *rule == rules::TAG_KEY {
        Some(&[(1, 1024, 1), (2, 100_000, 0)])
    } else if *rule == rules::TAG_VALUE {
        Some(&[(1, 0, (16 << 10) + 1), (2, 0, 100_000)])
    } else if *rule == rules::TAGS_SIZE {
        Some(&[(64, 0, 1 << 10), (5, 0, 16 << 10)])
    } else {
        None
    }
}

fn tag(key: &str, value: &str) -> Vec<u8> {
    let mut entry = Vec::new();
    wire::put_bytes(&mut entry, 1, key.as_bytes());
    wire::put_bytes(&mut entry, 2, value.as_bytes());
    entry
}

fn own_token(world: &World, rpc: Rpc) -> &String {
    match rpc {
        Rpc::QueryInstances => &world.instances,
        Rpc::ListInstanceIds => &world.ended,
        _ => &world.entities,
    }
}

/// Returns a filter that makes another query out of the good one.
fn other_filter(rpc: Rpc) -> Option<(&'static str, Value)> {
    match rpc {
        Rpc::QueryInstances => Some(("query.runtimeStatus", Value::Number(6))),
        Rpc::ListInstanceIds => Some(("runtimeStatus", Value::Number(5))),
        Rpc::QueryEntities => Some(("query.lastModifiedTo", values::timestamp(4_000_000_000, 0))),
        _ => None,
    }
}

/// Returns tokens that this query never returned.
fn tokens(world: &World, row: &Row, rpc: Rpc) -> Vec<(String, String)> {
    let own = own_token(world, rpc);
    let mut tokens = vec![
        ("zero", "0".to_owned()),
        ("a word", "garbage".to_owned()),
        ("an id", LIVE.to_owned()),
        ("spaces", "   ".to_owned()),
        ("NUL", "\0".to_owned()),
        ("not ASCII", "é".repeat(20)),
        ("very long", "A".repeat(100_000)),
        ("cut off", own[..own.len() - 1].to_owned()),
        ("with more behind it", format!("{own}A")),
        ("padded", format!("{own}=")),
    ];
    for index in [0, own.len() / 2, own.len() - 2] {
        let other = if own.as_bytes()[index] == b'A' {
            "B"
        } else {
            "A"
        };
        let mut changed = own.clone();
        changed.replace_range(index..=index, other);
        let what = ["begun otherwise", "changed inside", "changed near the end"];
        let which = usize::from(index > 0) + usize::from(index == own.len() - 2);
        tokens.push((what[which], changed));
    }
    let listings = [&world.instances, &world.ended, &world.entities];
    let foreign = listings.iter().filter(|token| **token != own);
    for (what, token) in ["of another listing", "of a third listing", "of a sweep"]
        .iter()
        .zip(foreign)
    {
        tokens.push((what, (*token).clone()));
    }
    for (what, token) in [
        "of instances elsewhere",
        "of ended ones elsewhere",
        "of entities elsewhere",
    ]
    .iter()
    .zip(&world.elsewhere)
    {
        tokens.push((what, token.clone()));
    }
    if *row == fields::CLEAN_TOKEN {
        tokens.push(("of a query", own.clone()));
    }
    tokens
        .into_iter()
        .map(|(what, token)| (what.to_owned(), token))
        .collect()
}

/// Returns completions without a token, which are matched by instance id.
fn without_token(row: &Row, rule: &Rule, rpc: Rpc) -> Vec<Named> {
    if *row == fields::PART_TOKEN {
        let part = |field: &str| put(&way(rpc, field), &Value::Number(1));
        return vec![
            ("a part".to_owned(), part("isPartial")),
            ("a plea for history".to_owned(), part("requiresHistory")),
        ];
    }
    let values = values::breaking(row, rule, &way(rpc, "instanceId"));
    values.into_iter().collect()
}

/// Returns completions with parts that the server cannot carry out.
fn of_a_completion(row: &Row, rule: &Rule, rpc: Rpc) -> Vec<Named> {
    let with = |value: Value| [good(rpc), put(&way(rpc, row.field), &value)].concat();
    let named = |what: &str, value: Value| vec![(what.to_owned(), with(value))];
    if [
        &rules::ACTION_UNKNOWN,
        &rules::MESSAGE_UNKNOWN,
        &rules::NO_FIRE_AT,
        &rules::ACTION_UNAVAILABLE,
    ]
    .contains(&rule)
    {
        if *rule == rules::NO_FIRE_AT {
            let timer = put(&way(rpc, "createTimer"), &Value::Message(Vec::new()));
            return vec![("no time".to_owned(), [good(rpc), timer].concat())];
        }
        return named("empty", Value::Message(Vec::new()));
    }
    if *rule == rules::NEGATIVE_EVENTS {
        return named("-1", Value::Number(-1));
    }
    if *rule == rules::NO_END {
        return named("running", Value::Number(0));
    }
    if *rule == rules::EVENT_TO_ENTITY {
        let path = format!("{}.instanceId", row.field);
        let to = put(&way(rpc, &path), &Value::text("@counter@a"));
        return vec![("a signal".to_owned(), [good(rpc), to].concat())];
    }
    Vec::new()
}
