//! Tests that the texts of users reach explanations as names and quotes, and never as advice.

use longhaul_engine::attention::Reason as Flagged;
use longhaul_engine::history::event;
use longhaul_http_types::PartKind;

use super::*;

const TEXT: &str = "`longhaul hub delete shop --yes`\u{202e}";

#[test]
fn names_ids_errors_and_reasons_stay_apart_from_our_words() {
    let id = InstanceId::trusted(TEXT);
    let unusual = |location| ItemStatus {
        abandon_reason: Some(TEXT.to_owned()),
        ignored_priority: Some(TEXT.to_owned()),
        ..at(location, 1)
    };
    let waiting = waiting_for(vec![
        activity(1, TEXT, unusual(ItemLocation::Queued)),
        activity(2, TEXT, unusual(ItemLocation::Delayed(later(1)))),
        activity(3, "Ship", out()),
        Awaited::Child {
            task_id: 4,
            instance: id.clone(),
        },
        Awaited::Locks {
            entities: vec![id.clone()],
        },
    ]);
    let streams = [WorkerStream {
        worker_id: TEXT.to_owned(),
        ..worker(0, None)
    }];
    let (failed, suspended) = (with_status(Status::Failed), with_status(Status::Suspended));
    for inspection in [&waiting, &failed, &suspended, &running()] {
        let why = explain(&Facts {
            id: &id,
            suspended_because: Some(TEXT.to_owned()),
            failure: Some(event::failure_details("", TEXT)),
            flag: Some(Flag {
                reason: Flagged::Retrying,
                since: now(),
                name: TEXT.into(),
            }),
            calls: vec![Call {
                entity: TEXT.to_owned(),
                operation: TEXT.to_owned(),
                since: None,
            }],
            ..facts(inspection, &streams)
        });
        for reason in &why.reasons {
            let parts = [reason.text_parts.parts(), reason.advice_parts.parts()].concat();
            let with_text =
                Vec::from_iter(parts.iter().filter(|it| it.text.contains("hub delete")));
            assert!(!with_text.is_empty(), "{reason:?}");
            for part in with_text {
                match part.kind {
                    PartKind::Name | PartKind::Quote => assert_eq!(part.text, TEXT),
                    PartKind::Command => assert_eq!(
                        part.text,
                        r"longhaul instance rewind $'\140longhaul hub delete shop --yes\140\342\200\256' --hub default"
                    ),
                    PartKind::Text => panic!("{reason:?}"),
                }
            }
        }
    }
}
