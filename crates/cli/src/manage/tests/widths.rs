//! Tables on a terminal of 80 columns, with long ids and names.

use unicode_width::UnicodeWidthStr;

use super::every::looks;
use super::run_in;
use super::server::FakeApi;

const ID: &str = "0f8fad5b-d9cb-469f-a165-70867728950e:0001";
const JOB: &str = "7c9e6679742540de944be07fc1f90ae7";
const NAME: &str = "Contoso.Orders.Fulfilment.ChargeTheCard";
const CAUSE: &str =
    "CardDeclined: the card ending in 4242 was declined by the bank of the customer, twice";

#[tokio::test]
async fn tables_fit_and_keep_their_ids_and_other_outputs_are_complete() {
    // These print facts, which are never cut.
    for (line, response, _) in looks().into_iter().filter(|it| !it.0.contains(" get ")) {
        let mut response = response.to_string();
        let ids = [
            "order-1",
            "order-9",
            "@counter@a",
            "nightly",
            "orders",
            "w1",
        ]
        .map(|it| (it, ID));
        for (short, long) in ids.into_iter().chain([
            ("b1", JOB),
            ("OrderFlow", NAME),
            ("Pay", NAME),
            ("Flow", NAME),
            ("Report", NAME),
            ("card declined", CAUSE),
            ("it runs", CAUSE),
        ]) {
            response = response.replace(&format!(":\"{short}\""), &format!(":\"{long}\""));
        }
        let printed = async |output, width| {
            let api = FakeApi::start().await;
            api.respond(200, serde_json::from_str(&response).expect("JSON"));
            let words: Vec<&str> = line.split(' ').chain(["-o", output]).collect();
            run_in(&api, &words, |session| session.terminal.width = width)
                .await
                .results
        };
        let (narrow, piped) = (
            printed("table", Some(80)).await,
            printed("table", None).await,
        );
        assert!(!piped.is_empty() && !piped.contains('…'), "{line}: {piped}");
        assert!(
            narrow.lines().all(|it| it.width() <= 80),
            "{line}:\n{narrow}"
        );
        // The next command after the causes takes a filter, not the id of the last instance.
        for whole in [
            if line == "instance causes" {
                "cause:17"
            } else {
                ID
            },
            JOB,
            &CAUSE[..27],
        ] {
            assert_eq!(
                narrow.contains(whole),
                piped.contains(whole),
                "{line}:\n{narrow}"
            );
        }
        assert_eq!(
            printed("wide", Some(80)).await,
            printed("wide", None).await,
            "{line}"
        );
    }
}
