//! Tests of `longhaul hub`.

use super::*;

fn hub() -> Value {
    let retention = json!({ "description": "30 days", "byStatus": {}, "origin": "default" });
    json!({ "name": "orders", "queued": 0, "out": 0, "parked": 0, "workers": 2, "retention": retention, "manageable": true })
}

fn session(hubs: &str, right: &str) -> Value {
    json!({ "credential": "key", "clusterRights": ["observe"], "hubRights": [{ "hubs": hubs, "rights": [right] }] })
}

#[tokio::test]
async fn a_caller_that_may_not_read_instances_sees_the_hub_without_counting_them() {
    for session in [session("orders", "work"), session("billing", "read")] {
        let api = FakeApi::start().await;
        api.answer(200, session);
        api.answer(200, hub());
        let ended = typed(&api, &["hub", "get", "orders"]).await;
        assert_eq!(ended.code, 0, "{ended:?}");
        assert!(ended.results.contains("not counted"), "{ended:?}");
        assert_eq!(
            api.asked(),
            ["GET /api/v1/session", "GET /api/v1/hubs/orders"]
        );
    }
}

#[tokio::test]
async fn instances_are_counted_for_a_reader_and_on_a_server_without_rights() {
    for (status, session) in [(200, session("ord*", "read")), (404, json!({}))] {
        let api = FakeApi::start().await;
        api.answer(status, session);
        api.answer(
            200,
            json!({ "asOf": "2026-12-18T12:00:00.000Z", "total": 3, "byStatus": { "Running": 3 } }),
        );
        api.answer(200, hub());
        let ended = typed(&api, &["hub", "get", "orders"]).await;
        assert!(ended.results.contains("3 running"), "{ended:?}");
    }
}

#[tokio::test]
async fn the_clock_is_advanced_and_shown_with_its_offset() {
    let clock = |ms: u64| json!({ "now": "2026-12-18T12:00:00.000Z", "offsetMs": ms });
    let api = FakeApi::start().await;
    api.answer(200, clock(47 * 3_600_000));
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
        api.answer(200, session("orders", "work"));
        api.answer(200, hub);
        let ended = typed(&api, &["hub", "get", "orders"]).await;
        assert!(ended.results.contains(expected), "{ended:?}");
    }
}
