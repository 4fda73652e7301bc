//! Filter texts and the searches that they become.

use super::*;

const HUB: HubId = HubId(7);

/// Noon in London, and one o'clock in Berlin.
fn clock(zone: &str) -> Clock {
    Clock {
        now: "2026-12-18T12:00:00Z".parse().expect("a time"),
        zone: zone.parse().expect("a zone"),
    }
}

fn parse(text: &str) -> Filter {
    Filter::parse(text, &clock("UTC")).expect(text)
}

fn wanted(text: &str) -> InstanceSearch {
    parse(text).wanted(HUB)
}

fn all() -> InstanceSearch {
    InstanceSearch::all_of(HUB)
}

fn exact(text: &str) -> Text {
    Text::Exact(text.to_owned())
}

fn beginning(text: &str) -> Text {
    Text::Beginning(text.to_owned())
}

fn at(text: &str) -> Option<longhaul_types::Timestamp> {
    Some(render::timestamp(text.parse().expect("a time")))
}

#[test]
fn each_term_adds_a_condition() {
    use longhaul_engine::Status as Stored;
    let prefix = |id_prefix: &str| InstanceSearch {
        id_prefix: id_prefix.to_owned(),
        ..all()
    };
    let statuses = |statuses: &[Stored]| InstanceSearch {
        statuses: statuses.iter().copied().collect(),
        ..all()
    };
    let names = |names: Vec<Text>| InstanceSearch { names, ..all() };
    let tag = |key: &str, value| InstanceSearch {
        tags: vec![Tag {
            key: key.to_owned(),
            value,
        }],
        ..all()
    };
    let created = |from, to| InstanceSearch {
        created: Span { from, to },
        ..all()
    };
    let version = |version: Option<&str>| InstanceSearch {
        version: Some(version.map(str::to_owned)),
        ..all()
    };
    let parent = |parent| InstanceSearch { parent, ..all() };
    for (text, expected) in [
        ("", all()),
        ("  ", all()),
        ("order-17", prefix("order-17")),
        ("order-17*", prefix("order-17")),
        ("id:order-*", prefix("order-")),
        ("\"a b:c\"", prefix("a b:c")),
        ("status:running", statuses(&[Stored::Running])),
        (
            "Status=FAILED,terminated",
            statuses(&[Stored::Failed, Stored::Terminated]),
        ),
        (
            "status:failed,running status:running,pending",
            statuses(&[Stored::Running]),
        ),
        ("name:Order", names(vec![exact("Order")])),
        ("name:Order*", names(vec![beginning("Order")])),
        ("name:A*,B", names(vec![beginning("A"), exact("B")])),
        ("name:\"My flow\"", names(vec![exact("My flow")])),
        ("name:\"A*\"", names(vec![exact("A*")])),
        ("version:1.2", version(Some("1.2"))),
        ("version:none", version(None)),
        ("tag:team", tag("team", None)),
        ("tag:team=pay", tag("team", Some(exact("pay")))),
        ("tag:team=p*", tag("team", Some(beginning("p")))),
        ("tag:url=\"a=b c\"", tag("url", Some(exact("a=b c")))),
        ("created>-90m", created(at("2026-12-18T10:30:00Z"), None)),
        (
            "created>=2026-12-01 created<2026-12-02T10:00:00+01:00",
            created(at("2026-12-01T00:00:00Z"), at("2026-12-02T09:00:00Z")),
        ),
        (
            "created:2026-12-01",
            created(at("2026-12-01T00:00:00Z"), at("2026-12-02T00:00:00Z")),
        ),
        (
            "created>-2h created>-1h created<2027-01-01 created:today",
            created(at("2026-12-18T11:00:00Z"), at("2026-12-19T00:00:00Z")),
        ),
        (
            "error:timeout error:\"card declined\"",
            InstanceSearch {
                errors: vec!["timeout".to_owned(), "card declined".to_owned()],
                ..all()
            },
        ),
        ("root:true", parent(Parent::None)),
        ("root:false", all()),
        ("parent:p", parent(Parent::Is(InstanceId::trusted("p")))),
    ] {
        assert_eq!(wanted(text), expected, "{text}");
    }
}

#[test]
fn days_are_those_of_the_reader() {
    let filter = Filter::parse("ended:yesterday", &clock("Europe/Berlin"));
    let expected = InstanceSearch {
        ended: Span {
            from: at("2026-12-16T23:00:00Z"),
            to: at("2026-12-17T23:00:00Z"),
        },
        order: Order::Ended,
        ..all()
    };
    assert_eq!(filter.expect("valid").wanted(HUB), expected);
}

#[test]
fn local_times_are_those_of_the_reader() {
    for (text, from, to) in [
        ("ended>12:30", "2026-12-18T11:30:00Z", None),
        ("ended>23:00", "2026-12-17T22:00:00Z", None),
        ("ended>2026-07-01T23:00", "2026-07-01T21:00:00Z", None),
        ("ended>\"2026-12-01 9:00:30\"", "2026-12-01T08:00:30Z", None),
        ("ended>2026-12-01T23:00+05:00", "2026-12-01T18:00:00Z", None),
        (
            "ended>23:00 ended<1:00",
            "2026-12-17T22:00:00Z",
            Some("2026-12-18T00:00:00Z"),
        ),
        (
            "ended>22:00 ended<23:00",
            "2026-12-17T21:00:00Z",
            Some("2026-12-17T22:00:00Z"),
        ),
        (
            "ended>12:00 ended<14:00",
            "2026-12-18T11:00:00Z",
            Some("2026-12-18T13:00:00Z"),
        ),
    ] {
        let filter = Filter::parse(text, &clock("Europe/Berlin")).expect(text);
        let expected = Span {
            from: at(from),
            to: to.and_then(at),
        };
        assert_eq!(filter.wanted(HUB).ended, expected, "{text}");
    }
}

#[test]
fn negations_use_the_indexes_where_they_can() {
    for (negated, same) in [
        (
            "-status:completed,canceled -status:pending",
            "status:running,suspended,failed,terminated",
        ),
        ("status:failed,running -status:running", "status:failed"),
        ("-created>-1h", "created<-1h"),
        ("-created<today", "created>today"),
        ("-duration<10s", "duration>10s"),
    ] {
        assert_eq!(wanted(negated), wanted(same), "{negated}");
    }
}

#[test]
fn other_negations_are_conditions() {
    let text = |text: &str| text.to_owned();
    let since = Span {
        from: at("2026-12-18T11:00:00Z"),
        to: None,
    };
    let cause = Condition::Cause("1f3a9c0e77b2-5".parse().expect("an id"));
    let names = [beginning("A"), exact("B")].map(Condition::Name);
    for (term, condition, label) in [
        ("-id:a", Condition::Id(exact("a")), "ID is not a"),
        (
            "-id:a*",
            Condition::Id(beginning("a")),
            "ID does not begin with a",
        ),
        (
            "-name:A*,B",
            Condition::Any(names.into()),
            "name is not A* or B",
        ),
        ("-version:none", Condition::Version(None), "with a version"),
        (
            "-error:x",
            Condition::Error(text("x")),
            "error does not contain x",
        ),
        (
            "-input:x",
            Condition::Input(text("x")),
            "input does not contain x",
        ),
        (
            "-custom:x",
            Condition::Custom(text("x")),
            "custom status does not contain x",
        ),
        (
            "-cause:1f3a9c0e77b2-5",
            Condition::Any(vec![cause]),
            "not cause 1f3a9c0e77b2-5",
        ),
        (
            "-ended>11:00",
            Condition::Ended(since),
            "not ended since 2026-12-18 11:00",
        ),
        (
            "-root:true",
            Condition::Parent(Parent::None),
            "only sub-orchestrations",
        ),
    ] {
        let expected = InstanceSearch {
            conditions: vec![condition.negated()],
            ..all()
        };
        assert_eq!(wanted(term), expected, "{term}");
        let terms = parse(term).terms;
        assert_eq!((&*terms[0].text, &*terms[0].label), (term, label));
    }
    assert_eq!(
        parse("-root:true").of_roots().wanted(HUB).parent,
        Parent::Any
    );
    assert_eq!(
        parse("-parent:p").of_roots().wanted(HUB).parent,
        Parent::None
    );
}

#[test]
fn a_word_without_a_field_is_an_id_even_if_it_begins_with_a_minus() {
    assert_eq!(
        wanted("-17"),
        InstanceSearch {
            id_prefix: "-17".to_owned(),
            ..all()
        }
    );
}

#[test]
fn jobs_do_not_find_instances_again_that_have_ended_once_more() {
    let then = "2026-12-18T12:00:00Z".parse().expect("a time");
    let limit = at("2026-12-18T12:00:00Z");
    let by_end = parse("ended>-1h").existing_at(then).wanted(HUB);
    assert_eq!((by_end.created.to, by_end.ended.to), (limit, limit));
    let by_creation = parse("status:failed").existing_at(then).wanted(HUB);
    assert_eq!(
        (by_creation.created.to, by_creation.ended.to),
        (limit, None)
    );
}

#[test]
fn an_exact_id_needs_no_search() {
    assert_eq!(
        parse("id:order-17").only(),
        Some(&InstanceId::trusted("order-17"))
    );
    assert_eq!(parse("id:order-17*").only(), None);
}

#[test]
fn terms_have_labels_and_can_be_joined_to_the_same_filter() {
    let text = "status:running,failed name:\"My flow\" tag:a=b* created>-1h x";
    let filter = parse(text);
    let labels: Vec<&str> = filter.terms.iter().map(|term| &*term.label).collect();
    assert_eq!(
        labels,
        [
            "Running or Failed",
            "name My flow",
            "a begins with b",
            "created since 1h ago",
            "ID begins with x"
        ]
    );
    let again: Vec<&str> = filter.terms.iter().map(|term| &*term.text).collect();
    assert_eq!(parse(&again.join(" ")), filter);
}

#[test]
fn sub_orchestrations_are_left_out_by_default() {
    let roots = |text| parse(text).of_roots().wanted(HUB).parent;
    assert_eq!(roots(""), Parent::None);
    assert_eq!(roots("attention:any"), Parent::None);
    assert_eq!(wanted("attention:any").parent, Parent::Any);
    assert_eq!(roots("root:false"), Parent::Any);
    assert_eq!(roots("parent:p"), Parent::Is(InstanceId::trusted("p")));
}

#[test]
fn errors_name_the_term_and_the_correct_syntax() {
    for (text, says, hint) in [
        ("state:running", "`state:running`", "fields are"),
        ("status:done", "no such status", "statuses are"),
        ("created:tomorrow", "not a valid time", "created>-1h"),
        ("created:-1h", "compare times", "created>-1h"),
        ("error:", "text is missing", "error:timeout"),
        ("created>-1x", "not a valid time", "created>-1h"),
        ("name>x", "only `created`", "fields are"),
        ("a b", "only one ID prefix", "remove one"),
        ("-state:running", "`-state:running`", "fields are"),
        ("--status:failed", "no such field", "fields are"),
        ("-name:", "value is missing", "what to exclude"),
        ("-status:,", "value is missing", "what to exclude"),
        ("-root:false", "every instance", "-root:true"),
        ("cause:declined", "not the id of a cause", "instance causes"),
        ("cause:", "not the id of a cause", "instance causes"),
        ("duration>10", "not a valid duration", "duration>10s"),
        ("duration>-1s", "not a valid duration", "duration>10s"),
        ("duration:10s", "compare durations", "duration>10s"),
        ("attention:retrying=", "name is missing", "retrying=Charge"),
        ("input:", "text is missing", "input:acme"),
        ("custom:", "text is missing", "custom:packing"),
        ("ended>25:00", "not a valid time", "ended>23:00"),
        ("ended:23:00", "compare times", "ended>23:00"),
        ("ended>2026-02-30T10:00", "not a valid time", "ended>23:00"),
        ("name:\"x", "missing closing quote", "add a"),
        ("tag:=x", "name of the tag", "tag:key"),
        ("root:perhaps", "`true` or `false`", "fields"),
        ("parent:@e@k", "reserved for entities", "ID of an instance"),
    ] {
        let rejection = Filter::parse(text, &clock("UTC")).expect_err(text);
        assert!(rejection.reason.contains(says), "{text}: {rejection:?}");
        assert!(rejection.hint.contains(hint), "{text}: {rejection:?}");
    }
}

#[test]
fn the_term_of_a_group_selects_its_reason_and_exactly_its_name() {
    use longhaul_engine::attention::Reason;
    use longhaul_work_reports::attention;
    for reason in Reason::ALL {
        for name in [
            "Charge",
            "",
            "a,b",
            "a b=c",
            "star*",
            "\"quoted\" \\",
            "<ö>:",
        ] {
            let term = attention::filter_term(attention::reason(reason), name);
            let search = parse(&term).wanted(HUB);
            assert_eq!(
                search.attention.terms[0].any_of,
                [(reason, Some(name.to_owned()))],
                "{term}"
            );
        }
    }
    assert!(!wanted("-attention:any").attention.needs_flag());
    assert_eq!(
        wanted("attention:Hanging,retrying").attention.terms[0]
            .any_of
            .len(),
        2
    );
}

#[test]
fn last_error_searches_open_instances_and_a_star_matches_any_error() {
    let last_error = |text: &str| Condition::LastError(text.to_owned());
    for (text, condition) in [
        ("last-error:503", last_error("503")),
        ("Last-Error:*503*", last_error("503")),
        ("last-error:'timed out'", last_error("timed out")),
        ("last-error:*", last_error("")),
    ] {
        let expected = InstanceSearch {
            conditions: vec![condition.clone()],
            ..wanted("status:running,suspended")
        };
        assert_eq!(wanted(text), expected, "{text}");
        let expected = InstanceSearch {
            conditions: vec![condition.negated()],
            ..all()
        };
        assert_eq!(wanted(&format!("-{text}")), expected, "{text}");
    }
    for text in [
        "last-error:",
        "-last-error:",
        "-last-error:\"\"",
        "-last-error:down,slow",
    ] {
        assert!(Filter::parse(text, &clock("UTC")).is_err(), "{text}");
    }
}
