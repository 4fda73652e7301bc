//! Tests of `longhaul hub`.

use super::*;

fn hub() -> Value {
    let retention = json!({ "description": "30 days", "byStatus": {}, "origin": "default" });
    json!({ "name": "orders", "queued": 0, "out": 0, "parked": 0, "workers": 2, "retention": retention, "manageable": true })
}

#[tokio::test]
async fn a_hub_is_shown_with_the_counts_that_the_server_sends() {
    let mut counted = hub();
    counted["counts"] =
        json!({ "asOf": "2026-12-18T12:00:00.000Z", "total": 3, "byStatus": { "Running": 3 } });
    for (hub, expected) in [(hub(), "not counted"), (counted, "3 running")] {
        let api = FakeApi::start().await;
        api.respond(200, hub);
        let ended = typed(&api, &["hub", "get", "orders"]).await;
        assert_eq!(ended.code, 0, "{ended:?}");
        assert!(ended.results.contains(expected), "{ended:?}");
        assert_eq!(api.asked(), ["GET /api/v1/hubs/orders"]);
    }
}

#[tokio::test]
async fn the_clock_is_advanced_and_shown_with_its_offset() {
    let clock = |ms: u64| json!({ "now": "2026-12-18T12:00:00.000Z", "offsetMs": ms });
    let api = FakeApi::start().await;
    api.respond(200, clock(47 * 3_600_000));
    let ended = typed(&api, &["hub", "advance", "orders", "--by", "47h"]).await;
    assert_eq!(
        ended.results,
        "orders: the clock is 1d 23h ahead of real time\n"
    );
    assert_eq!(
        api.asked(),
        [
            r#"POST /api/v1/hubs/orders/advance {"by":"169200000ms","noWait":false,"timeout":"30000ms"}"#
        ]
    );
    for (ms, expected) in [
        (0, "at real time"),
        (5, "5ms ahead"),
        (61_500, "1m 1s ahead"),
    ] {
        let (api, mut hub) = (FakeApi::start().await, hub());
        hub["clock"] = clock(ms);
        api.respond(200, hub);
        let ended = typed(&api, &["hub", "get", "orders"]).await;
        assert!(ended.results.contains(expected), "{ended:?}");
    }
}
