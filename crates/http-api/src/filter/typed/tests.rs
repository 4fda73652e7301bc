//! Filters in the spellings of other products, and filters that we print.

use longhaul_engine::search::{Condition, InstanceSearch, Parent, Tag, Text};
use longhaul_http_types::{Time, Zone};
use longhaul_types::{HubId, InstanceId};
use proptest::prelude::*;
use proptest::sample::select;

use super::*;

const HUB: HubId = HubId(7);

/// The beginnings of all terms whose values are chosen by users.
const FREE_FIELDS: [&str; 9] = [
    "id:",
    "parent:",
    "name:",
    "version:",
    "tag:team=",
    "attention:retrying=",
    "error:",
    "custom:",
    "input:",
];

fn clock() -> Clock {
    Clock {
        now: "2026-12-18T12:00:00Z".parse().expect("a time"),
        zone: "Europe/Berlin".parse().expect("a zone"),
    }
}

fn parse(text: &str) -> Filter {
    Filter::parse(text, &clock()).expect(text)
}

fn warnings(filter: &Filter) -> Vec<String> {
    Vec::from_iter(filter.terms.iter().filter_map(|it| it.warning.clone()))
}

fn selection(filter: &Filter) -> (InstanceSearch, Option<InstanceId>) {
    (filter.wanted(HUB), filter.only().cloned())
}

#[test]
fn spellings_with_one_meaning_become_the_plain_syntax() {
    for (typed, plain) in [
        ("-error:'can't pay' name:A", r#"-error:"can't pay" name:A"#),
        (r#"input:'"a":"C:\b"'"#, r#"input:"\"a\":\"C:\\b\"""#),
        ("name:'A b'*,‘C’", r#"name:"A b"*,"C""#),
        ("tag:'a b'='c d'", r#"tag:"a b"="c d""#),
        ("'order 1'", r#""order 1""#),
        ("status:'failed'", r#"status:"failed""#),
        (
            "status:failed AND -error:x && a-1",
            "status:failed -error:x a-1",
        ),
        ("-error:*declined*", "-error:declined*"),
        ("input:*'a b'*", r#"input:"a b"*"#),
        ("-error:'declined'", r#"-error:"declined""#),
        ("error:'no, sorry'", r#"error:"no, sorry""#),
        (r#"error:'"a":"b?","c"'"#, r#"error:"\"a\":\"b?\",\"c\"""#),
        ("status:'failed,running'", r#"status:"failed,running""#),
        (
            "created<=2026-12-31 09:14",
            r#"created<="2026-12-31 09:14""#,
        ),
        ("-ended<=yesterday", "-ended<2026-12-18"),
        (
            "created>=2026-12-01 09:14:00 UTC a-1",
            r#"created>="2026-12-01 09:14:00 UTC" a-1"#,
        ),
        (
            "-ended<2026-12-01 09:14:00.120+05:30 name:A",
            r#"-ended<"2026-12-01 09:14:00.120+05:30" name:A"#,
        ),
        (
            "ended<2026-12-01T09:14 CET",
            r#"ended<"2026-12-01T09:14 CET""#,
        ),
    ] {
        let filter = parse(typed);
        assert_eq!((&*filter.text(), warnings(&filter)), (plain, vec![]));
    }
}

#[test]
fn days_with_an_inclusive_bound_and_words_in_other_quotes_have_one_meaning() {
    for (typed, plain) in [
        ("created<=2026-12-31", "created<2027-01-01"),
        ("ended<=yesterday", "ended<2026-12-18"),
        ("error:'amount'", r#"error:"amount""#),
        ("custom:`amount`", r#"custom:"amount""#),
        ("input:“amount”", r#"input:"amount""#),
    ] {
        let filter = Filter::parse_unambiguous(typed, &clock()).expect(typed);
        assert_eq!(filter.text(), plain);
    }
}

#[test]
fn no_field_takes_a_pattern_or_a_list_in_other_quotes_for_a_value_without_a_word() {
    for field in FREE_FIELDS {
        for (open, close) in [("'", "'"), ("‘", "’"), ("“", "”"), ("`", "`")] {
            let read =
                |value: &str| Filter::parse(&format!("-{field}{open}{value}{close}"), &clock());
            for value in ["a*", "*a", "*a b*"] {
                let reason = read(value).expect_err(field).reason;
                let says = format!("{open}{value}{close}`: a * within quotes is not a wildcard");
                assert!(reason.ends_with(&says), "{reason}");
            }
            for value in ["a*b", "%a%", "a|b"] {
                let filter = read(value).expect(field);
                assert_eq!(warnings(&filter).len(), 1, "{field}{value}");
            }
            let count = read("a,b").ok().map(|filter| warnings(&filter).len());
            let expected = match field {
                "custom:" | "input:" => Some(0),
                "id:" | "parent:" | "tag:team=" => Some(1),
                _ => None,
            };
            assert_eq!(count, expected, "{field}");
        }
    }
}

#[test]
fn stored_times_and_durations_select_what_was_typed() {
    for typed in [
        "created>-1h30m",
        "-ended<=-2days name:A",
        "ended>-2H",
        "ended>-500ms",
        "ended>-1ns",
        "created>-5000y",
        "ended>2026-12-01 10:00:00 UTC",
        "ended>2026-12-01T9:14Z",
        "ended>2026-12-01T10:00:00,5",
        "ended>9:30:15,5",
        "duration>2H -duration>'1 Day 5 Min'",
        "created>=-90m ended:yesterday ended>8:00 duration>1h30m input:-2days",
        r#"created>2026-12-01T9:14 created<"2026-12-02 10:00:00+01:00""#,
    ] {
        let filter = parse(typed);
        let stored = Filter::parse_stored(&filter.text(), &clock()).expect(typed);
        assert_eq!(selection(&stored), selection(&filter), "{typed}");
    }
}

#[test]
fn the_plain_syntax_stays_as_it_is() {
    for text in [
        "error:can't",
        "error:KeyError:'id'",
        "error:timeout* order-17",
        r#"error:"a,b *c* 'd'" order"#,
        r#"input:"C:\\temp""#,
        "AND",
        "not",
        "status:failed id:OR*",
        "name:A,B* name:Shop.*",
        "status:failed, name:A",
        "id:a id:a",
        "tag:token=YQ==",
        "tag:url=https://example.com/a",
        "created>-1h30m duration<2H",
        "created>2026-12-01 ORD",
        "created>2026-12-01 30m",
        "created>-1h order-17",
        "error:charge()",
    ] {
        let filter = parse(text);
        assert_eq!((&*filter.text(), warnings(&filter)), (text, vec![]));
    }
}

#[test]
fn every_field_reads_other_quotes_like_double_quotes() {
    for field in FREE_FIELDS {
        for sign in ["", "-"] {
            let expected = parse(&format!("{sign}{field}\"a b\""));
            for value in ["'a b'", "‘a b’", "“a b”", "„a b“", "«a b»", "`a b`"] {
                assert_eq!(parse(&format!("{sign}{field}{value}")), expected);
            }
        }
    }
}

#[test]
fn no_field_takes_the_syntax_of_other_products_for_a_value_without_a_word() {
    let values = [
        "a,b",
        "a*b",
        "a?",
        "%a%",
        "a|b",
        "a;b",
        "!a",
        "/a/",
        "^a",
        "(a)",
        "=a",
        "'a",
        "a\u{200b}",
        " a",
        r#""C:\a""#,
    ];
    for field in FREE_FIELDS {
        for (sign, value) in ["", "-"]
            .iter()
            .flat_map(|sign| values.map(|it| (sign, it)))
        {
            let text = format!("{sign}{field}{value}");
            let is_understood = (field, value) == ("name:", "a,b");
            if let Ok(filter) = Filter::parse(&text, &clock()) {
                assert_eq!(warnings(&filter).is_empty(), is_understood, "{text}");
            }
        }
    }
}

#[test]
fn spellings_that_cannot_be_meant_as_they_would_be_read_are_rejected() {
    for (text, says, hint) in [
        (
            "error:a OR error:b",
            "must match all",
            "status:failed,terminated",
        ),
        (
            "status:failed NOT error:a",
            "does not negate",
            "-error:declined",
        ),
        ("- error:a", "does not negate", "without a space"),
        ("status: failed", "value is missing", "without a space"),
        ("name: pay", "value is missing", "without a space"),
        ("version:", "value is missing", "without a space"),
        (
            "-error:declined,timeout",
            "no alternatives",
            "repeat the term",
        ),
        ("-error:'a b','c'", "no alternatives", "repeat the term"),
        ("-version:1,2", "no alternatives", "repeat the term"),
        (
            "-tag:region=eu,us",
            "`-tag:region=eu -tag:region=us`",
            "double quotes",
        ),
        ("-id:a,b", "`-id:a -id:b`", "double quotes"),
        (
            "-last-error:502,503",
            "`-last-error:502 -last-error:503`",
            "double quotes",
        ),
        ("duration>5M", "5m for minutes, or 5months", "duration>10s"),
        ("duration>'1 30s'", "write 130s", "duration>10s"),
        ("-version:1.*", "cannot end with *", "name:Order*"),
        ("-parent:order*", "cannot end with *", "name:Order*"),
        ("-tag:team*", "cannot end with *", "name:Order*"),
        ("-name:A,*Test", "not a wildcard", "name:Order*"),
        ("-id:a*b", "not a wildcard", "name:Order*"),
        ("*order*", "not a wildcard", "name:Order*"),
        ("-name==A", "no such operator", "field:value"),
        ("tag:team!=pay", "no such operator", "-tag:team=pay"),
        (r#"-input:{"a":1}"#, "its quotes", "single quotes"),
        ("-error:'card declined", "missing closing quote", "add a"),
        ("id:a id:b", "contradicts", "one filter for each"),
        ("version:1 version:2", "contradicts", "one filter for each"),
        ("parent:a parent:b", "contradicts", "one filter for each"),
        ("created>-5M", "not a valid time", "created>-1h"),
        ("created>--1h", "not a valid time", "created>-1h"),
        (
            "created>'2026-12-01 9:14 EST'",
            "not a valid time",
            "created>-1h",
        ),
    ] {
        let rejection = Filter::parse(text, &clock()).expect_err(text);
        assert!(rejection.reason.contains(says), "{text}: {rejection:?}");
        assert!(rejection.hint.contains(hint), "{text}: {rejection:?}");
    }
}

#[test]
fn ambiguous_spellings_get_a_warning_in_a_search_and_are_rejected_in_a_job() {
    for (text, says) in [
        (
            "input:[1,2]",
            "`input:[1,2]`: ',' is read as part of the value",
        ),
        ("-id:a;b", "repeat the term"),
        ("error:x,y", "',' is read as part of the value"),
        ("version:1,2", "',' is read as part of the value"),
        ("id:a*b", "'*' is read as part of the value"),
        ("error:timeout.*", "the dot"),
        ("tag:team:pay", "tag:team=pay"),
        ("-tag:team=", "empty value"),
        ("name:-A", "-name:Order"),
        ("name: status:failed", "every name"),
        ("name:\"\" a-1", "every name"),
        ("duration>1h 30m", "duration>1h30m"),
        ("created>-1h 30m", "created>-1h30m"),
        ("-ended<-1d 12h", "created>-1h30m"),
        ("ended>11:00 PM", "23:00"),
        ("ended>11:00 EST", "offset"),
        ("error:card declined", "double quotes"),
        ("name:A, B", "without spaces"),
        ("status:failed -declined", "-error:declined"),
        ("status:failed OR", "an ID prefix"),
        ("\"status:failed -error:a\"", "without quotes"),
        (
            "status:failed status:terminated",
            "status:failed,terminated",
        ),
    ] {
        let filter = parse(text);
        let warnings = warnings(&filter);
        assert!(warnings.concat().contains(says), "{text}: {warnings:?}");
        let rejection = Filter::parse_unambiguous(text, &clock()).expect_err(text);
        assert!(
            rejection.reason.contains(&warnings[0]),
            "{text}: {rejection:?}"
        );
        let stored = Filter::parse_stored(text, &clock()).expect(text);
        assert_eq!(selection(&filter), selection(&stored), "{text}");
    }
}

#[test]
fn filters_have_limits_and_rejections_are_short() {
    let terms = |count| "-input:a ".repeat(count);
    let bytes = |count| format!("error:{}", "a".repeat(count - 6));
    assert_eq!(parse(&terms(TERMS_MAX)).terms.len(), TERMS_MAX);
    assert_eq!(parse(&bytes(BYTES_MAX)).terms.len(), 1);
    let long = "a".repeat(50_000);
    for (text, says) in [
        (terms(TERMS_MAX + 1), "at most 1000 terms"),
        (bytes(BYTES_MAX + 1), "at most 65536 bytes"),
        (format!("status:{long}"), "…`: there is no such status"),
        (format!("id:@{long}"), "reserved for entities"),
        (format!("error:\"{long}"), "missing closing quote"),
        (format!("error:'{long}"), "missing closing quote"),
    ] {
        let reason = Filter::parse(&text, &clock()).expect_err(says).reason;
        assert!(reason.contains(says) && reason.len() < 600, "{reason}");
    }
}

#[test]
fn the_filters_of_stored_jobs_select_what_they_did() {
    let stored = |text: &str| {
        Filter::parse_stored(text, &clock())
            .expect(text)
            .wanted(HUB)
    };
    assert_eq!(stored("error:'a' error:b,c").errors, ["'a'", "b,c"]);
    assert_eq!(stored("name:A OR name:B").id_prefix, "OR");
    assert_eq!(stored("duration>5M"), stored("duration>5months"));
    assert_eq!(stored(r#"duration>"1 30s""#), stored("duration>130s"));
    assert_eq!(stored("-tag:a=b,c"), stored(r#"-tag:a="b,c""#));
    assert_eq!(
        stored(&"-input:a ".repeat(TERMS_MAX + 1)).conditions.len(),
        TERMS_MAX + 1
    );
}

/// Returns texts that are made of the syntax of filters.
fn filter_texts() -> impl Strategy<Value = String> {
    let field = "-?(id|parent|name|version|tag|error|input)[:=]";
    let value = "(a|b|'a b'|“b”|\"a,b\"|\"\\\\\"\"|[,*='])+";
    let other = "AND|a|status:failed|created<=today|ended>2026-12-01 09:14|UTC|duration>5M";
    let word = format!("({field}{value}|{other})").replace(")+", "){1,3}");
    proptest::string::string_regex(&format!("{word}( {word}){{0,3}}")).expect("a pattern")
}

proptest! {
    #[test]
    fn the_terms_that_we_print_are_read_back_alike(typed in filter_texts()) {
        if let Ok(filter) = Filter::parse(&typed, &clock()) {
            let printed = filter.text();
            let stored = Filter::parse_stored(&printed, &clock()).expect(&printed);
            prop_assert_eq!(selection(&stored), selection(&filter));
            prop_assert_eq!(selection(&parse(&printed)), selection(&filter));
        }
    }

    #[test]
    fn a_quoted_value_is_read_as_it_is(value in "[ab \"'“”\\\\,*:=<>!?|ö-]{1,8}") {
        let quoted = quotes::quoted(&value);
        let exact = || Text::Exact(value.clone());
        for (field, condition) in [
            ("id:", Condition::Id(exact())),
            ("parent:", Condition::Parent(Parent::Is(InstanceId::trusted(&*value)))),
            ("name:", Condition::Any(vec![Condition::Name(exact())])),
            ("version:", Condition::Version(Some(value.clone()))),
            ("tag:a=", Condition::Tag(Tag { key: "a".to_owned(), value: Some(exact()) })),
            ("error:", Condition::Error(value.clone())),
            ("custom:", Condition::Custom(value.clone())),
            ("input:", Condition::Input(value.clone())),
        ] {
            let filter = parse(&format!("-{field}{quoted}"));
            prop_assert_eq!(filter.wanted(HUB).conditions, [condition.negated()]);
            prop_assert_eq!(warnings(&filter), [""; 0]);
        }
    }

    #[test]
    fn a_printed_time_can_be_pasted_into_a_filter(
        zone in select(vec!["UTC", "America/New_York", "Asia/Kathmandu"]),
        seconds in 0..4_000_000_000_i64,
        millis in 0..1_000_u32,
        quote in select(vec!["", "'", "\""]),
    ) {
        let (zone, time) = (zone.parse::<Zone>().expect("a zone"), Time::new(seconds, millis * 1_000_000));
        let printed = zone.write_with_millis(time);
        let filter = parse(&format!("created>{quote}{printed}{quote} status:failed"));
        prop_assert_eq!(filter.wanted(HUB).created.from, Some(crate::render::timestamp(time)));
        prop_assert_eq!(filter.terms.len(), 2);
    }
}

#[test]
fn cancellations_are_found_by_their_own_term_and_not_by_status() {
    let conditions = |text| parse(text).wanted(HUB).conditions;
    assert_eq!(conditions("canceled:true"), [Condition::Canceled]);
    assert_eq!(conditions("-canceled:no"), [Condition::Canceled]);
    assert_eq!(conditions("canceled:false"), conditions("-canceled:true"));
    assert!(Filter::parse("canceled:maybe", &clock()).is_err());

    assert!(warnings(&parse("status:Canceled"))[0].ends_with("write canceled:true"));
    assert!(warnings(&parse("status:failed,canceled")).is_empty());
    assert!(Filter::parse_unambiguous("status:canceled", &clock()).is_ok());
}
