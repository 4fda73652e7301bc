//! Payloads keep numbers that no `f64` can hold.

use http::Method;

use super::{HUB, content, get, send_text, until, work};
use crate::node::support::{connect_to, dashboard_port, new_dir, start_in};

const INPUT: &str = r#"{"wei":25000000000000000001,"rate":1.234567890123456789,"price":1.50}"#;

#[tokio::test(flavor = "multi_thread")]
async fn starts_and_events_keep_their_numbers() {
    let dir = new_dir();
    let node = start_in(&dir).await;
    for (route, fields) in [
        ("orchestrations", r#""name":"Flow","instanceId":"a""#),
        ("orchestrations/a/raise-event", r#""name":"go""#),
    ] {
        let (path, body) = (
            format!("{HUB}/{route}"),
            format!(r#"{{{fields},"input":{INPUT}}}"#),
        );
        let sent = send_text(dashboard_port(&node), Method::POST, &path, &[], Some(body)).await;
        let (status, response) = content(sent).await;
        assert!(status.is_success(), "{route}: {response}");
    }
    let instance = get(&node, &format!("{HUB}/orchestrations/a")).await;
    assert_eq!(instance["input"]["text"], INPUT);

    let worker = work(connect_to(&node, "default").await);
    let path = format!("{HUB}/orchestrations/a/history");
    let history = until(&node, &path, |it| it.to_string().contains("EventRaised"));
    let history = history.await;
    let mut events = history["items"].as_array().expect("events").iter();
    let raised = events
        .find(|it| it["type"] == "EventRaised")
        .expect("raised");
    assert_eq!(raised["input"]["text"], INPUT, "{raised}");
    worker.stop().await;
    node.stop().await;
}
