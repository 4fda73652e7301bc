//! Tests of parsing, and of the due times around clock changes.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

fn second(text: &str) -> Second {
    Second(text.parse::<jiff::Timestamp>().expect("a time").as_second())
}

fn next(cron: &str, zone: &str, after: &str, count: usize) -> Vec<String> {
    let expression = Expression::parse(cron, zone).expect("valid");
    let times = expression.after(second(after)).take(count);
    times.map(|it| expression.local(it)).collect()
}

#[test]
fn weekdays_skip_the_weekend_and_keep_the_local_time() {
    assert_eq!(
        next(
            "0 6 * * mon-fri",
            "Europe/Berlin",
            "2027-03-25T05:00:00Z",
            2
        ),
        ["2027-03-26T06:00:00+01:00", "2027-03-29T06:00:00+02:00"]
    );
}

#[test]
fn a_fixed_time_that_does_not_exist_is_due_when_the_gap_ends() {
    assert_eq!(
        next("30 2 * * *", "Europe/Berlin", "2027-03-27T12:00:00Z", 2),
        ["2027-03-28T03:00:00+02:00", "2027-03-29T02:30:00+02:00"]
    );
    assert_eq!(
        next("0,30 2,3 * * *", "Europe/Berlin", "2027-03-27T12:00:00Z", 2),
        ["2027-03-28T03:00:00+02:00", "2027-03-28T03:30:00+02:00"]
    );
}

#[test]
fn a_fixed_time_that_repeats_is_due_once() {
    assert_eq!(
        next("30 2,14 * * *", "Europe/Berlin", "2027-10-30T20:00:00Z", 2),
        ["2027-10-31T02:30:00+02:00", "2027-10-31T14:30:00+01:00"]
    );
}

#[test]
fn a_wildcard_follows_the_clock() {
    assert_eq!(
        next("30 * * * *", "Europe/Berlin", "2027-03-28T00:00:00Z", 2),
        ["2027-03-28T01:30:00+01:00", "2027-03-28T03:30:00+02:00"]
    );
    assert_eq!(
        next("30 * * * *", "Europe/Berlin", "2027-10-31T00:00:00Z", 2),
        ["2027-10-31T02:30:00+02:00", "2027-10-31T02:30:00+01:00"]
    );
}

#[test]
fn the_documented_forms_are_accepted() {
    for (cron, first) in [
        ("15 * * * * *", "2027-01-04T12:00:15"),
        ("@monthly", "2027-02-01T00:00:00"),
        ("5/15 * * * *", "2027-01-04T12:05:00"),
        ("0 0 L FEB ?", "2027-02-28T00:00:00"),
        ("0 0 29 2 *", "2028-02-29T00:00:00"),
        ("0 0 * * FRI#2", "2027-01-08T00:00:00"),
        ("0 0 16W * *", "2027-01-15T00:00:00"),
        ("0 0 * * 7", "2027-01-10T00:00:00"),
        ("0 0 20 * TUE", "2027-01-05T00:00:00"),
    ] {
        let found = next(cron, "UTC", "2027-01-04T12:00:00Z", 1);
        assert_eq!(found, [format!("{first}+00:00")], "{cron}");
    }
}

#[test]
fn the_description_says_that_either_day_field_is_enough() {
    let description = Expression::parse("0 9 1-7 * MON", "UTC")
        .expect("valid")
        .describe();
    assert!(description.contains(", or on Monday"), "{description}");
}

#[test]
fn a_rejection_names_the_setting_and_the_reason() {
    for (cron, zone, field, reason) in [
        ("", "UTC", "cron", "0 fields"),
        ("0 6 * *", "UTC", "cron", "4 fields"),
        ("0 0 6 * * * 2030", "UTC", "cron", "7 fields"),
        ("60 6 * * *", "UTC", "cron", r#""60" is not a valid minute"#),
        ("*/0 0 6 * * *", "UTC", "cron", "not a valid second"),
        (
            "0 6 * * MONTAG",
            "UTC",
            "cron",
            "not a valid day of the week",
        ),
        ("*/90 * * * *", "UTC", "cron", "too large for the minute"),
        ("@every 5m", "UTC", "cron", "@every 5m is not supported"),
        ("@reboot", "UTC", "cron", "@reboot is not supported"),
        ("CRON_TZ=UTC 0 6 * * *", "UTC", "cron", "time zone"),
        ("0 6 * * *", "Berlin", "timeZone", "not a known time zone"),
        (
            "0 6 * * *",
            "Etc/Unknown",
            "timeZone",
            "not a known time zone",
        ),
    ] {
        let invalid = Expression::parse(cron, zone).expect_err(cron);
        assert_eq!(invalid.field, field, "{cron}");
        assert!(invalid.message.contains(reason), "{cron}: {invalid}");
    }
}

#[test]
fn an_ambiguous_expression_is_rejected_with_a_spelling_for_each_meaning() {
    for (cron, spellings) in [
        (
            "0 0 9 1-7 * Mon",
            &["0 0 9 1-7 * +Mon", "0 9 1-7 * Mon"][..],
        ),
        ("30 0 9 1,15 * 1-5", &["30 0 9 1,15 * +1-5"]),
        ("0 0 8 */2 * 1", &["0 0 8 */2 * +1", "0 8 1-31/2 * 1"]),
        ("0 9 */2 * MON", &["0 9 */2 * +MON", "0 9 1-31/2 * MON"]),
        (
            "0 0 12 ? * 2-6",
            &["0 0 12 ? * MON-FRI", "0 0 12 ? * TUE-SAT"],
        ),
        ("0 0 12 ? * 6L", &["0 0 12 ? * FRIL", "0 0 12 ? * SATL"]),
        ("0 0 12 ? * 6#3", &["0 0 12 ? * FRI#3", "0 0 12 ? * SAT#3"]),
        (
            "0 0 12 ? * 1,7",
            &["0 0 12 ? * SUN,SAT", "0 0 12 ? * MON,SUN"],
        ),
        ("0 0 12 ? * 0-7/2", &["0 0 12 ? * SUN-SAT/2"]),
    ] {
        Expression::parse(cron, "UTC").expect("stored schedules keep running");
        let message = check_unambiguous(cron).expect_err(cron).message;
        let quoted = Vec::from_iter(message.split('"').skip(1).step_by(2));
        assert_eq!(quoted, spellings, "{message}");
        for spelling in spellings {
            Expression::parse(spelling, "UTC").expect(spelling);
            assert_eq!(check_unambiguous(spelling), Ok(()));
        }
    }
    assert_eq!(
        next("0 0 9 1-7 * +MON", "UTC", "2027-01-01T00:00:00Z", 2),
        ["2027-01-04T09:00:00+00:00", "2027-02-01T09:00:00+00:00"]
    );
}

#[test]
fn expressions_on_which_the_dialects_agree_are_not_ambiguous() {
    for cron in [
        "@daily",
        "0 9 1-7 * MON",
        "0 9 ? * 1",
        "0 9 */2 * *",
        "0 0 9 * * 1-5",
        "0 0 9 15 * ?",
        "0 0 9 ? * *",
        "0 0 9 ? * MON#1",
    ] {
        assert_eq!(check_unambiguous(cron), Ok(()), "{cron}");
    }
}

#[test]
fn long_names_are_abbreviated_and_other_words_stay() {
    for (cron, short) in [
        ("0 8 * * Monday-FRIDAY", "0 8 * * Mon-FRI"),
        ("0 8 * april,Sept Tues,thurs#2", "0 8 * apr,Sep Tue,thu#2"),
        ("0 8 LW JUL FridayL", "0 8 LW JUL FriL"),
        ("0 8 * * FRIL,Montag,Mondayé", "0 8 * * FRIL,Montag,Moné"),
        ("@monthly", "@monthly"),
    ] {
        assert_eq!(abbreviate_names(cron), short);
    }
}

#[test]
fn a_windows_time_zone_is_rejected_with_its_iana_name() {
    let london = parse_zone("gmt standard time").expect_err("a Windows name");
    assert!(london.message.ends_with(" Europe/London"), "{london}");
    for (windows, iana) in windows_zones() {
        assert!(
            parse_zone(windows)
                .expect_err(windows)
                .message
                .ends_with(iana)
        );
        parse_zone(iana).expect(iana);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::with_cases(200) })]

    /// A schedule announces its runs by searching forward, and catches up by searching backward.
    #[test]
    fn both_directions_find_the_same_times_around_a_clock_change(
        zone in prop::sample::select(vec!["Europe/Berlin", "America/Santiago", "America/Nuuk", "Australia/Lord_Howe"]),
        minute in prop::sample::select(vec!["0", "30", "0,45", "*/20"]),
        hour in prop::sample::select(vec!["0", "2", "23", "1-3", "*", "*/2"]),
        weekday in prop::sample::select(vec!["*", "SAT", "SUN"]),
        change in 0..4usize,
        offset in -7_200..7_200i64,
    ) {
        let expression = Expression::parse(&format!("{minute} {hour} * * {weekday}"), zone).expect("valid");
        let mut changes = expression.zone.following("2027-01-01T00:00:00Z".parse().expect("a time"));
        let end = Second(changes.nth(change).expect("two a year").timestamp().as_second() + offset);
        let start = end.plus(-4 * 3_600);
        let forward = Vec::from_iter(expression.after(start).take_while(|it| *it <= end));
        let mut backward = Vec::from_iter(expression.until(end).take_while(|it| *it > start));
        backward.reverse();
        prop_assert!(forward.is_sorted_by(|a, b| a < b));
        prop_assert_eq!(forward, backward);
    }
}
